//! Changes the cluster-wide configuration: suffixes, administrator, settings and feature level.

use super::account;
use super::schema_change;
use crate::access::Rule;
use crate::access::{self, Identity};
use crate::change::batch::{Batch, require_bootstrapped};
use crate::change::context::Context;
use crate::command::PROTOCOL_LEVEL;
use crate::command::{Command, Done, FEATURE_LEVEL, FeatureRaise, Operation, SetAdmin, SetSetting, Suffix};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::history::{ChangeRecord, Difference, History, RecordKind};
use crate::settings::{ACCESS_RULES, CONFORMANCE_LEVEL, ID_RANGES, RELATIONS_LEVEL};
use crate::settings::{Configuration, NAMING_CONTEXTS_MAX};
use crate::settings::{KnownSetting, SettingValue, Settings, SettingsRecord, UNIQUE, Unique};
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::name::Name;
use crate::tree::naming_context::suffix_rdn_key;
use crate::tree::records::Records;
use crate::tree::tables::{META, META_SETTINGS, ROOT_ID};
use crate::tree::well_known::SUBSCHEMA_DN;
use bindery_model::password::Scheme;
use prost::Message;
use std::sync::Arc;

/// Builds the command for a configuration change.
///
/// # Errors
/// Fails if `identity` is not the administrator, or if this version does not support the requested
/// feature level.
pub fn prepare(identity: &Identity, operation: Operation) -> Result<Command, OpError> {
    if let Operation::FeatureRaise(raise) = &operation
        && raise.level > FEATURE_LEVEL
    {
        return Err(OpError::new(
            OpErrorKind::UnwillingToPerform,
            format!("this version knows feature levels up to {FEATURE_LEVEL}"),
        ));
    }
    identity.require_admin("change settings")?;
    Ok(Command::new(identity, operation))
}

/// Builds the commands for `changes`, and returns them with the resulting settings.
///
/// Each change is validated on top of the earlier ones, starting from the settings of `view`.
/// Values are canonicalised, and changes without effect are skipped.
///
/// # Errors
/// Fails if access is denied or any change is invalid. The caller should then make none of them.
pub fn prepare_all(
    view: &ReadView,
    identity: &Identity,
    changes: Vec<Operation>,
) -> Result<(Vec<Command>, Settings), OpError> {
    let schema = view.schema();
    let mut settings = view.settings().as_ref().clone();
    let mut commands = Vec::new();
    for mut operation in changes {
        let mut record = settings.record().clone();
        match &mut operation {
            Operation::SetSetting(setting) => {
                let known = KnownSetting::find(&setting.name)?;
                if let Some(value) = &mut setting.value {
                    // Unlike `check`, this names the line of each invalid rule.
                    if known.name == ACCESS_RULES
                        && let Some(why) = access::AccessRules::errors_by_line(value, schema)
                    {
                        return Err(OpError::new(OpErrorKind::InvalidAttributeSyntax, why));
                    }
                    *value = known.check(value, schema)?;
                    if let Some((what, level)) = needs(known, value).filter(|(_, level)| view.feature_level() < *level)
                    {
                        let why = format!("{what} feature level {level}: run \"bindery feature raise\" first");
                        return Err(OpError::new(OpErrorKind::UnwillingToPerform, why));
                    }
                }
                if settings.value(&setting.name) == setting.value.as_deref() {
                    continue;
                }
                put_value(&mut record, setting.clone())?;
            }
            Operation::SuffixAdd(suffix) => {
                let name = Name::parse(&suffix.dn, schema)?;
                if settings.naming_contexts().iter().any(|context| context.norm == name.norm) {
                    continue;
                }
                if view.is_subschema(&name)? {
                    let why = format!("clients read the schema from {SUBSCHEMA_DN}: choose another suffix");
                    return Err(OpError::new(OpErrorKind::ConstraintViolation, why));
                }
                if record.naming_contexts.len() >= NAMING_CONTEXTS_MAX {
                    let why = format!(
                        "more than {NAMING_CONTEXTS_MAX} naming contexts: put the trees below a common suffix, such as \
                         dc=com, or remove an empty one with \"bindery suffix drop\""
                    );
                    return Err(OpError::new(OpErrorKind::ConstraintViolation, why));
                }
                record.naming_contexts.push(suffix.dn.clone());
            }
            Operation::SuffixDrop(suffix) => {
                let name = Name::parse(&suffix.dn, schema)?;
                record.naming_contexts.remove(droppable(view.store(), &settings, &name)?);
            }
            Operation::SetAdmin(admin) => {
                let name = admin.dn.as_deref().map(|dn| Name::parse(dn, schema)).transpose()?;
                if admin.password.is_none() && name.is_none_or(|name| settings.is_admin(&name.norm)) {
                    continue;
                }
                put_admin(&mut record, admin.clone());
            }
            _ => return Err(OpError::new(OpErrorKind::Protocol, "this is no setting")),
        }
        let before = std::mem::replace(&mut settings, Settings::from_record(record, schema)?);
        let unique = Unique::checked(&settings, schema, view.indexes())?;
        if before.value(UNIQUE) != settings.value(UNIQUE) {
            view.require_no_duplicates(&unique)?;
        }
        commands.push(prepare(identity, operation)?);
    }
    Ok((commands, settings))
}

