//! Extended operations (RFC 4511 4.12): Who am I? (RFC 4532), password modify (RFC 3062) and
//! Cancel (RFC 3909). `transaction` has two more.

use bindery_directory::command::{ChangeKind, Operation, PasswordEvent, SetAdmin};
use bindery_directory::op::{configure, modify};
use bindery_directory::password_policy::{PasswordPolicy, PasswordRefusal};
use bindery_directory::{Identity, ReadView};
use bindery_model::dn::Dn;
use bindery_model::password::Scheme;
use bindery_wire::ResultCode;
use bindery_wire::extended::{PasswordModifyRequest, decode_cancel, write_password_modify_response};
use bindery_wire::oid::{control, extended as oid};
use bindery_wire::request::ExtendedRequest;

use super::login::{self, Proof};
use super::request::require_here;
use super::{password, proxied, transaction, write};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::transaction::Earlier;
use crate::limits;

/// Performs the extended operation in the message `id`.
pub async fn extended(
    connection: &mut Connection,
    id: i32,
    request: &ExtendedRequest<'_>,
    controls: &RequestControls,
) -> Answer {
    let answer = perform(connection, id, request, controls).await.unwrap_or_else(|refusal| refusal);
    write::note_outcome(connection, id, controls, &answer);
    answer
}

async fn perform(
    connection: &mut Connection,
    id: i32,
    request: &ExtendedRequest<'_>,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    refuse_controls(request, controls)?;
    let name = String::from_utf8_lossy(request.name);
    match name.as_ref() {
        oid::WHO_AM_I if request.value.is_some() => Err(Answer::protocol("Who am I? takes no value")),
        oid::WHO_AM_I => {
            connection.require_active_now().map(|()| Answer::success().with_value(proxied::authz_id(connection)))
        }
        oid::PASSWORD_MODIFY => password_modify(connection, id, request.value, controls).await,
        oid::CANCEL => cancel(connection, id, request.value),
        oid::TRANSACTION_START => transaction::start(connection, id, request.value),
        oid::TRANSACTION_END => transaction::end(connection, request.value).await,
        _ => Err(Answer::unknown_extended_operation(&name)),
    }
}

/// Refuses the controls of writes on any operation but Password Modify.
pub fn refuse_controls(request: &ExtendedRequest<'_>, controls: &RequestControls) -> Result<(), Answer> {
    let rare = controls.rare();
    let misplaced = match request.name {
        name if name == oid::PASSWORD_MODIFY.as_bytes() => None,
        name if name == oid::START_TLS.as_bytes() && rare.proxied.is_some() => Some(control::PROXIED_AUTHORIZATION),
        _ if rare.write.no_op => Some(control::NO_OP),
        _ => rare.transaction.as_ref().map(|_| control::TRANSACTION),
    };
    misplaced.map_or(Ok(()), |oid| Err(Answer::unavailable_critical_extension(oid)))
}

/// Answers a Cancel. The session has already ended the search, if it was running. Every other
/// operation ends before the next request is read.
fn cancel(connection: &mut Connection, id: i32, value: Option<&[u8]>) -> Result<Answer, Answer> {
    let target =
        decode_cancel(value.unwrap_or_default()).map_err(|error| Answer::protocol(format!("cancel: {error}")))?;
    match connection.canceled.extract_if(.., |own| *own == target).count() {
        0 if target == id => Err(Answer::cannot_cancel()),
        0 => Err(Answer::no_such_operation()),
        _ => Ok(Answer::success()),
    }
}

/// Sets a password (RFC 3062 2): the user's own, or another's if the access rules allow it.
async fn password_modify(
    connection: &mut Connection,
    id: i32,
    value: Option<&[u8]>,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    connection.link.check_password(connection.server.insecure)?;
    let request =
        PasswordModifyRequest::decode(value).map_err(|error| Answer::protocol(format!("password modify: {error}")))?;
    Box::pin(connection.server.accounts.outlast_rehashes()).await;
    // Another node may merely have rehashed the old password, so one lost race deserves a retry.
    for _ in 0..2 {
        let answer = change_password(connection, id, &request, controls).await?;
        if answer.code() != ResultCode::NO_SUCH_ATTRIBUTE {
            return Ok(answer);
        }
    }
    Err(Answer::busy("the password keeps changing; try again"))
}

