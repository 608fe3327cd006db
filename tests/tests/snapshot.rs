//! An empty node catches up from a snapshot while clients write.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::peons;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, stop_equal};
use bindery_tests::support::status_field;
use bindery_wire::request::ChangeOperation;

const WRITERS: usize = 8;
const MEMORY_MIB: u64 = 256;
const MIB: u64 = 1 << 20;

fn answers_strict_reads(node: &Node) -> bool {
    let request = search(SUFFIX, "(uid=nobody)").strict();
    Client::admin(node.ldap).is_ok_and(|mut client| client.search(&request).is_ok_and(|found| found.outcome.code == 0))
}

/// Adds, modifies and deletes people until `stop` is set, and returns how many remain. Every
/// operation must succeed.
fn write(node: &Node, writer: usize, stop: &AtomicBool) -> usize {
    let mut client = Client::admin(node.ldap).expect("a ready node");
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        let uid = format!("w{writer}-{written}");
        let dn = format!("uid={uid},{SUFFIX}");
        client.add_person(SUFFIX, &uid).expect("a connection").ok();
        client.modify(&dn, &[(ChangeOperation::Replace, "description", &[&uid])]).expect("a connection").ok();
        if written % 2 == 0 {
            client.delete(&dn).expect("a connection").ok();
        }
        written += 1;
    }
    written / 2
}

#[test]
fn an_empty_node_installs_a_snapshot_while_eight_clients_write() {
    let people = scaled(20_000, 1_000_000);
    // Retain so little log that an empty node needs a snapshot.
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let memory = format!("{MEMORY_MIB}MiB");
    let mut cluster = ProcessCluster::start(ClusterOptions { extra, memory, ..ClusterOptions::default() });
    let (indexes, file) = (cluster.path().join("indexes.conf"), cluster.path().join("people.ldif"));
    peons::indices(&indexes);
    peons::people(people, &file);
    cluster.nodes[0].admin_ok(&["index", "add", "--file", indexes.to_str().expect("UTF-8 path")]);
    cluster.nodes[0].admin_ok(&["load", file.to_str().expect("UTF-8 path")]);
    let leader = cluster.leader();
    let empty = (leader + 1) % 3;
    cluster.nodes[empty].kill();
    cluster.nodes[empty].wipe();

    let (mut wiped, serving) = {
        let mut nodes: Vec<Node> = std::mem::take(&mut cluster.nodes);
        (nodes.remove(empty), nodes)
    };
    let stop = AtomicBool::new(false);
    let left: usize = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let (node, stop) = (&serving[writer % serving.len()], &stop);
                scope.spawn(move || write(node, writer, stop))
            })
            .collect();
        let end = Instant::now() + Duration::from_secs(120);
        while serving.iter().any(|node| status_field(node, "purged") == 0) {
            assert!(Instant::now() < end, "the log is not purged");
            std::thread::sleep(Duration::from_millis(200));
        }
        let began = Instant::now();
        wiped.start();
        let end = Instant::now() + Duration::from_secs(900);
        // A node that lags accepts binds, but refuses strict reads.
        wiped.wait_ready(end);
        while !answers_strict_reads(&wiped) {
            assert!(Instant::now() < end, "it does not catch up\n{}", wiped.output());
            std::thread::sleep(Duration::from_millis(50));
        }
        println!("{people} people: an empty node has caught up after {:?}", began.elapsed());
        std::thread::sleep(Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
        writers.into_iter().map(|writer| writer.join().expect("a writer without an error")).sum()
    });
    let mut client = Client::admin(wiped.ldap).expect("a ready node");
    let found = client.search(&search(SUFFIX, "(uid=w*-*)").attributes(&["1.1"]).strict()).expect("an answer").ok();
    assert_eq!(found.entries.len(), left);
    assert_eq!(wiped.output().matches("receiving a snapshot").count(), 1, "{}", wiped.output());

    let mut nodes = serving;
    nodes.push(wiped);
    let peaks: Vec<u64> = nodes.iter().map(|node| node.resident_peak_bytes() / MIB).collect();
    println!("{left} people added meanwhile; peaks of {peaks:?} MiB, {MEMORY_MIB} MiB configured");
    assert!(peaks.iter().all(|peak| *peak < MEMORY_MIB * 11 / 10), "{peaks:?} MiB");
    let last = nodes.iter().map(|node| status_field(node, "commit")).max().unwrap_or_default();
    let end = Instant::now() + Duration::from_secs(60);
    while nodes.iter().any(|node| status_field(node, "applied") < last) {
        assert!(Instant::now() < end, "not all nodes reached entry {last}");
        std::thread::sleep(Duration::from_millis(50));
    }
    stop_equal(&mut nodes);
}
