//! Tests eviction and the reuse of space, especially for large pages among small ones.

use std::ops::Range;
use std::sync::Arc;

use bindery_store::{AllocatorKind, OsFiles, Store, StoreOptions, TreeId, View, WriteTxn};

const ARENA: usize = 16 << 20;

#[test]
fn a_page_of_a_high_order_finds_a_window_among_scattered_small_ones() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: ARENA, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let mut txn = store.begin();
    for i in 0..100_000u64 {
        txn.put(TreeId(1), &i.to_be_bytes(), &[1; 200]).unwrap();
    }
    for i in 0..3u64 {
        txn.put(TreeId(2), &i.to_be_bytes(), &vec![i as u8; 1_000_000]).unwrap();
    }
    txn.commit(b"").unwrap();
    store.checkpoint().unwrap();
    let view = store.view();
    let touch_small = || {
        for i in (0..100_000u64).step_by(11) {
            view.get(TreeId(1), &i.to_be_bytes(), |_| ()).unwrap();
        }
    };
    touch_small();
    touch_small();
    for i in 0..3u64 {
        assert_eq!(view.get(TreeId(2), &i.to_be_bytes(), <[u8]>::len).unwrap(), Some(1_000_000));
    }
    // The large page was cached, so reading it again needs no page-in.
    let page_ins = store.stats().cache.page_ins;
    assert_eq!(view.get(TreeId(2), &2u64.to_be_bytes(), |v| v[999_999]).unwrap(), Some(2));
    let stats = store.stats().cache;
    assert_eq!(stats.page_ins, page_ins);
    assert_eq!(stats.private_reads, 0, "{stats:?}");
    assert!(stats.window_evictions > 0, "{stats:?}");
}

/// A random quarter of the frames is dirty. Caching a page of order 8 must evict and write only a
/// few windows' worth of pages, regardless of the arena size.
#[test]
fn a_window_among_dirty_pages_is_emptied_in_bounded_work() {
    const WINDOW: u64 = 256;
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: 4 * ARENA, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let mut txn = store.begin();
    for i in 0..300_000u64 {
        txn.put(TreeId(1), &i.to_be_bytes(), &[1; 200]).unwrap();
    }
    for i in 0..8u64 {
        txn.put(TreeId(2), &i.to_be_bytes(), &vec![i as u8; 1_000_000]).unwrap();
    }
    txn.commit(b"").unwrap();
    store.checkpoint().unwrap();
    let mut x = 1u64;
    let mut key = || {
        x = x.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (x >> 33) % 300_000
    };
    let view = store.view();
    (0..100_000).for_each(|_| {
        view.get(TreeId(1), &key().to_be_bytes(), |_| ()).unwrap();
    });
    let mut txn = store.begin();
    while store.stats().cache.dirty * 4 < store.stats().cache.frames {
        txn.put(TreeId(1), &key().to_be_bytes(), &[2; 200]).unwrap();
    }
    let view = txn.commit(b"").unwrap();
    for i in 0..8u64 {
        let before = store.stats().cache;
        assert_eq!(view.get(TreeId(2), &i.to_be_bytes(), |value| value[999_999]).unwrap(), Some(i as u8));
        let after = store.stats().cache;
        assert_eq!(after.private_reads, before.private_reads, "{after:?}");
        let (dropped, written) = (after.evictions - before.evictions, after.write_backs - before.write_backs);
        assert!(dropped <= 4 * WINDOW && written <= 2 * WINDOW, "page {i}: {dropped} dropped, {written} written");
    }
    assert!(store.stats().cache.window_evictions > 0, "{:?}", store.stats().cache);
}

#[test]
fn a_scan_does_not_empty_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: 8 << 20, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let mut txn = store.begin();
    for i in 0..200_000u64 {
        txn.put(TreeId(1), &i.to_be_bytes(), &[1; 200]).unwrap();
    }
    for i in 0..10_000u64 {
        txn.put(TreeId(2), &i.to_be_bytes(), &[2; 100]).unwrap();
    }
    txn.commit(b"").unwrap();
    store.checkpoint().unwrap();
    let view = store.view();
    let touch_hot = || {
        for i in (0..10_000u64).step_by(5) {
            view.get(TreeId(2), &i.to_be_bytes(), |_| ()).unwrap();
        }
    };
    (0..3).for_each(|_| touch_hot());
    let mut cursor = view.cursor(TreeId(1));
    let mut more = cursor.seek_first().unwrap();
    let mut count = 0;
    while more {
        count += 1;
        more = cursor.next().unwrap();
    }
    assert_eq!(count, 200_000);
    let before = store.stats().cache.page_ins;
    touch_hot();
    let lost = store.stats().cache.page_ins - before;
    assert!(lost < 15, "{lost} of about 300 hot pages were lost to a scan of five times the arena");
}

