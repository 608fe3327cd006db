//! Tests the shortcuts of sorted searches and list views, and the work that they save.

use super::access::set_rules;
use super::search::Ask;
use super::*;
use crate::search::emit::SearchItem;
use crate::search::request::{Check, Deref, Flow, SearchOutcome};
use crate::search::sort::{ListPosition, ListTarget, ListView, SortKey, Sorter};

fn dn(number: usize) -> String {
    format!("uid={number:05},dc=example,dc=com")
}

/// Creates people whose ids are not in the order of their numbers. `sn` has an index.
fn directory(count: usize) -> Node {
    let mut node = filters::directory(&[("objectClass", IndexTypes::EQUALITY), ("sn", IndexTypes::EQUALITY)]);
    let person = |number: usize| {
        let name: &[&str] = &[&format!("{number:05}")];
        block_entry(
            &dn(number),
            &[("objectClass", &["inetOrgPerson"]), ("cn", &["x"]), ("sn", name), ("carLicense", name)],
        )
    };
    for first in 0..7 {
        let people = (first..count).step_by(7).map(person).collect();
        node.run(add_block::prepare(&ADMIN, people, ExistingMode::Error).unwrap()).unwrap();
    }
    node
}

fn people() -> Ask<'static> {
    Ask { filter: "(objectClass=person)", attributes: &["1.1"], ..Ask::default() }
}

fn offset(offset: usize) -> ListTarget {
    ListTarget::Offset { offset: offset as u32, count: 0 }
}

#[derive(Debug, Default)]
struct Window {
    dns: Vec<String>,
    position: ListPosition,
    examined: u64,
}

/// Sorts with memory for about 4,000 keys, and asks for any `target` and its two neighbours. Each
/// pause moves on to the next of `views`.
fn window(views: &[ReadView], ask: &Ask<'_>, key: &str, target: impl Into<Option<ListTarget>>) -> Window {
    let key = SortKey { attribute: key.trim_start_matches('-').into(), rule: None, reverse: key.starts_with('-') };
    let mut sorter = Sorter::new(&[key], views[0].schema(), Box::new(|_, is_needed| is_needed)).unwrap();
    if let Some(target) = target.into() {
        sorter.narrow(ListView { before: 1, after: 1, target }, views[0].schema()).unwrap();
    }
    let mut found = Window::default();
    for view in views.iter().chain(views.last().into_iter().cycle()) {
        let mut sink = |item: SearchItem<'_>| {
            let (SearchItem::Entry { dn, .. } | SearchItem::Reference { dn, .. }) = item;
            found.dns.push(dn.to_owned());
            Flow::Pause
        };
        let summary =
            ask.with_request(|own| sorter.search(view, own, &ask.identity, &mut || Check::Pause, &mut sink)).unwrap();
        found.examined += summary.candidates;
        if summary.outcome == SearchOutcome::Done {
            break;
        }
    }
    Window { position: sorter.list_position().unwrap_or_default(), ..found }
}

#[test]
fn scrolling_a_list_view_examines_only_its_window() {
    const COUNT: usize = 5_000;
    let node = directory(COUNT);
    let views = [node.view()];
    for key in ["sn", "-sn", "carLicense"] {
        let number = |place: usize| if key == "-sn" { COUNT - place } else { place - 1 };
        let check = |place: usize, target: ListTarget| {
            let found = window(&views, &people(), key, target);
            let expected: Vec<_> = (place.max(2) - 1..=COUNT.min(place + 1)).map(number).map(dn).collect();
            assert_eq!(found.dns, expected, "{key} at {place}");
            assert_eq!(found.position, ListPosition { target: Some(place as u64), count: COUNT as u64 });
            found.examined
        };
        let value = |place| ListTarget::Value(format!("{:05}", number(place)).into());
        assert!(check(1, offset(1)) > COUNT as u64);
        assert_eq!(check(2_000, value(2_000)), 6);
        assert!(check(4_300, value(4_300)) > COUNT as u64, "the first scan cannot have ranked this far");
        check(COUNT, offset(COUNT));
        for place in (1..COUNT).step_by(97).chain([COUNT]) {
            assert!(check(place, offset(place)) <= 6 && check(place, value(place)) <= 6);
        }
        check(COUNT + 1, ListTarget::Value(if key == "-sn" { "0" } else { "z" }.into()));
        assert_eq!(window(&views, &people(), key, offset(COUNT + 1)).position.target, None);
    }
}

