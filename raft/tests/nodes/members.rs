//! Address changes, and membership changes that could cost the cluster its quorum.

use std::assert_matches;
use std::time::Duration;

use crate::support::{Nodes, barrier, soon};
use bindery_raft::{ChangeError, Role};
use tokio::time::Instant;

/// Returns three stopped members whose new addresses only their configurations list.
async fn all_moved() -> Nodes {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    move_all(&mut nodes).await;
    nodes
}

async fn move_all(nodes: &mut Nodes) {
    for node in &mut nodes.nodes {
        node.stop().await;
        node.move_away();
    }
    let peers: Vec<_> = nodes.nodes.iter().map(|node| node.options.peers.clone()).collect();
    for node in &mut nodes.nodes {
        for (at, own) in peers.iter().enumerate() {
            node.options.peers[at] = own[at].clone();
        }
    }
}

/// All recorded addresses are dead, and recording the new ones needs a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_have_all_moved_find_each_other() {
    let mut nodes = all_moved().await;
    nodes.start_all().await;
    nodes.write(1, "b=1").await;
    let moved = |nodes: &Nodes| {
        let members = nodes.cluster(2).status().members;
        nodes.nodes.iter().all(|node| {
            members.iter().any(|member| member.name == node.name && member.address == node.address.to_string())
        })
    };
    nodes.until("the new addresses are written down", moved).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_have_moved_count_as_present_before_an_election() {
    let mut nodes = all_moved().await;
    // These two neither campaign nor vote during the test, so no leader records an address.
    for node in &mut nodes.nodes[1..] {
        (node.options.leader_lease, node.options.election_ms) = (true, (60_000, 61_000));
    }
    nodes.start_all().await;
    nodes.all_members().await;
    let lost = tokio::time::timeout(Duration::from_secs(5), nodes.cluster(0).quorum_lost()).await;
    assert!(lost.is_err(), "{lost:?}");
    let recorded = nodes.cluster(0).status().members;
    assert!(recorded.iter().zip(&nodes.nodes).all(|(member, node)| member.address != node.options.advertise));

    for node in &mut nodes.nodes[1..] {
        node.kill().await;
    }
    tokio::time::timeout_at(soon(), nodes.cluster(0).quorum_lost()).await.expect("a real outage is noticed");
}

/// An admission needs a read, and no move is recorded until the admission has ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_serves_before_the_moves_of_its_voters_are_recorded() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    let recorded: Vec<String> = nodes.nodes.iter().map(|node| node.options.advertise.clone()).collect();
    move_all(&mut nodes).await;
    // The nodes claim their old addresses, so the new ones are never recorded.
    for (node, address) in nodes.nodes.iter_mut().zip(recorded) {
        node.options.advertise = address;
    }
    nodes.start_all().await;
    let leader = nodes.leader().await;
    nodes.write(leader, "a=1").await;
    barrier(nodes.cluster(leader), soon()).await.unwrap();
}

/// The moved node knows an outdated leader or none, and the current leader cannot reach it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_has_moved_is_reached_by_every_leader() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    let first = nodes.leader().await;
    let (second, moves) = ((first + 1) % 3, (first + 2) % 3);
    nodes.nodes[moves].stop().await;
    let name = nodes.nodes[second].name.clone();
    nodes.cluster(first).transfer_leader(Some(&name), soon()).await.unwrap();
    nodes.write(first, "b=1").await;
    nodes.nodes[moves].move_away();
    nodes.nodes[moves].start().await;
    barrier(nodes.cluster(moves), soon()).await.unwrap();
    nodes.write(moves, "c=1").await;
    // The moved node's log is behind, so it cannot lead. The next leader must be able to reach it.
    nodes.nodes[second].stop().await;
    nodes.write(first, "d=1").await;
    barrier(nodes.cluster(moves), soon()).await.unwrap();
    assert_eq!(nodes.nodes[moves].machine.content().values.len(), 4);
}

