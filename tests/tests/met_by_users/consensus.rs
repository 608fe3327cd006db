//! A lost quorum, and the addresses of new members.

use std::assert_matches;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, Outcome, search};
use bindery_tests::ports::free_port;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, signal};
use bindery_tests::proxy::{self, Proxy};
use bindery_wire::oid::extended::PASSWORD_MODIFY;
use bindery_wire::request::ChangeOperation::Replace;
use rustix::process::Signal;

use crate::support::*;

#[track_caller]
fn promptly(request: impl FnOnce() -> std::io::Result<Outcome>) -> Outcome {
    let began = Instant::now();
    let outcome = request().unwrap();
    assert!(began.elapsed() < Duration::from_secs(2), "{outcome:?} took {:?}", began.elapsed());
    outcome
}

#[test]
fn u16_without_a_quorum_clients_get_their_answer_within_two_seconds() {
    let cluster = loaded(with_tls(), &people(1));
    let alone = (cluster.leader() + 1) % 3;
    let node = &cluster.nodes[alone];
    eventually(node, |node| found(node, "(uid=u0)") == Some(1));
    let others = |what| (0..3).filter(|n| *n != alone).for_each(|n| signal(cluster.nodes[n].pid(), what));
    let (mut user, [mut writer, mut reader]) = (login(node, "u0"), [(); 2].map(|()| Client::admin(node.ldap).unwrap()));
    let mut describe = |text| writer.modify(SUFFIX, &[(Replace, "description", &[text])]);
    describe("before").unwrap().ok();

    others(Signal::STOP);
    std::thread::scope(|scope| {
        scope.spawn(|| promptly(|| user.extended(PASSWORD_MODIFY, None)).is(51));
        scope.spawn(|| promptly(|| Ok(reader.search(&search(SUFFIX, "(uid=u0)").strict())?.outcome)).is(52));
        // The first write may still reach the leader's socket.
        assert_matches!(promptly(|| describe("in flight")).code, 51 | 52);
        eventually(node, |node| answers(node, "/ready?write", 503, ""));
        promptly(|| describe("refused")).is(51);
    });
    // A Kerberos KDC has one thread, and writes at each login.
    let began = Instant::now();
    (0..20).for_each(|_| drop(describe("refused").unwrap().is(51)));
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    others(Signal::CONT);
    wait_until("writes resume", || describe("after").unwrap().code == 0);
    assert!(!node.admin_ok(&["history", SUFFIX]).contains("description: refused"));
    cluster.equal_dumps();
    login(node, "u0");
}

#[test]
fn a_node_that_has_not_written_yet_also_refuses_a_series_of_writes_quickly() {
    let cluster = loaded(with_tls(), &people(1));
    let alone = (1..3).find(|n| *n != cluster.leader()).unwrap();
    let mut writer = Client::admin(cluster.nodes[alone].ldap).unwrap();
    eventually(&cluster.nodes[alone], |node| found(node, "(uid=u0)") == Some(1));
    (0..3).filter(|n| *n != alone).for_each(|n| signal(cluster.nodes[n].pid(), Signal::STOP));
    let began = Instant::now();
    (0..20).for_each(|_| drop(writer.modify(SUFFIX, &[(Replace, "description", &["x"])]).unwrap()));
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
}

#[test]
fn reads_resume_as_soon_as_writes_after_a_leader_freezes() {
    let cluster = loaded(with_tls(), &people(1));
    let mut delays = [(); 3].map(|()| {
        cluster.equal_dumps();
        let leader = cluster.leader();
        let [mut writer, mut reader] = [(); 2].map(|()| Client::admin(cluster.nodes[(leader + 1) % 3].ldap).unwrap());
        signal(cluster.nodes[leader].pid(), Signal::STOP);
        let delay = std::thread::scope(|scope| {
            let read = scope.spawn(|| {
                while reader.search(&search(SUFFIX, "(uid=u0)").strict()).unwrap().outcome.code == 52 {}
                Instant::now()
            });
            while matches!(writer.modify(SUFFIX, &[(Replace, "description", &["x"])]).unwrap().code, 51 | 52) {}
            let written = Instant::now();
            read.join().unwrap().saturating_duration_since(written)
        });
        signal(cluster.nodes[leader].pid(), Signal::CONT);
        delay
    });
    delays.sort_unstable();
    assert!(delays[1] < Duration::from_millis(400), "{delays:?}");
}

#[test]
fn commands_go_on_at_the_next_leader_when_one_freezes() {
    let cluster = loaded(with_tls(), &people(1));
    // Returns the name of the frozen leader, and what the command printed at another node.
    let during_freeze = |command: &[&str]| {
        cluster.equal_dumps();
        let leader = cluster.leader();
        let (frozen, other) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
        // On a new connection, the command would fail before it is sent.
        other.admin_ok(&["member", "promote", "node1"]);
        signal(frozen.pid(), Signal::STOP);
        let output = other.admin(command);
        signal(frozen.pid(), Signal::CONT);
        (&frozen.name, output)
    };
    succeeds(&during_freeze(&["member", "promote", "node1"]).1, "");
    let (frozen, transfer) = during_freeze(&["leader", "transfer"]);
    succeeds(&transfer, "is now the leader");
    assert!(!text(&transfer).contains(frozen), "{}", text(&transfer));
    let (frozen, status) = during_freeze(&["status"]);
    assert!(!text(&status).contains(&format!("{frozen} is the leader")), "{}", text(&status));
}

