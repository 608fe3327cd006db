//! Records password attempts, locks and unlocks accounts, and replaces hashes.

use super::add::AddRequest;
use super::modify::{self, ModifyRequest};
use crate::access::{Identity, Rights, Subject};
use crate::change::batch::Batch;
use crate::change::context::Context;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::recording::Changed;
use crate::command::{
    AccountUnlock, BindVerdict, ChangeKind, Command, Done, Operation, PasswordEvent, PasswordRehash, PasswordTried,
};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::history::Cause;
use crate::password_policy::{self, AccountState, DISABLED, LOCKED_FOREVER};
use crate::settings::CONFORMANCE_LEVEL;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables;
use bindery_model::entry::{AttributeDescription, Entry};

/// Builds the command that records a password attempt on entry `id`. Its reply says whether to
/// admit the client.
pub fn prepare_tried(id: u64, event: PasswordEvent) -> Command {
    // Only the server itself issues this command.
    Command::new(&Identity::Admin, Operation::PasswordTried(PasswordTried { id, event: event as i32 }))
}

/// Builds the command that unlocks the account `dn`.
///
/// # Errors
/// Fails if `identity` is not the administrator, or if `dn` is invalid or does not exist.
pub fn prepare_unlock(view: &ReadView, identity: &Identity, dn: &str) -> Result<Command, OpError> {
    identity.require_admin("unlock accounts")?;
    let id = view.locate(dn, identity)?;
    Ok(Command::new(identity, Operation::AccountUnlock(AccountUnlock { id })))
}

/// Builds the command that locks the account `dn` until it is unlocked. `nsAccountLock` works
/// without a policy, and SSSD reads `pwdAccountLockedTime` before it accepts an SSH key.
///
/// # Errors
/// Fails if `dn` is invalid or names the administrator.
pub fn prepare_lock(view: &ReadView, dn: &str) -> Result<Command, OpError> {
    if view.settings().is_admin(&Name::parse(dn, view.schema())?.norm) {
        let why = "the administrator cannot be locked; change the password with \"bindery passwd --admin\"";
        return Err(OpError::new(OpErrorKind::UnwillingToPerform, why));
    }
    let set = |name: &str, value: &str| (ChangeKind::Replace, name.to_owned(), vec![value.as_bytes().to_vec()]);
    let changes = vec![set(DISABLED, "TRUE"), set("pwdAccountLockedTime", LOCKED_FOREVER)];
    modify::prepare(view, &Identity::Admin, ModifyRequest { dn: dn.to_owned(), changes })
}

/// Builds the command that replaces the hash `old` of entry `id`.
pub fn prepare_rehash(id: u64, old: Vec<u8>, new: Vec<u8>) -> Command {
    let operation = Operation::PasswordRehash(PasswordRehash { id, old, new });
    Command { level: CONFORMANCE_LEVEL, ..Command::new(&Identity::Admin, operation) }
}

/// Works like [`ReadView::manages_password`] for an entry that is about to be added.
///
/// # Errors
/// Fails if the DN or an attribute is invalid.
pub fn manages_new_password(view: &ReadView, identity: &Identity, request: &AddRequest) -> Result<bool, OpError> {
    let (name, given) = (Name::parse(&request.dn, view.schema())?, request.attributes.iter().cloned());
    let entry = new_entry::build(Origin::Client, view.schema(), &mut Spelled::default(), &name, given)?;
    let rights = view.asker(identity).on(&Subject { id: None, dn: &|| Ok(name.dn.to_string()), values: &entry })?;
    Ok(view.schema().attribute_id(b"userPassword").is_some_and(|password| rights.rights(password).has(Rights::MANAGE)))
}

pub(crate) fn rehash(batch: &mut Batch, context: &Context, rehash: PasswordRehash) -> Result<Done, Stop> {
    let PasswordRehash { id, old, new } = rehash;
    context.require_admin("replace hashes")?;
    require_entry(batch, id)?;
    let entries = replace_passwords(batch, context, id, |value| value == old, new, Cause::Login)?;
    Ok(Done { entry_id: id, entries, ..Done::default() })
}

/// Copies the administrator's password to the entry of the same DN, if that has a password.
pub(super) fn copy_admin_password(batch: &mut Batch, context: &Context) -> Result<(), DirectoryError> {
    let settings = batch.config.settings.clone();
    let name = settings.admin_dn().and_then(|dn| dn.normalize(&batch.config.schema).ok());
    let Some(name) = name.filter(|_| batch.state.feature_level >= CONFORMANCE_LEVEL) else { return Ok(()) };
    let Resolved::Found { id } = dit::resolve(&batch.txn, settings.naming_contexts(), &name)? else { return Ok(()) };
    match replace_passwords(batch, context, id, |_| true, settings.admin_password().to_vec(), Cause::Request) {
        Err(Stop::Failed(error)) => Err(error),
        // An entry at its size limit must not prevent the change. The health check reports it.
        Ok(_) | Err(Stop::Refused { .. }) => Ok(()),
    }
}

