//! The state that all LDAP connections of a node share.

use std::sync::Arc;

use bindery_directory::ServerAttributes;
use bindery_model::password::Scheme;
use bindery_raft::Clock;
use bindery_wire::oid::extended::{PASSWORD_MODIFY, START_TLS, WHO_AM_I};
use bindery_wire::oid::feature;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::accounts::Accounts;
use super::controls;
use super::idle::IdleConnections;
use super::lane::Lane;
use super::large::LargeMessages;
use super::unsent::Unsent;
use crate::host::repeats::Repeats;
use crate::limits;
use crate::observe::activity::Activity;
use crate::password::Passwords;
use crate::replica::read::Reads;
use crate::replica::write::Writes;
use crate::tls::LdapTls;

/// The arguments of [`Server::new`].
pub struct ServerParts {
    pub reads: Reads,
    pub writes: Writes,
    pub passwords: Passwords,
    /// Counts and logs requests.
    pub activity: Arc<Activity>,
    /// The maximum number of concurrent connections.
    pub connections: usize,
    /// The memory budget for [`LargeMessages`].
    pub large_messages_bytes: u64,
    /// The memory budget for responses that slow clients have not read yet.
    pub unsent_bytes: u64,
    /// The configuration for LDAPS and StartTLS.
    pub tls: Option<Arc<LdapTls>>,
    /// Accept passwords from other machines without TLS.
    pub insecure: bool,
    /// The clock for lockouts and password expiry.
    pub clock: Arc<dyn Clock>,
}

/// The `vendorName` in the root DSE (RFC 3045).
const VENDOR: &str = "Bindery";
/// The extended operations that `op::extended` implements, for the root DSE.
const EXTENSIONS: &[&str] = &[WHO_AM_I, PASSWORD_MODIFY];

/// The LDAP front end of one node.
pub struct Server {
    pub(super) reads: Reads,
    pub(super) writes: Writes,
    pub(super) passwords: Passwords,
    pub(super) accounts: Accounts,
    pub(super) activity: Arc<Activity>,
    pub(super) lane: Lane,
    pub(super) large: LargeMessages,
    pub(super) unsent: Unsent,
    pub(super) tls: Option<Arc<LdapTls>>,
    pub(super) insecure: bool,
    pub(super) idle: IdleConnections,
    connections: Arc<Semaphore>,
    connections_max: usize,
    root_dse: ServerAttributes,
}

impl Server {
    pub fn new(parts: ServerParts) -> Server {
        let ServerParts { reads, writes, passwords, activity, connections, tls, insecure, clock, .. } = parts;
        Server {
            accounts: Accounts::new(reads.clone(), writes.clone(), clock),
            reads,
            writes,
            passwords,
            activity,
            lane: Lane::new(std::thread::available_parallelism().map_or(1, usize::from)),
            large: LargeMessages::new(parts.large_messages_bytes),
            unsent: Unsent::new(parts.unsent_bytes),
            idle: IdleConnections::default(),
            connections: Arc::new(Semaphore::new(connections)),
            connections_max: connections,
            root_dse: server_attributes(tls.is_some()),
            tls,
            insecure,
        }
    }

    /// Waits for a free slot for an accepted connection, and evicts idle connections to get one.
    pub(super) async fn connection_permit(&self) -> OwnedSemaphorePermit {
        let mut permit = std::pin::pin!(self.connections.clone().acquire_owned());
        loop {
            if let Ok(permit) = tokio::time::timeout(limits::EVICTION_INTERVAL, &mut permit).await {
                return permit.expect("the semaphore is never closed");
            }
            static FULL: Repeats = Repeats::none();
            if FULL.due().is_some() {
                tracing::warn!(
                    "all {} LDAP connections are in use, so idle ones are closed; more memory allows up to {}, and more nodes share the clients",
                    self.connections_max,
                    limits::CONNECTIONS
                );
            }
            self.idle.evict();
        }
    }

    /// Returns the root DSE attributes that describe this server's capabilities.
    pub(super) fn root_dse(&self) -> &ServerAttributes {
        &self.root_dse
    }

    /// Returns the scheme for hashing new passwords.
    pub(super) fn password_scheme(&self) -> Scheme {
        self.reads.latest().settings().in_force().password_scheme
    }
}

/// Lists the capabilities for the root DSE (RFC 4512 5.1). Everything listed must be implemented.
fn server_attributes(tls: bool) -> ServerAttributes {
    let list = |values: &[&str]| values.iter().map(|value| value.as_bytes().to_vec()).collect();
    let mut extensions = EXTENSIONS.to_vec();
    if tls {
        extensions.push(START_TLS);
    }
    vec![
        ("supportedLDAPVersion".to_owned(), list(&["3"])),
        ("supportedControl".to_owned(), list(controls::SUPPORTED)),
        ("supportedExtension".to_owned(), list(&extensions)),
        (
            "supportedFeatures".to_owned(),
            list(&[
                feature::ALL_OPERATIONAL_ATTRIBUTES,
                feature::OBJECT_CLASS_ATTRIBUTES,
                feature::TRUE_FALSE_FILTERS,
                feature::MODIFY_INCREMENT,
            ]),
        ),
        ("vendorName".to_owned(), list(&[VENDOR])),
        ("vendorVersion".to_owned(), list(&[env!("CARGO_PKG_VERSION")])),
    ]
}
