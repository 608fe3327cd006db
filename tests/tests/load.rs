//! Bulk loads with `bindery load` on one node and on three, with invalid input, and with each
//! participant killed at various moments.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::peons;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, binary, stop_equal};
use bindery_tests::proxy::Proxy;
use bindery_tests::skip;

fn one() -> ProcessCluster {
    ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() })
}

/// Writes `count` people to an LDIF file in the cluster's folder.
fn people(cluster: &ProcessCluster, count: usize) -> PathBuf {
    let path = cluster.path().join("people.ldif");
    peons::people(count, &path);
    path
}

fn define_indexes(cluster: &ProcessCluster) {
    let path = cluster.path().join("indexes.conf");
    peons::indices(&path);
    cluster.nodes[0].admin_ok(&["index", "add", "--file", text(&path)]);
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8 path")
}

/// Starts a load in the background.
fn begin_load(node: &Node, file: &Path) -> Child {
    Command::new(binary())
        .args(["load", text(file), "-o", "json", "--data"])
        .arg(node.data())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("bindery runs")
}

fn load(node: &Node, file: &Path) -> serde_json::Value {
    let output = begin_load(node, file).wait_with_output().expect("bindery ends");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn entries(dump: &str) -> usize {
    dump.lines().filter(|line| line.starts_with("dn:")).count()
}

/// Counts the entries on a node.
fn count(node: &Node) -> usize {
    let mut client = Client::admin(node.ldap).expect("a ready node");
    let found = client.search(&search(SUFFIX, "(objectClass=*)").attributes(&["1.1"])).expect("an answer");
    found.entries.len()
}

/// Writes a copy of an LDIF file with the entries in reverse order.
fn reversed(file: &Path) -> PathBuf {
    let whole = std::fs::read_to_string(file).expect("the file of people");
    let mut records: Vec<&str> = whole.split("\n\n").filter(|record| !record.trim().is_empty()).collect();
    records.reverse();
    let path = file.with_extension("reversed");
    std::fs::write(&path, records.join("\n\n") + "\n").expect("a file");
    path
}

#[test]
fn a_dump_round_trips_regardless_of_order_and_compression() {
    let first = one();
    define_indexes(&first);
    let file = people(&first, 2_000);
    let summary = load(&first.nodes[0], &file);
    assert_eq!((summary["bulk"].as_bool(), summary["added"].as_u64()), (Some(true), Some(2_011)), "{summary}");
    let dump = first.nodes[0].admin_ok(&["dump"]);
    let path = first.path().join("dump.ldif");
    std::fs::write(&path, &dump).expect("a file");
    let mut gzip = Command::new("gzip").args(["-k", text(&path)]).spawn().expect("gzip runs");
    assert!(gzip.wait().expect("gzip ends").success());
    for input in [path.clone(), reversed(&path), first.path().join("dump.ldif.gz")] {
        let second = one();
        define_indexes(&second);
        let summary = load(&second.nodes[0], &input);
        assert_eq!(summary["added"].as_u64(), Some(2_011), "{summary}");
        assert!(second.nodes[0].admin_ok(&["dump"]) == dump, "{} does not round-trip", input.display());
        let mut client = Client::admin(second.nodes[0].ldap).expect("a ready node");
        for filter in ["(uid=user.1999)", "(&(sn=*a*)(uid=user.17))", "(mail=user.5*)"] {
            let [expected, found] = [&first, &second].map(|cluster| {
                let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
                let mut dns = client.search(&search(SUFFIX, filter)).expect("an answer").ok().dns();
                dns.sort();
                dns
            });
            assert_eq!(found, expected, "{filter}");
        }
        // The loaded directory accepts ordinary writes.
        client.add_person(SUFFIX, "later").expect("a connection").ok();
        client.delete(&format!("uid=later,{SUFFIX}")).expect("a connection").ok();
    }
}

#[test]
fn an_entry_larger_than_any_command_is_dumped_and_loaded_again() {
    // The maximum entry size of a bulk load grows with the memory setting.
    let [first, second] = [(); 2].map(|()| {
        ProcessCluster::start(ClusterOptions { nodes: 1, memory: "1GiB".into(), ..ClusterOptions::default() })
    });
    let values: String = (0..5_500).map(|at| format!("description: {at} {}\n", "long".repeat(1_000))).collect();
    assert!(values.len() > 20 << 20, "{}", values.len());
    let file = first.path().join("wordy.ldif");
    let suffix = format!("dn: {SUFFIX}\nobjectClass: domain\n\n");
    std::fs::write(&file, format!("{suffix}dn: cn=wordy,{SUFFIX}\nobjectClass: device\n{values}")).expect("a file");
    assert_eq!(load(&first.nodes[0], &file)["added"].as_u64(), Some(2));
    let dump = first.nodes[0].admin_ok(&["dump"]);
    std::fs::write(&file, &dump).expect("a file");
    assert_eq!(load(&second.nodes[0], &file)["added"].as_u64(), Some(2));
    assert!(second.nodes[0].admin_ok(&["dump"]) == dump, "the entry does not round-trip");
}

#[test]
fn a_load_reaches_three_nodes_for_at_most_twice_the_cpu_time() {
    let mut cluster = ProcessCluster::three();
    define_indexes(&cluster);
    let file = people(&cluster, 5_000);
    let leader = cluster.leader();
    // Load through a follower.
    let loader = (leader + 1) % 3;
    let summary = load(&cluster.nodes[loader], &file);
    let followers = summary["followers"].as_array().expect("followers");
    assert_eq!(followers.len(), 2, "{summary}");
    assert!(followers.iter().all(|follower| follower["complete"] == true), "{summary}");
    let own = summary["cpu_ms"].as_u64().expect("a time");
    let others: u64 = followers.iter().filter_map(|follower| follower["cpu_ms"].as_u64()).sum();
    println!("CPU of the loading node {own} ms, of the others {others} ms");
    assert!(others <= own, "three nodes took more than twice what one takes: {summary}");
    assert_eq!(entries(&cluster.equal_dumps()), 5_011);
    stop_equal(&mut cluster.nodes);
    assert!(cluster.nodes.iter().all(|node| !node.data().join("store/store.loading").exists()));
}

#[test]
fn a_node_that_missed_the_load_fetches_it() {
    let mut cluster = ProcessCluster::three();
    define_indexes(&cluster);
    let file = people(&cluster, 3_000);
    let absent = (cluster.leader() + 1) % 3;
    cluster.nodes[absent].kill();
    let summary = load(&cluster.nodes[(absent + 1) % 3], &file);
    assert_eq!(summary["added"].as_u64(), Some(3_011), "{summary}");
    let mut client = Client::admin(cluster.nodes[(absent + 1) % 3].ldap).expect("a ready node");
    client.add_person(SUFFIX, "after").expect("a connection").ok();
    cluster.nodes[absent].start();
    cluster.wait_ready(Duration::from_secs(60));
    assert_eq!(entries(&cluster.equal_dumps()), 3_012);
    assert!(cluster.nodes[absent].output().contains("the directory has been fetched"), "no snapshot was fetched");
}

#[test]
fn a_broken_load_stream_resumes() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions::default());
    // Route all traffic to node3 through a proxy.
    let proxy = Proxy::new(free_port(), cluster.nodes[2].grpc);
    for node in &cluster.nodes {
        let path = node.directory.join("bindery.toml");
        let text = std::fs::read_to_string(&path).expect("its configuration");
        let [direct, passed] = [cluster.nodes[2].grpc, proxy.address].map(|address| format!("node3={address}"));
        assert!(text.contains(&direct));
        std::fs::write(&path, text.replace(&direct, &passed)).expect("its configuration");
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    cluster.wait_ready(Duration::from_secs(60));
    define_indexes(&cluster);
    if cluster.leader() == 2 {
        cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node1"]);
    }
    let file = people(&cluster, 20_000);
    let mut child = begin_load(&cluster.nodes[0], &file);
    let mut cuts = 0;
    let mut next = proxy.passed() + (1 << 20);
    while child.try_wait().expect("waitable").is_none() {
        if proxy.passed() > next {
            proxy.cut();
            cuts += 1;
            next = proxy.passed() + (1 << 20);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let output = child.wait_with_output().expect("bindery ends");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    println!("{cuts} cuts");
    assert!(cuts >= 2, "{summary}");
    assert!(summary["followers"].as_array().expect("followers").iter().all(|one| one["complete"] == true), "{summary}");
    assert_eq!(entries(&cluster.equal_dumps()), 20_011);
    assert!(!cluster.nodes[2].output().contains("fetching the directory"), "the stream did not resume");
}

/// An invalid record to append to the input, and the phrases expected in the error.
struct Faulty {
    name: &'static str,
    tail: &'static [u8],
    said: &'static [&'static str],
}

const FAULTY: [Faulty; 8] = [
    Faulty {
        name: "another suffix",
        tail: b"dn: o=elsewhere\nobjectClass: organization\no: elsewhere\n",
        said: &["o=elsewhere", "no naming context"],
    },
    Faulty {
        name: "twice in another spelling",
        tail: b"dn: OU=payroll,  DC=Example, dc=COM\nobjectClass: organizationalUnit\nou: Payroll\n",
        said: &["OU=payroll", "twice"],
    },
    Faulty {
        name: "an orphan",
        tail: b"dn: uid=x,ou=Nowhere,dc=example,dc=com\nobjectClass: account\nuid: x\n",
        said: &["uid=x,ou=Nowhere", "parent"],
    },
    Faulty {
        name: "a schema violation",
        tail: b"dn: uid=y,ou=Payroll,dc=example,dc=com\nobjectClass: inetOrgPerson\nuid: y\ncn: y\n",
        said: &["uid=y,ou=Payroll", "sn"],
    },
    Faulty {
        name: "invalid UTF-8",
        tail: b"dn: uid=z,ou=Payroll,dc=example,dc=com\nobjectClass: account\nuid: z\ndescription: \xff\xfe\n",
        said: &["uid=z,ou=Payroll"],
    },
    Faulty {
        name: "a value that is no LDIF",
        tail: b"dn: uid=z,ou=Payroll,dc=example,dc=com\nobjectClass: account\n:v\n",
        said: &["uid=z,ou=Payroll"],
    },
    Faulty {
        name: "a change",
        tail: b"dn: uid=user.1,ou=Payroll,dc=example,dc=com\nchangetype: delete\n",
        said: &["changetype"],
    },
    Faulty {
        name: "a file behind a URL",
        tail: b"dn: uid=z,ou=Payroll,dc=example,dc=com\nobjectClass: account\nuid: z\njpegPhoto:< https://example.invalid/z.jpg\n",
        said: &["uid=z,ou=Payroll"],
    },
];

fn refused(node: &Node, arguments: &[&str]) -> String {
    let output: Output = node.admin(arguments);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy_owned(output.stderr)
}

#[test]
fn invalid_input_is_reported_by_line_and_dn_and_changes_nothing() {
    let cluster = one();
    let node = &cluster.nodes[0];
    let file = people(&cluster, 500);
    let good = std::fs::read(&file).expect("the file of people");
    let lines = good.iter().filter(|byte| **byte == b'\n').count();
    let faulty = cluster.path().join("faulty.ldif");
    for Faulty { name, tail, said } in &FAULTY {
        std::fs::write(&faulty, [&good[..], b"\n", tail].concat()).expect("a file");
        let stderr = refused(node, &["load", text(&faulty)]);
        for said in *said {
            assert!(stderr.contains(said), "{name}: {stderr}");
        }
        let named = (1..=6).any(|offset| stderr.contains(&format!("faulty.ldif:{}:", lines + offset)));
        assert!(named, "{name}: no line above {lines} in {stderr}");
        assert!(stderr.contains("nothing was changed"), "{name}: {stderr}");
        assert_eq!(count(node), 0, "{name}");
        let built = node.data().join("store/store.loading");
        assert!(!built.exists(), "{name}: the partial store was not removed");
        // A dry run reports the same error.
        let tried = refused(node, &["load", "--dry-run", text(&faulty)]);
        assert!(said.iter().all(|said| tried.contains(said)), "{name}: {tried}");
    }
    // `--continue-on-error` reports and skips each invalid record.
    let tails = FAULTY.iter().flat_map(|faulty| [b"\n", faulty.tail].concat()).collect::<Vec<u8>>();
    std::fs::write(&faulty, [&good[..], &tails].concat()).expect("a file");
    let stderr = refused(node, &["load", "--continue-on-error", text(&faulty)]);
    assert_eq!(stderr.matches("faulty.ldif:").count(), FAULTY.len(), "{stderr}");
    assert_eq!(count(node), 511);
}

#[test]
fn truncated_input_changes_nothing() {
    let cluster = one();
    let node = &cluster.nodes[0];
    let file = people(&cluster, 3_000);
    let mut gzip = Command::new("gzip").args(["-k", text(&file)]).spawn().expect("gzip runs");
    assert!(gzip.wait().expect("gzip ends").success());
    let whole = std::fs::read(file.with_extension("ldif.gz")).expect("a compressed file");
    let cut = cluster.path().join("cut.ldif.gz");
    std::fs::write(&cut, &whole[..whole.len() / 2]).expect("a file");
    refused(node, &["load", text(&cut)]);
    assert_eq!(count(node), 0);
    // Kill the client halfway through its input. The node must not wait for the rest.
    let mut child = Command::new(binary())
        .args(["load", "-", "--data"])
        .arg(node.data())
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
        .expect("bindery runs");
    let plain = std::fs::read(&file).expect("the file of people");
    child.stdin.as_mut().expect("a pipe").write_all(&plain[..plain.len() / 2]).expect("a pipe");
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    assert_eq!(load(node, &file)["added"].as_u64(), Some(3_011));
}

/// Writes the given number of entries to a file.
type WriteEntries = dyn Fn(usize, &Path);

/// Writes a tree of organisational units with a fan-out of five, parents first.
fn nested(count: usize, path: &Path) {
    let mut names = vec![SUFFIX.to_owned()];
    let mut text = format!("dn: {SUFFIX}\nobjectClass: domain\ndc: example\n\n");
    for at in 1..count {
        let dn = format!("ou=unit {at},{}", names[(at - 1) / 5]);
        text.push_str(&format!(
            "dn: {dn}\nobjectClass: organizationalUnit\ndescription: Unit number {at} of this directory\n\n"
        ));
        names.push(dn);
    }
    std::fs::write(path, text).expect("a file");
}

#[test]
fn t44_nested_and_flat_entries_load_in_linear_time_within_the_memory_limit() {
    const MEMORY_MIB: u64 = 128;
    let flat = |count: usize, path: &Path| peons::people(count, path);
    let cases: [(&str, usize, &WriteEntries); 2] =
        [("nested", scaled(13_000, 130_000), &nested), ("flat", scaled(10_000, 1_000_000), &flat)];
    for (what, count, write) in cases {
        let measure = |count: usize| {
            let cluster = ProcessCluster::start(ClusterOptions {
                nodes: 1,
                memory: format!("{MEMORY_MIB}MiB"),
                ..ClusterOptions::default()
            });
            define_indexes(&cluster);
            let path = cluster.path().join("entries.ldif");
            write(count, &path);
            let node = &cluster.nodes[0];
            let summary = load(node, &path);
            assert!(summary["added"].as_u64() >= Some(count as u64), "{summary}");
            let peak_mib = node.resident_peak_bytes() >> 20;
            assert!(peak_mib < MEMORY_MIB * 11 / 10, "{what}: {peak_mib} MiB resident");
            let bytes = |path: &Path| std::fs::metadata(path).expect("a file").len();
            let (store, input) = (bytes(&node.data().join("store/store")), bytes(&path));
            let cpu_ms = summary["cpu_ms"].as_u64().expect("a time");
            println!("{what}, {count} entries: CPU {cpu_ms} ms, peak {peak_mib} MiB, {store} bytes of {input}");
            // Allow for the store file growing in large increments.
            assert!(store < 4 * input + (8 << 20), "{what}: the store takes {store} bytes, the input {input}");
            cpu_ms
        };
        // CPU times vary by 40 % on a shared machine. A quadratic load would fail every attempt.
        let is_linear = |_| measure(count / 2) * 23 + 3_000 > measure(count) * 10;
        assert!((0..6).any(is_linear), "{what}: the time grows faster than the input");
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Loader,
    Leader,
    Follower,
    Client,
}

/// Kills `victim` after `delay`, and checks that the load is atomic and can be retried. Returns
/// whether the first load committed.
fn kill_during_load(victim: Victim, delay: Duration) -> bool {
    const PEOPLE: usize = 4_000;
    let mut cluster = ProcessCluster::three();
    define_indexes(&cluster);
    let file = people(&cluster, PEOPLE);
    let leader = cluster.leader();
    let loader = if victim == Victim::Leader { (leader + 1) % 3 } else { leader };
    let mut child = begin_load(&cluster.nodes[loader], &file);
    std::thread::sleep(delay);
    let killed = match victim {
        Victim::Client => {
            child.kill().expect("a child process");
            None
        }
        Victim::Loader | Victim::Leader => Some(leader),
        Victim::Follower => Some((leader + 2) % 3),
    };
    if let Some(killed) = killed {
        cluster.nodes[killed].kill();
        // The surviving nodes keep serving reads.
        for (at, node) in cluster.nodes.iter().enumerate().filter(|(at, _)| *at != killed) {
            let shown = count(node);
            assert!(shown == 0 || shown == PEOPLE + 11, "node {at} shows {shown} entries");
        }
    }
    let output = child.wait_with_output().expect("bindery ends");
    let acknowledged = output.status.success();
    if let Some(killed) = killed {
        cluster.nodes[killed].start();
    }
    cluster.wait_ready(Duration::from_secs(60));
    let shown = entries(&cluster.equal_dumps());
    assert!(shown == 0 || shown == PEOPLE + 11, "{victim:?} killed after {delay:?}: {shown} entries");
    assert!(shown > 0 || !acknowledged, "{victim:?} killed after {delay:?}: acknowledged, and nothing is there");
    if victim == Victim::Follower {
        assert!(acknowledged, "a follower is not needed: {}", String::from_utf8_lossy(&output.stderr));
    }
    if shown == 0 {
        assert_eq!(load(&cluster.nodes[loader], &file)["added"].as_u64(), Some(PEOPLE as u64 + 11));
        assert_eq!(entries(&cluster.equal_dumps()), PEOPLE + 11);
    }
    shown > 0
}

fn kill_at_many_moments(victim: Victim) {
    let rounds = scaled(2, 20);
    let mut whole = 0;
    for round in 0..rounds {
        // Spread the kills over the approximate duration of the load.
        let delay = Duration::from_millis(10 + 1_300 * round as u64 / rounds as u64);
        whole += usize::from(kill_during_load(victim, delay));
    }
    println!("{victim:?}: {whole} of {rounds} loads committed, the others changed nothing");
}

#[test]
fn all_or_nothing_when_the_loading_node_is_killed() {
    kill_at_many_moments(Victim::Loader);
}

#[test]
fn all_or_nothing_when_the_leader_is_killed() {
    kill_at_many_moments(Victim::Leader);
}

#[test]
fn a_load_completes_when_a_follower_is_killed() {
    kill_at_many_moments(Victim::Follower);
}

#[test]
fn all_or_nothing_when_the_client_is_killed() {
    kill_at_many_moments(Victim::Client);
}

/// A small tmpfs that is unmounted on drop.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(path: &Path, mib: usize) -> Option<SmallDisk> {
        std::fs::create_dir_all(path).expect("a folder");
        let size = format!("size={mib}m");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs", text(path)]).output();
        mounted.is_ok_and(|output| output.status.success()).then(|| SmallDisk(path.to_owned()))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because the node may still be running after a failed test.
        let _ = Command::new("umount").args(["-l", text(&self.0)]).status();
    }
}

#[test]
fn a_full_disk_fails_the_load_but_not_the_node() {
    let extra = "[raft]\nretain_log = \"4MiB\"".to_owned();
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 1, extra, ..ClusterOptions::default() });
    // The disk is slightly larger than the log's preallocated space.
    let Some(_disk) = SmallDisk::mount(&cluster.nodes[0].data(), 40) else {
        skip("a small disk cannot be mounted here (that takes root)");
        return;
    };
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    define_indexes(&cluster);
    let node = &cluster.nodes[0];
    let (large, small) = (cluster.path().join("large.ldif"), cluster.path().join("small.ldif"));
    peons::people(40_000, &large);
    peons::people(1_000, &small);
    let stderr = refused(node, &["load", text(&large)]);
    assert!(stderr.contains("no space left") && stderr.contains("nothing was changed"), "{stderr}");
    assert_eq!(count(node), 0);
    assert_eq!(load(node, &small)["added"].as_u64(), Some(1_011));
    assert_eq!(count(node), 1_011);
}
