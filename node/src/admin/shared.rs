//! The parts of the node and the state that all gRPC calls share.

use std::sync::Arc;

use bindery_directory::command::{Command, Operation, SetSetting};
use bindery_directory::{Directory, Identity, OpErrorKind, ReadView};
use bindery_raft::{Clock, Cluster};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::config::Config;
use crate::observe::activity::Activity;
use crate::password::Passwords;
use crate::replica::fetch::Fetcher;
use crate::replica::read::Reads;
use crate::replica::write::{WriteError, Writes};
use crate::tls::{Certificates, NodeNetwork};

/// The parts of the node that the gRPC services use.
#[derive(Clone)]
pub struct AdminParts {
    pub config: Config,
    pub cluster: Cluster,
    pub directory: Directory,
    pub reads: Reads,
    pub writes: Writes,
    pub passwords: Passwords,
    pub fetcher: Arc<Fetcher>,
    /// Connects to the other nodes.
    pub network: NodeNetwork,
    pub certificates: Certificates,
    pub clock: Arc<dyn Clock>,
    pub activity: Arc<Activity>,
    /// The maximum number of concurrent LDAP connections.
    pub connections_max: u64,
}

/// The state that the `Admin` and `Peer` services share.
pub struct Shared {
    pub parts: AdminParts,
    pub started: Instant,
    pub loads: Arc<Semaphore>,
    pub exports: Arc<Semaphore>,
    pub histories: Arc<Semaphore>,
    pub watches: Arc<Semaphore>,
    /// Readers of the history take turns, so that together they use only one blocking thread.
    pub history_turn: Mutex<()>,
}

impl Shared {
    /// Returns a view on which a change may be checked and refused, even if this node lags.
    pub async fn view_for_change(&self) -> Result<ReadView, tonic::Status> {
        Ok(self.parts.reads.before_write().await.map_err(WriteError::from)?.view)
    }

    /// Waits until another dump or backup may begin.
    pub async fn export_turn(&self) -> OwnedSemaphorePermit {
        self.exports.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Sets or clears a replicated flag. Flags are stored as settings, because older versions
    /// preserve settings that they do not know.
    pub async fn set_flag(&self, name: String, is_set: bool) -> Result<(), tonic::Status> {
        let setting = SetSetting { name, value: is_set.then(String::new) };
        match self.parts.writes.write(Command::new(&Identity::Admin, Operation::SetSetting(setting))).await {
            Err(WriteError::Refused(error)) if error.kind == OpErrorKind::NoSuchAttribute => Ok(()),
            written => written.map(drop).map_err(tonic::Status::from),
        }
    }
}
