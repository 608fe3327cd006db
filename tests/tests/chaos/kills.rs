//! Kills single nodes and whole clusters at random moments.

use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, signal};
use bindery_tests::support::{TOP, edit_config};
use rustix::process::Signal;

use crate::registers::{Clients, Rounds, Totals};
use crate::rig::{self, NODES, setting, sleep_ms};
use crate::usage::Usage;

/// One kill in each round hits the whole cluster.
const KILLS_PER_ROUND: u64 = 10;
const KILLS_PER_REPORT: u64 = 200;

#[derive(Default)]
struct Counts {
    claimed: AtomicU64,
    checked: AtomicU64,
    whole: AtomicU64,
    leaders: AtomicU64,
    early: AtomicU64,
    processes: AtomicU64,
    operations: Totals,
}

impl Counts {
    fn report(&self, began: Instant) {
        let Counts { checked, whole, leaders, early, processes, operations, .. } = self;
        println!(
            "kills: {} s: {checked:?} kills checked ({whole:?} of whole clusters, {leaders:?} aimed at the leader, \
             {early:?} right after a restart), {processes:?} processes; {operations}",
            began.elapsed().as_secs()
        );
    }
}

fn round(cluster: &mut ProcessCluster, clients: &Clients, rng: &mut Rng, kills: u64, counts: &Counts) {
    let whole = rng.below(kills);
    for kill in 0..kills {
        if kill > 0 && rng.below(5) == 0 {
            // This hits the replay of the log, the catching up or the election.
            counts.early.fetch_add(1, Relaxed);
            sleep_ms(rng.below(300));
        } else {
            rig::wait_until_ready(cluster);
            clients.wait_for_a_write();
        }
        let victims = if kill == whole {
            counts.whole.fetch_add(1, Relaxed);
            0..NODES
        } else {
            let leader = if rng.below(4) == 0 { rig::leader(cluster) } else { None };
            counts.leaders.fetch_add(u64::from(leader.is_some()), Relaxed);
            let victim = leader.unwrap_or(rng.below(NODES as u64) as usize);
            victim..victim + 1
        };
        let victims = &mut cluster.nodes[victims];
        clients.rush(Duration::from_micros(rng.below(20_000)));
        victims.iter().for_each(rig::assert_running);
        // Signal all before waiting for any, so that they die together.
        victims.iter().for_each(|node| signal(node.pid(), Signal::KILL));
        victims.iter_mut().for_each(Node::kill);
        counts.processes.fetch_add(victims.len() as u64, Relaxed);
        let first = rng.below(victims.len() as u64) as usize;
        for step in 0..victims.len() {
            // Sometimes the others have the time to elect a leader and to go on.
            let longest_ms = if rng.below(6) == 0 { 1500 } else { 100 };
            sleep_ms(rng.below(longest_ms));
            victims[(first + step) % victims.len()].start();
        }
    }
    rig::wait_until_ready(cluster);
}

#[test]
fn histories_stay_linearizable() {
    let (seed, wanted) = (setting("BINDERY_SEED", 1), setting("BINDERY_KILLS", scaled(6, 10_000)));
    let clusters = setting("BINDERY_CLUSTERS", scaled(1, 6));
    println!("kills: seed {seed}, {wanted} kills on {clusters} clusters");
    let (counts, began, mut seeds) = (Counts::default(), Instant::now(), Rng::new(seed));
    let torment = &|cluster: &mut ProcessCluster, mut rng: Rng| {
        cluster.nodes.iter_mut().for_each(Node::start);
        rig::populate(cluster, TOP);
        let mut rounds = Rounds::new(cluster, rng.next(), &counts.operations);
        while let left @ 1.. = wanted.saturating_sub(counts.claimed.fetch_add(KILLS_PER_ROUND, Relaxed)) {
            let kills = left.min(KILLS_PER_ROUND);
            rounds.run(|clients| round(cluster, clients, &mut rng, kills, &counts));
            if (counts.checked.fetch_add(kills, Relaxed) + kills).is_multiple_of(KILLS_PER_REPORT) {
                counts.report(began);
            }
        }
        println!("kills: a cluster ends with {}", Usage::of(cluster));
        rig::finish(cluster);
    };
    std::thread::scope(|scope| {
        for _ in 0..clusters {
            let (mut cluster, rng) = (rig::prepare(ClusterOptions::default()), Rng::new(seeds.next()));
            own_address(&mut cluster);
            scope.spawn(move || rig::keeping_evidence(&mut cluster, |cluster| torment(cluster, rng)));
        }
    });
    counts.report(began);
}

/// Moves the nodes from 127.0.0.1 to a loopback address of this process. Otherwise another test
/// could take the ports of a node while it is down.
fn own_address(cluster: &mut ProcessCluster) {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let own = IpAddr::from([127, high + 1, middle, low]);
    for node in &mut cluster.nodes {
        edit_config(node, |config| config.replace("127.0.0.1", &own.to_string()));
        for address in [&mut node.ldap, &mut node.grpc, &mut node.http] {
            address.set_ip(own);
        }
    }
}
