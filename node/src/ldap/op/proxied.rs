//! Proxied authorization (RFC 4370): one request runs with the rights of another identity.

use bindery_directory::{Identity, OpErrorKind, ReadView};
use bindery_wire::Request;
use bindery_wire::oid::extended::WHO_AM_I;

use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::transaction::Failure;

/// Makes the connection act as `authz_id` until the end of `request`.
pub async fn assume(
    connection: &mut Connection,
    authz_id: &str,
    request: &Request<'_>,
    controls: &RequestControls,
) -> Result<(), Answer> {
    if connection.must_change {
        return Err(Answer::change_password_first());
    }
    // Apply does not repeat this check, so a write must see every revoked permission.
    let view = match request {
        Request::Search(_) | Request::Compare(_) => connection.view(controls).await?,
        Request::Extended(request) if request.name == WHO_AM_I.as_bytes() => connection.view(controls).await?,
        _ => connection.catch_up().await?,
    };
    let other = authorized(connection, &view, authz_id)?;
    connection.act_as(other);
    connection.require_active(&view).inspect_err(|_| connection.act_as_itself()).map_err(|_| denied())
}

/// Fails unless the client may still act as the `others` of a transaction, which may be minutes
/// old. Each comes with a message id.
pub(super) async fn confirm(
    connection: &Connection,
    view: &ReadView,
    others: &[(i32, Identity)],
) -> Result<(), Failure> {
    for (id, other) in others {
        require_right(connection, view, other).map_err(|answer| (Some(*id), answer))?;
        // A permission may be a search.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Fails unless the client may still act as `other`.
pub(super) fn require_right(connection: &Connection, view: &ReadView, other: &Identity) -> Result<(), Answer> {
    // The rules cannot be tested on an account that has been deleted.
    view.require_active(other, || connection.server.accounts.now_us())?;
    if view.may_act_as(connection.bound_as(), &view.as_named_now(other)?)? { Ok(()) } else { Err(denied()) }
}

/// Tells nothing about the other identity, not even whether it exists.
pub(super) const DENIED: &str = "you may not act as this identity: see authzTo, authzFrom and the setting authz.policy";

fn denied() -> Answer {
    Answer::authorization_denied(DENIED)
}

/// Returns the identity that `authz_id` names, if the client may act as it.
pub(super) fn authorized(connection: &Connection, view: &ReadView, authz_id: &str) -> Result<Identity, Answer> {
    if connection.identity == Identity::Anonymous {
        return Err(Answer::authorization_denied("bind first: an anonymous client cannot act as anybody"));
    }
    let mechanism = connection.mechanism.map_or("simple", |mechanism| mechanism.name());
    let other = match authz_id.split_once(':').map(|(kind, _)| kind.to_ascii_lowercase()).as_deref() {
        _ if authz_id.is_empty() => Ok(Identity::Anonymous),
        Some("dn" | "u") => view.identity_asked_for(authz_id, mechanism),
        _ => return Err(Answer::authorization_denied("an authorization identity is dn:DN or u:NAME")),
    };
    match other {
        // Its own name must not make a client one of `users`, or the next holder of that name.
        Ok(other) if other.dn().is_some() && other.dn() == connection.identity.dn() => Ok(connection.identity.clone()),
        Ok(other) if view.may_act_as(&connection.identity, &other)? => Ok(other),
        Err(error) if error.kind != OpErrorKind::InvalidDnSyntax => Err(error.into()),
        _ => Err(denied()),
    }
}

/// Returns the authzId of the client (RFC 4513 5.2.1.8), which is empty if it is anonymous.
pub(super) fn authz_id(connection: &Connection) -> Vec<u8> {
    let view = connection.latest();
    match &connection.identity {
        Identity::Anonymous => Vec::new(),
        Identity::User { dn, .. } => format!("dn:{}", view.spelled(dn)).into(),
        other => format!("dn:{}", view.dn_of_identity(other)).into(),
    }
}
