//! Online index builds.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::peons;
use bindery_tests::process::{Node, ProcessCluster, SUFFIX, stop_equal};

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8 path")
}

fn loaded(people: usize) -> ProcessCluster {
    let cluster = ProcessCluster::three();
    let file = cluster.path().join("people.ldif");
    peons::people(people, &file);
    cluster.nodes[0].admin_ok(&["load", text(&file)]);
    cluster
}

/// Returns (entries done, total entries) for each unfinished index of an attribute.
fn building(node: &Node, attribute: &str) -> Vec<(u64, u64)> {
    let status: serde_json::Value =
        serde_json::from_str(&node.admin_ok(&["index", "status", "-o", "json"])).expect("JSON");
    let own = status.as_array().expect("indexes").iter().filter(|index| index["attribute"] == attribute);
    let building = own.clone().filter(|index| index["state"] == "building");
    assert!(own.count() > 0, "no index of {attribute}: {status}");
    let number = |index: &serde_json::Value, field: &str| index[field].as_u64().expect("a number");
    building.map(|index| (number(index, "entries_done"), number(index, "entries_total"))).collect()
}

fn wait_built(node: &Node, attribute: &str) {
    let end = Instant::now() + Duration::from_secs(600);
    while let Some((done, of)) = building(node, attribute).first() {
        assert!(done <= of && Instant::now() < end, "{done} of {of} entries");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Checks that all stores are intact and identical.
fn check(cluster: &mut ProcessCluster) {
    cluster.equal_dumps();
    stop_equal(&mut cluster.nodes);
}

#[test]
fn an_index_is_built_during_searches_and_writes() {
    let people = scaled(10_000, 1_000_000);
    let mut cluster = loaded(people);
    let stop = AtomicBool::new(false);
    let filter = "(title=*junior*punk*)";
    let count = |client: &mut Client| {
        let found = client.search(&search(SUFFIX, filter).attributes(&["1.1"]).strict()).expect("an answer").ok();
        found.entries.len()
    };
    let expected = count(&mut Client::admin(cluster.nodes[0].ldap).expect("a ready node"));
    assert!(expected > 0);
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..2)
            .map(|writer| {
                let (stop, node) = (&stop, &cluster.nodes[writer]);
                scope.spawn(move || {
                    let mut client = Client::admin(node.ldap).expect("a ready node");
                    let mut written = 0;
                    while !stop.load(Ordering::Relaxed) {
                        let uid = format!("w{writer}-{written}");
                        client.add_person(SUFFIX, &uid).expect("a connection").ok();
                        if written % 3 == 0 {
                            client.delete(&format!("uid={uid},{SUFFIX}")).expect("a connection").ok();
                        }
                        written += 1;
                    }
                    written
                })
            })
            .collect();
        let mut client = Client::admin(cluster.nodes[2].ldap).expect("a ready node");
        let began = Instant::now();
        cluster.nodes[1].admin_ok(&["index", "add", "title,cn", "eq,sub"]);
        let mut counts = 0;
        while !building(&cluster.nodes[2], "title").is_empty() {
            assert_eq!(count(&mut client), expected, "while it is being built");
            counts += 1;
        }
        wait_built(&cluster.nodes[2], "cn");
        println!(
            "{people} people, four indexes of two attributes: {:?} beside writers and {counts} searches",
            began.elapsed()
        );
        assert_eq!(count(&mut client), expected, "when it is complete");
        stop.store(true, Ordering::Relaxed);
        for writer in writers {
            assert!(writer.join().expect("a writer") > 5, "the index build blocked writes");
        }
    });
    check(&mut cluster);
}

#[test]
fn an_index_build_resumes_under_the_next_leader() {
    let mut cluster = loaded(scaled(10_000, 200_000));
    for (round, attribute) in ["title", "cn", "mail", "description"].iter().take(scaled(2, 4)).enumerate() {
        let leader = cluster.leader();
        let other = (leader + 1) % 3;
        cluster.nodes[other].admin_ok(&["index", "add", attribute, "sub"]);
        std::thread::sleep(Duration::from_millis(150 * round as u64));
        cluster.nodes[leader].kill();
        let end = Instant::now() + Duration::from_secs(20);
        let mut client = Client::admin(cluster.nodes[other].ldap).expect("a ready node");
        while client.add_person(SUFFIX, &format!("r{round}")).expect("a connection").code != 0 {
            assert!(Instant::now() < end, "no write after the leader was killed");
        }
        cluster.nodes[leader].start();
        cluster.wait_ready(Duration::from_secs(60));
        wait_built(&cluster.nodes[other], attribute);
    }
    check(&mut cluster);
}

#[test]
fn the_loss_of_the_index_on_classes_is_reported() {
    let cluster = ProcessCluster::start(bindery_tests::support::single());
    let node = &cluster.nodes[0];
    let missed = "searches miss aliases";
    let said = |arguments: &[&str]| {
        let output = node.admin(arguments);
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains(missed)
    };
    assert!(!said(&["healthcheck"]));
    node.admin_ok(&["config", "set", "groups.member_of", "off"]);
    assert!(said(&["index", "drop", "objectClass"]));
    assert!(said(&["healthcheck"]));
}
