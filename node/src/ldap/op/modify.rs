//! Modify (RFC 4511 4.6, RFC 4525).

use bindery_directory::command::{ChangeKind, Command, WriteControls};
use bindery_directory::op::modify;
use bindery_directory::{Identity, PROTOCOL_LEVEL};
use bindery_wire::request::{ChangeOperation, ModifyRequest};

use super::request::{check_values, description_text, dn_text, require_here};
use super::{admin_entry, password};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::transaction::Transaction;

/// Builds the command that changes an entry's attributes.
pub async fn modify(
    connection: &mut Connection,
    request: &ModifyRequest<'_>,
    controls: &RequestControls,
) -> Result<Command, Answer> {
    require_here(connection, request.dn, controls)?;
    let view = &connection.latest();
    check_values(request.changes.iter().map(|change| change.modification.values.len()))?;
    let mut changes = Vec::with_capacity(request.changes.len());
    for change in request.changes.iter() {
        let description = description_text(change.modification.description);
        let values: Vec<Vec<u8>> = change.modification.values.iter().map(<[u8]>::to_vec).collect();
        let kind = match change.operation {
            ChangeOperation::Add => ChangeKind::Add,
            ChangeOperation::Delete => ChangeKind::Delete,
            ChangeOperation::Replace => ChangeKind::Replace,
            ChangeOperation::Increment => ChangeKind::Increment,
        };
        changes.push((kind, description, values));
    }
    let mut request = modify::ModifyRequest { dn: dn_text(request.dn)?, changes };
    if request.changes.iter().any(|(_, name, _)| password::is_password(view, name)) {
        // Password checks must see earlier writes made through any node.
        let view = &connection.view(controls).await?;
        // Refuse too many passwords before verifying any of them.
        let has_clear_values = password::has_clear_values(
            view,
            request.changes.iter().map(|(_, name, values)| (name.as_str(), values.as_slice())),
        )?;
        modify::prepare_with(view, &connection.identity, request.clone(), controls.leniency())?;
        if has_clear_values {
            connection.link.check_password(connection.server.insecure)?;
        }
        password::judge_modify(connection, view, &mut request, controls).await?;
        let is_admin = view.settings().names_admin(&request.dn, view.schema());
        if !is_admin && controls.rare().transaction.is_none() {
            password::drop_repeated(connection, view, &mut request).await?;
        }
        for (_, description, values) in request.changes.iter_mut().filter(|(kind, ..)| *kind != ChangeKind::Delete) {
            if is_admin && password::is_password(view, description) {
                admin_entry::check_new(values)?;
            }
            password::hash_clear_values(connection, view, description, values).await?;
        }
        if is_admin {
            return admin_entry::prepare_modify(view, &connection.identity, request, controls);
        }
    }
    let open = connection.transaction.as_deref().filter(|_| controls.rare().transaction.is_some());
    let queued = open.and_then(Transaction::vacated);
    let is_repeated =
        queued.as_ref().or(connection.vacated.as_deref()).is_some_and(|name| name.is_repeated_by(view, &request));
    let touched = (request.changes.is_empty() && connection.identity != Identity::Admin).then(|| request.dn.clone());
    let mut command = modify::prepare_with(view, &connection.identity, request, controls.leniency())?;
    // Apply checks the right for each change, so without any it would let every reader become the
    // last modifier and fill the history. Programs expect success, which takes no command.
    if touched.is_some_and(|dn| view.is_read_only(&dn, &connection.identity)) {
        return Err(match controls.has_special_write() || controls.rare().assertion.is_some() {
            true => Answer::insufficient_access("no access to change this entry"),
            false => Answer::success(),
        });
    }
    if is_repeated {
        let permissive = WriteControls { permissive: true, ..WriteControls::default() };
        (command.level, command.controls) = (PROTOCOL_LEVEL, Some(Box::new(permissive)));
    }
    Ok(command)
}
