//! Tests stored posting lists and their backlog against a `BTreeSet` model.

use crate::index::idset::IdSet;
use crate::index::posting::{self, KeyRange, Peek, PostingError};
use crate::index::range_cache::RangeCache;
use crate::index::record::{Kind, ORDERED_MAX, VALUE_MAX, record_key};
use crate::index::{maintain, ordered};
use crate::tree::backlog::{Backlog, Edit, Run};
use crate::tree::records::Published;
use bindery_store::{OsFiles, Store, StoreOptions, TreeId};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TREE: TreeId = TreeId(1000);

fn store(folder: &tempfile::TempDir) -> Store {
    let options = StoreOptions { arena_bytes: 8 << 20, ..StoreOptions::default() };
    Store::open(Arc::new(OsFiles), &folder.path().join("store"), options).unwrap()
}

type Model = BTreeMap<Vec<u8>, BTreeSet<u64>>;

/// Returns values that are prefixes of each other, contain zero bytes, or exceed the key size.
fn values() -> Vec<Vec<u8>> {
    let mut values: Vec<Vec<u8>> = [&b""[..], b"a", b"a\0", b"a\0\x01", b"a\x01", b"ab", b"\xff", b"\xff\xff", b"\0"]
        .iter()
        .map(|value| value.to_vec())
        .collect();
    for last in [b"x", b"y"] {
        values.push([&[b'l'; 300][..], last].concat());
    }
    values.push(vec![b'l'; VALUE_MAX]);
    values.push(vec![b'l'; ORDERED_MAX]);
    values
}

fn ids() -> impl Strategy<Value = BTreeSet<u64>> {
    prop_oneof![
        3 => proptest::collection::btree_set(0u64..300_000, 0..6),
        2 => proptest::collection::btree_set(0u64..300_000, 0..120),
        2 => (0u64..200_000, 0u64..3_000, 1usize..5)
            .prop_map(|(first, len, step)| (first..first + len).step_by(step).collect()),
        1 => (0u64..3).prop_map(|chunk| (chunk << 16..(chunk + 1) << 16).step_by(3).collect()),
    ]
}

