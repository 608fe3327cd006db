//! Bind (RFC 4511 4.2, RFC 4513 5.1).

use bindery_directory::Mechanism;
use bindery_wire::ResultCode;
use bindery_wire::oid::control;
use bindery_wire::request::{Authentication, BindRequest};

use super::login::{self, Proof};
use super::request::dn_str;
use super::{proxied, sasl};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::net::transport::Transport;

/// LDAPv3 (RFC 4511 4.2).
const VERSION: u8 = 3;

/// Authenticates the connection, which `dispatch` has already reset to anonymous (RFC 4513 4).
/// Only a skipped login has the result `canceled`.
pub async fn bind(
    connection: &mut Connection,
    request: &BindRequest<'_>,
    controls: &RequestControls,
    stream: Option<&Transport>,
) -> Answer {
    match authenticate(connection, request, controls, stream).await {
        Ok(answer) if controls.rare().wants_authz_id && answer.code() == ResultCode::SUCCESS => {
            answer.with_control(control::AUTHZ_ID_RESPONSE, proxied::authz_id(connection))
        }
        Ok(answer) => answer,
        Err(refusal) => {
            connection.forget_identity();
            refusal
        }
    }
}

async fn authenticate(
    connection: &mut Connection,
    request: &BindRequest<'_>,
    controls: &RequestControls,
    stream: Option<&Transport>,
) -> Result<Answer, Answer> {
    // Any bind ends a SASL exchange that it does not continue (RFC 4511 4.2.1).
    let (begun, scram) = (connection.mechanism.take(), connection.scram.take());
    if request.version != VERSION {
        return Err(Answer::protocol(format!("LDAP version {} is not supported; use version 3", request.version)));
    }
    let password = match request.authentication {
        Authentication::Simple(password) => password,
        Authentication::Sasl { mechanism, credentials } => {
            let scram = scram.filter(|_| begun == Mechanism::find(mechanism));
            return Box::pin(sasl::bind(connection, (mechanism, credentials), scram, controls, stream)).await;
        }
        Authentication::Unknown { .. } => {
            return Err(Answer::auth_method_not_supported("this method is not supported; use a simple bind"));
        }
    };
    match (request.name.is_empty(), password.is_empty()) {
        (true, true) => return Ok(Answer::success()),
        (true, false) => return Err(Answer::invalid_credentials()),
        (false, true) => return Err(Answer::unauthenticated_bind()),
        (false, false) => {}
    }
    connection.link.check_password(connection.server.insecure)?;
    login::log_in(connection, dn_str(request.name)?, Proof::Password(password, stream), controls).await
}
