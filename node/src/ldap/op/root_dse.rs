//! Lists the node's capabilities for the root DSE (RFC 4512 5.1). Everything listed must work for
//! the client that asks.

use bindery_directory::{PROTOCOL_LEVEL, ReadView, ServerAttributes};
use bindery_wire::oid::{extended, feature};

use super::sasl;
use crate::ldap::connection::Connection;
use crate::ldap::controls;

/// The `vendorName` (RFC 3045).
const VENDOR: &str = "Bindery";

const FEATURES: [&str; 6] = [
    feature::ALL_OPERATIONAL_ATTRIBUTES,
    feature::OBJECT_CLASS_ATTRIBUTES,
    feature::TRUE_FALSE_FILTERS,
    feature::MODIFY_INCREMENT,
    feature::LANGUAGE_TAGS,
    feature::LANGUAGE_RANGES,
];

pub(super) fn capabilities(connection: &Connection, view: &ReadView) -> ServerAttributes {
    let mut extensions = vec![extended::WHO_AM_I, extended::PASSWORD_MODIFY];
    extensions.extend(connection.server.tls.as_ref().map(|_| extended::START_TLS));
    extensions.push(extended::CANCEL);
    if view.feature_level() >= PROTOCOL_LEVEL {
        extensions.extend([extended::TRANSACTION_START, extended::TRANSACTION_END]);
    }
    let attributes = [
        ("supportedLDAPVersion", vec!["3"]),
        ("supportedControl", controls::supported(view.feature_level()).collect()),
        ("supportedExtension", extensions),
        ("supportedFeatures", FEATURES.to_vec()),
        ("supportedSASLMechanisms", sasl::offered(connection, view).collect()),
        ("vendorName", vec![VENDOR]),
        ("vendorVersion", vec![env!("CARGO_PKG_VERSION")]),
    ];
    attributes.map(|(name, values)| (name.to_owned(), values.into_iter().map(Vec::from).collect())).into()
}
