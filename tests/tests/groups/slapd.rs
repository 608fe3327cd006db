//! A stock slapd replicates from Bindery.

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, Node, SUFFIX, signal};
use bindery_tests::skip;
use bindery_tests::support::{file, patience, wait_until};
use bindery_wire::request::ChangeOperation::Replace;

use crate::driver::Driver;
use crate::model::{Change, WITNESS, differences, entries_of};
use crate::support::{admin, set};

const PROGRAM: &str = "/usr/sbin/slapd";
const SCHEMAS: &str = "/etc/ldap/schema";
const PERSIST: &str = "type=refreshAndPersist";
const POLL: &str = "type=refreshOnly interval=00:00:00:01";

struct Slapd {
    folder: tempfile::TempDir,
    address: SocketAddr,
    child: Option<Child>,
    has_loaded_csns: bool,
}

impl Slapd {
    fn new() -> Option<Slapd> {
        if !Path::new(PROGRAM).exists() || !Path::new(SCHEMAS).exists() {
            skip("this test needs Debian's package slapd");
            return None;
        }
        let (folder, address) = (tempfile::tempdir().unwrap(), ([127, 0, 0, 1], free_port()).into());
        Some(Slapd { folder, address, child: None, has_loaded_csns: false })
    }

    fn start(&mut self, provider: &Node, mode: &str) {
        let folder = self.folder.path();
        let schemas = ["core", "cosine", "inetorgperson", "nis", "dyngroup"];
        let config = format!(
            "{}modulepath /usr/lib/ldap\nmoduleload back_mdb\nmoduleload ppolicy\ndatabase mdb\nmaxsize 1073741824\ndbnosync\n\
             directory {}\nsuffix {SUFFIX}\nrootdn {ADMIN_DN}\nrootpw {ADMIN_PASSWORD}\n\
             index objectClass,entryUUID eq\n\
             syncrepl rid=001 provider={} {mode} retry=\"1 +\" searchbase={SUFFIX} schemachecking=on \
             bindmethod=simple binddn={ADMIN_DN} credentials={ADMIN_PASSWORD}\n",
            schemas.map(|name| format!("include {SCHEMAS}/{name}.schema\n")).concat(),
            folder.display(),
            provider.url(),
        );
        std::fs::write(folder.join("slapd.conf"), config).unwrap();
        let log = File::options().create(true).append(true).open(folder.join("log")).unwrap();
        let mut command = Command::new(PROGRAM);
        command.args(["-d", "sync", "-h", &format!("ldap://{}", self.address), "-f"]).arg(folder.join("slapd.conf"));
        self.child = Some(command.stderr(log).spawn().unwrap());
        wait_until("slapd answers", || Client::admin(self.address).is_ok());
    }

    fn stop(&mut self) {
        let child = self.child.as_mut().unwrap();
        signal(child.id(), rustix::process::Signal::TERM);
        wait_until("slapd stops", || child.try_wait().unwrap().is_some());
    }

    /// Counts how often slapd has received the entry that never changes.
    fn full_transfers(&self) -> usize {
        let log = std::fs::read_to_string(self.folder.path().join("log")).unwrap();
        log.matches(&format!("DN: {WITNESS}")).count()
    }

