//! Run files. A run is a sequence of blocks of the form `length:u32 xxh3-64:u64 records`, each
//! padded to a multiple of 4 KiB. A record never spans blocks.
//!
//! Runs bypass the OS page cache where possible. Otherwise a sort would fill it with dirty pages,
//! and a cgroup that is full of pages under writeback triggers the OOM killer.

use std::path::PathBuf;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::record::{RECORD_HEADER_BYTES, Record, append_record, record_at};
use crate::aligned::{ALIGNMENT, aligned_vec};
use crate::error::StoreError;
use crate::file::{File, FileSystem, is_disk_full};
use crate::layout::{MAX_VALUE_BYTES, get_u32, get_u64};
use crate::write_behind::WriteBehind;

/// Length and checksum.
const BLOCK_HEADER_BYTES: usize = 12;
/// Freeing this much of a file delays other I/O by about 10 ms.
const TRUNCATE_STEP_BYTES: u64 = 16 << 20;
/// The largest block holds one record of maximum size.
const MAX_BLOCK_BYTES: usize = RECORD_HEADER_BYTES + u16::MAX as usize + MAX_VALUE_BYTES;

fn io_error(what: &'static str) -> impl FnOnce(std::io::Error) -> StoreError {
    move |source| {
        if is_disk_full(&source) {
            return StoreError::Full;
        }
        StoreError::Io { what, source }
    }
}

/// A file that is removed on drop.
struct TempFile {
    files: Arc<dyn FileSystem>,
    path: PathBuf,
    file: Arc<dyn File>,
}

impl Drop for TempFile {
    fn drop(&mut self) {
        // Truncate in steps, because some disks stall all other I/O while they discard blocks.
        let mut bytes = self.file.len().unwrap_or(0);
        while bytes > TRUNCATE_STEP_BYTES && self.file.set_len(bytes - TRUNCATE_STEP_BYTES).is_ok() {
            bytes -= TRUNCATE_STEP_BYTES;
        }
        // Drop cannot report an error. A leftover file only wastes space until the owner of the
        // directory cleans up.
        let _ = self.files.remove(&self.path);
    }
}

/// A block being filled. Its header is at the aligned offset `start`, and the records follow.
#[derive(Default)]
struct Block {
    memory: Vec<u8>,
    start: usize,
    /// The offset in the file.
    offset: u64,
}

impl Block {
    fn with_capacity(bytes: usize) -> Block {
        let (memory, start) = aligned_vec(bytes);
        let mut block = Block { memory, start, offset: 0 };
        block.clear();
        block
    }

    fn clear(&mut self) {
        self.memory.resize(self.start + BLOCK_HEADER_BYTES, 0);
    }

    fn bytes(&self) -> usize {
        self.memory.len() - self.start
    }

    fn is_empty(&self) -> bool {
        self.bytes() == BLOCK_HEADER_BYTES
    }

    /// Writes the block and empties it.
    fn write(&mut self, file: &dyn File) -> Result<(), StoreError> {
        let (head, records) = self.memory[self.start..].split_at_mut(BLOCK_HEADER_BYTES);
        head[..4].copy_from_slice(&(records.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&xxh3_64(records).to_le_bytes());
        self.memory.resize(self.start + self.bytes().next_multiple_of(ALIGNMENT), 0);
        file.write_at(self.offset, &self.memory[self.start..]).map_err(io_error("write a sorted run"))?;
        self.clear();
        Ok(())
    }
}

/// Writes a run, on a background thread if it has more than one block.
pub struct RunWriter {
    /// Declared before `file`, so that writes finish before the file is removed.
    background: Option<WriteBehind<Block>>,
    file: TempFile,
    /// The target size of a block.
    block_bytes: usize,
    block: Block,
}

impl RunWriter {
    /// Creates the file, for blocks of up to `block_bytes`.
    pub fn create(files: Arc<dyn FileSystem>, path: PathBuf, block_bytes: usize) -> Result<RunWriter, StoreError> {
        let file = files.open(&path, true).map_err(io_error("create a sorted run"))?;
        file.set_len(0).map_err(io_error("create a sorted run"))?;
        drop(file);
        let file = files.open_pages(&path).map_err(io_error("create a sorted run"))?;
        let file = TempFile { files, path, file };
        Ok(RunWriter { background: None, file, block_bytes, block: Block::with_capacity(block_bytes) })
    }

    /// Continues `run` after its last record.
    pub fn resume(Run { file, block_bytes, bytes }: Run) -> RunWriter {
        let block = Block { offset: bytes, ..Block::with_capacity(block_bytes) };
        RunWriter { background: None, file, block_bytes, block }
    }

    /// Appends a record. The caller is responsible for the order.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let bytes = RECORD_HEADER_BYTES + key.len() + value.len();
        if !self.block.is_empty() && self.block.bytes() + bytes > self.block_bytes {
            self.flush_block(true)?;
        }
        append_record(&mut self.block.memory, key, value);
        Ok(())
    }

