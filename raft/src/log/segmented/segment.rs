//! One segment file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::meta::Truncation;
use super::record::{HEADER_BYTES, Header};
use super::scan::{Scan, Tail};
use crate::codec::decode_entry;
use crate::files::{LogFile, LogFiles, rewrite};
use crate::log::backend::OrderCheck;
use crate::log::{LogError, Record};

/// The sparse index has one offset per this many entries. A read walks the headers in between.
const SPARSE_STEP: u64 = 32;
/// The step of [`Segment::zero_ahead`]. It lasts for dozens of small appends, and delays a sync
/// very little.
pub(super) const ZEROED_BYTES: usize = 64 << 10;

pub(super) struct Segment {
    pub start: u64,
    /// The number of entries.
    pub count: u64,
    /// The offset of the next record.
    pub end: u64,
    /// Entries below this index were durable when the last recovered record was written.
    durable: u64,
    /// The offset up to which [`Segment::zero_ahead`] has written.
    zeroed: u64,
    /// Offsets of entries start, start + 32, ...
    sparse: Vec<u64>,
    /// The file is never shorter than this.
    pub bytes: u64,
    pub file: Arc<dyn LogFile>,
}

pub(super) fn segment_path(log: &Path, start: u64) -> PathBuf {
    log.join(format!("seg-{start:020}.log"))
}

/// Returns the first index of each segment in the directory `log`, in order.
pub(super) fn list_segments(files: &dyn LogFiles, log: &Path) -> io::Result<Vec<u64>> {
    let start = |name: &String| name.strip_circumfix("seg-", ".log")?.parse().ok();
    let mut starts: Vec<u64> = files.list(log)?.iter().filter_map(start).collect();
    starts.sort_unstable();
    Ok(starts)
}

impl Segment {
    /// Durably creates an empty, preallocated segment.
    pub fn create(files: &dyn LogFiles, log: &Path, start: u64, bytes: u64) -> io::Result<Segment> {
        let path = segment_path(log, start);
        let file = files.open(&path, true)?;
        file.allocate(bytes)?;
        file.sync()?;
        files.sync_directory(log)?;
        Ok(Segment { start, count: 0, end: 0, durable: 0, zeroed: 0, sparse: Vec::new(), bytes, file })
    }

    pub fn last(&self) -> Option<u64> {
        self.count.checked_sub(1).map(|n| self.start + n)
    }

    /// Writes zeros after the last record, up to `limit`, unless that has been done. The first
    /// write to a preallocated block changes the file's metadata, which makes its sync half as
    /// slow again. This way, only a few syncs pay for it.
    pub fn zero_ahead(&mut self, limit: u64) -> io::Result<()> {
        static ZEROS: [u8; ZEROED_BYTES] = [0; ZEROED_BYTES];
        if self.end < self.zeroed || self.end >= limit {
            return Ok(());
        }
        self.zeroed = limit.min((self.end + 1).next_multiple_of(ZEROED_BYTES as u64));
        self.file.write_at(&ZEROS[..(self.zeroed - self.end) as usize], self.end)
    }

    /// Accounts for records that were just appended to the file.
    pub fn extend(&mut self, records: &[Record]) {
        for record in records {
            if self.count.is_multiple_of(SPARSE_STEP) {
                self.sparse.push(self.end);
            }
            self.count += 1;
            self.end += super::record::record_bytes(record.bytes.len());
        }
    }

    /// Opens a segment and verifies every record below `limit`, the start of the next segment.
    /// Records beyond that are leftovers from a truncation. `generation` tracks the highest
    /// generation seen so far.
    pub fn verify(
        files: &dyn LogFiles,
        log: &Path,
        start: u64,
        limit: Option<u64>,
        order: &mut OrderCheck,
        generation: &mut u64,
        truncation: Truncation,
    ) -> Result<(Segment, Tail), LogError> {
        let path = segment_path(log, start);
        let fail = |e: io::Error| LogError::io(&path, e);
        let file = files.open(&path, false).map_err(fail)?;
        let bytes = file.length().map_err(fail)?;
        let mut scan = Scan::new(file.clone()).map_err(fail)?;
        let mut segment = Segment { start, count: 0, end: 0, durable: 0, zeroed: 0, sparse: Vec::new(), bytes, file };
        while limit.is_none_or(|limit| start + segment.count < limit)
            && let Some((header, data)) = scan.record(segment.end).map_err(fail)?
        {
            let stale = header.generation < *generation || truncation.cuts(header.index, header.generation);
            if header.index != start + segment.count || stale {
                break;
            }
            let entry =
                decode_entry(data).map_err(|e| LogError::damaged(&path, format!("entry {}: {e}", header.index)))?;
            if entry.log_id.index != header.index {
                return Err(LogError::damaged(&path, format!("entry {} is stored at {}", entry.log_id, header.index)));
            }
            order.push(entry.log_id).map_err(|why| LogError::damaged(&path, why))?;
            *generation = header.generation;
            segment.durable = header.synced;
            if segment.count.is_multiple_of(SPARSE_STEP) {
                segment.sparse.push(segment.end);
            }
            segment.count += 1;
            segment.end += header.record_bytes();
        }
        let bad = start + segment.count;
        if limit == Some(bad) {
            return Ok((segment, Tail::Clean { generation: *generation }));
        }
        let tail = scan.tail(segment.end, bad, *generation, truncation).map_err(fail)?;
        Ok((segment, tail))
    }

    /// Rewrites the recovered records that are not known to be durable. See [`rewrite`].
    pub fn rewrite(&self) -> io::Result<()> {
        if self.last().is_none_or(|last| last < self.durable) {
            return Ok(());
        }
        rewrite(&*self.file, self.offset_of(self.durable.max(self.start))?, self.end)
    }

    /// Returns the offset of entry `index`, which must be in this segment.
    fn offset_of(&self, index: u64) -> io::Result<u64> {
        let n = index - self.start;
        let mut offset = self.sparse[usize::try_from(n / SPARSE_STEP).expect("an index into memory")];
        for _ in 0..n % SPARSE_STEP {
            offset += read_header(&*self.file, offset)?.record_bytes();
        }
        Ok(offset)
    }

    /// Reads the entries in `from..to`, which must be in this segment, and stops after
    /// `max_bytes`.
    pub fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Bytes>> {
        let mut offset = self.offset_of(from)?;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for index in from..to {
            let header = read_header(&*self.file, offset)?;
            let mut data = vec![0; header.length as usize];
            self.file.read_at(&mut data, offset + HEADER_BYTES as u64)?;
            if header.index != index || !header.matches(&data) {
                return Err(bad(format!("entry {index} is damaged")));
            }
            offset += header.record_bytes();
            bytes += data.len();
            entries.push(data.into());
            if bytes >= max_bytes {
                break;
            }
        }
        Ok(entries)
    }

    /// Drops the entries from `index` onwards. `index` must be in this segment, and the truncation
    /// must already be durable in the metadata.
    pub fn truncate_from(&mut self, index: u64) -> io::Result<()> {
        let offset = self.offset_of(index)?;
        self.count = index - self.start;
        self.end = offset;
        self.sparse.truncate(usize::try_from(self.count.div_ceil(SPARSE_STEP)).expect("an index into memory"));
        Ok(())
    }
}

fn bad(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn read_header(file: &dyn LogFile, offset: u64) -> io::Result<Header> {
    let mut bytes = [0; HEADER_BYTES];
    file.read_at(&mut bytes, offset)?;
    Header::parse(&bytes).ok_or_else(|| bad(format!("no record at offset {offset}")))
}
