//! The page table, which maps blocks to frames by open addressing. Its size depends on the arena,
//! not on the database.
//!
//! Lookups are lock-free, and updates hold the cache lock. A removal shifts later entries back, so
//! a concurrent lookup can miss an existing entry. The page-in detects such a false miss under the
//! lock. A lookup never returns a wrong frame, because block and frame share one word.

use crate::sync::atomic::{AtomicU64, Ordering};

const FRAME_BITS: u32 = 28;
const FRAME_MASK: u64 = (1 << FRAME_BITS) - 1;
const EMPTY: u64 = u64::MAX;

/// Maximum number of frames in an arena (1 TiB).
pub const MAX_FRAMES: u32 = (1 << FRAME_BITS) - 1;

pub struct Table {
    slots: Box<[AtomicU64]>,
    mask: usize,
}

/// Returns the first slot to probe, before masking.
///
/// Most pages have four blocks, so eight such neighbours share one line of the processor's cache.
/// If each had a line of its own, finding a page would take as long as reading it.
fn hash(block: u64) -> usize {
    const PLACE_IN_LINE: u64 = 7 << 2;
    // Fibonacci hashing. The high bits are the well-mixed ones.
    let line = (block & !PLACE_IN_LINE).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
    (line << 3 | (block & PLACE_IN_LINE) >> 2) as usize
}

fn size(frames: u32) -> usize {
    (frames as usize * 2).next_power_of_two().max(16)
}

/// Returns the first slot that a table for `frames` entries probes for `block`.
#[cfg(all(test, loom))]
pub fn home(block: u64, frames: u32) -> usize {
    hash(block) & (size(frames) - 1)
}

impl Table {
    /// Creates a table that is at most half full with `frames` entries.
    pub fn new(frames: u32) -> Table {
        let size = size(frames);
        Table { slots: (0..size).map(|_| AtomicU64::new(EMPTY)).collect(), mask: size - 1 }
    }

    /// Returns the first frame of the page at `block`, if it is mapped.
    pub fn find(&self, block: u64) -> Option<u32> {
        let mut at = hash(block) & self.mask;
        loop {
            let word = self.slots[at].load(Ordering::Acquire);
            if word == EMPTY {
                return None;
            }
            if word >> FRAME_BITS == block {
                return Some((word & FRAME_MASK) as u32);
            }
            at = (at + 1) & self.mask;
        }
    }

    /// Maps `block`, which must not be mapped yet. The caller must hold the cache lock.
    pub fn insert(&self, block: u64, frame: u32) {
        let mut at = hash(block) & self.mask;
        loop {
            let word = self.slots[at].load(Ordering::Relaxed);
            if word == EMPTY {
                break;
            }
            assert!(word >> FRAME_BITS != block, "block {block} is mapped twice");
            at = (at + 1) & self.mask;
        }
        self.slots[at].store(block << FRAME_BITS | u64::from(frame), Ordering::Release);
    }

    /// Unmaps `block`. The caller must hold the cache lock.
    pub fn remove(&self, block: u64) {
        let mut hole = hash(block) & self.mask;
        loop {
            let word = self.slots[hole].load(Ordering::Relaxed);
            assert!(word != EMPTY, "block {block} is not mapped");
            if word >> FRAME_BITS == block {
                break;
            }
            hole = (hole + 1) & self.mask;
        }
        let mut at = hole;
        loop {
            at = (at + 1) & self.mask;
            let word = self.slots[at].load(Ordering::Relaxed);
            if word == EMPTY {
                break;
            }
            let home = hash(word >> FRAME_BITS) & self.mask;
            // The entry may move into the hole unless its home lies cyclically in (hole, at].
            if (at.wrapping_sub(home) & self.mask) >= (at.wrapping_sub(hole) & self.mask) {
                self.slots[hole].store(word, Ordering::Release);
                hole = at;
            }
        }
        self.slots[hole].store(EMPTY, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_full_cache_of_adjacent_pages_needs_few_probes() {
        const FRAMES: u32 = 1 << 16;
        for (order, first) in (0..=8).flat_map(|order| [(order, 0), (order, 1 << 30)]) {
            let table = Table::new(FRAMES);
            let blocks = (0..u64::from(FRAMES >> order)).map(|page| first + (page << order));
            blocks.clone().for_each(|block| table.insert(block, 0));
            let distance = |block| {
                let holds = |step: &usize| {
                    table.slots[(hash(block) + step) & table.mask].load(Ordering::Relaxed) >> FRAME_BITS == block
                };
                (0..).find(holds).unwrap()
            };
            let total: usize = blocks.clone().map(distance).sum();
            assert!(total <= 8 * blocks.count(), "order {order}: {total}");
        }
    }

    proptest! {
        #[test]
        fn the_table_matches_a_map(steps in proptest::collection::vec((0u64..40, any::<bool>()), 1..300)) {
            let table = Table::new(40);
            let mut model = BTreeMap::new();
            for (i, (block, insert)) in steps.into_iter().enumerate() {
                let block = block * 0x1_0001;
                if insert && !model.contains_key(&block) {
                    table.insert(block, i as u32);
                    model.insert(block, i as u32);
                } else if !insert && model.remove(&block).is_some() {
                    table.remove(block);
                }
                for b in 0..40 {
                    let b = b * 0x1_0001;
                    prop_assert_eq!(table.find(b), model.get(&b).copied());
                }
            }
        }
    }
}
