//! [`LogStore`], through which the rest of the crate uses the log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use openraft::{EntryPayload, LogIdOptionExt};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::backend::{Backend, LogError, LogIdentity, LogMeta, Opened, Record, SyncScope};
use super::epoch::Epoch;
use super::mark::Mark;
use super::queue::Queue;
use super::segmented::{Meta, MetaFile, Remains, SegmentedLog};
use super::shared::{Shared, State};
use super::sled::{SledLog, SledMeta};
use super::stall::Stall;
use super::tail::Tail;
use super::writer::{Job, Writer};
use crate::codec::encode_entry;
use crate::errands::Shortcut;
use crate::files::{LogFiles, is_unreadable};
use crate::options::{FatalHandler, LogKind};
use crate::types::{Entry, LogId, Vote};

/// The metadata database of a split log. No other layout uses this name, so a log of another kind
/// is never mistaken for an empty one.
const SPLIT_META: &str = "meta.sled";
/// The metadata of the other layouts: a file in a segmented log, a directory in a sled log.
const META: &str = "meta";

#[derive(Clone)]
pub(crate) struct StoreOptions {
    pub kind: LogKind,
    pub inline: bool,
    pub files: Arc<dyn LogFiles>,
    pub sled_cache_bytes: u64,
    pub segment_bytes: u64,
    pub tail_cache_bytes: usize,
    pub fatal: FatalHandler,
}

enum Mode {
    Thread(Queue),
    Inline(Mutex<Writer>),
}

/// Detects the layout of the log in `path`, if there is one.
fn kind_of(files: &dyn LogFiles, path: &Path) -> Option<LogKind> {
    let names = files.list(path).ok()?;
    let has = |name: &str| names.iter().any(|own| own == name);
    match (has(SPLIT_META), has(META)) {
        (true, _) => Some(LogKind::Split),
        (false, true) if path.join(META).is_dir() => Some(LogKind::Sled),
        (false, true) => Some(LogKind::Segmented),
        (false, false) => None,
    }
}

/// Opens or creates the metadata of a split or segmented log.
fn open_meta(path: &Path, options: &StoreOptions) -> Result<Meta, LogError> {
    if options.kind != LogKind::Split {
        return MetaFile::open(&*options.files, path);
    }
    let (store, body) = SledMeta::open(&path.join(SPLIT_META))?;
    Meta::new(Box::new(store), body.as_deref(), path)
}

/// Returns `None` for a file that is damaged or unreadable. Other errors may pass, and going on
/// without the file could hide a loss of writes.
fn unless_lost<T>(opened: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match opened {
        Err(LogError::Damaged { .. }) => Ok(None),
        Err(LogError::Io { source, .. }) if is_unreadable(&source) => Ok(None),
        opened => opened.map(Some),
    }
}

/// Opens or creates the log in `path`, and verifies the entries that it has.
fn open_backend(path: &Path, options: &StoreOptions) -> Result<(Opened, Mark), LogError> {
    if let Some(found) = kind_of(&*options.files, path).filter(|found| *found != options.kind) {
        return Err(LogError::OtherKind { path: path.to_owned(), found });
    }
    let opened = match options.kind {
        LogKind::Sled => SledLog::open(path, options.sled_cache_bytes, options.segment_bytes)?,
        LogKind::Split | LogKind::Segmented => {
            SegmentedLog::open(options.files.clone(), path, options.segment_bytes, || open_meta(path, options))?
        }
    };
    let mark = Mark::open(&*options.files, path, opened.meta.as_ref().map_or(0, LogMeta::substitute_mark));
    Ok((opened, mark.map_err(|e| LogError::io(path, e))?))
}

/// A log that [`LogStore::salvage`] has opened.
pub(crate) struct Salvaged {
    pub log: LogStore,
    pub identity: LogIdentity,
    /// The log once had the entries below this index, even if it ends earlier now.
    pub marked: u64,
}

/// A handle to the log. Clones share the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
    mode: Arc<Mode>,
    shortcut: Shortcut,
    inline: bool,
}

