//! Reads pages from the file on a cache miss.

use std::sync::atomic::Ordering;

use super::desc::FrameState;
use super::owned::Owned;
use super::state::{Cache, Claimant};
use crate::aligned::AlignedBuffer;
use crate::error::StoreError;
use crate::layout::PagePtr;
use crate::page::{self, PageKind};

/// Initial frequency of an inner node, which will probably be needed again.
const INNER_FREQUENCY: u8 = 2;

/// The result of a page-in.
pub enum PagedIn {
    /// The page is cached, unless it has just been evicted again. Retry the lookup.
    Cached,
    /// The page bypassed the cache, and the caller gets a private copy.
    Private(AlignedBuffer),
}

impl Cache {
    /// Reads a page after a cache miss. The caller must not be inside an epoch, and must hold a
    /// version from which the page is reachable.
    pub fn page_in(&self, pointer: PagePtr, claimant: Claimant<'_>) -> Result<PagedIn, StoreError> {
        if !self.caches(pointer.order) {
            return self.read_private(pointer).map(PagedIn::Private);
        }
        {
            let mut inner = self.inner.lock();
            loop {
                self.file.usable()?;
                if self.table.find(pointer.block).is_some() {
                    return Ok(PagedIn::Cached);
                }
                if inner.paging_in.insert(pointer.block) {
                    break;
                }
                self.paged_in.wait(&mut inner);
            }
        }
        let result = self.page_in_exclusive(pointer, claimant);
        self.inner.lock().paging_in.remove(&pointer.block);
        self.paged_in.notify_all();
        result
    }

    fn page_in_exclusive(&self, pointer: PagePtr, claimant: Claimant<'_>) -> Result<PagedIn, StoreError> {
        let Some(mut owned) = self.allocate(pointer.order, claimant)? else {
            return self.read_private(pointer).map(PagedIn::Private);
        };
        if let Err(error) = self.fill(&mut owned, pointer) {
            self.free_unmapped(owned);
            return Err(error);
        }
        let inner_node = page::kind(self.bytes(&owned)) == Some(PageKind::Inner);
        let _inner = self.inner.lock();
        let desc = self.desc(owned.frame());
        desc.assign(pointer, self.published());
        if inner_node {
            self.frequency(owned.frame()).set(INNER_FREQUENCY);
        } else {
            self.frequency(owned.frame()).set_fresh();
        }
        desc.set_state(FrameState::Clean);
        self.table.insert(pointer.block, owned.frame());
        Ok(PagedIn::Cached)
    }

    /// Reads a page into owned frames and verifies it.
    pub fn fill(&self, owned: &mut Owned, pointer: PagePtr) -> Result<(), StoreError> {
        let bytes = self.bytes_mut(owned);
        self.file.read(pointer.offset(), bytes)?;
        self.counters.page_ins.fetch_add(1, Ordering::Relaxed);
        page::verify(bytes, pointer).inspect_err(|error| self.file.record_damage(error))
    }

    /// Returns a copy of the page if the cache holds a newer state than the file. A clean page
    /// does not count as accessed, or a scrub would make all pages look warm.
    pub fn copy_if_dirty(&self, pointer: PagePtr) -> Result<Option<Vec<u8>>, StoreError> {
        let is_dirty = || {
            let _inner = self.inner.lock();
            self.table.find(pointer.block).is_some_and(|frame| self.desc(frame).state() != FrameState::Clean)
        };
        while is_dirty() {
            if let Some(bytes) = self.read()?.page(pointer)? {
                return Ok(Some(bytes.to_vec()));
            }
        }
        Ok(None)
    }

    /// Returns whether a page is cached at `block`, checking under the lock. A lock-free lookup
    /// can miss during a concurrent removal, so callers must check this before they read the file.
    pub fn contains(&self, block: u64) -> bool {
        let _inner = self.inner.lock();
        self.table.find(block).is_some()
    }

    /// Reads a page into a heap buffer, bypassing the cache, and verifies it.
    pub fn read_private(&self, pointer: PagePtr) -> Result<AlignedBuffer, StoreError> {
        let mut copy = AlignedBuffer::with_capacity(pointer.bytes());
        self.file.read(pointer.offset(), copy.grow(pointer.bytes()))?;
        self.counters.page_ins.fetch_add(1, Ordering::Relaxed);
        self.counters.private_reads.fetch_add(1, Ordering::Relaxed);
        page::verify(copy.bytes(), pointer).inspect_err(|error| self.file.record_damage(error))?;
        Ok(copy)
    }
}
