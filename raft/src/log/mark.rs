//! Records outside the segments how far the log reached.
//!
//! A log that has lost its end looks like one whose last write was torn. The mark tells them
//! apart. It is a lower bound, so it may lag or be missing, and only lowering it needs a sync.

use std::io;
use std::path::Path;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::files::{LogFile, LogFiles, open_or_create};

const FILE: &str = "mark";
/// The index and its checksum.
const RECORD_BYTES: usize = 16;

pub(super) struct Mark {
    file: Arc<dyn LogFile>,
    next_index: u64,
}

fn encode(next_index: u64) -> Vec<u8> {
    let index = next_index.to_le_bytes();
    [index, xxh3_64(&index).to_le_bytes()].concat()
}

impl Mark {
    /// Opens the mark in the directory `log`. A missing or empty one starts at `if_missing`, and a
    /// torn one at zero.
    pub fn open(files: &dyn LogFiles, log: &Path, if_missing: u64) -> io::Result<Mark> {
        let file = open_or_create(files, &log.join(FILE))?;
        if file.length()? < RECORD_BYTES as u64 {
            file.write_at(&encode(if_missing), 0)?;
        }
        let mut record = [0; RECORD_BYTES];
        file.read_at(&mut record, 0)?;
        let index = u64::from_le_bytes(*record.first_chunk().expect("eight of sixteen bytes"));
        Ok(Mark { file, next_index: if encode(index) == record { index } else { 0 } })
    }

    /// Makes the file outlast any crash, with its full length.
    pub fn establish(&mut self, files: &dyn LogFiles, log: &Path) -> io::Result<()> {
        self.lower(self.next_index)?;
        files.sync_directory(log)
    }

    /// All entries below this index have been durable here.
    pub fn next_index(&self) -> u64 {
        self.next_index
    }

    /// The entries below `next_index` must already be durable.
    pub fn raise(&mut self, next_index: u64) -> io::Result<()> {
        self.next_index = next_index;
        self.file.write_at(&encode(next_index), 0)
    }

    /// Must precede the removal of the entries from `index` onwards. It writes even an unchanged
    /// mark, because an earlier process may have lowered that without a sync.
    pub fn lower(&mut self, index: u64) -> io::Result<()> {
        self.next_index = self.next_index.min(index);
        self.file.write_at(&encode(self.next_index), 0)?;
        self.file.sync()
    }
}
