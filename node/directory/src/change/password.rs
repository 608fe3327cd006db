//! Updates the state of an account when its password is set, changed or removed (8.2.7).
//!
//! Section numbers refer to draft-behera-ldap-password-policy-10.

use super::batch::Batch;
use super::context::Context;
use crate::access::{Identity, Rights};
use crate::command::OPTIONS_LEVEL;
use crate::error::{OpError, OpErrorKind, Stop};
use crate::password_policy::{AccountState, DISABLED, PASSWORDS_MAX, PasswordPolicy, PasswordRefusal, governing};
use crate::settings::{BOUNDS_LEVEL, CONFORMANCE_LEVEL, RELATIONS_LEVEL};
use crate::tree::stamp;
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::modify::{ModOp, Modification};
use bindery_model::schema::{AttrId, Schema};
use std::collections::BTreeSet;

/// Octet String, the syntax of `userPassword` in a value of `pwdHistory` (5.3.5).
const PASSWORD_SYNTAX: &str = "1.3.6.1.4.1.1466.115.121.1.40";

/// The attributes that hold account state, whether the server or an administrator sets them.
pub(crate) const ACCOUNT_ATTRIBUTES: [&str; 12] = [
    DISABLED,
    "pwdAccountLockedTime",
    "pwdAccountTmpLockoutEnd",
    "pwdChangedTime",
    "pwdEndTime",
    "pwdFailureTime",
    "pwdGraceUseTime",
    "pwdHistory",
    "pwdLastSuccess",
    "pwdPolicySubentry",
    "pwdReset",
    "pwdStartTime",
];

/// Returns the policy that will govern `entry` once it is stored.
fn policy_of(batch: &Batch, entry: &Entry) -> Result<Option<PasswordPolicy>, Stop> {
    let own = batch.config.schema.attribute_id(b"pwdPolicySubentry").and_then(|id| match batch.state.feature_level {
        OPTIONS_LEVEL.. => entry.plain_values(id).first().map(Vec::as_slice),
        _ => entry.values_of(id).next(),
    });
    let found = governing(&batch.txn, &batch.config, &batch.state.repairs, own)?;
    let note_success_s = batch.config.settings.in_force().note_success_s.unwrap_or(0);
    Ok(found.map(|(_, policy)| PasswordPolicy { note_success_s, ..policy }))
}

/// Initialises the account state of an entry that a client adds. Keeps the client's own `pwdReset`
/// and `pwdAccountLockedTime`.
pub(crate) fn added(batch: &Batch, context: &Context, entry: &mut Entry) -> Result<(), Stop> {
    let schema = &*batch.config.schema;
    let Some(password) = schema.attribute_id(b"userPassword").filter(|id| entry.has(*id)) else { return Ok(()) };
    let Some(policy) = policy_of(batch, entry)? else { return Ok(()) };
    if entry.values_of(password).count() > 1 {
        return Err(OpError::from(PasswordRefusal::MoreThanOne).into());
    }
    let before = AccountState::of(entry, schema);
    let mut state = AccountState::default();
    policy.changed(&mut state, false, context.time_us as i64);
    if schema.attribute_id(b"pwdReset").is_some_and(|id| entry.has(id)) {
        state.reset = before.reset;
    }
    // The first release enabled an account that was added as disabled.
    state.disabled = before.disabled && batch.state.feature_level >= RELATIONS_LEVEL;
    AccountState { locked_us: before.locked_us, ..state }.write(&before, entry, schema);
    Ok(())
}

/// Copies the account state that `entry` lacks from the `old` entry that it replaces, so that a
/// locked account stays locked.
pub(crate) fn replaced(schema: &Schema, context: &Context, entry: &mut Entry, old: &Entry) {
    let password = schema.attribute_id(b"userPassword");
    let has_same_password = password.is_some_and(|id| entry.values_of(id).eq(old.values_of(id)));
    for name in ACCOUNT_ATTRIBUTES {
        let Some(id) = schema.attribute_id(name.as_bytes()).filter(|id| old.has(*id) && !entry.has(*id)) else {
            continue;
        };
        let values = match name {
            "pwdChangedTime" if password.is_none_or(|id| !entry.has(id)) => continue,
            "pwdChangedTime" if !has_same_password => vec![stamp::generalized_time(context.time_us).into_bytes()],
            _ => old.plain_values(id).to_vec(),
        };
        entry.set(AttributeDescription::plain(id), values);
    }
}

/// Returns whether [`modified`] has anything to do after a change of these attributes.
pub(crate) fn is_concerned(schema: &Schema, changed: &[AttrId]) -> bool {
    let ids = ["userPassword", "pwdAccountLockedTime"].map(|name| schema.attribute_id(name.as_bytes()));
    changed.iter().any(|id| ids.contains(&Some(*id)))
}

/// Returns whether `steps` end by setting the password, even if to its present value.
pub(crate) fn is_replaced(schema: &Schema, steps: &[Modification]) -> bool {
    let password = schema.attribute_id(b"userPassword");
    let last = steps.iter().rfind(|step| Some(step.description.id) == password);
    last.is_some_and(|step| step.op == ModOp::Replace && !step.values.is_empty())
}

