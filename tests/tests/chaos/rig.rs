//! What both runs share: a cluster that keeps its files after a failure, and patient waiting.

use std::fmt::Debug;
use std::process::Command;
use std::time::{Duration, Instant};

use bindery_tests::http;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster};
use bindery_tests::support::{HASH, copy, load, text};

pub const NODES: usize = 3;
/// Only a cluster that is stuck takes this long, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(400);

pub fn setting(name: &str, default: usize) -> u64 {
    std::env::var(name).map_or(default as u64, |text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number")))
}

pub fn sleep_ms(milliseconds: u64) {
    std::thread::sleep(Duration::from_millis(milliseconds));
}

/// Repeats `attempt` until it succeeds.
#[track_caller]
pub fn patiently<T, E: Debug>(what: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let began = Instant::now();
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(why) => assert!(began.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}: {why:?}"),
        }
        std::thread::sleep(Duration::from_millis(40) + began.elapsed() / 50);
    }
}

/// Runs a program that must succeed, and returns its output.
#[track_caller]
pub fn run(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    text(&output)
}

#[track_caller]
pub fn assert_running(node: &Node) {
    assert!(!node.has_exited(), "{} has exited by itself", node.name);
}

/// Prepares a cluster in which checkpoints, new log segments and purges are frequent.
pub fn prepare(options: ClusterOptions) -> ProcessCluster {
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let cluster = ProcessCluster::prepare(ClusterOptions { nodes: NODES, extra, ..options });
    // Clients bind after every kill, and the default hash would take most of the CPU time.
    std::fs::write(cluster.path().join("admin-password"), HASH).unwrap();
    cluster
}

/// Loads the first entries, and limits the history so that it soon stops growing.
pub fn populate(cluster: &ProcessCluster, ldif: &str) {
    wait_until_ready(cluster);
    load(&cluster.nodes[0], ldif);
    patiently("the history is limited", || {
        let output = cluster.nodes[0].admin(&["config", "set", "history.mib", "1"]);
        output.status.success().then_some(()).ok_or_else(|| text(&output))
    });
}

pub fn wait_until_ready(cluster: &ProcessCluster) {
    for node in &cluster.nodes {
        patiently(&format!("{} is ready", node.name), || {
            cluster.nodes.iter().for_each(assert_running);
            match http::get(node.http, "/ready?write") {
                Ok((200, _)) => Ok(()),
                other => Err(other),
            }
        });
    }
}

/// Returns a node that claims to lead. Unlike `ProcessCluster::leader`, it starts no process.
pub fn leader(cluster: &ProcessCluster) -> Option<usize> {
    let leads = |metrics: &str| http::metric(metrics, "bindery_raft_role{role=\"leader\"}") == Some(1.0);
    cluster.nodes.iter().position(|node| http::get(node.http, "/metrics").is_ok_and(|answer| leads(&answer.1)))
}

/// Checks that the replicas are equal and intact, and stops them.
pub fn finish(cluster: &mut ProcessCluster) {
    cluster.equal_dumps();
    patiently("the replicas agree", || {
        let output = cluster.nodes[0].admin(&["verify"]);
        output.status.success().then_some(()).ok_or_else(|| text(&output))
    });
    for node in &mut cluster.nodes {
        assert!(node.stop().success(), "{} does not stop cleanly", node.name);
        node.admin_ok(&["check"]);
        assert!(!node.output().contains("panicked at"), "{} has panicked", node.name);
    }
}

/// Runs `test`, and keeps a copy of the cluster's folder if it fails.
pub fn keeping_evidence(cluster: &mut ProcessCluster, test: impl FnOnce(&mut ProcessCluster)) {
    let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| test(cluster))) else { return };
    for node in &cluster.nodes {
        let status = text(&node.admin(&["status", "--local", "--timeout", "5", "-o", "json"]));
        std::fs::write(node.directory.join("status.json"), status).unwrap();
        let output = node.output();
        let lines: Vec<&str> = output.lines().collect();
        println!("--- {}\n{}", node.name, lines[lines.len().saturating_sub(15)..].join("\n"));
    }
    cluster.nodes.iter_mut().for_each(Node::kill);
    let kept = cluster.path().with_extension("failed");
    copy(cluster.path(), &kept);
    println!("FAILED: the logs, the data and the history are in {}", kept.display());
    std::panic::resume_unwind(panic)
}
