//! Filters as deep and as long as slapd accepts them.

use std::time::Instant;

use bindery_model::filter::Filter;
use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, SUFFIX};
use bindery_tests::support::{dn, loaded, login, people, single};
use bindery_wire::request::ChangeOperation::Add;

use crate::reads::following;
use crate::support::{admin, set};

#[test]
fn a_filter_can_be_a_thousand_levels_deep() {
    let cluster = loaded(single(), &people(3));
    let item = |text| Filter::parse(text).unwrap();
    let nested = |levels: usize| {
        (0..levels).fold(item("(uid=u1)"), |inner, level| match level % 4 {
            0 => Filter::And(vec![item("(sn=*)"), inner]),
            2 => Filter::Or(vec![item("(l=x)"), inner]),
            _ => Filter::Not(Box::new(inner)),
        })
    };
    // The test's own filters are recursive, too.
    let ask =
        || admin(&cluster.nodes[0]).search(&search(SUFFIX, "(&)").filter(nested(1000))).unwrap().ok().entries.len();
    let found = std::thread::scope(|scope| {
        std::thread::Builder::new().stack_size(64 << 20).spawn_scoped(scope, ask).unwrap().join().unwrap()
    });
    assert_eq!(found, 1);
}

#[test]
fn a_long_list_of_values_costs_each_entry_no_more_than_a_short_one() {
    let count = scaled(5000, 50_000);
    let cluster = loaded(ClusterOptions { memory: "512MiB".to_owned(), ..single() }, &people(count));
    let node = &cluster.nodes[0];
    set(node, "limits.bound.entries", "unlimited");
    let any_of = |name: &str, terms: usize| {
        // Every other person matches, and the remaining values are padded to a usual length.
        let value = |n: usize| if n < count { format!("u{n}") } else { format!("u{n:012}") };
        let terms = (0..terms).map(|n| Filter::Equality { description: name.into(), value: value(n * 2).into() });
        search(SUFFIX, "(&)").filter(Filter::Or(terms.collect())).attributes(&["1.1"])
    };
    node.admin_ok(&["index", "drop", "sn"]);
    // Nearly 4 MiB. Testing each entry against each term would take minutes.
    for name in ["uid", "sn"] {
        let (long, began) = (any_of(name, 180_000), Instant::now());
        assert_eq!(login(node, "u0").search(&long).unwrap().ok().entries.len(), count / 2);
        assert!(began.elapsed().as_secs() < 20, "{name}: {:?}", began.elapsed());
    }
    assert!(node.resident_peak_bytes() < 512 << 20, "{}", node.resident_peak_bytes());
    let mut client = login(node, "u0");
    client.search(&any_of("uid", 250_000)).unwrap().outcome.is(11);
    client.search(&any_of("uid", 1)).unwrap().ok();
    let anonymous = Client::connect(node.ldap).unwrap().search(&any_of("uid", 30_000));
    assert!(!anonymous.is_ok_and(|found| found.outcome.code == 0));
}

#[test]
fn a_page_that_just_reaches_the_size_limit_succeeds() {
    let cluster = loaded(single(), &people(9));
    let (mut client, mut cookie) = (admin(&cluster.nodes[0]), Vec::new());
    for expected in [(0, 2), (0, 2), (4, 0)] {
        let found = client.search(&search(SUFFIX, "(uid=*)").size_limit(4).page(2, &cookie)).unwrap();
        assert_eq!((found.outcome.code, found.entries.len()), expected);
        cookie = found.cookie.unwrap_or_default();
    }
}

#[test]
fn many_references_to_one_large_entry_are_not_all_followed() {
    let cluster = loaded(single(), &people(1));
    let (mut client, own) = (admin(&cluster.nodes[0]), dn("u0"));
    let members = Vec::from_iter((0..2_000).map(|number| format!("{own}#'{number:b}'B")));
    let (members, long) = (Vec::from_iter(members.iter().map(String::as_str)), "x".repeat(4 << 20));
    // The values of an attribute in the RDN stay in the entry's record.
    let changes: [(_, _, &[&str]); _] =
        [(Add, "objectClass", &["extensibleObject"]), (Add, "uid", &[&long]), (Add, "uniqueMember", &members)];
    client.modify(&own, &changes).unwrap().ok();
    let read = search(&own, "(uid=u0)").base_only().attributes(&["1.1"]);
    client.with(&[following("uniqueMember", &["1.1"])], |client| client.search(&read)).outcome.is(11);
}
