//! Trees built bottom-up have the same content as trees filled by puts, and use no more space.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

use bindery_store::{OsFiles, Store, StoreError, StoreOptions, TreeDigest, TreeId, Trickle};
use proptest::prelude::*;

const BUILT: TreeId = TreeId(1);
const PUT: TreeId = TreeId(2);

fn open(dir: &tempfile::TempDir, arena_bytes: usize) -> Store {
    let options = StoreOptions { arena_bytes, ..StoreOptions::default() };
    Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap()
}

fn build(store: &Store, records: &BTreeMap<Vec<u8>, Vec<u8>>) {
    let mut builder = store.begin().build();
    for (key, value) in records {
        builder.push(BUILT, key, value).unwrap();
    }
    builder.finish().unwrap().commit(b"").unwrap();
}

fn contents(store: &Store, tree: TreeId) -> Vec<(Vec<u8>, Vec<u8>)> {
    let view = store.view();
    let mut cursor = view.cursor(tree);
    let mut found = Vec::new();
    let mut more = cursor.seek_first().unwrap();
    while more {
        found.push((cursor.key().to_vec(), cursor.value().to_vec()));
        more = cursor.next().unwrap();
    }
    found
}

fn records() -> impl Strategy<Value = BTreeMap<Vec<u8>, Vec<u8>>> {
    // A small alphabet produces shared prefixes. Value lengths straddle the inline limit.
    let key = prop_oneof![
        prop::collection::vec(0u8..4, 1..6),
        prop::collection::vec(0u8..2, 8..30),
        (0u8..3, 500usize..1024).prop_map(|(byte, length)| vec![byte; length]),
    ];
    let length = prop_oneof![8 => 0usize..40, 2 => 100usize..1_500, 1 => 4_000usize..4_100, 1 => 9_000usize..20_000];
    let value = (any::<u8>(), length).prop_map(|(byte, length)| vec![byte; length]);
    prop::collection::btree_map(key, value, 0..400)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_built_tree_has_all_records_and_accepts_updates(
        records in records(),
        changes in prop::collection::vec((prop::collection::vec(0u8..4, 1..6), prop::option::of(0usize..300)), 0..200),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, 4 << 20);
        build(&store, &records);
        store.verify().unwrap();
        prop_assert_eq!(store.view().records(BUILT), records.len() as u64);
        prop_assert_eq!(contents(&store, BUILT), records.clone().into_iter().collect::<Vec<_>>());
        let mut txn = store.begin();
        for (key, value) in records.iter().rev() {
            txn.put(PUT, key, value).unwrap();
        }
        let digests: Vec<_> = txn.tree_digests().iter().map(|digest| (digest.records, digest.digest)).collect();
        prop_assert!(digests.windows(2).all(|pair| pair[0] == pair[1]), "put in another order: {:?}", digests);
        drop(txn);
        let mut model = records;
        let (before, old) = (store.view().tree_digests(), model.clone());
        let mut txn = store.begin();
        for (key, value) in changes {
            match value {
                Some(length) => {
                    let value = vec![7; length];
                    txn.put(BUILT, &key, &value).unwrap();
                    model.insert(key, value);
                }
                None => prop_assert_eq!(txn.delete(BUILT, &key).unwrap(), model.remove(&key).is_some()),
            }
        }
        txn.commit(b"").unwrap();
        prop_assert_eq!(store.view().tree_digests() == before, model == old);
        store.checkpoint().unwrap();
        store.verify().unwrap();
        drop(store);
        let store = open(&dir, 4 << 20);
        prop_assert_eq!(contents(&store, BUILT), model.into_iter().collect::<Vec<_>>());
    }
}

#[test]
fn building_uses_no_more_space_than_sorted_puts() {
    let records: BTreeMap<Vec<u8>, Vec<u8>> = (0..60_000u32)
        .map(|i| (format!("{:09}", i.wrapping_mul(2_654_435_761)).into_bytes(), vec![i as u8; 1 + i as usize % 200]))
        .collect();
    let used = |put: bool| {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, 1 << 20);
        if put {
            let mut txn = store.begin();
            for (key, value) in &records {
                txn.put(PUT, key, value).unwrap();
            }
            txn.commit(b"").unwrap();
        } else {
            build(&store, &records);
        }
        store.checkpoint().unwrap();
        store.verify().unwrap();
        assert_eq!(contents(&store, if put { PUT } else { BUILT }).len(), records.len());
        store.stats().space.used
    };
    let (built, put) = (used(false), used(true));
    assert!(built <= put, "{built} blocks built, {put} put");
}

