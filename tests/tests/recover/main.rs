//! `bindery recover` and `bindery restore`, which make a stopped node the first of a new cluster,
//! and `bindery salvage`.

mod interrupted;
mod obstacles;
mod salvage;

use std::process::{Command, Output};
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::{bindery, eventually, found, loaded, patience, people, single};

const RECOVER: &[&str] = &["recover", "--force-new-cluster"];
/// The people of a [`survivor`] that its last checkpoint holds, and those that only its log does.
const IN_STORE: usize = 20;
const IN_LOG: usize = 5;

/// Keeps the log's files small, because the tests copy them.
fn small() -> ClusterOptions {
    ClusterOptions { extra: "[raft]\nretain_log = \"1MiB\"\n".into(), ..single() }
}

/// Returns a single node that has been killed.
fn survivor() -> ProcessCluster {
    let mut cluster = loaded(small(), &people(IN_STORE));
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    (0..IN_LOG).for_each(|n| drop(client.add_person(SUFFIX, &format!("late{n}")).unwrap().ok()));
    cluster.nodes[0].kill();
    cluster
}

/// Returns a node with an empty data directory, and the path of a backup.
fn emptied() -> (ProcessCluster, String) {
    let mut cluster = loaded(small(), &people(IN_STORE));
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    node.kill();
    node.wipe();
    std::fs::create_dir(node.data()).unwrap();
    (cluster, backup)
}

/// Runs a command with the configuration of `node`.
fn run(node: &Node, arguments: &[&str]) -> Output {
    bindery(arguments).arg("--config").arg(node.directory.join("bindery.toml")).output().unwrap()
}

/// Works like [`run`], through a wrapper command.
fn behind(mut wrapper: Command, node: &Node, arguments: &[&str]) -> Command {
    wrapper.arg(binary()).args(arguments).arg("--config").arg(node.directory.join("bindery.toml"));
    wrapper
}

/// Starts a node that must refuse to run, and returns what it has printed.
fn refusal(node: &mut Node) -> String {
    let earlier = node.output().len();
    node.start();
    eventually(node, Node::has_exited);
    node.kill();
    node.output().split_off(earlier)
}

/// Starts the node, checks that it has `count` people and accepts a write, and kills it.
#[track_caller]
fn serves(cluster: &mut ProcessCluster, count: usize) {
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    assert_eq!(found(node, "(uid=*)"), Some(count), "{}", node.output());
    Client::admin(node.ldap).unwrap().add_person(SUFFIX, &format!("after{count}")).unwrap().ok();
    node.kill();
}

#[test]
fn the_last_of_three_nodes_makes_a_new_cluster_with_everything_in_its_log() {
    let mut cluster = ProcessCluster::three();
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("connected");
    client.add(SUFFIX, &[("objectClass", &["domain"]), ("dc", &["example"])]).expect("answer").ok();
    for i in 0..200 {
        client.add_person(SUFFIX, &format!("p{i}")).expect("answer").ok();
    }
    cluster.equal_dumps();
    // Only the first node writes a final checkpoint.
    cluster.nodes[0].stop();
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let explained = run(&cluster.nodes[2], &["recover"]);
    assert_eq!(explained.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&explained.stderr).contains("lost for good"), "{explained:?}");
    let recovered = run(&cluster.nodes[2], RECOVER);
    assert!(recovered.status.success(), "{}", String::from_utf8_lossy(&recovered.stderr));

    // The recovered node serves reads and writes alone.
    cluster.nodes[2].start();
    cluster.wait_ready(Duration::from_secs(30));
    let mut client = Client::bound(cluster.nodes[2].ldap, ADMIN_DN, ADMIN_PASSWORD).expect("connected");
    let found = client.search(&search(SUFFIX, "(uid=p*)").attributes(&["1.1"])).expect("answer").ok();
    assert_eq!(found.entries.len(), 200);
    client.add_person(SUFFIX, "new").expect("answer").ok();

    // The other nodes' data belongs to the old cluster. They can join once they are wiped.
    cluster.nodes[1].start();
    let new = &cluster.nodes[2];
    eventually(new, |node| node.output().contains("a node of another cluster takes this one for its member"));
    assert_eq!(new.finding("split")["level"], "critical");
    cluster.nodes[1].kill();
    // A store alone would continue the wrong history.
    std::fs::remove_dir_all(cluster.nodes[0].data().join("raft")).expect("removed");
    cluster.nodes[0].start();
    eventually(&cluster.nodes[0], |node| node.output().contains("may be from another cluster"));
    cluster.nodes[0].kill();
    for node in &mut cluster.nodes[..2] {
        node.wipe();
        node.start();
    }
    cluster.wait_ready(Duration::from_secs(60));
    assert!(cluster.equal_dumps().contains("uid=new,"));
}