/// The first member that the moved node asks has founded a cluster of its own, and leads it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_has_moved_ignores_the_leader_of_another_cluster() {
    let mut nodes = Nodes::formed(5, |_| {}).await;
    nodes.write(4, "a=1").await;
    let stray = &mut nodes.nodes[0];
    stray.stop().await;
    stray.wipe();
    stray.options.peers.truncate(1);
    stray.options.expect = 1;
    stray.start().await;
    nodes.write(0, "stray=1").await;
    nodes.nodes[4].stop().await;
    nodes.write(1, "b=1").await;
    nodes.nodes[4].move_away();
    nodes.nodes[4].start().await;
    nodes.until("the leader reaches n5", |nodes| nodes.nodes[4].machine.get("b").is_some()).await;
}

/// The new membership would take effect immediately, and could be neither completed nor undone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_that_would_lose_the_quorum_is_refused() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    nodes.nodes[2].stop().await;
    let end = Instant::now() + Duration::from_secs(30);
    let why = loop {
        match nodes.cluster(0).remove_member("n2", soon()).await {
            Err(ChangeError::Refused { why }) => break why,
            other => assert!(Instant::now() < end, "{other:?}"),
        }
    };
    assert!(why.contains("n3 cannot be reached"), "{why}");
    nodes.write(0, "b=1").await;
    // Removing the dead node first works.
    nodes.cluster(0).remove_member("n3", soon()).await.unwrap();
    nodes.cluster(0).remove_member("n2", soon()).await.unwrap();
    nodes.write(0, "c=1").await;
}

/// The leader finds what the first attempt appended, but the next leader may drop that. A node
/// that was told of its admission would then take itself for removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_change_succeeds_only_once_it_is_committed() {
    let mut nodes = Nodes::new(3, |options| options.expect = 2);
    nodes.nodes[2].options.replica = true;
    nodes.start_all().await;
    nodes.all_members().await;
    nodes.write(2, "a=1").await;
    let leader = nodes.leader().await;
    nodes.nodes[1 - leader].kill().await;

    let (address, briefly) = (nodes.nodes[2].address.to_string(), || Instant::now() + Duration::from_secs(1));
    for _ in 0..2 {
        let promoted = nodes.cluster(leader).promote_member("n3", briefly()).await;
        assert_matches!(promoted, Err(ChangeError::Unknown { .. }));
    }
    let added = nodes.cluster(leader).add_member("n3", &address, false, briefly()).await;
    assert!(added.is_err(), "{added:?}");

    nodes.nodes[1 - leader].start().await;
    nodes.write(leader, "b=1").await;
    let leader = nodes.leader().await;
    let id = nodes.cluster(leader).promote_member("n3", soon()).await.unwrap();
    assert_eq!(nodes.cluster(leader).add_member("n3", &address, false, soon()).await.unwrap(), id);
}

