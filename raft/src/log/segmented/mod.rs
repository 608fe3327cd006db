//! Stores entries in preallocated segment files, for the split and segmented layouts.
//!
//! Read `record` for the format, `scan` and `segment` for one file and `meta` for the metadata.
//! This file combines them into a [`Backend`]. `remains` reads a log that is too damaged for that.

mod meta;
mod record;
mod remains;
mod scan;
mod segment;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use self::meta::Truncation;
pub(super) use self::meta::{Meta, MetaFile, MetaStore};
use self::record::{Header, record_bytes};
pub(crate) use self::remains::Remains;
use self::scan::{Scan, Tail};
use self::segment::{Segment, ZEROED_BYTES, list_segments, segment_path};
use super::backend::{Backend, LogError, LogMeta, Opened, OrderCheck, Record, SyncScope, boundary};
use crate::files::LogFiles;
use crate::types::LogId;

/// The write buffer is flushed when it reaches this size.
const WRITE_BYTES: usize = 1 << 20;

struct State {
    segments: Vec<Arc<Mutex<Segment>>>,
    generation: u64,
    /// Highest durable index plus one.
    synced: u64,
}

pub(super) struct SegmentedLog {
    path: PathBuf,
    files: Arc<dyn LogFiles>,
    segment_bytes: u64,
    meta: Mutex<Meta>,
    state: Mutex<State>,
}

impl SegmentedLog {
    /// Opens or creates the log in `path`, and verifies all of it. `open_meta` runs once the
    /// directory exists.
    pub fn open(
        files: Arc<dyn LogFiles>,
        path: &Path,
        segment_bytes: u64,
        open_meta: impl FnOnce() -> Result<Meta, LogError>,
    ) -> Result<Opened, LogError> {
        let fail = |e: io::Error| LogError::io(path, e);
        files.create_directory(path).map_err(fail)?;
        if let Some(parent) = path.parent() {
            files.sync_directory(parent).map_err(fail)?;
        }
        let kept = open_meta()?;
        let meta = kept.meta().cloned();
        let starts = list_segments(&*files, path).map_err(fail)?;
        if meta.is_none() && !starts.is_empty() {
            return Err(LogError::damaged(path, "there are segments, but vote and identity are lost"));
        }
        let purged = meta.as_ref().and_then(|m| m.purged);
        let (segments, generation, last) = verify(&*files, path, starts, purged, kept.truncation)?;
        let truncation = kept.truncation.generation;
        let state = State {
            segments: segments.into_iter().map(|s| Arc::new(Mutex::new(s))).collect(),
            generation: generation.max(truncation) + 1,
            synced: last.map_or(0, |l| l.index + 1),
        };
        let log = SegmentedLog {
            path: path.to_owned(),
            files,
            segment_bytes,
            meta: Mutex::new(kept),
            state: Mutex::new(state),
        };
        Ok(Opened { backend: Box::new(log), meta, last })
    }

    /// Returns the segment to append to, creating one if necessary. A full segment is synced
    /// first, because later syncs only cover the newest.
    fn writable(&self, index: u64, need: u64) -> io::Result<Arc<Mutex<Segment>>> {
        let newest = self.state.lock().segments.last().cloned();
        if let Some(newest) = newest {
            let segment = newest.lock();
            if segment.count == 0 || segment.end + need <= self.segment_bytes {
                drop(segment);
                return Ok(newest);
            }
            segment.file.sync()?;
        }
        // The first record always fits, however large.
        let bytes = self.segment_bytes.max(need);
        let segment = Segment::create(&*self.files, &self.path, index, bytes)?;
        let segment = Arc::new(Mutex::new(segment));
        self.state.lock().segments.push(segment.clone());
        Ok(segment)
    }

    fn delete(&self, starts: &[u64]) -> io::Result<()> {
        for &start in starts {
            match self.files.remove(&segment_path(&self.path, start)) {
                Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
                _ => {}
            }
            // Sync each removal, so that a crash leaves a prefix of the log (or a suffix, when
            // purging).
            self.files.sync_directory(&self.path)?;
        }
        Ok(())
    }
}

type Verified = (Vec<Segment>, u64, Option<LogId>);

