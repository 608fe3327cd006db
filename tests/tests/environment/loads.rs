//! Loads that meet a limit or a hung disk.

use std::process::Command;
use std::time::Duration;

use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, ProcessCluster, binary};

use crate::support::*;

/// A preloaded library in which syncing the store of a bulk load hangs while `hung.c` exists.
const HUNG_DISK: &str = r#"
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int file) {
    char link[64], path[4096] = {0};
    sprintf(link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "store.loading"))
        while (access("hung.c", F_OK) == 0) usleep(10000);
    return syscall(SYS_fsync, file);
}
int fdatasync(int file) { return fsync(file); }
"#;

#[test]
fn a_bulk_load_on_two_nodes_gives_up_on_a_hung_disk() {
    // This waits for a timeout of one minute.
    if crate::peers::is_small_run() {
        return;
    }
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..ClusterOptions::default() });
    let hung = &mut cluster.nodes[1];
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o", "hung.so", &file(hung, "hung.c", HUNG_DISK)]);
    succeeds(&compile.current_dir(&hung.directory).output().unwrap(), "");
    let mut command = Command::new("env");
    command.arg("LD_PRELOAD=./hung.so").current_dir(&hung.directory);
    hung.start_behind(command);
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    let node = &cluster.nodes[0];
    let mut load = Command::new("timeout");
    load.arg("150").arg(binary()).args(["load", &file(node, "input.ldif", people(10)), "--data"]).arg(node.data());
    fails(&load.output().unwrap(), "node2: it did not finish in time");
    // Two nodes need both disks to write. Once the disk is back, the load must not be in the way.
    std::fs::remove_file(cluster.nodes[1].directory.join("hung.c")).unwrap();
    Client::admin(node.ldap).unwrap().add_suffix().unwrap().ok();
}

#[test]
fn an_entry_too_large_for_the_log_is_reported_before_anything_is_added() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let head = format!("dn: {}\nobjectClass: account\ndescription: ", dn("large"));
    // The first record is within the limit as LDIF, but not as a command.
    for bytes in [20 << 20, 21 << 20] {
        let ldif = person("small", HASH) + &head + &"x".repeat(bytes - head.len());
        // The option rules out a bulk load, which bypasses the log and has no such limit.
        let output = node.admin(&["load", "--existing", "replace", &file(node, "input.ldif", ldif)]);
        fails(&output, "add those with ldapmodify");
        assert_eq!(found(node, "(uid=*)"), Some(0));
    }
}
