//! Compare (RFC 4511 4.10).

use bindery_wire::request::CompareRequest;

use super::request::{description_text, dn_text, require_here};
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
    require_here(connection, request.dn, controls)?;
    let dn = dn_text(request.dn)?;
    let view = connection.view(controls).await?;
    if let Some(filter) = &controls.rare().assertion {
        view.require_assertion(&dn, &connection.identity, filter)?;
    }
    let assertion = &request.assertion;
    let description = description_text(assertion.attribute);
    Ok(view.compare(&dn, &description, assertion.value, &connection.identity)?)
}
