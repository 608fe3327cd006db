//! Pauses, kills and slows real nodes and fills their disks, while clients use all of them. Each
//! test then checks the clients' history for consistency.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bindery_tests::client::Client;
use bindery_tests::clients::{Clients, Work};
use bindery_tests::count::scaled;
use bindery_tests::counters::{Sight, check_counter};
use bindery_tests::disk::SmallDisk;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, ProcessCluster, SUFFIX, signal};
use bindery_tests::skip;
use bindery_tests::{support, trace};
use bindery_wire::extended::PasswordModifyRequest;
use bindery_wire::oid::extended::{PASSWORD_MODIFY, START_TLS};
use bindery_wire::request::ChangeOperation;
use rustix::process::Signal;

/// The workload of most tests.
const WORK: Work = Work { clients: 9, counters: 3, adds: true };
/// The maximum time to recover from a fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a node's own status.
fn status(cluster: &ProcessCluster, node: usize) -> serde_json::Value {
    let text = cluster.nodes[node].admin_ok(&["status", "--local", "-o", "json"]);
    let answer: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let nodes = answer["nodes"].as_array().expect("nodes");
    nodes.iter().find(|n| n["name"] == cluster.nodes[node].name.as_str()).expect("itself").clone()
}

fn term(cluster: &ProcessCluster, node: usize) -> u64 {
    status(cluster, node)["term"].as_u64().expect("a term")
}

#[test]
fn paused_leaders_serve_no_stale_reads() {
    let mut cluster = ProcessCluster::three();
    let clients = Clients::start(&cluster, WORK);
    for round in 0..scaled(3, 30) {
        clients.wait_for_writes(50, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        let pid = cluster.nodes[leader].pid();
        signal(pid, Signal::STOP);
        std::thread::sleep(Duration::from_millis(700 + 400 * round as u64 % 2000));
        signal(pid, Signal::CONT);
    }
    clients.settle(&mut cluster);
}

#[test]
fn c7_killed_leaders_neither_lose_nor_duplicate_writes() {
    let mut cluster = ProcessCluster::three();
    let clients = Clients::start(&cluster, WORK);
    let mut pauses = Vec::new();
    for _ in 0..scaled(6, 200) {
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let leader = cluster.leader();
        cluster.nodes[leader].kill();
        pauses.push(clients.wait_for_writes(1, RECOVERY_TIMEOUT));
        cluster.nodes[leader].start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
    }
    clients.settle(&mut cluster);
    pauses.sort_unstable();
    let (median, worst) = (pauses[pauses.len() / 2], pauses[pauses.len() - 1]);
    println!("without writes after {} kills: median {median:?}, worst {worst:?}", pauses.len());
    // The targets, 1 s median and 2 s worst case, assume an idle machine. A scaled run shares the
    // machine with other tests and slowed disks, where one election in ten can take 3.5 s.
    let (usual, longest) = (scaled(3, 1), scaled(10, 2));
    assert!(median < Duration::from_secs(usual as u64), "median {median:?}");
    assert!(worst < Duration::from_secs(longest as u64), "worst {worst:?}");
}

#[test]
fn a_rolling_restart_refuses_no_requests() {
    let mut cluster = ProcessCluster::three();
    let clients = Clients::start(&cluster, WORK);
    let restarts = scaled(3, 60);
    for restart in 0..restarts {
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let node = &mut cluster.nodes[restart % 3];
        assert!(node.stop().success(), "{}", node.output());
        node.start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
    }
    let report = clients.settle(&mut cluster);
    // Clients may see only a closed connection, at most once per restart.
    report.refused_only_with(&[]);
    assert!(report.closed <= restarts * WORK.clients, "{report:?}");
}

#[test]
fn t18_fifty_clients_on_three_nodes_count_without_a_gap() {
    let mut cluster = ProcessCluster::three();
    let clients = Clients::start(&cluster, Work { clients: 50, counters: 1, adds: false });
    clients.wait_for_writes(scaled(500, 20_000), Duration::from_secs(600));
    let report = clients.settle(&mut cluster);
    report.refused_only_with(&[]);
}

#[test]
fn c6_a_follower_accepts_every_kind_of_write() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..ClusterOptions::default() });
    let follower = (cluster.leader() + 1) % 3;
    let mut client = Client::connect(cluster.nodes[follower].ldap).expect("a ready node");
    client.extended(START_TLS, None).expect("a connection").ok();
    client.handshake(&cluster.certificates().join("ca.crt")).expect("a handshake");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("a connection").ok();
    client.add_suffix().expect("a connection").ok();
    client.add_person(SUFFIX, "written").expect("a connection").ok();
    let dn = format!("uid=written,{SUFFIX}");
    let password = [(ChangeOperation::Replace, "userPassword", &["new"][..])];
    client.modify(&dn, &password).expect("a connection").ok();
    Client::bound(cluster.nodes[(follower + 1) % 3].ldap, &dn, "new").expect("the password holds everywhere");
    let mut change = Vec::new();
    let request = PasswordModifyRequest { user: Some(dn.as_bytes()), old_password: None, new_password: Some(b"newer") };
    request.write(&mut change);
    client.extended(PASSWORD_MODIFY, Some(&change)).expect("a connection").ok();
    Client::bound(cluster.nodes[(follower + 1) % 3].ldap, &dn, "newer").expect("the password holds everywhere");
    client.modify_dn(&dn, "uid=renamed", true, None).expect("a connection").ok();
    client.delete(&format!("uid=renamed,{SUFFIX}")).expect("a connection").ok();
}

