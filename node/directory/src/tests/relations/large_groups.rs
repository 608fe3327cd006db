//! Tests that the remembered members of a large group follow every change.

use super::*;

fn person(number: usize) -> String {
    format!("uid=p{number},{TOP}")
}

/// Creates 600 people. The group lists the first `count`, and one who does not exist yet.
fn with_group(count: usize) -> Node {
    let mut node = Node::raised();
    let people = (0..600).map(|number| block_entry(&person(number), &[("objectClass", &["account"])])).collect();
    node.run(add_block::prepare(&ADMIN, people, ExistingMode::Error).unwrap()).unwrap();
    node.add_group(GROUP, &strs(&(0..count).chain([600]).map(person).collect::<Vec<_>>()));
    node
}

fn has(node: &Node, number: usize) -> bool {
    node.matching(&ADMIN, &format!("(memberOf={GROUP})")).contains(&format!("uid=p{number}"))
}

#[test]
fn a_new_member_is_found_at_once() {
    // The larger group keeps its values out of line.
    for count in [100, 400] {
        let mut node = with_group(count);
        assert!(has(&node, 0) && !has(&node, 599));
        node.modify(GROUP, &[(Delete, "member", &[&person(0)]), (Add, "member", &[&person(599)])]).unwrap();
        assert!(!has(&node, 0) && has(&node, 599));
        node.add_person(&person(600)).unwrap();
        assert!(has(&node, 600));

        node.set("groups.member_of", "groupOfNames:member");
        node.settle();
        let by_uid = [(Add, "objectClass", &["extensibleObject"][..]), (Add, "memberUid", &["p598", "later"])];
        node.modify(GROUP, &by_uid).unwrap();
        assert!(!has(&node, 598));
        node.set("groups.member_of", "groupOfNames:member groupOfNames:memberUid");
        node.settle();
        assert!(has(&node, 598) && !has(&node, 597));
        node.modify(&person(597), &[(Add, "uid", &["later"])]).unwrap();
        assert!(has(&node, 597));
    }
}

#[test]
fn a_second_search_does_not_look_up_the_members_again() {
    let mut node = with_group(400);
    let filter = format!("(memberOf={GROUP})");
    let lookups = [0, 1].map(|number| {
        node.modify(&person(number), &[(Add, "description", &["changed"])]).unwrap();
        let before = node.directory.store_stats().cache.hits;
        let (found, _) = Ask { filter: &filter, page_size: Some(1), ..Ask::default() }.run(&node.view()).unwrap();
        assert_eq!(found.len(), 1);
        node.directory.store_stats().cache.hits - before
    });
    assert!(lookups[1] * 5 < lookups[0], "{lookups:?}");
}

#[test]
fn testing_the_members_takes_no_lookups() {
    let node = with_group(400);
    let lookups = |filter: &str| {
        let before = node.directory.store_stats().cache.hits;
        let found = node.matching(&ADMIN, filter).len();
        (found, node.directory.store_stats().cache.hits - before)
    };
    let (inside, outside) = (format!("(memberOf={GROUP})"), format!("(&(uid=*)(!(memberOf={GROUP})))"));
    assert_eq!(lookups(&inside).0, 400);
    for (filter, count) in [(inside, 400), (outside, 200)] {
        let (found, hits) = lookups(&filter);
        assert!(found == count && hits < 100, "{filter}: {found} entries, {hits} lookups");
    }
}

#[test]
fn people_in_one_answer_share_the_lookups_of_their_groups() {
    let (mut node, second) = (with_group(600), format!("cn=second,{TOP}"));
    let all: Vec<_> = (0..600).map(person).collect();
    node.add_group(&second, &strs(&all));
    let no_group = [("objectClass", &["device", "extensibleObject"][..]), ("member", &strs(&all))];
    node.add(&format!("cn=printer,{TOP}"), &no_group).unwrap();
    let before = node.directory.store_stats().cache.hits;
    let (found, _) = Ask { filter: "(uid=*)", attributes: &["memberOf"], ..Ask::default() }.run(&node.view()).unwrap();
    let lookups = node.directory.store_stats().cache.hits - before;
    assert_eq!(found.iter().filter(|(_, attributes)| attributes[0].1 == [GROUP, &second]).count(), 600);
    // Each person still needs a lookup in the index of members.
    assert!(lookups < 600 * 3, "{lookups}");
}

#[test]
fn remembered_members_are_subject_to_access_rules() {
    let mut node = with_group(400);
    for level in [3, 4] {
        node.run(Command::new(&ADMIN, Operation::FeatureRaise(FeatureRaise { level }))).unwrap();
    }
    let (user, filter) = (node.user(&person(0)), format!("(memberOf={GROUP})"));
    let outside = format!("(&(uid=*)(!{filter}))");
    let cases = [
        ("attrs=mail".to_owned(), [400, 200]),
        ("attrs=memberOf".to_owned(), [0, 0]),
        (format!("dn.base=\"{}\" attrs=memberOf", person(7)), [399, 200]),
        (format!("attrs=memberOf val=\"{GROUP}\""), [0, 600]),
    ];
    for (hidden, counts) in cases {
        node.set("access.rules", &format!("access to {hidden} by * none\naccess to * by * read"));
        assert_eq!([&filter, &outside].map(|filter| node.matching(&user, filter).len()), counts, "{hidden}");
    }
}

#[test]
fn nested_members_are_looked_up_once_and_follow_an_inner_group() {
    let (mut node, outer) = (with_group(400), format!("cn=outer,{TOP}"));
    node.add_group(&outer, &[GROUP]);
    let count = |node: &Node, filter: &str| node.matching(&ADMIN, filter).len();
    let (filter, before) = (format!("(memberOf{IN_CHAIN}={outer})"), node.directory.store_stats().cache.hits);
    assert_eq!(count(&node, &filter), 401);
    let lookups = node.directory.store_stats().cache.hits - before;
    assert!(lookups < 400 * 8, "{lookups}");
    assert_eq!(count(&node, &format!("(&{filter}(!(memberOf={outer})))")), 400);
    node.modify(GROUP, &[(Delete, "member", &[&person(7)])]).unwrap();
    assert_eq!(count(&node, &filter), 400);
}
