//! The state of the cache and the transitions between frame states.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::{Condvar, Mutex};

use super::ageing::Ageing;
use super::arena::Arena;
use super::counts::{CacheCounts, Counters};
use super::desc::{FrameDesc, FrameState, Frequency};
use super::epoch::Epochs;
use super::owned::Owned;
use super::table::{MAX_FRAMES, Table};
use super::wakeup::Wakeup;
use crate::aligned::AlignedBuffer;
use crate::alloc::{Allocator, AllocatorKind, AllocatorStats};
use crate::error::StoreError;
use crate::layout::{MAX_ORDER, PagePtr};
use crate::page::{self, PageKind};
use crate::store_file::StoreFile;

/// Pages larger than 1/n of the arena are never cached, so that even a small arena has several
/// windows to choose from.
const LARGEST_CACHED_SHARE: u32 = 8;

/// Retired pages are reclaimed in batches of this size. It is small enough for their frames to be
/// reused while they are still in the CPU caches.
const RECLAIM_PAGES: usize = 32;

/// An unmapped page whose frames may still be in use by readers.
pub(super) struct Retired {
    frame: u32,
    order: u8,
    tag: u64,
}

/// The state that the cache lock protects.
pub(super) struct Inner {
    pub(super) allocator: Box<dyn Allocator>,
    pub(super) retired: Vec<Retired>,
    /// The length of `retired` that triggers the next reclaim.
    reclaim_at: usize,
    /// Total number of frames in `retired`.
    pub(super) retired_frames: u32,
    /// Blocks with a page-in in flight. Only one thread reads each block.
    pub(super) paging_in: HashSet<u64>,
    /// The frame that the clock hand points to.
    pub(super) hand: u32,
    pub(super) ageing: Ageing,
    /// Write-outs in flight, by ticket.
    pub(super) writing: Vec<u64>,
    pub(super) next_ticket: u64,
    /// Frames of dirty pages, and of pages being written.
    pub(super) dirty_frames: u32,
}

/// The cache of one store.
pub struct Cache {
    pub(super) arena: Arena,
    pub(super) epochs: Epochs,
    pub(super) table: Table,
    /// Indexed by frame number. Longer than `frame_count` if the allocator's numbering is sparse.
    pub(super) frames: Box<[FrameDesc]>,
    /// The capacity in frames.
    pub(super) frame_count: u32,
    pub(super) frequencies: Box<[Frequency]>,
    pub(super) inner: Mutex<Inner>,
    /// Signalled when a page-in ends.
    pub(super) paged_in: Condvar,
    /// Signalled when a write-out ends.
    pub(super) written: Condvar,
    pub(super) file: Arc<StoreFile>,
    /// The buffer of the last write-out, kept until the next checkpoint. Faulting in fresh memory
    /// costs more than copying the pages into it.
    pub(super) staging: Mutex<Option<AlignedBuffer>>,
    /// Generation of the newest published version. Newer pages belong to the writer.
    published: AtomicU64,
    /// The number of runs that [`Cache::lend`] has handed out.
    pub(super) lent: AtomicU32,
    pub(super) counters: Counters,
    /// Wakes the trickle thread.
    pub(super) wakeup: Wakeup,
}

/// The kind of caller that needs frames. It determines which pages may be evicted.
#[derive(Clone, Copy)]
pub enum Claimant<'a> {
    /// A reader. It must not write out unpublished pages.
    Reader,
    /// A reader that is unlikely to need the page again. It evicts only pages that are already
    /// cold and ages none.
    Scan,
    /// The writer. It may spill its own pages, except the pinned ones (listed by first frame).
    Writer(&'a [u32]),
}

impl Cache {
    pub fn new(arena_bytes: usize, kind: AllocatorKind, file: Arc<StoreFile>) -> Result<Cache, StoreError> {
        let frames = u32::try_from(arena_bytes / crate::layout::BLOCK_BYTES)
            .ok()
            .filter(|frames| *frames <= MAX_FRAMES)
            .ok_or(StoreError::Options("the arena is larger than this build can address"))?;
        let frame_count = frames;
        let allocator = kind.build(frames);
        let frames = allocator.span();
        if frames > MAX_FRAMES {
            return Err(StoreError::Options("the allocator numbers more frames than this build can address"));
        }
        let arena = Arena::new(frames).map_err(|source| StoreError::Io { what: "map the arena", source })?;
        Ok(Cache {
            arena,
            frame_count,
            epochs: Epochs::new(),
            table: Table::new(frames),
            frames: (0..frames).map(|_| FrameDesc::default()).collect(),
            frequencies: (0..frames).map(|_| Frequency::default()).collect(),
            inner: Mutex::new(Inner {
                allocator,
                retired: Vec::new(),
                reclaim_at: RECLAIM_PAGES,
                retired_frames: 0,
                paging_in: HashSet::new(),
                hand: 0,
                ageing: Ageing::default(),
                writing: Vec::new(),
                next_ticket: 0,
                dirty_frames: 0,
            }),
            paged_in: Condvar::new(),
            written: Condvar::new(),
            file,
            staging: Mutex::default(),
            published: AtomicU64::new(0),
            lent: AtomicU32::new(0),
            counters: Counters::default(),
            wakeup: Wakeup::default(),
        })
    }

