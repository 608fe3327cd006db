//! Point lookups.

use super::read::{MAX_DEPTH, node_of};
use super::value;
use crate::cache::{Cache, Claimant, PagedIn};
use crate::error::StoreError;
use crate::layout::PagePtr;
use crate::page::node::{ValueKind, decode_reference};

/// The result of searching one node.
enum Step<R> {
    Child(PagePtr),
    Found(R),
    Outside(ValueKind, usize, PagePtr),
    Absent,
}

fn step<R>(
    bytes: &[u8],
    pointer: PagePtr,
    key: &[u8],
    read: &mut impl FnMut(&[u8]) -> R,
) -> Result<Step<R>, StoreError> {
    let node = node_of(bytes, pointer)?;
    if !node.is_leaf() {
        return Ok(Step::Child(node.child(node.child_index(key))?));
    }
    node.preload_slots();
    let Ok(index) = node.search(key) else { return Ok(Step::Absent) };
    node.preload_cell(index);
    let value = node.value(index);
    if value.kind == ValueKind::Inline {
        return Ok(Step::Found(read(value.bytes)));
    }
    let (length, page) = decode_reference(value.bytes, pointer.block)?;
    Ok(Step::Outside(value.kind, length, page))
}

/// Calls `read` with the value of `key`.
pub fn get<R>(
    cache: &Cache,
    root: Option<PagePtr>,
    key: &[u8],
    read: impl FnMut(&[u8]) -> R,
) -> Result<Option<R>, StoreError> {
    find(cache, root, key, read, |kind, length, page, read| {
        value::with_outside(cache, Claimant::Reader, kind, length, page, read)
    })
}

/// Returns whether `key` exists, without reading a long value.
pub fn contains(cache: &Cache, root: Option<PagePtr>, key: &[u8]) -> Result<bool, StoreError> {
    Ok(find(cache, root, key, |_| (), |_, _, _, _| Ok(()))?.is_some())
}

/// Calls `read` with a value in its leaf, or `outside` with the reference to any other.
fn find<R, F: FnMut(&[u8]) -> R>(
    cache: &Cache,
    root: Option<PagePtr>,
    key: &[u8],
    mut read: F,
    outside: impl FnOnce(ValueKind, usize, PagePtr, F) -> Result<R, StoreError>,
) -> Result<Option<R>, StoreError> {
    let Some(mut pointer) = root else { return Ok(None) };
    let mut reading = cache.read()?;
    let mut depth = 0;
    while depth < MAX_DEPTH {
        let next = match reading.page(pointer)? {
            Some(bytes) => step(bytes, pointer, key, &mut read)?,
            None => {
                // The version is immutable, so the descent can resume here after the page-in.
                drop(reading);
                let loaded = cache.page_in(pointer, Claimant::Reader)?;
                reading = cache.read()?;
                match loaded {
                    PagedIn::Cached => continue,
                    PagedIn::Private(copy) => step(copy.bytes(), pointer, key, &mut read)?,
                }
            }
        };
        match next {
            Step::Child(child) => pointer = child,
            Step::Found(result) => return Ok(Some(result)),
            Step::Absent => return Ok(None),
            Step::Outside(kind, length, page) => {
                drop(reading);
                return outside(kind, length, page, read).map(Some);
            }
        }
        depth += 1;
    }
    Err(StoreError::Corrupt { block: pointer.block, what: "tree deeper than possible" })
}
