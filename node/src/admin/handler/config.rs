//! `GetConfig` and `ChangeConfig`: read and change the replicated settings.

use bindery_directory::access::mapping_filters;
use bindery_directory::command::{Command, Operation, SetAdmin, SetSetting, Suffix};
use bindery_directory::op::configure;
use bindery_directory::{
    ACCESS_RULES, AUTHZ_REGEXP, DirectoryError, Identity, KNOWN_SETTINGS, PROTOCOL_LEVEL, ReadView, Settings, UNIQUE,
    unique_bases,
};
use bindery_model::dn::NormDn;
use bindery_proto::admin::config_change::Change;
use bindery_proto::admin::{ChangeConfigRequest, ConfigChange, GetConfigReply, Setting};
use tonic::Status;

use super::access_review;
use crate::admin::{convert, rule_names, rule_quirks, undefined};

/// The maximum number of changes per call. It exceeds the number of settings and suffixes.
const CHANGES_MAX: usize = 1_000;

/// Returns the current configuration.
pub fn get(view: &ReadView) -> GetConfigReply {
    let settings = view.settings();
    let setting = |known: &bindery_directory::KnownSetting| {
        let value = settings.value(known.name);
        Setting {
            name: known.name.to_owned(),
            value: value.unwrap_or(known.default).to_owned(),
            default_value: known.default.to_owned(),
            set: value.is_some(),
            about: known.about.to_owned(),
            values: known.values(),
        }
    };
    GetConfigReply {
        suffixes: settings.naming_contexts().iter().map(|context| context.dn.to_string()).collect(),
        admin_dn: settings.admin_text().to_owned(),
        settings: KNOWN_SETTINGS.iter().map(setting).collect(),
        access_rules: settings.access_rules_at(view.feature_level()).iter().map(ToString::to_string).collect(),
    }
}

/// These settings select the attributes that follow a rename. One under way would stop halfway.
const REFERENCE_SETTINGS: [&str; 2] = ["references.attributes", "groups.member_of"];

/// Returns whether a change must wait until all references are up to date.
pub fn concerns_references(change: &ConfigChange) -> bool {
    match &change.change {
        Some(Change::Set(set)) => REFERENCE_SETTINGS.contains(&&*set.name),
        Some(Change::Unset(name)) => REFERENCE_SETTINGS.contains(&&**name),
        _ => false,
    }
}

/// Returns the commands for the requested changes, and warnings for the administrator. A change
/// that is already in effect produces no command.
pub fn prepare(view: &ReadView, request: ChangeConfigRequest) -> Result<(Vec<Command>, Vec<String>), Status> {
    let ChangeConfigRequest { changes, guard_access } = request;
    if changes.len() > CHANGES_MAX {
        return Err(Status::invalid_argument(format!("at most {CHANGES_MAX} changes at once")));
    }
    let operations = changes.into_iter().map(operation).collect::<Result<Vec<_>, Status>>()?;
    let lost_backslash = operations.iter().find_map(|operation| match operation {
        Operation::SetSetting(set) if set.name == ACCESS_RULES => rule_quirks::lost_backslash(set.value.as_ref()?),
        _ => None,
    });
    let (commands, next) = configure::prepare_all(view, &Identity::Admin, operations).map_err(convert::of_refusal)?;
    let mut warnings = access_review::review(view, &next, guard_access)?;
    warnings.extend(lost_backslash);
    let is_same = |name| next.value(name) == view.settings().value(name);
    if view.unfinished_repairs() > 0 && !REFERENCE_SETTINGS.into_iter().all(is_same) {
        let why =
            "the references to a renamed or deleted entry are still being updated; nothing was changed; try again";
        return Err(Status::failed_precondition(why));
    }
    if next.custom_access_rules().is_some() && is_same(ACCESS_RULES) && !is_same("access.preset") {
        warnings.push("the custom access rules replace the preset; \"bindery access preset\" deletes them".to_owned());
    }
    if !is_same(AUTHZ_REGEXP) {
        let filters = mapping_filters(next.value(AUTHZ_REGEXP).unwrap_or_default());
        let unknown = filters.iter().find_map(|filter| undefined::in_template(filter, view.schema()));
        warnings.extend(unknown.map(|why| format!("a search in {AUTHZ_REGEXP} may find nobody: {why}")));
    }
    let failed = |error: DirectoryError| convert::of_refusal(error.into());
    if !is_same(UNIQUE) {
        warnings.extend(missing_unique_bases(view, &next).map_err(failed)?);
    }
    warnings.extend(former_admin(view, &next).map_err(failed)?);
    warnings.extend(review_policies(view, &next).map_err(failed)?);
    Ok((commands, warnings))
}