/// Writes would wait for such a voter, and it would seem safe to remove the node with the data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_lacks_data_is_not_promoted() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.cluster(0).remove_member("n3", soon()).await.unwrap();
    nodes.nodes[2].stop().await;
    nodes.nodes[2].wipe();
    nodes.nodes[2].machine.set_incomplete(true);
    nodes.nodes[2].start().await;
    nodes.write(0, "a=1").await;
    nodes.until("n3 has the log", |nodes| nodes.nodes[2].machine.get("a").is_some()).await;
    let voters = |nodes: &Nodes| nodes.cluster(0).status().members.iter().filter(|member| member.voter).count();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(voters(&nodes), 2);
    nodes.nodes[2].machine.set_incomplete(false);
    nodes.until("n3 votes", |nodes| voters(nodes) == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_voter_with_all_data_is_not_removed() {
    let nodes = Nodes::formed(2, |_| {}).await;
    nodes.nodes[1].machine.set_incomplete(true);
    nodes.until("n1 leads", |nodes| nodes.cluster(0).status().role == Role::Leader).await;
    let refused = nodes.cluster(1).remove_member("n1", soon()).await;
    assert_matches!(&refused, Err(ChangeError::Refused { why }) if why.contains("only copy"));
    nodes.nodes[1].machine.set_incomplete(false);
    nodes.cluster(1).remove_member("n1", soon()).await.unwrap();
    nodes.write(1, "a=1").await;
}

/// The removed node is still running under its old id.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_comes_back_only_with_an_empty_directory() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    nodes.cluster(0).remove_member("n3", soon()).await.unwrap();
    let address = nodes.nodes[2].address.to_string();
    match nodes.cluster(0).add_member("n3", &address, false, soon()).await {
        Err(ChangeError::Refused { why }) => assert!(why.contains("empty data directory"), "{why}"),
        other => panic!("{other:?}"),
    }
    // The node is not notified, but must stop serving its stale data.
    let ended = tokio::time::timeout(Duration::from_secs(30), nodes.cluster(2).failed()).await.expect("it finds out");
    assert!(ended.contains("was removed"), "{ended}");
    nodes.nodes[2].stop().await;
    nodes.nodes[2].wipe();
    nodes.nodes[2].start().await;
    barrier(nodes.cluster(2), soon()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_finds_out_from_a_leader_that_it_never_knew() {
    let mut nodes = Nodes::new(4, |options| options.expect = 3);
    nodes.nodes[0].options.peers.pop();
    for node in &mut nodes.nodes[..3] {
        node.start().await;
    }
    nodes.write(0, "a=1").await;
    nodes.nodes[0].stop().await;
    nodes.write(1, "b=1").await;
    nodes.cluster(1).remove_member("n1", soon()).await.unwrap();
    nodes.nodes[3].start().await;
    let votes = |nodes: &Nodes| nodes.cluster(1).status().members.iter().any(|m| m.name == "n4" && m.full_voter);
    nodes.until("n4 votes", votes).await;
    nodes.cluster(1).transfer_leader(Some("n4"), soon()).await.unwrap();
    nodes.nodes[0].start().await;
    let ended = tokio::time::timeout(Duration::from_secs(30), nodes.cluster(0).failed()).await.expect("it finds out");
    assert!(ended.contains("was removed"), "{ended}");
}

/// A late answer to the first request to join has this effect. Here a copy of the blank node gets
/// the second id.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_finds_out_although_it_was_admitted_again_with_another_id() {
    let mut nodes = Nodes::new(4, |options| options.expect = 3);
    nodes.nodes[3].start().await;
    nodes.nodes[3].stop().await;
    let mut blank = nodes.nodes[3].copy();
    nodes.start_all().await;
    nodes.write(3, "a=1").await;
    nodes.nodes[3].stop().await;
    nodes.cluster(0).remove_member("n4", soon()).await.unwrap();
    blank.start().await;
    barrier(blank.cluster(), soon()).await.unwrap();
    blank.stop().await;
    nodes.nodes[3].start().await;
    let ended = tokio::time::timeout(Duration::from_secs(30), nodes.cluster(3).failed()).await.expect("it finds out");
    assert!(ended.contains("was removed"), "{ended}");
}

/// Both would vote under one id. The copy stops, and the original keeps running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_directory_does_not_run_beside_its_original() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    let copied = (nodes.leader().await + 1) % 3;
    nodes.nodes[copied].stop().await;
    let copy = nodes.nodes[copied].copy();
    nodes.nodes[copied].start().await;
    barrier(nodes.cluster(copied), soon()).await.unwrap();
    nodes.nodes.push(copy);
    nodes.nodes[3].start().await;
    let ended = tokio::time::timeout(Duration::from_secs(30), nodes.cluster(3).failed()).await.expect("it finds out");
    assert!(ended.contains("a copy of its data directory"), "{ended}");
    nodes.nodes[3].stop().await;
    nodes.write(copied, "b=1").await;
}
