//! LDAP connections: keepalive, limits, the access log and the memory of large requests.

use std::net::TcpStream;
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_wire::extended::PasswordModifyRequest;
use bindery_wire::oid::extended::{PASSWORD_MODIFY, START_TLS};
use bindery_wire::request::ChangeOperation::Replace;

use crate::support::*;

#[test]
fn u10_idle_connections_are_probed() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let client = Client::admin(node.ldap).unwrap();
    let ends = format!(":{:04X} 0100007F:{:04X} ", node.ldap.port(), client.local_address().port());
    eventually(node, |_| {
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        let timer = sockets.lines().find(|line| line.contains(&ends)).and_then(|line| line.split_whitespace().nth(5));
        // The kernel numbers the keepalive timer 2.
        timer.is_some_and(|timer| timer.starts_with("02:"))
    });
}

#[test]
fn u12_the_access_log_has_start_tls_and_counts_the_root_dse() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    eventually(node, |node| {
        let mut client = Client::connect(node.ldap).unwrap();
        client.search(&search("", "(objectClass=*)").base_only()).unwrap().ok();
        client.extended(START_TLS, None).unwrap().ok();
        node.output().contains("(objectClass=*)")
    });
    let log = node.output();
    has(&log, START_TLS);
    has(&log.lines().find(|line| line.contains("(objectClass=*)")).unwrap().replace("\":", "="), "entries=1");
}

#[test]
fn the_access_log_has_a_search_that_its_client_cuts_off_and_the_target_of_a_new_password() {
    // The answer must exceed the buffers of the sockets.
    let padded = people(400).replace("\nsn: ", &format!("\ndescription: {}\nsn: ", "x".repeat(50_000)));
    let cluster = loaded(single(), &padded);
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    let mut change = Vec::new();
    PasswordModifyRequest { user: Some(dn("u7").as_bytes()), ..Default::default() }.write(&mut change);
    eventually(node, |node| {
        Client::admin(node.ldap).unwrap().extended(PASSWORD_MODIFY, Some(&change)).unwrap().ok();
        node.output().lines().any(|line| line.contains(PASSWORD_MODIFY) && line.contains(&dn("u7")))
    });
    let mut client = Client::admin(node.ldap).unwrap();
    client.send_search(&search(SUFFIX, "(sn=*)")).unwrap();
    client.receive().unwrap();
    std::thread::sleep(Duration::from_millis(300));
    drop(client);
    eventually(node, |node| node.output().lines().any(|line| line.contains("(sn=*)") && line.contains("canceled")));
}

#[test]
fn u90_the_limits_of_requests_and_connections_are_logged_with_advice() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    client.send_raw(&[&[0x30, 0x84], &30_000_000_u32.to_be_bytes()[..]].concat()).unwrap();
    client.receive().unwrap();
    has(&node.output(), "the limit is 16777216; send smaller values");
    let _open: Vec<_> = (0..630).map(|_| TcpStream::connect(node.ldap).unwrap()).collect();
    eventually(node, |node| node.output().contains("LDAP connections are in use"));
}

#[track_caller]
fn stays_within_memory(cluster: &ProcessCluster, what: &str) {
    cluster.nodes.iter().for_each(|node| {
        eventually(node, |node| {
            let mut client = Client::admin(node.ldap).unwrap();
            client.search(&search(SUFFIX, "(dc=*)").base_only().strict()).unwrap().outcome.code == 0
        })
    });
    let peaks_mib: Vec<u64> = cluster.nodes.iter().map(|node| node.resident_peak_bytes() >> 20).collect();
    println!("{what}: peaks of {peaks_mib:?} MiB");
    assert!(peaks_mib.iter().all(|peak| *peak <= 128 * 11 / 10), "{what}: {peaks_mib:?} MiB");
}

#[test]
fn u88_replacing_100_000_members_stays_within_the_memory_setting() {
    let cluster = loaded(single(), TOP);
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let group = format!("cn=everybody,{SUFFIX}");
    client.add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[SUFFIX])]).unwrap().ok();
    for round in 0..2 {
        let members: Vec<String> = (0..100_000).map(|n| format!("uid=user.{round}.{n},ou=people,{SUFFIX}")).collect();
        let members: Vec<&str> = members.iter().map(String::as_str).collect();
        // On a busy machine, a debug build may need longer than a write waits for its result.
        let outcome = client.modify(&group, &[(Replace, "member", &members)]).unwrap();
        assert!([0, 52].contains(&outcome.code), "{outcome:?}");
        eventually(&cluster.nodes[0], |node| found(node, &format!("(member={})", members[7])) == Some(1));
        stays_within_memory(&cluster, "members");
    }
}

#[test]
fn u88_photos_of_15_mb_stay_within_the_memory_setting_on_five_nodes() {
    let cluster = loaded(ClusterOptions { nodes: 5, ..ClusterOptions::default() }, &people(1));
    for node in &cluster.nodes {
        let photo = node.name.repeat(15_000_000 / node.name.len());
        let mut client = Client::admin(node.ldap).unwrap();
        client.modify(&dn("u0"), &[(Replace, "jpegPhoto", &[&photo])]).unwrap().ok();
        stays_within_memory(&cluster, "written");
        assert!(client.search(&search(SUFFIX, "(uid=u0)")).unwrap().ok().entries[0].values("jpegPhoto") == [photo]);
        stays_within_memory(&cluster, "read");
    }
}

#[test]
fn u33_a_modify_names_a_stray_space() {
    let cluster = loaded(single(), &people(1));
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let refusal = client.modify(&dn("u0"), &[(Replace, "uidNumber", &["1000 "])]).unwrap().is(21);
    has(&format!("{refusal:?}"), "ends with a space");
}