    /// Returns whether pages of this order are small enough to be cached.
    pub fn caches(&self, order: u8) -> bool {
        order <= MAX_ORDER && (1u32 << order) <= (self.frame_count / LARGEST_CACHED_SHARE).max(4)
    }

    /// Marks all pages up to `generation` as published. Commit calls this under the space lock,
    /// after its last change to those pages.
    pub fn publish(&self, generation: u64) {
        let _ordered = self.inner.lock();
        self.published.store(generation, Ordering::Release);
    }

    pub(super) fn published(&self) -> u64 {
        self.published.load(Ordering::Acquire)
    }

    fn is_unpublished(&self, pointer: PagePtr) -> bool {
        pointer.generation > self.published()
    }

    pub(super) fn desc(&self, frame: u32) -> &FrameDesc {
        &self.frames[frame as usize]
    }

    pub(super) fn frequency(&self, frame: u32) -> &Frequency {
        &self.frequencies[frame as usize]
    }

    /// Marks newly allocated frames as one taken page.
    pub(super) fn take(&self, frame: u32, order: u8) {
        self.desc(frame).set_order(order);
        self.desc(frame).set_state(FrameState::Taken);
        for interior in frame + 1..frame + (1 << order) {
            self.desc(interior).set_interior(frame);
        }
    }

    /// Returns frames to the allocator.
    pub(super) fn release(&self, inner: &mut Inner, frame: u32, order: u8) {
        for part in frame..frame + (1 << order) {
            self.desc(part).set_state(FrameState::Free);
        }
        inner.allocator.free(frame, order);
    }

    /// Unmaps a clean or dirty page. Its frames are reclaimed once all current readers have left.
    fn retire(&self, inner: &mut Inner, frame: u32) {
        let desc = self.desc(frame);
        let pointer = desc.pointer();
        if desc.state() == FrameState::Dirty {
            inner.dirty_frames -= 1 << pointer.order;
        }
        self.table.remove(pointer.block);
        desc.set_state(FrameState::Retired);
        let tag = self.epochs.retire();
        inner.retired_frames += 1 << pointer.order;
        inner.retired.push(Retired { frame, order: pointer.order, tag });
        if inner.retired.len() >= inner.reclaim_at {
            self.reclaim(inner);
            // Back off while readers hold many pages, to avoid scanning the list on every call.
            inner.reclaim_at = (inner.retired.len() * 2).max(RECLAIM_PAGES);
        }
    }

    pub(super) fn evict(&self, inner: &mut Inner, frame: u32) {
        self.counters.evictions.fetch_add(1, Ordering::Relaxed);
        self.retire(inner, frame);
    }

    /// Returns whether `claimant` may write out and evict this dirty page.
    pub(super) fn may_write(&self, frame: u32, claimant: Claimant<'_>) -> bool {
        if !self.is_unpublished(self.desc(frame).pointer()) {
            return true;
        }
        match claimant {
            Claimant::Reader | Claimant::Scan => false,
            Claimant::Writer(pinned) => !pinned.contains(&frame),
        }
    }

    /// Frees the retired frames whose readers have left. Returns whether there were any.
    pub(super) fn reclaim(&self, inner: &mut Inner) -> bool {
        let before = inner.retired.len();
        if before == 0 {
            return false;
        }
        let oldest = self.epochs.oldest();
        let mut kept = 0;
        for at in 0..before {
            let Retired { frame, order, tag } = inner.retired[at];
            if tag < oldest {
                inner.retired_frames -= 1 << order;
                self.release(inner, frame, order);
            } else {
                inner.retired.swap(kept, at);
                kept += 1;
            }
        }
        inner.retired.truncate(kept);
        kept < before
    }

