//! Kills real nodes. Acknowledged writes must survive exactly once, and the other nodes must keep
//! serving reads.

use std::assert_matches;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_tests::support::status_field;
use bindery_wire::request::ChangeOperation;

/// Enough people to exceed the retained log several times over.
const PEOPLE: usize = 6000;

/// Threads that add people through any available node and record the acknowledged adds.
struct Writers {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Mutex<BTreeSet<String>>>,
    /// The time of each acknowledgement, for measuring outages.
    moments: Arc<Mutex<Vec<Instant>>>,
    threads: Vec<std::thread::JoinHandle<()>>,
}

impl Writers {
    fn start(count: usize, addresses: Vec<SocketAddr>, prefix: &str) -> Writers {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
        let moments = Arc::new(Mutex::new(Vec::new()));
        let threads = (0..count)
            .map(|writer| {
                let (stop, acknowledged, moments) = (stop.clone(), acknowledged.clone(), moments.clone());
                let addresses = addresses.clone();
                let prefix = format!("{prefix}-w{writer}");
                std::thread::spawn(move || {
                    let mut node = writer % addresses.len();
                    let mut client = None;
                    let mut number = 0;
                    while !stop.load(Ordering::Relaxed) {
                        let Some(connected) = client.as_mut() else {
                            client = Client::admin(addresses[node]).ok();
                            if client.is_none() {
                                node = (node + 1) % addresses.len();
                                std::thread::sleep(Duration::from_millis(5));
                            }
                            continue;
                        };
                        let uid = format!("{prefix}-{number}");
                        number += 1;
                        match connected.add_person(SUFFIX, &uid) {
                            Ok(outcome) if outcome.code == 0 => {
                                acknowledged.lock().expect("no writer panics").insert(uid);
                                moments.lock().expect("no writer panics").push(Instant::now());
                            }
                            // 51 means not applied, and 52 unknown. Neither is recorded or
                            // retried.
                            Ok(outcome) => assert_matches!(outcome.code, 51 | 52, "{uid}: {outcome:?}"),
                            Err(_) => client = None,
                        }
                    }
                })
            })
            .collect();
        Writers { stop, acknowledged, moments, threads }
    }

