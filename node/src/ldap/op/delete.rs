//! Delete (RFC 4511 4.8).

use bindery_directory::command::Command;
use bindery_directory::op::delete;
use bindery_wire::request::DeleteRequest;

use super::request::{dn_text, require_here};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Builds the command that deletes a leaf entry, or with the tree delete control a subtree.
pub fn delete(
    connection: &Connection,
    request: &DeleteRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let request = delete::DeleteRequest { dn: dn_text(request.dn)?, subtree: controls.rare().tree_delete };
    Ok(delete::prepare(&connection.latest(), &connection.identity, request)?)
}