/// Returns the feature level from which all nodes understand a value, and what needs that level.
fn needs(known: &KnownSetting, value: &str) -> Option<(&'static str, u32)> {
    let rules = || access::parse(value).unwrap_or_default();
    let names_options = |rule: &Rule| rule.to.attributes.iter().any(|name| name.contains(';'));
    Some(match known.name {
        _ if value == known.default => return None,
        ID_RANGES => ("ids.ranges needs", RELATIONS_LEVEL),
        "password.rehash" => ("password.rehash needs", CONFORMANCE_LEVEL),
        "password.scheme" if value == Scheme::ScramSha256.name() => ("this scheme needs", PROTOCOL_LEVEL),
        ACCESS_RULES if rules().iter().any(Rule::is_extended) => {
            ("rules about values, sets, levels or the connection need", PROTOCOL_LEVEL)
        }
        ACCESS_RULES if rules().iter().any(names_options) => ("options in attrs= need", CONFORMANCE_LEVEL),
        _ => return None,
    })
}

/// Checks again for duplicate values if the `unique` setting differs from `before`. If the check
/// fails, returns the command that reverts the setting, and the reason.
///
/// [`prepare_all`] has already checked, but clients may have written duplicates before the change
/// was applied. From then on, apply refuses new ones.
pub fn revert_if_duplicates(view: &ReadView, before: &Settings) -> Option<(Command, OpError)> {
    let former = before.value(UNIQUE);
    if view.settings().value(UNIQUE) == former {
        return None;
    }
    let why = view.check_unique().err()?;
    let setting = SetSetting { name: UNIQUE.to_owned(), value: former.map(str::to_owned) };
    Some((Command::new(&Identity::Admin, Operation::SetSetting(setting)), why))
}

pub(crate) fn suffix_add(batch: &mut Batch, context: &Context, suffix: Suffix) -> Result<Done, Stop> {
    change(batch, context, |record| {
        record.naming_contexts.push(suffix.dn);
        Ok(())
    })
}

pub(crate) fn suffix_drop(batch: &mut Batch, context: &Context, suffix: Suffix) -> Result<Done, Stop> {
    let name = Name::parse(&suffix.dn, &batch.config.schema)?;
    let at = droppable(&batch.txn, &batch.config.settings, &name)?;
    change(batch, context, |record| {
        record.naming_contexts.remove(at);
        Ok(())
    })
}

/// Returns the position of `name` among the naming contexts. Refuses one that still has entries.
fn droppable(records: &impl Records, settings: &Settings, name: &Name) -> Result<usize, Stop> {
    let at = settings.naming_contexts().iter().position(|context| context.norm == name.norm);
    let refuse = |kind, what: String| Stop::from(OpError::new(kind, what));
    let at = at.ok_or_else(|| refuse(OpErrorKind::NoSuchAttribute, format!("{} is not a naming context", name.dn)))?;
    if dit::child(records, ROOT_ID, &suffix_rdn_key(&name.norm))?.is_some() {
        let what = format!("naming context {} still holds entries: delete them first", name.dn);
        return Err(refuse(OpErrorKind::NotAllowedOnNonLeaf, what));
    }
    Ok(at)
}

pub(crate) fn set_admin(batch: &mut Batch, context: &Context, admin: SetAdmin) -> Result<Done, Stop> {
    let sets_password = admin.password.is_some();
    let done = change(batch, context, |record| {
        put_admin(record, admin);
        Ok(())
    })?;
    if sets_password {
        account::copy_admin_password(batch, context)?;
    }
    Ok(done)
}

fn put_admin(record: &mut SettingsRecord, admin: SetAdmin) {
    if let Some(dn) = admin.dn {
        record.admin_dn = Some(dn);
    }
    if let Some(password) = admin.password {
        record.admin_password = password;
    }
}

