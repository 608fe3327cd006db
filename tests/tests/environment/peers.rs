//! Slow and vanished peers and administrators.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, signal};
use bindery_tests::proxy::{Proxy, in_front_of};
use bindery_tests::skip;
use bindery_wire::request::ChangeOperation::Replace;
use rustix::process::Signal;

use crate::support::*;

/// Makes a node purge its log within seconds.
pub const SHORT_LOG: &str = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n";

/// Returns whether to skip a test that mostly waits for a long timeout, or needs many sockets.
pub fn is_small_run() -> bool {
    let is_small = scaled(0, 1) == 0;
    if is_small {
        skip("this test needs BINDERY_TESTS=full");
    }
    is_small
}

/// Adds `kib` KiB to the log.
pub fn write_kib(node: &Node, kib: usize) {
    let photo = "x".repeat(kib << 10);
    Client::admin(node.ldap).unwrap().modify(&dn("u0"), &[(Replace, "jpegPhoto", &[&photo])]).unwrap().ok();
}

/// Returns a log index from the node's own status.
pub fn index(node: &Node, field: &str) -> u64 {
    let status: serde_json::Value =
        serde_json::from_slice(&node.admin(&["status", "--local", "-o", "json"]).stdout).unwrap();
    let own = status["nodes"].as_array().unwrap().iter().find(|own| own["name"] == node.name.as_str());
    own.unwrap()[field].as_u64().unwrap_or_default()
}

/// Writes `kib` KiB at a time until the node has purged past `entry`. An idle node purges nothing.
pub fn purge_past(node: &Node, entry: u64, kib: usize) {
    eventually(node, |node| {
        write_kib(node, kib);
        index(node, "purged") > entry
    });
}

fn empty_and_proxied(extra: &str) -> (ProcessCluster, Vec<Proxy>) {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { extra: extra.into(), ..ClusterOptions::default() });
    let proxies = in_front_of(&cluster);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_ready(Duration::from_secs(60));
    (cluster, proxies)
}

fn proxied(extra: &str) -> (ProcessCluster, Vec<Proxy>) {
    let (cluster, proxies) = empty_and_proxied(extra);
    load(&cluster.nodes[0], &people(1));
    cluster.equal_dumps();
    (cluster, proxies)
}

#[test]
fn a_distant_follower_waits_for_the_leader_before_it_reads() {
    let (cluster, proxies) = proxied("");
    let at = cluster.leader();
    let follower = &cluster.nodes[(at + 1) % 3];
    proxies[at].delay(220);
    let unconfirmed = || {
        let before = metric(follower, "bindery_unconfirmed_reads_total");
        assert_eq!(found(follower, "(uid=u0)"), Some(1));
        metric(follower, "bindery_unconfirmed_reads_total") - before
    };
    eventually(follower, |_| unconfirmed() == 0.0);

    // Searches that arrive together share that wait. One each would take 11 s.
    let (mut client, began) = (Client::admin(follower.ldap).unwrap(), Instant::now());
    let send = |client: &mut Client| (0..50).for_each(|_| drop(client.send_search(&search(SUFFIX, "(uid=u0)"))));
    client.send_together(send).unwrap().for_each(|id| drop(client.receive_found(id).unwrap().ok()));
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
}

#[test]
fn a_restarted_follower_that_is_still_catching_up_accepts_no_old_password() {
    let (mut cluster, proxies) = proxied("");
    let at = cluster.leader();
    let behind = (at + 1) % 3;
    let mut admin = Client::admin(cluster.nodes[at].ldap).unwrap();
    cluster.nodes[behind].kill();
    write_kib(&cluster.nodes[at], 1);
    cluster.nodes[behind].start();
    let follower = &cluster.nodes[behind];
    eventually(follower, |follower| answers(follower, "/ready", 200, ""));
    proxies[behind].throttle(Some(128 << 10));
    let photo = noise(&mut Rng::new(1), 96 << 10);
    admin.modify(&dn("u0"), &[(Replace, "jpegPhoto", &[&photo]), (Replace, "userPassword", &[])]).unwrap().ok();
    assert_eq!(Client::connect(follower.ldap).unwrap().bind(&dn("u0"), "secret").unwrap().code, 49);
    assert_eq!(metric(follower, "bindery_unconfirmed_reads_total"), 0.0);
}

