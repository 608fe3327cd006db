//! Adds, modifications, renames and deletions.

use super::*;
use std::assert_matches;

#[test]
fn t15_rfc4511_4_6_replace_delete_and_add() {
    let (mut client, base) = place("T15");
    let dn = person(&mut client, &base, "t15", &[("l", &["here"])]);
    for (change, code) in [
        ((Replace, "title", &[][..]), 0),
        ((Delete, "title", &[][..]), 16),
        ((Delete, "l", &["there"][..]), 16),
        ((Add, "l", &["HERE"][..]), 20),
        ((Add, "title", &["twice", "Twice"][..]), 20),
    ] {
        client.modify(&dn, &[change]).expect("a connection").is(code);
    }
    assert_eq!(read(&mut client, &dn, "l"), ["here"]);
    assert!(read(&mut client, &dn, "title").is_empty());
}

#[test]
fn t16_indexes_follow_replace() {
    let (mut client, base) = place("T16");
    let dn = person(&mut client, &base, "t16", &[("mail", &["t16a@x"])]);
    let check = |client: &mut Client, gone: &str, there: &str| {
        assert_eq!(hits(client, SUFFIX, &format!("(mail={gone})")), 0);
        assert_eq!(hits(client, SUFFIX, &format!("(mail={there})")), 1);
    };
    client.modify(&dn, &[(Replace, "mail", &["t16b@x"])]).expect("a connection").ok();
    check(&mut client, "t16a@x", "t16b@x");
    client.modify(&dn, &[(Delete, "mail", &[]), (Add, "mail", &["t16c@x"])]).expect("a connection").ok();
    check(&mut client, "t16b@x", "t16c@x");
    client.modify(&dn, &[(Delete, "mail", &["t16c@x"]), (Add, "mail", &["t16c@x"])]).expect("a connection").ok();
    check(&mut client, "t16b@x", "t16c@x");
}

#[test]
fn t17_rfc4511_4_6_changes_are_ordered_and_atomic() {
    let (mut client, base) = place("T17");
    let dn = person(&mut client, &base, "t17", &[("description", &["old"])]);
    let changes: &[(ChangeOperation, &str, &[&str])] = &[
        (Delete, "description", &[]),
        (Add, "description", &["x"]),
        (Delete, "description", &["x"]),
        (Add, "description", &["y"]),
    ];
    client.modify(&dn, changes).expect("a connection").ok();
    assert_eq!(read(&mut client, &dn, "description"), ["y"]);
    let failing: &[(ChangeOperation, &str, &[&str])] =
        &[(Add, "description", &["y1", "y2"]), (Delete, "title", &["none"])];
    client.modify(&dn, failing).expect("a connection").is(16);
    assert_eq!(read(&mut client, &dn, "description"), ["y"]);
}

#[test]
fn t19_rfc4525_increment() {
    let (mut client, base) = place("T19");
    let dn = person(&mut client, &base, "t19", &[("testSubInteger", &["41"])]);
    client.modify(&dn, &[(Increment, "testSubInteger", &["1"])]).expect("a connection").ok();
    assert_eq!(read(&mut client, &dn, "testSubInteger"), ["42"]);
    let outcome = client.modify(&dn, &[(Increment, "sn", &["1"])]).expect("a connection");
    assert_matches!(outcome.code, 19 | 21, "{outcome:?}");
    client.modify(&dn, &[(Increment, "testInteger", &["1"])]).expect("a connection").is(16);
    client.modify(&dn, &[(Replace, "testSubInteger", &["9223372036854775807"])]).expect("a connection").ok();
    let outcome = client.modify(&dn, &[(Increment, "testSubInteger", &["1"])]).expect("a connection");
    let value = read(&mut client, &dn, "testSubInteger");
    match outcome.code {
        0 => assert_eq!(value, ["9223372036854775808"]),
        _ => assert_eq!(value, ["9223372036854775807"]),
    }
}

