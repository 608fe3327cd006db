//! Opens, verifies and truncates the database of a single segment.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::directory::{SledDirectory, io_error};
use super::parts::{self, Joiner};
use crate::codec::decode_entry;
use crate::log::backend::{LogError, OrderCheck};

/// The size of sled's internal segments, each of which fits 64 parts.
pub(super) const SLED_SEGMENT_BYTES: usize = 1 << 20;
/// The number of removals per sled batch during truncation.
const TRUNCATE_BATCH: usize = 1000;
/// Closing a database takes milliseconds. Two seconds of retries allow for a busy disk.
const OPEN_TRIES: u32 = 100;
const OPEN_RETRY: Duration = Duration::from_millis(20);

/// A run of entries that begins at index `start`.
pub(super) struct Segment {
    pub start: u64,
    /// The last index, or `None` if the segment is empty.
    pub last: Option<u64>,
    pub bytes: u64,
}

/// The open databases of the segments before the newest.
#[derive(Default)]
pub(super) struct Sealed {
    /// The most recently used segment stays open for a lagging follower.
    pub cached: Option<(u64, Arc<SledDirectory>)>,
    /// The databases still in use. Opening one of them a second time would fail.
    pub alive: BTreeMap<u64, Weak<SledDirectory>>,
}

impl Sealed {
    pub fn remember(&mut self, start: u64, directory: &Arc<SledDirectory>) {
        self.alive.retain(|_, weak| weak.strong_count() > 0);
        self.alive.insert(start, Arc::downgrade(directory));
    }

    /// Opens a segment, or returns its database if it is already open.
    pub fn open(&mut self, log: &Path, start: u64, cache_bytes: u64) -> io::Result<Arc<SledDirectory>> {
        if let Some(directory) = self.alive.get(&start).and_then(Weak::upgrade) {
            return Ok(directory);
        }
        let path = segment_path(log, start);
        let mut tries = 0;
        loop {
            match SledDirectory::reopen(&path, cache_bytes, SLED_SEGMENT_BYTES) {
                Ok(directory) => {
                    let directory = Arc::new(directory);
                    self.remember(start, &directory);
                    return Ok(directory);
                }
                // The last user may still be closing it.
                Err(_) if tries < OPEN_TRIES => {
                    tries += 1;
                    std::thread::sleep(OPEN_RETRY);
                }
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }
}

pub(super) fn segment_path(log: &Path, start: u64) -> PathBuf {
    log.join(format!("seg-{start:020}"))
}

pub(super) fn verify_segment(
    path: &Path,
    directory: &SledDirectory,
    start: u64,
    order: &mut OrderCheck,
    newest: bool,
) -> Result<Segment, LogError> {
    let mut segment = Segment { start, last: None, bytes: 0 };
    let mut joiner = Joiner::default();
    for record in directory.db.iter() {
        let (key, value) = record.map_err(|e| LogError::damaged(path, e.to_string()))?;
        let Some((index, bytes)) = joiner.push(&key, &value).map_err(|why| LogError::damaged(path, why))? else {
            continue;
        };
        let length = bytes.len() as u64;
        let entry = decode_entry(bytes).map_err(|e| LogError::damaged(path, format!("entry {index}: {e}")))?;
        if entry.log_id.index != index || (segment.last.is_none() && index != start) {
            return Err(LogError::damaged(path, format!("entry {} is stored at {index}", entry.log_id)));
        }
        order.push(entry.log_id).map_err(|why| LogError::damaged(path, why))?;
        segment.last = Some(index);
        segment.bytes += length;
    }
    if let Some(index) = joiner.incomplete() {
        if !newest {
            return Err(LogError::damaged(path, format!("entry {index} is incomplete")));
        }
        // Its last part was never synced, so it was never acknowledged.
        remove_from(directory, index).map_err(|e| LogError::io(path, e))?;
    }
    Ok(segment)
}

/// Removes the records from `index` onwards, newest first, so that a crash leaves a prefix.
pub(super) fn remove_from(directory: &SledDirectory, index: u64) -> io::Result<()> {
    loop {
        let mut batch = sled::Batch::default();
        let mut count = 0;
        for record in directory.db.range(parts::key(index, 0)..).rev().take(TRUNCATE_BATCH) {
            batch.remove(record.map_err(io_error)?.0);
            count += 1;
        }
        if count == 0 {
            return directory.sync();
        }
        directory.db.apply_batch(batch).map_err(io_error)?;
    }
}
