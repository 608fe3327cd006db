//! Tests that all views of a dynamic group agree, and that other groups add no work.

use super::*;

fn add_dynamic(node: &mut Node, dn: &str, urls: &[&str]) {
    node.add(dn, &[("objectClass", &["groupOfURLs", "extensibleObject"]), ("memberURL", urls)]).unwrap();
}

fn dns(node: &Node, identity: &Identity, filter: &str) -> BTreeSet<String> {
    let ask = Ask { filter, attributes: &["1.1"], identity: identity.clone(), ..Ask::default() };
    ask.run(&node.view()).unwrap().0.into_iter().map(|(dn, _)| dn).collect()
}

#[test]
fn the_members_are_the_entries_that_show_the_group() {
    let mut node = two_people();
    let (outer, inner) = (format!("ou=outer,{TOP}"), format!("ou=inner,ou=outer,{TOP}"));
    for unit in [&outer, &inner] {
        node.add_ou(unit).unwrap();
        (0..10).for_each(|number| drop(node.add_person(&format!("uid=p{number},{unit}")).unwrap()));
    }
    let hidden = format!("access to dn.one={inner} attrs=uid by * none\naccess to dn.base={BOB} by * none");
    node.set("access.rules", &format!("{hidden}\naccess to * by * read"));
    add_dynamic(&mut node, GROUP, &["unusable"]);
    let (mut random, mut sizes) = (Random(0), BTreeSet::new());
    for _ in 0..100 {
        let urls = [(); 2].map(|()| {
            let base = random.pick(["", "dc=com", TOP, &outer, &inner, ANN, "ou=missing,dc=example,dc=com"]).unwrap();
            let scope = random.pick(["base", "one", "sub", "children"]).unwrap();
            let filter = random.pick(["", "(objectClass=person)", "(|(uid=P1)(ou=inner))", "(!(uid=p2))"]).unwrap();
            format!("ldap:///{base}??{scope}?{filter}")
        });
        node.modify(GROUP, &[(Replace, "memberURL", &strs(&urls[usize::from(urls[0] == urls[1])..]))]).unwrap();
        for identity in [ADMIN, node.user(ANN)] {
            let members = BTreeSet::from_iter(node.shown(&identity, GROUP, "member"));
            for filter in ["(memberOf=*)", &format!("(memberOf={GROUP})"), &format!("(memberOf{IN_CHAIN}={GROUP})")] {
                assert_eq!(dns(&node, &identity, filter), members, "{filter} with {urls:?}");
            }
            sizes.insert(members.len());
        }
    }
    assert!(sizes.len() > 8, "{sizes:?}");
}

#[test]
fn a_dynamic_group_may_list_members_too() {
    let mut node = two_people();
    node.set("groups.member_of", "groupOfURLs:memberURL groupOfURLs:member groupOfURLs:memberUid");
    add_dynamic(&mut node, GROUP, &["ldap:///??sub?(uid=ann)"]);
    for (attribute, value) in [("member", BOB), ("memberUid", "bob")] {
        node.modify(GROUP, &[(Add, attribute, &[value])]).unwrap();
        assert_eq!(node.matching(&ADMIN, &format!("(memberOf={GROUP})")), ["uid=ann", "uid=bob"]);
        node.modify(GROUP, &[(Delete, attribute, &[])]).unwrap();
    }
}

#[test]
fn a_request_about_one_group_reads_no_other() {
    const OTHERS: u64 = 300;
    let mut node = two_people();
    add_dynamic(&mut node, GROUP, &["ldap:///??sub?(uid=ann)"]);
    for number in 0..OTHERS {
        add_dynamic(&mut node, &format!("cn={number},{TOP}"), &["ldap:///??sub?(uid=bob)"]);
    }
    node.set("access.rules", &format!("access to filter=(memberOf={GROUP}) by self write\naccess to * by * read"));
    // The first write under such a rule also empties the backlog of the indexes.
    node.modify_as(&node.user(ANN), ANN, &[(Replace, "sn", &["first"])]).unwrap();
    let (ann, before) = (node.user(ANN), node.directory.store_stats().cache.hits);
    node.modify_as(&ann, ANN, &[(Replace, "sn", &["changed"])]).unwrap();
    assert_eq!(node.matching(&ann, &format!("(&(uid=ann)(memberOf={GROUP}))")), ["uid=ann"]);
    let lookups = node.directory.store_stats().cache.hits - before;
    assert!(lookups < OTHERS, "{lookups}");
}

#[test]
fn a_users_tree_delete_may_remove_groups_that_the_access_rules_read() {
    let unit = format!("ou=project,{TOP}");
    let last = format!("uid=last,{unit}");
    for references in ["member", "off"] {
        let mut node = two_people();
        node.raise_to(FEATURE_LEVEL);
        node.set("references.attributes", references);
        node.add_group(GROUP, &[BOB]);
        let hidden = format!("(|(memberOf=*)(memberOf{IN_CHAIN}={GROUP}))");
        let nested = format!("access to filter=(memberOf{IN_CHAIN}={GROUP}) by * none");
        node.set("access.rules", &format!("{nested}\naccess to filter={hidden} by * write\naccess to * by * write"));
        node.add_ou(&unit).unwrap();
        add_dynamic(&mut node, &format!("cn=dynamic,{unit}"), &["ldap:///??sub?(uid=last)"]);
        node.add_person(&last).unwrap();
        (0..6).for_each(|number| node.add_group(&format!("cn={number},{unit}"), &[&last]));
        node.settle();
        let request = DeleteRequest { dn: unit.clone(), subtree: true };
        let done = node.run(delete::prepare(&node.view(), &node.user(ANN), request).unwrap()).unwrap();
        assert_eq!((done.entries, node.id(&unit)), (9, None));
        node.check();
        assert_batching_is_irrelevant(&node);
    }
}
