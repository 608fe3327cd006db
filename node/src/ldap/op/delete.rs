//! Delete (RFC 4511 4.8).

use bindery_directory::command::Command;
use bindery_directory::op::delete;
use bindery_directory::{Identity, Vacated};
use bindery_wire::request::DeleteRequest;

use super::request::{dn_text, require_here};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Builds the command that deletes a leaf entry, or with the tree delete control a subtree.
pub async fn delete(
    connection: &mut Connection,
    request: &DeleteRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let request = delete::DeleteRequest { dn: dn_text(request.dn)?, subtree: controls.rare().tree_delete };
    // A transaction deletes all or nothing anyway.
    if request.subtree && connection.identity != Identity::Admin && controls.rare().transaction.is_none() {
        let (view, identity, dn) = (connection.latest(), connection.identity.clone(), request.dn.clone());
        let checked = tokio::task::spawn_blocking(move || delete::check_subtree(&view, &identity, &dn)).await;
        checked.map_err(|_| Answer::unavailable("the node is stopping"))??;
    }
    connection.vacated = Some(Box::new(Vacated::deleted(&request.dn)));
    Ok(delete::prepare(&connection.latest(), &connection.identity, request)?)
}
