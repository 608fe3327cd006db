//! Tests collective attributes (RFC 3671).

use super::*;
use bindery_model::filter::Filter;

const SUBENTRY: &str = "cn=location,dc=example,dc=com";

fn add_subentry(node: &mut Node, dn: &str, specification: &str, places: &[&str]) {
    let classes = ["subentry", "collectiveAttributeSubentry"];
    node.add(dn, &[("objectClass", &classes), ("subtreeSpecification", &[specification]), ("c-l", places)]).unwrap();
}

fn located() -> Node {
    let mut node = two_people();
    add_subentry(&mut node, SUBENTRY, "{ minimum 1 }", &["Lisbon"]);
    node
}

#[test]
fn each_version_shows_the_values_of_its_own_subentries() {
    let mut node = located();
    let [old, new] = ["old", "new"].map(|name| format!("ou={name},{TOP}"));
    node.add_ou(&old).unwrap();
    add_subentry(&mut node, &format!("cn=inner,{old}"), "{}", &["Porto", "LISBON"]);
    add_subentry(&mut node, &format!("cn=outer,{TOP}"), r#"{ base "ou=new" }"#, &["Faro"]);
    assert_eq!(node.shown(&ADMIN, &old, "l"), ["Lisbon", "Porto"]);
    // This changes the record of no subentry.
    node.rename(&old, "ou=new", true, None).unwrap();
    let earlier = node.view();
    node.add_ou(&old).unwrap();
    assert_eq!(node.shown(&ADMIN, &new, "l"), ["Faro", "Lisbon", "Porto"]);
    assert_eq!(node.shown(&ADMIN, &old, "l"), ["Lisbon"]);
    node.modify(SUBENTRY, &[(Replace, "c-l", &["Braga"])]).unwrap();
    assert_eq!(node.shown(&ADMIN, ANN, "l"), ["Braga"]);
    assert!(earlier.compare(ANN, "l", b"Lisbon", &ADMIN).unwrap());
}

#[test]
fn an_index_serves_the_items_that_no_inherited_value_satisfies() {
    let mut node = located();
    node.modify(ANN, &[(Replace, "l", &["Porto"])]).unwrap();
    for (filter, candidates, found) in [
        ("(name=porto)", Some(1), &["uid=ann"][..]),
        ("(name=lisbon)", None, &["uid=ann", "uid=bob"]),
        ("(&(name=lisbon)(!(name=porto)))", None, &["uid=bob"]),
        ("(&(name=lisbon)(name=porto))", Some(1), &["uid=ann"]),
        // The index on `name` would leave none, but one candidate is cheaper than the subentries.
        ("(&(uid=ann)(name=faro))", Some(1), &[]),
    ] {
        let plan = node.view().explain(TOP, Scope::Subtree, &Filter::parse(filter).unwrap(), &ADMIN).unwrap();
        assert_eq!((plan.candidates, &strs(&node.matching(&ADMIN, filter))[..]), (candidates, found), "{filter}");
    }
}

#[test]
fn entries_inherit_values_unless_they_opt_out() {
    let mut node = located();
    for exclusion in ["c-l", "excludeAllCollectiveAttributes"] {
        node.modify(BOB, &[(Replace, "collectiveExclusions", &[exclusion])]).unwrap();
        // The attribute `name` has an index.
        for attribute in ["c-l", "l", "name"] {
            assert_eq!(node.matching(&ADMIN, &format!("({attribute}=lisbon)")), ["uid=ann"]);
            assert_eq!(node.matching(&ADMIN, &format!("(&(uid=*)(!({attribute}=lisbon)))")), ["uid=bob"]);
            assert!(node.view().compare(ANN, attribute, b"lisbon", &ADMIN).unwrap());
        }
    }
    assert_eq!(node.shown(&ADMIN, ANN, "l"), ["Lisbon"]);
    assert_eq!(node.shown(&ADMIN, ANN, "collectiveAttributeSubentries"), [SUBENTRY]);
    assert_eq!(Ask { filter: "(l=*)", for_replica: true, ..Ask::default() }.names(&node), NONE);
    node.delete(SUBENTRY).unwrap();
    assert_eq!(node.shown(&ADMIN, ANN, "l"), NONE);
}

#[test]
fn access_rules_hide_inherited_values() {
    let mut node = located();
    node.set("access.rules", "access to attrs=c-l by self read\naccess to * by * read");
    let ann = node.user(ANN);
    assert_eq!(node.matching(&ann, "(c-l=Lisbon)"), ["uid=ann"]);
    assert_eq!(node.shown(&ann, BOB, "l"), NONE);
    assert!(node.view().compare(BOB, "l", b"Lisbon", &ann).is_err());
}

#[test]
fn unusable_definitions_select_nothing_and_are_reported() {
    let mut node = located();
    node.modify(SUBENTRY, &[(Replace, "subtreeSpecification", &["{ minimum one }"])]).unwrap();
    node.add(GROUP, &[("objectClass", &["groupOfURLs"]), ("memberURL", &["ldap:///??sub?(!(memberOf=*))"])]).unwrap();
    assert_eq!(node.matching(&ADMIN, "(|(l=*)(memberOf=*))"), NONE);
    let reported: Vec<_> = node.view().unusable_definitions().unwrap().into_iter().map(|(dn, _)| dn).collect();
    assert_eq!(reported, [GROUP, SUBENTRY]);
}

#[test]
fn a_member_url_is_reported_if_its_base_is_missing_or_its_filter_cannot_match() {
    let mut node = two_people();
    node.add(GROUP, &[("objectClass", &["groupOfURLs"])]).unwrap();
    for (base, filter, expected) in [
        (TOP, "(uid=ann)", None),
        ("", "(uid=ann)", None),
        (TOP, "(|(uid=ann)(typo=1))", None),
        (TOP, "(!(&(uid=bob)(typo=1)))", None),
        ("ou=gone,dc=example,dc=com", "(uid=ann)", Some("base does not exist")),
        (TOP, "(hasSubordinates=FALSE)", Some("computed attribute")),
        (TOP, "(typo=1)", Some("filter cannot match")),
        (TOP, "(&(uid=ann)(!(typo=1)))", Some("filter cannot match")),
        (TOP, "(!(|(uid=bob)(uidNumber=many)))", Some("filter cannot match")),
    ] {
        let url = format!("ldap:///{base}??sub?{filter}");
        node.modify(GROUP, &[(Replace, "memberURL", &[&url])]).unwrap();
        let reported = node.view().unusable_definitions().unwrap();
        assert_eq!(reported.len(), usize::from(expected.is_some()), "{url}");
        assert!(reported.iter().zip(expected).all(|((_, why), part)| why.contains(part)), "{url}: {reported:?}");
        assert_eq!(node.matching(&ADMIN, "(memberOf=*)").is_empty(), expected.is_some(), "{url}");
    }
}

#[test]
fn a_class_under_an_option_makes_no_subentry() {
    let mut node = two_people();
    let entry: [(&str, &[&str]); _] = [
        ("objectClass", &["account", "collectiveAttributeSubentry", "extensibleObject"]),
        ("objectClass;x-a", &["subentry"]),
        ("subtreeSpecification", &["{}"]),
        ("c-l", &["Lisbon"]),
    ];
    node.block(ExistingMode::Error, &[(&format!("uid=eve,{TOP}"), &entry)]);
    assert_eq!(node.shown(&ADMIN, ANN, "l"), NONE);
    assert_eq!(node.matching(&ADMIN, "(uid=eve)"), ["uid=eve"]);
}
