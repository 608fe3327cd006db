//! Data directories that are damaged, or laid out or owned unusually. The advice must work, and
//! must never destroy the last copy of the data.

use std::fs;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::disk::SmallDisk;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::skip;
use bindery_tests::support::{
    copy, eventually, fails, has, loaded, patience, people, single, succeeds, text, wait_until,
};

use crate::{IN_LOG, IN_STORE, RECOVER, emptied, refusal, run, serves, small, survivor};

const PAGE_BYTES: usize = 4096;
/// The user `nobody`.
const NOBODY: &str = "65534";

fn segment(node: &Node) -> PathBuf {
    node.data().join("raft/log/seg-00000000000000000000.log")
}

/// Overwrites a part of the first entry.
fn damage_log(node: &Node) {
    fs::File::options().write(true).open(segment(node)).unwrap().write_all_at(b"damage", 48).unwrap();
}

/// Adds the people `kept` and `lost`, and kills the node once it has marked its log.
fn write_and_kill(node: &mut Node) {
    let mut client = Client::admin(node.ldap).unwrap();
    ["kept", "lost"].iter().for_each(|uid| drop(client.add_person(SUFFIX, uid).unwrap().ok()));
    let bytes = fs::read(segment(node)).unwrap();
    // The record's index follows its magic number and length.
    let header = bytes[..offset_of_lost(&bytes)].windows(4).rposition(|word| word == &bytes[..4]).unwrap();
    let index = |bytes: &[u8]| bytes.first_chunk().map(|word| u64::from_le_bytes(*word));
    let mark = node.data().join("raft/log/mark");
    wait_until("the log is marked", || index(&fs::read(&mark).unwrap()) > index(&bytes[header + 8..]));
    node.kill();
}

fn offset_of_lost(segment: &[u8]) -> usize {
    segment.windows(8).position(|text| text == b"uid=lost").unwrap()
}

fn cut_log(node: &Node) {
    let length = offset_of_lost(&fs::read(segment(node)).unwrap());
    fs::File::options().write(true).open(segment(node)).unwrap().set_len(length as u64).unwrap();
}

#[test]
fn the_only_node_reports_the_lost_end_of_its_log_and_keeps_the_rest() {
    let mut cluster = loaded(small(), &people(IN_STORE));
    let node = &mut cluster.nodes[0];
    write_and_kill(node);
    cut_log(node);
    has(&refusal(node), "the log has lost its end");
    succeeds(&run(node, RECOVER), "has lost the end of its log, so the writes after log index");
    serves(&mut cluster, IN_STORE + 1);
}

#[test]
fn deleting_the_files_of_the_log_to_free_space_is_noticed() {
    let mut cluster = loaded(small(), &people(IN_STORE));
    let node = &mut cluster.nodes[0];
    node.stop();
    node.start();
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    let paths = fs::read_dir(node.data().join("raft/log")).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_file()).for_each(|path| fs::remove_file(path).unwrap());
    assert_eq!(node.admin(&["healthcheck"]).status.code(), Some(2));
    node.kill();
    has(&refusal(node), "the log has lost its end");
    succeeds(&run(node, RECOVER), "new cluster");
}

#[test]
fn a_node_without_its_log_founds_no_new_cluster_even_before_its_first_checkpoint() {
    let mut cluster = ProcessCluster::start(single());
    let node = &mut cluster.nodes[0];
    Client::admin(node.ldap).unwrap().add_suffix().unwrap().ok();
    eventually(node, |node| node.data().join("store/cluster").exists());
    node.kill();
    fs::rename(node.data().join("raft"), node.directory.join("raft")).unwrap();
    has(&refusal(node), "identity and log are missing");
}

#[test]
fn a_node_that_has_lost_its_latest_votes_does_not_start() {
    let mut cluster = loaded(ClusterOptions { nodes: 3, ..small() }, &people(1));
    let stored = cluster.nodes[2].data().join("raft/log/meta.sled");
    let older = cluster.path().join("meta.sled");
    cluster.nodes[2].stop();
    copy(&stored, &older);
    cluster.nodes[2].start();
    cluster.wait_ready(patience());
    eventually(&cluster.nodes[0], |node| node.admin(&["leader", "transfer", "--to", "node3"]).status.success());
    Client::admin(cluster.nodes[2].ldap).unwrap().add_person(SUFFIX, "later").unwrap().ok();
    cluster.nodes[2].stop();
    fs::remove_dir_all(&stored).unwrap();
    fs::rename(&older, &stored).unwrap();
    has(&refusal(&mut cluster.nodes[2]), "has lost its votes");
}

