//! Membership changes on real processes.

use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{edit_config, eventually, found, load, people};
use bindery_wire::request::ChangeOperation::Replace;

/// Configures `nodes` nodes and starts the first three. Those list only each other as peers, while
/// the rest list all nodes.
fn three_of(nodes: usize) -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes, ..ClusterOptions::default() });
    let others: Vec<String> =
        cluster.nodes[3..].iter().map(|node| format!(", \"{}={}\"", node.name, node.grpc)).collect();
    for (at, node) in cluster.nodes.iter().enumerate() {
        let path = node.directory.join("bindery.toml");
        let mut text = std::fs::read_to_string(&path).expect("the configuration");
        text = text.replace(&format!("expect = {nodes}"), "expect = 3");
        if at < 3 {
            text = text.replace(&others.concat(), "");
        }
        std::fs::write(&path, text).expect("the configuration");
    }
    for node in &mut cluster.nodes[..3] {
        node.start();
    }
    cluster.wait_ready(Duration::from_secs(60));
    cluster
}

/// Returns each member's name and whether it votes, according to node `asked`.
fn members(cluster: &ProcessCluster, asked: usize) -> Vec<(String, bool)> {
    let text = cluster.nodes[asked].admin_ok(&["member", "list", "-o", "json"]);
    let listed: Vec<serde_json::Value> = serde_json::from_str(&text).expect("JSON");
    let member = |m: &serde_json::Value| Some((m["name"].as_str()?.to_owned(), m["voter"].as_bool()?));
    listed.iter().filter_map(member).collect()
}

fn wait_for(cluster: &ProcessCluster, what: &str, condition: impl Fn(&[(String, bool)]) -> bool) {
    let end = Instant::now() + Duration::from_secs(60);
    while !condition(&members(cluster, 0)) {
        assert!(Instant::now() < end, "never: {what}: {:?}\n{}", members(cluster, 0), cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn nodes_are_added_promoted_replaced_and_removed_by_one_command_each() {
    let mut cluster = three_of(5);
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
    let votes = |members: &[(String, bool)], name: &str| members.iter().any(|(known, voter)| known == name && *voter);

    cluster.nodes[3].start();
    let address = cluster.nodes[3].grpc.to_string();
    // Any member accepts the command. Retry, because the new node may not be listening yet.
    let end = Instant::now() + Duration::from_secs(30);
    while !cluster.nodes[1].admin(&["member", "add", "node4", &address, "--replica"]).status.success() {
        assert!(Instant::now() < end, "node4 is not admitted\n{}", cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
    cluster.wait_ready(Duration::from_secs(60));
    // A replica accepts writes, which are visible immediately, but it does not vote.
    Client::admin(cluster.nodes[3].ldap)
        .expect("a ready node")
        .add_person(SUFFIX, "replica")
        .expect("a connection")
        .ok();
    let found = client.search(&search(&format!("uid=replica,{SUFFIX}"), "(objectClass=*)").base_only());
    assert_eq!(found.expect("a connection").entries.len(), 1);
    assert!(!votes(&members(&cluster, 0), "node4"));
    let promoted = cluster.nodes[0].admin_ok(&["member", "promote", "node4", "-o", "json"]);
    let promoted: serde_json::Value = serde_json::from_str(&promoted).expect("JSON");
    assert_eq!(promoted["name"], "node4");
    wait_for(&cluster, "node4 votes", |members| votes(members, "node4"));

    // Replace a dead node. The command waits until the new node is a voter.
    cluster.nodes[1].kill();
    cluster.nodes[4].start();
    let address = cluster.nodes[4].grpc.to_string();
    while !cluster.nodes[0].admin(&["member", "replace", "node2", "node5", &address]).status.success() {
        assert!(Instant::now() < end + Duration::from_secs(90), "node5 is not admitted\n{}", cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
    let now = members(&cluster, 0);
    assert!(votes(&now, "node5") && !now.iter().any(|(name, _)| name == "node2"), "{now:?}");
    // The command is idempotent.
    cluster.nodes[0].admin_ok(&["member", "replace", "node2", "node5", &address]);

    // The leader can be removed too.
    let leader = cluster.leader();
    let name = cluster.nodes[leader].name.clone();
    let other = if leader == 0 { 2 } else { 0 };
    cluster.nodes[other].admin_ok(&["member", "remove", &name]);
    cluster.nodes[leader].kill();
    let mut client = Client::admin(cluster.nodes[other].ldap).expect("a ready node");
    client.add_person(SUFFIX, "after").expect("a connection").ok();
    assert_eq!(members(&cluster, other).len(), 3);
    cluster.equal_dumps();
}

/// The log has no copy of a bulk load, and at its index it names only the first node.
#[test]
fn a_new_node_gets_a_load_whose_node_has_left() {
    const PEOPLE: usize = 20;
    // With many writes, the new node's log stalls before it names any later member.
    for (tls, writes) in [(false, 0), (true, 4000)] {
        let mut cluster = ProcessCluster::prepare(ClusterOptions { tls, ..ClusterOptions::default() });
        let peers: Vec<_> = cluster.nodes.iter().map(|node| format!("\"{}={}\"", node.name, node.grpc)).collect();
        for (at, node) in cluster.nodes.iter().enumerate() {
            let own = &peers[at.saturating_sub(1)..=at];
            let expect = format!("expect = {}", own.len());
            edit_config(node, |text| text.replace(&peers.join(", "), &own.join(", ")).replace("expect = 3", &expect));
        }
        cluster.nodes[0].start();
        cluster.wait_ready(Duration::from_secs(60));
        load(&cluster.nodes[0], &people(PEOPLE));
        write_often(&cluster.nodes[0], writes);
        for at in 1..3 {
            cluster.nodes[at].start();
            let (old, new) = (&cluster.nodes[at - 1], &cluster.nodes[at]);
            let replace = ["member", "replace", &old.name, &new.name, &new.grpc.to_string()];
            eventually(new, |_| old.admin(&replace).status.success());
            // The command has waited for the data.
            cluster.nodes[at - 1].kill();
            eventually(&cluster.nodes[at], |node| found(node, "(uid=*)") == Some(PEOPLE));
        }
    }
}

/// Fills the log with `count` small entries.
fn write_often(node: &Node, count: usize) {
    const CLIENTS: usize = 16;
    let write = || {
        let mut client = Client::admin(node.ldap).expect("a ready node");
        for number in 0..count / CLIENTS {
            client.modify(SUFFIX, &[(Replace, "description", &[&number.to_string()])]).expect("a connection").ok();
        }
    };
    std::thread::scope(|scope| (0..CLIENTS).for_each(|_| drop(scope.spawn(write))));
}
