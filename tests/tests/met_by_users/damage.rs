//! Detection and repair of corrupt pages.

use std::net::TcpStream;
use std::os::unix::fs::FileExt;

use bindery_tests::client::Client;
use bindery_tests::disk::SmallDisk;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, signal, stop_equal};
use bindery_tests::skip;
use bindery_wire::request::ChangeOperation::Replace;
use rustix::process::Signal;

use crate::support::*;

const PEOPLE: usize = 600;
const MARKER: &str = "Marker-Of-The-Rotten-Page";
/// A node cannot open its store without the schema.
const IN_THE_SCHEMA: &str = "NAME 'telephoneNumber'";
const NO_SPACE: &str = "no space for the copy";

/// Flips a bit in every occurrence of `text` in the store of a stopped node.
fn flip_bits(node: &Node, text: &str) {
    let path = node.data().join("store/store");
    let (bytes, store) = (std::fs::read(&path).unwrap(), std::fs::File::options().write(true).open(&path).unwrap());
    let places: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())).collect();
    assert!(!places.is_empty());
    places.into_iter().for_each(|at| store.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap());
    store.sync_all().unwrap();
}

/// Starts a cluster, stops its last node, and damages `text` in that node's store.
fn stopped_with_damage(options: ClusterOptions, text: &str) -> ProcessCluster {
    let ldif = people(PEOPLE).replace("sn: u300\n", &format!("sn: u300\ndescription: {MARKER}\n"));
    let mut cluster = loaded(options, &ldif);
    cluster.equal_dumps();
    let node = cluster.nodes.last_mut().unwrap();
    node.stop();
    flip_bits(node, text);
    cluster
}

/// Like [`stopped_with_damage`], but starts the node again.
fn damaged(options: ClusterOptions, text: &str) -> ProcessCluster {
    let mut cluster = stopped_with_damage(options, text);
    let node = cluster.nodes.last_mut().unwrap();
    node.start();
    eventually(node, |node| answers(node, "/ready?write", 200, ""));
    cluster
}

/// Moves the store of a stopped node to a disk of its own, if this user may mount one.
fn move_store(node: &Node) -> Option<SmallDisk> {
    let (folder, aside) = (node.data().join("store"), node.directory.join("aside"));
    std::fs::rename(&folder, &aside).unwrap();
    let disk = SmallDisk::mount(folder.clone(), 64).inspect_err(|why| skip(why)).ok()?;
    for file in std::fs::read_dir(aside).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), folder.join(file.file_name())).unwrap();
    }
    Some(disk)
}

#[track_caller]
fn is_repaired(mut cluster: ProcessCluster, people: usize) {
    let node: &Node = &cluster.nodes[2];
    eventually(node, |node| node.output().contains("the directory has been fetched"));
    eventually(node, |node| found(node, "(uid=*)") == Some(people) && answers(node, "/ready", 200, ""));
    has(&node.output(), "damaged");
    node.admin_ok(&["verify"]);
    stop_equal(&mut cluster.nodes);
}

#[test]
fn u84_verify_reads_the_pages_of_every_node() {
    let cluster = damaged(ClusterOptions::default(), MARKER);
    fails(&cluster.nodes[0].admin(&["verify"]), "node3: a page is damaged");
    cluster.nodes[0].admin_ok(&["verify", "--repair"]);
    is_repaired(cluster, PEOPLE);
}

#[test]
fn u84_pages_that_nobody_reads_are_verified_in_the_background() {
    is_repaired(damaged(ClusterOptions::default(), MARKER), PEOPLE);
}

#[test]
fn u87_a_write_to_a_damaged_page_succeeds_even_on_the_leader() {
    let cluster = damaged(with_tls(), MARKER);
    cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node3"]);
    Client::admin(cluster.nodes[0].ldap).unwrap().delete(&dn("u300")).unwrap().ok();
    is_repaired(cluster, PEOPLE - 1);
}

#[test]
fn u87_a_store_that_is_too_damaged_to_open_is_replaced() {
    is_repaired(damaged(ClusterOptions::default(), IN_THE_SCHEMA), PEOPLE);
}

#[test]
fn a_store_on_its_own_disk_is_replaced_there() {
    let mut cluster = stopped_with_damage(ClusterOptions::default(), IN_THE_SCHEMA);
    let Some(_disk) = move_store(&cluster.nodes[2]) else { return };
    cluster.nodes[2].start();
    is_repaired(cluster, PEOPLE);
}

#[test]
fn a_repair_that_does_not_fit_on_the_disk_pauses_until_there_is_space() {
    let mut cluster = stopped_with_damage(ClusterOptions::default(), MARKER);
    let node = &mut cluster.nodes[2];
    let Some(disk) = move_store(node) else { return };
    node.start();
    eventually(node, |node| answers(node, "/ready?write", 200, ""));
    disk.fill();
    assert_eq!(found(node, "(uid=u300)"), None);
    eventually(node, |node| node.output().contains(NO_SPACE));
    assert!(!node.output().contains("restore a backup"), "{}", node.output());
    disk.free();
    is_repaired(cluster, PEOPLE);
}