    /// Maps owned frames as a dirty, unpublished page of the writer.
    pub fn map_dirty(&self, owned: &Owned, pointer: PagePtr, frequency: u8) {
        let mut inner = self.inner.lock();
        let desc = self.desc(owned.frame());
        desc.assign(pointer, self.published());
        self.frequency(owned.frame()).set(frequency);
        desc.set_state(FrameState::Dirty);
        inner.dirty_frames += 1 << pointer.order;
        self.table.insert(pointer.block, owned.frame());
    }

    /// Gives the writer access to one of its own pages, if it is cached. A page that was spilled
    /// becomes dirty again.
    pub fn own_unpublished(&self, pointer: PagePtr) -> Option<Owned> {
        // A dirty page needs no lock here, because only the calling writer could evict it.
        let frame = self.table.find(pointer.block)?;
        let desc = self.desc(frame);
        if desc.state() != FrameState::Dirty {
            let mut inner = self.inner.lock();
            // A clean page may have been evicted between the lookup and taking the lock.
            if self.table.find(pointer.block) != Some(frame) || desc.state() != FrameState::Clean {
                return None;
            }
            desc.set_state(FrameState::Dirty);
            inner.dirty_frames += 1 << pointer.order;
        }
        assert!(desc.pointer() == pointer, "block {} holds another page than the transaction's", pointer.block);
        let owned = Owned::new(frame, pointer.order);
        if page::kind(self.bytes(&owned)) == Some(PageKind::Inner) {
            self.frequency(frame).touch();
        } else {
            // Sorted changes reach a leaf in one burst, which must count as a single access.
            self.frequency(frame).set(desc.inherited_frequency());
        }
        Some(owned)
    }

    /// Moves the frequency of a page to the writer's `copy` of it. Readers that still use the
    /// original warm it again. A race with eviction can at worst take another page's frequency.
    pub fn supersede(&self, original: PagePtr, copy: &Owned) {
        let inherited = self.table.find(original.block).map_or(0, |frame| {
            let frequency = self.frequency(frame).take();
            // The transaction has probably read the page only to change it.
            if self.desc(frame).has_arrived_since(self.published()) { 0 } else { frequency }
        });
        self.desc(copy.frame()).set_inherited_frequency(inherited);
        self.frequency(copy.frame()).set(inherited);
    }

    /// Drops the cached page of a block that is about to be freed. Returns false if a write is in
    /// flight, in which case the caller must retry later.
    pub fn discard(&self, block: u64) -> bool {
        let mut inner = self.inner.lock();
        let Some(frame) = self.table.find(block) else { return true };
        if self.desc(frame).state() == FrameState::Writing {
            return false;
        }
        self.retire(&mut inner, frame);
        true
    }

    /// Frees frames that were never mapped.
    pub fn free_unmapped(&self, owned: Owned) {
        let mut inner = self.inner.lock();
        self.release(&mut inner, owned.frame(), owned.order());
    }

    pub fn dirty_frames(&self) -> u64 {
        u64::from(self.inner.lock().dirty_frames)
    }

    pub fn free_frames(&self) -> u64 {
        u64::from(self.inner.lock().allocator.free_frames())
    }

    pub fn frame_count(&self) -> u64 {
        u64::from(self.frame_count)
    }

    pub fn arena_bytes(&self) -> usize {
        self.frame_count as usize * crate::layout::BLOCK_BYTES
    }

    /// Returns the current statistics. This scans all descriptors.
    pub fn counts(&self) -> CacheCounts {
        let mut counts = CacheCounts { frames: self.frame_count(), ..CacheCounts::default() };
        for desc in &self.frames {
            let frames = 1u64 << desc.pointer().order;
            match desc.state() {
                FrameState::Free | FrameState::Interior => {}
                FrameState::Taken => counts.taken += frames,
                FrameState::Clean => counts.clean += frames,
                FrameState::Dirty | FrameState::Writing => counts.dirty += frames,
                FrameState::Retired => counts.retired += frames,
            }
        }
        counts.allocator = AllocatorStats::of(&*self.inner.lock().allocator);
        counts.free = u64::from(counts.allocator.free_frames);
        counts.hits = self.epochs.hits();
        counts.page_ins = self.counters.page_ins.load(Ordering::Relaxed);
        counts.write_backs = self.counters.write_backs.load(Ordering::Relaxed);
        counts.evictions = self.counters.evictions.load(Ordering::Relaxed);
        counts.window_evictions = self.counters.window_evictions.load(Ordering::Relaxed);
        counts.private_reads = self.counters.private_reads.load(Ordering::Relaxed);
        counts.trickled = self.counters.trickled.load(Ordering::Relaxed);
        counts.stall_ns = self.counters.stall_ns.load(Ordering::Relaxed);
        counts
    }
}
