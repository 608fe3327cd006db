//! Partitions the network between real nodes while clients use all of them. Each test then checks
//! the clients' history for consistency.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::clients::{Clients, UNAVAILABLE, Work};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::machines::Machines;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_tests::skip;
use bindery_tests::support::{answers, edit_config, eventually, found, has, load, noise, people};
use bindery_wire::request::ChangeOperation;

/// The workload of all tests.
const WORK: Work = Work { clients: 9, counters: 3, adds: true };
/// The maximum time to recover from a fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `test` on a cluster with TLS and one network namespace per node, and at full size also
/// without TLS. Prints why if the test is skipped.
fn apart(nodes: usize, test: fn(ProcessCluster)) {
    for tls in [true, false].into_iter().take(scaled(1, 2)) {
        let machines = match Machines::new(nodes) {
            Ok(machines) => Some(machines),
            Err(why) => return skip(why),
        };
        let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes, machines, tls, ..ClusterOptions::default() });
        for node in &mut cluster.nodes {
            // The LDAP clients use no TLS.
            edit_config(node, |text| text.replace("insecure = false\n[ldap.tls]", "insecure = true\n[ldap.tls]"));
            node.start();
        }
        cluster.wait_ready(Duration::from_secs(60));
        test(cluster);
    }
}

fn machines(cluster: &ProcessCluster) -> &Machines {
    cluster.machines.as_ref().expect("the nodes have machines of their own")
}

fn present(address: SocketAddr, dn: &str) -> usize {
    let mut client = Client::admin(address).expect("a ready node");
    client.search(&search(dn, "(objectClass=*)").base_only().strict()).expect("a connection").entries.len()
}

#[test]
fn c2_one_name_on_both_sides_of_a_partition() {
    apart(3, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        machines(&cluster).cut_off(&[leader]);
        let dn = format!("uid=both,{SUFFIX}");
        let (alone, other) = (cluster.nodes[leader].ldap, cluster.nodes[(leader + 1) % 3].ldap);
        let minority = std::thread::spawn(move || Client::admin(alone)?.add_person(SUFFIX, "both"));
        // The majority elects a leader in about a second, and writes wait for it. A write that
        // went to the old leader may have an unknown outcome, so a retry may find that the entry
        // exists.
        let began = Instant::now();
        let mut client = Client::admin(other).expect("a ready node");
        while !matches!(client.add_person(SUFFIX, "both").expect("a connection").code, 0 | 68) {
            assert!(began.elapsed() < RECOVERY_TIMEOUT, "the majority accepts no writes");
        }
        let refused = minority.join().expect("no panic").expect("a connection");
        assert!(UNAVAILABLE.contains(&refused.code), "{refused:?}");
        machines(&cluster).mend();
        clients.settle(&mut cluster);
        for node in &cluster.nodes {
            assert_eq!(present(node.ldap, &dn), 1, "{}", node.name);
        }
    });
}

#[test]
fn two_of_five_cut_off_refuse_writes_and_strict_reads() {
    apart(5, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        let minority = [leader, (leader + 1) % 5];
        machines(&cluster).cut_off(&minority);
        let cut_at = Instant::now();
        let pause = clients.wait_for_writes(10, RECOVERY_TIMEOUT);
        // Give the old leader time to notice that it has lost its quorum.
        std::thread::sleep(Duration::from_secs(2));
        for node in minority {
            let mut client = Client::admin(cluster.nodes[node].ldap).expect("binds still work");
            let wanted = search(SUFFIX, "(objectClass=*)").base_only();
            let unconfirmed = client.search(&wanted).expect("a connection").ok();
            assert_eq!(unconfirmed.entries.len(), 1);
            assert!(unconfirmed_reads(&cluster, node) > 0, "reads without a quorum are counted");
            client.search(&wanted.strict()).expect("a connection").outcome.is(52);
            let began = Instant::now();
            let change = [(ChangeOperation::Replace, "description", &["minority"][..])];
            let refused = client.modify(SUFFIX, &change).expect("a connection").is(51);
            assert!(refused.diagnostic.starts_with("not applied"), "{refused:?}");
            assert!(began.elapsed() < Duration::from_secs(2), "the refusal took {:?}", began.elapsed());
        }
        println!("writes again after {pause:?}; cut off for {:?}", cut_at.elapsed());
        machines(&cluster).mend();
        clients.settle(&mut cluster);
        let found = Client::admin(cluster.nodes[leader].ldap).expect("a ready node");
        let mut found = found;
        let entry = found.search(&search(SUFFIX, "(objectClass=*)").base_only().strict()).expect("a connection").ok();
        assert_eq!(entry.entries[0].values("description"), Vec::<String>::new(), "a refused write came back");
    });
}

/// The others need the vote of that follower, which refuses them while it hears the leader.
#[test]
fn a_leader_that_reaches_only_one_follower_lets_the_others_elect() {
    apart(4, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        for other in [(leader + 1) % 4, (leader + 2) % 4] {
            machines(&cluster).cut(leader, other);
        }
        println!("writes again after {:?}", clients.wait_for_writes(100, RECOVERY_TIMEOUT));
        machines(&cluster).mend();
        clients.settle(&mut cluster);
    });
}