/// Replaces the passwords that `is_old` selects, if any. Returns the number of entries changed.
fn replace_passwords(
    batch: &mut Batch,
    context: &Context,
    id: u64,
    is_old: impl Fn(&[u8]) -> bool,
    new: Vec<u8>,
    cause: Cause,
) -> Result<u64, Stop> {
    let Some(password) = batch.config.schema.attribute_id(b"userPassword") else { return Ok(0) };
    let loaded = stored::load(&batch.txn, id)?;
    let mut values = loaded.entry.plain_values(password).to_vec();
    if !values.iter().any(|value| is_old(value) && *value != new) {
        return Ok(0);
    }
    values.retain(|value| !is_old(value) && *value != new);
    values.push(new);
    let mut entry = loaded.entry.clone();
    entry.set(AttributeDescription::plain(password), values);
    store(batch, context, id, &loaded, entry, cause)
}

pub(crate) fn password_tried(batch: &mut Batch, context: &Context, tried: PasswordTried) -> Result<Done, Stop> {
    context.require_admin("note passwords that were tried")?;
    let event = PasswordEvent::try_from(tried.event)
        .map_err(|_| OpError::new(OpErrorKind::Protocol, "unknown outcome of a password"))?;
    require_entry(batch, tried.id)?;
    let account = password_policy::account(&batch.txn, &batch.config, &batch.state.repairs, tried.id)?;
    let Some(account) = account else {
        // The account has lost its policy since the command was prepared.
        let admitted = event != PasswordEvent::Wrong;
        let verdict = BindVerdict { admitted, ..BindVerdict::default() };
        return Ok(Done { entry_id: tried.id, bind: Some(verdict), ..Done::default() });
    };
    let mut state = account.state;
    let verdict = account.policy.judge(&mut state, event, context.time_us as i64);
    let entries = remember(batch, context, tried.id, &state, Cause::Login)?;
    Ok(Done { entry_id: tried.id, entries, bind: Some(verdict), ..Done::default() })
}

pub(crate) fn unlock(batch: &mut Batch, context: &Context, unlock: AccountUnlock) -> Result<Done, Stop> {
    context.require_admin("unlock accounts")?;
    require_entry(batch, unlock.id)?;
    let mut state = AccountState::of(&stored::load(&batch.txn, unlock.id)?.entry, &batch.config.schema);
    let account = password_policy::account(&batch.txn, &batch.config, &batch.state.repairs, unlock.id)?;
    let now_us = context.time_us as i64;
    if let Some(account) = account.filter(|account| account.policy.is_idle(&state, now_us)) {
        // The idle time must start again, and only a login can mark that.
        state.last_success_us = account.policy.idles_from_creation.then_some(now_us);
    }
    state.unlock();
    state.disabled = false;
    let entries = remember(batch, context, unlock.id, &state, Cause::Request)?;
    Ok(Done { entry_id: unlock.id, entries, ..Done::default() })
}

fn require_entry(batch: &Batch, id: u64) -> Result<(), Stop> {
    match dit::parent_record(&batch.txn, id)? {
        Some(_) if id != tables::ROOT_ID => Ok(()),
        _ => Err(OpError::new(OpErrorKind::NoSuchObject, "the entry of the account is gone").into()),
    }
}

/// Stores `state` in entry `id`. Returns the number of entries changed, 0 or 1.
fn remember(batch: &mut Batch, context: &Context, id: u64, state: &AccountState, cause: Cause) -> Result<u64, Stop> {
    let loaded = stored::load(&batch.txn, id)?;
    let before = AccountState::of(&loaded.entry, &batch.config.schema);
    if before == *state {
        return Ok(0);
    }
    let mut entry = loaded.entry.clone();
    state.write(&before, &mut entry, &batch.config.schema);
    store(batch, context, id, &loaded, entry, cause)
}

/// Writes `entry` over `loaded` without changing `modifyTimestamp`.
fn store(
    batch: &mut Batch,
    context: &Context,
    id: u64,
    loaded: &Loaded,
    mut entry: Entry,
    cause: Cause,
) -> Result<u64, Stop> {
    batch.operational.note(&mut entry, context);
    entry.arrange(&batch.config.schema);
    let encoded = stored::encode_entry(batch.config.layout(), loaded.parent, &loaded.rdn, &entry, &loaded.large)?;

    batch.change_indexes_large(id, loaded, &entry, &[])?;
    batch.put_entry(id, &encoded, &entry, &[])?;
    batch.record_change(context, Changed { id, old: Some(loaded), new: Some(&entry), cause, ..Changed::default() })?;
    Ok(1)
}