#[test]
fn a_node_that_replays_the_log_on_a_new_disk_accepts_no_old_password_and_turns_clients_away() {
    let (mut cluster, proxies) = empty_and_proxied("");
    let at = cluster.leader();
    let (emptied, mut admin) = ((at + 1) % 3, Client::admin(cluster.nodes[at].ldap).unwrap());
    // After a bulk load, the node would fetch the present state instead.
    admin.add_suffix().unwrap().ok();
    admin.add_person(SUFFIX, "ada").unwrap().ok();
    let (ada, mut rng) = (format!("uid=ada,{SUFFIX}"), Rng::new(1));
    let mut replace = |name, value: &str| drop(admin.modify(&ada, &[(Replace, name, &[value])]).unwrap().ok());
    replace("userPassword", "old");
    (0..120).for_each(|_| replace("jpegPhoto", &noise(&mut rng, 100 << 10)));
    replace("userPassword", "new");

    cluster.nodes[emptied].kill();
    cluster.nodes[emptied].wipe();
    proxies[emptied].throttle(Some(700 << 10));
    cluster.nodes[emptied].start();
    let node = &cluster.nodes[emptied];
    let log_in = |password| Client::connect(node.ldap).and_then(|mut client| client.bind(&ada, password));
    eventually(node, |node| {
        assert!(log_in("old").map_or(true, |answer| answer.code == 52));
        node.output().contains("closing the LDAP ports")
    });
    eventually(node, |node| Client::connect(node.ldap).is_err() && answers(node, "/ready", 503, "still copying"));
    assert!(!text(&node.admin(&["status", "--local"])).contains("no longer a member"));
    proxies[emptied].throttle(None);
    eventually(node, |node| answers(node, "/ready", 200, ""));
    log_in("new").unwrap().ok();
}

#[test]
fn a_node_on_a_new_disk_gets_its_snapshot_over_a_slow_link_and_turns_clients_away() {
    let (mut cluster, proxies) = proxied(SHORT_LOG);
    let at = cluster.leader();
    let (emptied, leader) = ((at + 1) % 3, &cluster.nodes[at]);
    let photo = noise(&mut Rng::new(1), 4 << 20);
    Client::admin(leader.ldap).unwrap().modify(&dn("u0"), &[(Replace, "jpegPhoto", &[&photo])]).unwrap().ok();
    let written = index(leader, "commit");
    eventually(leader, |leader| {
        let filler = "x".repeat(100 << 10);
        Client::admin(leader.ldap).unwrap().modify(SUFFIX, &[(Replace, "description", &[&filler])]).unwrap().ok();
        index(leader, "purged") > written
    });

    cluster.nodes[emptied].kill();
    cluster.nodes[emptied].wipe();
    // Each batch with which the leader probes the log takes seconds.
    proxies[emptied].throttle(Some(200 << 10));
    cluster.nodes[emptied].start();
    let node = &cluster.nodes[emptied];
    eventually(node, |node| node.output().contains("receiving a snapshot") && Client::connect(node.ldap).is_err());
    assert_eq!(index(node, "purged"), 0, "the snapshot is still under way");
    proxies[emptied].throttle(None);
    eventually(node, |node| answers(node, "/ready", 200, ""));
    Client::admin(node.ldap).unwrap();
}

#[test]
fn a_slow_follower_gets_a_snapshot_instead_of_pinning_the_log() {
    let (cluster, proxies) = proxied(SHORT_LOG);
    let at = cluster.leader();
    let (leader, slow, proxy) = (&cluster.nodes[at], &cluster.nodes[(at + 1) % 3], &proxies[(at + 1) % 3]);
    // This is fast enough for pings, so the connection never fails by itself.
    proxy.throttle(Some(700 << 10));
    eventually(leader, |leader| {
        // One writer would not outpace the follower on a busy machine.
        std::thread::scope(|scope| (0..8).for_each(|_| drop(scope.spawn(|| write_kib(leader, 400)))));
        cluster.output().contains(&format!("{} is too far behind", slow.name))
    });
    eventually(slow, |slow| slow.output().contains("receiving a snapshot"));
    assert!(index(leader, "purged") > 0);
    proxy.throttle(None);
    cluster.equal_dumps();
}

#[test]
fn a_snapshot_that_outlasts_the_retained_log_is_sent_only_once() {
    const PHOTOS: usize = 40;
    let (mut cluster, proxies) = proxied(SHORT_LOG);
    let at = cluster.leader();
    let (behind, other) = ((at + 1) % 3, (at + 2) % 3);
    let purge = |node: &Node| purge_past(node, index(node, "commit"), 100);
    cluster.nodes[behind].kill();
    // Random photos of 512 KiB keep the snapshot large even when it is compressed.
    let mut client = Client::admin(cluster.nodes[at].ldap).unwrap();
    let mut rng = Rng::new(1);
    for number in 0..PHOTOS {
        let photo = noise(&mut rng, 512 << 10);
        let uid = format!("photo{number}");
        client.add_person(SUFFIX, &uid).unwrap().ok();
        client.modify(&dn(&uid), &[(Replace, "jpegPhoto", &[&photo])]).unwrap().ok();
    }
    purge(&cluster.nodes[at]);

    proxies[behind].throttle(Some(300 << 10));
    cluster.nodes[behind].start();
    let snapshots = |node: &Node| node.output().matches("receiving a snapshot").count();
    eventually(&cluster.nodes[behind], |node| snapshots(node) > 0);
    // This is twice the log that `retain_log` alone would let the snapshot pin.
    (0..16).for_each(|_| write_kib(&cluster.nodes[at], 512));
    // Nothing pins the other follower's log, so it shows when the leader would have purged.
    purge(&cluster.nodes[other]);
    proxies[behind].throttle(None);
    cluster.equal_dumps();
    assert_eq!(snapshots(&cluster.nodes[behind]), 1, "{}", cluster.output());
    purge(&cluster.nodes[at]);
}

