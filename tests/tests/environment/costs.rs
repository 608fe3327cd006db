//! A request does not pay for what does not concern it: other connections, rules or values.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_wire::request::ChangeOperation::Replace;

use crate::support::*;

/// Returns the median time to connect and bind. The nodes take turns, so noise hits both alike.
fn median_logins(nodes: [&Node; 2]) -> [Duration; 2] {
    let login = |node: &Node| {
        let began = Instant::now();
        let _client = login(node, "u0");
        began.elapsed()
    };
    let rounds: Vec<[Duration; 2]> = (0..501).map(|_| nodes.map(login)).collect();
    [0, 1].map(|at| {
        let mut times: Vec<Duration> = rounds.iter().map(|round| round[at]).collect();
        times.sort();
        times[times.len() / 2]
    })
}

#[test]
fn thousands_of_idle_connections_fit_and_slow_down_nobody() {
    let files = raise_file_limit();
    // Other tests of this process need files too.
    let count = scaled(3000, 20_000).min(files.map_or(usize::MAX, |files| files as usize - scaled(1000, 400)));
    let options = || ClusterOptions { memory: "512MiB".into(), ..single() };
    let (mut cluster, empty) = (ProcessCluster::prepare(options()), loaded(options(), &people(200)));
    // With most ports towards one address in use, the client's kernel takes a millisecond to find
    // a free one. The idle connections therefore use a listener of their own.
    let second = SocketAddr::from(([127, 0, 0, 1], free_port()));
    edit_config(&cluster.nodes[0], |config| config.replace("listen = [", &format!("listen = [\"ldap://{second}\", ")));
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    let node = &cluster.nodes[0];
    load(node, &people(200));
    let before = node.settled_resident_bytes();
    let mut clients: Vec<Client> = (0..count).map(|_| Client::bound(second, &dn("u0"), "secret").unwrap()).collect();
    std::thread::sleep(Duration::from_secs(2));
    let [among, alone] = median_logins([node, &empty.nodes[0]]);
    let bytes = node.resident_bytes().saturating_sub(before) as usize;
    println!("{count} connections take {} MiB; a login takes {among:?}, and {alone:?} alone", bytes >> 20);
    assert!(bytes < count * (200 << 20) / 20_000 + scaled(8 << 20, 0));
    assert!(scaled(0, 1) == 0 || among < alone.mul_f64(1.3));
    assert!(clients.iter_mut().all(|client| client.who_am_i().is_ok()), "a connection was closed");

    // The last connection has only borrowed memory, but can do everything.
    let (last, text) = (clients.last_mut().unwrap(), "x".repeat(6000));
    last.bind(ADMIN_DN, "secret").unwrap().ok();
    for value in [&text[..4000], &text, &text.repeat(300)] {
        last.modify(&dn("u1"), &[(Replace, "description", &[value])]).unwrap().ok();
        let ids = [(); 40].map(|()| last.send_search(&search(&dn("u2"), "(uid=u2)")).unwrap());
        ids.into_iter().for_each(|id| assert_eq!(last.receive_found(id).unwrap().entries.len(), 1));
        assert_eq!(last.search(&search(SUFFIX, "(uid=*)")).unwrap().ok().entries.len(), 200);
    }
}

#[test]
fn rules_about_other_subtrees_cost_nothing() {
    let own = format!("{HIDE_PASSWORDS}access to attrs=mail by self write by users read\naccess to * by users read\n");
    let other =
        |n| format!("access to dn.subtree=ou=unit{n},{SUFFIX} by group=cn=admins{n},{SUFFIX} write by users read\n");
    let rules = [own.clone(), (0..300).map(other).collect::<String>() + &own];
    let searches: Vec<_> = (0..50).map(|n| search(SUFFIX, &format!("(uid=u{n})"))).collect();
    let clusters = rules.map(|rules| {
        let cluster = loaded(single(), &people(100));
        cluster.nodes[0].admin_ok(&["access", "set", &file(&cluster.nodes[0], "rules", &rules)]);
        cluster
    });
    let mut clients = clusters.each_ref().map(|cluster| login(&cluster.nodes[0], "u99"));
    // The nodes take turns quickly, because the speed of a machine can change within a second.
    let mut ratios = [(); 5].map(|()| {
        let mut times = [Duration::ZERO; 2];
        for _ in 0..scaled(40, 2000) {
            for (client, time) in clients.iter_mut().zip(&mut times) {
                let began = Instant::now();
                let ids: Vec<i32> = searches.iter().map(|search| client.send_search(search).unwrap()).collect();
                ids.into_iter().for_each(|id| assert_eq!(client.receive_found(id).unwrap().entries.len(), 1));
                *time += began.elapsed();
            }
        }
        times[0].div_duration_f64(times[1])
    });
    ratios.sort_by(f64::total_cmp);
    println!("300 more rules leave {:.2} of the rate ({ratios:.2?})", ratios[2]);
    // Evaluating every rule leaves a tenth. Other tests run beside the small version.
    assert!(ratios[2] >= scaled(35, 90) as f64 / 100.0, "{ratios:?}");
}

#[test]
fn changing_a_description_does_not_read_the_photo() {
    let mut cluster = loaded(single(), &people(1));
    let photo = "p".repeat(4 << 20);
    Client::admin(cluster.nodes[0].ldap).unwrap().modify(&dn("u0"), &[(Replace, "photo", &[&photo])]).unwrap().ok();
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    let node = &cluster.nodes[0];
    let before = metric(node, "bindery_store_read_bytes_total") as usize;
    Client::admin(node.ldap).unwrap().modify(&dn("u0"), &[(Replace, "description", &["new"])]).unwrap().ok();
    let read = metric(node, "bindery_store_read_bytes_total") as usize - before;
    assert!(read < 1 << 20, "{read}");
}
