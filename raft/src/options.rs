//! The options for starting a node.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::blocking::BlockingCalls;
use crate::errands::Errands;
use crate::files::{LogFiles, OsFiles};

/// Called with the reason when the node can no longer write its log, apply entries or checkpoint.
/// The default logs the reason and aborts the process, because a failed sync must never be
/// retried.
#[derive(Clone)]
pub struct FatalHandler(pub Arc<dyn Fn(&str) + Send + Sync>);

impl Default for FatalHandler {
    fn default() -> Self {
        FatalHandler(Arc::new(|why| {
            tracing::error!(why, "fatal error, aborting");
            std::process::abort();
        }))
    }
}

impl fmt::Debug for FatalHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FatalHandler")
    }
}

/// Reports whether this node's disk is almost full. Called for every voter poll: at least once a
/// second, and for reads that need this node's vote.
#[derive(Clone)]
pub struct LowSpaceCheck(pub Arc<dyn Fn() -> bool + Send + Sync>);

impl Default for LowSpaceCheck {
    fn default() -> Self {
        LowSpaceCheck(Arc::new(|| false))
    }
}

impl fmt::Debug for LowSpaceCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LowSpaceCheck")
    }
}

/// What the caller knows about the data directory since the last process used it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskHistory {
    /// The files are the same and the host has not rebooted. The node does not wait for
    /// unreachable voters.
    Untouched,
    /// The host has rebooted, possibly from a disk snapshot.
    Rebooted,
    /// The files are not the ones that the last process wrote.
    Copied,
    /// Nothing is known.
    Unknown,
}

/// Called once, when the log is known to contain everything that this node has ever acknowledged.
/// May block.
#[derive(Clone)]
pub struct CaughtUpHook(pub Arc<dyn Fn() + Send + Sync>);

impl fmt::Debug for CaughtUpHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CaughtUpHook")
    }
}

/// The storage layout of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum LogKind {
    /// Entries in preallocated segment files, metadata in a sled database.
    #[default]
    Split,
    /// Everything in sled, with one database per segment. Memory use is unbounded.
    Sled,
    /// Everything in preallocated files.
    Segmented,
}

/// A node listed in the configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// The node's name.
    pub name: String,
    /// The `host:port` of the node's gRPC services.
    pub address: String,
}

/// The options for [`crate::Cluster::start`]. The caller must set `name`, `data_dir` and
/// `advertise`. The other fields have production defaults.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's configured name, unique in the cluster.
    pub name: String,
    /// The directory for the log and the identity file. It is created if missing.
    pub data_dir: PathBuf,
    /// `host:port` at which the other nodes reach this node's gRPC services.
    pub advertise: String,
    /// All configured nodes. The list may include this node.
    pub peers: Vec<Peer>,
    /// The number of founders. They are the first `expect` names, in sorted order, among `peers`
    /// and this node.
    pub expect: usize,
    /// The heartbeat interval in milliseconds.
    pub heartbeat_ms: u64,
    /// The range of the election timeout in milliseconds.
    pub election_ms: (u64, u64),
    /// Lets the leader confirm reads under a lease instead of asking a quorum each time
    /// (`state::lease`). Must be the same on all nodes.
    pub leader_lease: bool,
    /// The storage layout of the log.
    pub log: LogKind,
    /// Where blocking calls run.
    pub blocking: BlockingCalls,
    /// Where a sole voter syncs and applies small batches instead.
    pub errands: Option<Errands>,
    /// The cache size of each open database of a [`LogKind::Sled`] log.
    pub sled_cache_bytes: u64,
    /// The size of the cache of recent decoded entries.
    pub tail_cache_bytes: usize,
    /// The size at which a log segment is sealed. Purging deletes whole segments.
    pub segment_bytes: u64,
    /// How long entries are retained even though the older checkpoint covers them, so that a
    /// follower needs no snapshot after a short outage.
    pub retain_log: Duration,
    /// The limit on the size of the log that `retain_log` retains.
    pub retain_log_bytes: u64,
    /// Time between checkpoints of the machine.
    pub checkpoint_interval: Duration,
    /// A checkpoint starts early once this many command bytes have been applied since the last
    /// one.
    pub checkpoint_log_bytes: u64,
    /// The maximum number of proposals pending on this node.
    pub max_pending_proposals: usize,
    /// How long a proposal waits for a leader before it is refused as not applied.
    pub write_wait: Duration,
    /// Makes this node join as a non-voting replica. Has no effect once it is a member.
    pub replica: bool,
    /// The file system for the segment files and the identity file.
    pub files: Arc<dyn LogFiles>,
    /// Called on an unrecoverable error.
    pub fatal: FatalHandler,
    /// The disk space status that this node reports. See [`crate::Cluster::is_low_on_space`].
    pub short_of_room: LowSpaceCheck,
    /// Decides how many other voters must answer before this node votes.
    pub disk_history: DiskHistory,
    /// Until this is called, the next start must not report a more trustworthy [`DiskHistory`]
    /// than this start did.
    pub on_caught_up: CaughtUpHook,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            name: String::new(),
            data_dir: PathBuf::new(),
            advertise: String::new(),
            peers: Vec::new(),
            expect: 1,
            heartbeat_ms: 100,
            election_ms: (250, 500),
            leader_lease: false,
            log: LogKind::Split,
            blocking: BlockingCalls::Threads,
            errands: None,
            sled_cache_bytes: 4 << 20,
            tail_cache_bytes: 8 << 20,
            segment_bytes: 64 << 20,
            retain_log: Duration::from_secs(600),
            retain_log_bytes: 1 << 30,
            checkpoint_interval: Duration::from_secs(60),
            checkpoint_log_bytes: 64 << 20,
            max_pending_proposals: 4096,
            write_wait: Duration::from_secs(5),
            replica: false,
            files: Arc::new(OsFiles),
            fatal: FatalHandler::default(),
            short_of_room: LowSpaceCheck::default(),
            disk_history: DiskHistory::Untouched,
            on_caught_up: CaughtUpHook(Arc::new(|| ())),
        }
    }
}
