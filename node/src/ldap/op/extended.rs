//! Extended operations (RFC 4511 4.12): Who am I? (RFC 4532) and password modify (RFC 3062).

use bindery_directory::command::{ChangeKind, PasswordEvent};
use bindery_directory::op::modify;
use bindery_directory::{Identity, ReadView};
use bindery_model::dn::Dn;
use bindery_model::password::Scheme;
use bindery_wire::extended::{PasswordModifyRequest, write_password_modify_response};
use bindery_wire::oid::extended as oid;
use bindery_wire::request::ExtendedRequest;

use super::write::replicate;
use super::{login, password};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::limits;

/// Performs an extended operation. Returns the result and the optional response value.
pub async fn extended(
    connection: &mut Connection,
    request: &ExtendedRequest<'_>,
    controls: &RequestControls,
) -> (Answer, Option<Vec<u8>>) {
    let name = String::from_utf8_lossy(request.name);
    match name.as_ref() {
        oid::WHO_AM_I if request.value.is_some() => (Answer::protocol("Who am I? takes no value"), None),
        oid::WHO_AM_I => match connection.require_active_now() {
            Ok(()) => who_am_i(connection),
            Err(answer) => (answer, None),
        },
        oid::PASSWORD_MODIFY => match password_modify(connection, request.value, controls).await {
            Ok(value) => (Answer::success(), value),
            Err(answer) => (answer, None),
        },
        _ => (Answer::unknown_extended_operation(&name), None),
    }
}

/// Returns the authorisation identity (RFC 4513 5.2.1.8), which is empty for an anonymous client.
fn who_am_i(connection: &Connection) -> (Answer, Option<Vec<u8>>) {
    let identity = match &connection.identity {
        Identity::Anonymous => String::new(),
        Identity::User { dn, .. } => format!("dn:{}", connection.server.reads.latest().spelled(dn)),
        Identity::Admin => {
            let view = connection.server.reads.latest();
            view.settings().admin_dn().map(|dn| format!("dn:{dn}")).unwrap_or_default()
        }
    };
    (Answer::success(), Some(identity.into_bytes()))
}

/// Sets a password (RFC 3062 2): the user's own, or another's if the access rules allow it.
async fn password_modify(
    connection: &mut Connection,
    value: Option<&[u8]>,
    controls: &RequestControls,
) -> Result<Option<Vec<u8>>, Answer> {
    connection.link.check_password(connection.server.insecure)?;
    let request =
        PasswordModifyRequest::decode(value).map_err(|error| Answer::protocol(format!("password modify: {error}")))?;
    connection.catch_up().await?;
    let view = connection.view(controls).await?;
    let target = target(connection, &view, request.user)?;
    let name = target.to_string();
    let account = view.bind_target(&name)?;
    password::require_access(connection, &view, &name, account.as_ref())?;
    if let Some(old) = request.old_password {
        password::check_length(old)?;
        let verdict = login::try_password(connection, &name, account.as_ref(), old, PasswordEvent::Confirmed).await?;
        if !verdict.admitted {
            return Err(Answer::wrong_old_password());
        }
    }
    let (clear, generated) = match request.new_password {
        Some([]) => return Err(Answer::unwilling("the new password is empty")),
        Some(new) => (new.to_vec(), None),
        None => {
            let policy = account.as_ref().and_then(|target| target.account.as_ref()).map(|account| account.policy);
            let made = generate(connection, policy.map_or(0, |policy| policy.min_length as usize));
            (made.clone().into_bytes(), Some(made))
        }
    };
    password::check_length(&clear)?;
    // Validate the change with a placeholder before spending time on hashing.
    let is_admin = account.as_ref().is_some_and(|account| account.identity == Identity::Admin);
    if !is_admin {
        let placeholder = b"{SSHA}placeholder".to_vec();
        modify::prepare(&view, &connection.identity, set_password(&target, placeholder))?;
    }
    if let Some(account) = &account {
        let new = Scheme::ClearText.hash(&clear, [0; 16]);
        password::judge_new(connection, &view, account, &[new], request.old_password.is_some(), generated.is_some())
            .await?;
    }
    let hashed = connection.passwords().hash(connection.server.password_scheme(), clear).await?;
    if is_admin {
        return set_admin_password(connection, hashed, generated).await;
    }
    let command = modify::prepare(&view, &connection.identity, set_password(&target, hashed))?;
    replicate(connection, command).await?;
    Ok(response(generated))
}

/// Generates a password that meets the policy's minimum length.
fn generate(connection: &Connection, length_min: usize) -> String {
    let mut made = connection.server.passwords.generate();
    while made.len() < length_min.min(limits::PASSWORD_BYTES) {
        made.push_str(&connection.server.passwords.generate());
    }
    made
}

fn set_password(target: &Dn, value: Vec<u8>) -> modify::ModifyRequest {
    modify::ModifyRequest {
        dn: target.to_string(),
        changes: vec![(ChangeKind::Replace, "userPassword".to_owned(), vec![value])],
    }
}

/// Sets the administrator's password, which is stored in the settings rather than in an entry.
async fn set_admin_password(
    connection: &mut Connection,
    hashed: Vec<u8>,
    generated: Option<String>,
) -> Result<Option<Vec<u8>>, Answer> {
    use bindery_directory::command::{Operation, SetAdmin};
    let change = Operation::SetAdmin(SetAdmin { dn: None, password: Some(hashed) });
    let command = bindery_directory::op::configure::prepare(&connection.identity, change)?;
    replicate(connection, command).await?;
    Ok(response(generated))
}

fn response(generated: Option<String>) -> Option<Vec<u8>> {
    let generated = generated?;
    let mut value = Vec::new();
    write_password_modify_response(&mut value, Some(generated.as_bytes()));
    Some(value)
}

/// Returns the DN whose password is to be changed. `userIdentity` is a plain DN or an authzId of
/// the form `dn:...` (RFC 3062 2.1). Some clients send an empty value to mean the bound user.
fn target(connection: &Connection, view: &ReadView, user: Option<&[u8]>) -> Result<Dn, Answer> {
    if let Some(user) = user.filter(|user| !user.is_empty()) {
        let dn = user.strip_prefix(b"dn:").unwrap_or(user);
        return Dn::parse(dn).map_err(Answer::invalid_dn);
    }
    match &connection.identity {
        Identity::Anonymous => Err(Answer::unwilling("bind first, or name the user whose password it is")),
        Identity::User { dn, .. } => Dn::parse(dn).map_err(Answer::invalid_dn),
        Identity::Admin => {
            view.settings().admin_dn().cloned().ok_or_else(|| Answer::unwilling("no administrator is set"))
        }
    }
}