impl LogStore {
    /// Opens or creates the log of `identity`. With `in_use`, a missing log is reported as damage.
    pub fn open(path: &Path, identity: LogIdentity, in_use: bool, options: StoreOptions) -> Result<LogStore, LogError> {
        let (Opened { backend, meta, last }, mut mark) = open_backend(path, &options)?;
        let mut meta = match meta {
            Some(meta) => {
                if meta.identity != Some(identity) {
                    return Err(LogError::damaged(path, "this log belongs to another identity"));
                }
                if last.next_index() < mark.next_index() {
                    let (from, to) = (last.next_index(), mark.next_index() - 1);
                    return Err(LogError::damaged(path, format!("the log has lost its end, entries {from} to {to}")));
                }
                meta
            }
            None if in_use => {
                return Err(LogError::damaged(path, "the log of this node is lost; it may have voted"));
            }
            None => LogMeta { identity: Some(identity), ..LogMeta::default() },
        };
        // The log is new, or an older version has used it last.
        if !meta.has_mark {
            mark.establish(&*options.files, path).map_err(|e| LogError::io(path, e))?;
            meta.has_mark = true;
            backend.set_meta(&meta).map_err(|e| LogError::io(path, e))?;
            backend.sync(SyncScope { entries: true, meta: true }).map_err(|e| LogError::io(path, e))?;
        }
        Self::start(path, backend, Writer { meta, mark, last, failed: None }, options)
    }

    /// Opens an existing log, whoever owns it and even if it has lost its end. A node must not
    /// vote with such a log.
    pub fn salvage(path: &Path, options: StoreOptions) -> Result<Salvaged, LogError> {
        let (Opened { backend, meta, last }, mark) = open_backend(path, &options)?;
        let Some(meta @ LogMeta { identity: Some(identity), .. }) = meta else {
            return Err(LogError::damaged(path, "the log of this node is lost"));
        };
        let marked = mark.next_index();
        let log = Self::start(path, backend, Writer { meta, mark, last, failed: None }, options)?;
        Ok(Salvaged { log, identity, marked })
    }

    /// Finds what is left of a log that even [`LogStore::salvage`] refuses. A sled log has no
    /// remains, because its entries cannot be read without the database.
    pub fn remains(path: &Path, options: &StoreOptions) -> Result<Option<Remains>, LogError> {
        if options.kind == LogKind::Sled {
            return Ok(None);
        }
        // The commit index is no substitute here, because the caller reports what is proven lost.
        let mark = unless_lost(Mark::open(&*options.files, path, 0).map_err(|e| LogError::io(path, e)))?;
        let (marked, meta) = (mark.map_or(0, |mark| mark.next_index()), unless_lost(open_meta(path, options))?);
        Remains::find(options.files.clone(), path, meta, marked).map_err(|e| LogError::io(path, e))
    }

    fn start(
        path: &Path,
        backend: Box<dyn Backend>,
        mut writer: Writer,
        options: StoreOptions,
    ) -> Result<LogStore, LogError> {
        let (meta, last) = (&mut writer.meta, writer.last);
        // The stored commit index may refer to entries that never became durable here.
        meta.committed = meta.committed.min(last);
        let state = State {
            vote: meta.vote,
            committed: meta.committed,
            purged: meta.purged,
            last,
            start: 0,
            tail: Tail::new(options.tail_cache_bytes, last.map_or(0, |l| l.index + 1)),
        };
        let shared = Arc::new(Shared {
            backend,
            state: Mutex::new(state),
            durable: watch::Sender::new(last.map(|l| l.index)),
            fatal: options.fatal,
            epoch: Epoch::default(),
            stall: Stall::default(),
        });
        let mode = if options.inline {
            Mode::Inline(Mutex::new(writer))
        } else {
            Mode::Thread(Queue::start(writer, shared.clone()).map_err(|e| LogError::io(path, e))?)
        };
        Ok(LogStore { shared, mode: Arc::new(mode), shortcut: Shortcut::default(), inline: options.inline })
    }

    pub fn with_shortcut(self, shortcut: Shortcut) -> LogStore {
        LogStore { shortcut, ..self }
    }

    /// Hands a job to the writer.
    fn submit(&self, job: Job) -> io::Result<()> {
        match &*self.mode {
            Mode::Thread(queue) => queue.submit(job, &self.shortcut),
            Mode::Inline(writer) => {
                let mut writer = writer.lock();
                writer.process(&self.shared, vec![job]);
                writer.store_committed(&self.shared);
                writer.raise_mark(&self.shared);
                Ok(())
            }
        }
    }

