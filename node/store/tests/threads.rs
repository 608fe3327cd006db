//! Runs readers, a writer and checkpoints concurrently, in an arena much smaller than the data.

mod support;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bindery_store::{AllocatorKind, OsFiles, Store, StoreOptions, TreeId, Trickle};

const A: TreeId = TreeId(1);
const B: TreeId = TreeId(2);
const KEYS: u64 = 4_000;

/// Returns a value that encodes its key and round, with a filler that exposes any wrong byte.
fn value(key: u64, round: u64) -> Vec<u8> {
    let size = match key % 50 {
        0 => 20_000,
        1 => 5_000,
        _ => 100 + (key % 400) as usize,
    };
    let fill = (key.wrapping_mul(31) ^ round) as u8;
    let mut value = vec![fill; size];
    value[..8].copy_from_slice(&key.to_be_bytes());
    value[8..16].copy_from_slice(&round.to_be_bytes());
    value
}

fn check(bytes: &[u8], key: u64) -> u64 {
    let round = u64::from_be_bytes(bytes[8..16].try_into().unwrap());
    assert!(bytes == value(key, round), "torn or foreign value of {key}");
    round
}

fn stress(allocator: AllocatorKind, trickle: Trickle, frames: usize, readers: usize, time: Duration) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("store");
    let options = StoreOptions { arena_bytes: frames * 4096, allocator, trickle, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &path, options.clone()).unwrap();
    let mut txn = store.begin();
    for key in 0..KEYS {
        txn.put(A, &key.to_be_bytes(), &value(key, 0)).unwrap();
        txn.put(B, &key.to_be_bytes(), &value(key, 0)).unwrap();
    }
    txn.commit(&0u64.to_be_bytes()).unwrap();
    let stop = AtomicBool::new(false);
    let reads = AtomicU64::new(0);
    let checkpoints = AtomicU64::new(0);
    let round_of = |label: Vec<u8>| u64::from_be_bytes(label.try_into().unwrap());
    std::thread::scope(|scope| {
        for reader in 0..readers as u64 {
            let (store, stop, reads) = (&store, &stop, &reads);
            scope.spawn(move || {
                let mut x = reader + 1;
                while !stop.load(Ordering::Relaxed) {
                    let view = store.view();
                    let label = round_of(view.label());
                    for _ in 0..30 {
                        x = x.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                        let key = (x >> 33) % KEYS;
                        // One transaction changes both trees, so a view sees both changes or
                        // neither.
                        let a = view.get(A, &key.to_be_bytes(), |v| check(v, key)).unwrap().unwrap();
                        let b = view.get(B, &key.to_be_bytes(), |v| check(v, key)).unwrap().unwrap();
                        assert_eq!(a, b);
                        assert!(a <= label, "a value of the future");
                        reads.fetch_add(2, Ordering::Relaxed);
                    }
                    if x.is_multiple_of(16) {
                        let mut cursor = view.cursor(A);
                        let mut more = cursor.seek_first().unwrap();
                        let mut key = 0u64;
                        while more {
                            assert_eq!(cursor.key(), key.to_be_bytes());
                            check(cursor.value(), key);
                            key += 1;
                            more = cursor.next().unwrap();
                        }
                        assert_eq!(key, KEYS);
                    }
                }
            });
        }
        let (store_ref, stop_ref, checkpoints) = (&store, &stop, &checkpoints);
        scope.spawn(move || {
            while !stop_ref.load(Ordering::Relaxed) {
                store_ref.checkpoint().unwrap();
                checkpoints.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let until = Instant::now() + time;
        let mut round = 0u64;
        while Instant::now() < until {
            round += 1;
            let mut txn = store.begin();
            for i in 0..60 {
                let key = (round.wrapping_mul(7_919) + i * 101) % KEYS;
                for tree in [A, B] {
                    if round.is_multiple_of(5) {
                        assert!(txn.delete(tree, &key.to_be_bytes()).unwrap());
                    }
                    txn.put(tree, &key.to_be_bytes(), &value(key, round)).unwrap();
                }
            }
            if round.is_multiple_of(7) {
                drop(txn);
            } else {
                txn.commit(&round.to_be_bytes()).unwrap();
            }
            if round.is_multiple_of(64) {
                store.verify().unwrap();
            }
        }
        stop.store(true, Ordering::Relaxed);
    });
    store.verify().unwrap();
    let stats = store.stats();
    assert!(stats.cache.page_ins > 100 && stats.cache.evictions > 100, "{stats:?}");
    assert!(reads.load(Ordering::Relaxed) > 100);
    store.checkpoint().unwrap();
    let label = store.view().label();
    drop(store);
    let store = Store::open(Arc::new(OsFiles), &path, options).unwrap();
    assert_eq!(store.view().label(), label);
    store.verify().unwrap();
}

fn time() -> Duration {
    Duration::from_secs(std::env::var("BINDERY_STORE_SECONDS").ok().and_then(|n| n.parse().ok()).unwrap_or(2))
}

#[test]
fn readers_writer_and_checkpoints_together() {
    stress(AllocatorKind::Buddy, Trickle::Auto, 256, 4, time());
}

#[test]
fn many_readers_on_few_frames_make_progress() {
    stress(AllocatorKind::Buddy, Trickle::Auto, 16, 64, time());
}

#[test]
fn concurrent_use_with_first_fit() {
    stress(AllocatorKind::FirstFit, Trickle::Off, 256, 4, time());
}

#[test]
fn concurrent_use_with_continuous_trickle() {
    stress(AllocatorKind::Buddy, Trickle::Always, 256, 4, time());
}

/// One reader stops inside its epoch, as if descheduled. Other reads must make progress, and their
/// waiting must show up in `stall_ns`.
#[test]
fn waiting_for_a_stopped_reader_is_counted_as_stall_time() {
    // Use in-memory files, so that other load on the disk does not affect the timing.
    let options = StoreOptions { arena_bytes: 256 * 4096, ..StoreOptions::default() };
    let store = Store::open(Arc::new(support::FaultyFiles::default()), Path::new("/store"), options).unwrap();
    let mut txn = store.begin();
    for key in 0..KEYS {
        txn.put(A, &key.to_be_bytes(), &value(key, 0)).unwrap();
    }
    txn.commit(b"").unwrap();
    store.checkpoint().unwrap();
    let stopped = AtomicBool::new(false);
    let resume = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let view = store.view();
            let found = view.get(A, &0u64.to_be_bytes(), |_| {
                stopped.store(true, Ordering::Release);
                while !resume.load(Ordering::Acquire) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            });
            assert!(found.unwrap().is_some());
        });
        while !stopped.load(Ordering::Acquire) {
            std::thread::yield_now();
        }
        let before = store.stats().cache;
        let started = Instant::now();
        let view = store.view();
        let (mut reads, mut longest) = (0u64, Duration::ZERO);
        while started.elapsed() < Duration::from_secs(1) {
            let key = reads * 7_919 % KEYS;
            let began = Instant::now();
            view.get(A, &key.to_be_bytes(), |v| check(v, key)).unwrap().unwrap();
            longest = longest.max(began.elapsed());
            reads += 1;
        }
        let stall = Duration::from_nanos(store.stats().cache.stall_ns - before.stall_ns);
        resume.store(true, Ordering::Release);
        // Allow for scheduling delays on a busy machine.
        assert!(longest <= stall + Duration::from_millis(250), "{longest:?}, of which {stall:?} counted");
        assert!(reads > 200, "{reads}");
        let after = store.stats().cache;
        assert!(after.evictions > before.evictions || after.private_reads > before.private_reads, "{after:?}");
    });
}

