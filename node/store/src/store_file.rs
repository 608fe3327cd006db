//! The store file. The first I/O error poisons it, after which nothing is read or written.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::error::{Damage, StoreError};
use crate::file::{Access, File, is_disk_full};
use crate::layout::PagePtr;

thread_local! {
    static READS: Cell<u64> = const { Cell::new(0) };
}

/// Returns how often the calling thread has waited for a read from any store's file.
pub fn reads_by_this_thread() -> u64 {
    READS.get()
}

/// Wraps the open file with the poison flag, the damage record and I/O counters.
pub struct StoreFile {
    file: Arc<dyn File>,
    poisoned: AtomicBool,
    damage: OnceLock<Damage>,
    damaged_reads: AtomicU64,
    reads: AtomicU64,
    writes: AtomicU64,
    bytes_read: AtomicU64,
    bytes_written: AtomicU64,
    syncs: AtomicU64,
}

/// I/O counts since the file was opened.
#[derive(Debug, Clone, Copy, Default)]
pub struct IoCounts {
    /// Read calls.
    pub reads: u64,
    /// Write calls.
    pub writes: u64,
    /// Bytes read.
    pub bytes_read: u64,
    /// Bytes written.
    pub bytes_written: u64,
    /// Sync calls.
    pub syncs: u64,
}

impl StoreFile {
    pub fn new(file: Arc<dyn File>) -> StoreFile {
        StoreFile {
            file,
            poisoned: AtomicBool::new(false),
            damage: OnceLock::new(),
            damaged_reads: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            writes: AtomicU64::new(0),
            bytes_read: AtomicU64::new(0),
            bytes_written: AtomicU64::new(0),
            syncs: AtomicU64::new(0),
        }
    }

    /// Fails if the file is poisoned.
    pub fn usable(&self) -> Result<(), StoreError> {
        if self.poisoned.load(Ordering::Acquire) { Err(StoreError::Poisoned) } else { Ok(()) }
    }

    fn poison(&self) {
        self.poisoned.store(true, Ordering::Release);
    }

    /// Records the damage that `error` reports, if any.
    pub fn record_damage(&self, error: &StoreError) {
        if let StoreError::Corrupt { block, what } = *error {
            self.damage.get_or_init(|| Damage { block, what });
            self.damaged_reads.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Returns the first damage found since the file was opened.
    pub fn damage(&self) -> Option<Damage> {
        self.damage.get().copied()
    }

    /// Returns the number of reads that hit damage.
    pub fn damaged_reads(&self) -> u64 {
        self.damaged_reads.load(Ordering::Acquire)
    }

    /// Reads a page for verification. A read error is reported as damage, because searching for
    /// bad sectors must not poison the store.
    pub fn probe(&self, pointer: PagePtr) -> Result<Vec<u8>, StoreError> {
        self.usable()?;
        let mut bytes = vec![0; pointer.bytes()];
        match self.file.read_at(pointer.offset(), &mut bytes) {
            Ok(()) => Ok(bytes),
            Err(_) => Err(StoreError::Corrupt { block: pointer.block, what: "the disk cannot read it" }),
        }
    }

    fn run<T>(&self, what: &'static str, call: impl FnOnce(&dyn File) -> std::io::Result<T>) -> Result<T, StoreError> {
        self.usable()?;
        call(&*self.file).map_err(|source| {
            self.poison();
            StoreError::Io { what, source }
        })
    }

    pub fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<(), StoreError> {
        READS.set(READS.get() + 1);
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.bytes_read.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.run("read", |file| file.read_at(offset, buffer))
    }

    pub fn write(&self, offset: u64, buffer: &[u8]) -> Result<(), StoreError> {
        self.writes.fetch_add(1, Ordering::Relaxed);
        self.bytes_written.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.run("write", |file| file.write_at(offset, buffer))
    }

    /// Makes all writes so far durable. A failure poisons the file, so a sync is never retried.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.run("sync", |file| file.sync())
    }

    /// Sets the length. A full disk does not poison the file, because nothing has been written.
    pub fn set_len(&self, bytes: u64) -> Result<(), StoreError> {
        let mut full = false;
        let result = self.run("set length", |file| match file.set_len(bytes) {
            Err(error) if is_disk_full(&error) => {
                full = true;
                Ok(())
            }
            other => other,
        });
        if full { Err(StoreError::Full) } else { result }
    }

    pub fn len(&self) -> Result<u64, StoreError> {
        self.run("length", |file| file.len())
    }

    pub fn access(&self) -> Access {
        self.file.access()
    }

    pub fn counts(&self) -> IoCounts {
        IoCounts {
            reads: self.reads.load(Ordering::Relaxed),
            writes: self.writes.load(Ordering::Relaxed),
            bytes_read: self.bytes_read.load(Ordering::Relaxed),
            bytes_written: self.bytes_written.load(Ordering::Relaxed),
            syncs: self.syncs.load(Ordering::Relaxed),
        }
    }
}
