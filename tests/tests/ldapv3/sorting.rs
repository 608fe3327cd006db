//! Sorted, paged and windowed searches return exactly the entries of the plain search.

use std::cmp::Ordering;

use bindery_tests::client::{Asked, Client, Entry, Found, Search, search};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{TOP, dn, loaded, login, metric, people, single};
use bindery_wire::control::sort::SortResponse;
use bindery_wire::control::virtual_list_view::{VlvResponse, VlvTarget};
use bindery_wire::oid::control;
use bindery_wire::request::ChangeOperation::{Add, Delete};

use crate::support::{Site, admin, set, set_rules, sorted_by, window};

/// The part of a value that decides its place.
const ORDERED_BYTES: usize = 209;

fn in_order(found: &Found) -> Vec<String> {
    found.entries.iter().map(|entry| entry.dn.clone()).collect()
}

fn position(found: &Found) -> (i32, i32) {
    let response = VlvResponse::decode(found.outcome.control(control::VLV_RESPONSE)).unwrap();
    (response.target_position, response.content_count)
}

pub fn sort(site: &mut Site<'_>) {
    let people = site.people();
    for (key, order) in [("sn", ["bob", "cy", "ann"]), ("-sn:caseExactOrderingMatch", ["cy", "ann", "bob"])] {
        let found = site.admin.with(&[sorted_by(&[key])], |client| client.search(&people)).ok();
        assert_eq!(in_order(&found), order.map(|cn| site.dn(cn)));
    }
    for (critical, code, entries) in [(true, 16, 0), (false, 0, 3)] {
        let found = site.admin.with(&[Asked { critical, ..sorted_by(&["nope"]) }], |client| client.search(&people));
        let response = SortResponse::decode(found.outcome.control(control::SORT_RESPONSE)).unwrap();
        assert_eq!((found.outcome.code, response.result.0, found.entries.len()), (code, 16, entries));
    }
}

pub fn virtual_list_view(site: &mut Site<'_>) {
    let (people, asked) = (site.people(), [sorted_by(&["sn"]), window(0, 1, VlvTarget::GreaterOrEqual(b"B"))]);
    let found = site.admin.with(&asked, |client| client.search(&people)).ok();
    assert_eq!((in_order(&found), position(&found)), (vec![site.dn("cy"), site.dn("ann")], (2, 3)));
    site.admin.with(&asked[1..], |client| client.search(&people)).outcome.is(76);
}

/// Returns what RFC 2891 sorts an entry by: its least value. An entry without one comes last.
fn key_of(entry: &Entry, name: &str) -> (bool, Option<(i64, String)>) {
    let key = |mut value: String| {
        value.truncate(ORDERED_BYTES);
        if name == "uidNumber" { (value.parse().unwrap(), String::new()) } else { (0, value.to_lowercase()) }
    };
    let least = entry.values(name).into_iter().map(key).min();
    (least.is_none(), least)
}

