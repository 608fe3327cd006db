//! TLS for the cluster and for LDAP clients.
//!
//! `certificates` holds both configurations, `cluster` and `ldap`. `watch` and `reload` read them
//! again when their files change, which does not affect open connections. `network` dials other
//! nodes. `revocation` tracks revoked certificates, and `severable` closes their connections.
//! `local_user` protects a loopback cluster that runs without TLS. `validity` judges a
//! certificate, and `crl` bars those of LDAP clients. `remote` connects to other LDAP servers.

mod certificates;
mod channel;
mod cluster;
mod crl;
mod ldap;
pub mod local_user;
mod network;
mod reload;
pub mod remote;
pub mod revocation;
pub mod severable;
mod validity;
mod watch;

pub use certificates::{Certificates, InUse};
pub use channel::Channel;
pub use ldap::LdapTls;
pub use network::{NodeNetwork, Protection};
pub use watch::watch;
