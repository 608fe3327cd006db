//! Copies the whole directory from another node, independently of Raft's own snapshots.
//!
//! A node does this when the log commits a bulk load that it did not receive, when it has diverged
//! from the other replicas, or when its store has a corrupt page.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_directory::{Directory, DirectoryError};
use bindery_proto::admin::FetchSnapshotRequest;
use bindery_proto::admin::peer_client::PeerClient;
use bindery_raft::{MachineError, Network, Peer};
use parking_lot::Mutex;

use super::machine::{Fetch, Sources};
use crate::error::AnyError;
use crate::limits;
use crate::tls::NodeNetwork;

/// The delay after a round in which no node provided a snapshot.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// If a copy did not fit on the disk, the node pauses this many times as long as the attempt took.
/// Each attempt loads a healthy node, and takes the space that this node's log needs.
const NO_SPACE_PAUSE_FACTOR: u32 = 20;
/// The upper limit is how long an operator may wait after freeing space.
const NO_SPACE_PAUSES: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_mins(10);
/// A peer that does not answer for this long is considered down.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A chunk of 1 MiB takes this long at about 300 kbit/s. Pings detect a dead peer sooner.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum interval between warnings that no node provides a snapshot.
const WARN_INTERVAL: Duration = Duration::from_secs(10);

/// The error of a fetch that the node has given up because it is stopping.
pub const STOPPED: &str = "stopped while the directory was being fetched from another node";

/// Fetches snapshots over gRPC, and retries until it succeeds or is stopped.
pub struct Fetcher {
    /// This node's name.
    name: String,
    /// The configured peers.
    peers: Vec<Peer>,
    network: NodeNetwork,
    runtime: tokio::runtime::Handle,
    stopped: AtomicBool,
    /// The cluster id, for fetches before Raft has started.
    cluster_id: OnceLock<String>,
    last_warning: Mutex<Option<Instant>>,
    /// See [`NO_SPACE_PAUSE_FACTOR`].
    paused_until: Mutex<Instant>,
    /// The nodes to fetch from before the next entry is applied.
    wanted: Mutex<Option<Vec<Peer>>>,
}

impl Fetch for Fetcher {
    fn fetch(&self, directory: &Directory, contains: u64, from: Sources<'_>) -> Result<(), MachineError> {
        tracing::info!(contains, "fetching the directory from another node");

        while !self.try_fetch(directory, contains, from)? {
            std::thread::sleep(RETRY_DELAY);
        }
        Ok(())
    }

    fn try_fetch(&self, directory: &Directory, contains: u64, from: Sources<'_>) -> Result<bool, MachineError> {
        if self.stopped.load(Ordering::Acquire) {
            return Err(MachineError::new(STOPPED));
        }
        if self.is_paused() {
            return Ok(false);
        }
        let damage = directory.damage().map(tracing::field::display);
        let mut failures = Vec::new();
        for peer in self.candidates(from) {
            let began = Instant::now();
            match self.runtime.block_on(self.fetch_from(directory, contains, &peer.address)) {
                Ok(()) => {
                    tracing::info!(from = peer.name, repaired = damage, "the directory has been fetched");
                    return Ok(true);
                }
                Err(error) if error.downcast_ref().is_some_and(DirectoryError::is_disk_full) => {
                    self.pause_for_space(began.elapsed());
                    return Ok(false);
                }
                Err(error) => failures.push(format!("{}: {error}", peer.name)),
            }
        }
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_none_or(|at| at.elapsed() >= WARN_INTERVAL) {
            *last_warning = Some(Instant::now());
            let why = match failures.is_empty() {
                true => "no other node is known; restore a backup if there is none".to_owned(),
                false => format!(
                    "{}; one of these nodes must run and have the data; if no node has it, restore a backup",
                    failures.join("; ")
                ),
            };
            let salvage = if damage.is_some() { ", and see \"bindery salvage\" for the newer entries" } else { "" };
            tracing::warn!(contains, damage, "the directory could not be fetched yet: {why}{salvage}");
        }
        Ok(false)
    }

