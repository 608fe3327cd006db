//! Add (RFC 4511 4.7).

use bindery_directory::command::Command;
use bindery_directory::op::add;
use bindery_wire::request::AddRequest;

use super::request::{check_values, description_text, dn_text, require_here};
use super::{admin_entry, password};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Builds the command that adds an entry.
pub async fn add(
    connection: &mut Connection,
    request: &AddRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let (mut view, leniency) = (connection.latest(), controls.leniency());
    if add::checks_content(&view, &connection.identity) {
        // A strict read costs no availability, since the add needs a quorum anyway.
        view = connection.catch_up().await?;
    }
    check_values(request.attributes.iter().map(|attribute| attribute.values.len()))?;
    let mut attributes = Vec::with_capacity(request.attributes.len());
    for attribute in request.attributes.iter() {
        let description = description_text(attribute.description);
        let values: Vec<Vec<u8>> = attribute.values.iter().map(<[u8]>::to_vec).collect();
        attributes.push((description, values));
    }
    let mut request = add::AddRequest { dn: dn_text(request.dn)?, attributes };
    password::check_name(connection, &view, &request.dn)?;
    if !request.attributes.iter().any(|(name, _)| password::is_password(&view, name)) {
        return Ok(add::prepare_with(&view, &connection.identity, request, leniency)?);
    }
    // Refuse long passwords before the policy's rules search them.
    let has_clear_values = password::has_clear_values(
        &view,
        request.attributes.iter().map(|(name, values)| (name.as_str(), values.as_slice())),
    )?;
    password::judge_added(connection, &view, &request)?;
    let sets_admin_password = view.settings().names_admin(&request.dn, view.schema())
        && admin_entry::adopts(&view, &connection.identity, &request)?;
    if has_clear_values {
        add::prepare_with(&view, &connection.identity, request.clone(), leniency)?;
        connection.link.check_password(connection.server.insecure)?;
        for (description, values) in &mut request.attributes {
            password::hash_clear_values(connection, &view, description, values).await?;
        }
    }
    if sets_admin_password {
        return admin_entry::prepare_add(&view, &connection.identity, request, leniency);
    }
    Ok(add::prepare_with(&view, &connection.identity, request, leniency)?)
}
