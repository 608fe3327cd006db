//! States and memberships that do not fit the Raft log.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use bindery_proto::raft::join_reply::Result as Joined;
use bindery_proto::raft::meeting_client::MeetingClient;
use bindery_proto::raft::{JoinRequest, Member};
use bindery_raft::{Network, TcpNetwork};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster};

use crate::peers::{SHORT_LOG, index, is_small_run, purge_past, write_kib};
use crate::support::*;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Loads the directory and runs `work`. Then stops the first node, and gives it back the store
/// that it had before.
fn with_an_old_store(options: ClusterOptions, work: impl FnOnce(&Node)) -> ProcessCluster {
    let mut cluster = ProcessCluster::start(options);
    let (store, old) = (cluster.nodes[0].data().join("store"), cluster.path().join("old-store"));
    cluster.nodes[0].stop();
    copy(&store, &old);
    cluster.nodes[0].start();
    cluster.wait_ready(START_TIMEOUT);
    load(&cluster.nodes[0], &people(1));
    work(&cluster.nodes[0]);
    cluster.nodes[0].stop();
    fs::remove_dir_all(&store).unwrap();
    fs::rename(old, store).unwrap();
    cluster
}

#[test]
fn recovery_refuses_a_store_that_is_older_than_the_log() {
    let cluster = with_an_old_store(ClusterOptions { extra: SHORT_LOG.into(), ..single() }, |node| {
        purge_past(node, index(node, "applied"), 400);
    });
    let config = cluster.nodes[0].directory.join("bindery.toml");
    let output = bindery(&["recover", "--force-new-cluster", "--config"]).arg(&config).output().unwrap();
    fails(&output, "the store is missing or older than the log");
    let output = bindery(&["serve", "--config"]).arg(config).output().unwrap();
    fails(&output, "put the right store back");
}

#[test]
fn a_node_starts_with_a_log_that_is_older_than_its_store() {
    for nodes in [1, 3] {
        let mut cluster = loaded(ClusterOptions { nodes, ..single() }, &people(1));
        cluster.equal_dumps();
        let (raft, old) = (cluster.nodes[0].data().join("raft"), cluster.path().join("old-raft"));
        cluster.nodes[0].stop();
        copy(&raft, &old);
        cluster.nodes[0].start();
        cluster.wait_ready(START_TIMEOUT);
        load(&cluster.nodes[0], &person("newer", HASH));
        cluster.nodes[0].stop();
        fs::remove_dir_all(&raft).unwrap();
        fs::rename(old, raft).unwrap();
        for _ in 0..2 {
            cluster.nodes[0].start();
            cluster.wait_ready(START_TIMEOUT);
            write_kib(&cluster.nodes[0], 1);
            has(&cluster.equal_dumps(), "uid=newer,");
            cluster.nodes[0].kill();
        }
    }
}

#[test]
fn a_replay_fetches_nothing_from_another_cluster() {
    let mut cluster =
        with_an_old_store(ClusterOptions { nodes: 2, ..ClusterOptions::default() }, |node| write_kib(node, 1));
    let aside = cluster.path().join("aside");
    fs::rename(cluster.nodes[0].data(), &aside).unwrap();
    cluster.nodes[1].kill();
    cluster.nodes[1].wipe();
    // Another cluster forms at the same addresses, and writes a longer log.
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_ready(START_TIMEOUT);
    load(&cluster.nodes[1], &people(2));
    (0..20).for_each(|_| write_kib(&cluster.nodes[1], 1));

    let node = &mut cluster.nodes[0];
    node.kill();
    node.wipe();
    fs::rename(aside, node.data()).unwrap();
    file(node, "output.log", "");
    node.start();
    eventually(node, |node| node.output().contains("fetched"));
    has(&node.output(), "could not be fetched yet: node2: this node belongs to another cluster");
}

#[tokio::test]
async fn the_257th_member_is_refused() {
    if is_small_run() {
        return;
    }
    let mut cluster = loaded(single(), &people(1));
    let sockets: Vec<_> = (0..256).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let member = |(n, socket): (usize, &TcpListener)| Member {
        name: format!("replica{n}"),
        address: socket.local_addr().unwrap().to_string(),
        incarnation: vec![n as u8; 16].into(),
        replica: true,
    };
    let members: Vec<Member> = sockets.iter().enumerate().map(member).collect();
    let config = fs::read_to_string(cluster.nodes[0].directory.join("bindery.toml")).unwrap();
    let restart = |cluster: &mut ProcessCluster| {
        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.wait_ready(START_TIMEOUT);
        write_kib(&cluster.nodes[0], 1);
    };
    let mut count = 1;
    // A configuration lists at most 64 nodes.
    for batch in members.chunks(63) {
        let peers: Vec<String> =
            batch.iter().map(|member| format!("\"{}={}\", ", member.name, member.address)).collect();
        file(&cluster.nodes[0], "bindery.toml", config.replace("peers = [", &format!("peers = [{}", peers.concat())));
        restart(&mut cluster);
        let mut client = MeetingClient::new(TcpNetwork.connect_for_bulk(&cluster.nodes[0].grpc.to_string()).unwrap());
        for member in batch {
            count += 1;
            match client.join(JoinRequest { member: Some(member.clone()) }).await.unwrap().into_inner().result {
                Some(Joined::Admitted(_)) if count <= 256 => {}
                Some(Joined::Refused(why)) if count == 257 => has(&why, "at most 256 members"),
                other => panic!("member {count}: {other:?}"),
            }
        }
    }
    restart(&mut cluster);
}
