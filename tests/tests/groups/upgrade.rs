//! A directory of the first release gains groups while it serves clients.
//!
//! With `BINDERY_RELEASED`, a running cluster is upgraded node by node. The other test restores
//! `released.backup.gz`, which this command writes again:
//!
//! ```sh
//! BINDERY_RELEASED=$(tests/tools/released) \
//!     cargo test --workspace --test groups -- --ignored write_the_released_backup
//! ```

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{Node, ProcessCluster, SUFFIX, binary, stop_equal};
use bindery_tests::skip;
use bindery_tests::support::{bindery, fails, has, text, wait_until};
use bindery_wire::control::sync::{EntryState, SyncMode};
use bindery_wire::oid::control::NO_OP;
use bindery_wire::request::ChangeOperation::{Add, Delete};

use crate::driver::{Driver, insist, send, with_stale_member_of};
use crate::follower::{Event, Follower};
use crate::model::{Change, Model, WITNESS, entries_of, entry};
use crate::support::{self, admin, await_voters, join_others, json, released, restore, with_file};

const BACKUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/groups/released.backup.gz");
const BACKUP_PEOPLE: usize = 200;

fn model(people: usize) -> Model {
    Model::new(1, people, 6)
}

fn gzip(flags: &str, from: &Path, to: &Path) {
    assert!(Command::new("gzip").arg(flags).arg(from).stdout(File::create(to).unwrap()).status().unwrap().success());
}

fn stale_entries(node: &Node) -> usize {
    let stale = search(SUFFIX, &format!("(memberOf=cn=stale,{SUFFIX})")).attributes(&["1.1"]);
    admin(node).search(&stale).unwrap().ok().entries.len()
}

fn has_indexes(node: &Node, names: &[&str]) -> bool {
    let list = json(node, &["index", "list"]);
    names
        .iter()
        .all(|name| list.as_array().unwrap().iter().any(|own| own["attribute"] == *name && own["ready"] == true))
}

fn released_cluster(program: &Path, nodes: usize, people: usize) -> ProcessCluster {
    let mut cluster = support::start(program, support::nodes(nodes));
    await_voters(&mut cluster);
    let node = &cluster.nodes[0];
    with_file(node, &["load"], &with_stale_member_of(&model(people).entries));
    node.admin_ok(&["index", "drop", "member"]);
    assert_eq!(stale_entries(node), people);
    assert!(!has_indexes(node, &["member"]));
    cluster
}

/// Changes a group and reads `memberOf` on the first node while `work` runs.
fn with_clients(driver: &mut Driver, work: impl FnOnce(&mut ProcessCluster) + Send) {
    let (dn, group) = (format!("uid=u0,{}", driver.model.large), format!("cn=g0,{SUFFIX}"));
    let (address, all) = (driver.cluster.nodes[0].ldap, driver.model.expected()[&dn]["memberOf"].clone());
    let mut client = Client::admin(address).ok();
    std::thread::scope(|scope| {
        let work = scope.spawn(|| work(&mut driver.cluster));
        loop {
            for operation in [Delete, Add] {
                insist(&mut client, address, &Change::Modify(group.clone(), operation, "member", dn.clone()));
                let found = client.as_mut().unwrap().search(&search(&dn, "(uid=u0)").attributes(&["memberOf"]));
                let expected = all.iter().filter(|own| operation == Add || **own != group).cloned().collect();
                assert_eq!(entries_of(&found.unwrap().ok().entries)[&dn]["memberOf"], expected);
            }
            if work.is_finished() {
                break;
            }
        }
    });
}

/// Makes each version hand over to the other, vote for it and follow it.
fn pass_leadership_around(cluster: &ProcessCluster) {
    for at in [0, 1, 2, 0, 2, 1, 0] {
        cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", &cluster.nodes[at].name]);
        wait_until("leadership has moved", || cluster.leader() == at);
        replicate_a_photo(cluster);
    }
}

/// A large entry takes another path to the followers. A node answers a write only after it has
/// applied all earlier ones.
fn replicate_a_photo(cluster: &ProcessCluster) {
    let (dn, photo) = (format!("uid=photo,{SUFFIX}"), "x".repeat(5_000_000));
    let mut leader = admin(&cluster.nodes[cluster.leader()]);
    leader.add_person(SUFFIX, "photo").unwrap().ok();
    leader.modify(&dn, &[(Add, "jpegPhoto", &[&photo])]).unwrap().ok();
    for node in &cluster.nodes {
        let mut client = admin(node);
        client.modify(&dn, &[(Add, "description", &[&node.name])]).unwrap().ok();
        assert!(client.search(&search(&dn, "(uid=*)")).unwrap().ok().entries[0].values("jpegPhoto") == [&*photo]);
    }
    leader.delete(&dn).unwrap().ok();
}

fn await_indexes(cluster: &ProcessCluster) {
    wait_until("the index is built", || cluster.nodes.iter().all(|node| has_indexes(node, &["member"])));
}

