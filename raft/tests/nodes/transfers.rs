//! Leadership transfers while a voter is down. A failed attempt costs an election, so these tests
//! count terms.

use std::time::Duration;

use tokio::time::Instant;

use crate::support::{Nodes, soon};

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
