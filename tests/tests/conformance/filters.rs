//! Filters, matching rules and scopes.

use super::*;
use std::assert_matches;

#[test]
fn t01_rfc4515_3_escapes_are_data_and_regular_expressions_are_not() {
    let (mut client, base) = place("T01");
    for cn in ["test * me", "test x me", "a\\b", "(x)", "a.c", "abc"] {
        person(&mut client, &base, cn, &[]);
    }
    for (filter, cn) in
        [("(cn=*\\2a*)", "test * me"), ("(cn=a\\5cb)", "a\\b"), ("(cn=\\28x\\29)", "(x)"), ("(cn=a.*)", "a.c")]
    {
        let found = client.search(&search(&base, filter)).expect("a connection").ok();
        assert_eq!(found.entries.len(), 1, "{filter}: {:?}", found.dns());
        assert_eq!(found.entries[0].values("cn"), [cn], "{filter}");
    }
}

#[test]
fn t02_rfc4517_4_2_15_dn_assertions_match_in_any_spelling() {
    let (mut client, base) = place("T02");
    client
        .add(
            &format!("cn=g,{base}"),
            &[("objectClass", &["groupOfNames"]), ("member", &["uid=u1,ou=People,dc=ex,dc=com"])],
        )
        .expect("a connection")
        .ok();
    for spelling in [
        "UID=U1 , ou=people,DC=ex,dc=COM",
        "uid=\\5c751,ou=People,dc=ex,dc=com",
        "0.9.2342.19200300.100.1.1=u1,ou=People,dc=ex,dc=com",
    ] {
        assert_eq!(hits(&mut client, &base, &format!("(member={spelling})")), 1, "{spelling}");
    }
}

#[test]
fn t03_rfc4514_2_4_escaped_spaces() {
    let (mut client, base) = place("T03");
    for (dn, cn) in [("cn=\\20lead", " lead"), ("cn=trail\\20", "trail "), ("cn=a b", "a b")] {
        let dn = format!("{dn},{base}");
        let attributes: &[(&str, &[&str])] =
            &[("objectClass", &["person"]), ("sn", &["x"]), ("cn", &[cn]), ("userPassword", &["pw"])];
        client.add(&dn, attributes).expect("a connection").ok();
    }
    let lead: &[(&str, &[&str])] = &[("objectClass", &["person"]), ("sn", &["x"]), ("cn", &["lead"])];
    client.add(&format!("cn=lead,{base}"), lead).expect("a connection").is(68);
    let mut user = Client::connect(cluster().nodes[0].ldap).expect("a ready node");
    user.bind(&format!("cn=a\\20b,{base}"), "pw").expect("a connection").ok();
    client.delete(&format!("cn=\\20lead,{base}")).expect("a connection").ok();
    client.add(&format!("cn=lead,{base}"), lead).expect("a connection").ok();
}

#[test]
fn t04_rfc4511_4_5_1_7_and_intersects() {
    let (mut client, base) = place("T04");
    person(&mut client, &base, "1", &[("l", &["t04x"])]);
    person(&mut client, &base, "2", &[("ou", &["t04y"])]);
    person(&mut client, &base, "3", &[("l", &["t04x"])]);
    assert_eq!(hits(&mut client, &base, "(&(l=t04x)(ou=t04y))"), 0);
    assert_eq!(hits(&mut client, &base, "(|(l=t04x)(ou=t04y))"), 3);
}

#[test]
fn t06_rfc4511_4_5_1_7_unknown_attributes_are_undefined() {
    let (mut client, base) = place("T06");
    person(&mut client, &base, "a", &[("uid", &["t06u1"])]);
    for (filter, expected) in
        [("(nosuch=1)", 0), ("(!(nosuch=1))", 0), ("(|(nosuch=1)(uid=t06u1))", 1), ("(&(uid=t06u1)(!(nosuch=1)))", 0)]
    {
        assert_eq!(hits(&mut client, &base, filter), expected, "{filter}");
    }
}

#[test]
fn t07_rfc4511_4_5_1_7_substrings_without_a_rule_are_undefined() {
    let (mut client, base) = place("T07");
    client
        .add(
            &format!("uid=t07u1,{base}"),
            &[
                ("objectClass", &["account", "posixAccount"]),
                ("cn", &["x"]),
                ("uidNumber", &["123"]),
                ("gidNumber", &["1"]),
                ("homeDirectory", &["/"]),
            ],
        )
        .expect("a connection")
        .ok();
    for (filter, expected) in [
        ("(entryUUID=abc*)", 0),
        ("(uidNumber=1*)", 0),
        ("(|(uidNumber=1*)(uid=t07u1))", 1),
        ("(&(uidNumber=1*)(uid=t07u1))", 0),
    ] {
        assert_eq!(hits(&mut client, &base, filter), expected, "{filter}");
    }
}

