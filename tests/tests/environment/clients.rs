//! Clients that take more than their share, stop reading or vanish, and a lack of descriptors.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_wire::request::ChangeOperation::Replace;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::support::*;

fn cpu_s(node: &Node) -> f64 {
    metric(node, "process_cpu_seconds_total")
}

/// Returns the LDIF of people that have a value of `bytes` in `audio`.
fn large_people(count: usize, bytes: usize) -> String {
    let filled = |n| person(&format!("u{n}"), HASH).replace("\n\n", &format!("\naudio: {}\n\n", "x".repeat(bytes)));
    TOP.to_owned() + &(0..count).map(filled).collect::<String>()
}

/// Returns a filter that no index serves and no entry matches.
fn unindexed(terms: usize) -> String {
    format!("(|{})", (0..terms).map(|n| format!("(cn:caseExactMatch:=x{n})")).collect::<String>())
}

#[test]
fn logins_stay_fast_beside_a_thousand_unindexed_searches() {
    raise_file_limit();
    let cluster = loaded(ClusterOptions { memory: "512MiB".into(), ..single() }, &people(scaled(10_000, 100_000)));
    let node = &cluster.nodes[0];
    let costly = search(SUFFIX, &unindexed(2));
    for connections in [1, 1000] {
        let mut crowd: Vec<Client> = (0..connections).map(|_| login(node, "u0")).collect();
        for n in 0..1000 {
            crowd[n % connections].send_search(&costly).unwrap();
        }
        let time_login = |_| {
            std::thread::sleep(Duration::from_millis(1));
            let began = Instant::now();
            login(node, "u1");
            began.elapsed()
        };
        let end = Instant::now() + Duration::from_secs(scaled(1, 10) as u64);
        // A slow machine gets more time for a useful number of samples.
        let mut times: Vec<Duration> = (0..)
            .take_while(|n| Instant::now() < end + Duration::from_secs(if *n < 50 { 10 } else { 0 }))
            .map(time_login)
            .collect();
        times.sort();
        // Other tests share the machine in the small size.
        let percentile = scaled(75, 99);
        let time = times[times.len() * percentile / 100];
        println!("{connections} connections: percentile {percentile} of {} logins is {time:?}", times.len());
        assert!(time < Duration::from_millis(50), "{time:?} with {connections} connections");
    }
}

#[test]
fn long_searches_pause_for_short_requests_but_not_for_each_other() {
    // The answer fills a dozen slices, however fast the machine is.
    const ENTRIES: usize = 60;
    let cluster = loaded(single(), &large_people(ENTRIES, 60_000));
    let node = &cluster.nodes[0];
    let pauses = || metric(node, "bindery_ldap_search_pauses_total");
    let export = |client: &mut Client| {
        assert_eq!(client.search(&search(SUFFIX, "(uid=*)")).unwrap().ok().entries.len(), ENTRIES);
    };
    // The node cannot know that the first search of a connection will be long.
    let mut exporters = [(); 4].map(|()| Client::admin(node.ldap).unwrap());
    exporters.iter_mut().for_each(export);
    std::thread::scope(|scope| {
        for client in &mut exporters {
            scope.spawn(|| (0..25).for_each(|_| export(client)));
        }
    });
    assert_eq!(pauses(), 0.0);

    let mut other = login(node, "u0");
    eventually(node, |_| {
        std::thread::scope(|scope| {
            let exporter = scope.spawn(|| export(&mut exporters[0]));
            while !exporter.is_finished() {
                other.who_am_i().unwrap();
            }
        });
        pauses() > 0.0
    });
}

#[test]
fn u86_a_search_ends_when_its_client_disconnects() {
    let cluster = loaded(single(), &people(10_000));
    let node = &cluster.nodes[0];
    let costly = search(SUFFIX, &unindexed(900));
    // Three searches leave unread requests in front of the end of the stream.
    for searches in [1, 3] {
        let (mut client, before) = (login(node, "u0"), cpu_s(node));
        for _ in 0..searches {
            client.send_search(&costly).unwrap();
        }
        eventually(node, |node| cpu_s(node) > before + 0.05);
        drop(client);
        let before = cpu_s(node);
        eventually(node, |node| metric(node, "bindery_ldap_connections") == 0.0);
        let spent = cpu_s(node) - before;
        assert!(spent < 0.3, "{searches} searches ran for another {spent} s");
    }
}

