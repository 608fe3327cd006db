//! Loads into a non-empty directory. The node validates the whole input, then adds it in batches
//! while other clients keep working.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::peons;
use bindery_tests::process::{
    ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary, stop_equal,
};

/// The number of people in the directory before the load.
const PRESENT: usize = 500;

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8 path")
}

/// Starts a cluster with [`PRESENT`] people and the 21 indexes.
fn cluster(nodes: usize) -> ProcessCluster {
    let cluster = ProcessCluster::start(ClusterOptions { nodes, ..ClusterOptions::default() });
    let (indexes, people) = (cluster.path().join("indexes.conf"), cluster.path().join("present.ldif"));
    peons::indices(&indexes);
    peons::people(PRESENT, &people);
    cluster.nodes[0].admin_ok(&["index", "add", "--file", text(&indexes)]);
    cluster.nodes[0].admin_ok(&["load", text(&people)]);
    cluster
}

/// Writes `count` new people to an LDIF file.
fn more(cluster: &ProcessCluster, count: usize) -> PathBuf {
    let path = cluster.path().join("more.ldif");
    peons::more_people(PRESENT, count, &path);
    path
}

fn refused(node: &Node, arguments: &[&str]) -> String {
    let output = node.admin(arguments);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn entries(dump: &str) -> usize {
    dump.lines().filter(|line| line.starts_with("dn:")).count()
}

fn load(node: &Node, arguments: &[&str]) -> serde_json::Value {
    let arguments: Vec<&str> = ["load", "-o", "json"].iter().chain(arguments).copied().collect();
    serde_json::from_str(&node.admin_ok(&arguments)).expect("JSON")
}

#[test]
fn u89_a_large_load_into_a_skeleton_is_a_bulk_load_that_keeps_it() {
    let mut cluster = ProcessCluster::start(ClusterOptions::default());
    let (node, people, small) = (&cluster.nodes[1], cluster.path().join("people.ldif"), cluster.path().join("small"));
    peons::people(5_000, &people);
    let unit = |name: &str| format!("dn: ou={name},{SUFFIX}\nobjectClass: organizationalUnit\nou: {name}\n\n");
    std::fs::write(&small, format!("dn: {SUFFIX}\nobjectClass: domain\ndescription: kept\n\n")).expect("a file");
    load(node, &[text(&small)]);
    std::fs::write(&small, ["gone", "child", "parent"].map(unit).concat()).expect("a file");
    assert_eq!(load(node, &[text(&small)])["bulk"], false);
    // Leave a gap among the ids, and a child whose id is below that of its parent.
    let changes = format!(
        "dn: ou=gone,{SUFFIX}\nchangetype: delete\n\ndn: ou=child,{SUFFIX}\nchangetype: moddn\nnewrdn: ou=child\n\
         deleteoldrdn: 0\nnewsuperior: ou=parent,{SUFFIX}\n"
    );
    std::fs::write(&small, changes).expect("a file");
    let mut modify = Command::new("ldapmodify");
    modify.args([
        "-x",
        "-H",
        &format!("ldap://{}", node.ldap),
        "-D",
        ADMIN_DN,
        "-w",
        ADMIN_PASSWORD,
        "-f",
        text(&small),
    ]);
    assert!(modify.output().expect("ldapmodify runs").status.success());
    let before = node.admin_ok(&["dump"]);

    assert!(refused(node, &["load", text(&people)]).contains("exists already"));
    assert_eq!(node.admin_ok(&["dump"]), before);
    let summary = load(node, &["--existing", "skip", text(&people)]);
    assert_eq!(
        [&summary["bulk"], &summary["added"], &summary["skipped"]].map(ToString::to_string),
        ["true", "5010", "1"]
    );
    let after = node.admin_ok(&["dump"]);
    assert!(before.split("\n\n").all(|entry| after.contains(entry)), "{before}");
    assert_eq!(entries(&after), 5_013);
    for other in &cluster.nodes {
        let found =
            Client::admin(other.ldap).and_then(|mut own| own.search(&search(SUFFIX, "(|(ou=child)(uid=user.9))")));
        assert_eq!(found.expect("an answer").entries.len(), 2);
    }
    stop_equal(&mut cluster.nodes);
}

#[test]
fn a_large_load_does_not_block_a_directory_with_an_account() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let (node, first) = (&cluster.nodes[0], cluster.path().join("first.ldif"));
    peons::people(1, &first);
    load(node, &[text(&first)]);
    assert_eq!(load(node, &[text(&more(&cluster, 5_000))])["bulk"], false);
}