    async fn submit_and_wait(&self, job: impl FnOnce(oneshot::Sender<io::Result<()>>) -> Job) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.submit(job(sender))?;
        receiver.await.map_err(|_| io::Error::other("the log has been closed"))?
    }

    /// Syncs everything and stops the writer.
    pub async fn close(&self) -> io::Result<()> {
        self.submit_and_wait(|done| Job::Stop { done }).await
    }

    pub(super) fn append_entries(
        &self,
        entries: impl IntoIterator<Item = Entry>,
        callback: openraft::storage::IOFlushed<crate::types::TC>,
    ) -> io::Result<()> {
        let mut records = Vec::new();
        {
            let mut state = self.shared.state.lock();
            for entry in entries {
                let record = Record { log_id: entry.log_id, bytes: encode_entry(&entry) };
                if let EntryPayload::Membership(_) = entry.payload {
                    self.shared.epoch.advance();
                }
                if state.last.is_none() {
                    state.start = entry.log_id.index;
                }
                state.last = Some(entry.log_id);
                state.tail.push(entry, record.bytes.len());
                records.push(record);
            }
        }
        self.submit(Job::Append { records, callback })
    }

    pub(super) async fn store_vote(&self, vote: Vote) -> io::Result<()> {
        self.shared.epoch.advance();
        self.submit_and_wait(|done| Job::Vote { vote, done }).await?;
        self.shared.state.lock().vote = Some(vote);
        Ok(())
    }

    /// Updates the commit index in memory. The writer stores it soon after its next round.
    pub(super) fn store_committed(&self, committed: Option<LogId>) {
        self.shared.state.lock().committed = committed;
    }

    pub(super) async fn truncate(&self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |l| l.index + 1);
        {
            let mut state = self.shared.state.lock();
            if state.last.is_none_or(|end| end.index < from) {
                return Ok(());
            }
            self.shared.epoch.advance();
            state.last = last;
            state.tail.truncate_from(from);
        }
        self.submit_and_wait(|done| Job::Truncate { from, done }).await
    }

    pub(super) fn purge_to(&self, upto: LogId) -> io::Result<()> {
        {
            let mut state = self.shared.state.lock();
            state.purged = state.purged.max(Some(upto));
            state.last = state.last.max(Some(upto));
            state.tail.purge(upto.index);
        }
        self.submit(Job::Purge(upto))
    }

    /// See [`Backend::lost_file`].
    pub fn lost_file(&self) -> Option<PathBuf> {
        self.shared.backend.lost_file()
    }

    /// Returns the last durable vote. This node has sent no reply under a later one.
    pub fn vote(&self) -> Option<Vote> {
        self.shared.state.lock().vote
    }

    pub fn epoch(&self) -> &Epoch {
        &self.shared.epoch
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.shared.committed()
    }

    /// Returns the purge point and the last log id.
    pub fn range(&self) -> (Option<LogId>, Option<LogId>) {
        let state = self.shared.state.lock();
        (state.purged, state.last)
    }

    /// Returns the lowest index that the log can contain.
    pub(super) fn first_index(&self) -> u64 {
        let state = self.shared.state.lock();
        state.purged.map_or(state.start, |p| p.index + 1)
    }

    /// Subscribes to the last durable index.
    pub fn watch_durable(&self) -> watch::Receiver<Option<u64>> {
        self.shared.durable.subscribe()
    }

    pub fn stall(&self) -> &Stall {
        &self.shared.stall
    }

    pub fn durable_index(&self) -> Option<u64> {
        *self.shared.durable.borrow()
    }

    /// See [`Backend::purge_boundary`].
    pub fn purge_boundary(&self, upto: u64, retain_bytes: u64) -> Option<u64> {
        self.shared.backend.purge_boundary(upto, retain_bytes)
    }

    pub(super) fn read_tail(&self, from: u64, to: u64, max_bytes: usize) -> Option<Vec<Entry>> {
        self.shared.state.lock().tail.read(from, to, max_bytes)
    }

    pub(super) fn set_delivered(&self, next: u64) {
        self.shared.state.lock().tail.set_delivered(next);
    }

    /// Reads from disk, on the blocking pool unless the log runs inline.
    pub(super) async fn read_backend(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Bytes>> {
        if self.inline {
            return self.shared.backend.read(from, to, max_bytes);
        }
        let shared = self.shared.clone();
        tokio::task::spawn_blocking(move || shared.backend.read(from, to, max_bytes)).await.map_err(io::Error::other)?
    }
}
