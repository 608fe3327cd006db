//! Groups and references match the model on every node, whatever happens to the cluster.

use bindery_tests::count::scaled;
use bindery_tests::process::{ProcessCluster, SUFFIX, stop_equal};
use bindery_tests::support::{TOP, bindery, found, loaded, single, succeeds, text};

use crate::driver::Driver;
use crate::support::{admin, join_others, restore};

#[test]
fn member_of_and_references_survive_changes_loads_kills_and_a_restore() {
    let mut driver = Driver::start(3, scaled(400, 4000), 30);
    driver.check();
    for round in 0..scaled(2, 10) {
        driver.random_changes(scaled(150, 1000));
        driver.load_more();
        driver.kill_leader_during_rename();
        if round % 2 == 0 {
            driver.kill_leader();
            driver.check();
            let backup = driver.cluster.path().join("backup");
            driver.cluster.nodes[1].admin_ok(&["backup", backup.to_str().unwrap()]);
            driver.cluster = restore(&backup);
            join_others(&mut driver.cluster);
        }
        driver.check();
    }
    stop_equal(&mut driver.cluster.nodes);
}

#[test]
fn exports_and_settings_do_not_cut_a_large_rename_in_half() {
    let unit = |name: &str| format!("ou={name},{SUFFIX}");
    let members: String = (0..40).map(|n| format!("member: uid=u{n},{}\n", unit("a"))).collect();
    let groups: String =
        (0..500).map(|n| format!("dn: cn=g{n},{SUFFIX}\nobjectClass: groupOfNames\n{members}\n")).collect();
    let cluster = loaded(single(), &format!("{TOP}dn: {}\nobjectClass: organizationalUnit\n\n{groups}", unit("a")));
    let node = &cluster.nodes[0];
    let backup = cluster.path().join("backup").display().to_string();
    let during_rename = |old: &str, new: &str, command: &[&str]| {
        let mut client = admin(node);
        let id = client.send_together(|own| drop(own.modify_dn(&unit(old), &format!("ou={new}"), true, None)));
        while found(node, &format!("(ou={new})")) != Some(1) {}
        let printed = node.admin_ok(command);
        client.receive_outcome(id.unwrap().start).unwrap().ok();
        printed
    };
    let listed = |dump: &str, name: &str| {
        dump.lines().filter(|line| line.starts_with("member: ") && line.ends_with(&unit(name))).count()
    };
    assert_eq!(listed(&during_rename("a", "b", &["dump"]), "b"), 20_000);

    during_rename("b", "c", &["backup", &backup]);
    let from_backup = bindery(&["dump", "--from", &backup]).output().unwrap();
    assert_eq!((listed(&text(&from_backup), "c"), &*from_backup.stderr), (20_000, &[][..]));

    // A restored node that has never run has the same unfinished work as one that was killed.
    let unused = ProcessCluster::prepare(single());
    let offline = |arguments: &[&str]| {
        bindery(arguments).arg("--config").arg(unused.nodes[0].directory.join("bindery.toml")).output().unwrap()
    };
    let salvaged = unused.path().join("salvaged.ldif").display().to_string();
    succeeds(&offline(&["restore", &backup]), "restored log index");
    succeeds(&offline(&["salvage", "-o", &salvaged]), "0 lost");
    assert_eq!(listed(&std::fs::read_to_string(salvaged).unwrap(), "c"), 20_000);

    during_rename("c", "d", &["config", "set", "references.attributes", "off"]);
    assert_eq!(listed(&node.admin_ok(&["dump"]), "d"), 20_000);
}
