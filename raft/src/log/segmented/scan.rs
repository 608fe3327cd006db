//! Reads the records of a segment file in order, and finds them again after a fault.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::meta::Truncation;
use super::record::{ALIGN, HEADER_BYTES, Header};
use crate::files::{LogFile, is_unreadable};

/// The read-ahead.
const SCAN_BYTES: usize = 1 << 20;
/// A search skips this many zeros at once. The number must be a multiple of [`ALIGN`].
const ZERO_RUN: [u8; 512] = [0; 512];
/// The unit in which the kernel reads files, and so the least that a bad sector makes unreadable.
const PAGE_BYTES: u64 = 4096;

/// The most opens in a row whose first write a crash may have torn. A higher generation can only
/// come from a stored value, and must not use up the numbers.
const TORN_OPENS_MAX: u64 = 1 << 16;

/// What follows the last valid entry of a segment.
pub(super) enum Tail {
    /// Nothing that was durable. New records must exceed `generation`, or the intact part of a
    /// torn write could later pass for their successor.
    Clean { generation: u64 },
    /// The entry with this index was durable, but is not valid.
    Damaged(u64),
}

/// A buffered, sequential reader.
pub(super) struct Scan {
    file: Arc<dyn LogFile>,
    length: u64,
    buffer: Vec<u8>,
    at: u64,
    is_forgiving: bool,
    /// The end of the last page that a forgiving scan could not read, or 0.
    pub unreadable_end: u64,
}

impl Scan {
    pub fn new(file: Arc<dyn LogFile>) -> io::Result<Scan> {
        let length = file.length()?;
        Ok(Scan { file, length, buffer: Vec::new(), at: 0, is_forgiving: false, unreadable_end: 0 })
    }

    /// Returns a scan that takes unreadable pages for zeros.
    pub fn forgiving(file: Arc<dyn LogFile>) -> io::Result<Scan> {
        Ok(Scan { is_forgiving: true, ..Scan::new(file)? })
    }

    fn fill(&mut self) -> io::Result<()> {
        match self.file.read_at(&mut self.buffer, self.at) {
            Err(error) if self.is_forgiving && is_unreadable(&error) => {}
            read => return read,
        }
        let (mut rest, mut offset) = (&mut self.buffer[..], self.at);
        while !rest.is_empty() {
            let (page, others) = rest.split_at_mut(rest.len().min((PAGE_BYTES - offset % PAGE_BYTES) as usize));
            match self.file.read_at(page, offset) {
                Err(error) if is_unreadable(&error) => {
                    page.fill(0);
                    self.unreadable_end = self.unreadable_end.max(offset + page.len() as u64);
                }
                read => read?,
            }
            (rest, offset) = (others, offset + page.len() as u64);
        }
        Ok(())
    }

    /// Returns `length` bytes at `offset`, or `None` if the file is too short.
    fn bytes(&mut self, offset: u64, length: usize) -> io::Result<Option<&[u8]>> {
        let end = offset + length as u64;
        if end > self.length {
            return Ok(None);
        }
        if offset < self.at || end > self.at + self.buffer.len() as u64 {
            let want = length.max(SCAN_BYTES).min(usize::try_from(self.length - offset).unwrap_or(usize::MAX));
            self.buffer.resize(want, 0);
            self.at = offset;
            self.fill()?;
        }
        let from = usize::try_from(offset - self.at).expect("inside the buffer");
        Ok(Some(&self.buffer[from..from + length]))
    }

    /// Returns the record at `offset` if it is valid.
    pub fn record(&mut self, offset: u64) -> io::Result<Option<(Header, Bytes)>> {
        let Some(bytes) = self.bytes(offset, HEADER_BYTES)? else { return Ok(None) };
        let Some(header) = Header::parse(bytes.try_into().expect("a header's length")) else { return Ok(None) };
        let Some(data) = self.bytes(offset + HEADER_BYTES as u64, header.length as usize)? else { return Ok(None) };
        Ok(header.matches(data).then(|| (header, Bytes::copy_from_slice(data))))
    }

    /// Returns the first valid record from `at` onwards, with its offset.
    pub fn next_record(&mut self, mut at: u64) -> io::Result<Option<(u64, Header, Bytes)>> {
        while at + HEADER_BYTES as u64 <= self.length {
            // Most of a tail was zeroed ahead, and no record begins with a zero.
            if self.bytes(at, ZERO_RUN.len())? == Some(&ZERO_RUN) {
                at += ZERO_RUN.len() as u64;
                continue;
            }
            if let Some((header, data)) = self.record(at)? {
                return Ok(Some((at, header, data)));
            }
            at += ALIGN;
        }
        Ok(None)
    }

    /// Examines what follows the last entry, at `offset`, where entry `index` would be. Ignores
    /// records older than `generation`, which are leftovers from a truncation.
    pub fn tail(&mut self, mut offset: u64, index: u64, generation: u64, truncation: Truncation) -> io::Result<Tail> {
        let plausible = generation.max(truncation.generation).saturating_add(TORN_OPENS_MAX);
        let mut newest = generation;
        while let Some((at, header, _)) = self.next_record(offset)? {
            if header.generation >= generation && !truncation.cuts(header.index, header.generation) {
                if header.synced > index && header.index > index {
                    return Ok(Tail::Damaged(index));
                }
                newest = newest.max(header.generation.min(plausible));
            }
            // Its data may hold a stored value that looks like a record.
            offset = at + header.record_bytes();
        }
        Ok(Tail::Clean { generation: newest })
    }
}
