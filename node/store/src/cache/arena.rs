//! The frame arena, a single anonymous memory mapping. Other code refers to frames by number and
//! never handles raw addresses.
#![allow(unsafe_code)]

use std::io;
use std::ptr::NonNull;

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};

use crate::layout::BLOCK_BYTES;

/// Owns the mapping for the lifetime of the store.
pub struct Arena {
    base: NonNull<u8>,
    bytes: usize,
}

// SAFETY: the mapping is plain memory that this value owns until it is dropped. The contracts of
// `page` and `page_mut` govern all access and apply across threads.
unsafe impl Send for Arena {}
// SAFETY: as above; `&Arena` gives no access except through the unsafe functions below.
unsafe impl Sync for Arena {}

impl Arena {
    /// Maps `frames` zeroed frames. Memory becomes resident on first use, so an idle store is
    /// cheap.
    pub fn new(frames: u32) -> io::Result<Arena> {
        let bytes = frames as usize * BLOCK_BYTES;
        // SAFETY: a new private anonymous mapping at an address chosen by the kernel overlaps
        // nothing.
        let base = unsafe {
            mmap_anonymous(std::ptr::null_mut(), bytes, ProtFlags::READ | ProtFlags::WRITE, MapFlags::PRIVATE)?
        };
        // Huge pages make random access a quarter cheaper. It is harmless if the kernel refuses.
        // SAFETY: the range is the new mapping, and this advice does not change its content.
        let _ = unsafe { madvise(base, bytes, Advice::LinuxHugepage) };
        let base = NonNull::new(base.cast::<u8>()).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(Arena { base, bytes })
    }

    fn range(&self, frame: u32, order: u8) -> (usize, usize) {
        let start = frame as usize * BLOCK_BYTES;
        let length = BLOCK_BYTES << order;
        assert!(start + length <= self.bytes, "frame {frame} of order {order} is outside the arena");
        (start, length)
    }

    /// Returns the bytes of a page.
    ///
    /// # Safety
    /// No thread may write these frames while the returned slice is alive.
    pub unsafe fn page(&self, frame: u32, order: u8) -> &[u8] {
        let (start, length) = self.range(frame, order);
        // SAFETY: `range` checked the bounds, the kernel zeroed the memory, and the caller
        // guarantees that nobody writes it.
        unsafe { std::slice::from_raw_parts(self.base.as_ptr().add(start), length) }
    }

    /// Returns the bytes of a page for writing.
    ///
    /// # Safety
    /// No other reference to these frames may exist while the returned slice is alive.
    #[allow(clippy::mut_from_ref)] // The caller guarantees exclusive access to these frames.
    pub unsafe fn page_mut(&self, frame: u32, order: u8) -> &mut [u8] {
        let (start, length) = self.range(frame, order);
        // SAFETY: `range` checked the bounds, the memory is initialised, and the caller guarantees
        // exclusive access.
        unsafe { std::slice::from_raw_parts_mut(self.base.as_ptr().add(start), length) }
    }

    /// Returns the memory of a page to the system. The frames then read as zeros.
    ///
    /// # Safety
    /// No reference to these frames may exist.
    pub unsafe fn decommit(&self, frame: u32, order: u8) {
        let (start, length) = self.range(frame, order);
        // If the kernel refuses, the memory merely stays resident.
        // SAFETY: `range` checked the bounds, the range stays mapped, and nobody sees it change.
        // The kernel refuses an unaligned start, and `Cache::lend` passes whole system pages.
        let _ = unsafe { madvise(self.base.as_ptr().add(start).cast(), length, Advice::LinuxDontNeed) };
    }
}

impl Drop for Arena {
    fn drop(&mut self) {
        // SAFETY: the mapping was made by `new` with this length and no slice outlives `self`.
        let _ = unsafe { munmap(self.base.as_ptr().cast(), self.bytes) };
    }
}
