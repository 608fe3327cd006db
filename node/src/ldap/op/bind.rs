//! Bind (RFC 4511 4.2, RFC 4513 5.1).

use bindery_directory::Identity;
use bindery_directory::command::PasswordEvent;
use bindery_wire::request::{Authentication, BindRequest};

use super::request::dn_text;
use super::{login, rehash};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::limits;

/// LDAPv3 (RFC 4511 4.2).
const VERSION: u8 = 3;

/// Authenticates the connection, which `dispatch` has already reset to anonymous (RFC 4513 4).
pub async fn bind(connection: &mut Connection, request: &BindRequest<'_>, controls: &RequestControls) -> Answer {
    authenticate(connection, request, controls).await.unwrap_or_else(|refusal| refusal)
}

async fn authenticate(
    connection: &mut Connection,
    request: &BindRequest<'_>,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    if request.version != VERSION {
        return Err(Answer::protocol(format!("LDAP version {} is not supported; use version 3", request.version)));
    }
    let password = match request.authentication {
        Authentication::Simple(password) => password,
        Authentication::Sasl { mechanism, .. } => {
            return Err(Answer::auth_method_not_supported(&format!("SASL {}", mechanism.escape_ascii())));
        }
        Authentication::Unknown { .. } => return Err(Answer::auth_method_not_supported("this method")),
    };
    match (request.name.is_empty(), password.is_empty()) {
        (true, true) => return Ok(Answer::success()),
        (true, false) => return Err(Answer::invalid_credentials()),
        (false, true) => return Err(Answer::unauthenticated_bind()),
        (false, false) => {}
    }
    connection.link.check_password(connection.server.insecure)?;
    if password.len() > limits::PASSWORD_BYTES {
        return Err(Answer::invalid_credentials());
    }
    let name = dn_text(request.name)?;
    let (target, rehashes) = {
        let view = connection.view(controls).await?;
        (view.bind_target(&name)?, view.settings().in_force().rehashes)
    };
    let verdict = login::try_password(connection, &name, target.as_ref(), password, PasswordEvent::Login).await?;
    if let Some(target) = target.as_ref().filter(|_| rehashes && verdict.admitted) {
        rehash::start(connection, target, password);
    }
    let latest = || connection.server.reads.latest();
    // A refusal must look the same whether or not the name exists.
    let governed = controls.password_policy
        && (target.as_ref().and_then(|target| target.account.as_ref()?.policy_id).is_some()
            || (!verdict.admitted && latest().password_policy(None).is_ok_and(|policy| policy.is_some())));
    let answer = Answer::bound(&verdict, || latest().settings().in_force().reveals_lockout).governed(governed);
    connection.identity = target.filter(|_| verdict.admitted).map_or(Identity::Anonymous, |target| target.identity);
    connection.must_change = verdict.must_change;
    Ok(answer)
}