#[test]
fn a_full_disk_stops_one_node_and_loses_nothing() {
    // Log segments are preallocated, so keep them small.
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let mut cluster = ProcessCluster::prepare(ClusterOptions { extra, ..ClusterOptions::default() });
    let mut disks = Vec::new();
    for node in &cluster.nodes {
        match SmallDisk::mount(node.data(), 64) {
            Ok(disk) => disks.push(disk),
            Err(why) => return skip(why),
        }
    }
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.wait_ready(RECOVERY_TIMEOUT);
    let clients = Clients::start(&cluster, WORK);
    for follow in [0, 1] {
        clients.wait_for_writes(100, RECOVERY_TIMEOUT);
        let full = (cluster.leader() + follow) % 3;
        disks[full].fill();
        let pause = clients.wait_for_writes(2000, Duration::from_secs(60));
        println!("{} has a full disk: writes again after {pause:?}", cluster.nodes[full].name);
        disks[full].free();
        // The node may already have exited, as it should when it cannot write.
        cluster.nodes[full].kill();
        cluster.nodes[full].start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
    }
    clients.settle(&mut cluster);
    drop(cluster);
}

/// Disks that fill alike would stop all nodes together.
#[test]
fn when_all_disks_are_almost_full_only_deletions_are_accepted() {
    let extra = "[raft]\nretain_log = \"1MiB\"\ncheckpoint_s = 1\n".to_owned();
    let mut cluster = ProcessCluster::prepare(ClusterOptions { extra, ..ClusterOptions::default() });
    let mut disks = Vec::new();
    for node in &cluster.nodes {
        match SmallDisk::mount(node.data(), 24) {
            Ok(disk) => disks.push(disk),
            Err(why) => {
                return skip(why);
            }
        }
    }
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.wait_ready(RECOVERY_TIMEOUT);
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add_suffix().expect("a connection").ok();
    // The entry, its history and the log each hold a copy. The writes between two checks of the
    // free space must fit into the reserve of these tiny disks.
    let photograph = "x".repeat(20_000);
    let dn = |at: usize| format!("cn=portrait {at},{SUFFIX}");
    let fill = |client: &mut Client, from: usize| {
        let refused = (from..from + 1_000).find_map(|at| {
            // The room is looked at once a second.
            std::thread::sleep(Duration::from_millis(30));
            let attributes = [("objectClass", &["inetOrgPerson"][..]), ("sn", &["x"]), ("jpegPhoto", &[&photograph])];
            let answer = client.add(&dn(at), &attributes).expect("a connection");
            (answer.code != 0).then_some((at, answer))
        });
        refused.expect("the disks are small")
    };
    let (added, answer) = fill(&mut client, 0);
    assert!(
        answer.code == 53 && answer.diagnostic.contains("almost full"),
        "{answer:?}\n{}",
        cluster.nodes[0].output()
    );
    assert!(added > 50, "{added}");
    client.delete(&dn(0)).expect("a connection").ok();
    let mut other = Client::admin(cluster.nodes[1].ldap).expect("a ready node");
    // The log may have given back a part of its room meanwhile.
    assert_eq!(fill(&mut other, added).1.code, 53);
    // A load stops there, and no entry is to blame. Room may come back before it begins.
    let stopped = (0..5).find_map(|round| {
        fill(&mut other, 2_000 * (round + 1));
        let file = cluster.path().join("late.ldif");
        let entry = format!("dn: cn=late {round},{SUFFIX}\nobjectClass: person\nsn: x\n");
        std::fs::write(&file, entry).expect("a file");
        let output = cluster.nodes[1].admin(&["load", "--continue-on-error", file.to_str().expect("UTF-8 path")]);
        (!output.status.success()).then(|| String::from_utf8_lossy_owned(output.stderr))
    });
    let stopped = stopped.expect("the disks are almost full");
    assert!(stopped.contains("almost full") && !stopped.contains("cn=late"), "{stopped}");
    other.delete(&dn(1)).expect("a connection").ok();
    for node in &mut cluster.nodes {
        assert!(node.stop().success(), "{}", node.output());
    }
    drop(cluster);
}

