//! Membership changes on real processes.

use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{edit_config, eventually, fails, found, load, people, succeeds, text, with_tls};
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
    fails(&cluster.nodes[0].admin(&["member", "replace", "nod3", "node5", &address]), "nod3 is not a member");
    fails(&cluster.nodes[0].admin(&["member", "remove", "node2"]), "node2 cannot join by itself");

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
        let mut cluster = first_of(ClusterOptions { tls, ..ClusterOptions::default() }, &[&[0, 1], &[1, 2]]);
        load(&cluster.nodes[0], &people(PEOPLE));
        write_often(&cluster.nodes[0], writes);
        for at in 1..3 {
            cluster.nodes[at].start();
            let (old, new) = (&cluster.nodes[at - 1], &cluster.nodes[at]);
            replace(old, new);
            // The command has waited for the data.
            cluster.nodes[at - 1].kill();
            eventually(&cluster.nodes[at], |node| found(node, "(uid=*)") == Some(PEOPLE));
        }
    }
}

#[test]
fn an_outdated_peer_list_is_reported_and_its_correction_helps() {
    let mut cluster = first_of(with_tls(), &[&[0, 1], &[0, 2]]);
    let warns = |node: &Node| text(&node.admin(&["healthcheck"])).contains("names no other member");
    assert!(!warns(&cluster.nodes[0]));
    load(&cluster.nodes[0], &people(1));
    cluster.nodes[1].start();
    add(&cluster.nodes[0], &cluster.nodes[1], &["--replica"]);
    eventually(&cluster.nodes[1], |node| found(node, "(uid=*)") == Some(1));
    assert!(warns(&cluster.nodes[0]));

    // Over TLS, the replica trusts no node that has joined during its absence.
    cluster.nodes[1].stop();
    cluster.nodes[2].start();
    replace(&cluster.nodes[0], &cluster.nodes[2]);
    cluster.nodes[0].kill();
    Client::admin(cluster.nodes[2].ldap).expect("a ready node").add_person(SUFFIX, "later").expect("a connection").ok();
    cluster.nodes[1].start();
    eventually(&cluster.nodes[1], |node| node.output().contains("list them in its cluster.peers"));
    cluster.nodes[1].stop();
    set_peers(&cluster, 1, &[1, 2]);
    cluster.nodes[1].start();
    eventually(&cluster.nodes[1], |node| found(node, "(uid=*)") == Some(2));
}

#[test]
fn a_new_node_that_lists_no_member_is_reported_and_joins_after_the_correction() {
    let mut cluster = first_of(with_tls(), &[&[1, 2]]);
    cluster.nodes[1].start();
    let (old, new) = (&cluster.nodes[0], &cluster.nodes[1]);
    let address = new.grpc.to_string();
    eventually(new, |node| text(&node.admin(&["status"])).contains("waiting for node3"));
    let why = "waiting for node3 to form the cluster; not reached: node3 (";
    succeeds(&old.admin(&["member", "add", "node2", &address]), &format!("node2 has not joined yet: {why}"));
    fails(&old.admin(&["member", "replace", "node1", "node2", &address]), &format!("has not joined ({why}"));
    assert_eq!(members(&cluster, 0), [("node1".to_owned(), true), ("node2".to_owned(), false)]);

    cluster.nodes[1].stop();
    set_peers(&cluster, 1, &[0, 1]);
    cluster.nodes[1].start();
    wait_for(&cluster, "node2 votes", |members| members.contains(&("node2".to_owned(), true)));
    let again = cluster.nodes[0].admin(&["member", "add", "node2", &address]);
    succeeds(&again, "node2 is now a voter");
    assert_eq!(String::from_utf8_lossy(&again.stderr), "");
}

#[test]
fn a_replica_stays_until_its_replacement_has_the_data() {
    const PEOPLE: usize = 200;
    let mut cluster = first_of(with_tls(), &[&[0, 1], &[1, 2]]);
    load(&cluster.nodes[0], &people(PEOPLE));
    cluster.nodes[1].start();
    add(&cluster.nodes[0], &cluster.nodes[1], &["--replica"]);
    cluster.nodes[1].stop();
    // The new node knows only the member that is down.
    cluster.nodes[2].start();
    eventually(&cluster.nodes[2], |node| text(&node.admin(&["status"])).contains("not reached: node2"));
    let address = cluster.nodes[2].grpc.to_string();
    let command = ["member", "replace", "node2", "node3", &address];
    fails(&cluster.nodes[0].admin(&command), "has not joined (no cluster found; not reached: node2");
    assert_eq!(members(&cluster, 0).len(), 3);

    cluster.nodes[2].stop();
    set_peers(&cluster, 2, &[0, 2]);
    cluster.nodes[2].start();
    eventually(&cluster.nodes[2], |_| cluster.nodes[0].admin(&command).status.success());
    assert_eq!(members(&cluster, 0), [("node1".to_owned(), true), ("node3".to_owned(), false)]);
    cluster.nodes[0].kill();
    eventually(&cluster.nodes[2], |node| found(node, "(uid=*)") == Some(PEOPLE));
}

#[test]
fn a_replica_that_replaces_a_voter_gets_its_vote() {
    let mut cluster = three_of(4);
    cluster.nodes[3].start();
    add(&cluster.nodes[0], &cluster.nodes[3], &["--replica"]);
    cluster.nodes[2].kill();
    let address = cluster.nodes[3].grpc.to_string();
    eventually(&cluster.nodes[3], |_| {
        cluster.nodes[0].admin(&["member", "replace", "node3", "node4", &address]).status.success()
    });
    wait_for(&cluster, "node3 has left", |members| members.len() == 3);
    assert_eq!(members(&cluster, 0), ["node1", "node2", "node4"].map(|name| (name.to_owned(), true)));
}