#[test]
fn a_reader_that_stalls_releases_its_version_and_can_continue() {
    const ENTRIES: usize = 400;
    let ldif = large_people(ENTRIES, 60_000);
    let cluster = loaded(ClusterOptions { extra: "[raft]\ncheckpoint_s = 1\n".into(), ..single() }, &ldif);
    let node = &cluster.nodes[0];
    let (mut reader, mut writer) = (login(node, "u0"), Client::admin(node.ldap).unwrap());
    let id = reader.send_search(&search(SUFFIX, "(uid=*)")).unwrap();
    reader.receive().unwrap();
    for n in 0..ENTRIES {
        writer.modify(&dn(&format!("u{n}")), &[(Replace, "audio", &[])]).unwrap().ok();
    }
    let end = Instant::now() + Duration::from_secs(60);
    while metric(node, "bindery_store_deferred_bytes") > 8e6 {
        assert!(Instant::now() < end, "the reader still holds its version");
        writer.modify(SUFFIX, &[(Replace, "description", &["a reason for a checkpoint"])]).unwrap().ok();
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(reader.receive_found(id).unwrap().ok().entries.len(), ENTRIES - 1);
}

#[test]
fn a_connection_on_borrowed_memory_is_closed_if_it_stalls_among_many() {
    raise_file_limit();
    // The answer exceeds what the kernel buffers.
    const ENTRIES: usize = 60;
    let ldif = large_people(ENTRIES, 200_000);
    let cluster = loaded(ClusterOptions { memory: "160MiB".into(), ..single() }, &ldif);
    let (node, everybody) = (&cluster.nodes[0], search(SUFFIX, "(uid=*)"));
    // The first 750 connections have memory of their own. The budget for unsent answers holds
    // fewer than 20 of these entries.
    let mut clients: Vec<Client> = (0..780).map(|_| login(node, "u0")).collect();
    let mut lean = clients.split_off(755);
    let ids: Vec<i32> = lean.iter_mut().map(|client| client.send_search(&everybody).unwrap()).collect();
    eventually(node, |node| node.output().contains("the client does not read its responses"));
    let id = clients[0].send_search(&everybody).unwrap();
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(clients[0].receive_found(id).unwrap().ok().entries.len(), ENTRIES);
    assert!(lean.iter_mut().zip(ids).any(|(client, id)| client.receive_found(id).is_err()));
    assert!(clients.iter_mut().all(|client| client.who_am_i().is_ok()), "another one was closed");
}

#[test]
fn a_slow_reader_of_a_photo_costs_no_other_client_its_connection() {
    raise_file_limit();
    const ENTRIES: usize = 60;
    let portrait =
        format!("dn: cn=portrait,{SUFFIX}\nobjectClass: inetOrgPerson\nsn: x\njpegPhoto: {}\n", "p".repeat(15_000_000));
    let cluster =
        loaded(ClusterOptions { memory: "160MiB".into(), ..single() }, &(large_people(ENTRIES, 200_000) + &portrait));
    let node = &cluster.nodes[0];
    // The first 750 connections have memory of their own.
    let mut clients: Vec<Client> = (0..760).map(|_| login(node, "u0")).collect();
    clients[0].send_search(&search(SUFFIX, "(cn=portrait)")).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    let id = clients[759].send_search(&search(SUFFIX, "(uid=*)")).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(clients[759].receive_found(id).unwrap().ok().entries.len(), ENTRIES);
}

#[test]
fn every_listener_pauses_while_descriptors_are_used_up() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let (pid, before) = (Pid::from_raw(node.pid() as i32), cpu_s(node));
    let usual = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) }).unwrap();
    let _waiting = [node.ldap, node.grpc, node.http].map(|address| TcpStream::connect(address).unwrap());
    let _waiting = UnixStream::connect(node.data().join("admin.sock")).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    prlimit(pid, Resource::Nofile, usual).unwrap();
    let spent = cpu_s(node) - before;
    assert!(spent < 0.3, "{spent} s of CPU time");
    assert!((1..=5).contains(&node.output().matches("accept failed").count()), "{}", node.output());
    node.admin_ok(&["status"]);
    Client::admin(node.ldap).unwrap().add_suffix().unwrap().ok();
}
