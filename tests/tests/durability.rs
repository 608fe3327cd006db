//! Writes are durable before they are acknowledged. These tests check the system calls of real
//! nodes, and restart nodes on disk images that have lost unsynced writes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_tests::trace::{self, Call, acknowledgements, disk, names, traceable, votes};

/// Starts every node under `strace`, and returns the cluster and the paths of the traces.
fn traced(nodes: usize, extra: &str) -> (ProcessCluster, Vec<PathBuf>) {
    // Keep log segments small, because they are preallocated and each disk image rebuilds them.
    let extra = format!("[raft]\nretain_log = \"1MiB\"\n{extra}");
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes, extra, ..Default::default() });
    let traces: Vec<PathBuf> = cluster.nodes.iter().map(|n| n.directory.join("trace")).collect();
    for (node, trace) in cluster.nodes.iter_mut().zip(&traces) {
        node.start_behind(trace::strace(trace));
    }
    cluster.wait_ready(Duration::from_secs(60));
    (cluster, traces)
}

/// Matches the files that hold log entries, for both log implementations.
fn is_entries(path: &Path) -> bool {
    path.components().any(|c| c.as_os_str().to_string_lossy().starts_with("seg-"))
}

/// Matches the files that hold the vote.
fn is_meta(path: &Path) -> bool {
    path.to_string_lossy().contains("/log/meta")
}

fn without_syncs(calls: &[Call], of: impl Fn(&Path) -> bool) -> Vec<Call> {
    calls.iter().filter(|c| !(c.is_sync() && c.file().is_some_and(&of))).cloned().collect()
}

#[test]
fn every_acknowledgement_follows_a_sync_of_the_log() {
    if !traceable() {
        return;
    }
    let (mut cluster, traces) = traced(1, "");
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
    let count = scaled(300, 3000);
    for i in 0..count {
        client.add_person(SUFFIX, &format!("traced-{i}")).expect("a connection").ok();
    }
    // strace garbles or repeats a call that a kill interrupts. The extra search ensures that this
    // is not the response to the last add.
    client.search(&search(SUFFIX, "(objectClass=*)").base_only()).expect("a connection").ok();
    let (pid, port) = (cluster.nodes[0].pid(), cluster.nodes[0].ldap.port());
    cluster.nodes[0].kill();
    let calls = trace::read(&traces[0], pid);
    let acks = acknowledgements::of_adds(&calls, port);
    assert_eq!(acks.len(), count + 1, "acknowledgements in the trace");
    let wrong = acknowledgements::check(&calls, &acks, is_entries);
    assert!(
        wrong.is_empty(),
        "{} of {} acknowledgements: {:#?}",
        wrong.len(),
        acks.len(),
        &wrong[..wrong.len().min(5)]
    );
    // Prove that the check can fail by removing the syncs from the trace.
    let doctored = without_syncs(&calls, is_entries);
    assert_eq!(acknowledgements::check(&doctored, &acks, is_entries).len(), acks.len());
    // The node has created its data directory, and the folders that lead to the log.
    let unsynced = names::unsynced(&calls, &cluster.nodes[0].directory, acks[0].enter);
    assert!(unsynced.iter().all(|path| !path.is_dir()), "a power failure could remove {unsynced:?}");
}

#[test]
fn pipelined_writes_share_their_syncs() {
    if !traceable() {
        return;
    }
    let (mut cluster, traces) = traced(1, "");
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
    let count = 600;
    let outcomes = client.together(|client| (0..count).for_each(|n| drop(client.add_person(SUFFIX, &format!("u{n}")))));
    assert!(outcomes.expect("a connection").iter().all(|outcome| outcome.code == 0));
    let pid = cluster.nodes[0].pid();
    cluster.nodes[0].kill();
    let calls = trace::read(&traces[0], pid);
    let syncs = calls.len() - without_syncs(&calls, is_entries).len();
    println!("{syncs} syncs for {count} writes");
    assert!((1..count / 3).contains(&syncs));
}

#[test]
fn every_granted_vote_follows_its_sync() {
    if !traceable() {
        return;
    }
    let (mut cluster, traces) = traced(3, "");
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
    drop(client);
    // Kill each node in turn. One of them is the leader, which forces an election.
    let mut boots: Vec<(usize, u32, PathBuf)> =
        traces.into_iter().enumerate().map(|(n, trace)| (n, cluster.nodes[n].pid(), trace)).collect();
    for n in 0..3 {
        cluster.nodes[n].kill();
        write_somewhere(cluster.nodes[(n + 1) % 3].ldap, &format!("voted-{n}"));
        let trace = cluster.nodes[n].directory.join("trace-again");
        cluster.nodes[n].start_behind(trace::strace(&trace));
        boots.push((n, cluster.nodes[n].pid(), trace));
        cluster.wait_ready(Duration::from_secs(60));
    }
    for node in &mut cluster.nodes {
        node.kill();
    }
    let mut granted = 0;
    for (n, node) in cluster.nodes.iter().enumerate() {
        // A node may grant a stored vote again after a restart, so check all its traces together.
        let mut calls = Vec::new();
        for (_, pid, trace) in boots.iter().filter(|(boot, _, _)| *boot == n) {
            trace::append(&mut calls, trace::read(trace, *pid));
        }
        let votes = votes::granted(&calls, node.grpc.port());
        let wrong = votes::check(&calls, &votes, is_meta);
        assert!(wrong.is_empty(), "{}: {wrong:#?}", node.name);
        let doctored = without_syncs(&calls, is_meta);
        assert_eq!(votes::check(&doctored, &votes, is_meta).len(), votes.len());
        let terms: Vec<u64> = votes.iter().map(|v| v.vote.term).collect();
        println!("{}: granted votes in the terms {terms:?}", node.name);
        granted += votes.len();
    }
    // Each of the two leaders needed at least one vote from another node.
    assert!(granted >= 2, "only {granted} granted votes were seen");
}

