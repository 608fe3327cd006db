//! Reads what a damaged log still has beyond a checkpoint, for offline recovery.
//!
//! Most of a log precedes the checkpoint, and the scan skips damage there at no cost in writes.
//! It must not mistake the leftovers of a truncation for entries: see [`Chain`].

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::LogIdOptionExt;

use super::meta::{Meta, Truncation};
use super::record::Header;
use super::scan::Scan;
use super::segment::{list_segments, segment_path};
use crate::codec::decode_entry;
use crate::files::LogFiles;
use crate::log::{LogIdentity, LogMeta};
use crate::types::{Entry, LogId};

/// The segments of a log that cannot be opened.
pub(crate) struct Remains {
    files: Arc<dyn LogFiles>,
    path: PathBuf,
    /// Never empty.
    starts: Vec<u64>,
    /// These two are empty if the metadata is lost too.
    meta: LogMeta,
    truncation: Truncation,
    marked: u64,
}

impl Remains {
    /// Returns `None` if no segment is left.
    pub(in crate::log) fn find(
        files: Arc<dyn LogFiles>,
        path: &Path,
        kept: Option<Meta>,
        marked: u64,
    ) -> io::Result<Option<Remains>> {
        let starts = list_segments(&*files, path)?;
        let meta = kept.as_ref().and_then(Meta::meta).cloned().unwrap_or_default();
        let truncation = kept.map(|kept| kept.truncation).unwrap_or_default();
        Ok((!starts.is_empty()).then(|| Remains { files, path: path.to_owned(), starts, meta, truncation, marked }))
    }

    pub fn identity(&self) -> Option<LogIdentity> {
        self.meta.identity
    }

    pub fn first_index(&self) -> u64 {
        self.starts[0].max(self.meta.purged.next_index())
    }

    /// Passes the entries after `applied` to `take`, up to the first one that is damaged, in
    /// batches of about `batch_bytes`. Returns the index below which the log may have had entries.
    pub fn read(
        &self,
        applied: Option<LogId>,
        batch_bytes: usize,
        mut take: impl FnMut(Vec<Entry>) -> io::Result<()>,
    ) -> io::Result<u64> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        let is_anchored = applied.is_none() || applied == self.meta.purged;
        let mut chain = Chain { last: applied, state: if is_anchored { State::Anchored } else { State::Seeking } };
        let (mut generation, mut known) = (0, self.marked);
        let checkpoint = applied.map_or(0, |applied| applied.index);
        let first = self.starts.partition_point(|start| *start <= checkpoint).saturating_sub(1);
        for (n, &start) in self.starts.iter().enumerate().skip(first) {
            let limit = self.starts.get(n + 1).copied().unwrap_or(u64::MAX);
            let mut scan = Scan::forgiving(self.files.open(&segment_path(&self.path, start), false)?)?;
            let (mut from, mut end) = (0, 0);
            while let Some((at, header, data)) = scan.next_record(from)? {
                from = at + header.record_bytes();
                if header.generation < generation || !self.is_current(&header, start..limit) {
                    continue;
                }
                (generation, known) = (header.generation, known.max(header.synced));
                let Some(entry) = decode_entry(data).ok().filter(|entry| entry.log_id.index == header.index) else {
                    continue;
                };
                if chain.extend(entry.log_id, at == end) {
                    batch.push(entry);
                    bytes += header.length as usize;
                }
                if bytes >= batch_bytes {
                    take(std::mem::take(&mut batch))?;
                    bytes = 0;
                }
                end = from;
            }
            // A segment is created only after its predecessor has been synced.
            if !self.truncation.cuts(start, generation) {
                known = known.max(start);
            }
            // Nothing else may show that the last records were there.
            if limit == u64::MAX && scan.unreadable_end > end {
                known = known.max(chain.last.next_index() + 1);
            }
        }
        if !batch.is_empty() {
            take(batch)?;
        }
        Ok(known)
    }

    fn is_current(&self, header: &Header, indexes: std::ops::Range<u64>) -> bool {
        indexes.contains(&header.index) && !self.truncation.cuts(header.index, header.generation)
    }
}

/// Decides which of the intact records, in the order of the files, continue the checkpoint.
struct Chain {
    /// The checkpoint's entry, or the last one that continues it.
    last: Option<LogId>,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The checkpoint's entry has not appeared. If it is damaged, only an entry of the same leader
    /// is certain to follow it.
    Seeking,
    /// The log begins right after the checkpoint.
    Anchored,
    /// The previous record was `last`. Its successor lies directly behind it, or begins a segment.
    Following,
    Broken,
}

impl Chain {
    /// Returns whether `id` is the next entry to apply. It is `adjacent` if no bytes were skipped
    /// since the previous record or the start of its segment.
    fn extend(&mut self, id: LogId, adjacent: bool) -> bool {
        let next = self.last.next_index();
        let leader = self.last.map(|last| last.leader_id);
        let follows = match self.state {
            State::Broken => return false,
            State::Seeking if id.index + 1 == next => {
                // A fetched state may contradict the log.
                self.state = if Some(id) == self.last { State::Following } else { State::Broken };
                return false;
            }
            State::Seeking | State::Anchored if id.index < next => return false,
            State::Seeking => leader == Some(id.leader_id),
            State::Anchored => leader <= Some(id.leader_id),
            State::Following => adjacent && leader <= Some(id.leader_id),
        };
        if follows && id.index == next {
            (self.last, self.state) = (Some(id), State::Following);
        } else {
            self.state = State::Broken;
        }
        self.state == State::Following
    }
}
