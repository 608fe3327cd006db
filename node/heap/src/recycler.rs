//! Keeps the large blocks that were freed last, and hands them out again.
//!
//! The source sees only [`padded`] layouts. A block can therefore serve any request of its size
//! class, and always returns to the source with the layout that it came with.

#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout};
use std::ops::RangeInclusive;
use std::ptr;
use std::sync::{Mutex, PoisonError};

/// jemalloc usually reuses smaller blocks itself. A larger one would displace too many others.
pub const RECYCLED_BYTES: RangeInclusive<usize> = 128 << 10..=8 << 20;
/// Enough for the buffers of several requests, and few enough for a linear search.
pub const SPARES_MAX: usize = 32;

#[inline(always)]
fn is_recycled(bytes: usize) -> bool {
    RECYCLED_BYTES.contains(&bytes)
}

/// Rounds a recycled size up to one of four classes per doubling. jemalloc has the same classes,
/// so the padding is free.
#[inline(always)]
fn padded(layout: Layout) -> Layout {
    if !is_recycled(layout.size()) {
        return layout;
    }
    let bytes = layout.size().next_multiple_of(1 << (layout.size().ilog2() - 2));
    Layout::from_size_align(bytes, layout.align()).unwrap_or(layout)
}

/// An unused block of the source.
struct Spare {
    start: *mut u8,
    layout: Layout,
}

// SAFETY: nothing else refers to the block, and any thread may use or free it.
unsafe impl Send for Spare {}

struct Spares {
    /// The oldest block comes first, and the empty slots last.
    slots: [Option<Spare>; SPARES_MAX],
    count: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Spares {
    fn remove(&mut self, at: usize) -> Option<Spare> {
        let spare = self.slots[at].take()?;
        self.slots[at..self.count].rotate_left(1);
        self.count -= 1;
        self.bytes -= spare.layout.size();
        Some(spare)
    }

    fn push(&mut self, spare: Spare) {
        self.bytes += spare.layout.size();
        self.slots[self.count] = Some(spare);
        self.count += 1;
    }
}

/// An allocator with a cache in front of `A`.
pub struct Recycler<A> {
    source: A,
    /// A thread that finds this locked goes to the source, because the holder may have a low
    /// priority. On Linux, the mutex itself allocates nothing.
    spares: Mutex<Spares>,
}

impl<A: GlobalAlloc> Recycler<A> {
    pub const fn new(source: A) -> Recycler<A> {
        let spares = Spares { slots: [const { None }; SPARES_MAX], count: 0, bytes: 0, bytes_max: 0 };
        Recycler { source, spares: Mutex::new(spares) }
    }

    pub fn set_spare_bytes(&self, bytes: usize) {
        let mut spares = self.spares.lock().unwrap_or_else(PoisonError::into_inner);
        spares.bytes_max = bytes;
        self.trim(&mut spares, SPARES_MAX, bytes);
    }

    /// Frees the oldest blocks until the others are within both limits.
    fn trim(&self, spares: &mut Spares, count_max: usize, bytes_max: usize) {
        while (spares.count > count_max || spares.bytes > bytes_max)
            && let Some(oldest) = spares.remove(0)
        {
            // SAFETY: the block is unused, and came from the source with this layout.
            unsafe { self.source.dealloc(oldest.start, oldest.layout) };
        }
    }

    /// Takes the newest block that fits, which is the most likely to be in the processor's cache.
    fn take(&self, layout: Layout) -> Option<*mut u8> {
        let (mut spares, wanted) = (self.spares.try_lock().ok()?, padded(layout));
        let at = spares.slots.iter().rposition(|slot| slot.as_ref().is_some_and(|own| own.layout == wanted))?;
        spares.remove(at).map(|spare| spare.start)
    }

    /// # Safety
    /// See [`GlobalAlloc::alloc`].
    #[cold]
    unsafe fn alloc_large(&self, layout: Layout) -> *mut u8 {
        // SAFETY: padding cannot make the size zero.
        self.take(layout).unwrap_or_else(|| unsafe { self.source.alloc(padded(layout)) })
    }

    /// # Safety
    /// See [`GlobalAlloc::dealloc`].
    #[cold]
    unsafe fn dealloc_large(&self, start: *mut u8, layout: Layout) {
        let layout = padded(layout);
        if let Ok(mut spares) = self.spares.try_lock()
            && let Some(others_bytes) = spares.bytes_max.checked_sub(layout.size())
        {
            self.trim(&mut spares, SPARES_MAX - 1, others_bytes);
            spares.push(Spare { start, layout });
        } else {
            // SAFETY: the caller gives up the block, which came from the source with this layout.
            unsafe { self.source.dealloc(start, layout) };
        }
    }

    /// # Safety
    /// See [`GlobalAlloc::realloc`].
    #[cold]
    unsafe fn realloc_large(&self, start: *mut u8, old: Layout, bytes: usize) -> *mut u8 {
        let Ok(new) = Layout::from_size_align(bytes, old.align()) else { return ptr::null_mut() };
        if padded(new) == padded(old) {
            return start;
        }
        let moved = if bytes < *RECYCLED_BYTES.start() {
            // Shrinking in place would release the pages that the next request needs.
            // SAFETY: the caller guarantees that the new size is not zero.
            unsafe { self.source.alloc(new) }
        } else if let Some(spare) = self.take(new) {
            spare
        } else {
            // SAFETY: the source knows the block by its padded layout, and the new one is valid.
            return unsafe { self.source.realloc(start, padded(old), padded(new).size()) };
        };
        if !moved.is_null() {
            // SAFETY: the blocks are distinct and long enough. The caller gives up the old one.
            unsafe {
                ptr::copy_nonoverlapping(start, moved, old.size().min(bytes));
                self.dealloc(start, old);
            }
        }
        moved
    }
}

// SAFETY: every block has the requested alignment and at least the requested size. It belongs to
// either one caller or one slot. No method allocates through the global allocator, or panics.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Recycler<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: both callees have the caller's contract.
        unsafe { if is_recycled(layout.size()) { self.alloc_large(layout) } else { self.source.alloc(layout) } }
    }

    /// Takes no spare block, because fresh pages are zero and cost nothing until they are used.
    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: padding cannot make the size zero.
        unsafe { self.source.alloc_zeroed(padded(layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        // SAFETY: both callees have the caller's contract, and only recycled sizes are padded.
        unsafe {
            match is_recycled(layout.size()) {
                true => self.dealloc_large(start, layout),
                false => self.source.dealloc(start, layout),
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, start: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: as in `dealloc`.
        unsafe {
            match is_recycled(layout.size()) || is_recycled(bytes) {
                true => self.realloc_large(start, layout, bytes),
                false => self.source.realloc(start, layout, bytes),
            }
        }
    }
}
