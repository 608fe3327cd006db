//! Many new clients at once, as after the failure of another node.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use bindery_model::password::Scheme;
use bindery_tests::client::Client;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, signal};
use bindery_tests::skip;
use bindery_wire::oid::extended::WHO_AM_I;
use bindery_wire::request::{DeleteRequest, ExtendedRequest, Request};
use rustix::process::Signal;

use crate::support::*;

const CROWD: usize = 500;
/// The connection limit of a node with 128 MiB.
const LIMIT: usize = 614;
const WHO_AM_I_REQUEST: Request<'static> =
    Request::Extended(ExtendedRequest { name: WHO_AM_I.as_bytes(), value: None });

fn connect(address: SocketAddr, count: usize) -> Vec<Client> {
    raise_file_limit();
    (0..count).map(|_| Client::connect(address).unwrap()).collect()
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
        return skip(format_args!("net.core.somaxconn is under {CROWD}"));
    }
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let table = status.lines().find_map(|line| line.strip_prefix("FDSize:")).unwrap();
    assert!(table.trim().parse::<usize>().unwrap() > CROWD, "the table of descriptors would have to grow");
    signal(node.pid(), Signal::STOP);
    let mut crowd = connect(node.ldap, CROWD);
    signal(node.pid(), Signal::CONT);
    log_in_all(&mut crowd);
}

#[test]
fn a_crowd_replaces_idle_anonymous_connections_without_pauses() {
    const EVICTION_INTERVAL: Duration = Duration::from_millis(20);
    const DORMANT_AFTER: Duration = Duration::from_secs(5);
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let (mut bound, _idle) = (login(node, "u0"), connect(node.ldap, LIMIT));
    eventually(node, |node| node.output().contains("LDAP connections are in use"));
    std::thread::sleep(DORMANT_AFTER);
    let began = Instant::now();
    log_in_all(&mut connect(node.ldap, CROWD));
    assert!(began.elapsed() < EVICTION_INTERVAL * CROWD as u32, "{:?}", began.elapsed());
    has(&bound.who_am_i().unwrap(), "u0");
}

fn with_slow_passwords(options: ClusterOptions, count: usize) -> ProcessCluster {
    let hash = String::from_utf8(Scheme::Argon2id.hash(b"secret", [7; 16])).unwrap();
    loaded(options, &people(count).replace(HASH, &hash))
}

#[test]
fn scripts_behind_a_crowd_are_served_although_they_have_stopped_sending() {
    let cluster = with_slow_passwords(ClusterOptions { tls: true, ..single() }, 2);
    let node = &cluster.nodes[0];
    let secure = || Client::ldaps(node.ldaps, &cluster.certificates().join("ca.crt")).unwrap();
    let (mut crowd, mut scripts, mut writer) = (connect(node.ldap, 60), connect(node.ldap, 3), secure());
    scripts.extend([secure(), secure(), secure()]);
    for client in crowd.iter_mut().chain(&mut scripts) {
        client.send_bind(&dn("u0"), "secret").unwrap();
    }
    writer.send_bind(ADMIN_DN, ADMIN_PASSWORD).unwrap();
    crowd[3].receive_outcome(1).unwrap().ok();
    // The pause makes the wait long on any machine.
    signal(node.pid(), Signal::STOP);
    let sequels = [None, Some(Request::Unbind), Some(WHO_AM_I_REQUEST)];
    for (script, sequel) in scripts.iter_mut().zip(sequels.iter().cycle()) {
        if let Some(request) = sequel {
            script.send(request, &[]).unwrap();
        }
        script.stop_sending().unwrap();
    }
    writer.send(&Request::Delete(DeleteRequest { dn: dn("u1").as_bytes() }), &[]).unwrap();
    drop(writer);
    std::thread::sleep(Duration::from_secs(1));
    signal(node.pid(), Signal::CONT);
    for (script, sequel) in scripts.iter_mut().zip(sequels.iter().cycle()) {
        script.receive_outcome(1).unwrap().ok();
        if let Some(Request::Extended(_)) = sequel {
            has(&String::from_utf8_lossy(&script.receive().unwrap()), "u0");
        }
        let end = script.receive().unwrap_err().kind();
        assert!([io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset].contains(&end), "{end}");
    }
    eventually(node, |node| Client::admin(node.ldap).unwrap().compare(&dn("u1"), "uid", "u1").unwrap().code == 32);
}

#[test]
fn a_write_is_served_although_the_response_before_it_cannot_be_sent() {
    const SCRIPTS: usize = 6;
    let cluster = loaded(ClusterOptions { tls: true, ..single() }, &people(SCRIPTS));
    let node = &cluster.nodes[0];
    for number in 0..SCRIPTS {
        let mut script = match number % 2 {
            0 => Client::connect(node.ldap).unwrap(),
            _ => Client::ldaps(node.ldaps, &cluster.certificates().join("ca.crt")).unwrap(),
        };
        // With an unread response, closing the socket resets the connection.
        script.send(&WHO_AM_I_REQUEST, &[]).unwrap();
        std::thread::sleep(Duration::from_millis(100));
        script.send_bind(ADMIN_DN, ADMIN_PASSWORD).unwrap();
        // The node should have read the bind, and still be hashing its password.
        std::thread::sleep(Duration::from_millis(2 + number as u64));
        let name = format!("u{number}");
        script.send(&Request::Delete(DeleteRequest { dn: dn(&name).as_bytes() }), &[]).unwrap();
        drop(script);
        let mut admin = Client::admin(node.ldap).unwrap();
        eventually(node, |_| admin.compare(&dn(&name), "uid", &name).unwrap().code == 32);
    }
}

#[test]
fn the_passwords_of_a_crowd_that_has_left_are_not_hashed() {
    assert_crowd_is_skipped(|node| node.ldap);
}

/// Like HAProxy, this balancer learns only from a failed write that its client reads no more.
#[test]
fn a_crowd_that_has_left_is_also_noticed_behind_a_balancer() {
    assert_crowd_is_skipped(|node| {
        let (listener, backend) = (TcpListener::bind("127.0.0.1:0").unwrap(), node.ldap);
        let relay = move |mut client: TcpStream| {
            let mut server = TcpStream::connect(backend)?;
            io::copy(&mut client, &mut server)?;
            server.shutdown(Shutdown::Write)?;
            io::copy(&mut server, &mut client)
        };
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for client in listener.incoming().take(CROWD) {
                std::thread::spawn(move || client.and_then(relay));
            }
        });
        address
    });
}

fn assert_crowd_is_skipped(route: impl FnOnce(&Node) -> SocketAddr) {
    let cluster = with_slow_passwords(single(), 1);
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    let logins =
        || node.output().lines().filter(|line| line.contains(&dn("u0"))).map(str::to_owned).collect::<Vec<_>>();
    eventually(node, |node| {
        login(node, "u0");
        !logins().is_empty()
    });
    for (mut client, says_so) in connect(route(node), CROWD).into_iter().zip([true, false].into_iter().cycle()) {
        client.send_bind(&dn("u0"), "secret").unwrap();
        if says_so {
            client.send(&Request::Unbind, &[]).unwrap();
        }
    }
    login(node, "u0");
    eventually(node, |_| logins().len() > CROWD);
    let skipped = logins().iter().filter(|line| line.contains("canceled")).count();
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