#[test]
fn a_snapshot_that_does_not_fit_on_the_disk_is_refused_for_a_while() {
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let mut cluster = loaded(ClusterOptions { extra, ..ClusterOptions::default() }, &people(PEOPLE));
    cluster.nodes[0].admin_ok(&["config", "set", "history.mib", "1"]);
    cluster.equal_dumps();
    let applied = status_field(&cluster.nodes[2], "applied");
    cluster.nodes[2].stop();
    let Some(disk) = move_store(&cluster.nodes[2]) else { return };
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let large = "x".repeat(1 << 20);
    wait_until("the log is purged", || {
        client.modify(&dn("u1"), &[(Replace, "userPKCS12", &[&large])]).unwrap().ok();
        cluster.nodes[..2].iter().all(|node| status_field(node, "purged") > applied + 5)
    });
    disk.fill();
    let node = &mut cluster.nodes[2];
    node.start();
    eventually(node, |node| node.output().contains(NO_SPACE) && node.output().contains("no space for the last"));
    disk.free();
    eventually(node, |node| node.output().contains("snapshot received"));
    cluster.equal_dumps();
    stop_equal(&mut cluster.nodes);
}

#[test]
fn a_former_leader_whose_store_is_replaced_discards_its_uncommitted_entries() {
    let mut cluster = loaded(ClusterOptions::default(), &people(PEOPLE));
    cluster.equal_dumps();
    cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node3"]);
    let [others @ .., leader] = &mut cluster.nodes[..] else { unreachable!() };
    let clients: Vec<Client> = (0..20).map(|_| Client::admin(leader.ldap).unwrap()).collect();
    // A node's first write opens its session, and all others would wait for that entry.
    Client::admin(leader.ldap).unwrap().delete(&dn("u301")).unwrap().ok();
    // Paused followers keep their connections open, so the leader still appends these deletions.
    others.iter().for_each(|node| signal(node.pid(), Signal::STOP));
    std::thread::scope(|scope| {
        for (number, mut client) in (1..).zip(clients) {
            scope.spawn(move || assert_ne!(client.delete(&dn(&format!("u{number}"))).unwrap().code, 0));
        }
    });
    others.iter_mut().for_each(Node::kill);
    leader.stop();
    flip_bits(leader, IN_THE_SCHEMA);
    leader.start();
    eventually(leader, |node| node.output().contains("one of these nodes must run"));
    assert!(TcpStream::connect(leader.ldap).is_err(), "a client would wait instead of trying another node");
    leader.kill();
    others.iter_mut().for_each(Node::start);
    eventually(&others[0], |node| answers(node, "/ready?write", 200, ""));
    Client::admin(others[0].ldap).unwrap().delete(&dn("u300")).unwrap().ok();
    leader.start();
    eventually(leader, |node| node.output().contains("discarding the end of the log"));
    is_repaired(cluster, PEOPLE - 2);
}

#[test]
fn u87_damage_is_reported_until_another_node_can_repair_it() {
    let mut cluster = damaged(ClusterOptions::default(), MARKER);
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    let node = &cluster.nodes[2];
    assert_eq!(found(node, "(uid=u300)"), None);
    assert!(answers(node, "/ready", 503, "is damaged"));
    for command in ["status", "healthcheck", "verify"] {
        has(&text(&node.admin(&[command])), "is damaged");
    }
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    is_repaired(cluster, PEOPLE);
}

#[test]
fn u87_a_single_node_reports_the_remedy_and_serves_its_intact_pages() {
    let mut cluster = damaged(single(), MARKER);
    let node = &mut cluster.nodes[0];
    let mut admin = Client::admin(node.ldap).unwrap();
    admin.set_timeout(std::time::Duration::from_secs(1));
    assert!(!admin.delete(&dn("u300")).is_ok_and(|deleted| deleted.code == 0));
    let health = node.admin(&["healthcheck"]);
    assert_eq!(health.status.code(), Some(2));
    has(&text(&health), "restore a backup");
    assert_eq!(found(node, "(uid=u1)"), Some(1));
}

#[test]
fn a_node_stops_cleanly_while_a_write_waits_for_a_repair() {
    let mut cluster = damaged(single(), MARKER);
    let node = &mut cluster.nodes[0];
    let mut admin = Client::admin(node.ldap).unwrap();
    admin.set_timeout(std::time::Duration::from_secs(1));
    assert!(!admin.delete(&dn("u300")).is_ok_and(|deleted| deleted.code == 0));
    assert!(node.stop().success() && !node.output().contains("fatal error"), "{}", node.output());
    // Only the log has the deletion.
    flip_bits(node, &format!("{}{}", char::from(MARKER.as_bytes()[0] ^ 1), &MARKER[1..]));
    node.start();
    eventually(node, |node| found(node, "(uid=*)") == Some(PEOPLE - 1));
}

#[test]
fn one_node_rebuilds_its_store_from_the_log_and_repairs_the_others() {
    let mut cluster = ProcessCluster::three();
    let mut admin = Client::admin(cluster.nodes[0].ldap).unwrap();
    admin.add_suffix().unwrap().ok();
    (0..PEOPLE).for_each(|n| drop(admin.add_person(SUFFIX, &format!("u{n}")).unwrap().ok()));
    admin.modify(&dn("u300"), &[(Replace, "description", &[MARKER])]).unwrap().ok();
    (0..PEOPLE).for_each(|n| drop(admin.modify(&dn("u1"), &[(Replace, "sn", &[&n.to_string()])]).unwrap().ok()));
    let before = cluster.equal_dumps();
    for node in &mut cluster.nodes {
        node.stop();
        flip_bits(node, MARKER);
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    for node in &cluster.nodes {
        eventually(node, |node| found(node, "(uid=u300)").is_none() && answers(node, "/ready", 503, "is damaged"));
    }
    let first = &mut cluster.nodes[0];
    first.stop();
    std::fs::rename(first.data().join("store"), first.directory.join("damaged")).unwrap();
    first.start();
    cluster.nodes.iter().for_each(|node| eventually(node, |node| answers(node, "/ready?write", 200, "")));
    assert_eq!(cluster.equal_dumps(), before);
}