    /// Waits for the first acknowledgement after `since` and returns the delay.
    fn wait_for_one_since(&self, since: Instant, limit: Duration) -> Duration {
        loop {
            let moments = self.moments.lock().expect("no writer panics");
            if let Some(next) = moments.iter().filter(|at| **at > since).min() {
                return *next - since;
            }
            drop(moments);
            assert!(since.elapsed() < limit, "no write was acknowledged within {limit:?}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn finish(self) -> BTreeSet<String> {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().expect("a writer failed");
        }
        std::mem::take(&mut *self.acknowledged.lock().expect("no writer panics"))
    }
}

fn add_suffix(cluster: &ProcessCluster) {
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
}

fn addresses(cluster: &ProcessCluster) -> Vec<SocketAddr> {
    cluster.nodes.iter().map(|node| node.ldap).collect()
}

/// Returns the uids in a dump. Panics on a duplicate.
fn uids(dump: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in dump.lines() {
        if let Some(uid) = line.strip_prefix("uid: ") {
            assert!(found.insert(uid.to_owned()), "{uid} is there twice");
        }
    }
    found
}

#[track_caller]
fn assert_all_there(acknowledged: &BTreeSet<String>, dump: &str) {
    let there = uids(dump);
    let lost: Vec<&String> = acknowledged.difference(&there).collect();
    assert!(lost.is_empty(), "{} of {} acknowledged adds are lost: {lost:?}", lost.len(), acknowledged.len());
}

#[test]
fn killing_the_leader_loses_no_adds_and_fails_no_reads() {
    let mut cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let leader = cluster.leader();
    let writers = Writers::start(8, addresses(&cluster), "kill");
    std::thread::sleep(Duration::from_secs(2));

    // Reads on the two followers must never fail.
    let reading = Arc::new(AtomicBool::new(true));
    let reads = Arc::new(AtomicUsize::new(0));
    let readers: Vec<_> = (0..3)
        .filter(|i| *i != leader)
        .map(|i| {
            let (reading, reads, address) = (reading.clone(), reads.clone(), cluster.nodes[i].ldap);
            std::thread::spawn(move || {
                let mut client = Client::admin(address).expect("a ready node");
                while reading.load(Ordering::Relaxed) {
                    let found = client.search(&search(SUFFIX, "(objectClass=*)").base_only()).expect("an answer");
                    assert_eq!((found.outcome.code, found.entries.len()), (0, 1), "{:?}", found.outcome);
                    reads.fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    std::thread::sleep(Duration::from_millis(500));
    cluster.nodes[leader].kill();
    // Let in-flight responses arrive, so that the next acknowledgement comes from a new leader.
    std::thread::sleep(Duration::from_millis(50));
    let pause = writers.wait_for_one_since(Instant::now(), Duration::from_secs(30));
    std::thread::sleep(Duration::from_secs(1));
    cluster.nodes[leader].start();
    std::thread::sleep(Duration::from_secs(2));
    reading.store(false, Ordering::Relaxed);
    for reader in readers {
        reader.join().expect("a read failed");
    }
    let acknowledged = writers.finish();
    println!(
        "{} adds acknowledged, {} reads, writes again after {pause:?}",
        acknowledged.len(),
        reads.load(Ordering::Relaxed)
    );
    assert!(acknowledged.len() > 50, "hardly anything was written\n{}", cluster.output());
    cluster.wait_ready(Duration::from_secs(30));
    let dump = cluster.equal_dumps();
    assert_all_there(&acknowledged, &dump);
}

#[test]
fn all_three_killed_at_random_moments_lose_nothing() {
    let mut cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let mut acknowledged = BTreeSet::new();
    // A fixed seed keeps the delays reproducible.
    let mut random = 0x2545_f491_4f6c_dd1d_u64;
    for round in 0..scaled(6, 50) {
        let writers = Writers::start(6, addresses(&cluster), &format!("r{round}"));
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        std::thread::sleep(Duration::from_millis(300 + (random >> 33) % 1500));
        for node in &mut cluster.nodes {
            node.kill();
        }
        let new = writers.finish();
        println!("round {round}: {} adds acknowledged", new.len());
        acknowledged.extend(new);
        for node in &mut cluster.nodes {
            node.start();
        }
        cluster.wait_ready(Duration::from_secs(60));
        let dump = cluster.equal_dumps();
        assert_all_there(&acknowledged, &dump);
    }
    assert!(acknowledged.len() > 100, "hardly anything was written");
}

#[test]
fn c1_a_write_on_one_node_is_read_on_another_at_once() {
    let cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let mut clients: Vec<Client> =
        cluster.nodes.iter().map(|node| Client::admin(node.ldap).expect("a ready node")).collect();
    for i in 0..1000 {
        let uid = format!("seen-{i}");
        clients[i % 3].add_person(SUFFIX, &uid).expect("a connection").ok();
        let dn = format!("uid={uid},{SUFFIX}");
        let reader = (i + 1 + i / 3 % 2) % 3;
        let found = clients[reader].search(&search(&dn, "(objectClass=*)").base_only()).expect("a connection");
        assert_eq!(
            found.outcome.code,
            0,
            "add {i} on node {} was not seen on node {reader}: {:?}",
            i % 3,
            found.outcome
        );
        assert_eq!(found.entries.len(), 1);
    }
}

#[test]
fn c8_a_wiped_node_catches_up_by_itself_through_a_snapshot() {
    // Retain so little log that an empty node needs a snapshot.
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let mut cluster = ProcessCluster::start(ClusterOptions { extra, ..ClusterOptions::default() });
    let leader = cluster.leader();
    let wiped = (leader + 1) % 3;
    // A load that replaces an entry goes through the log in batches.
    add_suffix(&cluster);
    let people = cluster.path().join("people.ldif");
    bindery_tests::peons::people(PEOPLE, &people);
    cluster.nodes[leader].admin_ok(&["load", "--existing", "replace", people.to_str().expect("UTF-8 path")]);
    cluster.nodes[wiped].kill();
    cluster.nodes[wiped].wipe();
    let mut client = Client::admin(cluster.nodes[leader].ldap).expect("a ready node");
    for i in 0..200 {
        client.add_person(SUFFIX, &format!("while-{i}")).expect("a connection").ok();
    }
    let end = Instant::now() + Duration::from_secs(60);
    while status_field(&cluster.nodes[leader], "purged") == 0 {
        assert!(Instant::now() < end, "the log is not purged\n{}", cluster.output());
        client.modify(SUFFIX, &[(ChangeOperation::Replace, "description", &["again"])]).expect("a connection").ok();
        std::thread::sleep(Duration::from_millis(200));
    }
    cluster.nodes[wiped].start();
    cluster.wait_ready(Duration::from_secs(60));
    let dump = cluster.equal_dumps();
    assert_eq!(uids(&dump).len(), PEOPLE + 200);
    // The node must become a voter again, and form a quorum with the leader.
    let other = (leader + 2) % 3;
    let end = Instant::now() + Duration::from_secs(30);
    // Joint consensus also needs a majority of the old voters, and one of those is gone.
    while changing(&cluster, leader) || !voters(&cluster, leader).contains(&cluster.nodes[wiped].name) {
        assert!(Instant::now() < end, "the wiped node did not become a voter again\n{}", cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
    cluster.nodes[other].kill();
    client.add_person(SUFFIX, "after").expect("a connection").ok();
}

fn status(cluster: &ProcessCluster, asked: usize) -> serde_json::Value {
    serde_json::from_str(&cluster.nodes[asked].admin_ok(&["status", "-o", "json"])).expect("JSON")
}

/// Returns whether a membership change is in progress.
fn changing(cluster: &ProcessCluster, asked: usize) -> bool {
    let answer = status(cluster, asked);
    answer["changing"].as_bool().unwrap_or_else(|| panic!("no changing in {answer}"))
}

fn voters(cluster: &ProcessCluster, asked: usize) -> Vec<String> {
    let text = cluster.nodes[asked].admin_ok(&["member", "list", "-o", "json"]);
    let answer: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let members = answer.as_array().unwrap_or_else(|| panic!("no list in {text}")).clone();
    members
        .iter()
        .filter(|m| m["voter"].as_bool() == Some(true))
        .filter_map(|m| m["name"].as_str().map(str::to_owned))
        .collect()
}

#[test]
fn graceful_stop_hands_over_and_loses_nothing() {
    let mut cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let leader = cluster.leader();
    let others: Vec<SocketAddr> = (0..3).filter(|i| *i != leader).map(|i| cluster.nodes[i].ldap).collect();
    let writers = Writers::start(4, others, "stop");
    std::thread::sleep(Duration::from_secs(1));
    let status = cluster.nodes[leader].stop();
    assert!(status.success(), "{status}\n{}", cluster.nodes[leader].output());
    std::thread::sleep(Duration::from_secs(2));
    let acknowledged = writers.finish();
    cluster.nodes[leader].start();
    cluster.wait_ready(Duration::from_secs(30));
    assert_all_there(&acknowledged, &cluster.equal_dumps());
}

/// Increments a counter until `stop` is set, and panics on any failure. The thread returns the
/// number of increments and the highest latency.
fn count_up(address: SocketAddr, dn: String, stop: Arc<AtomicBool>) -> std::thread::JoinHandle<(u64, Duration)> {
    std::thread::spawn(move || {
        let mut client = Client::admin(address).expect("a ready node");
        let (mut count, mut longest) = (0, Duration::ZERO);
        while !stop.load(Ordering::Relaxed) {
            let asked = Instant::now();
            client.modify(&dn, &[(ChangeOperation::Increment, "uidNumber", &["1"])]).expect("the node stays").ok();
            longest = longest.max(asked.elapsed());
            count += 1;
        }
        (count, longest)
    })
}

fn number(cluster: &ProcessCluster, node: usize, dn: &str) -> u64 {
    let mut client = Client::admin(cluster.nodes[node].ldap).expect("a ready node");
    let found = client.search(&search(dn, "(objectClass=*)").base_only()).expect("a connection");
    found.entries[0].values("uidNumber")[0].parse().expect("a number")
}

fn add_counter(cluster: &ProcessCluster) -> String {
    let dn = format!("uid=counter,{SUFFIX}");
    let attributes: &[(&str, &[&str])] = &[
        ("objectClass", &["account", "posixAccount"]),
        ("uid", &["counter"]),
        ("cn", &["Counter"]),
        ("uidNumber", &["0"]),
        ("gidNumber", &["0"]),
        ("homeDirectory", &["/"]),
    ];
    Client::admin(cluster.nodes[0].ldap).expect("a ready node").add(&dn, attributes).expect("a connection").ok();
    dn
}

/// Starts four writers on each node except `not_on`.
fn count_up_elsewhere(
    cluster: &ProcessCluster,
    not_on: usize,
    dn: &str,
    stop: &Arc<AtomicBool>,
) -> Vec<std::thread::JoinHandle<(u64, Duration)>> {
    let nodes = cluster.nodes.iter().enumerate().filter(|(at, _)| *at != not_on);
    nodes.flat_map(|(_, node)| [node.ldap; 4]).map(|address| count_up(address, dn.to_owned(), stop.clone())).collect()
}

/// The total reveals any increment that is lost or applied twice.
#[test]
fn writes_on_followers_outlive_their_leader_and_are_applied_once() {
    let mut cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let dn = add_counter(&cluster);
    let mut expected = 0;
    for round in 0..scaled(3, 100) {
        let leader = cluster.leader();
        let stop = Arc::new(AtomicBool::new(false));
        let writers = count_up_elsewhere(&cluster, leader, &dn, &stop);
        std::thread::sleep(Duration::from_millis(700));
        cluster.nodes[leader].kill();
        std::thread::sleep(Duration::from_millis(2500));
        stop.store(true, Ordering::Relaxed);
        let (mut count, mut longest) = (0, Duration::ZERO);
        for writer in writers {
            let (more, waited) = writer.join().expect("every write on the survivors succeeds");
            (count, longest) = (count + more, longest.max(waited));
        }
        println!("round {round}: {count} increments, the slowest took {longest:?}");
        expected += count;
        assert_eq!(number(&cluster, (leader + 1) % 3, &dn), expected, "round {round}");
        cluster.nodes[leader].start();
        cluster.wait_ready(Duration::from_secs(30));
    }
    cluster.equal_dumps();
}

/// Only the stopping node's own clients are affected, and their pending requests complete first.
#[test]
fn a_graceful_stop_of_the_leader_fails_no_write_elsewhere() {
    let mut cluster = ProcessCluster::three();
    add_suffix(&cluster);
    let dn = add_counter(&cluster);
    let mut expected = 0;
    let mut waits = Vec::new();
    for round in 0..scaled(4, 40) {
        let leader = cluster.leader();
        let stop = Arc::new(AtomicBool::new(false));
        let writers = count_up_elsewhere(&cluster, leader, &dn, &stop);
        std::thread::sleep(Duration::from_millis(700));
        let status = cluster.nodes[leader].stop();
        assert!(status.success(), "{status}\n{}", cluster.nodes[leader].output());
        std::thread::sleep(Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
        let mut longest = Duration::ZERO;
        for writer in writers {
            let (count, waited) = writer.join().expect("every write succeeds");
            (expected, longest) = (expected + count, longest.max(waited));
        }
        println!("round {round}: the longest write took {longest:?}");
        waits.push(longest);
        assert_eq!(number(&cluster, (leader + 1) % 3, &dn), expected);
        cluster.nodes[leader].start();
        cluster.wait_ready(Duration::from_secs(30));
    }
    // A handover must be faster than an election timeout, even beside other tests. On idle cores
    // it must take under 100 ms. Use the median, because the machine can delay a single round.
    waits.sort_unstable();
    let (median, worst) = (waits[waits.len() / 2], waits[waits.len() - 1]);
    println!("the longest write of a round took {median:?} in the median, and {worst:?} at worst");
    assert!(median < Duration::from_millis(scaled(700, 100) as u64), "{median:?} of {waits:?}");
}
