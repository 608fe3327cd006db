//! Conversions and checks that several operations apply to their requests.

use bindery_directory::{OpError, ReadView};

use super::root_dse;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::limits;

/// Decodes a DN, which must be UTF-8 (RFC 4511 4.1.3).
pub fn dn_text(bytes: &[u8]) -> Result<String, Answer> {
    dn_str(bytes).map(str::to_owned)
}

/// Works like [`dn_text`], without a copy.
pub fn dn_str(bytes: &[u8]) -> Result<&str, Answer> {
    std::str::from_utf8(bytes).map_err(|_| Answer::invalid_dn("the DN is not UTF-8"))
}

/// Decodes an attribute description. Invalid UTF-8 becomes the replacement character, which
/// matches no attribute in the schema.
pub fn description_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Refuses a request with so many values that it would need far more memory than its message.
pub fn check_values(counts: impl Iterator<Item = usize>) -> Result<(), Answer> {
    if counts.sum::<usize>() > limits::VALUES_PER_REQUEST { Err(Answer::many_values()) } else { Ok(()) }
}

/// Fails with a referral if `dn` is at or below a referral object, and thus held by another server
/// (RFC 3296 5).
pub fn require_here(connection: &Connection, dn: &[u8], controls: &RequestControls) -> Result<(), Answer> {
    if controls.manage_dsa_it {
        return Ok(());
    }
    match connection.latest().referral(dn_str(dn)?, &connection.identity)? {
        None => Ok(()),
        Some(uris) => Err(Answer::referral(uris)),
    }
}

/// Checks the assertion of a read, if it has one, on the entry `dn`.
#[inline]
pub fn require_assertion(
    connection: &Connection,
    view: &ReadView,
    dn: &str,
    controls: &RequestControls,
) -> Result<(), OpError> {
    match &controls.rare().assertion {
        Some(filter) if dn.is_empty() => {
            view.require_root_assertion(&root_dse::capabilities(connection, view), &connection.identity, filter)
        }
        Some(filter) => view.require_assertion(dn, &connection.identity, filter),
        None => Ok(()),
    }
}