/// All pages fit in the cache, so none may be read from the file. A lookup can miss while a
/// removal shifts page table entries, and reading the file then could return a stale page.
#[test]
fn a_page_that_is_in_memory_is_not_copied_from_the_file() {
    let options = StoreOptions { arena_bytes: 4096 * 4096, trickle: Trickle::Off, ..StoreOptions::default() };
    let files = Arc::new(support::FaultyFiles::default());
    let store = Store::open(files, Path::new("/store"), options).unwrap();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let checkpoints = scope.spawn(|| {
            let mut count = 0;
            while !stop.load(Ordering::Relaxed) {
                store.checkpoint().unwrap();
                count += 1;
            }
            count
        });
        let until = Instant::now() + time();
        for round in 0u64.. {
            let mut txn = store.begin();
            for key in 0..400u64 {
                txn.put(A, &(key * 97 % 400).to_be_bytes(), &[round as u8; 900]).unwrap();
            }
            txn.commit(&round.to_be_bytes()).unwrap();
            if Instant::now() >= until {
                break;
            }
        }
        stop.store(true, Ordering::Relaxed);
        assert!(checkpoints.join().unwrap() > 3);
    });
    let cache = store.stats().cache;
    assert_eq!((cache.page_ins, cache.evictions), (0, 0), "{cache:?}");
}
