//! Allocates frames, evicting pages with the CLOCK algorithm when none are free.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::desc::FrameState;
use super::owned::Owned;
use super::state::{Cache, Claimant, Inner};
use crate::error::StoreError;

/// Frames evicted per sweep. Batching amortises the wait for readers.
const EVICT_FRAMES: u32 = 16;
/// Maximum number of dirty pages written per sweep.
const WRITE_PAGES: usize = 64;
/// The writer writes the cold, dirty pages of a sweep if it meets this many. If it always took
/// clean pages instead, its own would fill the cache and push out those that readers need.
const SKIPPED_PAGES: usize = 16;
/// After visiting this many pages, a sweep evicts warm pages too.
const SWEEP_PAGES: u32 = 4096;
/// Descriptors that a scan visits in search of cold pages.
const SCAN_STEPS: u32 = 1024;
/// Attempts before a reader gives up and bypasses the cache.
const READER_ROUNDS: u32 = 6;
/// Time to sleep when yielding does not help. It is about the duration of one page I/O.
const PAUSE: Duration = Duration::from_micros(50);
/// Attempts before the writer fails with `NoFrames`. At 50 µs each they last several seconds,
/// which is enough for other threads' I/O to complete.
const WRITER_ROUNDS: u32 = 200_000;

/// Eviction pauses while 1/n (about 3 %) of the frames are retired. Otherwise a single descheduled
/// reader could cause the whole cache to be evicted.
const RETIRED_SHARE: u32 = 32;

/// The result of one sweep of the clock.
enum Swept {
    /// Pages were unmapped.
    Dropped,
    /// These dirty pages must be written, and can then be evicted.
    MustWrite(Vec<u32>),
    /// No page can be evicted.
    Nothing,
}

impl Cache {
    /// Waits for other threads' epochs and I/O, by yielding in early rounds and sleeping in later
    /// ones. The time is added to `stall_ns`.
    fn wait(&self, round: u32) {
        let started = Instant::now();
        if round < READER_ROUNDS {
            std::thread::yield_now();
        } else {
            std::thread::sleep(PAUSE);
        }
        let stall_ns = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.counters.stall_ns.fetch_add(stall_ns, Ordering::Relaxed);
    }

    /// Allocates frames for a page of `order`, evicting pages if necessary. Returns `None` if a
    /// reader should bypass the cache instead. The caller must not be inside an epoch.
    pub fn allocate(&self, order: u8, claimant: Claimant<'_>) -> Result<Option<Owned>, StoreError> {
        let mut round = 0;
        let mut inner = self.inner.lock();
        loop {
            if let Some(frame) = inner.allocator.allocate(order) {
                self.take(frame, order);
                return Ok(Some(Owned::new(frame, order)));
            }
            if self.reclaim(&mut inner) {
                continue;
            }
            self.file.usable()?;
            round += 1;
            match claimant {
                Claimant::Reader if round > READER_ROUNDS => return Ok(None),
                Claimant::Scan if round > 1 || !self.sweep_cold(&mut inner) => return Ok(None),
                Claimant::Scan => continue,
                Claimant::Writer(_) if round > WRITER_ROUNDS => return Err(StoreError::NoFrames),
                _ => {}
            }
            if inner.retired_frames >= (self.frame_count / RETIRED_SHARE).max(EVICT_FRAMES).max(1 << order) {
                drop(inner);
                self.wait(round);
                inner = self.inner.lock();
                continue;
            }
            if order > 0 && round > 1 && inner.allocator.free_frames() >= 1 << order {
                // Enough frames are free, but they are fragmented.
                drop(inner);
                if let Some(owned) = self.empty_window(order, claimant)? {
                    return Ok(Some(owned));
                }
                inner = self.inner.lock();
            }
            match self.sweep(&mut inner, order, claimant) {
                Swept::Dropped => {}
                Swept::MustWrite(frames) => {
                    self.wakeup.notify();
                    let batch = self.start_writing(&mut inner, &frames);
                    drop(inner);
                    self.count_write_backs(frames.len());
                    self.finish_writing(batch)?;
                    inner = self.inner.lock();
                    // The pages are clean and cold now. Evict them without waiting for the hand.
                    for frame in frames {
                        if self.desc(frame).state() == FrameState::Clean {
                            self.evict(&mut inner, frame);
                        }
                    }
                }
                Swept::Nothing => {
                    drop(inner);
                    // All frames are tied up by page-ins, writes or readers for now.
                    self.wait(READER_ROUNDS);
                    inner = self.inner.lock();
                }
            }
            if !inner.retired.is_empty() && !self.reclaim(&mut inner) {
                drop(inner);
                std::thread::yield_now();
                inner = self.inner.lock();
            }
        }
    }

    /// Evicts clean, cold pages for a scan, without ageing any other page. Returns false if there
    /// are none near the hand.
    fn sweep_cold(&self, inner: &mut Inner) -> bool {
        let frames = self.frames.len() as u32;
        let mut dropped = 0;
        for _ in 0..SCAN_STEPS.min(frames) {
            let frame = inner.hand;
            inner.hand = if frame + 1 >= frames { 0 } else { frame + 1 };
            if self.desc(frame).state() == FrameState::Clean && self.frequency(frame).warmth() == 0 {
                dropped += 1 << self.desc(frame).pointer().order;
                self.evict(inner, frame);
                if dropped >= EVICT_FRAMES {
                    break;
                }
            }
        }
        dropped > 0
    }

    /// Advances the hand and evicts enough cold, clean pages for `order`. Collects the cold, dirty
    /// pages that it passes.
    fn sweep(&self, inner: &mut Inner, order: u8, claimant: Claimant<'_>) -> Swept {
        let wanted = EVICT_FRAMES.max(1 << order).min(self.frame_count / 8 + 1);
        let (mut dropped, mut seen) = (0, 0);
        let mut dirty: Vec<u32> = Vec::new();
        let frames = self.frames.len() as u32;
        // Allow two revolutions, because the first may only age pages.
        for _ in 0..frames.saturating_mul(2) {
            if dropped >= wanted || dirty.len() >= WRITE_PAGES {
                break;
            }
            let frame = inner.hand;
            inner.hand = if frame + 1 >= frames { 0 } else { frame + 1 };
            inner.ageing.step(frames);
            let desc = self.desc(frame);
            let state = desc.state();
            if !matches!(state, FrameState::Clean | FrameState::Dirty) {
                continue;
            }
            seen += 1;
            let cold = inner.ageing.pass(self.frequency(frame));
            if !cold && seen < SWEEP_PAGES {
                continue;
            }
            if state == FrameState::Clean {
                dropped += 1 << desc.pointer().order;
                self.evict(inner, frame);
            } else if self.may_write(frame, claimant) && !dirty.contains(&frame) {
                dirty.push(frame);
            }
        }
        let has_skipped_many = matches!(claimant, Claimant::Writer(_)) && dirty.len() >= SKIPPED_PAGES;
        if dropped > 0 && !has_skipped_many {
            Swept::Dropped
        } else if !dirty.is_empty() {
            Swept::MustWrite(dirty)
        } else {
            Swept::Nothing
        }
    }
}