#[test]
fn t21_rfc4511_4_9_old_rdn_values_and_indexes() {
    let (mut client, base) = place("T21");
    let add = |client: &mut Client, tag: &str| {
        let (a, b) = (format!("{tag}a"), format!("{tag}b"));
        let dn = format!("cn={a}+sn={b},{base}");
        client.add(&dn, &[("objectClass", &["person"]), ("cn", &[&a]), ("sn", &[&b])]).expect("a connection").ok();
        dn
    };
    let dn = add(&mut client, "t21k");
    client.modify_dn(&dn, "cn=t21kc", false, None).expect("a connection").ok();
    assert_eq!(hits(&mut client, &base, "(cn=t21ka)"), 1);
    assert_eq!(hits(&mut client, &base, "(sn=t21kb)"), 1);
    assert_eq!(hits(&mut client, &base, "(cn=t21kc)"), 1);
    let dn = add(&mut client, "t21d");
    // sn is required, so deleting the old value must be refused and change nothing.
    let outcome = client.modify_dn(&dn, "cn=t21dc", true, None).expect("a connection");
    assert_matches!(outcome.code, 65, "{outcome:?}");
    assert_eq!(hits(&mut client, &base, "(cn=t21da)"), 1);
    client.modify_dn(&dn, "cn=t21dc+sn=new", true, None).expect("a connection").ok();
    assert_eq!(hits(&mut client, &base, "(cn=t21da)"), 0);
    assert_eq!(hits(&mut client, &base, "(sn=t21db)"), 0);
    assert_eq!(hits(&mut client, &base, "(&(cn=t21dc)(sn=new))"), 1);
    client.modify_dn(&format!("cn=t21dc+sn=new,{base}"), "cn=t21kc", false, None).expect("a connection").is(68);
    assert_eq!(hits(&mut client, &base, "(&(cn=t21dc)(sn=new))"), 1);
}

#[test]
fn rfc4511_4_9_a_subtree_moves_with_its_root() {
    let (mut client, base) = place("Move");
    for name in ["from", "to"] {
        let dn = format!("ou={name},{base}");
        client.add(&dn, &[("objectClass", &["organizationalUnit"])]).expect("a connection").ok();
    }
    let child = person(&mut client, &format!("ou=from,{base}"), "child", &[]);
    let to = format!("ou=to,{base}");
    client.modify_dn(&format!("ou=from,{base}"), "ou=moved", true, Some(&to)).expect("a connection").ok();
    assert_eq!(client.search(&search(&child, "(objectClass=*)").base_only()).expect("a connection").outcome.code, 32);
    let found = client.search(&search(&base, "(cn=child)")).expect("a connection").ok();
    assert_eq!(found.dns(), [format!("cn=child,ou=moved,ou=to,{base}")]);
    let outcome = client.modify_dn(&to, "ou=to", true, Some(&format!("ou=moved,{to}"))).expect("a connection");
    assert_matches!(outcome.code, 53 | 64 | 80, "moved under itself: {outcome:?}");
}

#[test]
fn t22_rfc4512_2_3_1_an_rdn_cannot_repeat_a_type() {
    let (mut client, base) = place("T22");
    let outcome = client
        .add(&format!("cn=a+cn=b,{base}"), &[("objectClass", &["person"]), ("cn", &["a", "b"]), ("sn", &["x"])])
        .expect("a connection");
    assert_matches!(outcome.code, 34 | 64, "{outcome:?}");
}

#[test]
fn t24_a_naming_attribute_needs_an_equality_rule() {
    let (mut client, base) = place("T24");
    let dn = person(&mut client, &base, "t24", &[("testNoMatching", &["x"])]);
    let outcome = client.modify_dn(&dn, "testNoMatching=x", false, None).expect("a connection");
    assert_matches!(outcome.code, 34 | 64, "{outcome:?}");
    assert_eq!(hits(&mut client, &base, "(cn=t24)"), 1);
}

#[test]
fn t28_rfc4511_4_8_only_leaves_are_deleted() {
    let (mut client, base) = place("T28");
    let parent = format!("ou=parent,{base}");
    client.add(&parent, &[("objectClass", &["organizationalUnit"])]).expect("a connection").ok();
    let child = person(&mut client, &parent, "child", &[]);
    client.delete(&parent).expect("a connection").is(66);
    assert_eq!(read(&mut client, &parent, "hasSubordinates"), ["TRUE"]);
    assert_eq!(read(&mut client, &parent, "numSubordinates"), ["1"]);
    assert_eq!(hits(&mut client, &base, "(&(ou=parent)(hasSubordinates=TRUE))"), 1);
    client.delete(&child).expect("a connection").ok();
    assert_eq!(read(&mut client, &parent, "hasSubordinates"), ["FALSE"]);
    assert_eq!(hits(&mut client, &base, "(&(ou=parent)(hasSubordinates=TRUE))"), 0);
    client.delete(&parent).expect("a connection").ok();
    client.delete(&parent).expect("a connection").is(32);
}