#[test]
fn adding_a_member_again_reports_the_role_that_it_keeps() {
    let mut cluster = first_of(ClusterOptions::default(), &[&[0, 1]]);
    cluster.nodes[1].start();
    let (voter, replica) = (&cluster.nodes[0], &cluster.nodes[1]);
    add(voter, replica, &["--replica"]);
    let again = voter.admin(&["member", "add", "node2", &replica.grpc.to_string()]);
    succeeds(&again, "node2 is already a replica; to make it a voter, run: bindery member promote node2");
    let again = voter.admin(&["member", "add", "node1", &voter.grpc.to_string(), "--replica"]);
    succeeds(&again, "node1 is already a voter, and stays one");
    assert_eq!(members(&cluster, 0), [("node1".to_owned(), true), ("node2".to_owned(), false)]);
}

#[test]
fn a_member_that_is_catching_up_is_not_reported_as_a_replica() {
    // The new node lists only a node that never runs, so it cannot catch up.
    let mut cluster = first_of(with_tls(), &[&[1, 2]]);
    cluster.nodes[1].start();
    let (voter, new) = (&cluster.nodes[0], &cluster.nodes[1]);
    add(voter, new, &[]);
    let again = voter.admin(&["member", "add", "node2", &new.grpc.to_string(), "--replica"]);
    succeeds(&again, "node2 is already a member, and becomes a voter once it has caught up");
}

#[test]
fn a_new_node_can_take_the_address_of_a_removed_one() {
    let mut cluster = first_of(with_tls(), &[&[0, 1], &[0, 2]]);
    cluster.nodes[0].stop();
    set_peers(&cluster, 0, &[0, 1]);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    eventually(&cluster.nodes[1], |node| Client::admin(node.ldap).is_ok());
    cluster.nodes[0].admin_ok(&["member", "remove", "node2"]);
    cluster.nodes[1].kill();

    let (taken, own) = (cluster.nodes[1].grpc, cluster.nodes[2].grpc);
    edit_config(&cluster.nodes[2], |text| text.replace(&own.to_string(), &taken.to_string()));
    cluster.nodes[2].grpc = taken;
    cluster.nodes[2].start();
    add(&cluster.nodes[0], &cluster.nodes[2], &[]);
    wait_for(&cluster, "node3 votes", |members| members.contains(&("node3".to_owned(), true)));
}

#[test]
fn nodes_with_tls_can_exchange_their_addresses() {
    let mut cluster = ProcessCluster::start(with_tls());
    Client::admin(cluster.nodes[0].ldap).expect("a ready node").add_suffix().expect("a connection").ok();
    cluster.nodes.iter_mut().for_each(Node::kill);
    let before: Vec<_> = cluster.nodes.iter().map(|node| node.grpc).collect();
    for (at, node) in cluster.nodes.iter_mut().enumerate() {
        node.grpc = before[(at + 1) % 3];
        edit_config(node, |text| text.replace(&before[at].to_string(), &node.grpc.to_string()));
    }
    (0..3).for_each(|at| set_peers(&cluster, at, &[0, 1, 2]));
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_ready(Duration::from_secs(60));
    for node in &cluster.nodes {
        Client::admin(node.ldap).expect("a ready node").add_person(SUFFIX, &node.name).expect("a connection").ok();
    }
}

#[test]
fn peers_that_have_formed_clusters_of_their_own_are_reported() {
    let mut cluster = first_of(ClusterOptions::default(), &[&[1], &[0, 2]]);
    cluster.nodes[1].start();
    cluster.nodes[0].stop();
    set_peers(&cluster, 0, &[0, 1, 2]);
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    let health = cluster.nodes[0].admin(&["healthcheck"]);
    assert!(text(&health).contains("belong to another cluster: node2"), "{}", text(&health));
    assert_eq!(health.status.code(), Some(2));

    // A member does the same after it has lost its disk.
    cluster.nodes[2].start();
    wait_for(&cluster, "node3 has joined", |members| members.len() == 2);
    cluster.nodes[2].kill();
    cluster.nodes[2].wipe();
    set_peers(&cluster, 2, &[2]);
    cluster.nodes[2].start();
    eventually(&cluster.nodes[0], |node| text(&node.admin(&["healthcheck"])).contains("another cluster: node3, node2"));
}

/// Starts the first node as a cluster of its own. The others get the peer `lists`, in their order.
fn first_of(options: ClusterOptions, lists: &[&[usize]]) -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(options);
    set_peers(&cluster, 0, &[0]);
    (1..).zip(lists).for_each(|(at, list)| set_peers(&cluster, at, list));
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    cluster
}

fn set_peers(cluster: &ProcessCluster, at: usize, list: &[usize]) {
    let peer = |at: &usize| format!("{}={}", cluster.nodes[*at].name, cluster.nodes[*at].grpc);
    let edit = |line: &str| match line.split_once(" = ") {
        Some(("peers", _)) => format!("peers = {:?}\n", list.iter().map(peer).collect::<Vec<_>>()),
        Some(("expect", _)) => format!("expect = {}\n", list.len()),
        _ => format!("{line}\n"),
    };
    edit_config(&cluster.nodes[at], |text| text.lines().map(edit).collect());
}

/// Retries, because `new` may not be listening yet.
fn add(member: &Node, new: &Node, options: &[&str]) {
    let address = new.grpc.to_string();
    eventually(new, |_| member.admin(&[&["member", "add", &new.name, &address], options].concat()).status.success());
}

/// Likewise.
fn replace(old: &Node, new: &Node) {
    eventually(new, |_| {
        old.admin(&["member", "replace", &old.name, &new.name, &new.grpc.to_string()]).status.success()
    });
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