#[test]
fn t43_a_faulty_entry_anywhere_in_the_input_changes_nothing() {
    let cluster = cluster(1);
    let node = &cluster.nodes[0];
    // The full run places the invalid entry where case T43 has it.
    let good = std::fs::read(more(&cluster, scaled(2_000, 50_000))).expect("a file");
    let before = node.admin_ok(&["dump"]);
    let lines = good.iter().filter(|byte| **byte == b'\n').count();
    let faulty = cluster.path().join("faulty.ldif");
    let person = |dn: &str| format!("dn: {dn}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\n");
    let cases = [
        ("it exists in another spelling", person("UID=User.7,  ou=PLANNING, dc=Example,dc=com"), "exists already"),
        ("it is a duplicate", person("uid=user.501,ou=Planning,dc=example,dc=com"), "twice"),
        ("it has no parent", person("uid=x,ou=Nowhere,dc=example,dc=com"), "parent"),
        ("it belongs elsewhere", person("uid=x,o=elsewhere"), "no naming context"),
        ("it breaks the schema", person("uid=x,ou=Payroll,dc=example,dc=com").replace("sn: x\n", ""), "sn"),
        ("it is a change", "dn: uid=x,ou=Payroll,dc=example,dc=com\nchangetype: delete\n".to_owned(), "changetype"),
    ];
    // The first two cases need the actual DNs of their people.
    let placed = |number: usize, text: &str| {
        let whole = format!("{before}\n{}", String::from_utf8_lossy(&good));
        let start = whole.find(&format!("dn: uid=user.{number},")).expect("the person");
        let dn = whole[start + 4..].lines().next().expect("a line");
        text.lines()
            .skip(1)
            .fold(format!("dn: {}\n", dn.replace("dc=example", "DC=Example")), |text, line| text + line + "\n")
    };
    let mut all = good.clone();
    for (at, (what, tail, said)) in cases.iter().enumerate() {
        let tail = match at {
            0 => placed(7, tail),
            1 => placed(501, tail),
            _ => tail.clone(),
        };
        std::fs::write(&faulty, [&good[..], b"\n", tail.as_bytes()].concat()).expect("a file");
        for arguments in [&["load", text(&faulty)][..], &["load", "--dry-run", text(&faulty)]] {
            let stderr = refused(node, arguments);
            let named = (1..=6).any(|offset| stderr.contains(&format!("faulty.ldif:{}:", lines + offset)));
            assert!(named && stderr.contains(said), "{what}: no line above {lines}, or not {said}, in {stderr}");
            assert!(stderr.contains("nothing was changed"), "{what}: {stderr}");
        }
        all.extend_from_slice(b"\n");
        all.extend_from_slice(tail.as_bytes());
    }
    assert!(node.admin_ok(&["dump"]) == before, "the directory has changed");
    // `--continue-on-error` reports and skips each invalid record.
    std::fs::write(&faulty, &all).expect("a file");
    let stderr = refused(node, &["load", "--continue-on-error", text(&faulty)]);
    assert_eq!(stderr.matches("faulty.ldif:").count(), cases.len(), "{stderr}");
    assert_eq!(entries(&node.admin_ok(&["dump"])), PRESENT + 11 + scaled(2_000, 50_000));
}

#[test]
fn entries_may_precede_their_parents_and_skip_or_replace_existing_ones() {
    let cluster = cluster(3);
    let node = &cluster.nodes[1];
    let file = cluster.path().join("tree.ldif");
    let unit =
        |dn: &str, text: &str| format!("dn: {dn},{SUFFIX}\nobjectClass: organizationalUnit\ndescription: {text}\n\n");
    // Children precede their parents, up to two levels deep.
    let deep = ["ou=c,ou=b,ou=a", "ou=b,ou=a", "ou=y,ou=x", "ou=a", "ou=z,ou=x", "ou=x", "ou=d,ou=b,ou=a"];
    let first: String = deep.iter().map(|dn| unit(dn, "first")).collect();
    std::fs::write(&file, &first).expect("a file");
    assert_eq!(load(node, &[text(&file)])["added"], deep.len());
    let texts = |text: &str| node.admin_ok(&["dump"]).matches(&format!("description: {text}\n")).count();
    assert_eq!(texts("first"), deep.len());
    std::fs::write(&file, first.replace("first", "second") + &unit("ou=e,ou=a", "second")).expect("a file");
    let summary = load(node, &["--existing", "skip", text(&file)]);
    assert_eq!((&summary["added"], &summary["skipped"]), (&1.into(), &deep.len().into()), "{summary}");
    assert_eq!(texts("second"), 1);
    let summary = load(node, &["--existing", "replace", text(&file)]);
    assert_eq!((&summary["added"], &summary["replaced"]), (&0.into(), &(deep.len() + 1).into()), "{summary}");
    assert_eq!(texts("second"), deep.len() + 1);
    cluster.equal_dumps();
}