    fn wanted(&self) -> Option<Vec<Peer>> {
        self.wanted.lock().take()
    }

    fn pause_for_space(&self, attempt: Duration) {
        let pause = (attempt * NO_SPACE_PAUSE_FACTOR).clamp(*NO_SPACE_PAUSES.start(), *NO_SPACE_PAUSES.end());
        *self.paused_until.lock() = Instant::now() + pause;
        tracing::error!(
            "the disk has no space for the copy of the store that this node must fetch: free some, or stop \
             the node and empty its data directory if the others are intact; the next attempt is in {} s",
            pause.as_secs()
        );
    }

    fn is_paused(&self) -> bool {
        Instant::now() < *self.paused_until.lock()
    }
}

impl Fetcher {
    /// Creates a fetcher that uses the current Tokio runtime.
    pub fn new(name: String, peers: Vec<Peer>, network: NodeNetwork) -> Fetcher {
        let runtime = tokio::runtime::Handle::current();
        Fetcher {
            name,
            peers,
            network,
            runtime,
            stopped: AtomicBool::new(false),
            cluster_id: OnceLock::new(),
            last_warning: Mutex::default(),
            paused_until: Mutex::new(Instant::now()),
            wanted: Mutex::default(),
        }
    }

    /// Restricts fetches to the cluster `id`, even before Raft has started.
    pub fn require_cluster(&self, id: String) {
        self.cluster_id.get_or_init(|| id);
    }

    /// Requests that a copy from one of `peers` replace the directory before the next entry is
    /// applied.
    pub fn replace_from(&self, peers: Vec<Peer>) {
        *self.wanted.lock() = Some(peers);
    }

    /// Aborts the current fetch, and makes all later ones fail.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    /// Returns the nodes to ask in this round, the most likely first.
    ///
    /// A node that replays an old log knows only old members, and its log stops growing while
    /// apply waits. Its configured peers may then be the only ones that still exist.
    fn candidates(&self, from: Sources<'_>) -> Vec<Peer> {
        let mut peers = match from {
            Sources::Only(peers) => peers.to_vec(),
            Sources::Any(applied) => [&self.network.members(), &self.peers, applied].concat(),
        };
        let mut addresses = HashSet::new();
        peers.retain(|peer| peer.name != self.name && addresses.insert(peer.address.clone()));
        peers
    }

    async fn fetch_from(&self, directory: &Directory, contains: u64, address: &str) -> Result<(), AnyError> {
        let channel = self.network.connect(address)?;
        let mut client = PeerClient::new(channel).max_decoding_message_size(limits::GRPC_REPLY_BYTES);
        let cluster_id = self.network.cluster_id().or_else(|| self.cluster_id.get().cloned()).unwrap_or_default();
        let asked = client.fetch_snapshot(FetchSnapshotRequest { contains, cluster_id });
        let asked = tokio::time::timeout(ANSWER_TIMEOUT, asked).await.map_err(|_| "no answer")?;
        let mut stream = asked.map_err(|status| status.message().to_owned())?.into_inner();
        let here = |error: DirectoryError| -> AnyError {
            match error.is_disk_full() || matches!(error, DirectoryError::Bundle(_)) {
                true => error.into(),
                false => format!("this node cannot store its copy: {error}").into(),
            }
        };
        let mut writer = directory.begin_install().map_err(here)?;
        loop {
            let next =
                tokio::time::timeout(CHUNK_TIMEOUT, stream.message()).await.map_err(|_| "the stream timed out")?;
            let Some(reply) = next.map_err(|status| status.message().to_owned())? else {
                return Err("the stream ended early".into());
            };
            if self.stopped.load(Ordering::Acquire) {
                return Err("stopped".into());
            }
            writer.chunk(&reply.data).map_err(here)?;
            if reply.last {
                return writer.finish().map_err(here);
            }
        }
    }
}