#[test]
fn the_reserve_holds_on_a_disk_that_has_only_the_store_or_the_log() {
    for part in ["store", "raft"] {
        let extra = "[raft]\nretain_log = \"1MiB\"\n".to_owned();
        let mut cluster = ProcessCluster::prepare(ClusterOptions { extra, ..support::single() });
        let folder = cluster.nodes[0].data().join(part);
        let _disk = match SmallDisk::mount(folder.clone(), 64) {
            Ok(disk) => disk,
            Err(why) => return skip(why),
        };
        cluster.nodes[0].start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
        let node = &cluster.nodes[0];
        let mut client = Client::admin(node.ldap).expect("a ready node");
        client.add_suffix().expect("a connection").ok();

        client.add_person(SUFFIX, "early").expect("a connection").ok();

        let space = rustix::fs::statvfs(&folder).expect("a mounted disk");
        let filler = vec![1; (space.f_bavail * space.f_frsize) as usize - (3 << 20)];
        std::fs::write(folder.join("filler"), filler).expect("space");
        support::eventually(node, |node| support::answers(node, "/ready?write", 503, "almost full"));
        assert_eq!(client.add_person(SUFFIX, "late").expect("a connection").code, 53);
        node.admin_ok(&["account", "lock", &format!("uid=early,{SUFFIX}")]);
        assert!(support::metric(node, "bindery_disk_free_bytes") < f64::from(4 << 20));

        std::fs::remove_file(folder.join("filler")).expect("it was written");
        support::eventually(node, |node| support::answers(node, "/ready?write", 200, ""));
        client.add_person(SUFFIX, "late").expect("a connection").ok();
        drop(cluster);
    }
}

#[test]
fn a_slow_disk_causes_no_election_or_data_loss() {
    if !trace::traceable() {
        return;
    }
    slow_down_in_turn(ProcessCluster::three(), &[(1, 300), (1, 700)]);
    // To take over as the leader, a node must complete three syncs within an election timeout.
    let extra = "[raft]\nelection_ms = [1000, 2000]\n".to_owned();
    slow_down_in_turn(ProcessCluster::start(ClusterOptions { extra, ..ClusterOptions::default() }), &[(0, 100)]);
}

/// Each round names a node by its distance from the leader, and the delay of its syncs.
fn slow_down_in_turn(mut cluster: ProcessCluster, rounds: &[(usize, u64)]) {
    let clients = Clients::start(&cluster, WORK);
    clients.wait_for_writes(100, RECOVERY_TIMEOUT);
    for &(follow, longer_ms) in rounds {
        let slow = (cluster.leader() + follow) % 3;
        cluster.nodes[slow].kill();
        cluster.nodes[slow].start_behind(trace::slow_syncs(Duration::from_millis(longer_ms)));
        cluster.wait_ready(RECOVERY_TIMEOUT);
        let name = cluster.nodes[slow].name.clone();
        if follow == 0 {
            cluster.nodes[(slow + 1) % 3].admin_ok(&["leader", "transfer", "--to", &name]);
        }
        let term = term(&cluster, (slow + 1) % 3);
        let pause = clients.wait_for_writes(30, RECOVERY_TIMEOUT);
        println!("{name} syncs {longer_ms} ms longer (leading: {}): a write after {pause:?}", follow == 0);
        assert_eq!(term, self::term(&cluster, (slow + 1) % 3), "a slow disk alone changes no leader");
        cluster.nodes[slow].kill();
        cluster.nodes[slow].start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
    }
    clients.settle(&mut cluster);
}

