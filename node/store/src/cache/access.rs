//! The only code that accesses the bytes of frames.
//!
//! Its soundness rests on two rules: published pages never change, and unpublished pages and taken
//! frames belong to a single thread.
#![allow(unsafe_code)]

use std::sync::atomic::Ordering;

use super::epoch::EpochGuard;
use super::owned::Owned;
use super::state::{Cache, Claimant};
use crate::error::StoreError;
use crate::layout::{MAX_ORDER, PagePtr};
use crate::page;

/// Loans leave the cache eight of the largest pages, so that the writer always finds a window.
const KEPT_FRAMES: u32 = 8 << MAX_ORDER;
/// Loans also leave it 1/n of its frames, for the pages that other requests need.
const KEPT_SHARE: u32 = 5;

/// Keeps a reader inside an epoch. The pages that it returns cannot outlive it.
pub struct ReadGuard<'a> {
    cache: &'a Cache,
    inside: EpochGuard<'a>,
}

impl Cache {
    /// Enters an epoch.
    pub fn read(&self) -> Result<ReadGuard<'_>, StoreError> {
        Ok(ReadGuard { cache: self, inside: self.epochs.enter()? })
    }

    /// Returns the bytes of owned frames.
    pub fn bytes<'a>(&'a self, owned: &'a Owned) -> &'a [u8] {
        // SAFETY: only the token's holder writes these frames, and the token stays borrowed for
        // the lifetime of the slice.
        unsafe { self.arena.page(owned.frame(), owned.order()) }
    }

    /// Returns the bytes of owned frames for writing.
    pub fn bytes_mut<'a>(&'a self, owned: &'a mut Owned) -> &'a mut [u8] {
        // SAFETY: the token is unique and mutably borrowed. No reader can reach the frames,
        // because they are unmapped or hold an unpublished page. No published page points to such
        // a page, and the transaction cannot read it meanwhile, since its mutating methods take
        // `&mut self`. Only the writer itself writes unpublished pages out.
        unsafe { self.arena.page_mut(owned.frame(), owned.order()) }
    }

    /// Takes 1 MiB out of the cache and returns its memory to the system. Returns `None` if the
    /// cache cannot spare it. The caller must not be inside an epoch.
    pub fn lend(&self) -> Option<Owned> {
        let spare = self.frame_count.saturating_sub(KEPT_FRAMES.max(self.frame_count / KEPT_SHARE)) >> MAX_ORDER;
        self.lent.try_update(Ordering::Relaxed, Ordering::Relaxed, |lent| (lent < spare).then_some(lent + 1)).ok()?;
        // An I/O error poisons the store, so the next read or write reports it.
        let Ok(Some(owned)) = self.allocate(MAX_ORDER, Claimant::Reader) else {
            self.lent.fetch_sub(1, Ordering::Relaxed);
            return None;
        };
        // SAFETY: the frames are unmapped, and their new token has handed out no reference.
        unsafe { self.arena.decommit(owned.frame(), owned.order()) };
        Some(owned)
    }

    /// Takes back what [`Cache::lend`] has returned.
    pub fn take_back(&self, owned: Owned) {
        self.free_unmapped(owned);
        self.lent.fetch_sub(1, Ordering::Relaxed);
    }

    /// Copies a page to `out`, which must have the same length. The caller must own the page or
    /// have put it into the `Writing` state.
    pub(super) fn copy_for_write(&self, frame: u32, order: u8, out: &mut [u8]) {
        // SAFETY: a page is `Writing` only if it is published, hence immutable, or if this thread
        // is the writer, which alone could change it. A page in that state is never unmapped, so
        // the frames keep their content.
        out.copy_from_slice(unsafe { self.arena.page(frame, order) });
    }
}

impl ReadGuard<'_> {
    /// Returns the page if it is cached. If the cache holds a different page at that block, the
    /// pointer is corrupt and the call fails.
    pub fn page(&self, pointer: PagePtr) -> Result<Option<&[u8]>, StoreError> {
        let Some(frame) = self.cache.table.find(pointer.block) else {
            return Ok(None);
        };
        // SAFETY: as below. A mapped page of any order has at least this one frame.
        let head = unsafe { self.cache.arena.page(frame, 0) };
        // Check the header, which the caller reads next anyway. Checking the descriptor would cost
        // another CPU cache miss.
        if !page::matches(head, pointer) {
            return Err(StoreError::Corrupt { block: pointer.block, what: "pointer to a page of another generation" });
        }
        self.cache.frequencies[frame as usize].touch();
        self.inside.count_hit();
        // SAFETY: the frame was found mapped inside this epoch, so it is not reused until the
        // epoch is left, and the slice cannot outlive `self`. The page is either published and
        // immutable, or it belongs to the transaction, whose shared borrow prevents changes.
        Ok(Some(unsafe { self.cache.arena.page(frame, pointer.order) }))
    }
}
