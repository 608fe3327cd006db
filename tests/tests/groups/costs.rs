//! Filters on membership take time in proportion to their result.

use bindery_tests::client::search;
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{loaded, single};

use crate::support::admin;

const IN_CHAIN: &str = ":1.2.840.113556.1.4.1941:";
/// More than a request remembers.
const GROUPS: usize = 4200;
const PEOPLE: usize = 2000;

/// Each filter takes under a second, but minutes if every candidate repeats the walk.
#[test]
fn thousands_of_nested_groups_are_walked_once() {
    let group = |name: &str, members: &str| format!("dn: cn={name},{SUFFIX}\nobjectClass: groupOfNames\n{members}\n");
    let mut ldif = format!("dn: {SUFFIX}\nobjectClass: domain\n\n");
    ldif.extend((0..PEOPLE).map(|n| format!("dn: uid=p{n},{SUFFIX}\nobjectClass: account\n\n")));
    ldif += &group("staff", &(0..PEOPLE).map(|n| format!("member: uid=p{n},{SUFFIX}\n")).collect::<String>());
    ldif.extend((0..GROUPS).map(|n| group(&format!("role{n}"), &format!("member: cn=staff,{SUFFIX}\n"))));
    let cluster = loaded(single(), &ldif);
    let mut client = admin(&cluster.nodes[0]);
    for (filter, expected) in [
        (format!("(member{IN_CHAIN}=uid=p0,{SUFFIX})"), GROUPS + 1),
        (format!("(memberOf{IN_CHAIN}=cn=staff,{SUFFIX})"), PEOPLE),
    ] {
        let began = std::time::Instant::now();
        let found = client.search(&search(SUFFIX, &filter).attributes(&["1.1"])).unwrap().ok();
        assert_eq!(found.entries.len(), expected, "{filter}");
        assert!(began.elapsed().as_secs() < 15, "{filter} took {:?}", began.elapsed());
    }
}
