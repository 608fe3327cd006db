//! Reads that the leader serves from memory, and the events that must end them.

use std::time::Duration;

use crate::support::{Nodes, barrier, soon};
use bindery_raft::Cluster;

/// Returns the index that a read shows, if it needs no waiting.
fn from_memory(cluster: &Cluster) -> Option<u64> {
    let index = cluster.applied_index().unwrap_or_default();
    cluster.try_read(|| (index, index))
}

/// Reads until the node can do so from memory.
async fn confirm(cluster: &Cluster) {
    let until = soon();
    while from_memory(cluster).is_none() {
        assert!(tokio::time::Instant::now() < until, "reads never come from memory");
        barrier(cluster, until).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sole_voter_reads_from_memory_until_it_stops() {
    let mut nodes = Nodes::formed(1, |_| {}).await;
    let cluster = nodes.cluster(0).clone();
    confirm(&cluster).await;
    for _ in 0..20 {
        let written = nodes.write(0, "a=1").await;
        assert_eq!(from_memory(&cluster), Some(written));
        assert_eq!(cluster.try_read(|| (written - 1, ())), None, "reads must not go back");
    }
    nodes.nodes[0].stop().await;
    assert_eq!(cluster.try_read(|| (u64::MAX, ())), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_voter_ends_reads_from_memory() {
    let mut nodes = Nodes::new(2, |options| options.expect = 1);
    nodes.nodes[0].options.peers.truncate(1);
    nodes.nodes[0].start().await;
    nodes.all_members().await;
    confirm(nodes.cluster(0)).await;
    nodes.nodes[1].start().await;
    nodes.cluster(0).add_member("n2", &nodes.nodes[1].address.to_string(), false, soon()).await.unwrap();
    let both_vote = |nodes: &Nodes| nodes.cluster(0).status().members.iter().filter(|own| own.voter).count() == 2;
    nodes.until("the new node votes", both_vote).await;
    assert_eq!(from_memory(nodes.cluster(0)), None);
    for n in 0..2 {
        barrier(nodes.cluster(n), soon()).await.unwrap();
        assert_eq!(from_memory(nodes.cluster(n)), None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_serves_reads_until_it_is_given_up_or_expires() {
    let mut nodes = Nodes::formed(3, |options| options.leader_lease = true).await;
    let first = nodes.leader().await;
    confirm(nodes.cluster(first)).await;
    let second = (first + 1) % 3;
    assert_eq!(from_memory(nodes.cluster(second)), None);
    let name = nodes.nodes[second].name.clone();
    nodes.cluster(first).transfer_leader(Some(&name), soon()).await.unwrap();
    assert_eq!(from_memory(nodes.cluster(first)), None);

    let leader = nodes.leader().await;
    confirm(nodes.cluster(leader)).await;
    for other in (0..3).filter(|n| *n != leader) {
        nodes.nodes[other].kill().await;
    }
    tokio::time::sleep(Duration::from_millis(nodes.nodes[leader].options.election_ms.1)).await;
    assert_eq!(from_memory(nodes.cluster(leader)), None);
}