#[test]
fn a_leader_that_nobody_can_call_hands_over() {
    apart(3, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        machines(&cluster).block_port(leader, cluster.nodes[leader].grpc.port());
        write_through(&cluster, (leader + 1) % 3, "x");
        has(&cluster.nodes[leader].output(), "check its firewall");
        machines(&cluster).mend();
        clients.settle(&mut cluster);
    });
}

#[test]
fn leadership_moves_to_the_node_that_reaches_both_ends_of_a_broken_link() {
    apart(3, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        let (stranded, bridge) = ((leader + 1) % 3, (leader + 2) % 3);
        machines(&cluster).cut(leader, stranded);
        [stranded, leader].into_iter().for_each(|node| write_through(&cluster, node, "x"));
        assert_eq!(status(&cluster, bridge)["role"], "leader");
        machines(&cluster).mend();
        clients.settle(&mut cluster);
    });
}

#[test]
fn a_leader_whose_large_packets_are_dropped_makes_way() {
    apart(3, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        machines(&cluster).drop_large_packets(leader);
        let (mut client, large) = (Client::admin(cluster.nodes[leader].ldap).expect("a ready node"), "x".repeat(3_000));
        client.set_timeout(Duration::from_secs(1));
        assert!(client.modify(SUFFIX, &[(ChangeOperation::Replace, "description", &[&large])]).is_err());
        write_through(&cluster, (leader + 1) % 3, &large);
        has(&cluster.nodes[leader].output(), "check the network's MTU");
        eventually(&cluster.nodes[leader], |node| answers(node, "/ready?write", 503, ""));
        machines(&cluster).mend();
        clients.settle(&mut cluster);
    });
}

#[test]
fn a_large_write_passes_slow_links_without_an_election() {
    apart(3, |cluster| {
        let leader = cluster.leader();
        let mut client = Client::admin(cluster.nodes[leader].ldap).expect("a ready node");
        client.add_suffix().expect("a connection").ok();
        (0..3).filter(|node| *node != leader).for_each(|node| machines(&cluster).throttle(node, Some(1_000)));
        let (term, large) = (status(&cluster, leader)["term"].clone(), "x".repeat(900_000));
        client.modify(SUFFIX, &[(ChangeOperation::Replace, "description", &[&large])]).expect("a connection").ok();
        assert_eq!(status(&cluster, leader)["term"], term, "{}", cluster.nodes[leader].output());
    });
}

#[test]
fn a_node_fetches_a_bulk_load_over_a_slow_link() {
    apart(3, |mut cluster| {
        let leader = cluster.leader();
        let slow = (leader + 1) % 3;
        cluster.nodes[slow].kill();
        // This fills a whole chunk, which takes 12 s.
        let photo = format!("uid: u0\njpegPhoto: {}\n", noise(&mut Rng::new(1), 1_100_000));
        load(&cluster.nodes[leader], &people(1).replace("uid: u0\n", &photo));
        machines(&cluster).throttle(slow, Some(700));
        cluster.nodes[slow].start();
        eventually(&cluster.nodes[slow], |node| found(node, "(uid=u0)") == Some(1));
    });
}

/// Repeats a write until it succeeds.
fn write_through(cluster: &ProcessCluster, node: usize, description: &str) {
    let (began, mut client) = (Instant::now(), Client::admin(cluster.nodes[node].ldap).expect("a ready node"));
    let change = [(ChangeOperation::Replace, "description", &[description][..])];
    while client.modify(SUFFIX, &change).expect("a connection").code != 0 {
        assert!(began.elapsed() < RECOVERY_TIMEOUT, "the majority accepts no writes");
    }
    println!("writes again after {:?}", began.elapsed());
}

/// Returns a node's own status.
fn status(cluster: &ProcessCluster, node: usize) -> serde_json::Value {
    let text = cluster.nodes[node].admin_ok(&["status", "--local", "-o", "json"]);
    let answer: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let nodes = answer["nodes"].as_array().expect("nodes");
    nodes.iter().find(|n| n["name"] == cluster.nodes[node].name.as_str()).expect("itself").clone()
}

/// Returns the number of reads that the node served without a quorum.
fn unconfirmed_reads(cluster: &ProcessCluster, node: usize) -> u64 {
    status(cluster, node)["unconfirmed_reads"].as_u64().expect("a count")
}

#[test]
fn one_way_partitions_lose_nothing() {
    apart(3, |mut cluster| {
        let clients = Clients::start(&cluster, WORK);
        for round in 0..scaled(3, 30) {
            clients.wait_for_writes(50, RECOVERY_TIMEOUT);
            let leader = cluster.leader();
            let other = (leader + 1 + round % 2) % 3;
            // In turn, drop packets to the leader, from the leader, and from the leader to one
            // follower.
            match round % 3 {
                0 => (0..3).filter(|n| *n != leader).for_each(|n| machines(&cluster).cut_one_way(n, leader)),
                1 => (0..3).filter(|n| *n != leader).for_each(|n| machines(&cluster).cut_one_way(leader, n)),
                _ => machines(&cluster).cut_one_way(leader, other),
            }
            let pause = clients.wait_for_writes(10, RECOVERY_TIMEOUT);
            std::thread::sleep(Duration::from_secs(1));
            machines(&cluster).mend();
            println!("round {round}: writes again after {pause:?}");
        }
        clients.settle(&mut cluster);
    });
}