fn check_before_and_after_the_raise(mut driver: Driver) {
    driver.check();
    let (node, all) = (&driver.cluster.nodes[1], search(SUFFIX, "(objectClass=*)").attributes(&["1.1"]));
    assert_eq!(stale_entries(node), 0);
    assert_eq!(json(node, &["feature", "show"])["level"], 1);
    let mut follower = Follower::new(admin(node));
    let id = follower.sync(&all, SyncMode::RefreshOnly);
    follower.expect(id, [Event::Done(12)]);

    // A no-op that a node ignored would be a real change, so it is refused even if not critical.
    let no_op = || admin(node).asking(NO_OP).delete(WITNESS).unwrap().code;
    let shown = || node.admin_ok(&["schema", "show", "pwdUseCheckModule"]);
    assert!(no_op() == 12 && shown().contains("4754.1.99.2"), "{}", shown());

    node.admin_ok(&["feature", "raise"]);
    assert!(no_op() == 16654 && shown().contains("4754.1.99.3"), "{}", shown());
    let id = follower.sync(&all, SyncMode::RefreshOnly);
    assert_eq!(follower.refresh(id), (driver.model.entries.len(), Event::PresentPhaseDone));
    driver.change(&Change::Delete(WITNESS.into()));
    let id = follower.sync(&all, SyncMode::RefreshOnly);
    follower.expect(id, [Event::Sync(EntryState::Delete, WITNESS.into()), Event::DeletePhaseDone]);
    driver.change(&Change::Rename(driver.model.large.clone(), format!("o=renamed,{SUFFIX}")));
    // This waits until the references to the subtree are updated.
    driver.change(&Change::Delete(format!("uid=u1,{}", driver.model.large)));
    driver.random_changes(60);
    driver.check();

    let more = [("objectClass", "collectiveAttributeSubentry"), ("subtreeSpecification", "{}"), ("c-l", "Lisbon")];
    let (dn, attributes) = entry(&format!("cn=location,{SUFFIX}"), "subentry", &more);
    send(&mut follower.client, &Change::Add(dn, attributes)).unwrap().ok();
    let found = follower.client.search(&search(&driver.model.large, "(l=Lisbon)").base_only()).unwrap().ok();
    assert_eq!(found.entries[0].values("c-l"), ["Lisbon"]);
    driver.cluster.equal_dumps();
    stop_equal(&mut driver.cluster.nodes);
}

#[test]
fn a_backup_of_the_first_release_gains_groups() {
    let backup = tempfile::NamedTempFile::new().unwrap();
    gzip("-dc", Path::new(BACKUP), backup.path());
    let mut driver = Driver { cluster: restore(backup.path()), model: model(BACKUP_PEOPLE) };
    with_clients(&mut driver, |cluster| {
        join_others(cluster);
        await_indexes(cluster);
    });
    check_before_and_after_the_raise(driver);
}

#[test]
fn a_cluster_of_the_first_release_gains_groups_node_by_node() {
    let Some(program) = released() else { return skip("this test needs BINDERY_RELEASED") };
    let people = scaled(1500, 50_000);
    let mut driver = Driver { cluster: released_cluster(&program, 3, people), model: model(people) };
    let upgrade = |cluster: &mut ProcessCluster, at: usize| {
        let node = &mut cluster.nodes[at];
        assert!(node.stop().success());
        node.program = binary().to_owned();
        node.start();
        await_voters(cluster);
    };
    upgrade(&mut driver.cluster, 0);
    with_clients(&mut driver, |cluster| {
        pass_leadership_around(cluster);
        upgrade(cluster, 1);
        pass_leadership_around(cluster);
        // Both versions must have written the same records.
        cluster.nodes[0].admin_ok(&["verify"]);
        upgrade(cluster, 2);
        await_indexes(cluster);
    });
    check_before_and_after_the_raise(driver);
}

/// Such a node takes the log, but cannot open the bulk load that the log refers to.
#[test]
fn a_node_of_the_first_release_gets_no_vote_after_the_raise() {
    let Some(program) = released() else { return skip("this test needs BINDERY_RELEASED") };
    let mut cluster = released_cluster(&program, 3, BACKUP_PEOPLE);
    let mut mirror = bindery(&["load", "--mirror", "/dev/null", "--data"]);
    fails(&mirror.arg(cluster.nodes[0].data()).output().unwrap(), "too old for --mirror");
    for node in &mut cluster.nodes {
        node.stop();
        node.program = binary().to_owned();
        node.start();
    }
    await_voters(&mut cluster);
    cluster.nodes[0].admin_ok(&["feature", "raise"]);
    let old = &mut cluster.nodes[2];
    old.kill();
    old.wipe();
    old.program = program;
    old.start();
    let (first, address) = (&cluster.nodes[0], cluster.nodes[2].grpc.to_string());
    let votes = || json(first, &["member", "list"])[2]["voter"] == true;
    wait_until("the node rejoins", || !votes());
    // A promotion takes under a second.
    std::thread::sleep(Duration::from_secs(3));
    assert!(!votes());
    has(&text(&first.admin(&["status"])), "too high for the version of node3");
    fails(&first.admin(&["member", "replace", "node1", "node3", &address]), "too old for feature level");
    cluster.nodes[2].kill();
    cluster.nodes[2].program = binary().to_owned();
    cluster.nodes[2].start();
    await_voters(&mut cluster);
    cluster.equal_dumps();
}

#[test]
#[ignore = "writes a file in the repository"]
fn write_the_released_backup() {
    let cluster = released_cluster(&released().expect("set BINDERY_RELEASED"), 1, BACKUP_PEOPLE);
    let backup = cluster.path().join("backup");
    cluster.nodes[0].admin_ok(&["backup", backup.to_str().unwrap()]);
    gzip("-9nc", &backup, Path::new(BACKUP));
}
