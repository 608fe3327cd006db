//! The settings that a caller chooses when opening a store.

use crate::alloc::AllocatorKind;
use crate::cache::Trickle;
use crate::layout::BLOCK_BYTES;

/// Options for opening a store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// Size of the page cache in bytes, rounded down to whole frames. The minimum is
    /// [`StoreOptions::MIN_ARENA_BYTES`], but use at least 4 MiB in production.
    pub arena_bytes: usize,
    /// Allocator of the arena.
    pub allocator: AllocatorKind,
    /// When to write dirty pages in the background. The default is off.
    pub trickle: Trickle,
    /// Deferred space makes a checkpoint due only above this size. With too little, random writes
    /// to a small store keep a checkpoint running, and each of them costs a whole page.
    pub deferred_bytes: u64,
}

impl StoreOptions {
    /// The smallest arena. It holds the pages of one write, including splits, and a few for
    /// readers.
    pub const MIN_ARENA_BYTES: usize = 16 * BLOCK_BYTES;
}

impl Default for StoreOptions {
    fn default() -> Self {
        StoreOptions {
            arena_bytes: 64 << 20,
            allocator: AllocatorKind::Buddy,
            trickle: Trickle::Off,
            deferred_bytes: 64 << 20,
        }
    }
}
