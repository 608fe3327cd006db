//! Delete (RFC 4511 4.8).

use bindery_directory::command::Command;
use bindery_directory::op::delete;
use bindery_wire::request::DeleteRequest;

use super::request::{dn_text, require_here};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Builds the command that deletes a leaf entry.
pub fn delete(
    connection: &Connection,
    request: &DeleteRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let request = delete::DeleteRequest { dn: dn_text(request.dn)?, subtree: false };
    Ok(delete::prepare(&connection.server.reads.latest(), &connection.identity, request)?)
}
