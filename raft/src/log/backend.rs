//! The interface of the on-disk layouts. All calls block. One writer may run concurrently with any
//! number of readers.

use std::io;
use std::path::PathBuf;

use bindery_proto::raft as wire;
use bytes::Bytes;
use openraft::LogIdOptionExt;
use prost::Message;

use crate::codec::{CodecError, log_id_option, log_id_to_wire, need, sixteen, vote_from_wire, vote_to_wire};
use crate::options::LogKind;
use crate::types::{LogId, Vote};

/// Why a log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error("{path}: {why}", path = path.display())]
    Damaged { path: PathBuf, why: String },
    #[error("{path}: it is a log of kind {found:?}", path = path.display())]
    OtherKind { path: PathBuf, found: LogKind },
    #[error("{path}: {source}", path = path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl LogError {
    pub fn damaged(path: impl Into<PathBuf>, why: impl Into<String>) -> Self {
        LogError::Damaged { path: path.into(), why: why.into() }
    }

    pub fn io(path: impl Into<PathBuf>, source: io::Error) -> Self {
        LogError::Io { path: path.into(), source }
    }
}

/// An encoded entry.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub log_id: LogId,
    pub bytes: Bytes,
}

/// The member that owns a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogIdentity {
    pub cluster_id: [u8; 16],
    pub node_id: u64,
}

/// The log's metadata, always written as one record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogMeta {
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    pub identity: Option<LogIdentity>,
    /// The mark has been durable, so no crash can remove it.
    pub has_mark: bool,
}

impl LogMeta {
    /// Returns what stands in for a missing mark.
    pub fn substitute_mark(&self) -> u64 {
        if self.has_mark { self.committed.next_index() } else { 0 }
    }

    pub fn encode(&self) -> Vec<u8> {
        wire::LogMeta {
            vote: self.vote.as_ref().map(vote_to_wire),
            committed: self.committed.as_ref().map(log_id_to_wire),
            purged: self.purged.as_ref().map(log_id_to_wire),
            identity: self
                .identity
                .map(|i| wire::LogIdentity { cluster_id: Bytes::copy_from_slice(&i.cluster_id), node_id: i.node_id }),
            has_mark: self.has_mark,
        }
        .encode_to_vec()
    }

    pub fn decode(bytes: &[u8]) -> Result<LogMeta, CodecError> {
        let meta = wire::LogMeta::decode(bytes)?;
        let identity = need(meta.identity, "identity")?;
        Ok(LogMeta {
            vote: meta.vote.map(vote_from_wire),
            committed: log_id_option(meta.committed)?,
            purged: log_id_option(meta.purged)?,
            identity: Some(LogIdentity {
                cluster_id: sixteen(&identity.cluster_id, "cluster_id")?,
                node_id: identity.node_id,
            }),
            has_mark: meta.has_mark,
        })
    }
}

/// An open backend and the state recovered from it.
pub(crate) struct Opened {
    pub backend: Box<dyn Backend>,
    /// `None` if the log was just created.
    pub meta: Option<LogMeta>,
    /// The last entry, or the purge point.
    pub last: Option<LogId>,
}

/// The parts of the log to sync. The commit index changes with every batch, but it is only a lower
/// bound and need not be durable. Syncing only the entries halves the number of syncs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SyncScope {
    pub entries: bool,
    pub meta: bool,
}

/// A log on disk.
pub(crate) trait Backend: Send + Sync {
    /// Appends entries, which become durable with the next [`Backend::sync`].
    fn append(&self, records: &[Record]) -> io::Result<()>;

    /// Writes the metadata, which becomes durable with the next [`Backend::sync`]. A crash before
    /// that leaves either the new or the last synced version.
    fn set_meta(&self, meta: &LogMeta) -> io::Result<()>;

    /// Makes all earlier writes within `scope` durable.
    fn sync(&self, scope: SyncScope) -> io::Result<()>;

    /// Durably removes the entries from `index` onwards.
    fn truncate_from(&self, index: u64) -> io::Result<()>;

    /// Deletes the segments that end at or before `upto`. The purge point in the metadata must
    /// already be durable.
    fn delete_purged(&self, upto: u64) -> io::Result<()>;

    /// Reads the encoded entries in `from..to`, stopping after the one that reaches `max_bytes`.
    /// Returns none if the log does not contain `from`.
    fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Bytes>>;

    /// Returns the last index of the newest segment that ends at or before `upto` and is followed
    /// by at least `retain_bytes` of log. Purging up to that index frees disk space.
    fn purge_boundary(&self, upto: u64, retain_bytes: u64) -> Option<u64>;

    /// Returns a file with entries that another program has deleted, moved or emptied, if the
    /// layout can tell. It does not wait for the writer.
    fn lost_file(&self) -> Option<PathBuf> {
        None
    }
}

/// Checks that log ids are contiguous and in order.
pub(crate) struct OrderCheck {
    last: Option<LogId>,
}

impl OrderCheck {
    /// Starts after the entry `before`, or at any entry if that is `None`.
    pub fn new(before: Option<LogId>) -> Self {
        OrderCheck { last: before }
    }

    pub fn push(&mut self, id: LogId) -> Result<(), String> {
        if let Some(last) = self.last {
            if last.index.checked_add(1) != Some(id.index) {
                return Err(format!("entry {} follows entry {}", id.index, last.index));
            }
            if id.leader_id < last.leader_id {
                return Err(format!("entry {id} has an older leader than its predecessor {last}"));
            }
        }
        self.last = Some(id);
        Ok(())
    }

    pub fn last(&self) -> Option<LogId> {
        self.last
    }
}

/// Implements [`Backend::purge_boundary`] from each segment's last index and size. Never selects
/// the newest segment, which is being written.
pub(crate) fn boundary(
    segments: impl DoubleEndedIterator<Item = (Option<u64>, u64)>,
    upto: u64,
    retain_bytes: u64,
) -> Option<u64> {
    let mut behind: Option<u64> = None;
    for (last, bytes) in segments.rev() {
        if let (Some(behind), Some(last)) = (behind, last)
            && last <= upto
            && behind >= retain_bytes
        {
            return Some(last);
        }
        behind = Some(behind.unwrap_or(0) + bytes);
    }
    None
}