/// Answers `noSuchAttribute` if the stored password has changed since the old one was verified.
async fn change_password(
    connection: &mut Connection,
    id: i32,
    request: &PasswordModifyRequest<'_>,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    connection.catch_up().await?;
    let view = connection.view(controls).await?;
    let target = target(connection, &view, request.user)?;
    let dn = target.to_string();
    require_here(connection, dn.as_bytes(), controls)?;
    let (name, added) = match password::earlier(connection, &view, &dn, controls) {
        // The administrator's password is not that of an entry, even if a transaction adds one.
        _ if view.settings().names_admin(&dn, view.schema()) => (dn, None),
        Earlier::Stored(name) => (name, None),
        Earlier::Added(add) => (add.dn.clone(), Some(add)),
    };
    let account = view.bind_target(&name)?.filter(|_| added.is_none());
    if added.is_none() {
        password::require_access(connection, &view, &name, account.as_ref())?;
    }
    let mut verified = Vec::new();
    if let Some(old) = request.old_password {
        password::check_length(old)?;
        let verdict = login::try_password(
            connection,
            &name,
            account.as_ref(),
            Proof::Password(old, None),
            PasswordEvent::Confirmed,
        )
        .await?;
        if !verdict.admitted {
            return Err(Answer::wrong_old_password(&verdict));
        }
        verified = view.password_hashes_at(&name)?;
    }
    let (clear, generated) = match request.new_password {
        Some([]) => return Err(Answer::unwilling("the new password is empty")),
        Some(new) => (new.to_vec(), None),
        None => {
            let policy = account.as_ref().and_then(|target| target.account.as_ref()).map(|account| account.policy);
            let made = generate(connection, policy.unwrap_or_default());
            (made.clone().into_bytes(), Some(made))
        }
    };
    password::check_length(&clear)?;
    // Validate the change with a placeholder before spending time on hashing.
    let is_admin = account.as_ref().is_some_and(|account| account.identity == Identity::Admin);
    if !is_admin {
        let placeholder = b"{SSHA}placeholder".to_vec();
        modify::prepare(&view, &connection.identity, set_password(&target, Vec::new(), placeholder))?;
    }
    let new = Scheme::ClearText.hash(&clear, [0; 16]);
    if let Some(add) = added {
        password::judge_in_added(connection, &view, add, vec![new])?;
    } else if let Some(account) = &account {
        password::judge_new(connection, &view, account, &[new], request.old_password.is_some(), generated.is_some())
            .await?;
    }
    let hashed = connection.passwords().hash(connection.server.password_scheme(), clear).await?;
    let command = match is_admin {
        // That password is stored in the settings rather than in an entry.
        true => configure::prepare(
            &connection.identity,
            Operation::SetAdmin(SetAdmin { dn: None, password: Some(hashed) }),
        )?,
        false => modify::prepare(&view, &connection.identity, set_password(&target, verified, hashed))?,
    };
    let answer = write::submit(connection, id, command, controls).await;
    let Some(generated) = generated.filter(|_| answer.code() == ResultCode::SUCCESS) else { return Ok(answer) };
    let mut value = Vec::new();
    write_password_modify_response(&mut value, Some(generated.as_bytes()));
    Ok(answer.with_value(value))
}

/// Generates a password that has a length that the policy allows.
fn generate(connection: &Connection, policy: PasswordPolicy) -> String {
    let mut made = connection.server.passwords.generate();
    while made.len() < (policy.min_length as usize).min(limits::PASSWORD_BYTES) {
        made.push_str(&connection.server.passwords.generate());
    }
    if policy.accepts(made.as_bytes()) == Err(PasswordRefusal::TooLong) {
        made.truncate(policy.max_length as usize);
    }
    made
}

/// Deletes the `verified` values first, so that apply refuses the change if they are gone. An old
/// password could otherwise undo a reset that came in between.
fn set_password(target: &Dn, verified: Vec<Vec<u8>>, new: Vec<u8>) -> modify::ModifyRequest {
    let steps = [(ChangeKind::Delete, verified), (ChangeKind::Replace, vec![new])];
    let steps = steps.into_iter().filter(|(_, values)| !values.is_empty());
    let changes = steps.map(|(kind, values)| (kind, "userPassword".to_owned(), values)).collect();
    modify::ModifyRequest { dn: target.to_string(), changes }
}

/// Returns the DN whose password is to be changed. `userIdentity` is a plain DN or an authzId of
/// the form `dn:...` (RFC 3062 2.1). Some clients send an empty value to mean the bound user.
fn target(connection: &Connection, view: &ReadView, user: Option<&[u8]>) -> Result<Dn, Answer> {
    if let Some(user) = user.filter(|user| !user.is_empty()) {
        let dn = user.trim_prefix(b"dn:");
        return Dn::parse(dn).map_err(Answer::invalid_dn);
    }
    // After a rename, the DN of the bind may be somebody else's.
    match &view.as_named_now(&connection.identity)? {
        Identity::Anonymous => Err(Answer::unwilling("bind first, or name the user whose password it is")),
        Identity::User { dn, .. } | Identity::External { dn, .. } => Dn::parse(dn).map_err(Answer::invalid_dn),
        Identity::Admin => {
            view.settings().admin_dn().cloned().ok_or_else(|| Answer::unwilling("no administrator is set"))
        }
    }
}