#[test]
fn neither_a_lagging_node_nor_a_slow_majority_fails_a_write() {
    let (cluster, proxies) = proxied("");
    let at = cluster.leader();
    let (leader, lagging) = (&cluster.nodes[at], (at + 1) % 3);
    let mut client = Client::admin(cluster.nodes[lagging].ldap).unwrap();
    proxies[lagging].throttle(Some(100 << 10));
    write_kib(leader, 100);
    let schema = "attributetype ( 1.3.6.1.4.1.32473.1 NAME 'badge' SUP name )\n\
                  objectclass ( 1.3.6.1.4.1.32473.2 NAME 'visitor' SUP top STRUCTURAL MUST badge )\n";
    leader.admin_ok(&["schema", "add", &file(leader, "badge.schema", schema)]);
    client.add(&format!("badge=7,{SUFFIX}"), &[("objectClass", &["visitor"]), ("badge", &["7"])]).unwrap().ok();

    // This write takes longer than one waits without a quorum.
    proxies[(at + 2) % 3].throttle(Some(100 << 10));
    write_kib(leader, 180);
}

#[test]
fn a_follower_forwards_a_large_write_over_a_slow_link_only_once() {
    let (cluster, proxies) = proxied("");
    let at = cluster.leader();
    proxies[at].throttle(Some(200 << 10));
    write_kib(&cluster.nodes[(at + 1) % 3], 1_200);
    assert!(proxies[at].passed() < 2 << 20, "{}", proxies[at].passed());
}

#[test]
fn a_command_without_a_deadline_notices_that_its_node_is_gone() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    signal(node.pid(), Signal::STOP);
    let mut command = Command::new("timeout");
    command.arg("20").arg(&node.program).args(["verify", "--repair", "--timeout", "1", "--data"]).arg(node.data());
    let output = command.output().unwrap();
    fails(&output, "outcome unknown: the connection went silent");
    let advice = "admin.sock; to ask another node, use --endpoint";
    fails(&output, advice);
    fails(&node.admin(&["status", "--timeout", "1"]), advice);
}

#[test]
fn a_vanished_administrator_loses_its_slot_and_a_blocked_one_does_not() {
    if is_small_run() {
        return;
    }
    let cluster = loaded(single(), &people(20_000));
    let node = &cluster.nodes[0];
    let (proxy, password) = (Proxy::new(free_port(), node.grpc), file(node, "password", ADMIN_PASSWORD));
    let remote = |arguments: &[&str], address: std::net::SocketAddr| {
        let mut command = bindery(arguments);
        command.args(["--endpoint", &address.to_string(), "--user", ADMIN_DN, "--password-file", &password]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
    };
    let unread = remote(&["dump"], node.grpc);
    let mut vanishing = remote(&["load", "-"], proxy.address);
    vanishing.stdin.as_mut().unwrap().write_all(people(1_000).as_bytes()).unwrap();
    let input = file(node, "one.ldif", person("new", HASH));
    eventually(node, |node| text(&node.admin(&["load", "--dry-run", &input])).contains("another load is running"));
    proxy.half_open();
    vanishing.kill().unwrap();
    vanishing.wait().unwrap();
    eventually(node, |node| node.admin(&["load", &input]).status.success());
    assert!(unread.wait_with_output().unwrap().status.success());
}

#[test]
fn a_replacement_ends_when_the_new_node_dies() {
    if is_small_run() {
        return;
    }
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..ClusterOptions::default() });
    let address = cluster.nodes[1].grpc.to_string();
    // The new node looks for the cluster in the wrong place, so it never catches up.
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let [right, wrong] = [cluster.nodes[0].grpc, nobody.local_addr().unwrap()].map(|at| format!("node1={at}"));
    edit_config(&cluster.nodes[1], |text| text.replace(&right, &wrong));
    for node in &mut cluster.nodes {
        edit_config(node, |text| text.replace("expect = 2", "expect = 1"));
        node.start();
    }
    let [old, new] = &mut cluster.nodes[..] else { unreachable!() };
    eventually(old, |node| Client::admin(node.ldap).is_ok());
    let mut command = Command::new("timeout");
    command.arg("60").arg(&old.program).args(["member", "replace", "node1", "node2", &address, "--data"]);
    let replacing = command.arg(old.data()).stderr(Stdio::piped()).spawn().unwrap();
    eventually(old, |node| node.admin_ok(&["member", "list"]).contains("node2"));
    new.kill();
    fails(&replacing.wait_with_output().unwrap(), "no longer answers");
}

#[test]
fn a_command_that_fails_over_to_an_address_still_reports_the_lost_quorum() {
    let mut cluster = ProcessCluster::three();
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    let node = &cluster.nodes[0];
    // The first change after the kills may have an unknown outcome, which ends the command.
    eventually(node, |node| text(&node.admin(&["config", "set", "log.access", "on"])).contains("not applied"));
    let output = node.admin(&["config", "set", "log.access", "on", "--endpoint", &node.grpc.to_string()]);
    fails(&output, "not applied");
    assert_eq!(output.status.code(), Some(3));
}
