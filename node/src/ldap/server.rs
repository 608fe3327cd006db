//! The state that all LDAP connections of a node share.

use std::sync::Arc;

use bindery_model::password::Scheme;
use bindery_raft::Clock;
use tokio::sync::Semaphore;

use super::accounts::Accounts;
use super::held::Held;
use super::idle::IdleConnections;
use super::lane::Lane;
use super::large::LargeMessages;
use super::long_search::LongSearches;
use super::pass_through::PassThrough;
use super::slots::{Capacity, Slots};
use super::unsent::Unsent;
use crate::host::queue::Queue;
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
    pub connections: Capacity,
    /// The memory budget for [`LargeMessages`].
    pub large_messages_bytes: u64,
    /// The memory that large responses may borrow while their clients do not read.
    pub parked_bytes: u64,
    /// The memory budget for responses that slow clients have not read yet.
    pub unsent_bytes: u64,
    /// The memory budget for [`Held`].
    pub held_bytes: u64,
    /// The memory that a search with a very long filter may borrow.
    pub long_search_bytes: u64,
    pub pass_through: Option<PassThrough>,
    /// The configuration for LDAPS and StartTLS.
    pub tls: Option<Arc<LdapTls>>,
    /// Accept passwords from other machines without TLS.
    pub insecure: bool,
    /// The clock for lockouts and password expiry.
    pub clock: Arc<dyn Clock>,
}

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
    pub(super) held: Arc<Held>,
    /// One permit for each write that follows another in a chain.
    pub(super) chained: Semaphore,
    pub(super) long_searches: LongSearches,
    pub(super) pass_through: Option<PassThrough>,
    pub(super) tls: Option<Arc<LdapTls>>,
    /// One turn per core.
    pub(super) handshakes: Queue,
    pub(super) insecure: bool,
    pub(super) idle: IdleConnections,
    pub(super) slots: Arc<Slots>,
}

impl Server {
    pub fn new(parts: ServerParts) -> Server {
        let ServerParts { reads, writes, passwords, activity, connections, tls, insecure, clock, .. } = parts;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Server {
            accounts: Accounts::new(reads.clone(), writes.clone(), clock),
            slots: Slots::new(connections, reads.clone()),
            reads,
            writes,
            passwords,
            activity,
            lane: Lane::new(cores),
            handshakes: Queue::new(cores),
            large: LargeMessages::new(parts.large_messages_bytes, parts.parked_bytes),
            unsent: Unsent::new(parts.unsent_bytes),
            idle: IdleConnections::default(),
            held: Held::new(parts.held_bytes),
            chained: Semaphore::new(limits::CHAINED_WRITES),
            long_searches: LongSearches::new(parts.long_search_bytes),
            pass_through: parts.pass_through,
            tls,
            insecure,
        }
    }

    /// Returns the scheme for hashing new passwords.
    pub(super) fn password_scheme(&self) -> Scheme {
        self.reads.latest().settings().in_force().password_scheme
    }
}