    /// Waits until slapd claims to be current, and then compares all entries.
    #[track_caller]
    fn assert_equals(&self, node: &Node) {
        let mut clients = [admin(node), Client::admin(self.address).unwrap()];
        wait_until("the node has caught up", || {
            clients[0].search(&search(WITNESS, "(l=*)").strict()).unwrap().outcome.code == 0
        });
        let position = search(SUFFIX, "(objectClass=*)").base_only().attributes(&["contextCSN"]);
        let began = Instant::now();
        loop {
            let [ours, theirs] = clients.each_mut().map(|client| client.search(&position).unwrap().entries);
            assert_eq!(ours[0].values("contextCSN").len(), 1);
            if ours == theirs {
                break;
            }
            assert!(
                began.elapsed() < patience(),
                "slapd stays at {:?}, not {:?}",
                entries_of(&theirs),
                entries_of(&ours)
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        let all = search(SUFFIX, "(objectClass=*)").attributes(&["*", "entryUUID", "entryCSN", "modifyTimestamp"]);
        let [mut ours, mut theirs] = clients.map(|mut client| entries_of(&client.search(&all).unwrap().ok().entries));
        // A full transfer gives its entries a CSN of its own, and so does a load of old entries.
        for (dn, copy) in &mut theirs {
            if self.has_loaded_csns || copy["entryCSN"].iter().any(|csn| csn.ends_with("#7fffff")) {
                ours.get_mut(dn).into_iter().chain([copy]).for_each(|entry| drop(entry.remove("entryCSN")));
            }
        }
        // A replica gets no computed members.
        ours.values_mut().filter(|own| own.contains_key("memberURL")).for_each(|own| drop(own.remove("member")));
        let wrong = differences(&ours, &theirs);
        assert!(wrong.is_empty(), "slapd differs:\n{wrong}");
    }
}

impl Drop for Slapd {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("slapd's log is in {}", self.folder.path().display());
        }
    }
}

#[test]
fn slapd_follows_leader_kills_and_a_switch_of_nodes_with_one_full_transfer() {
    let Some(mut slapd) = Slapd::new() else { return };
    let (mut driver, fifth) = (Driver::start(3, scaled(400, 1000), 30), scaled(400, 10_000) / 5);
    let first = driver.cluster.leader();
    slapd.start(&driver.cluster.nodes[first], PERSIST);
    slapd.assert_equals(&driver.cluster.nodes[first]);
    driver.random_changes(fifth);
    driver.kill_leader();
    driver.random_changes(fifth);
    driver.load_more();
    driver.kill_leader_during_rename();
    slapd.assert_equals(&driver.cluster.nodes[first]);
    slapd.stop();
    driver.random_changes(fifth);
    slapd.start(&driver.cluster.nodes[(first + 1) % 3], PERSIST);
    driver.random_changes(fifth);
    driver.kill_leader();
    driver.random_changes(fifth);
    slapd.assert_equals(&driver.cluster.nodes[first]);
    assert_eq!(slapd.full_transfers(), 1);
    driver.check();
}

#[test]
fn slapd_polls_for_changes() {
    let Some(mut slapd) = Slapd::new() else { return };
    let mut driver = Driver::start(1, 50, 6);
    slapd.start(&driver.cluster.nodes[0], POLL);
    for _ in 0..scaled(2, 20) {
        slapd.assert_equals(&driver.cluster.nodes[0]);
        driver.random_changes(300);
    }
    slapd.assert_equals(&driver.cluster.nodes[0]);
    assert_eq!(slapd.full_transfers(), 1);
}

#[test]
fn slapd_learns_of_deletions_from_a_present_phase_after_the_history_was_trimmed() {
    for mode in [PERSIST, POLL] {
        let Some(mut slapd) = Slapd::new() else { return };
        let mut driver = Driver::start(1, 50, 6);
        set(&driver.cluster.nodes[0], "history.mib", "1");
        driver.random_changes(100);
        slapd.start(&driver.cluster.nodes[0], mode);
        slapd.assert_equals(&driver.cluster.nodes[0]);
        slapd.stop();
        let rdn = |dn: &String| dn.split(',').next().unwrap().to_owned();
        let held: Vec<_> = driver.model.entries.keys().map(rdn).collect();
        for _ in 0..20 {
            let dn = std::iter::repeat_with(|| driver.model.pick("uid=")).flatten().next().unwrap();
            driver.change(&Change::Delete(dn));
        }
        for _ in 0..100 {
            // slapd stops with error 68 if a present phase renames an entry to a name that it
            // still holds.
            match driver.model.random_change() {
                Change::Rename(old, new) if rdn(&old) != rdn(&new) && held.contains(&rdn(&new)) => {}
                change => driver.change(&change),
            }
        }
        driver.change(&Change::Rename(driver.model.large.clone(), format!("o=renamed,{SUFFIX}")));
        for n in 10..70 {
            driver.change(&Change::Modify(SUFFIX.into(), Replace, "description", n.to_string().repeat(7000)));
        }
        slapd.start(&driver.cluster.nodes[0], mode);
        slapd.assert_equals(&driver.cluster.nodes[0]);
        driver.random_changes(50);
        slapd.assert_equals(&driver.cluster.nodes[0]);
        assert_eq!(slapd.full_transfers(), 2, "{mode}");
    }
}

