//! A connection notices nothing when it moves between the pool and a reactor.

use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX, signal};
use bindery_tests::skip;
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::request::ChangeOperation::Replace;
use rustix::process::Signal;

use crate::support::*;

const PEOPLE: usize = 300;

/// Returns how often the node's reactors have slept, or `None` if a CPU quota leaves it none.
fn reactor_sleeps(node: &Node) -> Option<u64> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
    let statuses = threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("status")).ok());
    let sleeps = |status: String| {
        status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:")?.trim().parse::<u64>().ok())
    };
    statuses.filter(|status| status.starts_with("Name:\treactor\n")).filter_map(sleeps).reduce(|sum, own| sum + own)
}

/// Repeats `prepare`, until reactors serve the 100 reads that follow it. The clients take turns.
fn reach_reactors(node: &Node, clients: &mut [Client], prepare: impl Fn(&mut [Client])) {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        prepare(clients);
        let before = reactor_sleeps(node);
        for number in 0..100 {
            let (client, name) = (&mut clients[number % clients.len()], dn(&format!("u{number}")));
            assert_eq!(client.search(&search(&name, "(uid=*)").base_only()).unwrap().ok().dns(), [name]);
        }
        if before.zip(reactor_sleeps(node)).is_none_or(|(before, after)| after - before >= 20) {
            return;
        }
        assert!(Instant::now() < end, "the connections stay in the pool");
    }
}

/// Reads people until a reactor serves the connection.
fn reach_reactor(node: &Node, client: &mut Client) {
    reach_reactors(node, std::slice::from_mut(client), |_| ());
}

fn cluster(options: ClusterOptions) -> ProcessCluster {
    let cluster = loaded(options, &people(PEOPLE));
    if reactor_sleeps(&cluster.nodes[0]).is_none() {
        let allowed = rustix::thread::sched_getaffinity(None).unwrap().count() as usize;
        assert!(std::thread::available_parallelism().unwrap().get() < allowed, "the node has started no reactors");
        skip("the moves between threads, since the node has a CPU quota");
    }
    cluster
}

#[test]
fn every_kind_of_request_works_on_a_connection_that_moves() {
    let cluster = cluster(ClusterOptions { tls: true, ..single() });
    let (node, ca) = (&cluster.nodes[0], cluster.certificates().join("ca.crt"));
    let mut client = login(node, "u0");
    for round in 0..scaled(2, 20) {
        if round == 1 {
            reach_reactor(node, &mut client);
            client.extended(START_TLS, None).unwrap().ok();
            client.handshake(&ca).unwrap();
        }
        reach_reactor(node, &mut client);
        client.bind(ADMIN_DN, "secret").unwrap().ok();

        // Requests wait in the socket while the first search moves the connection.
        reach_reactor(node, &mut client);
        let ids = [(); 5].map(|()| client.send_search(&search(SUFFIX, "(cn=*)")).unwrap());
        ids.into_iter().for_each(|id| assert_eq!(client.receive_found(id).unwrap().ok().entries.len(), PEOPLE));

        for bytes in [10, 1 << 20] {
            let value = round.to_string().repeat(bytes);
            reach_reactor(node, &mut client);
            client.modify(&dn("u200"), &[(Replace, "photo", &[&value])]).unwrap().ok();
            reach_reactor(node, &mut client);
            let found = client.search(&search(&dn("u200"), "(uid=*)").base_only()).unwrap().ok();
            assert!(found.entries[0].values("photo") == [value]);
        }

        // An idle connection returns to the pool, and takes its socket along.
        reach_reactor(node, &mut client);
        std::thread::sleep(Duration::from_millis(2500));
        assert_eq!(client.who_am_i().unwrap(), format!("dn:{ADMIN_DN}"));
    }
}

#[test]
fn a_crowd_reaches_the_reactors_although_each_request_waits_long() {
    /// A small node accepts this many only without TLS.
    const CROWD: usize = 500;
    /// Without a crowd, the node would take this for a pause of the client.
    const WAIT: Duration = Duration::from_millis(220);
    let cluster = cluster(single());
    let node = &cluster.nodes[0];
    raise_file_limit();
    let mut crowd: Vec<_> = (0..CROWD).map(|_| login(node, "u0")).collect();
    reach_reactors(node, &mut crowd, |crowd| {
        // The node then finds all requests at once, as it would under overload.
        signal(node.pid(), Signal::STOP);
        let read = search(&dn("u0"), "(uid=*)").base_only();
        let ids: Vec<_> = crowd.iter_mut().map(|client| client.send_search(&read).unwrap()).collect();
        std::thread::sleep(WAIT);
        signal(node.pid(), Signal::CONT);
        for (client, id) in crowd.iter_mut().zip(ids) {
            assert_eq!(client.receive_found(id).unwrap().ok().dns(), [dn("u0")]);
        }
    });
}

#[test]
fn moves_leak_no_descriptor_and_do_not_hinder_a_stop() {
    let mut cluster = cluster(ClusterOptions { tls: true, ..single() });
    let node = &mut cluster.nodes[0];
    let before = node.descriptors();
    for _ in 0..10 {
        reach_reactor(node, &mut login(node, "u0"));
    }
    eventually(node, |node| node.descriptors() <= before);

    let mut client = login(node, "u0");
    reach_reactor(node, &mut client);
    let busy = std::thread::spawn(move || while client.who_am_i().is_ok() {});
    assert!(node.stop().success(), "{}", node.output());
    busy.join().unwrap();
}
