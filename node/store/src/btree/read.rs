//! Reads single pages through the cache.

use crate::cache::{Cache, Claimant, PagedIn};
use crate::error::StoreError;
use crate::layout::PagePtr;
use crate::page::node::Node;
use crate::page::{self, PageKind};

/// Exceeds the depth of any tree of 2^36 blocks with a fan-out of 7. A longer path is a cycle.
pub const MAX_DEPTH: usize = 16;

/// Interprets a verified page as a node. Fails if it is another kind of page.
pub fn node_of(bytes: &[u8], pointer: PagePtr) -> Result<Node<'_>, StoreError> {
    match page::kind(bytes) {
        Some(PageKind::Leaf | PageKind::Inner) => Ok(Node::new(bytes)),
        _ => Err(StoreError::Corrupt { block: pointer.block, what: "not a node" }),
    }
}

/// Calls `visit` with a page, paging it in if necessary. `visit` runs inside an epoch and must not
/// block.
pub fn with_page<R>(
    cache: &Cache,
    pointer: PagePtr,
    visit: impl FnOnce(&[u8]) -> Result<R, StoreError>,
) -> Result<R, StoreError> {
    with_page_for(cache, pointer, Claimant::Reader, visit)
}

/// Works like [`with_page`], but `claimant` determines which pages a miss may evict.
pub fn with_page_for<R>(
    cache: &Cache,
    pointer: PagePtr,
    claimant: Claimant<'_>,
    visit: impl FnOnce(&[u8]) -> Result<R, StoreError>,
) -> Result<R, StoreError> {
    loop {
        if cache.caches(pointer.order) {
            let reading = cache.read()?;
            if let Some(bytes) = reading.page(pointer)? {
                return visit(bytes);
            }
        }
        if let PagedIn::Private(copy) = cache.page_in(pointer, claimant)? {
            return visit(copy.bytes());
        }
    }
}
