//! TLS for the cluster and for LDAP clients.
//!
//! `certificates` holds the configurations `cluster`, `ldap` and `remote`. `watch` and `reload`
//! read them again when their files change, which does not affect open connections. `network`
//! dials other nodes, and `remote` other LDAP servers. `revocation` tracks revoked certificates,
//! and `severable` closes their connections. `local_user` protects a loopback cluster that runs
//! without TLS. `validity` judges a certificate, and `client_ca` those of LDAP clients.
//! `explain` words the errors of handshakes.

mod certificates;
mod channel;
mod client_ca;
mod cluster;
pub mod explain;
mod ldap;
pub mod local_user;
mod network;
mod reload;
mod remote;
pub mod revocation;
pub mod severable;
mod validity;
mod watch;

pub use certificates::{Certificates, InUse};
pub use channel::Channel;
pub use cluster::ClusterTls;
pub use ldap::LdapTls;
pub use network::{NodeNetwork, Protection};
pub use reload::Reloading;
pub use watch::watch;