fn verify(
    files: &dyn LogFiles,
    path: &Path,
    mut starts: Vec<u64>,
    purged: Option<LogId>,
    truncation: Truncation,
) -> Result<Verified, LogError> {
    let fail = |e: io::Error| LogError::io(path, e);
    let first_wanted = purged.map_or(0, |p| p.index + 1);
    let doomed = starts.windows(2).take_while(|w| w[1] <= first_wanted).count();
    for start in starts.drain(..doomed) {
        files.remove(&segment_path(path, start)).map_err(fail)?;
    }
    if let Some(&start) = starts.first()
        && start > first_wanted
    {
        let why = format!("the log starts at {start}, not at {first_wanted}");
        return Err(LogError::damaged(path, why));
    }
    let mut order = OrderCheck::new(None);
    let (mut generation, mut newest) = (0, 0);
    let mut segments = Vec::new();
    for (n, &start) in starts.iter().enumerate() {
        let limit = starts.get(n + 1).copied();
        let (segment, tail) = Segment::verify(files, path, start, limit, &mut order, &mut generation, truncation)?;
        match tail {
            Tail::Clean { generation } => newest = generation.max(newest),
            Tail::Damaged(index) => {
                return Err(LogError::damaged(segment_path(path, start), format!("entry {index} is damaged")));
            }
        }
        if let Some(&next) = starts.get(n + 1)
            && start + segment.count != next
        {
            if start + segment.count == truncation.index && are_cut(files, path, &starts[n + 1..], truncation)? {
                // A crash interrupted a truncation before it removed the later files.
                for &start in starts[n + 1..].iter().rev() {
                    files.remove(&segment_path(path, start)).map_err(fail)?;
                }
                segments.push(segment);
                break;
            }
            let why = format!("entries {} to {} are missing", start + segment.count, next - 1);
            return Err(LogError::damaged(segment_path(path, start), why));
        }
        segments.push(segment);
    }
    let mut last = order.last();
    if let (Some(purged), Some(end)) = (purged, last)
        && end.index <= purged.index
    {
        for segment in segments.drain(..) {
            files.remove(&segment_path(path, segment.start)).map_err(fail)?;
        }
        last = None;
    }
    // Appending to an empty segment below the purge point would use the wrong index.
    if segments.last().is_some_and(|s| s.count == 0 && s.start < first_wanted) {
        for segment in segments.drain(..) {
            files.remove(&segment_path(path, segment.start)).map_err(fail)?;
        }
    }
    // The recovered entries count as durable from now on, but the previous process may not have
    // synced them. Older segments were synced when they filled up.
    if let Some(segment) = segments.last() {
        segment.rewrite().map_err(fail)?;
        segment.file.sync().map_err(fail)?;
    }
    files.sync_directory(path).map_err(fail)?;
    Ok((segments, newest, last.max(purged)))
}

/// Returns whether `truncation` has removed the entries of the segments `starts`. Damage can end
/// an earlier segment at the very index of a truncation that was completed long ago.
fn are_cut(files: &dyn LogFiles, path: &Path, starts: &[u64], truncation: Truncation) -> Result<bool, LogError> {
    for path in starts.iter().map(|start| segment_path(path, *start)) {
        let first = files.open(&path, false).and_then(|file| Scan::new(file)?.next_record(0));
        let first = first.map_err(|e| LogError::io(&path, e))?;
        if first.is_some_and(|(_, header, _)| !truncation.cuts(header.index, header.generation)) {
            return Ok(false);
        }
    }
    // Generation 0 means that the log has never been truncated.
    Ok(truncation.generation > 0)
}

impl Backend for SegmentedLog {
    fn append(&self, records: &[Record]) -> io::Result<()> {
        let (generation, synced) = {
            let state = self.state.lock();
            (state.generation, state.synced)
        };
        let mut rest = records;
        while let Some(first) = rest.first() {
            let shared = self.writable(first.log_id.index, record_bytes(first.bytes.len()))?;
            let mut segment = shared.lock();
            let (mut buffer, mut taken, mut end) = (Vec::new(), 0, segment.end);
            if first.bytes.len() > WRITE_BYTES {
                // Three writes save a copy. The checksum exposes a crash between them.
                Header::new(first.log_id.index, synced, generation, &first.bytes).write_head(&mut buffer);
                let padding = vec![0; record_bytes(first.bytes.len()) as usize - buffer.len() - first.bytes.len()];
                for part in [&buffer[..], &first.bytes, &padding].into_iter().filter(|part| !part.is_empty()) {
                    segment.file.write_at(part, end)?;
                    end += part.len() as u64;
                }
                segment.extend(&rest[..1]);
                rest = &rest[1..];
                continue;
            }
            for record in rest {
                let bytes = record_bytes(record.bytes.len());
                if taken > 0 && (end + bytes > self.segment_bytes || buffer.len() + record.bytes.len() > WRITE_BYTES) {
                    break;
                }
                Header::new(record.log_id.index, synced, generation, &record.bytes).write(&record.bytes, &mut buffer);
                end += bytes;
                taken += 1;
            }
            segment.file.write_at(&buffer, segment.end)?;
            segment.extend(&rest[..taken]);
            // Large appends would only write everything twice.
            if buffer.len() < ZEROED_BYTES / 4 {
                segment.zero_ahead(self.segment_bytes)?;
            }
            rest = &rest[taken..];
        }
        Ok(())
    }

