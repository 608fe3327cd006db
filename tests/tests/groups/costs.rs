//! Filters on membership take time in proportion to their result, and followers delay nobody.

use std::time::{Duration, Instant};

use bindery_tests::client::search;
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{load, loaded, single};
use bindery_wire::control::persistent_search::PersistentSearch;

use crate::follower::{Event, Follower};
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
        let began = Instant::now();
        let found = client.search(&search(SUFFIX, &filter).attributes(&["1.1"])).unwrap().ok();
        assert_eq!(found.entries.len(), expected, "{filter}");
        assert!(began.elapsed().as_secs() < 15, "{filter} took {:?}", began.elapsed());
    }
}

/// Without turns, a read waits for a slice of 4 ms of every connection that follows.
#[test]
fn followers_that_lag_behind_a_load_do_not_delay_reads() {
    // A busy machine can spoil a round.
    assert!((0..3).any(|_| share_of_slow_reads() < 0.25));
}

/// Returns the share of the time that a client spends in slow reads while 400 followers catch up.
fn share_of_slow_reads() -> f64 {
    let account = |name: &str| format!("dn: uid={name},{SUFFIX}\nobjectClass: account\n\n");
    let cluster = loaded(single(), &format!("dn: {SUFFIX}\nobjectClass: domain\n\n{}", account("first")));
    let node = &cluster.nodes[0];
    let wanted = PersistentSearch { change_types: 1, changes_only: true, return_entry_changes: false };
    let follow = |_| {
        let mut follower = Follower::new(admin(node));
        let ids = [0; 2].map(|_| follower.persistent(&search(SUFFIX, "(uid=last)"), wanted));
        follower.client.search(&search(SUFFIX, "(uid=first)")).unwrap().ok();
        (follower, ids)
    };
    let followers: Vec<_> = (0..200).map(follow).collect();
    let ldif = (0..1_000).map(|n| account(&n.to_string())).collect::<String>() + &account("last");
    let (mut reader, mut times) = (admin(node), Vec::new());
    std::thread::scope(|scope| {
        let following = scope.spawn(|| {
            load(node, &ldif);
            for (mut follower, ids) in followers {
                for id in ids {
                    follower.expect(id, [Event::Plain(format!("uid=last,{SUFFIX}"))]);
                }
            }
        });
        while !following.is_finished() {
            let began = Instant::now();
            reader.search(&search(SUFFIX, "(uid=first)")).unwrap().ok();
            times.push(began.elapsed());
            std::thread::sleep(Duration::from_millis(10));
        }
    });
    // Slow reads are few in number, so weigh them by their time.
    let slow: Duration = times.iter().filter(|time| **time > Duration::from_millis(100)).sum();
    let all: Duration = times.iter().map(|time| *time + Duration::from_millis(10)).sum();
    println!("{} reads in {all:?}, of which {slow:?} in slow ones", times.len());
    slow.div_duration_f64(all)
}
