//! Kills, full disks and power failures at each step of a recovery or a restore.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::process::{Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{
    copy, eventually, fails, file, found, has, loaded, patience, people, succeeds, text, wait_until,
};
use bindery_tests::trace::{self, failing, names, traceable};

use crate::{IN_LOG, IN_STORE, RECOVER, behind, emptied, refusal, run, serves, small, survivor};

const KILL: &str = "signal=KILL";
const FULL_DISK: &str = "error=ENOSPC";
/// The kinds of system call that are steps. Renames decide the outcome, so they come first.
const STEPS: [&str; 6] = ["/^rename", "/^mkdir", "/^(rmdir|unlink)", "fsync", "fdatasync", "pwrite64"];

/// Runs the command with `fault` at each step in turn, each time on a copy of the present data
/// directory. `check` gets the command's output.
fn at_each_step(
    cluster: &mut ProcessCluster,
    command: &[&str],
    fault: &str,
    check: impl Fn(&mut ProcessCluster, &str),
) {
    let (data, saved) = (cluster.nodes[0].data(), cluster.path().join("saved"));
    fs::rename(&data, &saved).unwrap();
    let mut count = 0;
    for calls in &STEPS[..scaled(1, STEPS.len())] {
        for nth in 1.. {
            copy(&saved, &data);
            let output = behind(failing(calls, None, fault, nth), &cluster.nodes[0], command).output().unwrap();
            let is_hit = output.status.code().is_none() || text(&output).contains("(INJECTED)");
            if is_hit {
                println!("{fault} at {calls} {nth}: {}", output.status);
                check(cluster, &text(&output));
                count += 1;
            }
            cluster.nodes[0].wipe();
            if !is_hit {
                break;
            }
        }
    }
    assert!(count >= 2, "only {count} steps were interrupted");
    fs::rename(saved, data).unwrap();
}

#[test]
fn a_killed_recovery_can_be_repeated() {
    if !traceable() {
        return;
    }
    let mut cluster = survivor();
    let identity = fs::read(cluster.nodes[0].data().join("raft/identity")).unwrap();
    at_each_step(&mut cluster, RECOVER, KILL, |cluster, _| {
        let data = cluster.nodes[0].data();
        let was_complete = data.join("before-recovery").exists() && !data.join("recovered").exists();
        match run(&cluster.nodes[0], RECOVER) {
            output if was_complete => fails(&output, "which is complete"),
            output => succeeds(&output, "the only member of a new cluster"),
        }
        assert_eq!(fs::read(data.join("before-recovery/raft/identity")).unwrap(), identity);
        serves(cluster, IN_STORE + IN_LOG);
    });
}

#[test]
fn a_node_starts_after_a_recovery_that_filled_its_disk() {
    if !traceable() {
        return;
    }
    let mut cluster = survivor();
    at_each_step(&mut cluster, RECOVER, FULL_DISK, |cluster, output| {
        let making = cluster.nodes[0].data().join("recovering");
        // A second fault may have hit the removal itself.
        if output.contains("nothing was changed") && output.matches("(INJECTED)").count() == 1 {
            assert!(!making.exists(), "{output}");
        }
        serves(cluster, IN_STORE + IN_LOG);
        assert!(!making.exists(), "{output}");
    });
}

#[test]
fn an_interrupted_restore_serves_nothing_and_can_be_repeated() {
    if !traceable() {
        return;
    }
    let (mut cluster, backup) = emptied();
    for fault in [KILL, FULL_DISK] {
        at_each_step(&mut cluster, &["restore", &backup], fault, |cluster, _| {
            let node = &mut cluster.nodes[0];
            let is_marked = node.data().join("restoring").exists();
            if is_marked {
                has(&refusal(node), "run \"bindery restore\" again");
                assert!(!node.admin(&["check"]).status.success());
            }
            if is_marked || !node.data().join("store").exists() {
                succeeds(&run(node, &["restore", &backup]), "restored log index");
            }
            serves(cluster, IN_STORE);
        });
    }
}

#[test]
fn a_repeated_restore_spares_the_data_that_was_put_back() {
    let mut cluster = loaded(small(), &people(IN_STORE));
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    Client::admin(node.ldap).unwrap().add_person(SUFFIX, "later").unwrap().ok();
    node.stop();
    let marker = node.data().join("restoring");
    fs::write(&marker, "").unwrap();
    fails(&run(node, &["restore", &backup]), "holds the data of a node");
    fs::remove_file(marker).unwrap();
    node.start();
    eventually(node, |node| found(node, "(uid=later)") == Some(1));
}

/// The old cluster may yet return, and never commit what this node has in its log.
#[test]
fn a_failed_recovery_does_not_install_a_bulk_load_in_the_old_store() {
    if !traceable() {
        return;
    }
    let mut cluster = ProcessCluster::prepare(small());
    let data = cluster.nodes[0].data();
    cluster.nodes[0].start_behind(failing("/^open", Some(&data.join("store/store.intent")), KILL, 1));
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    assert!(!node.admin(&["load", &file(node, "input.ldif", people(IN_STORE))]).status.success());
    wait_until("the node is killed", || node.has_exited());
    node.kill();
    let check =
        || Vec::from_iter(node.admin_ok(&["check"]).lines().filter(|own| !own.starts_with("time")).map(str::to_owned));
    let before = check();

    let full = failing("/^mkdir", Some(&data.join("recovering/store")), FULL_DISK, 1);
    fails(&behind(full, node, RECOVER).output().unwrap(), "nothing was changed");
    assert_eq!(check(), before);
    has(&text(&run(node, RECOVER)), "the only member of a new cluster");
    serves(&mut cluster, IN_STORE);
}

/// Checks that no power failure can keep a change to one of the `deciding` names in the data
/// directory, but undo an earlier step. Nor may it undo anything once the command has ended.
fn check_order(node: &Node, command: &[&str], deciding: &[&str]) {
    let (data, file) = (node.data(), node.directory.join("trace"));
    let mut child = behind(trace::strace(&file), node, command).stderr(Stdio::null()).spawn().unwrap();
    assert!(child.wait().unwrap().success());
    let calls = trace::read(&file, child.id());
    let decides = |path: &Path| deciding.iter().any(|name| path == data.join(name));
    let steps = calls.iter().filter(|call| !call.name.starts_with("open"));
    let lines: Vec<usize> =
        steps.filter(|call| names::changed_by(call).iter().any(|path| decides(path))).map(|call| call.enter).collect();
    assert!(lines.len() >= deciding.len(), "{lines:?}");
    for line in lines.into_iter().chain([usize::MAX]) {
        let mut unsynced = names::unsynced(&calls, &data, line);
        // The lock means nothing after a reboot, and a recovery may always be built anew.
        unsynced.retain(|path| !["lock", "recovering"].iter().any(|name| *path == data.join(name)));
        assert!(unsynced.is_empty(), "before line {line}: {unsynced:?}");
    }
}

#[test]
fn each_step_is_durable_before_the_next() {
    if !traceable() {
        return;
    }
    let (cluster, backup) = emptied();
    check_order(&cluster.nodes[0], &["restore", &backup], &["store", "restoring"]);
    check_order(&cluster.nodes[0], RECOVER, &["recovered", "raft", "store"]);
}
