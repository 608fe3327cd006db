//! The metadata of a segmented log, including its last truncation.
//!
//! It is stored in sled, or in a file with two alternating slots. The slot with the newest synced
//! record is not overwritten until the other has been synced, so a torn write cannot destroy it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::files::{LogFile, LogFiles, open_or_create, rewrite};
use crate::log::{LogError, LogMeta};

const SLOT_BYTES: usize = 4096;
/// Sequence number, length and checksum.
const HEADER_BYTES: usize = 24;
/// The index and generation of the last truncation, which precede the encoded metadata.
const TRUNCATION_BYTES: usize = 16;

/// The last truncation. Records from `index` onwards with an older generation are leftovers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Truncation {
    pub index: u64,
    pub generation: u64,
}

impl Truncation {
    /// Returns whether the truncation removed the given record.
    pub fn cuts(&self, index: u64, generation: u64) -> bool {
        index >= self.index && generation < self.generation
    }
}

/// Stores one small record. A crash leaves the last synced version or a later one.
pub(in crate::log) trait MetaStore: Send {
    /// Replaces the record, which becomes durable with the next sync.
    fn write(&mut self, body: &[u8]) -> io::Result<()>;
    /// Makes the last write durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// The current metadata and its store.
pub(in crate::log) struct Meta {
    store: Box<dyn MetaStore>,
    meta: Option<LogMeta>,
    pub(super) truncation: Truncation,
}

impl Meta {
    /// Decodes `body`, the record found in `store`, which is `None` if the log was never used.
    /// `path` is for error messages.
    pub fn new(store: Box<dyn MetaStore>, body: Option<&[u8]>, path: &Path) -> Result<Meta, LogError> {
        let Some(body) = body else { return Ok(Meta { store, meta: None, truncation: Truncation::default() }) };
        let short = || LogError::damaged(path, "the metadata is too short");
        let (truncation, meta) = body.split_at_checked(TRUNCATION_BYTES).ok_or_else(short)?;
        let word = |at: usize| u64::from_le_bytes(truncation[at..at + 8].try_into().expect("eight bytes"));
        let truncation = Truncation { index: word(0), generation: word(8) };
        let meta = LogMeta::decode(meta).map_err(|e| LogError::damaged(path, e.to_string()))?;
        Ok(Meta { store, meta: Some(meta), truncation })
    }

    pub fn meta(&self) -> Option<&LogMeta> {
        self.meta.as_ref()
    }

    pub fn write(&mut self, meta: &LogMeta) -> io::Result<()> {
        self.meta = Some(meta.clone());
        let mut body = Vec::new();
        body.extend_from_slice(&self.truncation.index.to_le_bytes());
        body.extend_from_slice(&self.truncation.generation.to_le_bytes());
        body.extend_from_slice(&meta.encode());
        self.store.write(&body)
    }

    /// Records a truncation durably.
    pub(super) fn set_truncation(&mut self, truncation: Truncation) -> io::Result<()> {
        self.truncation = truncation;
        // A log without metadata has no entries to truncate.
        let Some(meta) = self.meta.clone() else { return Ok(()) };
        self.write(&meta)?;
        self.sync()
    }

    pub fn sync(&mut self) -> io::Result<()> {
        self.store.sync()
    }
}

/// A metadata file with two slots.
pub(in crate::log) struct MetaFile {
    file: Arc<dyn LogFile>,
    sequence: u64,
    synced_slot: u64,
    written_slot: u64,
}

fn parse(slot: &[u8]) -> Option<(u64, Vec<u8>)> {
    let word = |at: usize| u64::from_le_bytes(slot[at..at + 8].try_into().expect("eight bytes"));
    let (sequence, length, checksum) = (word(0), usize::try_from(word(8)).ok()?, word(16));
    let body = slot.get(HEADER_BYTES..HEADER_BYTES.checked_add(length)?)?;
    (sequence != 0 && checksum == sum(sequence, body)).then(|| (sequence, body.to_vec()))
}

fn sum(sequence: u64, body: &[u8]) -> u64 {
    xxh3_64(body) ^ sequence.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl MetaFile {
    /// Opens or creates the metadata file in the directory `log`.
    pub fn open(files: &dyn LogFiles, log: &Path) -> Result<Meta, LogError> {
        let path: PathBuf = log.join("meta");
        let fail = |e: io::Error| LogError::io(&path, e);
        let file = open_or_create(files, &path).map_err(fail)?;
        let whole = 2 * SLOT_BYTES as u64;
        if file.length().map_err(fail)? < whole {
            // The file is new or its creation was interrupted. No record is stored before it has
            // its full size.
            file.allocate(whole).map_err(fail)?;
            file.write_at(&[0; 2 * SLOT_BYTES], 0).map_err(fail)?;
            file.sync().map_err(fail)?;
            files.sync_directory(log).map_err(fail)?;
        }
        let mut bytes = [0; 2 * SLOT_BYTES];
        file.read_at(&mut bytes, 0).map_err(fail)?;
        let slots = [parse(&bytes[..SLOT_BYTES]), parse(&bytes[SLOT_BYTES..])];
        let newest =
            slots.into_iter().enumerate().filter_map(|(n, s)| s.map(|s| (n as u64, s))).max_by_key(|(_, s)| s.0);
        let Some((slot, (sequence, body))) = newest else {
            if bytes.iter().any(|b| *b != 0) {
                // Only a torn first write is harmless, and that leaves the second slot blank.
                if bytes[SLOT_BYTES..].iter().any(|b| *b != 0) {
                    return Err(LogError::damaged(&path, "both slots are damaged"));
                }
            }
            let file = MetaFile { file, sequence: 0, synced_slot: 1, written_slot: 1 };
            return Meta::new(Box::new(file), None, &path);
        };
        // The previous process may not have synced this slot.
        let begin = slot * SLOT_BYTES as u64;
        rewrite(&*file, begin, begin + SLOT_BYTES as u64).map_err(fail)?;
        file.sync().map_err(fail)?;
        let file = MetaFile { file, sequence, synced_slot: slot, written_slot: slot };
        Meta::new(Box::new(file), Some(&body), &path)
    }
}

impl MetaStore for MetaFile {
    fn write(&mut self, body: &[u8]) -> io::Result<()> {
        assert!(body.len() <= SLOT_BYTES - HEADER_BYTES, "the metadata has a bounded number of small fields");
        self.sequence += 1;
        self.written_slot = 1 - self.synced_slot;
        let mut slot = Vec::with_capacity(HEADER_BYTES + body.len());
        slot.extend_from_slice(&self.sequence.to_le_bytes());
        slot.extend_from_slice(&(body.len() as u64).to_le_bytes());
        slot.extend_from_slice(&sum(self.sequence, body).to_le_bytes());
        slot.extend_from_slice(body);
        self.file.write_at(&slot, self.written_slot * SLOT_BYTES as u64)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync()?;
        self.synced_slot = self.written_slot;
        Ok(())
    }
}
