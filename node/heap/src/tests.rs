//! Checks the recycler against a source that keeps a record of its blocks.

#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use crate::recycler::{RECYCLED_BYTES, Recycler, SPARES_MAX};

const MIB: usize = 1 << 20;
const SMALLEST: usize = *RECYCLED_BYTES.start();
const LARGEST: usize = *RECYCLED_BYTES.end();

#[derive(Default)]
struct Ledger {
    blocks: Mutex<BTreeMap<usize, Layout>>,
    allocations: AtomicUsize,
    is_exhausted: AtomicBool,
}

impl Ledger {
    fn bytes(&self) -> usize {
        self.blocks.lock().unwrap().values().map(Layout::size).sum()
    }
}

// SAFETY: the system's allocator does the work. Only a test that fails anyway unwinds.
unsafe impl GlobalAlloc for &Ledger {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if self.is_exhausted.load(Relaxed) {
            return std::ptr::null_mut();
        }
        // SAFETY: the contract is the caller's.
        let start = unsafe { System.alloc(layout) };
        self.blocks.lock().unwrap().insert(start.addr(), layout);
        self.allocations.fetch_add(1, Relaxed);
        start
    }

    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        let recorded = self.blocks.lock().unwrap().remove(&start.addr());
        assert_eq!(recorded, Some(layout));
        // SAFETY: the record shows that the block is allocated with this layout.
        unsafe { System.dealloc(start, layout) };
    }
}

type Heap<'a> = Recycler<&'a Ledger>;

/// An allocation that is filled with `mark`.
struct Block<'a> {
    heap: &'a Heap<'a>,
    start: *mut u8,
    layout: Layout,
    mark: u8,
}

impl<'a> Block<'a> {
    /// A `mark` of 0 asks for zeroed memory.
    fn new(heap: &'a Heap<'a>, bytes: usize, align: usize, mark: u8) -> Block<'a> {
        let layout = Layout::from_size_align(bytes, align).unwrap();
        // SAFETY: no test asks for zero bytes.
        let start = unsafe { if mark == 0 { heap.alloc_zeroed(layout) } else { heap.alloc(layout) } };
        assert!(!start.is_null());
        if mark != 0 {
            // SAFETY: the block has this size.
            unsafe { start.write_bytes(mark, bytes) };
        }
        Block { heap, start, layout, mark }
    }

    fn resize(&mut self, bytes: usize) -> bool {
        // SAFETY: the block has this layout, and no test asks for zero bytes.
        let start = unsafe { self.heap.realloc(self.start, self.layout, bytes) };
        if !start.is_null() {
            let kept = self.layout.size().min(bytes);
            // SAFETY: the range ends with the block.
            unsafe { start.add(kept).write_bytes(self.mark, bytes - kept) };
            (self.start, self.layout) = (start, Layout::from_size_align(bytes, self.layout.align()).unwrap());
        }
        !start.is_null()
    }
}

impl Drop for Block<'_> {
    fn drop(&mut self) {
        assert!(self.start.addr().is_multiple_of(self.layout.align()));
        // SAFETY: the block is filled.
        let content = unsafe { std::slice::from_raw_parts(self.start, self.layout.size()) };
        assert!(content == vec![self.mark; content.len()], "the content has changed");
        // SAFETY: the block has this layout, and is not used again.
        unsafe { self.heap.dealloc(self.start, self.layout) };
    }
}

fn with_heap(spare_bytes: usize, test: impl FnOnce(&Heap<'_>, &Ledger)) {
    let ledger = Ledger::default();
    let heap = Recycler::new(&ledger);
    heap.set_spare_bytes(spare_bytes);
    test(&heap, &ledger);
    assert!(ledger.bytes() <= spare_bytes);
    heap.set_spare_bytes(0);
    assert_eq!(ledger.bytes(), 0);
}

#[test]
fn a_block_serves_every_size_of_its_class() {
    with_heap(4 * MIB, |heap, ledger| {
        for bytes in [MIB - 1, MIB, MIB / 8 * 7 + 1] {
            Block::new(heap, bytes, 1, 1);
        }
        assert_eq!(ledger.allocations.load(Relaxed), 1);
        Block::new(heap, MIB + 1, 1, 1);
        Block::new(heap, MIB, 64, 1);
        assert_eq!(ledger.allocations.load(Relaxed), 3);
    });
}

#[test]
fn a_buffer_that_has_shrunk_grows_into_its_old_block() {
    with_heap(MIB, |heap, ledger| {
        let mut buffer = Block::new(heap, MIB, 1, 1);
        assert!(buffer.resize(100) && buffer.resize(MIB - 5) && buffer.resize(MIB));
        assert_eq!(ledger.allocations.load(Relaxed), 2);
    });
}

#[test]
fn the_oldest_blocks_make_room_but_only_for_one_that_fits() {
    with_heap(3 * MIB, |heap, ledger| {
        for bytes in [MIB, MIB / 2, 2 * MIB, 4 * MIB] {
            Block::new(heap, bytes, 1, 1);
        }
        assert_eq!(ledger.bytes(), MIB / 2 + 2 * MIB);
    });
}

#[test]
fn the_number_and_the_sizes_of_spare_blocks_are_limited() {
    with_heap(usize::MAX, |heap, ledger| {
        drop([SMALLEST; SPARES_MAX + 2].map(|bytes| Block::new(heap, bytes, 1, 1)));
        drop([SMALLEST - 1, LARGEST + 1].map(|bytes| Block::new(heap, bytes, 1, 1)));
        assert_eq!(ledger.bytes(), SPARES_MAX * SMALLEST);
    });
}

#[test]
fn a_block_survives_a_failed_resize() {
    with_heap(0, |heap, ledger| {
        let mut block = Block::new(heap, MIB, 1, 1);
        ledger.is_exhausted.store(true, Relaxed);
        assert!(!block.resize(100) && !block.resize(2 * MIB));
        assert_eq!(ledger.bytes(), MIB);
    });
}

fn churn(heap: &Heap<'_>, seed: u64) {
    let sizes = [2, 5000, SMALLEST, SMALLEST, SMALLEST / 4 * 5, 300_000, MIB, LARGEST];
    let mut blocks = [None, None, None, None];
    for step in 0..if cfg!(miri) { 60 } else { 500 } {
        let dice = BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, step)).to_le_bytes().map(usize::from);
        let bytes = sizes[dice[0] % sizes.len()] + dice[1] % 3 - 1;
        match &mut blocks[dice[2] % 4] {
            slot @ None => *slot = Some(Block::new(heap, bytes, [1, 1, 4096][dice[3] % 3], dice[4] as u8 % 8)),
            Some(block) if dice[3] < 128 => assert!(block.resize(bytes)),
            slot => *slot = None,
        }
    }
}

#[test]
fn threads_never_lose_or_share_a_block() {
    for spare_bytes in [0, MIB, 3 * LARGEST] {
        with_heap(spare_bytes, |heap, _| {
            std::thread::scope(|scope| {
                for seed in 0..3 {
                    scope.spawn(move || churn(heap, seed));
                }
            });
        });
    }
}