pub(crate) fn set_setting(batch: &mut Batch, context: &Context, setting: SetSetting) -> Result<Done, Stop> {
    let [removed, added] = [batch.config.settings.value(&setting.name), setting.value.as_deref()]
        .map(|value| value.map(Vec::from).into_iter().collect());
    let difference = Difference { attribute: setting.name.clone(), removed, added, ..Difference::default() };
    let done = change(batch, context, |record| put_value(record, setting))?;
    // The nodes keep their own bookkeeping in settings too.
    if !["state.", "bootstrap."].iter().any(|prefix| difference.attribute.starts_with(prefix)) {
        batch.record(
            context,
            ChangeRecord { kind: RecordKind::Setting as i32, differences: vec![difference], ..ChangeRecord::default() },
        )?;
    }
    Ok(done)
}

fn put_value(record: &mut SettingsRecord, setting: SetSetting) -> Result<(), OpError> {
    let at = record.values.binary_search_by(|known| known.name.cmp(&setting.name));
    match (at, setting.value) {
        (Ok(at), Some(value)) => record.values[at].value = value,
        (Ok(at), None) => {
            record.values.remove(at);
        }
        (Err(at), Some(value)) => record.values.insert(at, SettingValue { name: setting.name, value }),
        (Err(_), None) => {
            return Err(OpError::new(OpErrorKind::NoSuchAttribute, format!("setting {} is not set", setting.name)));
        }
    }
    Ok(())
}

fn change(
    batch: &mut Batch,
    context: &Context,
    edit: impl FnOnce(&mut SettingsRecord) -> Result<(), OpError>,
) -> Result<Done, Stop> {
    context.require_admin("change settings")?;
    require_bootstrapped(batch)?;
    let mut record = batch.config.settings.record().clone();
    edit(&mut record)?;
    let settings = Settings::from_record(record, &batch.config.schema)?;
    Unique::checked(&settings, &batch.config.schema, &batch.config.indexes)?;

    if settings.value(UNIQUE) != batch.config.settings.value(UNIQUE) {
        // The next command may look up a unique value, so the indexes must be current.
        batch.deltas.write(&mut batch.txn)?;
    }
    batch.txn.put(META, META_SETTINGS, &settings.record().encode_to_vec())?;
    let (schema, indexes) = (batch.config.schema.clone(), batch.config.indexes.clone());
    batch.set_configuration(Configuration::new(schema, Arc::new(settings), indexes, batch.state.feature_level));
    Ok(Done::default())
}

/// Raises the feature level.
///
/// Only a step of one is allowed, so that every node refuses an absurd level in the same way. A
/// node that does not support the next level stops before it applies anything that depends on it.
pub(crate) fn feature_raise(batch: &mut Batch, context: &Context, raise: FeatureRaise) -> Result<Done, Stop> {
    context.require_admin("raise the feature level")?;
    if batch.state.feature_level.checked_add(1) != Some(raise.level) {
        return Err(OpError::new(
            OpErrorKind::UnwillingToPerform,
            format!("the feature level is {} and rises by one", batch.state.feature_level),
        )
        .into());
    }
    if raise.level > FEATURE_LEVEL {
        return Err(DirectoryError::FeatureLevel { needed: raise.level, known: FEATURE_LEVEL }.into());
    }
    batch.state.feature_level = raise.level;
    if raise.level == RELATIONS_LEVEL {
        batch.state.history = Some(History::new(context.mark()));
    }
    let Configuration { schema, settings, indexes, .. } = Configuration::clone(&batch.config);
    batch.set_configuration(Configuration::new(schema, settings, indexes, raise.level));
    if raise.level == PROTOCOL_LEVEL {
        correct_policy_oids(batch, context)?;
    }
    Ok(Done::default())
}

/// Earlier releases shipped these two attribute types with each other's OIDs.
fn correct_policy_oids(batch: &mut Batch, context: &Context) -> Result<(), DirectoryError> {
    let schema = batch.config.schema.clone();
    let wrong = [("pwdUseCheckModule", "1.3.6.1.4.1.4754.1.99.2"), ("pwdCheckModuleArg", "1.3.6.1.4.1.4754.1.99.3")];
    let [Some(first), Some(second)] = wrong.map(|(name, oid)| schema.attribute(name).filter(|own| own.oid == oid))
    else {
        return Ok(());
    };
    match schema.with_swapped_oids([first, second]).map(|corrected| schema_change::put(batch, context, corrected)) {
        Ok(Err(Stop::Failed(error))) => Err(error),
        // Other definitions or settings rely on the old OIDs, which then stay.
        _ => Ok(()),
    }
}