fn compare(a: &Entry, b: &Entry, keys: &[&str]) -> Ordering {
    let by_key = |key: &&str| {
        let order = key_of(a, key.trim_start_matches('-')).cmp(&key_of(b, key.trim_start_matches('-')));
        if key.starts_with('-') { order.reverse() } else { order }
    };
    keys.iter().map(by_key).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Returns entries with repeated, missing, long and multiple values.
fn directory(rng: &mut Rng, count: usize) -> String {
    let mut ldif = people(1);
    for n in 0..count {
        ldif += &format!("dn: cn=e{n},{SUFFIX}\nobjectClass: device\nobjectClass: extensibleObject\nl: l{}\n", n % 7);
        for name in ["sn", "title"] {
            for nth in 0..[0, 1, 1, 1, 2][rng.below(5) as usize] {
                let long = "m".repeat(ORDERED_BYTES - 2) + &"n".repeat([0, 0, 1, 31][rng.below(4) as usize]);
                let stem = ["a", "B", "c c", &long][rng.below(4) as usize].to_owned();
                ldif += &format!("{name}: {stem}{}{nth}\n", rng.below(count as u64 / 8));
            }
        }
        if rng.below(9) > 0 {
            ldif += &format!("uidNumber: {}\n", rng.below(3000) as i64 - 1000);
        }
        ldif.push('\n');
    }
    ldif
}

/// Takes each page from another node.
fn in_pages(clients: &mut [Client], query: &Search, sort: &[Asked], size: i32) -> Vec<String> {
    let (mut dns, mut cookie) = (Vec::new(), Vec::new());
    for turn in 0.. {
        let page = query.clone().page(size, &cookie);
        let found = clients[turn % clients.len()].with(sort, |client| client.search(&page)).ok();
        assert!(found.entries.len() <= size as usize);
        dns.extend(in_order(&found));
        cookie = found.cookie.unwrap();
        if cookie.is_empty() {
            break;
        }
    }
    dns
}

#[test]
fn a_paged_search_does_not_inherit_what_an_earlier_run_has_left_on_a_connection() {
    let group = format!("cn=staff,{SUFFIX}");
    let members: String =
        (0..200).filter(|at| *at != 30).map(|at| format!("member: {}\n", dn(&format!("u{at}")))).collect();
    let cluster = loaded(single(), &format!("{}dn: {group}\nobjectClass: groupOfNames\n{members}", people(400)));
    let mut clients = [admin(&cluster.nodes[0]), admin(&cluster.nodes[0])];
    let query = search(SUFFIX, &format!("(memberOf={group})"));
    // The newcomer belongs on the second page in either order.
    for (sort, size) in [(&[][..], 25), (&[sorted_by(&["sn"])], 80)] {
        clients[1].with(sort, |client| client.search(&query.clone().page(size, b""))).ok();
        clients[0].modify(&group, &[(Add, "member", &[&dn("u30")])]).unwrap().ok();
        assert_eq!(in_pages(&mut clients, &query, sort, size).len(), 200, "{size}");
        clients[0].modify(&group, &[(Delete, "member", &[&dn("u30")])]).unwrap().ok();
    }
}

#[test]
fn a_cookie_reveals_nothing_about_hidden_values() {
    let entry = |at| {
        format!(
            "dn: {}\nobjectClass: inetOrgPerson\ncn: x\nsn: {at:05}\nmail: m{at}@example.com\n\n",
            dn(&format!("p{at}"))
        )
    };
    let cluster = loaded(single(), &(people(1) + &(0..2_000).map(entry).collect::<String>()));
    let node = &cluster.nodes[0];
    set_rules(node, "access to filter=(sn=00127) by * none\naccess to attrs=mail by * none\naccess to * by * read");
    let mut client = login(node, "u0");
    // The first stretch of the index ends with the hidden entry.
    let page = search(SUFFIX, "(objectClass=person)").page(127, b"");
    let cookie = client.with(&[sorted_by(&["sn"])], |client| client.search(&page)).ok().cookie.unwrap();
    let cookie = String::from_utf8_lossy(&cookie);
    assert!(cookie.contains("00126") && !cookie.contains("00127"), "{cookie:?}");

    // A right guess adds a candidate after the first entry, and with 17 the plan looks up groups.
    let known: String = [1].into_iter().chain(10..25).map(|at| format!("(uid=p{at})")).collect();
    let [right, wrong] = ["m5", "other"].map(|guess| {
        let filter = format!("(&(!(memberOf=cn=none))(|{known}(mail={guess}@example.com)))");
        let cookie = client.search(&search(SUFFIX, &filter).page(1, b"")).unwrap().ok().cookie.unwrap();
        (cookie[..8].to_vec(), cookie.len())
    });
    assert_eq!(right, wrong);
}

fn check(clients: &mut [Client], rng: &mut Rng, filter: &str, keys: &[&str]) {
    let (query, sort) = (search(SUFFIX, filter), [sorted_by(keys)]);
    let plain = clients[0].search(&query).unwrap().ok();
    let sorted = clients[1].with(&sort, |client| client.search(&query)).ok();
    assert_eq!(sorted.dns(), plain.dns());
    for pair in sorted.entries.windows(2) {
        assert!(compare(&pair[0], &pair[1], keys).is_le(), "{pair:?}");
    }
    let (all, count) = (in_order(&sorted), sorted.entries.len());
    let size = 1 + (count / 20 + rng.below(count as u64 / 2 + 1) as usize) as i32;
    assert_eq!(in_pages(clients, &query, &sort, size), all);
    assert_eq!(in_pages(&mut clients[..1], &query, &sort, size), all);
    assert_eq!(in_pages(clients, &query, &[], size), in_order(&plain));
    if count == 0 {
        return;
    }
    let (before, after, at) = (rng.below(30) as usize, rng.below(30) as usize, rng.below(count as u64) as usize);
    let mut expect = |target, at: usize| {
        let asked = [sorted_by(keys), window(before as i32, after as i32, target)];
        let found = clients[2].with(&asked, |client| client.search(&query)).ok();
        assert_eq!(position(&found), (at as i32 + 1, count as i32));
        assert_eq!(in_order(&found), all[at.saturating_sub(before)..count.min(at + after + 1)]);
    };
    expect(VlvTarget::Offset { offset: at as i32 + 1, content_count: 0 }, at);
    if let [value] = &sorted.entries[at].values(keys[0].trim_start_matches('-'))[..] {
        let first = sorted.entries.partition_point(|own| compare(own, &sorted.entries[at], &keys[..1]).is_lt());
        expect(VlvTarget::GreaterOrEqual(value.as_bytes()), first);
    }
}

/// Entries that were added one after another are read with one cursor, which here reaches the end
/// of the directory first.
#[test]
fn a_sort_keeps_older_entries_that_follow_the_newest_one() {
    let entry = |cn| format!("dn: cn={cn},{SUFFIX}\nobjectClass: device\n\n");
    let cluster = loaded(single(), &(TOP.to_owned() + &["c", "d", "a", "b"].map(entry).concat()));
    let found = admin(&cluster.nodes[0]).with(&[sorted_by(&["cn"])], |client| client.search(&search(SUFFIX, "(cn=*)")));
    assert_eq!(in_order(&found.ok()), ["a", "b", "c", "d"].map(|cn| format!("cn={cn},{SUFFIX}")));
}

#[test]
fn a_short_part_of_a_long_sorted_list_does_not_count_as_unindexed() {
    let cluster = loaded(single(), &people(3000));
    let (node, sort) = (&cluster.nodes[0], || sorted_by(&["description"]));
    let unindexed_after = |controls: &[Asked], query: Search| {
        admin(node).with(controls, |client| client.search(&query)).ok();
        metric(node, "bindery_ldap_unindexed_searches_total")
    };
    let everyone = search(SUFFIX, "(objectClass=person)");
    assert_eq!(unindexed_after(&[sort()], everyone.clone().page(5, &[])), 0.0);
    assert_eq!(unindexed_after(&[sort(), window(0, 5, VlvTarget::GreaterOrEqual(b"a"))], everyone), 0.0);
    assert_eq!(unindexed_after(&[sort()], search(SUFFIX, "(description=rare)").page(5, &[])), 1.0);
}

#[test]
fn sorted_paged_and_windowed_searches_agree_with_the_plain_search() {
    let mut rng = Rng::new(crate::fuzz::seed());
    let cluster = loaded(Default::default(), &directory(&mut rng, scaled(1500, 30_000)));
    let node = &cluster.nodes[0];
    // `title` has no index. The user can see neither all entries nor all keys.
    for name in ["sn", "uidNumber", "l"] {
        node.admin_ok(&["index", "add", name, "eq"]);
    }
    set(node, "limits.bound.entries", "unlimited");
    let hidden = "access to filter=(l=l3) by * none\naccess to filter=(l=l4) attrs=sn,uidNumber by * none";
    set_rules(node, &format!("{hidden}\naccess to attrs=title val.regex=^a by * none\naccess to * by * read"));
    let mut admins: Vec<Client> = cluster.nodes.iter().map(admin).collect();
    let mut users: Vec<Client> = cluster.nodes.iter().map(|node| login(node, "u0")).collect();
    let filters =
        ["(&)", "(l=l4)", "(!(l=l1))", "(sn=b*)", "(|(uidNumber>=1500)(title=c*))", "(l=none)", "(!(uidNumber=*))"];
    let orders: [&[&str]; 9] = [
        // Long runs of this order are the order of creation.
        &["cn"],
        &["sn"],
        &["-sn"],
        &["title"],
        &["-title", "sn"],
        &["uidNumber"],
        &["-uidNumber"],
        &["l", "-uidNumber"],
        &["sn", "title"],
    ];
    for keys in orders {
        for round in 0..scaled(4, 12) {
            let filter = filters[if round < 2 { 0 } else { rng.below(filters.len() as u64) as usize }];
            println!("{filter} by {keys:?}, round {round}");
            check(if round % 2 == 0 { &mut admins } else { &mut users }, &mut rng, filter, keys);
        }
    }
}
