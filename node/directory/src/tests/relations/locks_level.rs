//! Tests what [`LOCKS_LEVEL`] changes. Below it, apply must still agree with older nodes.

use super::*;
use crate::change::op::schema_add;
use crate::command::{FEATURE_LEVEL, LOCKS_LEVEL, Transaction};
use crate::error::DirectoryError;
use crate::state::applied::label;
use crate::whole::install::{make_durable, store_path};
use bindery_model::filter::Filter;

/// Runs `test` with Ann and Bob just below the level, and then at the level.
fn below_and_at<T>(test: impl Fn(&mut Node) -> T) -> [T; 2] {
    [LOCKS_LEVEL - 1, LOCKS_LEVEL].map(|last| {
        let mut node = two_people();
        node.raise_to(last);
        node.set("access.rules", "access to * by users write");
        let result = test(&mut node);
        assert_batching_is_irrelevant(&node);
        result
    })
}

fn write_by_ann(node: &Node) -> Command {
    let request = ModifyRequest { dn: BOB.into(), changes: vec![(Replace, "title".into(), bytes(&["x"]))] };
    modify::prepare(&node.view(), &node.user(ANN), request).unwrap()
}

#[test]
fn only_a_deliberate_lock_stops_a_write_that_is_under_way() {
    for (attribute, value, stops) in [
        ("nsAccountLock", "TRUE", true),
        ("nsAccountLock", "FALSE", false),
        ("pwdAccountLockedTime", "000001010000Z", true),
        ("pwdAccountLockedTime", "20240101000000Z", false),
        ("pwdEndTime", "20241231000000Z", true),
        // This has passed, but not by the time of the log.
        ("pwdEndTime", "20250102000000Z", false),
    ] {
        let refusals = below_and_at(|node| {
            let policy = format!("cn=policy,{TOP}");
            node.add(&policy, &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"])])
                .unwrap();
            node.set("password.policy", &policy);
            let write = write_by_ann(node);
            let proxied = Command::new(&ADMIN, Operation::Transaction(Transaction { updates: vec![write.clone()] }));
            node.modify(ANN, &[(Replace, attribute, &[value])]).unwrap();
            [write, proxied].map(|command| node.run(command).err().map(|error| error.kind))
        });
        assert_eq!(refusals, [[None; 2], [stops.then_some(OpErrorKind::InsufficientAccess); 2]], "{attribute} {value}");
    }
}

#[test]
fn member_uid_follows_the_uid_in_the_new_name() {
    let members = below_and_at(|node| {
        node.modify(ANN, &[(Add, "uid", &["berg", "lind"])]).unwrap();
        node.add(GROUP, &[("objectClass", &["posixGroup"]), ("gidNumber", &["1"]), ("memberUid", &["ann"])]).unwrap();
        node.rename(ANN, "userid=Lind", true, None).unwrap();
        node.values(GROUP, "memberUid")
    });
    assert_eq!(members, [["berg"], ["lind"]]);
}

#[test]
fn an_index_keeps_a_key_that_two_values_of_a_stricter_subtype_share() {
    let found = below_and_at(|node| {
        let text = "attributetype ( 1.1.1.1 NAME 'exactName' SUP name EQUALITY caseExactMatch )";
        node.run(schema_add::prepare(&node.view(), &ADMIN, text.into()).unwrap()).unwrap();
        let values: Vec<_> = (0..200).flat_map(|at| [format!("n{at}"), format!("N{at}")]).collect();
        node.modify(ANN, &[(Add, "objectClass", &["extensibleObject"]), (Add, "exactName", &strs(&values))]).unwrap();
        node.modify(ANN, &[(Delete, "exactName", &["n1", "n2", "N2"])]).unwrap();
        ["n1", "n2"].map(|value| node.indexed("name", value))
    });
    assert_eq!(found, [[0, 0], [1, 0]]);
}

#[test]
fn the_assertion_of_an_add_sees_the_dn() {
    let within = format!("(entryDN:dnSubtreeMatch:={TOP})");
    for (filter, holds) in [(&*within, true), ("(dc:dn:=example)", true), ("(|(entryDN=o=x)(dc:dn:=org))", false)] {
        let is_added = below_and_at(|node| {
            let request = AddRequest { dn: GROUP.into(), attributes: attribute_list(&[("objectClass", &["device"])]) };
            let command = add::prepare(&node.view(), &ADMIN, request).unwrap();
            node.run(command.asserting(Some(&Filter::parse(filter).unwrap()))).is_ok()
        });
        assert_eq!(is_added, [false, holds], "{filter}");
    }
}

#[test]
fn the_format_keeps_out_versions_that_do_not_check_the_level() {
    let formats = below_and_at(|node| node.view().store().get_vec(tables::META, tables::META_FORMAT).unwrap().unwrap());
    assert_eq!(formats, [2_u32, 3].map(u32::to_be_bytes));
}

#[test]
fn a_store_at_an_unknown_level_does_not_open() {
    let folder = tempfile::tempdir().unwrap();
    let store = bindery_store::Store::open(Arc::new(OsFiles), &store_path(folder.path()), options().store).unwrap();
    let mut txn = store.begin();
    txn.put(tables::META, tables::META_FEATURE, &(FEATURE_LEVEL + 1).to_be_bytes()).unwrap();
    txn.commit(&label(None)).unwrap();
    make_durable(store, None).unwrap();
    let opened = Directory::open(Arc::new(OsFiles), folder.path(), options());
    assert!(matches!(opened, Err(DirectoryError::FeatureLevel { known: FEATURE_LEVEL, .. })));
}
