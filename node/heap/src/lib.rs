//! The node's global allocator.
//!
//! The `memory` setting limits the whole process, including pages that the allocator retains.
//! jemalloc releases freed pages promptly, whereas glibc's allocator has to be restricted to a few
//! arenas. Compared with that, searches are 20% faster, modifies are 5% faster, and peak memory is
//! lower. The options for jemalloc are in `node/src/main.rs`.
//!
//! The price is a page fault for every 4 KiB of a large buffer, which triples the cost of sending
//! a photo. jemalloc can limit how long it retains pages, but not how many. So `recycler` keeps a
//! few large blocks, up to a number of bytes. After changing it, run:
//!
//! ```text
//! cargo +nightly miri test -p bindery-heap
//! ```

mod recycler;
#[cfg(test)]
mod tests;

#[cfg(not(feature = "jemalloc"))]
use std::alloc::System as Source;

use recycler::Recycler;
#[cfg(feature = "jemalloc")]
use tikv_jemallocator::Jemalloc as Source;

#[cfg_attr(not(test), global_allocator)]
static HEAP: Recycler<Source> = Recycler::new(Source);

/// Lets the process keep up to `bytes` of freed blocks for reuse. Until then, it keeps none.
pub fn set_spare_bytes(bytes: usize) {
    HEAP.set_spare_bytes(bytes);
}
