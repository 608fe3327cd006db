//! Tests the special cases of references and memberships.

use super::*;
use crate::change::op::{schema_add, schema_change};
use crate::command::Suffix;
use bindery_model::schema::DefinitionKind;

#[test]
fn a_placeholder_replaces_the_last_required_member() {
    let mut node = two_people();
    node.add_group(GROUP, &[ANN]);
    node.delete(ANN).unwrap();
    assert_eq!(node.values(GROUP, "member"), [""]);
    node.set("references.placeholder", "cn=nobody");
    node.modify(GROUP, &[(Replace, "member", &[BOB]), (Add, "owner", &[BOB])]).unwrap();
    node.delete(BOB).unwrap();
    assert_eq!(node.values(GROUP, "member"), ["cn=nobody"]);
    assert_eq!(node.values(GROUP, "owner"), NONE);
    node.check();
}

#[test]
fn a_reference_in_an_rdn_stays_and_the_others_follow() {
    let mut node = two_people();
    let holder = format!("seeAlso={},{TOP}", ANN.replace(',', "\\,"));
    let values = [ANN, &format!("cn=phone,{ANN}")];
    node.add(&holder, &[("objectClass", &["device"]), ("cn", &["x"]), ("seeAlso", &values)]).unwrap();
    assert_eq!(node.rename(ANN, "uid=anna", true, None).unwrap().repair, 0);
    assert_eq!(node.values(&holder, "seeAlso"), [&format!("cn=phone,uid=anna,{TOP}"), ANN]);
    node.check();
}

#[test]
fn a_uid_counts_only_in_its_own_suffix() {
    let mut node = two_people();
    node.run(Command::new(&ADMIN, Operation::SuffixAdd(Suffix { dn: "ou=other".into() }))).unwrap();
    node.add_ou("ou=other").unwrap();
    node.add_person("uid=ann,ou=other").unwrap();
    let other = "cn=group,ou=other";
    for dn in [GROUP, other] {
        node.add(dn, &[("objectClass", &["posixGroup"]), ("gidNumber", &["1"]), ("memberUid", &["ann", "bob"])])
            .unwrap();
    }
    assert_eq!(node.shown(&ADMIN, ANN, "memberOf"), [GROUP]);
    assert_eq!(node.matching(&ADMIN, &format!("(memberOf={other})")), NONE);
    node.rename(ANN, "uid=anna", true, None).unwrap();
    node.rename(BOB, "uid=bob", true, Some("ou=other")).unwrap();
    assert_eq!(node.values(GROUP, "memberUid"), ["anna"]);
    assert_eq!(node.values(other, "memberUid"), ["ann", "bob"]);
}

#[test]
fn references_stay_at_level_1_and_when_turned_off() {
    let mut off = Node::raised();
    off.set("references.attributes", "off");
    for (mut node, has_history) in [(Node::new(), false), (off, true)] {
        node.add_person(ANN).unwrap();
        node.add_group(GROUP, &[ANN]);
        assert_eq!(node.shown(&ADMIN, ANN, "memberOf"), [GROUP]);
        assert_eq!(node.delete(ANN).unwrap().repair, 0);
        assert_eq!(node.values(GROUP, "member"), [ANN]);
        let is_history = |(tree, key): &(u32, Vec<u8>)| *tree == tables::HISTORY.0 || key == tables::META_HISTORY;
        assert_eq!(dump(&node.settled()).keys().any(is_history), has_history);
    }
}

#[test]
fn a_member_with_a_long_dn_leaves_a_large_group_in_one_pass() {
    let mut node = Node::raised();
    let unit = format!("ou={},{TOP}", "x".repeat(300));
    let members: Vec<_> = (0..1000).map(|at| format!("uid=p{at},{unit}")).collect();
    node.add_ou(&unit).unwrap();
    node.add_person(&members[0]).unwrap();
    node.add_group(GROUP, &strs(&members));
    assert_eq!(node.delete(&members[0]).unwrap().repair, 0);
    assert_eq!(node.values(GROUP, "member").len(), 999);
}

#[test]
fn many_references_change_in_steps_while_the_member_keeps_its_rights() {
    let mut node = two_people();
    (0..300).for_each(|at| node.add_group(&format!("cn=g{at},{TOP}"), &[ANN]));
    node.set("access.rules", &format!("access to * by group=\"cn=g299,{TOP}\" read"));
    let (start, anna) = (head(&node), format!("uid=anna,{TOP}"));
    let repair = node.rename(ANN, "uid=anna", true, None).unwrap().repair;
    assert_eq!(node.shown(&node.user(&anna), &anna, "memberOf").len(), 300);
    assert_eq!(kind(node.add_person(ANN)), OpErrorKind::Deferred);
    node.delete(BOB).unwrap();
    assert!(node.settle() >= 2);
    assert_eq!(changes(&node.view(), start).iter().filter(|(_, record)| record.caused_by == repair).count(), 300);
    node.add_person(ANN).unwrap();
    assert_eq!(node.shown(&ADMIN, ANN, "memberOf"), NONE);
}

#[test]
fn a_stored_member_of_is_hidden() {
    let mut node = Node::new();
    node.add_group(GROUP, &[BOB]);
    node.block(ExistingMode::Error, &[(ANN, &[("objectClass", &["account"]), ("memberOf", &[GROUP])])])
        .into_result()
        .unwrap();
    assert_eq!(node.values(ANN, "memberOf"), [GROUP]);
    assert_eq!(node.shown(&ADMIN, ANN, "memberOf"), NONE);
    assert!(!node.shown(&ADMIN, ANN, "+").contains(&GROUP.to_owned()));
    assert_eq!(node.matching(&ADMIN, &format!("(|(memberOf=*)(memberOf={GROUP}))")), NONE);
    assert!(node.view().compare(ANN, "memberOf", GROUP.as_bytes(), &ADMIN).is_err());
}

#[test]
fn a_repair_passes_over_a_deleted_entry_that_an_index_still_lists() {
    let mut node = two_people();
    let definition = "attributetype ( 1.3.6.1.4.1.32473.1 NAME 'badge' SUP name )";
    node.run(schema_add::prepare(&node.view(), &ADMIN, definition.to_owned()).unwrap()).unwrap();
    let drop = schema_change::prepare_drop(&node.view(), &ADMIN, DefinitionKind::AttributeType, "badge").unwrap();
    // The drop has looked for such values already.
    node.add_group(GROUP, &[&format!("badge=1,{ANN}")]);
    node.run(drop).unwrap();
    node.delete(GROUP).unwrap();
    node.rename(ANN, "uid=eve", true, None).unwrap();
    node.settle();
}

#[test]
fn the_history_cuts_a_name_that_moves_have_made_huge() {
    let mut node = two_people();
    node.raise_to(FEATURE_LEVEL);
    let (short, long) = (format!("ou=a,{TOP}"), format!("ou={},{TOP}", "b".repeat(60_000)));
    node.add(&short, &[("objectClass", &["organizationalUnit"]), ("seeAlso", &[BOB])]).unwrap();
    let id = node.id(&short).unwrap();
    for _ in 0..5 {
        node.rename(&short, split(&long).0, true, None).unwrap();
        node.add_ou(&short).unwrap();
        node.rename(&long, split(&long).0, true, Some(&short)).unwrap();
    }
    let before = head(&node);
    node.delete(BOB).unwrap();
    let (_, repair) = changes(&node.view(), before).pop().unwrap();
    assert_eq!((repair.entry_id, repair.dn.len() / 60_000), (id, 2));
}