/// With its vote, the node that has missed the write would lead, and undo it.
#[test]
fn a_voter_that_has_lost_the_end_of_its_log_does_not_vote() {
    let mut cluster = loaded(ClusterOptions { nodes: 3, ..small() }, &people(IN_STORE));
    cluster.equal_dumps();
    cluster.nodes[2].stop();
    write_and_kill(&mut cluster.nodes[1]);
    cluster.nodes[0].kill();
    cut_log(&cluster.nodes[1]);
    cluster.nodes[2].start();
    has(&refusal(&mut cluster.nodes[1]), "if the other nodes are intact, empty");
    cluster.nodes[1].wipe();
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.wait_ready(patience());
    has(&cluster.equal_dumps(), "uid=lost,");
}

#[test]
fn a_recovery_replays_a_log_whose_identity_file_is_lost() {
    let mut cluster = survivor();
    let node = &mut cluster.nodes[0];
    fs::remove_file(node.data().join("raft/identity")).unwrap();
    has(&refusal(node), "\"bindery recover\" keeps what is left");
    succeeds(&run(node, RECOVER), "new cluster");
    serves(&mut cluster, IN_STORE + IN_LOG);
}

#[test]
fn a_link_to_the_store_is_named_if_it_dangles_or_is_replaced() {
    let mut cluster = survivor();
    let node = &mut cluster.nodes[0];
    let (link, unmounted, target) = (node.data().join("store"), node.directory.join("a"), node.directory.join("b"));
    fs::rename(&link, &unmounted).unwrap();
    std::os::unix::fs::symlink(&target, &link).unwrap();
    has(&refusal(node), &format!("the target of {} is missing", link.display()));
    fs::rename(unmounted, target).unwrap();
    succeeds(&run(node, RECOVER), &format!("{} is no longer a link", link.display()));
    serves(&mut cluster, IN_STORE + IN_LOG);
}

#[test]
fn damage_to_the_log_before_the_checkpoint_or_to_its_metadata_loses_no_write() {
    let mut cluster = survivor();
    let (data, saved) = (cluster.nodes[0].data(), cluster.path().join("saved"));
    copy(&data, &saved);
    let lose_metadata = |node: &Node| fs::remove_dir_all(node.data().join("raft/log/meta.sled")).unwrap();
    for damage in [damage_log, lose_metadata] {
        let node = &mut cluster.nodes[0];
        node.wipe();
        copy(&saved, &data);
        damage(node);
        has(&refusal(node), "\"bindery recover\" keeps what is left");
        let output = run(node, RECOVER);
        succeeds(&output, "new cluster");
        assert!(!text(&output).contains("lost"), "{}", text(&output));
        serves(&mut cluster, IN_STORE + IN_LOG);
    }
}

#[test]
fn damage_after_the_checkpoint_takes_consent_and_keeps_the_writes_before_it() {
    let mut cluster = survivor();
    let node = &mut cluster.nodes[0];
    let offset = fs::read(segment(node)).unwrap().windows(9).position(|text| text == b"uid=late2").unwrap();
    fs::File::options().write(true).open(segment(node)).unwrap().write_all_at(b"damage", offset as u64).unwrap();
    let refused = run(node, RECOVER);
    fails(&refused, "recover another node, or restore a backup");
    has(&text(&refused), "add --accept-loss");
    succeeds(&run(node, &[RECOVER, &["--accept-loss"]].concat()), "has a damaged log, so the writes after log index");
    serves(&mut cluster, IN_STORE + 2);
}

#[test]
fn the_only_node_outlives_a_lost_log() {
    let mut cluster = survivor();
    let node = &mut cluster.nodes[0];
    fs::remove_dir_all(node.data().join("raft/log")).unwrap();
    let advice = format!("move {} out of the data directory", node.data().join("raft").display());
    for (said, advice) in
        [(refusal(node), "\"bindery recover\" keeps what is left"), (text(&run(node, RECOVER)), &advice)]
    {
        has(&said, "the log of this node is lost");
        has(&said, advice);
        assert!(!said.contains("empty"), "{said}");
    }
    fs::rename(node.data().join("raft"), node.directory.join("damaged")).unwrap();
    // Going on would lose writes, so that takes a command. A refusal leaves a blank identity.
    (0..2).for_each(|_| has(&refusal(node), "identity and log are missing"));
    succeeds(&run(node, RECOVER), "any writes after log index");
    serves(&mut cluster, IN_STORE);
}

