//! Load balancers, and the health checks that they and other programs send.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use bindery_tests::process::{ClusterOptions, ProcessCluster, signal};
use rustix::process::Signal;

use crate::support::*;

/// The PROXY header of a balancer's own connection.
const HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

fn sending(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(bytes).unwrap();
    stream.set_read_timeout(Some(patience())).unwrap();
    stream
}

#[test]
fn the_http_port_answers_the_probes_of_balancers_and_scripts() {
    let cluster = loaded(single(), TOP);
    for (header, request) in [(HEADER, "GET /ready"), (b"", "OPTIONS /ready"), (b"", "GET /metrics")] {
        let mut stream = sending(cluster.nodes[0].http, &[header, request.as_bytes(), b" HTTP/1.0\r\n\r\n"].concat());
        stream.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.0 200"), "{request}: {answer}");
    }
}

#[test]
fn tcp_checks_leave_the_log_to_real_failures() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { tls: true, ..single() });
    let ldaps = format!("ldaps://{}", cluster.nodes[0].ldaps);
    edit_config(&cluster.nodes[0], |config| config.replace(&ldaps, &format!("{ldaps}?proxy_from=127.0.0.1")));
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    let node = &cluster.nodes[0];
    // A balancer has usually closed or reset its connection before the node accepts it.
    signal(node.pid(), Signal::STOP);
    for bytes in [b"", HEADER].repeat(5) {
        for linger in [None, Some(Duration::ZERO)] {
            rustix::net::sockopt::set_socket_linger(sending(node.ldaps, bytes), linger).unwrap();
        }
    }
    signal(node.pid(), Signal::CONT);
    let _misconfigured = sending(node.ldaps, b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n");
    wait_until("the real failure is logged", || node.output().contains("invalid PROXY protocol"));
    let log = node.output();
    assert_eq!(log.lines().filter(|line| line.contains(&ldaps) && line.contains("times")).count(), 1, "{log}");
}
