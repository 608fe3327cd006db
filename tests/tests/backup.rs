//! Online backups, and restoring them into new clusters.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::peons;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::{self, bindery, fails, has, patience, people, single, succeeds, wait_until};
use bindery_wire::request::ChangeOperation;

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8 path")
}

fn restore(node: &Node, backup: &Path) -> Output {
    Command::new(binary())
        .args(["restore", text(backup), "--config"])
        .arg(node.directory.join("bindery.toml"))
        .stdin(Stdio::null())
        .output()
        .expect("bindery runs")
}

fn restored(node: &Node, backup: &Path) {
    let output = restore(node, backup);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn loaded(people: usize) -> ProcessCluster {
    let cluster = ProcessCluster::three();
    let (indexes, file) = (cluster.path().join("indexes.conf"), cluster.path().join("people.ldif"));
    peons::indices(&indexes);
    peons::people(people, &file);
    cluster.nodes[0].admin_ok(&["index", "add", "--file", text(&indexes)]);
    cluster.nodes[0].admin_ok(&["load", text(&file)]);
    cluster
}

fn uids(dump: &str) -> BTreeSet<String> {
    dump.lines().filter_map(|line| line.strip_prefix("uid: ")).map(str::to_owned).collect()
}

/// The writes of one writer. They are sequential, so a consistent backup holds a prefix of them.
struct History {
    writer: usize,
    /// The start and acknowledgement time of each write.
    writes: Vec<(Instant, Instant)>,
}

impl History {
    fn unit(writer: usize) -> String {
        format!("ou=writer{writer},{SUFFIX}")
    }

    /// Cycles through add, modify and delete until `stop` is set.
    fn write(writer: usize, node: &Node, stop: &AtomicBool) -> History {
        let mut client = Client::admin(node.ldap).expect("a ready node");
        let unit = History::unit(writer);
        client.add(&unit, &[("objectClass", &["organizationalUnit"])]).expect("a connection").ok();
        let mut writes = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let (at, began) = (writes.len(), Instant::now());
            let done = match at % 3 {
                0 => client.add_person(&unit, &format!("w{writer}-{at}")),
                1 => client.modify(&unit, &[(ChangeOperation::Replace, "description", &[&at.to_string()])]),
                _ if at < 5 => client.modify(&unit, &[(ChangeOperation::Replace, "street", &["first"])]),
                _ => client.delete(&format!("uid=w{writer}-{},{unit}", at - 5)),
            };
            done.expect("a connection").ok();
            writes.push((began, Instant::now()));
        }
        History { writer, writes }
    }

    /// Returns the expected people and description after the first `count` writes.
    fn after(&self, count: usize) -> (BTreeSet<String>, Option<String>) {
        let people = (0..count).step_by(3).filter(|at| at + 5 >= count);
        let changed = (0..count).rev().find(|at| at % 3 == 1);
        (people.map(|at| format!("w{}-{at}", self.writer)).collect(), changed.map(|at| at.to_string()))
    }

    /// Returns how many of the writes a dump holds. Panics if they are not a prefix.
    fn held_by(&self, dump: &str) -> usize {
        let prefix = format!("w{}-", self.writer);
        let people: BTreeSet<String> = uids(dump).into_iter().filter(|uid| uid.starts_with(&prefix)).collect();
        let unit = dump.split("\n\n").find(|entry| entry.starts_with(&format!("dn: {}\n", History::unit(self.writer))));
        let description = unit.and_then(|unit| unit.lines().find_map(|line| line.strip_prefix("description: ")));
        let held = (people, description.map(str::to_owned));
        let street = unit.is_some_and(|unit| unit.contains("\nstreet: first"));
        let fits = |count: &usize| self.after(*count) == held && (*count > 2) == street;
        let count = (0..=self.writes.len()).find(fits);
        count.unwrap_or_else(|| panic!("writer {}: {held:?} matches no prefix of its writes", self.writer))
    }
}

/// Checks that the backup is the directory at one log index. It must hold:
///
/// * a prefix of each writer's writes;
/// * every write acknowledged before the backup began, and none that began after it ended;
/// * every write acknowledged before any included write began.
fn check_oracle(histories: &[History], dump: &str, (began, ended): (Instant, Instant)) {
    let held: Vec<usize> = histories.iter().map(|history| history.held_by(dump)).collect();
    println!(
        "writes in the backup: {held:?} of {:?}",
        histories.iter().map(|own| own.writes.len()).collect::<Vec<_>>()
    );
    let newest = histories.iter().zip(&held).filter_map(|(own, held)| Some(own.writes[held.checked_sub(1)?].0)).max();
    for (History { writer, writes }, held) in histories.iter().zip(held) {
        assert!(writes.len() > 20, "writer {writer}: {} writes", writes.len());
        if let Some((_, acknowledged)) = writes.get(held) {
            assert!(*acknowledged >= began, "writer {writer}: write {held} was acknowledged before, and is not there");
            assert!(
                newest.is_none_or(|newest| *acknowledged >= newest),
                "writer {writer}: write {held} is missing before others"
            );
        }
        assert!(held == 0 || writes[held - 1].0 <= ended, "writer {writer}: write {held} is from after the backup");
    }
}