#[derive(Debug, Clone)]
enum Step {
    Add(usize, BTreeSet<u64>),
    Remove(usize, BTreeSet<u64>),
    RemoveAll(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let count = values().len();
    let step = prop_oneof![
        4 => (0..count, ids()).prop_map(|(at, ids)| Step::Add(at, ids)),
        2 => (0..count, ids()).prop_map(|(at, ids)| Step::Remove(at, ids)),
        1 => (0..count).prop_map(Step::RemoveAll),
    ];
    proptest::collection::vec(step, 1..30)
}

fn members(set: &IdSet) -> BTreeSet<u64> {
    set.iter_from(0).collect()
}

fn check(view: &Published, model: &Model) {
    let empty = BTreeSet::new();
    for value in values() {
        let key = record_key(Kind::Equality, &value);
        let wanted = model.get(&value).unwrap_or(&empty);
        assert_eq!(posting::count(view, TREE, &key).unwrap(), wanted.len() as u64);
        assert_eq!(members(&posting::read(view, TREE, &key, 0).unwrap()), *wanted);
        let from = 70_000;
        let late: BTreeSet<u64> = posting::read(view, TREE, &key, from).unwrap().iter_from(from).collect();
        assert_eq!(late, wanted.range(from..).copied().collect());
        for id in [0, 3, 65_535, 65_536, 100_000] {
            assert_eq!(posting::contains(view, TREE, &key, id).unwrap(), wanted.contains(&id));
        }
        let within: BTreeSet<u64> = (0..300_000).step_by(7_001).chain(10..20).collect();
        let set = IdSet::from_sorted(within.iter().copied().collect());
        assert_eq!(members(&posting::read_within(view, TREE, &key, &set).unwrap()), &within & wanted);
        match posting::peek(view, TREE, &key).unwrap() {
            Peek::Empty => assert!(wanted.is_empty()),
            Peek::One(id) => assert_eq!(*wanted, BTreeSet::from([id])),
            Peek::Many(count) => assert!(count == wanted.len() as u64 || count > 64 && !view.backlog.is_empty()),
        }
        check_ranges(view, model, &value);
    }
    let mut shared = BTreeSet::new();
    posting::each_shared(view, TREE, Kind::Equality, |key| Ok::<_, PostingError>(shared.insert(key.to_vec()))).unwrap();
    let several = model.iter().filter(|(_, ids)| ids.len() > 1);
    assert_eq!(shared, several.map(|(value, _)| record_key(Kind::Equality, value)).collect());
    for from in [None, Some(&b"a\0"[..]), Some(b"b"), Some(&[b'l'; ORDERED_MAX])] {
        check_order(view, model, from, false);
        check_order(view, model, from, true);
    }
}

fn check_order(view: &Published, model: &Model, from: Option<&[u8]>, backwards: bool) {
    let mut found: Vec<(Vec<u8>, usize)> = Vec::new();
    ordered::each_posting(view, (TREE, Kind::Equality), from, backwards, |value, _| {
        match found.last_mut().filter(|(last, _)| last == value) {
            Some((_, count)) => *count += 1,
            None => found.push((value.to_vec(), 1)),
        }
        true
    })
    .unwrap();
    let mut wanted = BTreeMap::<Vec<u8>, usize>::new();
    for (value, ids) in model.iter().filter(|(_, ids)| !ids.is_empty()) {
        let value = &value[..value.len().min(ORDERED_MAX)];
        if from.is_none_or(|from| if backwards { value <= from } else { value >= from }) {
            *wanted.entry(value.to_vec()).or_default() += ids.len();
        }
    }
    if backwards {
        found.reverse();
    }
    assert_eq!(found, Vec::from_iter(wanted));
}

/// Asserts that emptied lists leave no records behind, and that every record belongs to a list.
fn check_records(view: &Published, model: &Model) {
    let mut cursor = view.cursor(TREE);
    let mut valid = cursor.seek_first().unwrap();
    let mut found: BTreeMap<Vec<u8>, BTreeSet<u64>> = BTreeMap::new();
    while valid {
        posting::visit_record(TREE, cursor.key(), cursor.value(), |key, id| {
            assert!(found.entry(key.to_vec()).or_default().insert(id));
        })
        .unwrap();
        valid = cursor.next().unwrap();
    }
    let wanted: BTreeMap<Vec<u8>, BTreeSet<u64>> = model
        .iter()
        .filter(|(_, ids)| !ids.is_empty())
        .map(|(value, ids)| (record_key(Kind::Equality, value), ids.clone()))
        .collect();
    assert_eq!(found, wanted);
}

fn check_ranges(view: &Published, model: &Model, bound: &[u8]) {
    let exact = bound.len() <= ORDERED_MAX;
    type Holds<'a> = &'a dyn Fn(&[u8]) -> bool;
    let cases: [(KeyRange, Holds<'_>); 3] = [
        (KeyRange::at_least(Kind::Equality, bound), &|value| value >= bound),
        (KeyRange::at_most(Kind::Equality, bound), &|value| value <= bound),
        (KeyRange::prefix(Kind::Equality, bound), &|value| value.starts_with(bound)),
    ];
    for (range, holds) in cases {
        let mut wanted = BTreeSet::new();
        let mut entries = 0;
        for ids in model.iter().filter(|(value, _)| holds(value)).map(|(_, ids)| ids) {
            wanted.extend(ids.iter().copied());
            entries += ids.len() as u64;
        }
        let mut keys_left = u64::MAX;
        let found = members(&posting::read_range(view, TREE, &range, 0, &mut keys_left).unwrap().unwrap());
        let keys = u64::MAX - keys_left;
        assert!(keys == 0 || posting::read_range(view, TREE, &range, 0, &mut (keys - 1)).unwrap().is_none());
        let counted = posting::count_range(view, TREE, &range, 1_000).unwrap();
        if exact {
            assert_eq!(found, wanted);
            assert!(counted.complete && (counted.count > 0 || entries == 0));
            assert!(counted.count == entries || !view.backlog.is_empty());
        } else {
            assert!(found.is_superset(&wanted));
        }
        let few = posting::count_range(view, TREE, &range, 1).unwrap();
        assert!(few.count <= counted.count && (!few.complete || few == counted));
    }
}

/// Compares `cache`, which has seen earlier versions, with a direct read.
fn check_cached(view: &Published, cache: &RangeCache) {
    let range = KeyRange::prefix(Kind::Equality, b"a");
    let all = posting::read_range(view, TREE, &range, 0, &mut { u64::MAX }).unwrap().unwrap();
    for (from, keys_max) in [(140_000, 2), (140_000, u64::MAX), (1, u64::MAX), (70_000, 2)] {
        let Some(found) = cache.read(view, (TREE, &range), from, &mut { keys_max }).unwrap() else {
            assert_eq!(keys_max, 2);
            continue;
        };
        assert!(all.iter_from(from).all(|id| found.ids.contains(id)));
        assert!(!found.is_exact || found.ids.iter_from(from).eq(all.iter_from(from)));
        assert!(found.is_exact || !view.backlog.is_empty());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn posting_lists_match_the_model(steps in steps(), written in 0..30_usize) {
        let folder = tempfile::tempdir().unwrap();
        let store = store(&folder);
        let (mut model, mut backlog) = (Model::new(), Backlog::default());
        let (values, cache) = (values(), RangeCache::default());
        for (number, step) in steps.into_iter().enumerate() {
            let mut txn = store.begin();
            let (at, add, ids) = match step {
                Step::Add(at, ids) => (at, true, ids),
                Step::Remove(at, ids) => (at, false, ids),
                Step::RemoveAll(at) => (at, false, model.get(&values[at]).cloned().unwrap_or_default()),
            };
            let own = model.entry(values[at].clone()).or_default();
            let key = record_key(Kind::Equality, &values[at]);
            let list: Vec<u64> = ids.iter().copied().collect();
            if number >= written {
                let (mut run, edit) = (Run::default(), if add { Edit::Add } else { Edit::Remove });
                run.push(&key, list.iter().map(|id| (*id, edit)));
                backlog.push(TREE, run);
                *own = if add { &*own | &ids } else { &*own - &ids };
            } else if add {
                let new = ids.difference(own).count() as u64;
                prop_assert_eq!(posting::add(&mut txn, TREE, &key, &list).unwrap(), new);
                own.extend(ids);
            } else {
                let gone = ids.intersection(own).count() as u64;
                prop_assert_eq!(posting::remove(&mut txn, TREE, &key, &list).unwrap(), gone);
                own.retain(|id| !ids.contains(id));
            }
            let view = Published::new(txn.commit(&number.to_be_bytes()).unwrap(), backlog.clone());
            check_cached(&view, &cache);
        }
        check(&Published::new(store.view(), backlog.clone()), &model);
        let mut txn = store.begin();
        maintain::write_backlog(&mut txn, &mut backlog, TREE).unwrap();
        let settled = Published::settled(txn.commit(&[]).unwrap());
        check(&settled, &model);
        check_records(&settled, &model);
    }
}

#[test]
fn a_bulk_built_list_round_trips() {
    let folder = tempfile::tempdir().unwrap();
    let store = store(&folder);
    let mut txn = store.begin();
    let mut list = crate::index::list_builder::ListBuilder::default();
    for count in [1u64, 2, 64, 65, 5_000, 200_000] {
        let ids: Vec<u64> = (0..count).map(|at| at * 3).collect();
        let mut before: Option<Vec<u8>> = None;
        ids.iter().for_each(|id| list.push(*id));
        list.finish(&record_key(Kind::Presence, &[]), |key, value| {
            assert!(before.as_deref().is_none_or(|before| before < key), "records come in key order");
            before = Some(key.to_vec());
            txn.put(TREE, key, value)
        })
        .unwrap();
        let read = posting::read(&txn, TREE, &record_key(Kind::Presence, &[]), 0).unwrap();
        assert_eq!(read.iter_from(0).collect::<Vec<_>>(), ids);
    }
}

#[test]
fn damaged_records_are_errors() {
    let folder = tempfile::tempdir().unwrap();
    let store = store(&folder);
    let key = record_key(Kind::Equality, b"x");
    let damaged: [&[u8]; 8] = [
        b"",
        b"\x09",
        b"\x01",
        b"\x01\x80",
        b"\x01\x05\x05",
        b"\x02\x05\x00",
        b"\x02\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x01",
        b"\x03",
    ];
    for value in damaged {
        let mut txn = store.begin();
        txn.put(TREE, &key, value).unwrap();
        assert!(posting::read(&txn, TREE, &key, 0).is_err(), "{}", value.escape_ascii());
        assert!(posting::add(&mut txn, TREE, &key, &[1]).is_err());
    }
}
