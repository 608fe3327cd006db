//! Bootstrap, replication, restarts and basic membership changes.

use std::assert_matches;
use std::time::Duration;

use crate::support::{Nodes, barrier, soon};
use bindery_raft::{LogKind, Options, ProposeError, Role, StartError};
use bytes::Bytes;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_forms_whatever_the_order_of_starts_and_writes_work_on_any_node() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let mut nodes = Nodes::new(3, |_| {});
        for n in order {
            nodes.nodes[n].start().await;
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
        nodes.agree_on_leader().await;
        for n in 0..3 {
            nodes.write(n, &format!("k{n}=v{n}")).await;
            // The node that took the write has applied it.
            assert_eq!(nodes.nodes[n].machine.get(&format!("k{n}")).unwrap(), format!("v{n}"));
        }
        for n in 0..3 {
            barrier(nodes.cluster(n), soon()).await.unwrap();
            assert_eq!(nodes.nodes[n].machine.content().values.len(), 3);
        }
        let ids: Vec<_> = nodes.statuses().into_iter().map(|s| s.cluster_id.unwrap()).collect();
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
        for node in &mut nodes.nodes {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_forms_alone_and_restarts() {
    for log in [LogKind::Segmented, LogKind::Sled] {
        let mut nodes = Nodes::new(1, |o| o.log = log);
        nodes.start_all().await;
        for i in 0..20 {
            nodes.write(0, &format!("k{i}=v")).await;
        }
        nodes.nodes[0].stop().await;
        // There was no checkpoint, so the restart replays the whole log.
        assert_eq!(nodes.nodes[0].machine.content().commands, 0);
        nodes.nodes[0].start().await;
        barrier(nodes.cluster(0), soon()).await.unwrap();
        assert_eq!(nodes.nodes[0].machine.content().commands, 20);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_leader_is_replaced_and_catches_up_after_its_restart() {
    let mut nodes = Nodes::formed(3, |o| o.log = LogKind::Sled).await;
    for i in 0..50 {
        nodes.write(i % 3, &format!("a{i}=1")).await;
    }
    let first = nodes.leader().await;
    nodes.nodes[first].stop().await;
    let other = (first + 1) % 3;
    for i in 0..50 {
        nodes.write(other, &format!("b{i}=1")).await;
    }
    nodes.nodes[first].start().await;
    barrier(nodes.cluster(first), soon()).await.unwrap();
    assert_eq!(nodes.nodes[first].machine.content().values.len(), 100);
    nodes.write(first, "c=1").await;
    assert_eq!(nodes.nodes[first].machine.content().values.len(), 101);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_incomplete_does_not_lead() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    let first = nodes.leader().await;
    nodes.nodes[first].machine.set_incomplete(true);
    let leads = |nodes: &Nodes, n: usize| nodes.cluster(n).status().role == Role::Leader;
    nodes.until("another node leads", |nodes| (0..3).any(|n| n != first && leads(nodes, n))).await;
    // Only one of the two remaining nodes is eligible.
    let second = nodes.leader().await;
    nodes.nodes[second].stop().await;
    let third = 3 - first - second;
    nodes.until("the complete one leads", |nodes| leads(nodes, third)).await;
    nodes.write(third, "b=1").await;
    assert!(nodes.cluster(first).status().trouble.is_some_and(|trouble| trouble.contains("lacks a part")));
    nodes.nodes[second].start().await;
    nodes.nodes[first].machine.set_incomplete(false);
    nodes.nodes[third].stop().await;
    nodes.write(first, "c=1").await;
}

fn purge_early(options: &mut Options) {
    options.segment_bytes = 4 << 10;
    options.retain_log_bytes = 0;
    options.checkpoint_interval = Duration::from_millis(300);
}

async fn write_until_purged(nodes: &Nodes) {
    for i in 0..200 {
        nodes.write(0, &format!("key{i}={}", "x".repeat(100))).await;
    }
    // Purging needs two checkpoints. A fast host finishes the writes above before the first one,
    // and an idle node takes no more, so keep writing slowly.
    let until = soon();
    while nodes.statuses().iter().any(|s| s.purged.is_none()) {
        assert!(Instant::now() < until, "the log is never purged: {:#?}", nodes.statuses());
        nodes.write(0, &format!("key0={}", "x".repeat(100))).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_leader_sends_no_snapshot() {
    let mut nodes = Nodes::new(2, |options| options.expect = 1);
    purge_early(&mut nodes.nodes[0].options);
    nodes.nodes[0].options.peers.truncate(1);
    nodes.nodes[0].start().await;
    write_until_purged(&nodes).await;
    nodes.cluster(0).set_diverged(true);
    nodes.nodes[1].start().await;
    nodes.cluster(0).add_member("n2", &nodes.nodes[1].address.to_string(), false, soon()).await.unwrap();
    nodes.until("it is admitted", |n| n.cluster(1).status().node_id.is_some()).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(nodes.nodes[1].machine.installs(), 0);
    nodes.cluster(0).set_diverged(false);
    nodes.until("it has a snapshot", |n| n.nodes[1].machine.installs() > 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_down_costs_its_leader_few_snapshots() {
    let mut nodes = Nodes::formed(3, purge_early).await;
    let victim = if nodes.leader().await == 1 { 2 } else { 1 };
    nodes.nodes[victim].stop().await;
    write_until_purged(&nodes).await;
    let taken = |nodes: &Nodes| nodes.nodes.iter().map(|node| node.machine.snapshots()).sum::<u64>();
    nodes.until("the leader tries a snapshot", |nodes| taken(nodes) > 0).await;
    let before = taken(&nodes);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(taken(&nodes) - before < 12, "{} in three seconds", taken(&nodes) - before);
    nodes.nodes[victim].start().await;
    nodes.until("it has a snapshot", |nodes| nodes.nodes[victim].machine.installs() > 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_rejoins_under_a_new_id_through_a_snapshot() {
    let mut nodes = Nodes::formed(3, purge_early).await;
    write_until_purged(&nodes).await;
    let leader = nodes.leader().await;
    let victim = (leader + 1) % 3;
    let old_id = nodes.cluster(victim).status().node_id.unwrap();
    nodes.nodes[victim].stop().await;
    nodes.nodes[victim].wipe();
    nodes.nodes[victim].start().await;
    nodes.all_members().await;
    let new_id = nodes.cluster(victim).status().node_id.unwrap();
    assert_ne!(new_id, old_id);
    nodes
        .until("the new member votes", |n| {
            n.cluster(leader).status().members.iter().filter(|m| m.voter).map(|m| m.id).any(|id| id == new_id)
        })
        .await;
    barrier(nodes.cluster(victim), soon()).await.unwrap();
    assert_eq!(nodes.nodes[victim].machine.content().values.len(), 200);
    assert!(nodes.nodes[victim].machine.installs() >= 1);
    let status = nodes.cluster(leader).status();
    assert_eq!(status.members.len(), 3, "{status:?}");
    // The node has rejoined the original cluster instead of forming another.
    let ids: Vec<_> = nodes.statuses().into_iter().map(|s| s.cluster_id.unwrap()).collect();
    assert!(ids.iter().all(|id| *id == ids[0]));
    // The new id survives a restart.
    nodes.nodes[victim].stop().await;
    nodes.nodes[victim].start().await;
    nodes.write(victim, "after=1").await;
    assert_eq!(nodes.cluster(victim).status().node_id, Some(new_id));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_on_request() {
    let nodes = Nodes::formed(3, |_| {}).await;
    for round in 0..6 {
        let leader = nodes.leader().await;
        let target = (leader + 1) % 3;
        let name = nodes.nodes[target].name.clone();
        // Any node accepts the request.
        nodes.cluster(round % 3).transfer_leader(Some(&name), soon()).await.unwrap();
        nodes.until("it leads", |n| n.cluster(target).status().role == Role::Leader).await;
        nodes.write(round % 3, &format!("r{round}=1")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_barrier_sees_every_acknowledged_write() {
    let nodes = Nodes::formed(3, |_| {}).await;
    for i in 0..1000usize {
        let (writer, reader) = (i % 3, (i / 3) % 3);
        nodes.write(writer, &format!("x={i}")).await;
        barrier(nodes.cluster(reader), soon()).await.unwrap();
        assert_eq!(nodes.nodes[reader].machine.get("x").unwrap(), i.to_string());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_nothing_is_acknowledged() {
    let mut nodes = Nodes::formed(3, |o| o.write_wait = Duration::from_secs(1)).await;
    nodes.write(0, "a=1").await;
    nodes.nodes[1].stop().await;
    nodes.nodes[2].stop().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let deadline = Instant::now() + Duration::from_secs(3);
    let error = nodes.cluster(0).propose(Bytes::from("b=1"), deadline).await.unwrap_err();
    assert_matches!(error, ProposeError::NotApplied { .. }, "{error}");
    assert!(barrier(nodes.cluster(0), Instant::now() + Duration::from_millis(300)).await.is_err());
    nodes.nodes[1].start().await;
    nodes.write(0, "c=1").await;
    assert!(nodes.nodes[0].machine.get("b").is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_another_node_is_refused() {
    let mut nodes = Nodes::new(1, |_| {});
    nodes.start_all().await;
    nodes.write(0, "a=1").await;
    nodes.nodes[0].stop().await;
    let log = nodes.nodes[0].dir.join("log");
    std::fs::rename(&log, nodes.nodes[0].dir.join("hidden")).unwrap();
    let error = nodes.nodes[0].try_start().await.unwrap_err();
    assert_matches!(error, StartError::Damaged { .. }, "{error}");
    std::fs::remove_dir_all(&log).unwrap();
    std::fs::rename(nodes.nodes[0].dir.join("hidden"), &log).unwrap();
    nodes.nodes[0].options.name = "other".into();
    let error = nodes.nodes[0].try_start().await.unwrap_err();
    assert_matches!(error, StartError::OtherNode { .. }, "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_of_two_clusters_never_merge() {
    let mut first = Nodes::new(1, |_| {});
    let mut second = Nodes::new(1, |_| {});
    first.start_all().await;
    second.start_all().await;
    first.write(0, "a=1").await;
    second.write(0, "b=1").await;
    let address = second.nodes[0].address.to_string();
    let error = first.cluster(0).add_member("n1", &address, false, soon()).await.unwrap_err();
    assert!(error.to_string().contains("another cluster"), "{error}");
    assert_eq!(first.cluster(0).status().members.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_and_removed_by_command() {
    let mut nodes = Nodes::new(4, |o| {
        o.expect = 3;
        if o.name != "n4" {
            o.peers.truncate(3);
        }
    });
    for node in &mut nodes.nodes[..3] {
        node.start().await;
    }
    nodes.agree_on_leader().await;
    nodes.write(0, "a=1").await;
    nodes.nodes[3].start().await;
    nodes
        .until("n4 says what to do", |n| {
            n.cluster(3).status().trouble.is_some_and(|why| why.contains("bindery member add"))
        })
        .await;
    let address = nodes.nodes[3].address.to_string();
    nodes.cluster(1).add_member("n4", &address, false, soon()).await.unwrap();
    nodes.all_members().await;
    nodes.until("n4 votes", |n| n.cluster(0).status().members.iter().any(|m| m.name == "n4" && m.voter)).await;
    nodes.write(3, "b=1").await;
    nodes.cluster(3).remove_member("n2", soon()).await.unwrap();
    nodes.until("n2 is gone", |n| n.cluster(0).status().members.len() == 3).await;
    nodes
        .until("n2 knows it", |n| n.cluster(1).status().trouble.is_some() || n.cluster(1).status().members.len() == 4)
        .await;
    nodes.write(3, "c=1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_never_votes_until_it_is_promoted_and_the_leader_can_be_removed() {
    let mut nodes = Nodes::new(4, |o| o.expect = 3);
    nodes.nodes[3].options.replica = true;
    for node in &mut nodes.nodes[..3] {
        node.start().await;
    }
    // n4 is configured but not running. The founders bootstrap without it after the grace period.
    nodes.agree_on_leader().await;
    nodes.write(0, "a=1").await;
    nodes.nodes[3].start().await;
    nodes.all_members().await;
    // The replica forwards writes and serves reads.
    nodes.write(3, "b=1").await;
    barrier(nodes.cluster(3), soon()).await.unwrap();
    assert_eq!(nodes.nodes[3].machine.content().values.len(), 2);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let own = |nodes: &Nodes| nodes.cluster(0).status().members.into_iter().find(|m| m.name == "n4").unwrap();
    assert!(!own(&nodes).voter && own(&nodes).replica);
    nodes.cluster(1).promote_member("n4", soon()).await.unwrap();
    nodes.until("n4 votes", |n| own(n).voter).await;

    let leader = nodes.leader().await;
    let name = nodes.nodes[leader].name.clone();
    let other = (leader + 1) % 4;
    nodes.cluster(other).remove_member(&name, soon()).await.unwrap();
    nodes.write(other, "c=1").await;
    nodes
        .until("the leader is gone", |n| {
            let status = n.cluster(other).status();
            status.members.len() == 3 && !status.joint && status.leader_name.is_some_and(|leader| leader != name)
        })
        .await;
    nodes.write(other, "d=1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_nodes_lose_nothing_acknowledged() {
    let mut nodes = Nodes::formed(3, |o| {
        o.checkpoint_interval = Duration::from_millis(400);
        o.retain_log_bytes = 4 << 10;
        o.segment_bytes = 8 << 10;
    })
    .await;
    let mut acknowledged = Vec::new();
    for round in 0..6 {
        for i in 0..30 {
            let key = format!("r{round}i{i}");
            let proposed = nodes.cluster(i % 3).propose(Bytes::from(format!("{key}={i}")), soon()).await;
            match proposed {
                Ok(_) => acknowledged.push(key),
                Err(error) => assert_matches!(error, ProposeError::Unknown { .. }, "{error}"),
            }
        }
        let victim = round % 3;
        nodes.nodes[victim].kill().await;
        nodes.nodes[victim].start().await;
    }
    for n in 0..3 {
        barrier(nodes.cluster(n), soon()).await.unwrap();
        for key in &acknowledged {
            assert!(nodes.nodes[n].machine.get(key).is_some(), "{key} is lost on node {n}");
        }
    }
    assert!(acknowledged.len() > 150, "{}", acknowledged.len());
}