#[test]
fn an_online_backup_is_consistent_and_restores_into_a_new_cluster() {
    let old = loaded(scaled(2_000, 100_000));
    let backup = old.path().join("backup.bindery");
    let stop = AtomicBool::new(false);
    let (histories, during) = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..6)
            .map(|writer| {
                let (stop, node) = (&stop, &old.nodes[writer % 3]);
                scope.spawn(move || History::write(writer, node, stop))
            })
            .collect();
        std::thread::sleep(Duration::from_secs(1));
        // A busy disk allows only a few writes in that second.
        let progress = search(SUFFIX, "(&(ou=writer*)(description=*))").attributes(&["description"]);
        wait_until("every writer has made 20 writes", || {
            let units = Client::admin(old.nodes[0].ldap).unwrap().search(&progress).unwrap().entries;
            units.iter().filter(|unit| unit.values("description")[0].parse::<usize>().unwrap() > 20).count() == 6
        });
        let began = Instant::now();
        // Back up a follower, which may lag.
        let follower = (old.leader() + 1) % 3;
        old.nodes[follower].admin_ok(&["backup", text(&backup)]);
        let ended = Instant::now();
        std::thread::sleep(Duration::from_millis(300));
        stop.store(true, Ordering::Relaxed);
        let histories: Vec<History> = writers.into_iter().map(|writer| writer.join().expect("a writer")).collect();
        (histories, (began, ended))
    });
    use std::os::unix::fs::PermissionsExt;
    let mode = std::fs::metadata(&backup).expect("the backup").permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "it holds password hashes");

    let mut new = ProcessCluster::prepare(ClusterOptions::default());
    restored(&new.nodes[0], &backup);
    // Restore refuses to overwrite existing data.
    let again = restore(&new.nodes[0], &backup);
    assert_eq!(again.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&again.stderr).contains("is not empty"));
    let checked = new.nodes[0].admin_ok(&["check"]);
    assert!(checked.contains("all is well"), "{checked}");
    new.nodes[0].start();
    new.wait_ready(Duration::from_secs(60));
    let dump = new.nodes[0].admin_ok(&["dump"]);
    check_oracle(&histories, &dump, during);
    let there = uids(&dump);
    let mut client = Client::admin(new.nodes[0].ldap).expect("a ready node");
    client.add_person(SUFFIX, "new-1").expect("a connection").ok();

    // Empty nodes with the same peer list join automatically.
    for node in &mut new.nodes[1..] {
        node.start();
    }
    new.wait_ready(Duration::from_secs(60));
    let dump = new.equal_dumps();
    assert_eq!(uids(&dump), there.iter().cloned().chain(["new-1".to_owned()]).collect());
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let status: serde_json::Value =
            serde_json::from_str(&new.nodes[1].admin_ok(&["status", "-o", "json"])).expect("JSON");
        let nodes = status["nodes"].as_array().expect("nodes");
        if nodes.len() == 3 && nodes.iter().all(|node| node["voter"] == true) {
            break;
        }
        assert!(Instant::now() < deadline, "not all vote: {status}");
        std::thread::sleep(Duration::from_millis(100));
    }
    // The cluster no longer depends on the restored node.
    new.nodes[0].kill();
    let mut client = Client::admin(new.nodes[1].ldap).expect("a ready node");
    let deadline = Instant::now() + Duration::from_secs(20);
    while client.add_person(SUFFIX, "new-2").expect("a connection").code != 0 {
        assert!(Instant::now() < deadline, "no write without the first node: {:?}", new.nodes[1].admin(&["status"]));
        std::thread::sleep(Duration::from_millis(100));
    }
    let found = client.search(&search(SUFFIX, "(uid=new-*)").strict()).expect("an answer").ok();
    assert_eq!(found.entries.len(), 2);

    // The old cluster keeps running, separately from the new one.
    let mut client = Client::admin(old.nodes[0].ldap).expect("a ready node");
    client.add_person(SUFFIX, "old-1").expect("a connection").ok();
    assert!(!uids(&old.equal_dumps()).contains("new-1"));
}