#[test]
fn interleaved_builds_match_sequential_builds() {
    fn digests(records: impl Iterator<Item = (TreeId, u32)>) -> Vec<TreeDigest> {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, 1 << 20);
        let mut builder = store.begin().build();
        for (tree, number) in records {
            // Some of the values are too large for a leaf.
            let value = vec![tree.0 as u8; number as usize * 7 % 5_000];
            builder.push(tree, &number.to_be_bytes(), &value).unwrap();
        }
        builder.finish().unwrap().commit(b"").unwrap();
        store.checkpoint().unwrap();
        store.verify().unwrap();
        store.view().tree_digests()
    }
    let trees = [1, 2, 3].map(TreeId);
    let at_the_same_time = digests((0..9_000).flat_map(|number| trees.map(|tree| (tree, number))));
    let one_by_one = digests(trees.into_iter().flat_map(|tree| (0..9_000).map(move |number| (tree, number))));
    assert_eq!(at_the_same_time, one_by_one);
    assert_eq!(one_by_one.iter().map(|digest| digest.records).sum::<u64>(), 27_000);
}

/// Background writes of an abandoned build must not overwrite blocks that have been reused.
#[test]
fn an_abandoned_build_does_not_overwrite_reused_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { arena_bytes: 1 << 20, trickle: Trickle::Auto, ..StoreOptions::default() };
    let store = Store::open(Arc::new(OsFiles), &dir.path().join("store"), options).unwrap();
    let build = |filling: u8, records: u32| {
        let mut builder = store.begin().build();
        for number in 0..records {
            builder.push(BUILT, &number.to_be_bytes(), &[filling; 700]).unwrap();
        }
        builder
    };
    for round in 0..20 {
        drop(build(round, 4_000 + u32::from(round) * 100));
    }
    build(b'x', 20_000).finish().unwrap().commit(b"").unwrap();
    store.checkpoint().unwrap();
    store.verify().unwrap();
    let contents = contents(&store, BUILT);
    assert!(contents.len() == 20_000 && contents.iter().all(|(_, value)| value == &[b'x'; 700]));
}

#[test]
fn a_builder_rejects_bad_input_and_aborts_on_drop() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir, 4 << 20);
    let used = store.stats().space.used;
    let mut builder = store.begin().build();
    builder.push(BUILT, b"b", b"").unwrap();
    assert_matches!(builder.push(BUILT, b"b", b""), Err(StoreError::KeyOrder));
    assert_matches!(builder.push(BUILT, b"a", b""), Err(StoreError::KeyOrder));
    assert_matches!(builder.push(BUILT, b"", b""), Err(StoreError::KeySize(0)));
    builder.push(BUILT, b"c", b"").unwrap();
    builder.end(PUT).unwrap();
    builder.end(BUILT).unwrap();
    assert_matches!(builder.push(BUILT, b"d", b""), Err(StoreError::TreeExists(1)));
    // Ending `PUT` without records did not create it, so a second builder can still build it.
    let mut builder = builder.finish().unwrap().build();
    builder.push(PUT, b"a", b"").unwrap();
    drop(builder);
    assert_eq!(store.stats().space.used, used);
    assert!(contents(&store, BUILT).is_empty());
    let mut txn = store.begin();
    txn.put(BUILT, b"d", b"").unwrap();
    let mut builder = txn.build();
    assert_matches!(builder.push(BUILT, b"e", b""), Err(StoreError::TreeExists(1)));
    drop(builder);
    assert_eq!(store.stats().space.used, used);
    store.verify().unwrap();
}

/// Inserts batches of consecutive keys in random batch order. A name index sees this pattern when
/// entries are loaded in file order.
#[test]
fn runs_of_sorted_puts_between_older_records_leave_full_leaves() {
    let fill = |run: u64| {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, 64 << 20);
        for block in 0..200_000 / run {
            let mut txn = store.begin();
            // This permutes the batches, because 7919 is coprime to their number.
            let start = block * 7_919 % (200_000 / run) * run;
            for number in start..start + run {
                txn.put(PUT, format!("user.{number:06}").as_bytes(), &[1; 4]).unwrap();
            }
            txn.commit(b"").unwrap();
        }
        let report = store.verify().unwrap();
        assert_eq!(report.records, 200_000);
        let size = &report.sizes[0];
        size.node_bytes_used as f64 / (size.blocks * 4096) as f64
    };
    let (runs, single) = (fill(1_000), fill(1));
    println!("filled {runs:.2} by runs of 1,000, {single:.2} by single puts");
    assert!(runs > 0.75, "{runs}");
    assert!(single > 0.62, "{single}");
}
