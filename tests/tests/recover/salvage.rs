//! The only copy of the data is damaged or deleted.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Output};

use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{copy, dn, eventually, fails, file, has, loaded, patience, people, succeeds, text};
use bindery_wire::request::ChangeOperation::Replace;

use crate::{IN_LOG, IN_STORE, run, serves, small, survivor};

const PEOPLE: usize = 600;
const PAGE_BYTES: usize = 4096;

/// Returns the command's output and the exported records.
fn salvage(node: &Node, more: &[&str]) -> (Output, BTreeSet<String>) {
    let out = node.directory.join("salvaged.ldif");
    let _ = fs::remove_file(&out);
    let output = run(node, &[&["salvage", "-o", out.to_str().unwrap()], more].concat());
    (output, records(&fs::read_to_string(out).unwrap_or_default()))
}

/// Sorts the lines of each record, because values that are stored apart come last in an export.
fn records(ldif: &str) -> BTreeSet<String> {
    let sorted = |record: &str| {
        let mut lines: Vec<_> = record.lines().collect();
        lines[1..].sort_unstable();
        lines.join("\n")
    };
    ldif.replace("\n ", "").split("\n\n").filter(|record| !record.trim().is_empty()).map(sorted).collect()
}

fn name(record: &str) -> &str {
    record.lines().next().unwrap().strip_prefix("dn: ").unwrap()
}

fn named<'a>(report: &'a str, label: &str) -> Vec<&'a str> {
    report.lines().filter_map(|line| line.strip_prefix(label)).filter(|rest| rest.contains('=')).collect()
}

/// Flips a bit in each occurrence of `text` in the store.
fn damage(node: &Node, text: &str) {
    let path = node.data().join("store/store");
    let mut bytes = fs::read(&path).unwrap();
    let places: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())).collect();
    assert!(!places.is_empty(), "{text} is not in the store");
    places.into_iter().for_each(|at| bytes[at] ^= 1);
    fs::write(path, bytes).unwrap();
}

/// Returns a stopped node, with a photo and a gap in its ids, and a dump of it.
fn stopped() -> (ProcessCluster, BTreeSet<String>) {
    let mut cluster = loaded(small(), &people(PEOPLE));
    let node = &mut cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    client.modify(&dn("u300"), &[(Replace, "jpegPhoto", &[&"portrait".repeat(2000)])]).unwrap().ok();
    client.modify(SUFFIX, &[(Replace, "description", &["The Top"])]).unwrap().ok();
    client.delete(&dn("u1")).unwrap().ok();
    let all = records(&node.admin_ok(&["dump"]));
    node.stop();
    (cluster, all)
}

#[test]
fn an_intact_store_is_exported_with_the_writes_in_its_log() {
    let cluster = survivor();
    let before = cluster.path().join("before");
    copy(&cluster.nodes[0].data(), &before);
    let (output, exported) = salvage(&cluster.nodes[0], &[]);
    succeeds(&output, "0 incomplete, 0 lost");
    assert_eq!(exported.len(), 1 + IN_STORE + IN_LOG);
    let mut diff = Command::new("diff");
    succeeds(&diff.args(["-r", "-x", "admin.sock"]).arg(before).arg(cluster.nodes[0].data()).output().unwrap(), "");
}

#[test]
fn whichever_page_is_damaged_each_entry_is_exported_or_reported() {
    let (cluster, all) = stopped();
    let (node, path) = (&cluster.nodes[0], cluster.nodes[0].data().join("store/store"));
    let intact = fs::read(&path).unwrap();
    let used = intact.chunks(PAGE_BYTES).enumerate().filter(|(_, page)| page.iter().any(|byte| *byte != 0));
    let (mut harmless, mut harmful) = (0, 0);
    for (page, _) in used.step_by(scaled(5, 1)) {
        let mut bytes = intact.clone();
        bytes[page * PAGE_BYTES + 40] ^= 1;
        fs::write(&path, bytes).unwrap();
        let (output, exported) = salvage(node, &[]);
        let report = text(&output);
        assert_eq!(output.status.success(), exported == all, "page {page}: {report}");
        // A damaged meta block looks like a checkpoint that a crash has torn.
        assert!(exported == all || page < 2 || !node.admin(&["check"]).status.success(), "page {page}: {report}");
        if report.contains("no entry can be read") || report.contains("any writes after") {
            continue;
        }
        let incomplete = named(&report, "incomplete: ").into_iter().map(|line| line.split(' ').next().unwrap());
        let reported: BTreeSet<_> = incomplete.chain(named(&report, "lost: ")).collect();
        let missing: BTreeSet<_> = all.difference(&exported).map(|record| name(record)).collect();
        assert_eq!(reported, missing, "page {page}: {report}");
        *(if missing.is_empty() { &mut harmless } else { &mut harmful }) += 1;
    }
    assert!(harmless > 0 && harmful > 0, "{harmless} harmless and {harmful} harmful pages");
}