#[test]
fn a_deleted_subtree_is_restored_from_a_backup() {
    let cluster = loaded(500);
    let node = &cluster.nodes[0];
    let backup = cluster.path().join("backup.bindery");
    node.admin_ok(&["backup", text(&backup)]);
    let whole = node.admin_ok(&["dump"]);
    let (base, lost) = (format!("ou=Payroll,{SUFFIX}"), cluster.path().join("lost.ldif"));
    let expected = node.admin_ok(&["dump", "--base", &base]);
    assert!(uids(&expected).len() > 5);
    let mut client = Client::admin(node.ldap).expect("a ready node");
    for dn in expected.lines().filter_map(|line| line.strip_prefix("dn: ")).rev() {
        client.delete(dn).expect("a connection").ok();
    }
    let offline = |arguments: &[&str]| {
        let output = Command::new(binary()).args(["dump", "--from", text(&backup)]).args(arguments).output();
        output.expect("bindery runs")
    };
    assert!(!offline(&["-o", text(&backup)]).status.success(), "the dump would replace the backup");
    assert!(offline(&["--base", &base, "-o", text(&lost)]).status.success());
    assert!(std::fs::read_to_string(&lost).expect("a file") == expected);
    node.admin_ok(&["load", text(&lost)]);
    assert!(node.admin_ok(&["dump"]) == whole, "the directory is as it was");
    assert!(String::from_utf8(offline(&[]).stdout).expect("UTF-8") == whole);
    let one = String::from_utf8(offline(&["--filter", "(uid=user.7)"]).stdout).expect("UTF-8");
    assert_eq!(uids(&one).len(), 1);
    let missing = offline(&["--base", "ou=nowhere,dc=example,dc=com"]);
    assert_eq!(missing.status.code(), Some(1));
}

/// Runs a job until it has removed the backup `expired`, and returns what it has said.
fn rotate(node: &Node, folder: &Path, keep: &str, expired: &str) -> String {
    rotate_with(&["--keep", keep, "--data", text(&node.data())], folder, expired)
}

fn rotate_with(arguments: &[&str], folder: &Path, expired: &str) -> String {
    let mut job = bindery(&["backup", text(folder), "--every", "1"]);
    let mut job = job.args(arguments).stderr(Stdio::piped()).spawn().expect("bindery runs");
    let end = Instant::now() + Duration::from_secs(60);
    while folder.join(expired).exists() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(20));
    }
    // Names change every second, so a job that does not wait would rotate again.
    std::thread::sleep(Duration::from_secs(2));
    job.kill().expect("the job ends");
    let said = support::text(&job.wait_with_output().expect("its output"));
    assert!(!folder.join(expired).exists(), "{said}");
    said
}

fn listed(folder: &Path) -> Vec<String> {
    let list = bindery(&["backup", "--list", text(folder)]).output().expect("bindery runs");
    support::text(&list).lines().map(str::to_owned).collect()
}

#[test]
fn scheduled_backups_wait_and_rotate_only_their_own_files() {
    let cluster = ProcessCluster::start(single());
    let folder = tempfile::tempdir().expect("a folder");
    let (expired, empty) = ("directory-2001-01-01T000000Z.bindery", "directory-2001-01-03T000000Z.bindery");
    let kept = [
        "directory-2001-01-02T000000Z.bindery",
        empty,
        // The clock was wrong.
        "directory-2999-01-01T000000Z.bindery",
        // An administrator named these.
        "directory-1.bindery",
        "directory-before-upgrade.bindery",
        "directory-before-upgrade.bindery.partial.x",
    ];
    // As in a copy of the folder, all files have just been modified.
    for name in kept.into_iter().chain([expired]) {
        std::fs::write(folder.path().join(name), if name == empty { "" } else { "data" }).expect("a file");
    }
    has(&rotate(&cluster.nodes[0], folder.path(), "2", expired), "2999-01-01T000000Z.bindery is dated in the future");
    assert!(kept.iter().all(|name| folder.path().join(name).exists()));
    assert_eq!(listed(folder.path()).len(), 3);
}

#[test]
fn backups_of_an_emptied_cluster_do_not_displace_the_last_one_with_data() {
    let mut cluster = support::loaded(single(), &people(3));
    let folder = tempfile::tempdir().expect("a folder");
    let [old, last] = ["directory-2001-01-01T000000Z.bindery", "directory-2001-01-02T000000Z.bindery"];
    let add_old = || std::fs::write(folder.path().join(old), "data").expect("a file");
    add_old();
    rotate(&cluster.nodes[0], folder.path(), "1", old);
    std::fs::rename(&listed(folder.path())[0], folder.path().join(last)).expect("a backup");
    cluster.nodes[0].kill();
    cluster.nodes[0].wipe();
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    add_old();
    has(&rotate(&cluster.nodes[0], folder.path(), "1", old), "this is not the cluster of the earlier backups");
    let dump = |backup: &String| support::text(&bindery(&["dump", "--from", backup]).output().expect("bindery runs"));
    assert_eq!(listed(folder.path()).iter().map(|backup| uids(&dump(backup)).len()).collect::<Vec<_>>(), [3, 0]);
}