    fn set_meta(&self, meta: &LogMeta) -> io::Result<()> {
        self.meta.lock().write(meta)
    }

    fn sync(&self, scope: SyncScope) -> io::Result<()> {
        if scope.entries {
            let newest = self.state.lock().segments.last().cloned();
            if let Some(newest) = newest {
                let (file, last) = {
                    let segment = newest.lock();
                    (segment.file.clone(), segment.start + segment.count)
                };
                file.sync()?;
                self.state.lock().synced = last;
            }
        }
        if scope.meta {
            self.meta.lock().sync()?;
        }
        Ok(())
    }

    fn truncate_from(&self, index: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let keep = state.segments.partition_point(|s| s.lock().start < index);
        let doomed: Vec<u64> = state.segments.drain(keep..).rev().map(|s| s.lock().start).collect();
        let newest = state.segments.last().cloned();
        state.generation += 1;
        state.synced = state.synced.min(index);
        let truncation = Truncation { index, generation: state.generation };
        drop(state);
        // Record the truncation first, so that recovery can finish it after a crash.
        self.meta.lock().set_truncation(truncation)?;
        self.delete(&doomed)?;
        if let Some(newest) = newest {
            let mut segment = newest.lock();
            if segment.last().is_some_and(|last| last >= index) {
                segment.truncate_from(index)?;
            }
        }
        Ok(())
    }

    fn delete_purged(&self, upto: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let below = |s: &Segment| s.last().unwrap_or(s.start) <= upto;
        let count = state.segments.iter().take_while(|s| below(&s.lock())).count();
        let doomed: Vec<u64> = state.segments.drain(..count).map(|s| s.lock().start).collect();
        drop(state);
        self.delete(&doomed)
    }

    fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Bytes>> {
        let (mut next, mut bytes) = (from, 0);
        let mut entries = Vec::new();
        while next < to && bytes < max_bytes {
            let found = {
                let state = self.state.lock();
                let n = state.segments.partition_point(|s| s.lock().start <= next);
                n.checked_sub(1).map(|n| state.segments[n].clone())
            };
            let Some(shared) = found else { break };
            let segment = shared.lock();
            let Some(last) = segment.last().filter(|last| *last >= next) else { break };
            let part = segment.read(next, to.min(last + 1), max_bytes - bytes)?;
            drop(segment);
            next += part.len() as u64;
            bytes += part.iter().map(Bytes::len).sum::<usize>();
            entries.extend(part);
        }
        Ok(entries)
    }

    fn lost_file(&self) -> Option<PathBuf> {
        let listed = || self.state.try_lock().map(|state| state.segments.clone()).unwrap_or_default();
        listed().iter().find_map(|shared| {
            let (start, bytes) = shared.try_lock().map(|segment| (segment.start, segment.bytes))?;
            let path = segment_path(&self.path, start);
            let length = self.files.open(&path, false).and_then(|file| file.length());
            let is_lost = length.map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |length| length < bytes);
            // The writer unlists a segment before it deletes the file.
            (is_lost && listed().iter().any(|own| Arc::ptr_eq(own, shared))).then_some(path)
        })
    }

    fn purge_boundary(&self, upto: u64, retain_bytes: u64) -> Option<u64> {
        let state = self.state.lock();
        let sizes: Vec<_> = state
            .segments
            .iter()
            .map(|s| {
                let s = s.lock();
                (s.last(), s.end)
            })
            .collect();
        boundary(sizes.into_iter(), upto, retain_bytes)
    }
}
