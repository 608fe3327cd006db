//! Tests access rules and assertions with groups, and the decisions that feature level 2 changes.

use super::*;
use bindery_model::filter::Filter;

fn add_dynamic_group(node: &mut Node) {
    node.modify(BOB, &[(Add, "title", &["spy"])]).unwrap();
    node.add(GROUP, &[("objectClass", &["groupOfURLs"]), ("memberURL", &["ldap:///??sub?(title=spy)"])]).unwrap();
}

#[test]
fn a_dynamic_group_reveals_no_hidden_attribute_or_entry() {
    let mut node = two_people();
    add_dynamic_group(&mut node);
    let ann = node.user(ANN);
    for (hidden, count) in [("attrs=mail", 1), ("attrs=title", 0), (&format!("dn.base=\"{BOB}\" attrs=entry"), 0)] {
        node.set("access.rules", &format!("access to {hidden} by * none\naccess to * by * read"));
        assert_eq!(node.shown(&ann, GROUP, "member").len(), count, "{hidden}");
        for rule in ["", IN_CHAIN] {
            assert_eq!(node.matching(&ann, &format!("(member{rule}={BOB})")).len(), count, "{hidden}");
            assert_eq!(node.matching(&ann, &format!("(memberOf{rule}={GROUP})")).len(), count, "{hidden}");
        }
        assert_eq!(node.view().compare(GROUP, "member", BOB.as_bytes(), &ann).unwrap(), count == 1, "{hidden}");
    }
}

#[test]
fn a_chain_does_not_reveal_a_hidden_member_of() {
    let mut node = two_people();
    node.add(GROUP, &[("objectClass", &["posixGroup"]), ("gidNumber", &["1"]), ("memberUid", &["bob"])]).unwrap();
    let filter = format!("(|(member{IN_CHAIN}={BOB})(memberOf{IN_CHAIN}={GROUP})(memberOf=*))");
    assert_eq!(node.matching(&node.user(ANN), &filter), ["uid=bob", "cn=group"]);
    node.set("access.rules", "access to attrs=memberOf,memberUid by * none\naccess to * by * read");
    assert_eq!(node.matching(&node.user(ANN), &filter), NONE);
    assert_eq!(node.shown(&node.user(ANN), BOB, "memberOf"), NONE);
}

#[test]
fn rules_and_assertions_see_memberships_from_level_2() {
    let mut node = Node::new();
    node.add_person(ANN).unwrap();
    node.add_person(BOB).unwrap();
    add_dynamic_group(&mut node);
    let staff = format!("cn=staff,{TOP}");
    node.add_group(&staff, &[ANN]);
    let filter = format!("(memberOf={staff})");
    node.set("access.rules", &format!("access to filter={filter} by group/groupOfURLs/memberURL=\"{GROUP}\" write by * read\naccess to * by * read"));
    let attempts = |node: &mut Node| {
        let request = ModifyRequest { dn: ANN.into(), changes: vec![(Replace, "sn".into(), bytes(&["x"]))] };
        [(node.user(BOB), None), (ADMIN, Filter::parse(&filter).ok()), (node.user(ANN), None)].map(|(by, filter)| {
            node.run(modify::prepare(&node.view(), &by, request.clone()).unwrap().asserting(filter.as_ref())).is_ok()
        })
    };
    assert_eq!(attempts(&mut node), [false; 3]);
    node.raise();
    for (member, is_in) in [(ANN, true), (BOB, false), (ANN, true)] {
        node.modify(&staff, &[(Replace, "member", &[member])]).unwrap();
        assert_eq!(attempts(&mut node), [is_in, is_in, false]);
    }
    // The rule names the kind of group itself.
    node.set("groups.member_of", "groupOfNames:member");
    assert_eq!(attempts(&mut node), [true, true, false]);
    assert_batching_is_irrelevant(&node);
}

#[test]
fn extensible_object_covers_every_attribute_from_level_2() {
    let mut node = Node::new();
    node.add_person(ANN).unwrap();
    node.set("access.rules", "access to attrs=@extensibleObject by self write by * read\naccess to * by * read");
    let write = |node: &mut Node| node.modify_as(&node.user(ANN), ANN, &[(Replace, "sn", &["x"])]);
    assert_eq!(kind(write(&mut node)), OpErrorKind::InsufficientAccess);
    node.raise();
    write(&mut node).unwrap();
}

#[test]
fn an_account_that_is_added_as_locked_stays_so_from_level_2() {
    for (mut node, count) in [(Node::new(), 0), (Node::raised(), 1)] {
        let policy = format!("cn=policy,{TOP}");
        node.add(&policy, &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"])]).unwrap();
        node.set("password.policy", &policy);
        let classes = ["account", "simpleSecurityObject"];
        node.add(ANN, &[("objectClass", &classes), ("userPassword", &["{SSHA}x"]), ("nsAccountLock", &["TRUE"])])
            .unwrap();
        assert_eq!(node.values(ANN, "nsAccountLock").len(), count);
    }
}

#[test]
fn reads_and_writes_agree_on_group_clauses_of_several_kinds() {
    let mut node = two_people();
    let [unique, other] = ["unique", "other"].map(|name| format!("cn={name},{TOP}"));
    node.add_group(GROUP, &[TOP]);
    node.add(&unique, &[("objectClass", &["groupOfUniqueNames"]), ("uniqueMember", &[TOP])]).unwrap();
    node.add(&other, &[("objectClass", &["device", "extensibleObject"]), ("member", &[ANN])]).unwrap();
    let kinds = [("", &*other), ("/groupOfUniqueNames/uniqueMember", &unique), ("/device/owner", &other), ("", GROUP)];
    let clauses = kinds.map(|(kind, dn)| format!("by group{kind}=\"{dn}\" write")).join(" ");
    node.set("access.rules", &format!("access to attrs=sn {clauses}\naccess to * by * read"));
    let (ann, shouted) = (node.user(ANN), ANN.to_uppercase());
    for (group, attribute) in
        [(GROUP, "member"), (GROUP, "member;lang-de"), (&unique, "uniqueMember"), (&other, "owner")]
    {
        for (member, is_listed) in [(ANN, true), (&shouted, true), (BOB, false)] {
            node.modify(group, &[(Replace, attribute, &[member])]).unwrap();
            let reads = !node.shown(&ann, BOB, "sn").is_empty();
            let writes = node.modify_as(&ann, BOB, &[(Replace, "sn", &["x"])]).is_ok();
            assert_eq!([reads, writes], [is_listed; 2], "{attribute}: {member}");
        }
    }
    assert_batching_is_irrelevant(&node);
}
