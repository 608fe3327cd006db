//! Recovery from the permanent loss of two of three nodes. The survivor forms a new cluster, and
//! empty nodes join it.

use std::process::Command;
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::eventually;

#[test]
fn the_last_of_three_nodes_makes_a_new_cluster_with_everything_in_its_log() {
    let mut cluster = ProcessCluster::three();
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("connected");
    client.add(SUFFIX, &[("objectClass", &["domain"]), ("dc", &["example"])]).expect("answer").ok();
    for i in 0..200 {
        client.add_person(SUFFIX, &format!("p{i}")).expect("answer").ok();
    }
    cluster.equal_dumps();
    // Only the first node writes a final checkpoint.
    cluster.nodes[0].stop();
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let recover = |flags: &[&str]| {
        let config = cluster.nodes[2].directory.join("bindery.toml");
        Command::new(binary()).arg("recover").args(flags).arg("--config").arg(config).output().expect("bindery runs")
    };
    let explained = recover(&[]);
    assert_eq!(explained.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&explained.stderr).contains("lost for good"), "{explained:?}");
    let recovered = recover(&["--force-new-cluster"]);
    assert!(recovered.status.success(), "{}", String::from_utf8_lossy(&recovered.stderr));

    // The recovered node serves reads and writes alone.
    cluster.nodes[2].start();
    cluster.wait_ready(Duration::from_secs(30));
    let mut client = Client::bound(cluster.nodes[2].ldap, ADMIN_DN, ADMIN_PASSWORD).expect("connected");
    let found = client.search(&search(SUFFIX, "(uid=p*)").attributes(&["1.1"])).expect("answer").ok();
    assert_eq!(found.entries.len(), 200);
    client.add_person(SUFFIX, "new").expect("answer").ok();

    // The other nodes' data belongs to the old cluster. They can join once they are wiped.
    // A store alone would continue the wrong history.
    std::fs::remove_dir_all(cluster.nodes[0].data().join("raft")).expect("removed");
    cluster.nodes[0].start();
    eventually(&cluster.nodes[0], |node| node.output().contains("may be from another cluster"));
    cluster.nodes[0].kill();
    for i in 0..2 {
        cluster.nodes[i].wipe();
        cluster.nodes[i].start();
    }
    cluster.wait_ready(Duration::from_secs(60));
    assert!(cluster.equal_dumps().contains("uid=new,"));
}
