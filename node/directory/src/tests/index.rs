//! Tests defining, building and dropping indexes.

use super::*;
use crate::change::op::add;
use crate::change::op::add_block;
use crate::change::op::index_build;
use crate::change::op::index_change;
use crate::command::ChangeKind::Replace;
use crate::command::PostingList;
use crate::whole::bulk::SortSpace;
use crate::whole::index_range::IndexRange;

fn add_index(node: &mut Node, attribute: &str, types: IndexTypes) -> Result<Done, OpError> {
    node.run(index_change::prepare_add(&node.view(), &ADMIN, attribute, types)?)
}

fn drop_index(node: &mut Node, attribute: &str, types: IndexTypes) -> Result<Done, OpError> {
    node.run(index_change::prepare_drop(&node.view(), &ADMIN, attribute, types)?)
}

fn sort_space(node: &Node) -> SortSpace {
    // Use the minimum budget, so that the sorter spills as early as possible.
    SortSpace { files: Arc::new(OsFiles), prefix: node.folder.path().join("postings"), budget_bytes: 0 }
}

/// Reads the next range for the indexes that are being built.
pub fn read(node: &Node) -> Option<IndexRange> {
    IndexRange::read_next(&|| node.directory.view(), &sort_space(node), || true).unwrap()
}

/// Applies all commands of `range`.
pub fn merge(node: &mut Node, mut range: IndexRange) {
    while let Some(lists) = range.next_lists().unwrap() {
        node.run(lists).unwrap();
    }
    node.run(range.end()).unwrap();
}

pub fn build_all(node: &mut Node) {
    while let Some(range) = read(node) {
        merge(node, range);
    }
}

fn people(node: &mut Node, count: usize) {
    for start in (0..count).step_by(1_000) {
        let entries = (start..count.min(start + 1_000))
            .map(|at| {
                block_entry(
                    &format!("cn=p{at},dc=example,dc=com"),
                    &[("objectClass", &["person"]), ("sn", &[&format!("s{}", at % 10)])],
                )
            })
            .collect();
        let command = add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap();
        node.run(command).unwrap();
    }
}

/// Creates a directory whose entry ids span two ranges.
fn two_ranges() -> Node {
    let mut node = Node::founded();
    let first = 65_000;
    let entries = vec![block_entry("dc=example,dc=com", &[("objectClass", &["domain"])])];
    super::bulk::load_with_next_id(&mut node, &entries, first);
    people(&mut node, 1_500);
    node
}

#[test]
fn an_index_build_tolerates_concurrent_writes() {
    let mut node = two_ranges();
    let both = IndexTypes::EQUALITY.or(IndexTypes::SUBSTRING);
    assert!(add_index(&mut node, "sn", both).unwrap().more);
    let sn = node.view().schema().attribute("sn").unwrap().id;
    let first = read(&node).unwrap();
    // Between reading and merging, write to both ranges: modify, modify and revert, delete and
    // rename. Then add an entry.
    for at in [5, 1_400] {
        let dn = |at: usize| format!("cn=p{at},dc=example,dc=com");
        node.modify(&dn(at), &[(Replace, "sn", &["changed"])]).unwrap();
        node.modify(&dn(at + 10), &[(Replace, "sn", &["changed"])]).unwrap();
        node.modify(&dn(at + 10), &[(Replace, "sn", &[&format!("s{}", at % 10)])]).unwrap();
        node.delete(&dn(at + 20)).unwrap();
        node.rename(&dn(at + 30), &format!("cn=renamed{at}"), true, None).unwrap();
    }
    node.add("cn=new,dc=example,dc=com", &[("objectClass", &["person"]), ("sn", &["new"])]).unwrap();
    node.check();
    merge(&mut node, first);
    let index = *node.view().indexes().find(sn).unwrap();
    assert_eq!(index.next_id, 1 << 16, "the second range is left");
    assert_eq!(node.view().indexes().ready(sn, IndexTypes::EQUALITY), None);
    let (done, entries) = node.view().index_progress(&index).unwrap();
    assert!(0 < done && done < entries, "{done} of {entries}");
    // Also write to the range that is already merged.
    node.modify("cn=p7,dc=example,dc=com", &[(Replace, "sn", &["changed"])]).unwrap();
    node.delete("cn=p8,dc=example,dc=com").unwrap();
    build_all(&mut node);
    assert!(node.view().indexes().ready(sn, both).is_some());
    assert_eq!(node.indexed("sn", "changed"), 3);
    node.check();
}

#[test]
fn a_range_can_be_merged_twice_and_by_two_leaders() {
    let mut node = two_ranges();
    add_index(&mut node, "sn", IndexTypes::EQUALITY).unwrap();
    let [mut early, late] = [(); 2].map(|()| read(&node).unwrap());
    node.modify("cn=p5,dc=example,dc=com", &[(Replace, "sn", &["changed"])]).unwrap();
    let lists = early.next_lists().unwrap().unwrap();
    merge(&mut node, late);
    node.modify("cn=p6,dc=example,dc=com", &[(Replace, "sn", &["changed"])]).unwrap();
    node.run(lists.clone()).unwrap();
    merge(&mut node, early);
    build_all(&mut node);
    // Lists that arrive after the build has finished are ignored.
    node.run(lists).unwrap();
    node.check();
}

