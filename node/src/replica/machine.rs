//! Adapts the directory to Raft's state machine interface.
//!
//! The two crates do not depend on each other, so this file converts between their types. It also
//! triggers a fetch from another node when the local store cannot apply an entry.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bindery_directory::command::{self, LogEntry};
use bindery_directory::{Directory, DirectoryError, SnapshotReader, SnapshotWriter};
use bindery_raft::{
    Applied, Body, Committed, LogPosition, Machine, MachineError, MembershipRecord, Peer, SnapshotSink, SnapshotSource,
};
use bytes::Bytes;
use parking_lot::Mutex;

/// The delay before retrying entries that hit a corrupt page.
const DAMAGE_RETRY: Duration = Duration::from_millis(500);

const BUSY: &str = "this node is already getting another copy of the directory";

/// Prefix of the replicated settings that name removed nodes.
pub const REMOVED_NODE: &str = "state.removed.";

/// The nodes that a fetch may ask.
#[derive(Debug, Clone, Copy)]
pub enum Sources<'a> {
    /// Any node of the cluster. The list has the members of the last applied entry, which may all
    /// have left since.
    Any(&'a [Peer]),
    /// Only these, because others may have diverged.
    Only(&'a [Peer]),
}

/// Copies the whole directory from another node.
pub trait Fetch: Send + Sync {
    /// Installs a snapshot that includes the log index `contains`. Blocks until it succeeds.
    ///
    /// # Errors
    /// Fails if the node is stopping.
    fn fetch(&self, directory: &Directory, contains: u64, from: Sources<'_>) -> Result<(), MachineError>;

    /// Like [`Fetch::fetch`], but asks each node only once. Returns whether a snapshot was
    /// installed.
    ///
    /// # Errors
    /// Fails if the node is stopping.
    fn try_fetch(&self, directory: &Directory, contains: u64, from: Sources<'_>) -> Result<bool, MachineError> {
        self.fetch(directory, contains, from).map(|()| true)
    }

    /// Takes the pending request to replace this node's directory, if there is one. Returns the
    /// nodes to fetch from before the next entry is applied.
    fn wanted(&self) -> Option<Vec<Peer>> {
        None
    }

    /// Notes that a copy did not fit on the disk, after an attempt of this length.
    fn pause_for_space(&self, _attempt: Duration) {}

    /// Returns whether it is too early for another copy after [`Fetch::pause_for_space`].
    fn is_paused(&self) -> bool {
        false
    }
}

/// Checkpoint statistics since the node started.
#[derive(Debug, Clone, Copy)]
pub struct Checkpoints {
    pub count: u64,
    /// When the last checkpoint completed. Before the first one, this is the start time.
    pub last: Instant,
    /// The duration of the last checkpoint.
    pub took: Option<Duration>,
}

/// The leader's snapshot. See [`DirectoryMachine::make_way`].
#[derive(Default)]
struct Incoming {
    /// Belongs to the current [`Sink`].
    transfer: Weak<Mutex<Transfer>>,
    /// Set from when apply needs a fetch until it returns.
    is_refused: bool,
}

struct Transfer {
    /// Empty once the snapshot has been installed or dropped.
    writer: Option<SnapshotWriter>,
    /// Raft expects the snapshot's own position, even if a later fetch has overtaken it.
    installed: Option<Applied>,
}

impl Transfer {
    /// Installs the snapshot, unless that has happened, and returns its position.
    fn install(&mut self, directory: &Directory) -> Result<Applied, MachineError> {
        if let Some(writer) = self.writer.take() {
            writer.finish().map_err(failed("snapshot"))?;
            self.installed = Some(applied_to_raft(directory.applied().map_err(failed("snapshot"))?));
        }
        self.installed.clone().ok_or_else(|| MachineError::new(BUSY))
    }
}

/// Implements [`Machine`] for a [`Directory`]. It caches the applied position, because Raft asks
/// for it through methods that cannot report a read error.
pub struct DirectoryMachine {
    directory: Directory,
    fetcher: Arc<dyn Fetch>,
    /// Updated after every apply and snapshot install.
    applied: Arc<Mutex<Applied>>,
    /// Held while applying entries or replacing the directory, so that a repair never rolls it
    /// back.
    changing: Arc<Mutex<()>>,
    /// Set while the node waits for a copy of the directory.
    incomplete: AtomicBool,
    incoming: Mutex<Incoming>,
    /// The last result of [`Directory::durable`]. A stale value is safe, since it only retains
    /// more of the log.
    durable: Mutex<Applied>,
    checkpoints: Arc<Mutex<Checkpoints>>,
}

impl DirectoryMachine {
    /// Wraps the directory.
    ///
    /// # Errors
    /// Fails if the applied or durable position cannot be read.
    pub fn new(directory: Directory, fetcher: Arc<dyn Fetch>) -> Result<DirectoryMachine, DirectoryError> {
        let applied = applied_to_raft(directory.applied()?);
        let durable = directory.durable()?.map(applied_to_raft).unwrap_or_default();
        let applied = Arc::new(Mutex::new(applied));
        Ok(DirectoryMachine {
            directory,
            fetcher,
            applied,
            changing: Arc::default(),
            incomplete: AtomicBool::new(false),
            incoming: Mutex::default(),
            durable: Mutex::new(durable),
            checkpoints: Arc::new(Mutex::new(Checkpoints { count: 0, last: Instant::now(), took: None })),
        })
    }

    /// Returns a live handle to the checkpoint statistics, for metrics.
    pub fn checkpoints(&self) -> Arc<Mutex<Checkpoints>> {
        self.checkpoints.clone()
    }

    /// Applies entries, and fetches the directory if one of them needs data that this node lacks.
    /// The fetched copy may be ahead of Raft. Entries that it already contains are skipped and get
    /// an empty reply.
    fn apply_all(&self, entries: &[LogEntry]) -> Result<Vec<Bytes>, MachineError> {
        if let Some(from) = self.fetcher.wanted()
            && !self.make_way(self.applied().next_index())?
        {
            self.fetch(self.applied_index(), Sources::Only(&from))?;
        }
        let mut replies = Vec::with_capacity(entries.len());
        loop {
            // The log starts at index 0, so `None` (nothing applied) differs from `Some(0)`.
            let contained = self.directory.applied_position().map(|position| position.index);
            let rest = &entries[replies.len()..];
            let ahead = rest.iter().take_while(|entry| Some(entry.position.index) <= contained).count();
            replies.resize(replies.len() + ahead, Bytes::new());
            let rest = &rest[ahead..];
            let Some(first) = rest.first() else { return Ok(replies) };
            let applied = match self.directory.apply(rest) {
                Err(error) if error.is_damage() => {
                    // Retry even if the repair fails. A reader may have hit the corrupt page, and
                    // these entries may not need it.
                    if !self.make_way(first.position.index)? && !self.try_repair()? {
                        std::thread::sleep(DAMAGE_RETRY);
                    }
                    continue;
                }
                applied => applied.map_err(failed("apply"))?,
            };
            self.incomplete.store(false, Ordering::Release);
            let lacks = rest.get(applied.len()).unwrap_or(first).position.index;
            let complete = applied.len() == rest.len();
            replies.extend(applied);
            if complete {
                return Ok(replies);
            }
            if !self.make_way(lacks)? {
                self.fetch(lacks, Sources::Any(&self.members()))?;
            }
        }
    }

    /// Prevents a deadlock before apply fetches a copy with the entry `next`. The directory takes
    /// one copy at a time, and Raft installs the leader's snapshot only after apply has returned.
    ///
    /// Raft cannot be told to drop a complete snapshot that has the entry. So this installs it as
    /// the copy, and returns true. Raft ignores an older one, and a partial one just fails.
    fn make_way(&self, next: u64) -> Result<bool, MachineError> {
        let mut incoming = self.incoming.lock();
        incoming.is_refused = true;
        let Some(transfer) = incoming.transfer.upgrade() else { return Ok(false) };
        let mut transfer = transfer.lock();
        if !transfer.writer.as_ref().is_some_and(|writer| writer.has(next)) {
            transfer.writer = None;
            return Ok(false);
        }
        transfer.install(&self.directory)?;
        self.incomplete.store(false, Ordering::Release);
        Ok(true)
    }

    /// Fetches the directory. Until that is done, this node neither leads nor serves reads.
    fn fetch(&self, contains: u64, from: Sources<'_>) -> Result<(), MachineError> {
        self.incomplete.store(true, Ordering::Release);
        let fetched = self.fetcher.fetch(&self.directory, contains, from);
        self.incomplete.store(false, Ordering::Release);
        fetched
    }

    /// Tries to replace a corrupt directory with another node's copy. Blocks during the attempt.
    pub fn repair(&self) {
        let _changing = self.changing.lock();
        if self.directory.damage().is_some() {
            // This fails only if the node is stopping.
            let _ = self.try_repair();
            self.incomplete.store(false, Ordering::Release);
        }
    }

    /// Asks each member for a copy, and leaves the machine incomplete if none provides one. A
    /// single-node cluster keeps serving its intact pages.
    fn try_repair(&self) -> Result<bool, MachineError> {
        let members = self.members();
        self.incomplete.store(members.len() > 1, Ordering::Release);
        let repaired = self.fetcher.try_fetch(&self.directory, self.applied_index(), Sources::Any(&members))?;
        self.incomplete.fetch_and(!repaired, Ordering::AcqRel);
        Ok(repaired)
    }

    /// Holds no view afterwards, which would keep the old store in memory during a fetch.
    fn applied_index(&self) -> u64 {
        self.directory.view().applied_index()
    }

    /// Returns the members in the last applied membership.
    fn members(&self) -> Vec<Peer> {
        self.applied.lock().membership.as_ref().map(MembershipRecord::peers).unwrap_or_default()
    }
}

fn failed(what: &'static str) -> impl FnOnce(DirectoryError) -> MachineError {
    move |error| MachineError::caused(format!("{what}: {error}"), error)
}

/// Like [`failed`], for the leader's snapshot. Pauses further copies if the disk is full.
fn not_stored(fetcher: &dyn Fetch, began: Instant) -> impl FnOnce(DirectoryError) -> MachineError {
    move |error| {
        if error.is_disk_full() {
            fetcher.pause_for_space(began.elapsed());
        }
        failed("snapshot")(error)
    }
}

/// Converts to the directory's type.
pub fn applied_from_raft(applied: &Applied) -> bindery_directory::Applied {
    let record = applied.membership.as_ref();
    bindery_directory::Applied {
        position: applied.position.map(from_raft),
        membership: record.and_then(|record| Some((from_raft(record.position?), record.bytes.clone()))),
    }
}

fn from_raft(position: LogPosition) -> command::LogPosition {
    command::LogPosition { term: position.term, leader: position.leader, index: position.index }
}

fn to_raft(position: command::LogPosition) -> LogPosition {
    LogPosition { term: position.term, leader: position.leader, index: position.index }
}

fn applied_to_raft(applied: bindery_directory::Applied) -> Applied {
    Applied {
        position: applied.position.map(to_raft),
        membership: applied
            .membership
            .map(|(position, bytes)| MembershipRecord { position: Some(to_raft(position)), bytes }),
    }
}

fn entry_from_raft(entry: Committed) -> LogEntry {
    let body = match entry.body {
        Body::Blank => command::Body::Blank,
        Body::Membership(bytes) => command::Body::Membership(bytes),
        Body::Command { stamp, payload } => {
            command::Body::Command { stamp: command::Stamp { time_us: stamp.time_us, random: stamp.random }, payload }
        }
    };
    LogEntry { position: from_raft(entry.position), body }
}

impl Machine for DirectoryMachine {
    fn applied(&self) -> Applied {
        self.applied.lock().clone()
    }

    fn apply(&self, entries: Vec<Committed>) -> Result<Vec<Bytes>, MachineError> {
        let last = entries.last().map(|entry| entry.position);
        let membership = entries.iter().rev().find_map(|entry| match &entry.body {
            Body::Membership(bytes) => Some(MembershipRecord { position: Some(entry.position), bytes: bytes.clone() }),
            _ => None,
        });
        let entries: Vec<LogEntry> = entries.into_iter().map(entry_from_raft).collect();
        let _changing = self.changing.lock();
        let replies = self.apply_all(&entries)?;
        self.incoming.lock().is_refused = false;
        let mut applied = self.applied.lock();
        applied.position = last.or(applied.position);
        if membership.is_some() {
            applied.membership = membership;
        }
        Ok(replies)
    }

    fn durable(&self) -> Applied {
        let mut known = self.durable.lock();
        match self.directory.durable() {
            Ok(durable) => *known = durable.map(applied_to_raft).unwrap_or_default(),
            Err(error) => tracing::warn!(%error, "the older checkpoint cannot be read; the log is kept"),
        }
        // A fetched copy may be ahead of Raft, which must not purge what it has not yet applied.
        std::cmp::min_by_key(known.clone(), self.applied(), |state| state.position.map(|position| position.index))
    }

    fn checkpoint(&self) -> Result<(), MachineError> {
        let began = Instant::now();
        // Compact first, so that the checkpoint covers the moved pages. A failure, such as a full
        // disk, only leaves the file larger. It must not prevent the checkpoint.
        if let Err(error) = self.directory.compact() {
            tracing::warn!(%error, "the store file could not be compacted");
        }
        match self.directory.checkpoint() {
            // The log is kept until the store has been repaired.
            Err(error) if error.is_damage() => return Ok(()),
            taken => taken.map_err(failed("checkpoint"))?,
        };
        let mut checkpoints = self.checkpoints.lock();
        checkpoints.count += 1;
        checkpoints.last = Instant::now();
        checkpoints.took = Some(began.elapsed());
        Ok(())
    }

    fn needs_checkpoint(&self) -> bool {
        self.directory.needs_checkpoint()
    }

    fn size_bytes(&self) -> u64 {
        // Old versions do not count, or a view that stays open would raise the size without end.
        self.directory.store_stats().live_bytes()
    }

    fn has_failed(&self) -> bool {
        self.directory.has_failed()
    }

    fn is_incomplete(&self) -> bool {
        self.incomplete.load(Ordering::Acquire)
    }

    fn suits_first_release(&self) -> bool {
        self.directory.feature_level() <= 1
    }

    fn has_removed(&self, name: &str) -> bool {
        self.directory.view().settings().value(&format!("{REMOVED_NODE}{name}")).is_some()
    }

    fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError> {
        let reader = match self.directory.snapshot() {
            // An error here would stop the node before it can repair the page.
            Err(error) if error.is_damage() => {
                return Ok(Box::new(DamagedSource { applied: self.applied.lock().clone(), why: error.to_string() }));
            }
            reader => reader.map_err(failed("snapshot"))?,
        };
        Ok(Box::new(Source { applied: applied_to_raft(reader.applied().clone()), reader }))
    }

    fn begin_install(&self) -> Result<Box<dyn SnapshotSink>, MachineError> {
        if self.fetcher.is_paused() {
            return Err(MachineError::new("this node's disk had no space for the last snapshot"));
        }
        let mut incoming = self.incoming.lock();
        if incoming.is_refused || incoming.transfer.strong_count() > 0 {
            return Err(MachineError::new(BUSY));
        }
        let began = Instant::now();
        let writer = Some(self.directory.begin_install().map_err(not_stored(&*self.fetcher, began))?);
        let transfer = Arc::new(Mutex::new(Transfer { writer, installed: None }));
        incoming.transfer = Arc::downgrade(&transfer);
        Ok(Box::new(Sink {
            transfer,
            began,
            fetcher: self.fetcher.clone(),
            directory: self.directory.clone(),
            applied: self.applied.clone(),
            changing: self.changing.clone(),
        }))
    }
}

struct Source {
    reader: SnapshotReader,
    applied: Applied,
}

impl SnapshotSource for Source {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn next_chunk(&mut self, max_bytes: usize) -> Result<Option<Bytes>, MachineError> {
        let chunk = self.reader.next_chunk(max_bytes).map_err(failed("snapshot"))?;
        Ok(chunk.map(Bytes::from))
    }
}

/// Fails only its own transfer, as a [`Source`] does that meets a corrupt page later.
struct DamagedSource {
    applied: Applied,
    why: String,
}

impl SnapshotSource for DamagedSource {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn next_chunk(&mut self, _: usize) -> Result<Option<Bytes>, MachineError> {
        Err(MachineError { message: format!("snapshot: {}", self.why), source: None })
    }
}

struct Sink {
    transfer: Arc<Mutex<Transfer>>,
    began: Instant,
    fetcher: Arc<dyn Fetch>,
    changing: Arc<Mutex<()>>,
    directory: Directory,
    applied: Arc<Mutex<Applied>>,
}

impl SnapshotSink for Sink {
    fn chunk(&mut self, bytes: &[u8]) -> Result<(), MachineError> {
        let mut transfer = self.transfer.lock();
        let writer = transfer.writer.as_mut().ok_or_else(|| MachineError::new(BUSY))?;
        writer.chunk(bytes).map_err(not_stored(&*self.fetcher, self.began))
    }

    fn finish(self: Box<Self>) -> Result<(), MachineError> {
        let _changing = self.changing.lock();
        let applied = self.transfer.lock().install(&self.directory)?;
        *self.applied.lock() = applied;
        Ok(())
    }
}
