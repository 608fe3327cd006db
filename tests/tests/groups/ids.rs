//! Clients on all nodes allocate numbers at the same time.

use std::assert_matches;
use std::collections::BTreeSet;

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ProcessCluster, SUFFIX};
use bindery_tests::support::wait_until;
use bindery_wire::request::ChangeOperation::{Add, Delete};

use crate::driver::send;
use crate::model::{Change, entry};
use crate::support::{admin, set};

const POOL: &str = "cn=pool,dc=example,dc=com";

fn add_account(client: &mut Client, uid: &str, number: &str) {
    let more = [
        ("objectClass", "posixAccount"),
        ("cn", uid),
        ("uidNumber", number),
        ("gidNumber", "1"),
        ("homeDirectory", "/"),
    ];
    let (dn, attributes) = entry(&format!("uid={uid},{SUFFIX}"), "account", &more);
    send(client, &Change::Add(dn, attributes)).unwrap().ok();
}

/// Takes a number as Samba does.
fn take_from_pool(client: &mut Client) -> String {
    let mut number = String::new();
    wait_until("the client wins a number", || {
        number = client.search(&search(POOL, "(cn=*)")).unwrap().ok().entries[0].values("uidNumber").remove(0);
        let next = (number.parse::<u32>().unwrap() + 1).to_string();
        let outcome = client.modify(POOL, &[(Delete, "uidNumber", &[&number]), (Add, "uidNumber", &[&next])]).unwrap();
        assert_matches!(outcome.code, 0 | 16, "{outcome:?}");
        outcome.code == 0
    });
    number
}

#[test]
fn the_magic_value_and_sambas_method_never_give_out_a_number_twice() {
    let (cluster, each) = (ProcessCluster::three(), scaled(15, 500));
    set(&cluster.nodes[0], "ids.ranges", "uidNumber=10000-59999");
    let mut client = admin(&cluster.nodes[0]);
    client.add_suffix().unwrap().ok();
    let more = [("objectClass", "sambaUnixIdPool"), ("uidNumber", "10000"), ("gidNumber", "1")];
    send(&mut client, &Change::Add(POOL.into(), entry(POOL, "device", &more).1)).unwrap().ok();
    add_account(&mut client, "manual", "10007");
    std::thread::scope(|scope| {
        for (at, mut client) in cluster.nodes.iter().cycle().take(12).map(admin).enumerate() {
            scope.spawn(move || {
                for n in 0..each {
                    let number = if at % 2 == 0 { "-1".to_owned() } else { take_from_pool(&mut client) };
                    add_account(&mut client, &format!("{at}-{n}"), &number);
                }
            });
        }
    });
    let found = client.search(&search(SUFFIX, "(uidNumber=*)").strict()).unwrap().ok().entries;
    let numbers: BTreeSet<usize> = found.iter().map(|own| own.values("uidNumber")[0].parse().unwrap()).collect();
    // The pool and the manual account hold one number each.
    assert_eq!(numbers, (10_000..10_002 + 12 * each).collect());
    cluster.equal_dumps();
}
