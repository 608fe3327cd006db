//! Per-frame metadata, kept in arrays outside the arena.

use crate::layout::PagePtr;
use crate::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering};

/// The state of a frame. It changes only under the cache lock, but may be read without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum FrameState {
    /// Available from the allocator.
    Free = 0,
    /// Allocated but not mapped: being paged in, being built, or claimed for a window.
    Taken = 1,
    /// Mapped and identical to the file.
    Clean = 2,
    /// Mapped and newer than the file.
    Dirty = 3,
    /// Mapped, with a write in flight.
    Writing = 4,
    /// Unmapped, waiting for readers to leave.
    Retired = 5,
    /// Not the first frame of its page.
    Interior = 6,
}

const STATES: [FrameState; 7] = [
    FrameState::Free,
    FrameState::Taken,
    FrameState::Clean,
    FrameState::Dirty,
    FrameState::Writing,
    FrameState::Retired,
    FrameState::Interior,
];

/// Marks a page that has not been accessed since it was paged in.
const FRESH: u8 = 0x80;
/// The frequency is a saturating two-bit counter.
const MAX_FREQUENCY: u8 = 3;

/// The descriptor of a frame. That of a page's first frame describes the whole page.
#[derive(Default)]
pub struct FrameDesc {
    block: AtomicU64,
    generation: AtomicU64,
    head: AtomicU32,
    state: AtomicU8,
    order: AtomicU8,
    inherited_frequency: AtomicU8,
    /// The low byte of the generation that was published when the page entered the cache.
    arrival: AtomicU8,
}

impl FrameDesc {
    pub fn state(&self) -> FrameState {
        STATES[self.state.load(Ordering::Acquire) as usize]
    }

    /// Sets the state. The caller must hold the cache lock.
    pub fn set_state(&self, state: FrameState) {
        self.state.store(state as u8, Ordering::Release);
    }

    /// Makes this frame part of the page that starts at `head`.
    pub fn set_interior(&self, head: u32) {
        self.head.store(head, Ordering::Relaxed);
        self.set_state(FrameState::Interior);
    }

    /// Returns the first frame of the page that this interior frame belongs to.
    pub fn head(&self) -> u32 {
        self.head.load(Ordering::Relaxed)
    }

    /// Records which page the frames hold, and which generation is `published` at that time.
    pub fn assign(&self, pointer: PagePtr, published: u64) {
        self.block.store(pointer.block, Ordering::Relaxed);
        self.generation.store(pointer.generation, Ordering::Relaxed);
        self.order.store(pointer.order, Ordering::Relaxed);
        self.set_inherited_frequency(0);
        self.arrival.store(published as u8, Ordering::Relaxed);
    }

    /// Returns whether the page entered the cache after the latest commit, which has `published`
    /// that generation. Errs for one older page in 256, so it is only a hint.
    pub fn has_arrived_since(&self, published: u64) -> bool {
        self.arrival.load(Ordering::Relaxed) == published as u8
    }

    /// Returns the frequency of the page that the writer has copied into this frame. It is 0 if
    /// the frame holds no such copy.
    pub fn inherited_frequency(&self) -> u8 {
        self.inherited_frequency.load(Ordering::Relaxed)
    }

    pub fn set_inherited_frequency(&self, frequency: u8) {
        self.inherited_frequency.store(frequency, Ordering::Relaxed);
    }

    /// Sets the order of a page that is taken but not yet assigned.
    pub fn set_order(&self, order: u8) {
        self.order.store(order, Ordering::Relaxed);
    }

    pub fn pointer(&self) -> PagePtr {
        PagePtr {
            block: self.block.load(Ordering::Relaxed),
            order: self.order.load(Ordering::Relaxed),
            generation: self.generation.load(Ordering::Relaxed),
        }
    }
}

/// Counts recent accesses to a page. The counters form a dense array separate from the
/// descriptors, so that counting an access rarely causes a CPU cache miss.
#[derive(Default)]
pub struct Frequency(AtomicU8);

impl Frequency {
    /// Marks the page as just paged in. The access that caused the page-in will leave it cold.
    pub fn set_fresh(&self) {
        self.0.store(FRESH, Ordering::Relaxed);
    }

    pub fn set(&self, frequency: u8) {
        self.0.store(frequency, Ordering::Relaxed);
    }

    /// Makes the page cold, and returns the frequency that it had. A fresh page had none.
    pub fn take(&self) -> u8 {
        match self.0.swap(0, Ordering::Relaxed) {
            FRESH => 0,
            frequency => frequency,
        }
    }

    /// Counts an access. A saturated counter is not written, so that cores can keep sharing its
    /// cache line.
    pub fn touch(&self) {
        let frequency = self.0.load(Ordering::Relaxed);
        if frequency == FRESH {
            self.0.store(0, Ordering::Relaxed);
        } else if frequency < MAX_FREQUENCY {
            self.0.store(frequency + 1, Ordering::Relaxed);
        }
    }

    /// Ages the page as the clock hand passes. Returns whether it was already cold.
    pub fn cool(&self) -> bool {
        match self.0.load(Ordering::Relaxed) {
            0 => true,
            FRESH => {
                self.0.store(0, Ordering::Relaxed);
                false
            }
            frequency => {
                self.0.store(frequency - 1, Ordering::Relaxed);
                false
            }
        }
    }

    /// Returns the frequency without ageing it. A fresh page counts as hot.
    pub fn warmth(&self) -> u32 {
        match self.0.load(Ordering::Relaxed) {
            FRESH => u32::from(MAX_FREQUENCY),
            frequency => u32::from(frequency),
        }
    }
}