#[test]
fn a_damaged_photo_or_parent_does_not_cost_the_entry() {
    let (cluster, all) = stopped();
    ["portrait", "The Top"].iter().for_each(|text| damage(&cluster.nodes[0], text));
    let (output, exported) = salvage(&cluster.nodes[0], &[]);
    fails(&output, &format!("incomplete: {} lacks jpegPhoto", dn("u300")));
    let report = text(&output);
    let lost = named(&report, "lost: ");
    assert!(lost.contains(&SUFFIX) && lost.len() < PEOPLE / 4, "{report}");
    assert_eq!(exported.len() + lost.len(), all.len());
}

/// The steps are those in docs/recovery.md.
#[test]
fn a_node_that_cannot_start_loses_only_what_its_backup_and_its_intact_pages_both_lack() {
    let ldif = people(PEOPLE).replace("sn: u500\n", "sn: u500\nroomNumber: Doomed\n");
    let mut cluster = loaded(small(), &ldif);
    let node = &mut cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    let note = |node: &Node, uid, text| {
        Client::admin(node.ldap).unwrap().modify(&dn(uid), &[(Replace, "description", &[text])]).unwrap().ok();
    };
    note(node, "u0", "newer");
    client.delete(&dn("u1")).unwrap().ok();
    client.modify_dn(&dn("u2"), "uid=renamed", true, None).unwrap().ok();
    node.admin_ok(&["account", "lock", &dn("u3")]);
    node.stop();
    node.start();
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    note(node, "u200", "newer");
    let expected = records(&node.admin_ok(&["dump"]));
    note(node, "u500", "too late");
    node.kill();
    damage(node, "Doomed");
    node.start();
    eventually(node, |node| node.output().contains("see \"bindery salvage\""));
    node.kill();
    let (output, exported) = salvage(node, &["--backup", &backup]);
    fails(&output, "any writes after log index");
    has(&text(&output), &format!("from the backup: {}\n", dn("u500")));
    assert!(exported == expected, "{:?}", exported.symmetric_difference(&expected).next());
    node.wipe();
    succeeds(&run(node, &["restore", &backup]), "");
    node.start();
    cluster.wait_ready(patience());
    let node = &cluster.nodes[0];
    node.admin_ok(&["load", "--mirror", node.directory.join("salvaged.ldif").to_str().unwrap()]);
    let restored = records(&node.admin_ok(&["dump"]));
    assert!(restored == expected, "{:?}", restored.symmetric_difference(&expected).collect::<Vec<_>>());
}

#[test]
fn what_only_the_backup_could_restore_is_named_if_it_has_changed() {
    let mut cluster = loaded(small(), &people(1));
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["certs", "revoke", "earlier"]);
    node.admin_ok(&["certs", "revoke", "pardoned"]);
    node.admin_ok(&["backup", &backup]);
    node.admin_ok(&["certs", "revoke", "later"]);
    node.admin_ok(&["certs", "revoke", "--undo", "pardoned"]);
    node.admin_ok(&["suffix", "add", "o=second"]);
    node.admin_ok(&["config", "set", "access.preset", "anonymous-read"]);
    Client::admin(node.ldap).unwrap().modify(ADMIN_DN, &[(Replace, "userPassword", &["another"])]).unwrap().ok();
    node.stop();
    let (output, _) = salvage(node, &["--backup", &backup]);
    for change in [
        "later was revoked",
        "pardoned was taken off",
        "o=second was added",
        "access.preset has changed",
        "password has changed",
    ] {
        succeeds(&output, change);
    }
    assert_eq!(text(&output).matches("since the backup").count(), 5);
}

