//! Many new clients at once, as after the failure of another node.

use std::time::{Duration, Instant};

use bindery_model::password::Scheme;
use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, signal};
use rustix::process::Signal;

use crate::support::*;

const CROWD: usize = 500;
/// The connection limit of a node with 128 MiB.
const LIMIT: usize = 614;

fn connect(node: &Node, count: usize) -> Vec<Client> {
    raise_file_limit();
    (0..count).map(|_| Client::connect(node.ldap).unwrap()).collect()
}

fn log_in_all(clients: &mut [Client]) {
    let ids: Vec<_> = clients.iter_mut().map(|client| client.send_bind(&dn("u0"), "secret").unwrap()).collect();
    for (client, id) in clients.iter_mut().zip(ids) {
        client.receive_outcome(id).unwrap().ok();
    }
}

#[test]
fn the_kernel_holds_a_crowd_until_the_node_accepts_it() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    if allowed.trim().parse::<usize>().unwrap() < CROWD {
        return println!("SKIPPED: net.core.somaxconn is under {CROWD}");
    }
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    signal(node.pid(), Signal::STOP);
    let mut crowd = connect(node, CROWD);
    signal(node.pid(), Signal::CONT);
    log_in_all(&mut crowd);
}

#[test]
fn a_crowd_replaces_idle_anonymous_connections_without_pauses() {
    const EVICTION_INTERVAL: Duration = Duration::from_millis(20);
    const DORMANT_AFTER: Duration = Duration::from_secs(5);
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let (mut bound, _idle) = (login(node, "u0"), connect(node, LIMIT));
    eventually(node, |node| node.output().contains("LDAP connections are in use"));
    std::thread::sleep(DORMANT_AFTER);
    let began = Instant::now();
    log_in_all(&mut connect(node, CROWD));
    assert!(began.elapsed() < EVICTION_INTERVAL * CROWD as u32, "{:?}", began.elapsed());
    has(&bound.who_am_i().unwrap(), "u0");
}

#[test]
fn the_passwords_of_a_crowd_that_has_left_are_not_hashed() {
    let hash = String::from_utf8(Scheme::Argon2id.hash(b"secret", [7; 16])).unwrap();
    let cluster = loaded(single(), &people(1).replace(HASH, &hash));
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    let logins =
        || node.output().lines().filter(|line| line.contains(&dn("u0"))).map(str::to_owned).collect::<Vec<_>>();
    eventually(node, |node| {
        login(node, "u0");
        !logins().is_empty()
    });
    for mut client in connect(node, CROWD) {
        client.send_bind(&dn("u0"), "secret").unwrap();
    }
    login(node, "u0");
    eventually(node, |_| logins().len() > CROWD);
    let skipped = logins().iter().filter(|line| line.contains("busy")).count();
    assert!(skipped > CROWD / 2, "{skipped}");
}

#[test]
fn a_crowd_of_stalled_handshakes_delays_no_other() {
    /// Half of the time after which the node would close them.
    const LONGEST: Duration = Duration::from_secs(5);
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let node = &cluster.nodes[0];
    let stall = |number: usize| {
        let mut client = Client::connect(node.ldaps).unwrap();
        client.send_raw(&[0x16, 3, 1][..number % 4]).unwrap();
        client
    };
    let (_stalled, began) = ((0..200).map(stall).collect::<Vec<_>>(), Instant::now());
    Client::ldaps(node.ldaps, &cluster.certificates().join("ca.crt")).unwrap().who_am_i().unwrap();
    assert!(began.elapsed() < LONGEST, "{:?}", began.elapsed());
}
