//! Copies, creates and frees pages for the open transaction.

use std::sync::Arc;

use super::cells::Cells;
use super::read::with_page;
use crate::cache::{Cache, Claimant, Owned, PagedIn};
use crate::error::StoreError;
use crate::layout::PagePtr;
use crate::page::{self, PageKind};
use crate::shared::Shared;

/// Initial frequency of a page that the writer creates, and will probably use again.
const WRITTEN_FREQUENCY: u8 = 1;

/// The page bookkeeping of the open transaction.
pub struct TxnPages {
    shared: Arc<Shared>,
    generation: u64,
    /// Published pages that are unreachable from the next version.
    freed: Vec<PagePtr>,
    /// The first frame of each page that the current operation uses. These must not be spilled.
    pinned: Vec<u32>,
    /// One past the highest block allocated so far.
    end: u64,
    /// A scratch buffer for rebuilding nodes.
    spare_cells: Cells,
    /// The leaf of the latest insert, with its tree. This transaction has created it.
    last_leaf: Option<(u32, PagePtr)>,
}

impl TxnPages {
    pub fn new(shared: Arc<Shared>, generation: u64) -> TxnPages {
        TxnPages {
            shared,
            generation,
            freed: Vec::new(),
            pinned: Vec::new(),
            end: 0,
            spare_cells: Cells::default(),
            last_leaf: None,
        }
    }

    /// Remembers a writable leaf of `tree` for [`TxnPages::last_leaf`].
    pub fn set_last_leaf(&mut self, tree: u32, leaf: PagePtr) {
        self.last_leaf = Some((tree, leaf));
    }

    /// Returns the leaf of the latest insert, if it still belongs to `tree` and is cached. It is
    /// not pinned, so the caller must not allocate pages while it uses it.
    pub fn last_leaf(&self, tree: u32) -> Option<Owned> {
        let (_, leaf) = self.last_leaf.filter(|(own, _)| *own == tree)?;
        self.cache().own_unpublished(leaf)
    }

    pub fn generation(&self) -> u64 {
        self.generation
    }

    pub fn spare_cells(&mut self) -> &mut Cells {
        &mut self.spare_cells
    }

    pub fn cache(&self) -> &Cache {
        &self.shared.cache
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    pub fn freed(&self) -> &[PagePtr] {
        &self.freed
    }

    /// Ends an operation, which allows its pages to be spilled.
    pub fn unpin_all(&mut self) {
        self.pinned.clear();
    }

    fn frames(&self, order: u8) -> Result<Owned, StoreError> {
        self.cache().allocate(order, Claimant::Writer(&self.pinned))?.ok_or(StoreError::NoFrames)
    }

    /// Returns a pinned, writable page: the page itself if this transaction created it, otherwise
    /// a copy.
    pub fn writable(&mut self, pointer: PagePtr) -> Result<(PagePtr, Owned), StoreError> {
        if pointer.generation == self.generation {
            loop {
                if let Some(owned) = self.cache().own_unpublished(pointer) {
                    self.pinned.push(owned.frame());
                    return Ok((pointer, owned));
                }
                if let PagedIn::Private(_) = self.cache().page_in(pointer, Claimant::Writer(&self.pinned))? {
                    return Err(StoreError::NoFrames);
                }
            }
        }
        let mut owned = self.frames(pointer.order)?;
        if let Err(error) = self.copy_into(pointer, &mut owned) {
            self.cache().free_unmapped(owned);
            return Err(error);
        }
        let (copy, owned) = self.place(pointer.order, owned, page::restamp)?;
        self.cache().supersede(pointer, &owned);
        self.freed.push(pointer);
        Ok((copy, owned))
    }

    fn copy_into(&self, pointer: PagePtr, owned: &mut Owned) -> Result<(), StoreError> {
        let cache = self.cache();
        loop {
            let reading = cache.read()?;
            if let Some(bytes) = reading.page(pointer)? {
                cache.bytes_mut(owned).copy_from_slice(bytes);
                return Ok(());
            }
            drop(reading);
            // The lookup may have been a false miss. The file could then hold a stale page that
            // still passes verification.
            if !cache.contains(pointer.block) {
                break;
            }
        }
        // Read straight into the copy. The original is about to be superseded, so do not cache it.
        cache.fill(owned, pointer)
    }

    /// Allocates blocks for `owned`, lets `prepare` write the header, and maps and pins the page.
    fn place(
        &mut self,
        order: u8,
        mut owned: Owned,
        prepare: impl FnOnce(&mut [u8], PagePtr),
    ) -> Result<(PagePtr, Owned), StoreError> {
        let block = match self.shared.space.lock().allocate(order) {
            Ok(block) => block,
            Err(error) => {
                self.cache().free_unmapped(owned);
                return Err(error);
            }
        };
        let pointer = self.allocated(block, order);
        prepare(self.cache().bytes_mut(&mut owned), pointer);
        self.cache().map_dirty(&owned, pointer, WRITTEN_FREQUENCY);
        self.pinned.push(owned.frame());
        Ok((pointer, owned))
    }

    /// Creates a zeroed, stamped and pinned page.
    pub fn create(&mut self, order: u8, kind: PageKind, tree: u32) -> Result<(PagePtr, Owned), StoreError> {
        let owned = self.frames(order)?;
        self.place(order, owned, |bytes, pointer| {
            // The previous content of the frames must not leak into the file.
            bytes.fill(0);
            page::stamp(bytes, pointer, kind, tree);
        })
    }

    /// Allocates blocks for a page that bypasses the cache.
    pub fn extent(&mut self, order: u8) -> Result<PagePtr, StoreError> {
        let block = self.shared.space.lock().allocate(order)?;
        Ok(self.allocated(block, order))
    }

    fn allocated(&mut self, block: u64, order: u8) -> PagePtr {
        self.end = self.end.max(block + (1 << order));
        PagePtr { block, order, generation: self.generation }
    }

    /// Returns one past the highest block that this transaction has allocated.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Frees a page: at once if this transaction created it, otherwise after the commit.
    pub fn free(&mut self, pointer: PagePtr) {
        self.last_leaf.take_if(|(_, leaf)| *leaf == pointer);
        if pointer.generation == self.generation {
            self.shared.space.lock().free_uncommitted(pointer.block, pointer.order);
        } else {
            self.freed.push(pointer);
        }
    }

    /// Calls `visit` with a page, as [`with_page`] does.
    pub fn read<R>(
        &self,
        pointer: PagePtr,
        visit: impl FnOnce(&[u8]) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        with_page(self.cache(), pointer, visit)
    }
}
