//! Checks the entries and the settings.

use bindery_directory::index::IndexTypes;
use bindery_directory::{DirectoryError, ReadView};
use bindery_proto::admin::{HealthFinding, HealthLevel};

use super::finding::{finding, ok};
use super::groups::{self, Memberships};
use super::passwords::{of_password_policy, of_passwords};
use super::policy_use::PolicyUse;
use crate::admin::handler::{access_review, config};
use crate::admin::rule_names::{self, MissingNames};
use crate::admin::undefined;

/// Enough pairs of entries to show a pattern.
const PAIRS_SHOWN: usize = 3;

/// Runs the checks on the entries and the settings. `passes_through` says whether the node has a
/// server for `{SASL}` passwords.
pub fn of_contents(view: &ReadView, passes_through: bool) -> Vec<HealthFinding> {
    let unreadable = |error: DirectoryError| {
        let what = format!("the directory cannot be read: {error}");
        finding("store", "", HealthLevel::Critical, what, "run \"bindery verify\"")
    };
    let mut policies = PolicyUse::new(view);
    let passwords = of_passwords(view, passes_through, &mut policies);
    let checks = [passwords, of_password_policy(view), of_access(view), groups::of_definitions(view)];
    let rare = [policies.finding(view), of_uuids(view), of_rule_names(view), of_unique(view)];
    let checks = checks.into_iter().chain(rare.into_iter().filter_map(Result::transpose));
    let checks = checks.chain([of_rule_filters(view), of_class_index(view)].into_iter().flatten().map(Ok));
    checks.map(|found| found.unwrap_or_else(unreadable)).chain(Memberships::of(view).warnings()).collect()
}

fn of_class_index(view: &ReadView) -> Option<HealthFinding> {
    let index = view.indexes().find(view.schema().object_class_attribute()?);
    let is_missing =
        view.settings().is_bootstrapped() && index.is_none_or(|index| !index.maintained().has(IndexTypes::EQUALITY));
    let what = "objectClass has no equality index, so searches miss aliases, referrals and collective attributes";
    let remedy = "run \"bindery index add objectClass eq\"";
    is_missing.then(|| finding("class index", "", HealthLevel::Warning, what.to_owned(), remedy))
}

/// Warns about entries that share an `entryUUID`, as copied records in an LDIF file do.
fn of_uuids(view: &ReadView) -> Result<Option<HealthFinding>, DirectoryError> {
    let pairs: Vec<String> = view.shared_uuids(PAIRS_SHOWN)?.iter().map(|pair| pair.join(" and ")).collect();
    let what = format!("entries share an entryUUID, so sync replicas keep only one of them: {}", pairs.join("; "));
    let remedy = "replace the entryUUID of one of each pair with \"ldapmodify -e relax\", and check again";
    Ok((!pairs.is_empty()).then(|| finding("UUIDs", "", HealthLevel::Warning, what, remedy)))
}

fn of_unique(view: &ReadView) -> Result<Option<HealthFinding>, DirectoryError> {
    let missing = config::missing_unique_bases(view, view.settings())?;
    let remedy = "settings do not follow renames: correct it with \"bindery config set unique\"";
    Ok((!missing.is_empty()).then(|| finding("unique", "", HealthLevel::Warning, missing.join("; "), remedy)))
}

fn of_rule_names(view: &ReadView) -> Result<Option<HealthFinding>, DirectoryError> {
    const CHECK: &str = "names in access rules";
    let missing = MissingNames::of(view, view.settings())?;
    Ok(missing.describe().map(|what| match missing.may_expose() {
        true => finding(CHECK, "", HealthLevel::Warning, what, rule_names::REMEDY),
        false => ok(CHECK, "", what),
    }))
}

/// Warns if a rule that should hide entries has a mistake in its filter.
fn of_rule_filters(view: &ReadView) -> Option<HealthFinding> {
    let rules = view.settings().access_rules();
    let mut restricting = rules.iter().filter(|rule| rule_names::restricts(rule));
    let what = restricting.find_map(|rule| undefined::in_rule(rule, view.schema()))?;
    let remedy = "correct the output of \"bindery access show\", and give it to \"bindery access set\"";
    Some(finding("filters in access rules", "", HealthLevel::Warning, what, remedy))
}

fn of_access(view: &ReadView) -> Result<HealthFinding, DirectoryError> {
    const CHECK: &str = "access rules";
    if view.settings().custom_access_rules() == Some(bindery_ctl::access::CLOSED) {
        let what = "only the administrator has access, and nobody else can log in".to_owned();
        return Ok(finding(CHECK, "", HealthLevel::Warning, what, "set the rules with \"bindery access set FILE\""));
    }
    let Some(exposure) = view.exposure(view.settings())? else {
        if let Some(parent) = view.open_delegation(view.settings())? {
            let what = access_review::describe_delegation(&parent);
            return Ok(finding(CHECK, "", HealthLevel::Warning, what, access_review::DELEGATION_REMEDY));
        }
        return Ok(ok(CHECK, "", "ordinary accounts cannot read the password hashes of others".to_owned()));
    };
    let level = if exposure.anonymous { HealthLevel::Critical } else { HealthLevel::Warning };
    Ok(finding(CHECK, "", level, access_review::describe(&exposure), &access_review::remedy(&exposure)))
}
