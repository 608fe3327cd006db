//! Tells a client that a password policy it has written asks for checks that do not happen.

use bindery_directory::Identity;
use bindery_directory::command::{AttributeValues, Command, Operation};

use crate::ldap::connection::Connection;
use crate::ldap::respond::Answer;

/// Returns the DN of the policy whose checks `command` configures, if any. Every write asks this,
/// so it avoids the schema.
pub(super) fn subject(command: &Command) -> Option<String> {
    let is_check = |attribute: &AttributeValues| {
        let start = attribute.description.get(..8).unwrap_or_default();
        start.eq_ignore_ascii_case("pwdCheck") || start.eq_ignore_ascii_case("pwdUseCh")
    };
    match command.operation.as_ref()? {
        Operation::Add(add) => add.attributes.iter().any(is_check).then(|| add.dn.clone()),
        Operation::Modify(modify) => {
            modify.changes.iter().flat_map(|change| &change.attribute).any(is_check).then(|| modify.dn.clone())
        }
        _ => None,
    }
}

/// Reports success with the warnings about the policy `dn`. Logs them too, because most clients
/// show the message only after a failure.
pub(super) fn success(connection: &Connection, dn: &str) -> Answer {
    let view = connection.latest();
    let checker = view.locate(dn, &Identity::Admin).ok().and_then(|id| view.password_checker(id).ok());
    let warning = checker.unwrap_or_default().warnings.join("; ");
    if !warning.is_empty() {
        tracing::warn!(dn, "password policy: {warning}");
    }
    Answer::success_with_warning(warning)
}
