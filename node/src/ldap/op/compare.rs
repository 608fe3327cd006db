//! Compare (RFC 4511 4.10).

use bindery_wire::request::CompareRequest;

use super::request::{description_text, dn_text, require_assertion, require_here};
use super::root_dse;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Tests whether an entry has an attribute value.
pub async fn compare(connection: &mut Connection, request: &CompareRequest<'_>, controls: &RequestControls) -> Answer {
    match run(connection, request, controls).await {
        Ok(equal) => Answer::compared(equal),
        Err(answer) => answer,
    }
}

async fn run(
    connection: &mut Connection,
    request: &CompareRequest<'_>,
    controls: &RequestControls,
) -> Result<bool, Answer> {
    let dn = dn_text(request.dn)?;
    let view = connection.view(controls).await?;
    require_here(connection, request.dn, controls)?;
    require_assertion(connection, &view, &dn, controls)?;
    let assertion = &request.assertion;
    let description = description_text(assertion.attribute);
    match view.compare(&dn, &description, assertion.value, &connection.identity) {
        // Asking first would parse every name twice.
        Err(_) if view.is_server_entry(&dn) => {
            let server = root_dse::capabilities(connection, &view);
            Ok(view.compare_server_entry(&dn, &description, assertion.value, &server, &connection.identity)?)
        }
        outcome => Ok(outcome?),
    }
}