#[test]
fn a_list_view_depends_on_the_client_the_search_and_the_version() {
    let mut node = directory(200);
    set_rules(&mut node, "access to filter=(sn=0000*) by * none access to * by * read").unwrap();
    let first = |view: ReadView, ask: Ask<'_>| {
        let found = window(&[view], &ask, "sn", offset(1));
        (found.dns[0].clone(), found.position.count)
    };
    assert_eq!(first(node.view(), people()), (dn(0), 200));
    assert_eq!(first(node.view(), Ask { identity: Identity::Anonymous, ..people() }), (dn(10), 190));
    assert_eq!(first(node.view(), Ask { filter: "(sn=001*)", ..people() }), (dn(100), 100));
    assert_eq!(first(node.view(), Ask { base: &dn(7), ..people() }), (dn(7), 1));

    // This scan sees one of two deletions, so its result holds for neither version.
    node.delete(&dn(0)).unwrap();
    let before = node.view();
    node.delete(&dn(1)).and_then(|_| node.delete(&dn(6))).unwrap();
    assert_eq!(window(&[before.clone(), node.view()], &people(), "sn", offset(1)).position.count, 198);
    assert_eq!([before, node.view()].map(|view| first(view, people())), [(dn(1), 199), (dn(2), 197)]);

    let referral = "ou=far,dc=example,dc=com";
    node.add(referral, &[("objectClass", &["referral", "extensibleObject"]), ("ref", &["ldap://far.example"])])
        .unwrap();
    for _ in 0..2 {
        assert_eq!(first(node.view(), people()), (referral.to_owned(), 197));
    }
}

#[test]
fn a_sort_leaves_the_index_if_few_entries_match() {
    let node = directory(6_500);
    let ask = Ask { filter: "(carLicense=*00)", ..people() };
    let found = window(&[node.view()], &ask, "sn", None);
    assert_eq!(found.dns, Vec::from_iter((0..6_500).step_by(100).map(dn)));
    assert!(found.examined < 9_000, "{}", found.examined);
    // The matches sort late, and are too many for one scan.
    let late = window(&[node.view()], &Ask { filter: "(!(|(carLicense=00*)(carLicense=01*)))", ..ask }, "sn", None);
    assert_eq!(late.dns, Vec::from_iter((2_000..6_500).map(dn).chain(["dc=example,dc=com".to_owned()])));
}

#[test]
fn referrals_cost_nothing_until_a_move_or_an_alias_brings_them_into_scope() {
    let mut node = directory(7);
    let [top, near, far] = ["", "ou=near,", "ou=far,"].map(|rdn| format!("{rdn}dc=example,dc=com"));
    node.add_ou(&near).and_then(|_| node.add_ou(&far)).unwrap();
    let person = |at| block_entry(&format!("sn={at},{near}"), &[("objectClass", &["person"]), ("cn", &["x"])]);
    for part in [0..600, 600..1200] {
        node.run(add_block::prepare(&ADMIN, part.map(person).collect(), ExistingMode::Error).unwrap()).unwrap();
    }
    let aliases = Deref { base: false, below: true };
    let asks = [Ask { filter: "(sn=7)", ..people() }, people()];
    let search = |node: &Node| {
        let ask = |own| Ask { base: &near, aliases, size_limit: Some(1), ..own };
        asks.clone().map(|own| references_and_candidates(node, &ask(own)))
    };
    let (without, references) = (search(&node), |node: &Node| search(node).map(|(count, _)| count));
    let referral = [("objectClass", &["referral", "extensibleObject"][..]), ("ref", &["ldap://other/"])];
    node.add(&format!("ou=away,{far}"), &referral).unwrap();
    assert_eq!(search(&node), without);
    node.rename(&far, "ou=far", true, Some(&near)).unwrap();
    assert_eq!(references(&node), [1, 1]);
    node.rename(&format!("ou=far,{near}"), "ou=far", true, Some(&top)).unwrap();
    assert_eq!(search(&node), without);
    let alias = [("objectClass", &["alias", "extensibleObject"][..]), ("aliasedObjectName", &[&far])];
    node.add(&format!("ou=link,{near}"), &alias).unwrap();
    assert_eq!(references(&node), [1, 1]);
}

fn references_and_candidates(node: &Node, ask: &Ask<'_>) -> (u64, u64) {
    let (view, key, mut references) = (node.view(), SortKey { attribute: "sn".into(), rule: None, reverse: false }, 0);
    let mut sorter = Sorter::new(&[key], view.schema(), Box::new(|_, _| true)).unwrap();
    let mut sink = |item: SearchItem<'_>| {
        references += u64::from(matches!(item, SearchItem::Reference { .. }));
        Flow::Continue
    };
    let summary = ask.with_request(|own| sorter.search(&view, own, &ADMIN, &mut || Check::Continue, &mut sink));
    (references, summary.unwrap().candidates)
}

#[test]
fn inherited_values_count_in_a_sort_although_the_index_lacks_them() {
    let mut node = filters::directory(&[("objectClass", IndexTypes::EQUALITY), ("l", IndexTypes::EQUALITY)]);
    node.raise();
    let account =
        |number| block_entry(&dn(number), &[("objectClass", &["account"]), ("l", &[&format!("b{number:05}")])]);
    for numbers in [0..600, 600..1_200] {
        node.run(add_block::prepare(&ADMIN, numbers.map(account).collect(), ExistingMode::Error).unwrap()).unwrap();
    }
    let classes = ["subentry", "collectiveAttributeSubentry"];
    node.add(
        &format!("cn=place,{}", dn(900)),
        &[("objectClass", &classes), ("subtreeSpecification", &["{}"]), ("c-l", &["a"])],
    )
    .unwrap();
    let found = window(&[node.view()], &Ask { filter: "(objectClass=account)", ..people() }, "l", None).dns;
    assert_eq!((&found[..2], found.len()), (&[dn(900), dn(0)][..], 1_200));
}
