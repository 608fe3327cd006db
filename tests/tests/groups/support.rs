//! Steps that several tests take with a cluster.

use std::path::{Path, PathBuf};
use std::process::Command;

use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster};
use bindery_tests::support::{patience, wait_until};
use serde_json::Value;

/// Returns the binary of the first release, which `tests/tools/released` builds.
pub fn released() -> Option<PathBuf> {
    std::env::var_os("BINDERY_RELEASED").map(PathBuf::from)
}

pub fn start(program: &Path, options: ClusterOptions) -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(options);
    for node in &mut cluster.nodes {
        node.program = program.to_owned();
        node.start();
    }
    cluster.wait_ready(patience());
    cluster
}

pub fn nodes(nodes: usize) -> ClusterOptions {
    ClusterOptions { nodes, ..ClusterOptions::default() }
}

pub fn admin(node: &Node) -> Client {
    Client::admin(node.ldap).unwrap()
}

pub fn json(node: &Node, command: &[&str]) -> Value {
    serde_json::from_str(&node.admin_ok(&[command, &["-o", "json"]].concat())).unwrap()
}

/// Runs an administration command with a file that holds `text`.
pub fn with_file(node: &Node, command: &[&str], text: &str) {
    let path = node.directory.join("input");
    std::fs::write(&path, text).unwrap();
    node.admin_ok(&[command, &[path.to_str().unwrap()]].concat());
}

pub fn set(node: &Node, name: &str, value: &str) {
    node.admin_ok(&["config", "set", name, value]);
}

/// Waits until all nodes vote, so that the cluster survives the loss of one.
pub fn await_voters(cluster: &mut ProcessCluster) {
    cluster.wait_ready(patience());
    wait_until("all nodes vote", || {
        let output = cluster.nodes[0].admin(&["status", "-o", "json"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let voters = status["nodes"].as_array().into_iter().flatten().filter(|node| node["voter"] == true);
        voters.count() == cluster.nodes.len()
    });
}

/// Creates a cluster of three from a backup, and starts only the first node.
pub fn restore(backup: &Path) -> ProcessCluster {
    let mut cluster = ProcessCluster::prepare(nodes(3));
    let first = &mut cluster.nodes[0];
    let config = first.directory.join("bindery.toml");
    let output = Command::new(&first.program).arg("restore").arg(backup).arg("--config").arg(config).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    first.start();
    cluster.wait_ready(patience());
    cluster
}

/// Completes the cluster that [`restore`] has begun.
pub fn join_others(cluster: &mut ProcessCluster) {
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    await_voters(cluster);
}