#[test]
fn a_load_begins_with_a_short_block_and_then_lengthens_them() {
    const COUNT: usize = 1_500;
    for existing in [&["--existing", "skip"][..], &["--mirror"]] {
        let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
        let (node, file) = (&cluster.nodes[0], cluster.path().join("people.ldif"));
        peons::people(1, &file);
        load(node, &[text(&file)]);
        peons::people(1 + COUNT, &file);
        assert_eq!(load(node, &[existing, &[text(&file)]].concat())["added"], COUNT);

        let history = node.admin_ok(&["history", "-o", "json"]);
        let records = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
        let mut blocks = BTreeMap::<u64, usize>::new();
        for record in records.filter(|record| record["kind"] == "add") {
            *blocks.entry(record["index"].as_u64().expect("an index")).or_default() += 1;
        }
        let lengths: Vec<usize> = blocks.into_values().collect();
        assert_eq!(lengths.iter().sum::<usize>(), COUNT, "{existing:?}");
        assert!(lengths[0] <= 64 && lengths.iter().any(|length| *length > 64), "{existing:?}: {lengths:?}");
    }
}

fn begin(node: &Node, arguments: &[&str]) -> Child {
    let mut command = Command::new(binary());
    command.arg("load").args(arguments).arg("--data").arg(node.data());
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("bindery runs")
}

/// Waits until the first loaded person is visible. Returns false if the load ends first.
fn has_begun(node: &Node, child: &mut Child) -> bool {
    let mut client = Client::admin(node.ldap).expect("a ready node");
    while child.try_wait().expect("waitable").is_none() {
        let filter = format!("(uid=user.{PRESENT})");
        if !client.search(&search(SUFFIX, &filter).attributes(&["1.1"])).expect("an answer").ok().entries.is_empty() {
            return true;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    false
}

#[test]
fn a_conflict_stops_the_load_and_prints_how_to_resume() {
    let cluster = cluster(1);
    let node = &cluster.nodes[0];
    let count = scaled(8_000, 50_000);
    let file = more(&cluster, count);
    let people = std::fs::read_to_string(&file).expect("a file");
    let last = people.lines().filter_map(|line| line.strip_prefix("dn: ")).next_back().expect("somebody");
    let mut child = begin(node, &[text(&file)]);
    assert!(has_begun(node, &mut child), "the load finished before the conflicting add");
    let mut client = Client::admin(node.ldap).expect("a ready node");
    let attributes: [(&str, &[&str]); 3] =
        [("objectClass", &["inetOrgPerson"]), ("cn", &["other"]), ("sn", &["other"])];
    client.add(last, &attributes).expect("a connection").ok();
    let output = child.wait_with_output().expect("bindery ends");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains(last) && stderr.contains("exists"), "{stderr}");
    let command = stderr.lines().find_map(|line| line.trim().strip_prefix("bindery load ")).expect("a resume hint");
    assert_eq!(command, format!("--existing skip {} --data {}", text(&file), text(&node.data())));
    node.admin_ok(&["load", "--existing", "skip", text(&file)]);
    let dump = node.admin_ok(&["dump"]);
    assert_eq!(entries(&dump), PRESENT + 11 + count);
    assert!(dump.contains("cn: other"), "the other client's entry has been replaced");
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Leader,
    Follower,
    Client,
}

/// Kills `victim` during a load with a concurrent writer. Acknowledged writes must survive, and
/// repeating the load must complete it.
fn resumes_after_a_kill(victim: Victim) {
    let mut cluster = cluster(3);
    let count = scaled(3_000, 20_000);
    let file = more(&cluster, count);
    for round in 0..scaled(1, 10) {
        let leader = cluster.leader();
        let killed = if victim == Victim::Leader { leader } else { (leader + 1) % 3 };
        let loader = (killed + 1) % 3;
        let mut child = begin(&cluster.nodes[loader], &["--existing", "skip", text(&file)]);
        has_begun(&cluster.nodes[loader], &mut child);
        std::thread::sleep(Duration::from_millis(37 * round as u64));
        match victim {
            Victim::Client => child.kill().expect("a child process"),
            Victim::Leader | Victim::Follower => cluster.nodes[killed].kill(),
        }
        let uid = format!("beside-{round}");
        let mut client = Client::admin(cluster.nodes[loader].ldap).expect("a ready node");
        let end = Instant::now() + Duration::from_secs(20);
        while !matches!(client.add_person(SUFFIX, &uid).expect("a connection").code, 0 | 68) {
            assert!(Instant::now() < end, "no write beside the load after the kill");
        }
        let output = child.wait_with_output().expect("bindery ends");
        if victim == Victim::Follower {
            assert!(output.status.success(), "a follower is not needed: {}", String::from_utf8_lossy(&output.stderr));
        }
        if victim != Victim::Client {
            cluster.nodes[killed].start();
            cluster.wait_ready(Duration::from_secs(60));
        }
        cluster.nodes[loader].admin_ok(&["load", "--existing", "skip", text(&file)]);
        assert_eq!(entries(&cluster.equal_dumps()), PRESENT + 11 + count + round + 1);
    }
    for node in &mut cluster.nodes {
        assert!(node.stop().success(), "{}", node.output());
        let checked = node.admin_ok(&["check"]);
        assert!(checked.contains("all is well"), "{checked}");
    }
}

#[test]
fn a_load_resumes_after_the_leader_is_killed() {
    resumes_after_a_kill(Victim::Leader);
}

#[test]
fn a_load_continues_after_a_follower_is_killed() {
    resumes_after_a_kill(Victim::Follower);
}

#[test]
fn a_load_resumes_after_its_client_is_killed() {
    resumes_after_a_kill(Victim::Client);
}

/// Returns the sorted latencies, in microseconds, of two clients that search by uid while `work`
/// runs.
fn latencies(node: &Node, work: impl FnOnce()) -> Vec<u128> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..2)
            .map(|client| {
                let stop = &stop;
                scope.spawn(move || {
                    let mut connection = Client::admin(node.ldap).expect("a ready node");
                    let mut taken = Vec::new();
                    while !stop.load(Ordering::Relaxed) {
                        let filter = format!("(uid=user.{})", (taken.len() * 7 + client) % PRESENT);
                        let began = Instant::now();
                        assert_eq!(
                            connection.search(&search(SUFFIX, &filter)).expect("an answer").ok().entries.len(),
                            1
                        );
                        taken.push(began.elapsed().as_micros());
                        // Simulate think time.
                        std::thread::sleep(Duration::from_micros(500));
                    }
                    taken
                })
            })
            .collect();
        work();
        stop.store(true, Ordering::Relaxed);
        let mut all: Vec<u128> = clients.into_iter().flat_map(|client| client.join().expect("a client")).collect();
        all.sort_unstable();
        all
    })
}