#[test]
fn space_that_is_freed_is_used_again() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: 4 << 20, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let mut first = 0;
    for round in 0..40u64 {
        let mut txn = store.begin();
        for i in 0..3_000u64 {
            let size = if (i + round).is_multiple_of(40) { 30_000 } else { 300 };
            txn.put(TreeId(1), &(i * 7 % 3_000).to_be_bytes(), &vec![round as u8; size]).unwrap();
        }
        txn.commit(b"").unwrap();
        store.checkpoint().unwrap();
        if round == 4 {
            first = store.stats().file_bytes;
        }
    }
    let last = store.stats().file_bytes;
    assert!(last < first * 3 / 2, "the file grew from {first} to {last} though its content did not");
    store.verify().unwrap();
}

/// The allocator has no overhead inside the arena. With inline headers, only half as many pages
/// would fit.
#[test]
fn an_arena_holds_as_many_pages_as_it_has_frames() {
    for allocator in [AllocatorKind::Buddy, AllocatorKind::FirstFit] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let open = |frames: u64| {
            let options = StoreOptions { arena_bytes: frames as usize * 4096, allocator, ..StoreOptions::default() };
            Store::open(Arc::new(OsFiles), &path, options).unwrap()
        };
        let store = open(4096);
        let mut txn = store.begin();
        for i in 0..50_000u64 {
            txn.put(TreeId(1), &i.to_be_bytes(), &[1; 80]).unwrap();
        }
        txn.commit(b"").unwrap();
        store.checkpoint().unwrap();
        let pages = store.verify().unwrap();
        drop(store);

        // Provide just enough frames for the tree, plus a few for page-ins in flight.
        let store = open(pages.reachable_blocks + 16);
        let view = store.view();
        let read_all =
            || (0..50_000u64).for_each(|i| assert!(view.get(TreeId(1), &i.to_be_bytes(), |_| ()).unwrap().is_some()));
        read_all();
        let before = store.stats().cache.page_ins;
        read_all();
        assert_eq!(store.stats().cache.page_ins, before, "{allocator:?}: {:?}", store.stats().cache);
    }
}

#[test]
fn a_loan_shrinks_a_dirty_cache_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: ARENA, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let value = |i: u64| vec![i as u8; if i.is_multiple_of(10_000) { 1_000_000 } else { 500 }];
    let fill = |keys: std::ops::Range<u64>| {
        let mut txn = store.begin();
        keys.for_each(|i| txn.put(TreeId(1), &i.to_be_bytes(), &value(i)).unwrap());
        txn.commit(b"").unwrap();
    };
    fill(0..40_000);
    assert!(store.view().lend(1 << 20).is_none());
    let loans = [store.view().lend(6 << 20), store.view().lend(ARENA)];
    assert_eq!(store.stats().cache.taken * 4096, 8 << 20);
    fill(40_000..60_000);
    drop(loans);
    assert_eq!(store.stats().cache.taken, 0);
    let view = store.view();
    (0..60_000u64).for_each(|i| assert_eq!(view.get_vec(TreeId(1), &i.to_be_bytes()).unwrap(), Some(value(i))));
}

const HOT: TreeId = TreeId(1);
const COLD: TreeId = TreeId(2);
const HOT_LEAVES: u64 = 100;
const COLD_LEAVES: u64 = 10_000;
/// More keys than a leaf holds.
const STRIDE: u64 = 20;