/// Resource usage as (resident bytes, file descriptors, disk bytes).
type Use = (u64, u64, u64);

fn most(cluster: &ProcessCluster) -> Use {
    cluster.nodes.iter().fold((0, 0, 0), |most, node| {
        (most.0.max(node.resident_bytes()), most.1.max(node.descriptors() as u64), most.2.max(node.disk_bytes()))
    })
}

#[test]
fn repeated_kills_leak_no_resources() {
    let extra = "[raft]\nretain_log = \"4MiB\"\ncheckpoint_s = 2\n".to_owned();
    let mut cluster = ProcessCluster::start(ClusterOptions { extra, ..ClusterOptions::default() });
    let clients = Clients::start(&cluster, Work { adds: false, ..WORK });
    // With its default limit, the history would grow throughout the run.
    cluster.nodes[0].admin_ok(&["config", "set", "history.mib", "1"]);
    let pause = Duration::from_secs(scaled(4, 20) as u64);
    let rounds = scaled(9, 180);
    let mut uses = Vec::new();
    for round in 0..rounds {
        std::thread::sleep(pause);
        uses.push(most(&cluster));
        let killed = round % 3;
        cluster.nodes[killed].kill();
        clients.wait_for_writes(1, RECOVERY_TIMEOUT);
        cluster.nodes[killed].start();
        cluster.wait_ready(RECOVERY_TIMEOUT);
    }
    clients.settle(&mut cluster);
    let highest = |part: &[Use]| part.iter().fold((0, 0, 0), |a: Use, b| (a.0.max(b.0), a.1.max(b.1), a.2.max(b.2)));
    // Ignore the first third, in which caches fill and the log grows to its retention limit.
    let (middle, end) = (highest(&uses[rounds / 3..2 * rounds / 3]), highest(&uses[2 * rounds / 3..]));
    println!("resident bytes, descriptors, disk bytes: {middle:?}, later {end:?}");
    let flat = |before: u64, after: u64| after as f64 <= before as f64 * 1.25;
    // The log grows and shrinks by whole 4 MiB segments. A third of a short run may miss the peak,
    // so allow one extra segment there.
    let disk = end.2.saturating_sub(scaled(4 << 20, 0) as u64);
    assert!(flat(middle.0, end.0) && flat(middle.1, end.1) && flat(middle.2, disk), "{middle:?}, later {end:?}");
}

#[test]
fn an_inconsistent_history_is_detected() {
    let start = Instant::now();
    let at = |ms: u64| start + Duration::from_millis(ms);
    let check = |sights: &[(u64, bool, u64, u64)], end| {
        let sight = |(value, written, began, ended): &(u64, bool, u64, u64)| Sight {
            counter: 0,
            value: *value,
            written: *written,
            began: at(*began),
            ended: at(*ended),
        };
        check_counter(&sights.iter().map(sight).collect::<Vec<_>>(), &BTreeMap::new(), 0, end)
    };
    let good = [(1, true, 0, 10), (0, false, 5, 8), (1, false, 11, 12), (2, true, 20, 30), (2, false, 21, 25)];
    assert_eq!(check(&good, 2), Ok(()));
    let wrong = |sights: &[(u64, bool, u64, u64)], end| check(sights, end).unwrap_err();
    assert!(wrong(&[(1, true, 0, 10), (1, true, 0, 10)], 1).contains("two clients"));
    assert!(wrong(&[(1, true, 0, 10)], 2).contains("nobody can have"));
    assert!(wrong(&[(1, true, 0, 10), (2, true, 11, 12)], 1).contains("it stands at 1"));
    assert!(wrong(&[(1, true, 0, 10), (0, false, 11, 12)], 1).contains("was seen before"));
    assert!(wrong(&[(1, true, 0, 10), (2, true, 11, 12), (2, false, 0, 5), (1, false, 6, 7)], 2).contains("seen"));
}
