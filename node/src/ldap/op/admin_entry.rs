//! Makes a write of `userPassword` under the administrator's DN set the administrator's password.
//!
//! Binds use the password in the settings. An entry with that DN is optional, and holds a copy.

use bindery_directory::command::{ChangeKind, Command, Operation, SetAdmin, WriteControls};
use bindery_directory::op::{add, configure, modify};
use bindery_directory::{CONFORMANCE_LEVEL, Identity, ReadView};
use bindery_model::modify::Leniency;
use bindery_model::password;

use super::password::is_password;
use crate::ldap::controls::{RareControls, RequestControls};
use crate::ldap::respond::Answer;

/// Refuses a password that would lock the administrator out. Call this before hashing it.
pub(super) fn check_new(values: &[Vec<u8>]) -> Result<(), Answer> {
    if values.iter().all(|value| is_usable(value)) { Ok(()) } else { Err(needs_one_password()) }
}

fn is_usable(value: &[u8]) -> bool {
    password::defect(value).is_none() && password::clear_of(value).is_none_or(|clear| !clear.is_empty())
}

fn needs_one_password() -> Answer {
    Answer::unwilling("the administrator needs exactly one usable password: replace userPassword with one value")
}

fn require_admin(identity: &Identity) -> Result<(), Answer> {
    match identity {
        Identity::Admin => Ok(()),
        _ => Err(Answer::insufficient_access("no access to set the administrator's password")),
    }
}

/// Returns whether the passwords of the administrator's new entry, not yet hashed, set the
/// administrator's password. A placeholder such as `{CRYPT}*` does not.
pub(super) fn adopts(view: &ReadView, identity: &Identity, request: &add::AddRequest) -> Result<bool, Answer> {
    require_admin(identity)?;
    Ok(view.feature_level() >= CONFORMANCE_LEVEL && matches!(&added(view, request)[..], [only] if is_usable(only)))
}

fn added(view: &ReadView, request: &add::AddRequest) -> Vec<Vec<u8>> {
    let passwords = request.attributes.iter().filter(|(name, _)| is_password(view, name));
    passwords.flat_map(|(_, values)| values).cloned().collect()
}

/// Builds the command for an add that [`adopts`] its password.
pub(super) fn prepare_add(
    view: &ReadView,
    identity: &Identity,
    request: add::AddRequest,
    leniency: Leniency,
) -> Result<Command, Answer> {
    let admin_password = added(view, &request).pop();
    Ok(Command { level: CONFORMANCE_LEVEL, admin_password, ..add::prepare_with(view, identity, request, leniency)? })
}

/// Builds the command for a modify whose passwords have been checked and hashed.
pub(super) fn prepare_modify(
    view: &ReadView,
    identity: &Identity,
    mut request: modify::ModifyRequest,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    // An earlier update of a transaction may have given this name to an entry that the client may
    // read. The present password must not be copied there.
    require_admin(identity)?;
    let mut passwords = vec![view.settings().admin_password().to_vec()];
    for (kind, _, values) in request.changes.extract_if(.., |(_, name, _)| is_password(view, name)) {
        match kind {
            ChangeKind::Replace => passwords = values,
            ChangeKind::Add => passwords.extend(values),
            ChangeKind::Delete => passwords.retain(|own| !values.is_empty() && !values.contains(own)),
            ChangeKind::Increment => return Err(needs_one_password()),
        }
    }
    let [new] = <[Vec<u8>; 1]>::try_from(passwords).map_err(|_| needs_one_password())?;
    let RareControls { assertion, transaction, write, .. } = controls.rare();
    let needs_entry = assertion.is_some() || transaction.is_some() || *write != WriteControls::default();
    if request.changes.is_empty() && !needs_entry {
        return Ok(configure::prepare(identity, Operation::SetAdmin(SetAdmin { dn: None, password: Some(new) }))?);
    }
    if view.feature_level() < CONFORMANCE_LEVEL {
        return Err(Answer::unwilling(
            "change the administrator's password in a request of its own, or run \"bindery feature raise\"",
        ));
    }
    request.changes.push((ChangeKind::Replace, "userPassword".to_owned(), vec![new.clone()]));
    Ok(Command {
        level: CONFORMANCE_LEVEL,
        admin_password: Some(new),
        ..modify::prepare_with(view, identity, request, controls.leniency())?
    })
}