#[test]
fn adding_an_index_type_restarts_the_build() {
    let mut node = two_ranges();
    add_index(&mut node, "sn", IndexTypes::EQUALITY).unwrap();
    let early = read(&node).unwrap();
    let before = read(&node).unwrap();
    merge(&mut node, before);
    node.modify("cn=p5,dc=example,dc=com", &[(Replace, "sn", &["changed"])]).unwrap();
    assert!(add_index(&mut node, "sn", IndexTypes::SUBSTRING).unwrap().more);
    // This range belongs to the abandoned build, so it is ignored.
    merge(&mut node, early);
    let sn = node.view().schema().attribute("sn").unwrap().id;
    assert_eq!(node.view().indexes().find(sn).unwrap().next_id, 1);
    build_all(&mut node);
    node.check();
    assert!(read(&node).is_none());
}

#[test]
fn a_large_attribute_is_indexed_value_by_value() {
    let mut node = Node::new();
    let members: Vec<String> = (0..2_000).map(|at| format!("cn=m{at},dc=example,dc=com")).collect();
    let members: Vec<&str> = members.iter().map(String::as_str).collect();
    node.add("cn=all,dc=example,dc=com", &[("objectClass", &["groupOfUniqueNames"]), ("uniqueMember", &members)])
        .unwrap();
    add_index(&mut node, "uniqueMember", IndexTypes::EQUALITY.or(IndexTypes::PRESENCE)).unwrap();
    let range = read(&node).unwrap();
    node.modify("cn=all,dc=example,dc=com", &[(ChangeKind::Delete, "uniqueMember", &members[..3])]).unwrap();
    merge(&mut node, range);
    assert_eq!((node.indexed("uniqueMember", members[2]), node.indexed("uniqueMember", members[3])), (0, 1));
    node.check();
}

#[test]
fn malformed_posting_lists_are_refused() {
    let mut node = two_ranges();
    add_index(&mut node, "sn", IndexTypes::EQUALITY).unwrap();
    let begun = node.view().indexes().iter().find(|index| index.begun > 0).unwrap().begun;
    let list = |build, key: &[u8], ids: &[u8]| PostingList { build, key: key.to_vec(), ids: ids.to_vec() };
    for (what, list) in [
        ("a build that is not named", list(1, b"ex", &[1])),
        ("no key", list(0, b"", &[1])),
        ("a key that the store does not take", list(0, &[b'e'; 2_000], &[1])),
        ("an id twice", list(0, b"ex", &[1, 0])),
        ("no id", list(0, b"ex", &[0])),
        ("an id that is not given out yet", list(0, b"ex", &[0xff, 0xff, 0xff, 0x7f])),
        ("half a number", list(0, b"ex", &[1, 0x80])),
        ("a number that is too large", list(0, b"ex", &[0xff; 12])),
    ] {
        let before = dump(&node.settled()).len();
        let refused = node.run(index_build::prepare(vec![list], None, vec![begun]));
        assert_eq!(kind(refused), OpErrorKind::Protocol, "{what}");
        assert_eq!(dump(&node.settled()).len(), before, "{what}");
    }
    build_all(&mut node);
    node.check();
}

#[test]
fn an_index_on_an_empty_directory_is_ready_at_once() {
    let mut node = Node::founded();
    assert!(!add_index(&mut node, "sn", IndexTypes::EQUALITY).unwrap().more);
    people(&mut node, 0);
    node.add("dc=example,dc=com", &[("objectClass", &["domain"])]).unwrap();
    people(&mut node, 10);
    assert_eq!(node.indexed("sn", "s1"), 1);
    assert!(!add_index(&mut node, "sn", IndexTypes::EQUALITY).unwrap().more);
    node.check();
}

#[test]
fn dropping_one_type_builds_the_others_in_a_new_tree() {
    let mut node = Node::new();
    people(&mut node, 50);
    drop_index(&mut node, "cn", IndexTypes::SUBSTRING).unwrap();
    build_all(&mut node);
    assert_eq!(node.indexed("cn", "p7"), 1);
    node.check();
    drop_index(&mut node, "cn", IndexTypes::EQUALITY).unwrap();
    assert!(drop_index(&mut node, "cn", IndexTypes::EQUALITY).is_err());
    node.check();
    add_index(&mut node, "cn", IndexTypes::EQUALITY).unwrap();
    build_all(&mut node);
    node.check();
}

#[test]
fn an_index_is_dropped_in_the_batch_that_fills_it() {
    let mut node = Node::new();
    let add = add::prepare(
        &node.view(),
        &ADMIN,
        AddRequest {
            dn: "cn=x,dc=example,dc=com".into(),
            attributes: attribute_list(&[("objectClass", &["person"]), ("sn", &["x"])]),
        },
    )
    .unwrap();
    let drop = index_change::prepare_drop(&node.view(), &ADMIN, "cn", IndexTypes::EQUALITY).unwrap();
    let mut batch = Vec::new();
    for command in [add, drop] {
        let entry = node.entry(command.to_payload().unwrap());
        node.log.push(entry.clone());
        batch.push(entry);
    }
    node.directory.apply(&batch).unwrap();
    build_all(&mut node);
    node.check();
}

#[test]
fn index_refusals() {
    let mut node = Node::new();
    assert_eq!(kind(add_index(&mut node, "nosuch", IndexTypes::EQUALITY)), OpErrorKind::UndefinedAttributeType);
    assert_eq!(kind(add_index(&mut node, "jpegPhoto", IndexTypes::EQUALITY)), OpErrorKind::InappropriateMatching);
    assert_eq!(kind(drop_index(&mut node, "title", IndexTypes::EQUALITY)), OpErrorKind::NoSuchAttribute);
    assert!(index_change::prepare_add(&node.view(), &Identity::Anonymous, "sn", IndexTypes::EQUALITY).is_err());
}