#[test]
fn the_backup_supplies_a_damaged_photo_but_not_an_earlier_holder_of_a_name() {
    let (mut cluster, _) = stopped();
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    let mut client = Client::admin(node.ldap).unwrap();
    client.delete(&dn("u7")).unwrap().ok();
    client.add(&dn("u7"), &[("objectClass", &["account"]), ("description", &["Successor"])]).unwrap().ok();
    node.stop();
    ["portrait", "Successor"].iter().for_each(|text| damage(node, text));
    let (output, exported) = salvage(node, &["--backup", &backup]);
    fails(&output, &format!("from the backup: {} (only jpegPhoto)", dn("u300")));
    assert_eq!(named(&text(&output), "lost: "), [dn("u7")]);
    assert!(exported.iter().any(|record| name(record) == dn("u300") && record.contains("jpegPhoto: portrait")));
}

#[test]
fn the_backup_supplies_entries_whose_names_are_damaged_or_that_have_moved() {
    let mut cluster = loaded(small(), &people(PEOPLE));
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    let mut client = Client::admin(node.ldap).unwrap();
    client.modify_dn(&dn("u100"), "uid=u100", false, Some(&dn("u400"))).unwrap().ok();
    let names = |records: BTreeSet<String>| records.iter().map(|own| name(own).to_owned()).collect::<BTreeSet<_>>();
    let all = names(records(&node.admin_ok(&["dump"])));
    node.stop();
    ["u100", "u555"].iter().for_each(|uid| damage(node, uid));
    has(&text(&salvage(node, &[]).0), "whose DN cannot be read");
    let (output, exported) = salvage(node, &["--backup", &backup]);
    fails(&output, "0 incomplete, 0 lost");
    assert_eq!(names(exported), all);
}

#[test]
fn a_group_from_the_backup_follows_the_renames_and_deletions_since() {
    let members = |uids: &[&str]| uids.iter().map(|uid| format!("member: {}\n", dn(uid))).collect::<String>();
    let old = members(&["u0", "u1", "u2", "u3", "u4", "dangling", &format!("u{}", PEOPLE - 1)]);
    let group = format!("dn: cn=staff,{SUFFIX}\nobjectClass: groupOfNames\ncn: staff\ndescription: Doomed\n{old}");
    let mut cluster = loaded(small(), &(people(PEOPLE) + &group));
    let node = &mut cluster.nodes[0];
    let backup = node.directory.join("backup").display().to_string();
    node.admin_ok(&["backup", &backup]);
    let mut client = Client::admin(node.ldap).unwrap();
    client.modify_dn(&dn("u1"), "uid=renamed", true, None).unwrap().ok();
    client.modify_dn(&dn("u2"), "uid=u2", false, Some(&dn("u9"))).unwrap().ok();
    client.delete(&dn("u3")).unwrap().ok();
    client.add_person(SUFFIX, "u3").unwrap().ok();
    client.modify_dn(&dn("u4"), "uid=dangling", true, None).unwrap().ok();
    let listed = |records: BTreeSet<String>| {
        let lines = records.iter().flat_map(|record| record.lines());
        lines.filter(|line| line.starts_with("member:")).map(str::to_owned).collect::<Vec<_>>()
    };
    let expected = listed(records(&node.admin_ok(&["dump"])));
    assert_eq!(expected.len(), 5);
    node.stop();
    damage(node, "Doomed");
    let (output, exported) = salvage(node, &["--backup", &backup]);
    fails(&output, &format!("from the backup: cn=staff,{SUFFIX}"));
    assert_eq!(listed(exported), expected);
}

