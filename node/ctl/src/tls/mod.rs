//! The client side of cluster TLS. Both the commands and the nodes use it to connect to a node.
//!
//! Read `identity` (the name in a certificate), then `pem` and `files`, then `connect`.

mod connect;
mod crypto;
mod files;
mod identity;
mod pem;

pub use connect::{ClientTls, TLS_NODES, speaks_tls};
pub use crypto::provider;
pub use files::{Authorities, KeyPair, TlsError, certificates, expiry_unix_s, private_key, revocation_lists};
pub use identity::{Identity, NAME_MAX_BYTES, Role, valid_name};