/// Adds a person, retrying until the cluster accepts the write.
fn write_somewhere(address: SocketAddr, uid: &str) {
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let outcome = Client::admin(address).and_then(|mut client| client.add_person(SUFFIX, uid));
        match outcome {
            Ok(outcome) if matches!(outcome.code, 0 | 68) => return,
            other => assert!(Instant::now() < end, "no write was accepted: {other:?}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Identifies a connection's adds in the trace. Each uid is `name` plus the message id.
struct Writer {
    client_port: u16,
    name: String,
}

/// Adds people over one connection until `stop` is set.
fn write_until(stop: &AtomicBool, address: SocketAddr, name: String) -> Writer {
    let mut client = Client::admin(address).expect("a ready node");
    let writer = Writer { client_port: client.local_address().port(), name };
    // The bind had message id 1.
    for id in 2.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        client.add_person(SUFFIX, &format!("{}-{id}", writer.name)).expect("a connection").ok();
    }
    writer
}

/// Returns all uids on a node.
fn uids(address: SocketAddr) -> BTreeSet<String> {
    let mut client = Client::admin(address).expect("a ready node");
    let found = client.search(&search(SUFFIX, "(uid=*)").attributes(&["uid"])).expect("a connection").ok();
    found.entries.iter().flat_map(|entry| entry.values("uid")).collect()
}

/// Simulates power failures at random moments. The disk images are rebuilt from the node's system
/// calls, so the test works with any log implementation.
#[test]
fn a_disk_that_loses_unsynced_writes_loses_nothing_acknowledged() {
    if !traceable() {
        return;
    }
    let (mut cluster, traces) = traced(1, "");
    let (pid, port, address) = (cluster.nodes[0].pid(), cluster.nodes[0].ldap.port(), cluster.nodes[0].ldap);
    Client::admin(address).expect("a ready node").add_suffix().expect("a connection").ok();
    let stop = AtomicBool::new(false);
    let writers: BTreeMap<u16, String> = std::thread::scope(|scope| {
        let stop = &stop;
        let threads: Vec<_> =
            (0..4).map(|n| scope.spawn(move || write_until(stop, address, format!("lost-{n}")))).collect();
        std::thread::sleep(Duration::from_millis(scaled(2500, 20_000) as u64));
        stop.store(true, Ordering::Relaxed);
        threads.into_iter().map(|t| t.join().expect("a writer failed")).map(|w| (w.client_port, w.name)).collect()
    });
    cluster.nodes[0].kill();
    let calls = trace::read(&traces[0], pid);
    let acks: Vec<(usize, String)> = acknowledgements::of_adds(&calls, port)
        .into_iter()
        .filter_map(|ack| Some((ack.enter, format!("{}-{}", writers.get(&ack.client_port)?, ack.id))))
        .collect();
    assert!(acks.len() > 100, "only {} acknowledgements", acks.len());
    let data = cluster.nodes[0].data();
    let seed = std::env::var("BINDERY_SEED").ok().and_then(|n| n.parse().ok()).unwrap_or(1);
    let mut rng = Rng::new(seed);
    let end = calls.last().expect("calls").enter;
    for round in 0..scaled(10, 200) {
        // Alternate between the moment of an acknowledgement and an arbitrary one.
        let line = if round % 2 == 0 {
            acks[rng.below(acks.len() as u64) as usize].0
        } else {
            acks[0].0 + rng.below((end - acks[0].0) as u64) as usize
        };
        let (before, directories) = disk::at_line(&calls, &data, line);
        let after = before.crash(rng.next());
        std::fs::remove_dir_all(&data).expect("the data directory");
        disk::write_out(&after, &directories, &data, &data);
        cluster.nodes[0].start();
        cluster.wait_ready(Duration::from_secs(60));
        let there = uids(address);
        cluster.nodes[0].kill();
        let due: Vec<&str> = acks.iter().filter(|(at, _)| *at <= line).map(|(_, uid)| uid.as_str()).collect();
        let lost: Vec<&&str> = due.iter().filter(|uid| !there.contains(**uid)).collect();
        println!("line {line}: {} acknowledged, {} there", due.len(), there.len());
        assert!(
            lost.is_empty(),
            "BINDERY_SEED={seed}: a crash at line {line} of the trace lost {} of {} acknowledged adds: {lost:?}",
            lost.len(),
            due.len()
        );
    }
}

/// A minimal trace in the format of `strace`.
const SMALL_TRACE: &str = r#"10 pwrite64(9</d/raft/log/seg-0/db>, "\x61\x62", 2, 4096) = 2
10 fdatasync(9</d/raft/log/seg-0/db> <unfinished ...>
11 pwrite64(8</d/raft/log/meta/db>, "\x63", 1, 0) = 1
10 <... fdatasync resumed>) = 0
11 sendto(7<TCP:[127.0.0.1:389->127.0.0.1:5000]>, "\x30\x0c\x02\x01\x02\x69\x07\x0a\x01\x00\x04\x00\x04\x00", 14, MSG_NOSIGNAL, NULL, 0) = 14
12 write(5</d/raft/identity.new>, "\x31", 1 <unfinished ...>
10 +++ killed by SIGKILL +++
"#;

#[test]
fn a_small_trace_is_parsed() {
    let calls = trace::parse(SMALL_TRACE);
    assert_eq!(calls.len(), 5);
    assert_eq!((calls[0].file(), calls[0].data()), (Some(Path::new("/d/raft/log/seg-0/db")), b"ab".to_vec()));
    assert_eq!((calls[0].number(0), calls[0].number(1)), (Some(2), Some(4096)));
    assert_eq!((calls[1].enter, calls[1].exit), (1, Some(3)));
    assert_eq!((calls[4].exit, calls[4].data()), (None, b"1".to_vec()));
    let acks = acknowledgements::of_adds(&calls, 389);
    assert_eq!(acks.len(), 1);
    assert_eq!(acknowledgements::check(&calls, &acks, is_entries), Vec::<String>::new());
}

/// The check detects every kind of premature acknowledgement.
#[test]
fn a_premature_acknowledgement_is_detected() {
    let wrong = |text: &str| {
        let calls = trace::parse(text);
        let acks = acknowledgements::of_adds(&calls, 389);
        assert_eq!(acks.len(), 1);
        acknowledgements::check(&calls, &acks, is_entries).len()
    };
    let lines: Vec<&str> = SMALL_TRACE.lines().collect();
    assert_eq!(wrong(&lines.join("\n")), 0);
    // The cases are: no sync, a sync of another file, a sync before the write, a failed sync, a
    // sync that ends after the response, a partial sync, and no write.
    assert_eq!(wrong(&[lines[0], lines[4]].join("\n")), 1);
    assert_eq!(wrong(&SMALL_TRACE.replace("fdatasync(9</d/raft/log/seg-0/db>", "fdatasync(9</d/store>")), 1);
    assert_eq!(wrong(&[lines[1], lines[0], lines[3], lines[4]].join("\n")), 1);
    assert_eq!(wrong(&SMALL_TRACE.replace("resumed>) = 0", "resumed>) = -1 EIO (Input/output error)")), 1);
    assert_eq!(wrong(&[lines[0], lines[1], lines[4], lines[3]].join("\n")), 1);
    assert_eq!(wrong(&SMALL_TRACE.replace("fdatasync", "sync_file_range")), 1);
    assert_eq!(wrong(lines[4]), 1);
}

/// A vote for node 2 in term 5, granted in a gRPC message inside an HTTP/2 frame.
const VOTE_TRACE: &str = r#"10 pwrite64(8</d/raft/log/meta/db>, "\xff\x0a\x04\x08\x05\x10\x02\xff", 8, 0) = 8
10 fdatasync(8</d/raft/log/meta/db>) = 0
11 sendto(7<TCP:[127.0.0.1:700->127.0.0.1:5000]>, "\x00\x00\x0d\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x08\x0a\x04\x08\x05\x10\x02\x10\x01", 22, MSG_NOSIGNAL, NULL, 0) = 22
"#;

#[test]
fn a_premature_vote_is_detected() {
    let wrong = |text: &str| {
        let calls = trace::parse(text);
        let votes = votes::granted(&calls, 700);
        assert_eq!(votes.len(), 1);
        assert_eq!(votes[0].vote.term, 5);
        votes::check(&calls, &votes, is_meta).len()
    };
    let lines: Vec<&str> = VOTE_TRACE.lines().collect();
    assert_eq!(wrong(VOTE_TRACE), 0);
    assert_eq!(wrong(&[lines[0], lines[2], lines[1]].join("\n")), 1);
    assert_eq!(wrong(&[lines[1], lines[0], lines[2]].join("\n")), 1);
    // A different vote was synced.
    assert_eq!(wrong(&VOTE_TRACE.replacen(r"\x08\x05\x10\x02", r"\x08\x04\x10\x02", 1)), 1);
}
