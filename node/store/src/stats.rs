//! Counters for status and metrics.

use crate::cache::CacheCounts;
use crate::file::Access;
use crate::layout::BLOCK_BYTES;
use crate::shared::Shared;
use crate::space::SpaceCounts;
use crate::store_file::IoCounts;

/// A snapshot of a store's counters.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoreStats {
    /// Frames by state, page-ins, evictions.
    pub cache: CacheCounts,
    /// Block counts of the file.
    pub space: SpaceCounts,
    /// I/O calls and bytes transferred.
    pub io: IoCounts,
    /// Whether I/O is buffered or direct.
    pub access: Access,
    /// File length in bytes, not counting a tail that is about to be truncated.
    pub file_bytes: u64,
}

impl StoreStats {
    /// Returns the part of the file that holds the current version, without deferred blocks.
    pub fn live_bytes(&self) -> u64 {
        self.space.used.saturating_sub(self.space.deferred) * BLOCK_BYTES as u64
    }

    pub(crate) fn gather(shared: &Shared) -> StoreStats {
        let space = shared.space.lock().counts();
        let cache = shared.cache.counts();
        StoreStats {
            cache,
            space,
            io: shared.file.counts(),
            access: shared.file.access(),
            file_bytes: space.blocks * BLOCK_BYTES as u64,
        }
    }
}