#[test]
fn a_leader_without_a_quorum_says_so_and_stops_without_a_handover() {
    let mut cluster = ProcessCluster::three();
    let leader = cluster.leader();
    (0..3).filter(|n| *n != leader).for_each(|n| cluster.nodes[n].kill());
    let node = &mut cluster.nodes[leader];
    eventually(node, |node| String::from_utf8_lossy(&node.admin(&["status"]).stdout).contains(" isolated "));
    for command in ["verify", "dump"] {
        let output = node.admin(&[command]);
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{error}");
        assert!(error.contains("quorum") || error.contains("majority"), "{error}");
        assert!(!error.contains("not applied") && !error.contains("did not answer"), "{error}");
    }
    assert!(node.stop().success());
    assert!(!node.output().contains("not handed over"), "{}", node.output());
}

#[test]
fn a_short_timeout_blames_the_frozen_node() {
    // With TLS, the node that is asked also waits for a second connection, to explain the failure.
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..ClusterOptions::default() });
    let leader = cluster.leader();
    let (frozen, asked) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
    signal(frozen.pid(), Signal::STOP);
    // The election falls into the first wait, and there is no time for a second one.
    has(&asked.admin_ok(&["status", "--timeout", "4"]), "2 of 3 nodes");
    // A busy machine may need more than the remaining half second.
    eventually(asked, |node| text(&node.admin(&["status", "--timeout", "2"])).contains("2 of 3 nodes"));
    signal(frozen.pid(), Signal::CONT);
}

#[test]
fn a_leader_without_a_quorum_does_not_call_an_admission_refused() {
    let mut cluster = ProcessCluster::three();
    let mut other = ProcessCluster::prepare(ClusterOptions { nodes: 4, ..ClusterOptions::default() });
    let (leader, new) = (cluster.leader(), &mut other.nodes[3]);
    new.start();
    (0..3).filter(|n| *n != leader).for_each(|n| cluster.nodes[n].kill());
    let node = &cluster.nodes[leader];
    eventually(node, |node| text(&node.admin(&["status"])).contains(" isolated "));
    eventually(new, |new| text(&new.admin(&["status"])).contains("looking for its cluster"));
    // With slow attempts, the deadline would almost always fall into one.
    let link = Proxy::new(free_port(), new.grpc);
    link.delay(100);
    let output = node.admin(&["member", "add", "node4", &link.address.to_string()]);
    fails(&output, "cannot reach a quorum");
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn u113_the_address_given_to_member_add_outlasts_a_wrong_configuration() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..ClusterOptions::default() });
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap();
    let (right, wrong) = (cluster.nodes[1].grpc.to_string(), nobody.local_addr().unwrap());
    let peer = format!(", \"node2={right}\"");
    let link = Proxy::new(free_port(), cluster.nodes[1].grpc);
    let right = link.address.to_string();
    for (node, listed) in cluster.nodes.iter_mut().zip([String::new(), format!(", \"node2={wrong}\"")]) {
        edit_config(node, |text| text.replace("expect = 2", "expect = 1").replace(&peer, &listed));
        node.start();
    }
    eventually(&cluster.nodes[0], |node| node.admin(&["member", "add", "node2", &right, "--replica"]).status.success());
    cluster.wait_ready(Duration::from_secs(30));
    eventually(&cluster.nodes[1], |node| node.output().contains(&format!("but not at {wrong}")));
    link.blackhole(true);
    eventually(&cluster.nodes[1], |node| node.output().contains(&format!("nor at {wrong}")));
    has(&cluster.nodes[0].admin_ok(&["member", "list"]), &right);
}

#[test]
fn a_new_leader_does_not_let_an_empty_node_replace_a_distant_member() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 3, ..ClusterOptions::default() });
    let links = proxy::in_front_of(&cluster);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_ready(patience());
    eventually(&cluster.nodes[0], |node| node.admin(&["leader", "transfer", "--to", "node1"]).status.success());
    links[2].delay(400);
    let mut other = ProcessCluster::prepare(ClusterOptions { nodes: 3, ..ClusterOptions::default() });
    let own = other.nodes.iter().map(|node| node.grpc.to_string()).collect::<Vec<_>>();
    let namesake = &mut other.nodes[2];
    edit_config(namesake, |text| (0..2).fold(text, |text, n| text.replace(&own[n], &links[n].address.to_string())));
    namesake.start();
    eventually(namesake, |node| node.output().contains("can still be reached"));
    for leader in ["node2", "node1", "node2", "node1"] {
        eventually(&cluster.nodes[0], |node| node.admin(&["leader", "transfer", "--to", leader]).status.success());
        std::thread::sleep(Duration::from_secs(1));
    }
    has(&cluster.nodes[0].admin_ok(&["member", "list"]), &links[2].address.to_string());
}

#[test]
fn u113_correcting_the_configuration_helps_a_node_that_was_never_reached() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..ClusterOptions::default() });
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap();
    let [right, wrong] = [cluster.nodes[1].grpc, nobody.local_addr().unwrap()].map(|at| format!("node2={at}"));
    edit_config(&cluster.nodes[1], |text| text.replace(&right, &wrong));
    for node in &mut cluster.nodes {
        edit_config(node, |text| text.replace("expect = 2", "expect = 1"));
        node.start();
    }
    // Only a member has a log.
    eventually(&cluster.nodes[1], |node| node.data().join("raft/log").exists());
    cluster.nodes[1].stop();
    edit_config(&cluster.nodes[1], |text| text.replace(&wrong, &right));
    cluster.nodes[1].start();
    cluster.wait_ready(Duration::from_secs(30));
}
