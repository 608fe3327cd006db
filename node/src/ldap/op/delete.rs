//! Delete (RFC 4511 4.8).

use bindery_directory::Identity;
use bindery_directory::command::Command;
use bindery_directory::op::delete;
use bindery_wire::request::DeleteRequest;
use tokio::sync::Semaphore;

use super::request::{dn_text, require_here};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::limits;

/// Builds the command that deletes a leaf entry, or with the tree delete control a subtree.
pub async fn delete(
    connection: &Connection,
    request: &DeleteRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let request = delete::DeleteRequest { dn: dn_text(request.dn)?, subtree: controls.rare().tree_delete };
    let checked_dn = request.subtree.then(|| request.dn.clone());
    let command = delete::prepare(&connection.latest(), &connection.identity, request)?;
    // A transaction deletes all or nothing anyway.
    if let Some(dn) =
        checked_dn.filter(|_| connection.identity != Identity::Admin && controls.rare().transaction.is_none())
    {
        check_subtree(connection, dn).await?;
    }
    Ok(command)
}

async fn check_subtree(connection: &Connection, dn: String) -> Result<(), Answer> {
    static PLACES: Semaphore = Semaphore::const_new(limits::SUBTREE_CHECKS);
    let place = PLACES.acquire().await;
    let (view, identity) = (connection.latest(), connection.identity.clone());
    let checked = tokio::task::spawn_blocking(move || {
        let _place = place;
        delete::check_subtree(&view, &identity, &dn)
    });
    Ok(checked.await.map_err(|_| Answer::unavailable("the node is stopping"))??)
}
