//! Signals, quotas and logging while a node starts and stops.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use bindery_tests::process::{ClusterOptions, ProcessCluster, signal};

use crate::support::*;

#[test]
fn sighup_during_startup_does_not_end_the_node() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    // A pipe in place of the configuration holds the node at its first step.
    let path = node.directory.join("bindery.toml");
    let config = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    succeeds(&Command::new("mkfifo").arg(&path).output().unwrap(), "");
    node.start();
    let mut pipe = std::fs::File::create(&path).unwrap();
    signal(node.pid(), rustix::process::Signal::HUP);
    pipe.write_all(&config).unwrap();
    drop(pipe);
    cluster.wait_ready(Duration::from_secs(60));
}

#[test]
fn an_exceeded_quota_counts_as_a_full_disk() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let mut strace = Command::new("strace");
    strace.args(["-Df", "-o", "/dev/null", "-e", "trace=fallocate", "-e", "inject=fallocate:error=EDQUOT"]);
    node.start_behind(strace);
    eventually(node, |node| node.output().contains("no space left"));
}

#[test]
fn the_log_names_the_version() {
    let cluster = ProcessCluster::start(single());
    has(&cluster.nodes[0].output(), concat!("Bindery ", env!("CARGO_PKG_VERSION")));
}

#[test]
fn a_misspelt_level_keeps_the_log_and_a_single_node_stops_without_complaint() {
    let mut cluster = ProcessCluster::start(ClusterOptions { extra: "[log]\nlevel = 'inof'".into(), ..single() });
    let node = &mut cluster.nodes[0];
    assert!(node.stop().success());
    let log = node.output();
    has(&log, "log.level: \"inof\" names no level");
    has(&log, "SIGTERM: stopping");
    assert!(!log.contains("not handed over"), "{log}");
}