#[test]
fn a_newer_or_foreign_backup_or_an_empty_store_yields_no_export() {
    let (mut cluster, other) = (survivor(), loaded(small(), &people(IN_STORE)));
    let (older, backup) = (cluster.path().join("older"), cluster.path().join("backup").display().to_string());
    let refuses = |node: &Node, why| {
        fails(&salvage(node, &["--backup", &backup]).0, why);
        assert!(!node.directory.join("salvaged.ldif").exists());
    };
    other.nodes[0].admin_ok(&["backup", &backup]);
    refuses(&cluster.nodes[0], "from another directory");
    copy(&cluster.nodes[0].data(), &older);
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    let node = &mut cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    (0..20).for_each(|n| drop(client.add_person(SUFFIX, &format!("newer{n}")).unwrap().ok()));
    node.admin_ok(&["backup", &backup]);
    node.kill();
    node.wipe();
    copy(&older, &node.data());
    refuses(node, "the backup is newer");
    serves(&mut cluster, IN_STORE + IN_LOG);
    let node = &mut cluster.nodes[0];
    refuses(node, "the backup is newer");
    fs::remove_dir_all(node.data().join("store")).unwrap();
    node.start();
    eventually(node, |node| node.data().join("store/store").exists());
    node.kill();
    fs::remove_dir_all(node.data().join("raft")).unwrap();
    refuses(node, "the store is empty");
}

#[test]
fn a_later_backup_is_refused_although_its_log_is_shorter() {
    let mut cluster = survivor();
    let path = |name| cluster.path().join(name);
    let (fork, longer, backup) = (path("fork"), path("longer"), path("backup").display().to_string());
    copy(&cluster.nodes[0].data(), &fork);
    let write = |cluster: &mut ProcessCluster, count| {
        cluster.nodes[0].start();
        cluster.wait_ready(patience());
        let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
        (0..count).for_each(|n| drop(client.add_person(SUFFIX, &format!("later{n}")).unwrap().ok()));
    };
    let replace = |node: &mut Node, with| {
        node.wipe();
        copy(with, &node.data());
    };
    write(&mut cluster, 20);
    cluster.nodes[0].kill();
    copy(&cluster.nodes[0].data(), &longer);
    replace(&mut cluster.nodes[0], &fork);
    write(&mut cluster, 1);
    let node = &mut cluster.nodes[0];
    node.admin_ok(&["backup", &backup]);
    node.kill();
    replace(node, &longer);
    let output = salvage(node, &["--backup", &backup]).0;
    fails(&output, "the backup is newer");
    let report = text(&output);
    let indexes = report.split_once("(log index ").unwrap().1.split_once(')').unwrap().0;
    let indexes: Vec<u64> = indexes.split(" against ").map(|index| index.parse().unwrap()).collect();
    assert!(indexes[0] < indexes[1], "{report}");
}

#[test]
fn a_deleted_store_is_reported_while_it_can_still_be_saved() {
    let mut cluster = loaded(small(), &people(IN_STORE));
    let node = &mut cluster.nodes[0];
    for part in ["raft/log/meta.sled", "raft/identity"] {
        let (path, aside) = (node.data().join(part), node.directory.join("aside"));
        fs::rename(&path, &aside).unwrap();
        fails(&node.admin(&["healthcheck"]), &format!("{part} has been deleted or moved"));
        fs::rename(&aside, &path).unwrap();
    }
    fs::remove_file(node.data().join("store/store")).unwrap();
    let health = node.admin(&["healthcheck"]);
    assert!(health.status.code() == Some(2) && text(&health).contains("has been deleted or moved"), "{health:?}");
    let backup = file(node, "backup", "");
    node.admin_ok(&["backup", &backup]);
    node.kill();
    fails(&node.admin(&["check"]), "store/store is missing");
    fails(&salvage(node, &[]).0, "store/store is missing");
    assert!(!node.data().join("store/store").exists());
    fs::remove_dir_all(node.data().join("store")).unwrap();
    fails(&node.admin(&["check"]), "store/store is missing");
}

#[test]
fn a_node_that_waits_to_join_has_not_lost_its_log() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 3, ..small() });
    let node = &mut cluster.nodes[0];
    node.start();
    eventually(node, |node| text(&node.admin(&["status"])).contains("waiting for"));
    assert!(!text(&node.admin(&["healthcheck"])).contains("deleted"));
}

#[test]
fn a_store_that_is_cut_to_nothing_is_fetched_again() {
    let mut cluster = loaded(ClusterOptions { nodes: 3, ..small() }, &people(IN_STORE));
    cluster.equal_dumps();
    cluster.nodes[2].stop();
    fs::write(cluster.nodes[2].data().join("store/store"), "").unwrap();
    cluster.nodes[2].start();
    cluster.wait_ready(patience());
    has(&cluster.equal_dumps(), "uid=u7,");
}