/// Returns a store whose hot tree takes a tenth of the cache, and whose cold tree ten times it.
fn hot_and_cold(dir: &tempfile::TempDir) -> Store {
    let options = StoreOptions { arena_bytes: ARENA / 4, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let mut txn = store.begin();
    for (tree, leaves) in [(COLD, COLD_LEAVES), (HOT, HOT_LEAVES)] {
        for key in 0..leaves * STRIDE {
            txn.put(tree, &key.to_be_bytes(), &[1; 200]).unwrap();
        }
    }
    txn.commit(b"").unwrap();
    store.checkpoint().unwrap();
    store
}

/// Reads and changes several records of one leaf.
fn change_leaf(txn: &mut WriteTxn, tree: TreeId, leaf: u64) {
    for key in (leaf * STRIDE..).take(3).map(u64::to_be_bytes) {
        assert!(txn.get(tree, &key, |_| ()).unwrap().is_some());
        txn.put(tree, &key, &[2; 200]).unwrap();
    }
}

fn page_ins_of(store: &Store, work: impl FnOnce()) -> u64 {
    let before = store.stats().cache.page_ins;
    work();
    store.stats().cache.page_ins - before
}

fn read_leaf(view: &View, tree: TreeId, leaf: u64) {
    assert!(view.get(tree, &(leaf * STRIDE).to_be_bytes(), |_| ()).unwrap().is_some());
}

/// Changes all cold leaves in large transactions, and reads the hot ones in turn meanwhile.
/// Returns how many of those reads missed the cache.
fn misses_beside_a_writer(store: &Store, changes_per_read: u64) -> u64 {
    let mut page_ins = 0;
    for first in (0..COLD_LEAVES).step_by(1000) {
        let (view, mut txn) = (store.view(), store.begin());
        for leaf in first..first + 1000 {
            change_leaf(&mut txn, COLD, leaf);
            if leaf % changes_per_read == 0 {
                page_ins += page_ins_of(store, || read_leaf(&view, HOT, leaf / changes_per_read % HOT_LEAVES));
            }
        }
        txn.commit(b"").unwrap();
    }
    page_ins
}

#[test]
fn large_transactions_leave_the_pages_of_readers_in_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let page_ins = misses_beside_a_writer(&hot_and_cold(&dir), 1);
    assert!(page_ins <= HOT_LEAVES, "{page_ins} of {COLD_LEAVES} reads missed the cache");
}

/// The hand passes each hot leaf several times between two reads of it.
#[test]
fn large_transactions_leave_the_warm_pages_of_slow_readers_in_the_cache() {
    const CHANGES_PER_READ: u64 = 10;
    let dir = tempfile::tempdir().unwrap();
    let store = hot_and_cold(&dir);
    (0..4 * HOT_LEAVES).for_each(|read| read_leaf(&store.view(), HOT, read % HOT_LEAVES));
    let page_ins = misses_beside_a_writer(&store, CHANGES_PER_READ);
    assert!(page_ins <= HOT_LEAVES / 10, "{page_ins} of {} reads missed the cache", COLD_LEAVES / CHANGES_PER_READ);
}

/// The old leaves take under two thirds of the cache, and the new ones do not fit beside them.
#[test]
fn pages_that_are_no_longer_used_make_room() {
    const LEAVES: u64 = 500;
    let dir = tempfile::tempdir().unwrap();
    let store = hot_and_cold(&dir);
    let read_all = |leaves: Range<u64>| leaves.for_each(|leaf| read_leaf(&store.view(), COLD, leaf));
    (0..4).for_each(|_| read_all(0..LEAVES));
    let misses: Vec<_> = (0..30).map(|_| page_ins_of(&store, || read_all(LEAVES..LEAVES * 5 / 2))).collect();
    assert_eq!(misses.last(), Some(&0), "{misses:?}");
}

#[test]
fn leaves_that_every_transaction_changes_stay_in_the_cache() {
    const COLD_PER_TRANSACTION: u64 = 200;
    let dir = tempfile::tempdir().unwrap();
    let (store, mut page_ins) = (hot_and_cold(&dir), 0);
    for first in (0..COLD_LEAVES).step_by(COLD_PER_TRANSACTION as usize) {
        let mut txn = store.begin();
        page_ins += page_ins_of(&store, || (0..HOT_LEAVES).for_each(|leaf| change_leaf(&mut txn, HOT, leaf)));
        (first..first + COLD_PER_TRANSACTION).for_each(|leaf| change_leaf(&mut txn, COLD, leaf));
        txn.commit(b"").unwrap();
    }
    assert!(page_ins <= 2 * HOT_LEAVES, "the hot leaves were read {page_ins} times");
}
