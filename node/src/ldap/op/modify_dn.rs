//! Modify DN (RFC 4511 4.9).

use bindery_directory::command::Command;
use bindery_directory::op::modify_dn;
use bindery_wire::ResultCode;
use bindery_wire::request::ModifyDnRequest;

use super::password;
use super::request::{dn_text, require_here};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Builds the command that renames an entry, or moves a subtree.
pub fn modify_dn(
    connection: &Connection,
    request: &ModifyDnRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    match request.new_superior.map_or(Ok(()), |parent| require_here(connection, parent, controls)) {
        Err(answer) if answer.code() == ResultCode::REFERRAL => return Err(Answer::move_to_other_server()),
        checked => checked?,
    }
    let (view, request) = (connection.latest(), convert(request)?);
    password::check_name(connection, &view, &request.new_rdn)?;
    Ok(modify_dn::prepare(&view, &connection.identity, request)?)
}

fn convert(request: &ModifyDnRequest<'_>) -> Result<modify_dn::ModifyDnRequest, Answer> {
    Ok(modify_dn::ModifyDnRequest {
        dn: dn_text(request.dn)?,
        new_rdn: dn_text(request.new_rdn)?,
        delete_old_rdn: request.delete_old_rdn,
        new_superior: request.new_superior.map(dn_text).transpose()?,
    })
}
