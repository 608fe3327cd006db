//! Nodes that restart from an old copy of their data directory.

use std::time::Duration;

use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};

use crate::support::*;

fn take_copy(cluster: &mut ProcessCluster, n: usize) {
    let node = &mut cluster.nodes[n];
    eventually(node, |node| found(node, "(uid=u0)") == Some(1));
    node.stop();
    copy(&node.data(), &node.directory.join("copy"));
    node.start();
    eventually(node, |node| answers(node, "/ready?write", 200, ""));
}

fn roll_back(node: &mut Node) {
    node.kill();
    node.wipe();
    std::fs::rename(node.directory.join("copy"), node.data()).unwrap();
}

fn can_write(node: &Node, uid: &str) -> bool {
    Client::admin(node.ldap).and_then(|mut admin| admin.add_person(SUFFIX, uid)).is_ok_and(|added| added.code == 0)
}

#[test]
fn a_command_warns_if_the_node_cannot_confirm_its_answer() {
    let account = dn("u0");
    let commands: [&[&str]; _] = [
        &["account", "show", &account],
        &["config", "export"],
        &["access", "show"],
        &["history"],
        &["certs", "revoke"],
    ];
    for refuses_clients in [false, true] {
        let mut cluster = loaded(ClusterOptions::default(), &people(1));
        eventually(&cluster.nodes[0], |node| !text(&node.admin(commands[0])).contains("warning"));
        if refuses_clients {
            cluster.nodes[0].admin_ok(&["config", "set", "reads.prefer_max_age", "1"]);
        }
        cluster.equal_dumps();
        cluster.nodes[1..].iter_mut().for_each(Node::kill);
        let node = &cluster.nodes[0];
        eventually(node, |node| answers(node, "/ready?write", 503, ""));
        eventually(node, |node| found(node, "(uid=u0)").is_none() == refuses_clients);
        for command in commands {
            let output = node.admin(command);
            assert!(output.status.success());
            assert_eq!(String::from_utf8_lossy(&output.stderr).matches("may be old").count(), 1, "{command:?}");
        }
    }
}

#[test]
fn u70_a_stale_node_catches_up_under_the_same_leader_and_never_serves_a_deleted_entry() {
    let mut cluster = loaded(ClusterOptions::default(), &people(2));
    cluster.nodes[0].admin_ok(&["config", "set", "reads.level", "local"]);
    let stale = (cluster.leader() + 1) % 3;
    take_copy(&mut cluster, stale);
    let node = &mut cluster.nodes[stale];
    Client::admin(node.ldap).unwrap().delete(&dn("u0")).unwrap().ok();
    roll_back(node);
    node.start();
    eventually(node, |node| found(node, "(uid=u0)").inspect(|count| assert_eq!(*count, 0)).is_some());
    has(&node.output(), "its data directory was copied or restored");
    assert!(can_write(node, "after"));
}

#[test]
fn u71_a_stale_node_does_not_help_to_elect_a_leader_that_lacks_an_acknowledged_write() {
    let mut cluster = loaded(with_tls(), &people(2));
    take_copy(&mut cluster, 2);
    let [holder, behind, stale] = &mut cluster.nodes[..] else { unreachable!() };
    behind.stop();
    assert!(can_write(holder, "acknowledged"));
    holder.kill();
    roll_back(stale);
    behind.start();
    // The node must still distrust its disk after a second restart.
    for _ in 0..2 {
        stale.kill();
        stale.start();
        eventually(stale, |node| answers(node, "/live", 200, ""));
        assert!(!can_write(behind, "conflict"));
        assert!(answers(stale, "/ready", 503, "compared its log with node1"), "{}", stale.output());
        assert_eq!(found(stale, "(uid=*)"), None);
    }
    has(&text(&behind.admin(&["status"])), "may be stale");
    holder.start();
    has(&cluster.equal_dumps(), "uid=acknowledged");
    eventually(&cluster.nodes[2], |node| answers(node, "/ready?write", 200, ""));
}

#[test]
fn a_stale_node_does_not_take_a_restored_cluster_as_proof_that_it_is_current() {
    let mut cluster = loaded(ClusterOptions::default(), &people(2));
    take_copy(&mut cluster, 2);
    Client::admin(cluster.nodes[0].ldap).unwrap().delete(&dn("u0")).unwrap().ok();
    let backup = file(&cluster.nodes[0], "directory.bindery", "");
    cluster.nodes[0].admin_ok(&["backup", &backup]);
    cluster.nodes.iter_mut().for_each(Node::kill);
    let [restored, emptied, stale] = &mut cluster.nodes[..] else { unreachable!() };
    roll_back(stale);
    restored.wipe();
    emptied.wipe();
    let config = restored.directory.join("bindery.toml");
    succeeds(&bindery(&["restore", &backup, "--config"]).arg(config).output().unwrap(), "restored");
    cluster.nodes.iter_mut().for_each(Node::start);
    eventually(&cluster.nodes[1], |node| found(node, "(uid=*)") == Some(1));
    let stale = &cluster.nodes[2];
    eventually(stale, |node| answers(node, "/ready", 503, "its peers now form another cluster"));
    assert_eq!(found(stale, "(uid=*)"), None);
}

#[test]
fn u71_two_of_three_resume_after_a_crash_but_after_a_reboot_writes_need_the_operator() {
    let mut cluster = loaded(ClusterOptions::default(), &people(2));
    cluster.equal_dumps();
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.wait_ready(Duration::from_secs(60));
    let node = &mut cluster.nodes[1];
    assert!(can_write(node, "after-crash"));

    eventually(node, |node| answers(node, "/ready?write", 200, ""));
    node.stop();
    let seal = std::fs::read_to_string(node.data().join("raft/seal")).unwrap();
    file(node, "data/raft/seal", seal + "another boot");
    node.start();
    eventually(node, |node| answers(node, "/ready?write", 503, "raft.trust_disk"));
    // The node with the longer log keeps serving logins.
    eventually(&cluster.nodes[0], |node| found(node, "(uid=*)") == Some(3));
    cluster.nodes[0].kill();
    eventually(&cluster.nodes[1], |node| found(node, "(uid=*)") == Some(3));
    cluster.nodes[0].start();

    let node = &mut cluster.nodes[1];
    node.stop();
    edit_config(node, |config| config + "[raft]\ntrust_disk = \"always\"\n");
    node.start();
    eventually(node, |node| can_write(node, "after-reboot"));
}
