//! The main handle to a store.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::btree::verify::{self, VerifyReport};
use crate::checkpoint::{self, CheckpointInfo};
use crate::error::{Damage, StoreError};
use crate::file::FileSystem;
use crate::open;
use crate::options::StoreOptions;
use crate::shared::Shared;
use crate::stats::StoreStats;
use crate::txn::WriteTxn;
use crate::view::View;

/// A checkpoint is due when this share (1/n) of the frames is dirty.
const DIRTY_CEILING_SHARE: u64 = 4;

/// Relocation starts when at least 16 MiB and 1/`FREE_SHARE` of the file are free. A smaller gain
/// is not worth rewriting pages.
const MIN_FREE_BLOCKS: u64 = 1 << 12;
const FREE_SHARE: u64 = 5;
/// Relocation leaves 1/n of the used space as headroom.
const HEADROOM_SHARE: u64 = 16;

/// A cloneable handle to an open store. It allows many readers and one writer at a time.
#[derive(Clone)]
pub struct Store {
    shared: Arc<Shared>,
    /// See [`StoreOptions::deferred_bytes`].
    deferred_blocks: u64,
}

impl Store {
    /// Opens the store file at `path` at its newest intact checkpoint, or creates the file.
    pub fn open(files: Arc<dyn FileSystem>, path: &Path, options: StoreOptions) -> Result<Store, StoreError> {
        if options.arena_bytes < StoreOptions::MIN_ARENA_BYTES {
            return Err(StoreError::Options("arena_bytes is below the minimum"));
        }
        let deferred_blocks = options.deferred_bytes / crate::layout::BLOCK_BYTES as u64;
        Ok(Store { shared: Arc::new(open::open(&*files, path, &options)?), deferred_blocks })
    }

    /// Returns a view of the newest published version.
    pub fn view(&self) -> View {
        View::new(Arc::clone(&self.shared), self.shared.current.load_full())
    }

    /// Starts a write transaction. Blocks while another one is open.
    pub fn begin(&self) -> WriteTxn {
        self.shared.writer.acquire();
        let generation = self.shared.last_generation.fetch_add(1, Ordering::Relaxed) + 1;
        let roots = self.shared.current.load().roots.clone();
        WriteTxn::new(Arc::clone(&self.shared), generation, roots)
    }

    /// Makes the newest published version durable, unless it already is. Readers and the writer
    /// keep running, but a second checkpoint waits.
    pub fn checkpoint(&self) -> Result<CheckpointInfo, StoreError> {
        self.checkpoint_with(|| ())
    }

    /// Works like [`Store::checkpoint`], and calls `chosen` before the slow part. Later commits
    /// are not part of the checkpoint.
    pub fn checkpoint_with(&self, chosen: impl FnOnce()) -> Result<CheckpointInfo, StoreError> {
        checkpoint::checkpoint(&self.shared, chosen)
    }

    /// Returns the labels of the older and the newer durable checkpoint. The older is `None` if
    /// the file has only one intact checkpoint.
    pub fn checkpoint_labels(&self) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let labels = self.shared.labels.lock();
        let older = if labels.len() == 2 { labels.first().cloned() } else { None };
        (older, labels.last().cloned())
    }

    /// Returns the current counters. This scans the descriptors of all frames.
    pub fn stats(&self) -> StoreStats {
        StoreStats::gather(&self.shared)
    }

    /// Returns [`StoreStats::file_bytes`], or a recent value. It never waits for the disk.
    pub fn file_bytes(&self) -> u64 {
        self.shared.recent_space().blocks * crate::layout::BLOCK_BYTES as u64
    }

    /// Returns whether an I/O error has made the store unusable.
    pub fn is_poisoned(&self) -> bool {
        self.shared.file.usable().is_err()
    }

    /// Returns whether a checkpoint is due, because dirty pages crowd the cache or over a quarter
    /// of the used space (and more than [`StoreOptions::deferred_bytes`]) is deferred.
    pub fn needs_checkpoint(&self) -> bool {
        let (cache, dirty) = (&self.shared.cache, self.shared.cache.dirty_frames());
        // While many frames are free, no reader has to write a dirty page to get one.
        if dirty * DIRTY_CEILING_SHARE > cache.frame_count() && dirty > cache.free_frames() {
            return true;
        }
        let space = self.shared.recent_space();
        space.deferred > self.deferred_blocks && space.deferred * DIRTY_CEILING_SHARE > space.used
    }

    /// Returns the block to pass to [`WriteTxn::relocate`] so that later checkpoints can truncate
    /// the file. Returns `None` if too little of the file is free.
    pub fn relocation_target(&self) -> Option<u64> {
        let space = self.shared.space.lock().counts();
        let free = space.blocks - space.used;
        if free < MIN_FREE_BLOCKS || free * FREE_SHARE < space.blocks {
            return None;
        }
        // Leave headroom for the moved pages and for concurrent changes.
        Some(space.used + space.used / HEADROOM_SHARE)
    }

    /// Checks every page of the newest version and accounts for every block of the file. Clean
    /// pages are read from the file even if cached. Readers and the writer keep running.
    pub fn verify(&self) -> Result<VerifyReport, StoreError> {
        self.verify_paced(&mut |_| true)
    }

    /// Works like [`Store::verify`], but calls `pace` with the size of each page in bytes. `pace`
    /// may sleep, or return false to cancel.
    pub fn verify_paced(&self, pace: &mut dyn FnMut(usize) -> bool) -> Result<VerifyReport, StoreError> {
        verify::verify(&self.shared, pace).inspect_err(|error| self.shared.file.record_damage(error))
    }

    /// Returns the first damaged page found since the store was opened.
    pub fn damage(&self) -> Option<Damage> {
        self.shared.file.damage()
    }

    /// Returns the number of reads that hit a damaged page.
    pub fn damaged_reads(&self) -> u64 {
        self.shared.file.damaged_reads()
    }

    /// Returns whether both handles belong to the same open store.
    pub fn is_same(&self, other: &Store) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }
}

#[test]
fn polls_do_not_wait_while_the_file_is_resized() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(Arc::new(crate::OsFiles), &folder.path().join("store"), StoreOptions::default()).unwrap();
    let expected = store.stats().file_bytes;
    let _resizing = store.shared.space.lock();
    assert_eq!((store.file_bytes(), store.needs_checkpoint()), (expected, false));
}
