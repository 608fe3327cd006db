//! The `memory` setting. A node loads and serves a directory that does not fit in memory, and its
//! resident size stays below 110 % of the setting.

use std::process::Command;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::faulty_file::Rng;
use bindery_tests::peons;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX, compile_preload};
use bindery_tests::support::{patience, single};

const MIB: u64 = 1 << 20;
const MEMORY_MIB: u64 = 128;
/// With 21 indexes, the store is larger than the memory setting.
const PEOPLE: usize = 100_000;
/// The number of connections that search concurrently.
const CONNECTIONS: u64 = 16;
const SEARCH_DURATION: Duration = Duration::from_secs(10);

#[test]
fn resident_memory_stays_below_110_percent_of_the_limit() {
    let memory = format!("{MEMORY_MIB}MiB");
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, memory, ..Default::default() });
    let node = &cluster.nodes[0];
    let idle = node.settled_resident_bytes();
    let (ldif, indices) = (cluster.path().join("people.ldif"), cluster.path().join("indices.conf"));
    peons::people(PEOPLE, &ldif);
    peons::indices(&indices);
    node.admin_ok(&["index", "add", "--file", &indices.to_string_lossy()]);

    let started = Instant::now();
    node.admin_ok(&["load", &ldif.to_string_lossy()]);
    let (load_s, loaded) = (started.elapsed().as_secs_f64(), node.resident_peak_bytes());

    // Each connection binds first, so the peak includes password hashing.
    let address = node.ldap;
    let searches: u64 = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CONNECTIONS).map(|seed| scope.spawn(move || search_people(address, seed))).collect();
        threads.into_iter().map(|thread| thread.join().expect("searches")).sum()
    });

    let peak = node.resident_peak_bytes();
    println!(
        "memory {MEMORY_MIB} MiB: resident {} MiB idle, peak {} MiB after loading {PEOPLE} people with 21 indexes in \
         {load_s:.1} s, peak {} MiB after {searches} searches",
        idle / MIB,
        loaded / MIB,
        peak / MIB,
    );
    node.assert_peak_within(MEMORY_MIB);
}

/// The number of clients that request a large result and do not read it.
const SLOW_CLIENTS: usize = 150;
/// Yields about 4 MiB of results, which exceeds the socket buffers.
const SLOW_PEOPLE: usize = 3000;

#[test]
fn slow_and_idle_clients_hold_little_memory() {
    let memory = format!("{MEMORY_MIB}MiB");
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, memory, ..Default::default() });
    let node = &cluster.nodes[0];
    let ldif = cluster.path().join("people.ldif");
    peons::people(SLOW_PEOPLE, &ldif);
    node.admin_ok(&["load", &ldif.to_string_lossy()]);
    let all = search(SUFFIX, "(uid=*)");
    let found = Client::admin(node.ldap).and_then(|mut client| client.search(&all)).expect("an answer").ok();
    assert_eq!(found.entries.len(), SLOW_PEOPLE);
    // Pick a user with a cheap password hash.
    let user = &found.entries[7];
    let (uid, dn) = (user.values("uid")[0].clone(), user.dn.clone());
    let password = uid.replace("user.", "secret");
    let mut clients: Vec<Client> =
        (0..SLOW_CLIENTS).map(|_| Client::bound(node.ldap, &dn, &password).expect("a connection")).collect();
    let connected = node.settled_resident_bytes();
    for client in &mut clients {
        client.search(&all.clone().size_limit(80)).expect("an answer");
    }
    // The allocator releases pages only while it is in use, so keep connecting.
    let end = Instant::now() + Duration::from_secs(30);
    let resting = loop {
        std::thread::sleep(Duration::from_millis(500));
        Client::admin(node.ldap).expect("a connection");
        let resting = node.resident_bytes().saturating_sub(connected);
        if resting < 5 * MIB || Instant::now() > end {
            break resting;
        }
    };
    for client in &mut clients {
        client.send_search(&all).expect("a connection");
    }
    std::thread::sleep(Duration::from_secs(10));
    let slow = node.resident_bytes().saturating_sub(connected);
    println!(
        "{SLOW_CLIENTS} connections: {} KiB more at rest after searches, {} KiB while answers wait",
        resting >> 10,
        slow >> 10
    );
    assert!(resting < 5 * MIB, "{} KiB", resting >> 10);
    assert!(slow < 15 * MIB, "{} KiB", slow >> 10);
}

/// Searches for random people for a fixed time, and returns the number of searches.
fn search_people(address: std::net::SocketAddr, seed: u64) -> u64 {
    let mut client = Client::admin(address).expect("a connection");
    let mut rng = Rng::new(seed);
    let started = Instant::now();
    let mut count = 0;
    while started.elapsed() < SEARCH_DURATION {
        let filter = format!("(uid=user.{})", rng.below(PEOPLE as u64));
        let found = client.search(&search(SUFFIX, &filter)).expect("an answer").ok();
        assert_eq!(found.entries.len(), 1, "{filter}");
        count += 1;
    }
    count
}

/// Makes a process see 128 cores.
const MANY_CORES: &str = "
#include <string.h>
int sched_getaffinity(int process, size_t bytes, char *set) {
    memset(set, 0, bytes);
    memset(set, 0xff, 16);
    return 0;
}
";

/// Debian and RHEL use huge pages unasked. Here, the allocator asks for them for its own tables.
#[test]
fn the_smallest_node_fits_on_a_machine_with_many_cores_and_huge_pages() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { memory: format!("{MEMORY_MIB}MiB"), ..single() });
    let node = &mut cluster.nodes[0];
    compile_preload(&node.directory, "cores", MANY_CORES);
    let mut command = Command::new("env");
    command.args(["LD_PRELOAD=./cores.so", "_RJEM_MALLOC_CONF=metadata_thp:always"]).current_dir(&node.directory);
    node.start_behind(command);
    node.wait_ready(Instant::now() + patience());
    node.assert_peak_within(MEMORY_MIB);
}