/// Refuses to add passwords beyond [`PASSWORDS_MAX`], under whatever options.
pub(crate) fn require_few(schema: &Schema, old: &Entry, new: &Entry) -> Result<(), OpError> {
    let Some(password) = schema.attribute_id(b"userPassword") else { return Ok(()) };
    let count = new.values_of(password).count();
    if count > PASSWORDS_MAX && count > old.values_of(password).count() {
        return Err(OpError::new(
            OpErrorKind::UnwillingToPerform,
            format!("an entry has at most {PASSWORDS_MAX} passwords"),
        ));
    }
    Ok(())
}

/// Updates the state of account `id` after a modify has turned `old` into `new`, and enforces its
/// policy. The receiving node has already checked quality and history, which need the cleartext
/// password.
pub(crate) fn modified(
    batch: &Batch,
    context: &Context,
    id: u64,
    (old, new): (&Entry, &mut Entry),
    changed: &[AttrId],
    is_replaced: bool,
) -> Result<(), Stop> {
    let schema = &*batch.config.schema;
    // A modify decodes the account's state only if it is concerned.
    if !is_concerned(schema, changed) {
        return Ok(());
    }
    let touched = |name: &str| {
        let id = schema.attribute_id(name.as_bytes());
        id.filter(|id| changed.contains(id))
    };
    // A manual unlock must clear the failures, or the next one would lock the account again.
    let complete_unlock = |new: &mut Entry| {
        if touched("pwdAccountLockedTime").is_some_and(|id| !new.has(id)) {
            let before = AccountState::of(new, schema);
            let mut state = before.clone();
            state.unlock();
            state.write(&before, new, schema);
        }
    };
    let Some(password) = touched("userPassword") else {
        complete_unlock(new);
        return Ok(());
    };
    let Some(policy) = policy_of(batch, new)? else { return Ok(()) };
    let now_us = context.time_us as i64;
    let by_owner = matches!(context.identity, Identity::User { id: own, .. } if own == id);
    if by_owner {
        policy.owner_may_change(&AccountState::of(old, schema), now_us).map_err(OpError::from)?;
    }
    let (had, has) = (old.values_of(password).count(), new.values_of(password).count());
    if has > 1 && has >= had {
        return Err(OpError::from(PasswordRefusal::MoreThanOne).into());
    }
    // Only a new password lifts a lock and restarts the age.
    let is_new = !BTreeSet::from_iter(new.values_of(password)).is_subset(&old.values_of(password).collect());
    if batch.state.feature_level >= BOUNDS_LEVEL && !is_replaced && !is_new {
        complete_unlock(new);
        if let Some(changed_time) = schema.attribute_id(b"pwdChangedTime").filter(|_| has == 0) {
            new.remove(&AttributeDescription::plain(changed_time));
        }
        remember(schema, password, (old, new), policy.history(), context.time_us);
        return Ok(());
    }
    let before = AccountState::of(new, schema);
    let mut state = before.clone();
    policy.changed(&mut state, by_owner, now_us);
    if batch.state.feature_level >= CONFORMANCE_LEVEL {
        // A self-service portal has only `write`, and sets passwords that their owners chose.
        state.reset = state.reset && batch.asker(&context.identity).on_id(id)?.rights(password).has(Rights::MANAGE);
        // SSSD reads the lock time to refuse the SSH keys of a disabled account.
        state.locked_us = before.locked_us.filter(|_| before.disabled);
    }
    if has == 0 {
        state.changed_us = None;
    }
    // Values that the client sets together with the password take precedence.
    if touched("pwdReset").is_some() {
        state.reset = before.reset;
    }
    if touched("pwdAccountLockedTime").is_some() {
        state.locked_us = before.locked_us;
    }
    state.write(&before, new, schema);
    remember(schema, password, (old, new), policy.history(), context.time_us);
    Ok(())
}

/// Adds the removed passwords to `pwdHistory` and keeps the newest `most` values (8.2.7).
fn remember(schema: &Schema, password: AttrId, (old, new): (&Entry, &mut Entry), most: usize, time_us: u64) {
    let Some(history) = schema.attribute_id(b"pwdHistory") else { return };
    let mut values = new.plain_values(history).to_vec();
    let time = stamp::generalized_time(time_us);
    let (kept, mut known) = (BTreeSet::from_iter(new.values_of(password)), BTreeSet::from_iter(values.clone()));
    for gone in old.values_of(password).filter(|value| !kept.contains(value)) {
        let value = [format!("{time}#{PASSWORD_SYNTAX}#{}#", gone.len()).as_bytes(), gone].concat();
        if known.insert(value.clone()) {
            values.push(value);
        }
    }
    // Every value starts with a timestamp in the same format, so byte order is time order.
    values.sort_by(|a, b| moment(a).cmp(moment(b)));
    values.drain(..values.len().saturating_sub(most));
    new.set(AttributeDescription::plain(history), values);
}

/// Returns the timestamp at the start of a `pwdHistory` value.
fn moment(value: &[u8]) -> &[u8] {
    value.split(|byte| *byte == b'#').next().unwrap_or_default()
}
