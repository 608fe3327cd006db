//! Elections, failover and automatic leadership transfers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::{Nodes, barrier, free_address, soon};
use bindery_raft::{Clock, ProposeError, Role, SystemClock};
use bytes::Bytes;
use tokio::time::Instant;

const HOUR_US: i64 = 3600 * 1_000_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_off_by_a_year_stamps_nothing_and_hands_over() {
    let nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "before=1").await;
    let wrong = nodes.leader().await;
    let clock = nodes.nodes[wrong].clock.clone();
    clock.0.store(365 * 24 * HOUR_US, Ordering::Relaxed);
    // The jump is detected immediately, although clocks are only compared once a second.
    assert_eq!(nodes.cluster(wrong).clock(), None);
    nodes.write(wrong, "at-once=1").await;
    let newest = nodes.nodes[wrong].machine.content().newest_time_us;
    assert!(newest < SystemClock.now_us() + HOUR_US as u64, "{newest}");
    nodes.until("it notices", |n| n.cluster(wrong).clock().is_some_and(|c| c.is_off())).await;
    nodes.until("another leads", |n| n.cluster(wrong).status().leader != n.cluster(wrong).status().node_id).await;
    let known = nodes.nodes[(wrong + 1) % 3].machine.content().newest_time_us;
    for n in 0..3 {
        nodes.write(n, &format!("after{n}=1")).await;
    }
    assert_ne!(nodes.leader().await, wrong);
    let newest = nodes.nodes[(wrong + 1) % 3].machine.content().newest_time_us;
    assert!(known < newest && newest < SystemClock.now_us() + HOUR_US as u64, "{known} {newest}");
    // The node may lead again once its clock is corrected.
    clock.0.store(0, Ordering::Relaxed);
    nodes.until("it notices", |n| n.cluster(wrong).clock().is_some_and(|c| !c.is_off())).await;
    let name = nodes.nodes[wrong].name.clone();
    nodes.cluster(0).transfer_leader(Some(&name), soon()).await.unwrap();
    nodes.write(0, "again=1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_wrong_clock_never_stamps_after_its_start() {
    let mut nodes = Nodes::new(3, |o| o.write_wait = Duration::from_secs(20));
    nodes.nodes[0].clock.0.store(365 * 24 * HOUR_US, Ordering::Relaxed);
    nodes.start_all().await;
    nodes.agree_on_leader().await;
    for n in 0..3 {
        nodes.write(n, &format!("k{n}=1")).await;
    }
    let newest = nodes.nodes[1].machine.content().newest_time_us;
    assert!(newest < SystemClock.now_us() + HOUR_US as u64, "{newest}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tie_between_two_clocks_waits_for_the_third_but_not_forever() {
    let mut nodes = Nodes::formed(3, |options| options.election_ms = (1000, 2000)).await;
    let wrong = nodes.leader().await;
    nodes.nodes[(wrong + 1) % 3].kill().await;
    let jumped = Instant::now();
    nodes.nodes[wrong].clock.0.store(365 * 24 * HOUR_US, Ordering::Relaxed);
    nodes.until("the tie counts", |n| n.cluster(wrong).clock().is_some()).await;
    assert!(jumped.elapsed() >= Duration::from_secs(5), "{:?}", jumped.elapsed());
    nodes.write(wrong, "a=1").await;
}

/// The unfit node refuses the other survivor, whose log is shorter.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfit_node_with_the_newest_log_leads_until_another_can() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    let leader = nodes.leader().await;
    let (unfit, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    nodes.nodes[behind].kill().await;
    nodes.write(leader, "a=1").await;
    nodes.nodes[unfit].machine.set_incomplete(true);
    // The node checks its fitness four times a second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    nodes.nodes[leader].kill().await;
    nodes.nodes[behind].start().await;
    nodes.until("the fit node leads", |nodes| nodes.cluster(behind).status().role == Role::Leader).await;
    nodes.write(behind, "b=1").await;
    assert_eq!(nodes.nodes[behind].machine.content().values.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_comes_back_does_not_disturb_the_leader() {
    // Use long timeouts, so that a leader on a busy host does not look dead.
    let mut nodes = Nodes::formed(3, |options| options.election_ms = (1000, 2000)).await;
    nodes.write(0, "a=1").await;
    let leader = nodes.leader().await;
    let term = nodes.cluster(leader).status().term;
    for round in 0..3 {
        let away = (leader + 1 + round % 2) % 3;
        nodes.nodes[away].kill().await;
        tokio::time::sleep(Duration::from_millis(1500)).await;
        nodes.nodes[away].start().await;
        nodes.write(away, &format!("r{round}=1")).await;
    }
    let status = nodes.cluster(leader).status();
    assert_eq!((status.role, status.term), (Role::Leader, term));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_founder_does_not_disturb_the_leader() {
    let mut nodes = Nodes::new(3, |options| options.election_ms = (1000, 2000));
    // The last founder accepts the plan, but cannot ask the others whether it was committed.
    for peer in &mut nodes.nodes[2].options.peers[..2] {
        peer.address = free_address().to_string();
    }
    nodes.start_all().await;
    nodes.write(0, "a=1").await;
    assert_eq!(nodes.cluster(2).status().node_id, None);
    let leader = nodes.leader().await;
    let term = nodes.cluster(leader).status().term;
    nodes.nodes[2].kill().await;
    nodes.nodes[2].options.peers = nodes.nodes[0].options.peers.clone();
    nodes.nodes[2].start().await;
    nodes.write(2, "b=1").await;
    let status = nodes.cluster(leader).status();
    assert_eq!((status.role, status.term), (Role::Leader, term));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_repeatable_writes_are_retried_after_the_leader_dies() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    let leader = nodes.leader().await;
    let other = (leader + 1) % 3;
    let writing = Arc::new(AtomicBool::new(true));
    let spawn = |repeatable: bool| {
        let (cluster, writing) = (nodes.cluster(other).clone(), writing.clone());
        tokio::spawn(async move {
            let mut unknown = 0;
            while writing.load(Ordering::Relaxed) {
                let payload = Bytes::from_static(b"x=1");
                let written = match repeatable {
                    true => cluster.propose_repeatable(payload, soon()).await,
                    false => cluster.propose(payload, soon()).await,
                };
                match written {
                    Ok(_) => {}
                    Err(ProposeError::Unknown { .. }) => unknown += 1,
                    Err(error) => panic!("{error}"),
                }
            }
            unknown
        })
    };
    let (repeated, single) = (vec![spawn(true), spawn(true)], vec![spawn(false), spawn(false)]);
    tokio::time::sleep(Duration::from_millis(300)).await;
    nodes.nodes[leader].kill().await;
    nodes.cluster(other).propose_repeatable(Bytes::from_static(b"after=1"), soon()).await.unwrap();
    writing.store(false, Ordering::Relaxed);
    for writer in repeated {
        assert_eq!(writer.await.unwrap(), 0);
    }
    // Only writes in flight when the leader died, or sent before this node noticed, may be
    // unknown.
    for writer in single {
        let unknown = writer.await.unwrap();
        assert!(unknown <= 3, "{unknown} outcomes are unknown");
    }
}

/// The vote for the removed leader is still the latest on every node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_leader_does_not_lead_after_its_restart() {
    let mut nodes = Nodes::formed(3, |_| {}).await;
    nodes.write(0, "a=1").await;
    let leader = nodes.leader().await;
    let name = nodes.nodes[leader].name.clone();
    // Writes after the removal store the commit index, so the restarted leader knows that its
    // removal was committed.
    let writers: Vec<_> = (0..8)
        .map(|_| {
            let cluster = nodes.cluster(leader).clone();
            tokio::spawn(async move { while cluster.propose(Bytes::from_static(b"x=1"), soon()).await.is_ok() {} })
        })
        .collect();
    nodes.cluster(leader).remove_member(&name, soon()).await.unwrap();
    writers.iter().for_each(|writer| writer.abort());
    // Kill the other nodes first, before one of them is elected.
    for n in 1..=3 {
        nodes.nodes[(leader + n) % 3].kill().await;
    }
    for node in &mut nodes.nodes {
        node.options.election_ms = (10_000, 20_000);
        node.start().await;
    }
    // The removed leader may lack writes that it acknowledged.
    let read = barrier(nodes.cluster(leader), Instant::now() + Duration::from_secs(2)).await;
    assert!(read.is_err(), "{:#?}", nodes.statuses());
    assert_eq!(nodes.cluster(leader).status().leader, None);
}