#[test]
fn the_last_of_two_nodes_outlives_a_lost_log() {
    let mut cluster = loaded(ClusterOptions { nodes: 2, ..small() }, &people(IN_STORE));
    cluster.equal_dumps();
    cluster.nodes[0].stop();
    cluster.nodes[1].kill();
    let node = &mut cluster.nodes[0];
    damage_log(node);
    has(&refusal(node), &format!("if the other nodes are intact, empty {} and", node.data().display()));
    fs::remove_dir_all(node.data().join("raft/log")).unwrap();
    fails(&run(node, RECOVER), "recover another node");
    // The other files in the folder do not make the node a member.
    fs::remove_dir_all(node.data().join("raft/log")).unwrap();
    fs::remove_file(node.data().join("raft/identity")).unwrap();
    has(&refusal(node), "may be from another cluster");
    succeeds(&run(node, RECOVER), "any writes after log index");
    serves(&mut cluster, IN_STORE);
}

#[test]
fn a_damaged_page_is_harmless_or_named_as_the_cause() {
    let mut cluster = survivor();
    let (data, saved) = (cluster.nodes[0].data(), cluster.path().join("saved"));
    fs::rename(&data, &saved).unwrap();
    let intact = fs::read(saved.join("store/store")).unwrap();
    let used = intact.chunks(PAGE_BYTES).enumerate().filter(|(_, page)| page.iter().any(|byte| *byte != 0));
    let mut refusals = 0;
    for (page, _) in used.step_by(scaled(4, 1)) {
        copy(&saved, &data);
        let mut bytes = intact.clone();
        bytes[page * PAGE_BYTES + 40] ^= 1;
        fs::write(data.join("store/store"), bytes).unwrap();
        let output = run(&cluster.nodes[0], RECOVER);
        if output.status.success() {
            serves(&mut cluster, IN_STORE + IN_LOG);
        } else {
            fails(&output, "recover another node, or restore a backup");
            has(&text(&output), "block ");
            refusals += 1;
        }
        cluster.nodes[0].wipe();
    }
    assert!(refusals > 0);
}

#[test]
fn the_only_node_rebuilds_a_damaged_store_from_a_complete_log() {
    let mut cluster = ProcessCluster::start(small());
    let node = &mut cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    client.add(SUFFIX, &[("objectClass", &["domain"]), ("dc", &["example"])]).unwrap().ok();
    client.add_person(SUFFIX, "kept").unwrap().ok();
    node.stop();
    let store = node.data().join("store");
    fs::File::options().write(true).open(store.join("store")).unwrap().write_all_at(&[1; 16 * PAGE_BYTES], 0).unwrap();
    has(&refusal(node), "move \"store\" out of the data directory");
    fs::rename(store, node.directory.join("damaged")).unwrap();
    serves(&mut cluster, 1);
}

/// The stranger's store is further along, so the node would take its own log for outdated.
#[test]
fn the_store_of_another_cluster_is_refused_and_costs_no_write() {
    let (mut cluster, mut other) = (survivor(), survivor());
    serves(&mut other, IN_STORE + IN_LOG);
    other.nodes[0].start();
    other.wait_ready(patience());
    other.nodes[0].stop();
    let node = &mut cluster.nodes[0];
    let (store, own) = (node.data().join("store"), node.directory.join("own"));
    fs::rename(&store, &own).unwrap();
    copy(&other.nodes[0].data().join("store"), &store);
    has(&refusal(node), "\"store\" is from cluster");
    fails(&run(node, RECOVER), "\"store\" is from cluster");
    fails(&node.admin(&["check"]), "\"store\" is from cluster");
    replace_contents(&store, &own);
    serves(&mut cluster, IN_STORE + IN_LOG);
}

#[test]
fn a_recovery_does_not_accept_the_old_store_back() {
    let mut cluster = survivor();
    let node = &mut cluster.nodes[0];
    succeeds(&run(node, RECOVER), "new cluster");
    let (store, new) = (node.data().join("store"), node.directory.join("new"));
    copy(&store, &new);
    replace_contents(&store, &node.data().join("before-recovery/store"));
    has(&refusal(node), "\"store\" is from cluster");
    // Copying over the old files must be enough.
    copy(&new.join("."), &store);
    serves(&mut cluster, IN_STORE + IN_LOG);
}