#[test]
fn searches_and_writes_continue_during_a_load() {
    let cluster = cluster(1);
    let node = &cluster.nodes[0];
    let (rounds, count) = (scaled(3, 5), scaled(2_000, 40_000));
    let quantile = |sorted: &[u128], share: usize| sorted[(sorted.len() - 1) * share / 100];
    let mut ratios = Vec::new();
    for round in 0..rounds {
        let file = cluster.path().join("round.ldif");
        peons::more_people(PRESENT + round * count, count, &file);
        let mut longest_write = Duration::ZERO;
        let beside = latencies(node, || {
            let mut child = begin(node, &[text(&file)]);
            let mut client = Client::admin(node.ldap).expect("a ready node");
            let mut writes = 0;
            while child.try_wait().expect("waitable").is_none() {
                let began = Instant::now();
                client.add_person(SUFFIX, &format!("w{round}-{writes}")).expect("a connection").ok();
                longest_write = longest_write.max(began.elapsed());
                writes += 1;
                std::thread::sleep(Duration::from_millis(5));
            }
            let output = child.wait_with_output().expect("bindery ends");
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            assert!(writes > 5, "{writes} writes beside the load");
        });
        let alone = latencies(node, || {
            let mut client = Client::admin(node.ldap).expect("a ready node");
            for write in 0..200 {
                client.add_person(SUFFIX, &format!("a{round}-{write}")).expect("a connection").ok();
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        let [alone_us, beside_us] = [&alone, &beside].map(|sorted| [50, 99].map(|share| quantile(sorted, share)));
        println!(
            "search p50 and p99: alone {alone_us:?} us, beside a load {beside_us:?} us; the longest write took {longest_write:?}"
        );
        assert!(longest_write < Duration::from_secs(5), "a write waited for {longest_write:?}");
        ratios.push(beside_us[1] as f64 / alone_us[1] as f64);
    }
    ratios.sort_by(f64::total_cmp);
    let ratio = ratios[ratios.len() / 2];
    println!("search p99 beside a load: {ratio:.2} times that without, in the median");
    // The target is a factor of 2. A scaled run has few samples and competes with other tests.
    let most = scaled(20, 2) as f64;
    assert!(ratio <= most, "searches wait for the load: {ratio:.2} times the p99");
}
