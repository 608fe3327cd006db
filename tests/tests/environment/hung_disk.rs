//! Disks whose syncs never return.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, binary, compile_preload};

use crate::support::*;

/// A preloaded library in which the syncs that `CHOSEN` selects hang while `hung.c` exists. They
/// create the file `hanging`. All syncs are skipped, so the others are quick on any disk.
const HUNG_DISK: &str = r#"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>
int fsync(int file) {
    char link[64], path[4096] = {0}, thread[16];
    sprintf(link, "/proc/self/fd/%d", file);
    prctl(PR_GET_NAME, thread);
    if (readlink(link, path, sizeof path - 1) > 0 && (CHOSEN))
        for (close(creat("hanging", 0600)); access("hung.c", F_OK) == 0 && (CHOSEN);) usleep(10000);
    return 0;
}
int fdatasync(int file) { return fsync(file); }
"#;

/// Starts `node` on such a disk. `chosen` is a condition in C on `path` and `thread`.
fn start_on_hung_disk(node: &mut Node, chosen: &str) {
    compile_preload(&node.directory, "hung", &HUNG_DISK.replace("CHOSEN", chosen));
    let mut command = Command::new("env");
    command.arg("LD_PRELOAD=./hung.so").current_dir(&node.directory);
    node.start_behind(command);
}

fn mend_disk(node: &Node) {
    std::fs::remove_file(node.directory.join("hung.c")).unwrap();
}

#[test]
fn a_single_node_answers_while_a_sync_hangs_on_its_consensus_thread() {
    let mut cluster = ProcessCluster::prepare(single());
    let chosen = r#"strstr(path, "/seg-") && !strcmp(thread, "cluster") && access("armed", F_OK) == 0"#;
    start_on_hung_disk(&mut cluster.nodes[0], chosen);
    cluster.wait_ready(Duration::from_secs(60));
    let (node, is_mended) = (&cluster.nodes[0], AtomicBool::new(false));
    load(node, &people(1));
    let mut writer = Client::admin(node.ldap).unwrap();
    file(node, "armed", "");
    let added = std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            let numbers = (0..10_000).take_while(|_| !is_mended.load(Ordering::SeqCst));
            numbers.map(|number| writer.add_person(SUFFIX, &format!("new{number}")).unwrap().ok()).count()
        });
        eventually(node, |node| node.directory.join("hanging").exists());
        assert!(answers(node, "/metrics", 200, "bindery_"));
        has(&node.admin_ok(&["status"]), &node.name);
        assert_eq!(found(node, "(uid=u0)"), Some(1));
        assert!(!writing.is_finished());
        is_mended.store(true, Ordering::SeqCst);
        mend_disk(node);
        writing.join().unwrap()
    });
    assert_eq!(found(node, "(uid=new*)"), Some(added));
}

#[test]
fn a_cluster_works_around_a_hung_disk_and_names_it() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions::default());
    cluster.nodes.iter_mut().for_each(|node| start_on_hung_disk(node, r#"access("armed", F_OK) == 0"#));
    cluster.wait_ready(Duration::from_secs(60));
    load(&cluster.nodes[0], &people(1));
    // First a follower hangs, and then the leader.
    for (offset, level, readiness) in [(1, "strict", 503), (0, "prefer", 200)] {
        cluster.nodes[0].admin_ok(&["config", "set", "reads.level", level]);
        let leader = cluster.leader();
        let (hung, healthy) = (&cluster.nodes[(leader + offset) % 3], &cluster.nodes[(leader + 2) % 3]);
        eventually(hung, |node| found(node, "(uid=u0)") == Some(1));
        let armed = file(hung, "armed", "");
        Client::admin(healthy.ldap).unwrap().add_person(SUFFIX, level).unwrap().ok();

        eventually(hung, |node| answers(node, "/ready?write", 503, "its disk hangs"));
        assert!(answers(hung, "/ready", readiness, "") && answers(hung, "/metrics", 200, "bindery_"));
        assert!(answers(healthy, "/ready?write", 200, ""));
        for command in ["status", "healthcheck"] {
            has(&text(&healthy.admin(&[command])), "its disk hangs");
        }

        std::fs::remove_file(armed).unwrap();
        eventually(hung, |node| answers(node, "/ready?write", 200, ""));
        eventually(hung, |node| found(node, &format!("(uid={level})")) == Some(1));
    }
}

#[test]
fn a_bulk_load_on_two_nodes_gives_up_on_a_hung_disk() {
    // This waits for a timeout of one minute.
    if crate::peers::is_small_run() {
        return;
    }
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..ClusterOptions::default() });
    start_on_hung_disk(&mut cluster.nodes[1], r#"strstr(path, "store.loading")"#);
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    let node = &cluster.nodes[0];
    let mut load = Command::new("timeout");
    load.arg("150").arg(binary()).args(["load", &file(node, "input.ldif", people(10)), "--data"]).arg(node.data());
    fails(&load.output().unwrap(), "node2: it did not finish in time");
    // Two nodes need both disks to write. Once the disk is back, the load must not be in the way.
    mend_disk(&cluster.nodes[1]);
    Client::admin(node.ldap).unwrap().add_suffix().unwrap().ok();
}