#[test]
fn a_missing_damaged_or_stale_label_of_the_store_is_written_anew() {
    let mut cluster = ProcessCluster::start(small());
    cluster.nodes[0].stop();
    let store = cluster.nodes[0].data().join("store");
    let (label, own) = (store.join("cluster"), fs::read(store.join("cluster")).unwrap());
    for script in ["rm cluster", "truncate -s 9 cluster", "rm store; printf %032d 7 >cluster"] {
        assert!(Command::new("sh").args(["-ec", script]).current_dir(&store).status().unwrap().success());
        cluster.nodes[0].start();
        cluster.wait_ready(patience());
        wait_until(script, || fs::read(&label).is_ok_and(|label| label == own));
        cluster.nodes[0].stop();
    }
}

#[test]
fn a_wrong_path_is_left_as_it_was() {
    let cluster = ProcessCluster::prepare(small());
    fails(&run(&cluster.nodes[0], RECOVER), "nothing to recover");
    assert!(!cluster.nodes[0].data().exists());
}

fn replace_contents(folder: &Path, from: &Path) {
    assert!(Command::new("find").arg(folder).args(["-mindepth", "1", "-delete"]).status().unwrap().success());
    copy(&from.join("."), folder);
}

#[test]
fn a_store_on_its_own_disk_is_recovered_through_a_copy() {
    let mut cluster = survivor();
    let (data, aside) = (cluster.nodes[0].data(), cluster.path().join("aside"));
    copy(&data, &aside);
    let _disk = match SmallDisk::mount(data.join("store"), 128) {
        Ok(disk) => disk,
        Err(why) => return skip(why),
    };
    replace_contents(&data.join("store"), &aside.join("store"));
    fails(&run(&cluster.nodes[0], RECOVER), "is a mount point");
    serves(&mut cluster, IN_STORE + IN_LOG);

    fs::remove_dir_all(&aside).unwrap();
    copy(&data, &aside);
    succeeds(&run(&cluster.nodes[0], &[RECOVER, &["--data", aside.to_str().unwrap()]].concat()), "new cluster");
    ["raft", "store"].iter().for_each(|part| replace_contents(&data.join(part), &aside.join(part)));
    serves(&mut cluster, IN_STORE + IN_LOG + 1);
}

#[test]
fn a_restore_uses_the_disks_of_the_log_and_the_store() {
    let (mut cluster, backup) = emptied();
    let node = &cluster.nodes[0];
    let (link, target, store) = (node.data().join("raft"), node.directory.join("fast"), node.data().join("store"));
    // Without the right to mount, this is a plain folder.
    fs::create_dir(&store).unwrap();
    let _disk = SmallDisk::mount(store.clone(), 128);
    std::os::unix::fs::symlink(&target, &link).unwrap();
    fails(&run(node, &["restore", &backup]), "is its disk mounted?");
    fs::create_dir_all(target.join("lost+found")).unwrap();

    let (bytes, cut) = (fs::read(&backup).unwrap(), format!("{backup}.cut"));
    fs::write(&cut, &bytes[..bytes.len() - 1]).unwrap();
    fails(&run(node, &["restore", &cut]), "nothing was changed");
    succeeds(&run(node, &["restore", &backup]), "restored log index");
    assert!(target.join("identity").exists() && target.join("lost+found").exists());
    fails(&run(node, &["restore", &backup]), "never overwrites data");
    serves(&mut cluster, IN_STORE);
}

fn chown(path: &Path) -> Output {
    Command::new("chown").args(["-R", NOBODY]).arg(path).output().unwrap()
}

#[test]
fn a_node_says_how_to_take_back_files_from_root() {
    if !rustix::process::geteuid().is_root() {
        return skip("it needs root");
    }
    let mut cluster = survivor();
    fs::set_permissions(cluster.path(), fs::Permissions::from_mode(0o755)).unwrap();
    assert!(chown(cluster.path()).status.success());
    // That user may be unable to reach the binary where it was built.
    let program = cluster.path().join("bindery");
    fs::hard_link(binary(), &program).or_else(|_| fs::copy(binary(), &program).map(drop)).unwrap();
    let node = &mut cluster.nodes[0];
    succeeds(&run(node, RECOVER), "new cluster");
    node.program = program;
    let start = |node: &mut Node| {
        let mut command = Command::new("setpriv");
        command.args(["--reuid", NOBODY]);
        node.start_behind(command);
    };
    start(node);
    eventually(node, Node::has_exited);
    node.kill();
    has(&node.output(), &format!("chown -R {NOBODY} {}", node.data().display()));
    assert!(chown(&node.data()).status.success());
    start(node);
    cluster.wait_ready(patience());
}
