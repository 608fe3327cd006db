//! Tests the allocation of numbers from `ids.ranges`.

use super::*;
use crate::command::ChangeKind::Increment;
use crate::command::OPTIONS_LEVEL;

const CLASSES: [&str; 2] = ["account", "extensibleObject"];

fn with_ranges(ranges: &str) -> Node {
    let mut node = Node::raised();
    node.set("ids.ranges", ranges);
    assert_eq!(take(&mut node), Err(OpErrorKind::Deferred), "the index is missing");
    node.settle();
    node
}

fn add(node: &mut Node, dn: &str, uid: &str, gid: &str) -> Result<[u32; 2], OpErrorKind> {
    node.add(dn, &[("objectClass", &CLASSES), ("uidNumber", &[uid]), ("gidNumber", &[gid])])
        .map_err(|error| error.kind)?;
    Ok(["uidNumber", "gidNumber"].map(|name| node.values(dn, name)[0].parse().unwrap()))
}

/// Allocates a `uidNumber`, and deletes its entry again.
fn take(node: &mut Node) -> Result<u32, OpErrorKind> {
    let dn = format!("uid=guest,{TOP}");
    let [number, _] = add(node, &dn, "-1", "1")?;
    node.delete(&dn).unwrap();
    Ok(number)
}

#[test]
fn used_numbers_are_skipped_and_refusals_take_none() {
    let mut node = with_ranges("uidNumber=10-13 gidNumber=50-59");
    assert_eq!(add(&mut node, ANN, "11", "-1"), Ok([11, 50]));
    assert_eq!(add(&mut node, ANN, "-1", "-1"), Err(OpErrorKind::EntryAlreadyExists));
    node.modify(ANN, &[(Add, "uidNumber", &["-1"])]).unwrap_err();
    assert_eq!([take(&mut node), take(&mut node)], [Ok(10), Ok(12)]);
    node.set("ids.magic", "0");
    node.modify(ANN, &[(Replace, "uidNumber", &["0"])]).unwrap();
    assert_eq!(node.values(ANN, "uidNumber"), ["13"]);
    assert_eq!(add(&mut node, BOB, "0", "1"), Err(OpErrorKind::UnwillingToPerform));
    assert_batching_is_irrelevant(&node);
}

#[test]
fn a_shared_range_gives_one_number_that_both_attributes_have_free() {
    let mut node = with_ranges("uidNumber,gidNumber=10-19");
    add(&mut node, ANN, "10", "11").unwrap();
    assert_eq!(add(&mut node, BOB, "-1", "-1"), Ok([12, 12]));
    assert_eq!(take(&mut node), Ok(13));
}

#[test]
fn a_changed_range_repeats_no_number() {
    let mut node = with_ranges("uidNumber=10-19");
    let full = Err(OpErrorKind::UnwillingToPerform);
    for (range, expected) in [
        ("10-19", [Ok(10), Ok(11)]),
        ("10-10", [full, full]),
        ("90-99", [Ok(90), Ok(91)]),
        ("9-99", [Ok(9), Ok(12)]),
        ("11-13", [Ok(13), full]),
    ] {
        node.set("ids.ranges", &format!("uidNumber={range}"));
        assert_eq!([take(&mut node), take(&mut node)], expected, "{range}");
    }
}

#[test]
fn a_long_run_of_used_numbers_is_skipped_in_steps() {
    let mut node = with_ranges("uidNumber,gidNumber=10-99999");
    for block in 0..5 {
        let entries = (0..900).map(|at| 10 + 2 * (block * 900 + at)).map(|number: u32| {
            let (uid, gid) = (number.to_string(), (number + 1).to_string());
            block_entry(
                &format!("uid={uid},{TOP}"),
                &[("objectClass", &CLASSES), ("uidNumber", &[&uid]), ("gidNumber", &[&gid])],
            )
        });
        node.run(add_block::prepare(&ADMIN, entries.collect(), ExistingMode::Error).unwrap()).unwrap();
    }
    assert_eq!([take(&mut node), take(&mut node)], [Err(OpErrorKind::Deferred), Ok(9010)]);
}

#[test]
fn samba_and_the_magic_value_never_get_the_same_number() {
    let mut node = with_ranges("uidNumber=10-19");
    node.modify(
        TOP,
        &[(Add, "objectClass", &["sambaUnixIdPool"]), (Add, "uidNumber", &["10"]), (Add, "gidNumber", &["1"])],
    )
    .unwrap();
    assert_eq!(take(&mut node), Ok(11));
    let swap = |node: &mut Node| node.modify(TOP, &[(Delete, "uidNumber", &["10"]), (Add, "uidNumber", &["11"])]);
    swap(&mut node).unwrap();
    assert_eq!(kind(swap(&mut node)), OpErrorKind::NoSuchAttribute);
    assert_eq!(node.values(TOP, "uidNumber"), ["12"]);
    assert_eq!(take(&mut node), Ok(13));
}

#[test]
fn an_increment_of_a_pool_skips_the_numbers_that_are_taken() {
    for (level, expected) in [(OPTIONS_LEVEL - 1, "11"), (OPTIONS_LEVEL, "12")] {
        let mut node = with_ranges("uidNumber=10-19");
        node.raise_to(level);
        let pool: [(_, _, &[&str]); _] =
            [(Add, "objectClass", &["sambaUnixIdPool"]), (Add, "uidNumber", &["10"]), (Add, "gidNumber", &["1"])];
        node.modify(TOP, &pool).unwrap();
        assert_eq!(take(&mut node), Ok(11));
        node.modify(TOP, &[(Increment, "uidNumber", &["1"]), (Increment, "gidNumber", &["1"])]).unwrap();
        assert_eq!([node.values(TOP, "uidNumber"), node.values(TOP, "gidNumber")], [[expected], ["2"]]);
    }
}

#[test]
fn a_pool_further_up_leaves_the_numbers_below_it_free() {
    let mut node = with_ranges("uidNumber=10-19");
    node.modify(
        TOP,
        &[(Add, "objectClass", &["sambaUnixIdPool"]), (Add, "uidNumber", &["12"]), (Add, "gidNumber", &["1"])],
    )
    .unwrap();
    node.modify(TOP, &[(Delete, "uidNumber", &["12"]), (Add, "uidNumber", &["13"])]).unwrap();
    assert_eq!([(); 3].map(|()| take(&mut node)), [Ok(10), Ok(11), Ok(14)]);
}