/// Explains each rule of `unique` whose subtree does not exist, for example after a rename.
pub fn missing_unique_bases(view: &ReadView, settings: &Settings) -> Result<Vec<String>, DirectoryError> {
    let mut warnings = Vec::new();
    for (url, base) in unique_bases(settings, view.schema()) {
        if rule_names::lacks_entry(view, settings, &base)? {
            warnings.push(format!("{UNIQUE}: the base of {url} does not exist, so it covers no entry"));
        }
    }
    Ok(warnings)
}

/// Warns if the administrator gets another DN, and leaves an entry with a password behind.
fn former_admin(view: &ReadView, next: &Settings) -> Result<Option<String>, DirectoryError> {
    let dn = view.settings().admin_text();
    let Some(name) = NormDn::parse(dn, view.schema()).filter(|name| !next.is_admin(name)) else { return Ok(None) };
    let Some(id) = view.id_of(&name)? else { return Ok(None) };
    let warning = format!("{dn} is now an ordinary account that keeps its password; delete the entry or the password");
    Ok((!view.stored_values(id, "userPassword")?.is_empty()).then_some(warning))
}

/// Warns if the settings `next` turn the password policy off, or lock accounts.
fn review_policies(view: &ReadView, next: &Settings) -> Result<Vec<String>, DirectoryError> {
    let (now, mut warnings) = (view.settings(), Vec::new());
    if next.password_policy() != now.password_policy() {
        warnings = view.password_policy_warnings()?;
        // Settings usually come before the first load.
        if next.naming_contexts().iter().any(|context| view.id_of(&context.norm).is_ok_and(|id| id.is_some())) {
            warnings.extend(missing_policy(view, next)?);
        }
    }
    if now.in_force().note_success_s.is_none() && next.in_force().note_success_s.is_some() && view.limits_idle_time()? {
        let when = if view.feature_level() < PROTOCOL_LEVEL { "after \"bindery feature raise\"" } else { "at once" };
        warnings.push(format!(
            "pwdMaxIdle now applies, and locks older accounts without a recorded login {when}; to prevent that, remove \
             it from the policy until logins have been recorded for that long"
        ));
    }
    Ok(warnings)
}

/// Explains it if the default password policy of `settings` does not exist.
pub fn missing_policy(view: &ReadView, settings: &Settings) -> Result<Option<String>, DirectoryError> {
    let Some(name) = settings.password_policy().and(settings.value("password.policy")) else { return Ok(None) };
    let what =
        format!("the setting password.policy names {name}, which is not a pwdPolicy entry: no policy is in force");
    Ok(view.password_policy(Some(name.as_bytes()))?.is_none().then_some(what))
}

/// Describes a change for the audit log.
pub fn describe(change: &ConfigChange) -> String {
    match &change.change {
        Some(Change::Set(set)) => format!("set {} {}", set.name, set.value),
        Some(Change::Unset(name)) => format!("unset {name}"),
        Some(Change::AddSuffix(dn)) => format!("add suffix {dn}"),
        Some(Change::DropSuffix(dn)) => format!("drop suffix {dn}"),
        Some(Change::AdminDn(dn)) => format!("admin {dn}"),
        None => String::new(),
    }
}

fn operation(change: ConfigChange) -> Result<Operation, Status> {
    Ok(match change.change {
        Some(Change::Set(set)) => Operation::SetSetting(SetSetting { name: set.name, value: Some(set.value) }),
        Some(Change::Unset(name)) => Operation::SetSetting(SetSetting { name, value: None }),
        Some(Change::AddSuffix(dn)) => Operation::SuffixAdd(Suffix { dn }),
        Some(Change::DropSuffix(dn)) => Operation::SuffixDrop(Suffix { dn }),
        Some(Change::AdminDn(dn)) => Operation::SetAdmin(SetAdmin { dn: Some(dn), password: None }),
        None => return Err(Status::invalid_argument("this node does not support the requested change")),
    })
}