#[test]
fn scheduled_backups_pass_over_a_node_without_a_cluster() {
    let cluster = support::loaded(single(), &people(3));
    let mut lost = ProcessCluster::prepare(ClusterOptions { nodes: 3, ..single() });
    lost.nodes[0].start();
    support::eventually(&lost.nodes[0], |node| support::text(&node.admin(&["status", "--local"])).contains("ROLE"));
    let folder = tempfile::tempdir().expect("a folder");
    let old = "directory-2001-01-01T000000Z.bindery";
    std::fs::write(folder.path().join(old), "data").expect("a file");
    let (first, second) = (lost.nodes[0].data(), cluster.nodes[0].grpc.to_string());
    let password = support::file(&cluster.nodes[0], "password", "secret");
    let login = ["--user", ADMIN_DN, "--password-file", &password];
    rotate_with(
        &[&["--keep", "1", "--data", text(&first), "--endpoint", &second], &login[..]].concat(),
        folder.path(),
        old,
    );
    succeeds(&bindery(&["dump", "--from", &listed(folder.path())[0]]).output().expect("bindery runs"), "uid=u2,");
}

#[test]
fn scheduled_backups_do_not_take_standard_output_for_a_folder() {
    fails(&bindery(&["backup", "-", "--every", "1"]).output().expect("bindery runs"), "--every needs a folder");
}

#[test]
fn a_small_backup_counts_only_if_the_reader_of_its_pipe_takes_it() {
    let cluster = support::loaded(single(), &people(3));
    let node = &cluster.nodes[0];
    let start = |path| {
        let mut command = bindery(&["backup", path, "--data", text(&node.data())]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("bindery runs")
    };
    for path in ["-", "/dev/stdout"] {
        let whole = start(path).wait_with_output().expect("bindery ends");
        assert!(whole.status.success());

        let mut backup = start(path);
        let pipe = backup.stdout.take().expect("a pipe");
        let is_complete = || rustix::io::ioctl_fionread(&pipe).expect("a pipe") > whole.stdout.len() as u64 * 9 / 10;
        wait_until("the pipe holds the backup", is_complete);
        drop(pipe);
        fails(&backup.wait_with_output().expect("bindery ends"), "the backup is incomplete");
    }
}

#[test]
fn a_dump_that_ends_within_a_line_is_loaded_with_a_warning() {
    let cluster = support::loaded(single(), &people(3));
    let (node, warning) = (&cluster.nodes[0], "the last line has no line break");
    let dump = node.admin_ok(&["dump"]);
    for (input, is_cut) in [(&dump[..], false), (dump.trim_end(), true)] {
        let output = node.admin(&["load", "--existing", "replace", &support::file(node, "dump.ldif", input)]);
        succeeds(&output, "");
        assert_eq!(support::text(&output).contains(warning), is_cut);
    }
}

#[test]
fn a_compressed_backup_is_read_and_is_not_taken_for_ldif() {
    let cluster = support::loaded(single(), &people(3));
    let (backup, packed) = (cluster.path().join("backup"), cluster.path().join("backup.gz"));
    cluster.nodes[0].admin_ok(&["backup", text(&backup)]);
    succeeds(&Command::new("gzip").arg(&backup).output().expect("gzip runs"), "");
    fails(&cluster.nodes[0].admin(&["load", text(&packed)]), "this is a backup");
    let input = std::fs::File::open(&packed).expect("the backup");
    succeeds(&bindery(&["dump", "--from", "-"]).stdin(input).output().expect("bindery runs"), "uid=u2,");
    restored(&ProcessCluster::prepare(single()).nodes[0], &packed);
}

#[test]
fn a_corrupt_backup_restores_nothing() {
    let old = loaded(300);
    let backup = old.path().join("backup.bindery");
    old.nodes[1].admin_ok(&["backup", text(&backup)]);
    let whole = std::fs::read(&backup).expect("the backup");
    let new = ProcessCluster::prepare(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let damaged = old.path().join("damaged.bindery");
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for (bytes, said) in [
        (&flipped[..], "checksum"),
        (&whole[..whole.len() / 3], "ends early"),
        (b"dn: dc=example,dc=com\n".repeat(9).as_slice(), "not a Bindery backup"),
        (b"", "ends early"),
    ] {
        std::fs::write(&damaged, bytes).expect("a file");
        let output = restore(&new.nodes[0], &damaged);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains(said) && stderr.contains("damaged.bindery"), "{stderr}");
    }
    restored(&new.nodes[0], &backup);
}