    fn flush_block(&mut self, more_follow: bool) -> Result<(), StoreError> {
        let end = self.block.offset + self.block.bytes().next_multiple_of(ALIGNMENT) as u64;
        if self.block.bytes() > 2 * self.block_bytes {
            // Write an oversized record synchronously, so that at most one is in memory.
            self.background.take().map_or(Ok(()), WriteBehind::finish)?;
            self.block.write(&*self.file.file)?;
            self.block = Block::with_capacity(self.block_bytes);
        } else if self.background.is_some() || more_follow {
            let mut background = match self.background.take() {
                Some(background) => background,
                None => {
                    let file = Arc::clone(&self.file.file);
                    WriteBehind::start(move |block: &mut Block| block.write(&*file))?
                }
            };
            let next = background.push(std::mem::take(&mut self.block))?;
            self.background = Some(background);
            self.block = next.unwrap_or_else(|| Block::with_capacity(self.block_bytes));
        } else {
            self.block.write(&*self.file.file)?;
        }
        self.block.offset = end;
        Ok(())
    }

    /// Completes the run. It is not synced, because it is useless after a crash.
    pub fn finish(mut self) -> Result<Run, StoreError> {
        if !self.block.is_empty() {
            self.flush_block(false)?;
        }
        self.background.take().map_or(Ok(()), WriteBehind::finish)?;
        Ok(Run { file: self.file, block_bytes: self.block_bytes, bytes: self.block.offset })
    }
}

/// A run that has been written.
pub struct Run {
    file: TempFile,
    block_bytes: usize,
    bytes: u64,
}

/// Reads a run from its start.
pub struct RunReader {
    run: Run,
    /// The size of one read, unless a block is larger.
    read_bytes: usize,
    /// The file offset of the next read.
    offset: u64,
    /// Holds file data from the aligned offset `start` to `filled`. The current block ends at
    /// `block_end`.
    memory: Vec<u8>,
    start: usize,
    block_end: usize,
    filled: usize,
    /// Offsets in `memory` of the current record, the next one, and the end of the block's
    /// records.
    at: usize,
    next: usize,
    end: usize,
}

impl RunReader {
    /// Creates a reader positioned before the first record. It reads `read_bytes` at a time, but
    /// at least one block.
    pub fn new(run: Run, read_bytes: usize) -> RunReader {
        let read_bytes = read_bytes.max(run.block_bytes).next_multiple_of(ALIGNMENT);
        let memory = Vec::new();
        RunReader { run, read_bytes, offset: 0, memory, start: 0, block_end: 0, filled: 0, at: 0, next: 0, end: 0 }
    }

    /// Moves to the next record. Returns false at the end.
    #[inline]
    pub fn advance(&mut self) -> Result<bool, StoreError> {
        if self.next == self.end {
            if self.block_end == self.filled && self.offset == self.run.bytes {
                return Ok(false);
            }
            self.next_block()?;
        }
        self.at = self.next;
        let Some((head, rest)) = self.memory[self.at..self.end].split_first_chunk::<RECORD_HEADER_BYTES>() else {
            return Err(damaged());
        };
        let bytes = usize::from(u16::from_le_bytes([head[0], head[1]])) + get_u32(head, 2) as usize;
        if bytes > rest.len() {
            return Err(damaged());
        }
        self.next = self.at + RECORD_HEADER_BYTES + bytes;
        Ok(true)
    }

    fn next_block(&mut self) -> Result<(), StoreError> {
        if self.block_end == self.filled {
            self.read(self.read_bytes)?;
        }
        let length = get_u32(&self.memory, self.block_end) as usize;
        let bytes = (BLOCK_HEADER_BYTES + length).next_multiple_of(ALIGNMENT);
        if length > MAX_BLOCK_BYTES {
            return Err(damaged());
        }
        if bytes > self.filled - self.block_end {
            self.read(bytes.max(self.read_bytes))?;
            if bytes > self.filled - self.block_end {
                return Err(damaged());
            }
        }
        let begin = self.block_end;
        self.next = begin + BLOCK_HEADER_BYTES;
        self.end = self.next + length;
        self.block_end = begin + bytes;
        if xxh3_64(&self.memory[self.next..self.end]) != get_u64(&self.memory, begin + 4) {
            return Err(damaged());
        }
        Ok(())
    }

    /// Refills the buffer with the `bytes` after the current block, or with the rest of the file.
    fn read(&mut self, bytes: usize) -> Result<(), StoreError> {
        if self.memory.is_empty() {
            (self.memory, self.start) = aligned_vec(bytes);
            (self.block_end, self.filled) = (self.start, self.start);
        }
        let have = self.filled - self.block_end;
        self.memory.copy_within(self.block_end..self.filled, self.start);
        let more = (self.run.bytes - self.offset).min((bytes - have) as u64) as usize;
        (self.block_end, self.filled) = (self.start, self.start + have + more);
        // The read overwrites the old content, so only new memory needs zeroing.
        if self.memory.len() < self.filled {
            self.memory.resize(self.filled, 0);
        }
        let buffer = &mut self.memory[self.start + have..self.filled];
        self.run.file.file.read_at(self.offset, buffer).map_err(io_error("read a sorted run"))?;
        self.offset += more as u64;
        Ok(())
    }

    /// Returns the current record.
    pub fn record(&self) -> Record<'_> {
        record_at(&self.memory, self.at)
    }
}

fn damaged() -> StoreError {
    let source = std::io::Error::new(std::io::ErrorKind::InvalidData, "a temporary sort file is corrupt");
    StoreError::Io { what: "read a sorted run", source }
}