#[test]
fn t09_rfc4511_4_5_1_2_scopes() {
    let (mut client, base) = place("T09");
    for name in ["a", "b", "c"] {
        let dn = format!("ou={name},{base}");
        client.add(&dn, &[("objectClass", &["organizationalUnit"])]).expect("a connection").ok();
    }
    for i in 0..50 {
        person(&mut client, &format!("ou=a,{base}"), &format!("p{i}"), &[("title", &["t09"])]);
    }
    let child = person(&mut client, &base, "child", &[("title", &["t09"])]);
    let found = client.search(&search(&base, "(title=t09)").one_level()).expect("a connection").ok();
    assert_eq!(found.dns(), [child]);
    let subordinates = search(&base, "(objectClass=*)").scope(Scope::SubordinateSubtree);
    assert_eq!(client.search(&subordinates).expect("a connection").ok().entries.len(), 54);
    assert_eq!(hits(&mut client, &base, "(objectClass=*)"), 55);
    let only = client.search(&search(&base, "(objectClass=*)").base_only()).expect("a connection").ok();
    assert_eq!(only.dns(), [base]);
}

#[test]
fn t10_rfc4512_3_3_superclasses_are_implied() {
    let (mut client, base) = place("T10");
    let dn = format!("cn=t10,{base}");
    client
        .add(&dn, &[("objectClass", &["inetOrgPerson"]), ("cn", &["t10"]), ("sn", &["x"])])
        .expect("a connection")
        .ok();
    for filter in ["(objectClass=person)", "(objectClass=PERSON)", "(objectClass=2.5.6.6)", "(objectClass=top)"] {
        assert_eq!(hits(&mut client, &base, &format!("(&(cn=t10){filter})")), 1, "{filter}");
    }
    let outcome = client.modify(&dn, &[(Add, "objectClass", &["person"])]).expect("a connection");
    assert_matches!(outcome.code, 0 | 20, "{outcome:?}");
    let outcome = client.modify(&dn, &[(Delete, "objectClass", &["person"])]).expect("a connection");
    assert_matches!(outcome.code, 0 | 16 | 65 | 69, "{outcome:?}");
    assert_eq!(hits(&mut client, &base, "(&(cn=t10)(objectClass=person))"), 1);
}

#[test]
fn t11_rfc4512_2_5_options_and_subtypes() {
    let (mut client, base) = place("T11");
    let dn = format!("cn=t11a,{base}");
    client
        .add(
            &dn,
            &[
                ("objectClass", &["person"]),
                ("cn", &["t11a"]),
                ("cn;lang-en", &["t11b"]),
                ("cn;lang-fr", &["t11c"]),
                ("sn", &["x"]),
            ],
        )
        .expect("a connection")
        .ok();
    for (filter, expected) in [
        ("(cn=t11b)", 1),
        ("(cn;lang-en=t11a)", 0),
        ("(CN;LANG-EN=t11b)", 1),
        ("(cn;lang-en;lang-en=t11b)", 1),
        ("(name=t11c)", 1),
    ] {
        assert_eq!(hits(&mut client, &base, filter), expected, "{filter}");
    }
    let all = client.search(&search(&dn, "(objectClass=*)").base_only().attributes(&["cn"])).expect("a connection");
    assert_eq!(all.entries[0].attributes.len(), 3, "{:?}", all.entries[0].descriptions());
    let one = client.search(&search(&dn, "(objectClass=*)").base_only().attributes(&["cn;lang-fr"]));
    assert_eq!(one.expect("a connection").entries[0].descriptions(), ["cn;lang-fr"]);
}

#[test]
fn t12_rfc4517_3_3_booleans_telephones_times() {
    let (mut client, base) = place("T12");
    person(
        &mut client,
        &base,
        "t12",
        &[("testBoolean", &["TRUE"]), ("telephoneNumber", &["+1 555-1234"]), ("testTime", &["20250101000000Z"])],
    );
    for filter in [
        "(testBoolean=true)",
        "(telephoneNumber=+15551234)",
        "(testTime=202501010000Z)",
        "(testTime>=20241231235959.5Z)",
        "(testTime>=20241231235960Z)",
    ] {
        assert_eq!(hits(&mut client, &base, filter), 1, "{filter}");
    }
    let dn = format!("cn=t12,{base}");
    let outcome = client.modify(&dn, &[(Add, "telephoneNumber", &["-"])]).expect("a connection");
    assert_matches!(outcome.code, 0 | 21, "{outcome:?}");
    for time in ["createTimestamp", "modifyTimestamp"] {
        let value = &read(&mut client, &dn, time)[0];
        assert!(
            value.len() >= 15 && value.ends_with('Z') && value[..14].bytes().all(|b| b.is_ascii_digit()),
            "{value}"
        );
    }
}
