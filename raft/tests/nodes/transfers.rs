//! Leadership transfers while a voter is down. A failed attempt costs an election, so these tests
//! count terms.

use std::sync::Arc;
use std::time::Duration;

use bindery_raft::{ConnectError, Network, TcpNetwork};
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::support::{Nodes, free_address, soon};

/// Returns three nodes that have the same log, their leader and its term.
async fn idle_cluster() -> (Nodes, usize, u64) {
    // Use long timeouts, so that a leader on a busy host does not look dead.
    let nodes = Nodes::formed(3, |options| options.election_ms = (1000, 2000)).await;
    let last = nodes.write(0, "a=1").await;
    let leader = nodes.leader().await;
    let synced = |n: &Nodes| n.cluster(leader).status().members.iter().all(|member| member.matched >= Some(last));
    nodes.until("all have the write", synced).await;
    let term = nodes.cluster(leader).status().term;
    (nodes, leader, term)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_a_dead_node_causes_no_election() {
    let (mut nodes, leader, term) = idle_cluster().await;
    let (target, asked) = ((leader + 1) % 3, (leader + 2) % 3);
    let name = nodes.nodes[target].name.clone();
    nodes.nodes[target].kill().await;
    let deadline = Instant::now() + Duration::from_secs(5);
    let error = nodes.cluster(asked).transfer_leader(Some(&name), deadline).await.unwrap_err();
    assert_eq!(nodes.cluster(leader).status().term, term);
    assert!(error.to_string().contains(&format!("{name} does not answer")), "{error}");

    // A script may ask while the node is still starting.
    let cluster = nodes.cluster(asked).clone();
    let (transfer, ()) = tokio::join!(cluster.transfer_leader(Some(&name), soon()), nodes.nodes[target].start());
    transfer.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_just_died_is_no_successor() {
    for (dead, alive) in [(1, 2), (2, 1)] {
        let (mut nodes, leader, term) = idle_cluster().await;
        nodes.nodes[(leader + dead) % 3].kill().await;
        let started = Instant::now();
        nodes.cluster(leader).transfer_leader(None, soon()).await.unwrap();
        let (status, heir) = (nodes.cluster(leader).status(), nodes.cluster((leader + alive) % 3).status());
        assert_eq!((status.leader, status.term), (heir.node_id, term + 1), "after {:?}", started.elapsed());
    }
}

/// Sends every call to a closed port.
struct Misrouted;

impl Network for Misrouted {
    fn connect(&self, _: &str) -> Result<Channel, ConnectError> {
        TcpNetwork.connect(&free_address().to_string())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_a_node_that_cannot_win_ends_before_its_deadline() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    let leader = nodes.leader().await;
    let target = &mut nodes.nodes[(leader + 1) % 3];
    target.stop().await;
    target.network = Arc::new(Misrouted);
    target.start().await;
    let name = target.name.clone();
    let deadline = Instant::now() + Duration::from_secs(300);
    let error = nodes.cluster(leader).transfer_leader(Some(&name), deadline).await.unwrap_err();
    assert!(error.to_string().contains(&format!("{name} does not win the election")), "{error}");
    nodes.write(leader, "a=1").await;
}
