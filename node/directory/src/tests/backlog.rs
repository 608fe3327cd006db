//! Tests that the backlog of the indexes is never lost, and stays within its limits.

use super::*;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

fn person(number: usize) -> String {
    format!("cn=Person {number},dc=example,dc=com")
}

fn index_digests(view: &ReadView) -> Vec<bindery_store::TreeDigest> {
    view.store().tree_digests().into_iter().filter(|own| own.tree.0 >= FIRST_INDEX_TREE).collect()
}

#[test]
fn a_short_lived_entry_never_reaches_the_index_trees() {
    let mut node = Node::new();
    let before = index_digests(&node.settled());
    node.add_person(&person(1)).unwrap();
    let with_entry = node.view();
    assert_eq!((node.indexed("cn", "person 1"), index_digests(&with_entry)), (1, before.clone()));
    node.delete(&person(1)).unwrap();
    assert_eq!(node.indexed("cn", "person 1"), 0);
    assert!(node.view().store().backlog.is_empty() && !with_entry.store().backlog.is_empty());
    assert_eq!(index_digests(&node.view()), before);
}

#[test]
fn a_growing_backlog_is_written() {
    let mut node = Node::new();
    for number in 0..1_100 {
        node.add_person(&person(number)).unwrap();
        let view = node.view();
        let backlog = &view.store().backlog;
        assert!(backlog.trees().into_iter().all(|tree| backlog.of(tree).len() <= 2_048));
        assert_eq!(node.indexed("cn", "some one"), number as u64 + 1);
    }
    node.check();
}

#[test]
fn old_views_cannot_keep_more_than_the_budget() {
    const BUDGET_BYTES: usize = 256 << 10;
    let mut node = Node::new();
    node.directory.checkpoint().unwrap();
    let options = DirectoryOptions { index_changes_bytes: BUDGET_BYTES, ..options() };
    let elsewhere = tempfile::tempdir().unwrap();
    drop(std::mem::replace(&mut node.directory, open(elsewhere.path())));
    node.directory = Directory::open(Arc::new(OsFiles), node.folder.path(), options).unwrap();
    let views =
        (0..300).map(|number| node.add_person(&person(number)).map(|_| node.view()).unwrap()).collect::<Vec<_>>();
    assert!((BUDGET_BYTES / 4..BUDGET_BYTES).contains(&views[0].store().backlog.bytes()));
    node.check();
}

#[test]
fn a_checkpoint_during_writes_has_complete_indexes() {
    let mut node = Node::new();
    for round in 0..10 {
        let (directory, is_done) = (node.directory.clone(), AtomicBool::new(false));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                directory.checkpoint().unwrap();
                is_done.store(true, Relaxed);
            });
            for number in (0..200).take_while(|number| *number < 2 || !is_done.load(Relaxed)) {
                node.add_person(&person(round * 200 + number)).unwrap();
            }
        });
        let crashed = tempfile::tempdir().unwrap();
        std::fs::copy(node.folder.path().join("store"), crashed.path().join("store")).unwrap();
        check_consistent(&open(crashed.path()).view());
    }
}
