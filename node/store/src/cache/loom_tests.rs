//! Model checks of epochs, the page table and frame states (`RUSTFLAGS="--cfg loom"`).
//!
//! Each thread makes the same calls in the same order as the real cache. One relaxed atomic stands
//! for the bytes of a frame, so loom tries both outcomes of any unordered read and write.

use loom::sync::atomic::{AtomicU64, Ordering};
use loom::sync::{Arc, Mutex};
use loom::thread;

use super::desc::{FrameDesc, FrameState};
use super::epoch::Epochs;
use super::table::Table;
use crate::layout::PagePtr;

const OLD: u64 = 7;
const NEW: u64 = 8;

/// A cache of two frames. The content of a frame is the block number of its page.
struct Cache {
    epochs: Epochs,
    table: Table,
    frames: [AtomicU64; 2],
    /// The cache lock.
    lock: Mutex<()>,
}

impl Cache {
    /// Creates a cache with block [`OLD`] in frame 0.
    fn new() -> Arc<Cache> {
        let frames = [AtomicU64::new(OLD), AtomicU64::new(0)];
        let cache = Cache { epochs: Epochs::new(), table: Table::new(2), frames, lock: Mutex::new(()) };
        cache.table.insert(OLD, 0);
        Arc::new(cache)
    }

    /// Returns whether `block` is cached, and asserts that its frame holds the right page.
    fn read(&self, block: u64) -> bool {
        let inside = self.epochs.enter().unwrap();
        let found = self.table.find(block);
        if let Some(frame) = found {
            let content = self.frames[frame as usize].load(Ordering::Relaxed);
            assert_eq!(content, block, "a frame was given to another page under a reader");
        }
        drop(inside);
        found.is_some()
    }

    /// Evicts `old` from frame 0, waits for readers, and reuses the frame for `new`.
    fn replace(&self, old: u64, new: u64) {
        let tag = {
            let _lock = self.lock.lock().unwrap();
            self.table.remove(old);
            self.epochs.retire()
        };
        while self.epochs.oldest() <= tag {
            thread::yield_now();
        }
        self.frames[0].store(new, Ordering::Relaxed);
        let _lock = self.lock.lock().unwrap();
        self.table.insert(new, 0);
    }
}

/// Invariant 3: a frame found inside an epoch keeps its content until the epoch is left.
#[test]
fn a_frame_is_not_reused_during_a_read() {
    loom::model(|| {
        let cache = Cache::new();
        let reader = {
            let cache = Arc::clone(&cache);
            thread::spawn(move || {
                cache.read(OLD);
                cache.read(NEW);
            })
        };
        cache.replace(OLD, NEW);
        reader.join().unwrap();
        assert!(cache.read(NEW) && !cache.read(OLD));
    });
}

/// Invariant 3 also holds when a page returns to its previous frame.
#[test]
fn two_readers_and_a_frame_that_changes_hands_twice() {
    let mut model = loom::model::Builder::new();
    // A higher bound takes hours to explore.
    model.preemption_bound = Some(2);
    model.check(|| {
        let cache = Cache::new();
        let readers = [OLD, NEW].map(|block| {
            let cache = Arc::clone(&cache);
            thread::spawn(move || cache.read(block))
        });
        cache.replace(OLD, NEW);
        cache.replace(NEW, OLD);
        for reader in readers {
            reader.join().unwrap();
        }
        assert!(cache.read(OLD) && !cache.read(NEW));
    });
}

/// While entries are being shifted, a lookup may miss but never returns the wrong frame.
#[test]
fn a_lookup_finds_the_right_frame_or_none_while_others_are_removed() {
    loom::model(|| {
        // These blocks collide, so they occupy consecutive slots.
        let blocks = same_home(3);
        let table = Arc::new(Table::new(4));
        for (frame, block) in blocks.iter().enumerate() {
            table.insert(*block, frame as u32);
        }
        let reader = {
            let (table, blocks) = (Arc::clone(&table), blocks.clone());
            thread::spawn(move || {
                let found = table.find(blocks[2]);
                assert!(found.is_none_or(|frame| frame == 2), "{found:?}");
            })
        };
        table.remove(blocks[0]);
        table.insert(blocks[0], 3);
        reader.join().unwrap();
        assert_eq!(blocks.iter().map(|block| table.find(*block)).collect::<Vec<_>>(), [Some(3), Some(1), Some(2)]);
    });
}

/// Returns `count` blocks that hash to the same slot.
fn same_home(count: usize) -> Vec<u64> {
    (1..).filter(|block| super::table::home(*block, 4) == super::table::home(1, 4)).take(count).collect()
}

/// A thread that sees a mapped state without taking the lock also sees the matching pointer.
#[test]
fn a_mapped_state_publishes_the_pointer() {
    loom::model(|| {
        let pointer = PagePtr { block: 5, order: 1, generation: 9 };
        let desc = Arc::new(FrameDesc::default());
        let observer = {
            let desc = Arc::clone(&desc);
            thread::spawn(move || {
                if desc.state() == FrameState::Dirty {
                    assert_eq!(desc.pointer(), pointer);
                }
            })
        };
        desc.set_state(FrameState::Taken);
        desc.assign(pointer, 0);
        desc.set_state(FrameState::Dirty);
        observer.join().unwrap();
    });
}