#[test]
fn slapd_follows_entries_that_were_loaded_with_the_csns_of_another_server() {
    let Some(mut slapd) = Slapd::new() else { return };
    slapd.has_loaded_csns = true;
    let mut driver = Driver::start(1, 20, 2);
    let load = |node: &Node, place: &str| {
        let csns = [
            "20240101000000.000000Z#000000#000",
            "20240101000000.000000Z#000000#001",
            "20990101000000.000000Z#000000#000",
        ];
        let person =
            |(n, csn)| format!("dn: uid=old{n},{SUFFIX}\nobjectClass: account\nl: {place}\nentryCSN: {csn}#000000\n\n");
        let ldif: String = csns.into_iter().cycle().take(6).enumerate().map(person).collect();
        node.admin_ok(&["load", "--existing", "replace", &file(node, "old.ldif", ldif)]);
    };
    let node = &driver.cluster.nodes[0];
    slapd.start(node, PERSIST);
    slapd.assert_equals(node);
    for place in ["first", "second"] {
        load(node, place);
        slapd.assert_equals(node);
    }
    // The replica learns of these changes only from a present phase.
    slapd.stop();
    set(node, "history.mib", "1");
    load(node, "third");
    (0..3).for_each(|n| drop(admin(node).delete(&format!("uid=old{n},{SUFFIX}")).unwrap().ok()));
    for n in 10..70 {
        driver.change(&Change::Modify(SUFFIX.into(), Replace, "description", n.to_string().repeat(7000)));
    }
    slapd.start(&driver.cluster.nodes[0], PERSIST);
    slapd.assert_equals(&driver.cluster.nodes[0]);
    assert_eq!(slapd.full_transfers(), 2);
}

#[test]
fn slapd_follows_a_lock_and_mirrors_that_keep_the_csn_of_a_renamed_entry() {
    let Some(mut slapd) = Slapd::new() else { return };
    slapd.has_loaded_csns = true;
    let driver = Driver::start(1, 20, 2);
    let node = &driver.cluster.nodes[0];
    let mirror = |uid: &str| {
        let ldif = format!(
            "dn: ou=mirror,{SUFFIX}\nobjectClass: organizationalUnit\n\n\
             dn: uid={uid},ou=mirror,{SUFFIX}\nobjectClass: account\nuid: {uid}\nl: {uid}\n\
             entryUUID: 5b0c1f0e-3a52-4c7e-9d41-7f6e2a8b9c10\nentryCSN: 20240101000000.000000Z#000000#000#000000\n"
        );
        node.admin_ok(&["load", "--mirror", &file(node, "mirror.ldif", ldif)]);
    };
    mirror("a");
    slapd.start(node, PERSIST);
    slapd.assert_equals(node);
    slapd.stop();
    ["b", "c"].into_iter().for_each(mirror);
    node.admin_ok(&["account", "lock", &format!("uid=c,ou=mirror,{SUFFIX}")]);
    slapd.start(node, PERSIST);
    slapd.assert_equals(node);
    assert_eq!(slapd.full_transfers(), 1);
}

/// After moves, a parent can be younger than its children.
#[test]
fn slapd_copies_a_directory_whose_entries_have_moved() {
    let Some(mut slapd) = Slapd::new() else { return };
    let mut driver = Driver::start(1, 50, 6);
    driver.random_changes(400);
    slapd.start(&driver.cluster.nodes[0], PERSIST);
    slapd.assert_equals(&driver.cluster.nodes[0]);
    assert_eq!(slapd.full_transfers(), 1);
}
