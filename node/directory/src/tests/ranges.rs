//! Tests searches that resume within a wide range of index keys.

use super::search::Ask;
use super::*;
use crate::change::op::index_change;
use crate::search::request::SearchOutcome;

fn dn(number: usize) -> String {
    format!("ou={number},dc=example,dc=com")
}

/// Returns a value that sorts like `rank`. It is long, so that the index has many pages.
fn value(rank: usize) -> String {
    format!("{rank:05}{}", "x".repeat(100))
}

/// Creates `count` entries, whose `dnQualifier` has the rank of their number.
fn ranked(count: usize) -> Node {
    let mut node = Node::new();
    let types = IndexTypes::EQUALITY.or(IndexTypes::ORDERING);
    node.run(index_change::prepare_add(&node.view(), &ADMIN, "dnQualifier", types).unwrap()).unwrap();
    super::index::build_all(&mut node);
    let classes = ["organizationalUnit", "extensibleObject"];
    let entry = |n| block_entry(&dn(n), &[("objectClass", &classes), ("dnQualifier", &[&value(n)])]);
    for first in (0..count).step_by(1_000) {
        let entries = (first..count.min(first + 1_000)).map(entry).collect();
        node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    }
    node.settled();
    node
}

fn set_rank(node: &mut Node, number: usize, rank: usize) {
    node.modify(&dn(number), &[(ChangeKind::Replace, "dnQualifier", &[&value(rank)])]).unwrap();
}

#[test]
fn each_page_sees_the_writes_before_it() {
    const COUNT: usize = 1_200;
    let mut node = ranked(COUNT);
    let (mut ranks, first_id): (Vec<usize>, _) = ((0..COUNT).collect(), node.id(&dn(0)).unwrap());
    let filters = [
        ("(dnQualifier>=00400)", 400..COUNT),
        ("(&(dnQualifier>=00400)(dnQualifier<=00900))", 400..900),
        ("(&(ou=*)(dnQualifier<=00900)(!(dnQualifier>=00400)))", 0..400),
    ];
    for round in 0..60 {
        // Only additions at first, which leave the result exact. Later, ranks are replaced.
        let number = round * 419 % COUNT;
        if round < 4 {
            let attributes: [(_, &[&str]); 2] =
                [("objectClass", &["organizationalUnit", "extensibleObject"]), ("dnQualifier", &[&value(number)])];
            node.add(&dn(ranks.len()), &attributes).unwrap();
            ranks.push(number);
        } else {
            ranks[number] = (ranks[number] + 500) % COUNT;
            set_rank(&mut node, number, ranks[number]);
        }
        let view = if round % 7 == 6 { node.settled() } else { node.view() };
        let after = round * 97 % 300;
        for (filter, wanted) in &filters {
            let resume_after = Some(first_id + after as u64);
            let (found, _) = Ask { filter, resume_after, attributes: &["1.1"], ..Ask::default() }.run(&view).unwrap();
            let expected = (after + 1..ranks.len()).filter(|number| wanted.contains(&ranks[*number]));
            assert!(found.into_iter().map(|(dn, _)| dn).eq(expected.map(dn)), "{filter} in round {round}");
        }
    }
}

#[test]
fn later_pages_do_not_read_the_range_again() {
    // The larger range exceeds the budget of a plan, so that search scans the entries.
    let mut node = ranked(21_000);
    for filter in ["(dnQualifier<=10000)", "(dnQualifier>=00000)"] {
        let (mut resume_after, mut lookups) = (None, Vec::new());
        for page in 0..5 {
            set_rank(&mut node, 9_000 + page, 0);
            let counted = |node: &Node| node.directory.store_stats().cache;
            let before = counted(&node);
            let ask = Ask { filter, page_size: Some(2), resume_after, ..Ask::default() };
            let (_, SearchOutcome::Page { next }) = ask.run(&node.view()).unwrap() else { panic!("no next page") };
            let after = counted(&node);
            lookups.push(after.hits + after.page_ins - before.hits - before.page_ins);
            resume_after = Some(next);
        }
        assert!(lookups[2..].iter().all(|later| later * 3 < lookups[0]), "{filter}: {lookups:?}");
    }
}
