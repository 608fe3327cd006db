//! Advances simulated time, injects and heals faults, and checks the final state.

mod disks;
mod faults;
mod links;
mod members;
mod outage;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bindery_raft::{Cluster, ClusterStatus, DiskHistory};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::client::{DEADLINE, look};
use super::history::{Event, History};
use super::host::Host;
use super::network::Net;
use super::node::{self, SimNode};
use super::{Failure, Flaw, Outcome, Plan, Replaced};
use crate::faulty_file::{FaultyFiles, Files, Rng};

const MS: u64 = 1000;
/// A cluster without faults must respond and converge within this time. It allows for two
/// elections, a snapshot, and the 4 s timeout of broken connections.
const LIVENESS: Duration = Duration::from_secs(15);
/// The maximum offset of a node's wall clock. `DRIFT_PPM` is the maximum drift of its timers.
const CLOCK_ERROR_US: u64 = 2_000_000;
const DRIFT_PPM: u64 = 200;
/// The drift for [`Flaw::LongLease`]. On all nodes but one, a lease expires five times too fast.
const FAST_CLOCK_PPM: i64 = 4_000_000;

/// A scheduled event.
enum Later {
    Cut(usize, usize, u64),
    Mend(usize, usize),
    MendQuality,
    /// The process of a node that was asked to stop exits.
    Stopped(usize),
    /// A removed or restored node restarts with an empty disk.
    Blank(usize),
    RollBack(usize),
    Promote(usize),
    /// The node crashes and stays down for the given number of microseconds.
    Crash(usize, u64),
}

/// One simulation.
pub struct Driver {
    plan: Plan,
    net: Net,
    rng: Rng,
    now_us: u64,
    /// The minimum network latency. Nodes cannot affect each other within one tick, so the driver
    /// can run them in sequence.
    tick_us: u64,
    latency_us: (u64, u64),
    nodes: Vec<Arc<SimNode>>,
    hosts: Vec<Option<Host>>,
    /// The restart time of each node that is down.
    restart_at: Vec<u64>,
    paused_until: Vec<u64>,
    later: Vec<(u64, Later)>,
    /// The links that stay cut during an outage.
    severed: Vec<(usize, usize)>,
    is_healing: bool,
    /// Until then, a request to remove the node may still take effect.
    leaving_until_us: Vec<u64>,
    /// For each node, whether another has moved since it read its configuration.
    is_outdated: Vec<bool>,
    /// An earlier state of each disk, with the number of voters at that time.
    copies: Vec<Option<(FaultyFiles, usize)>>,
    /// The number of voters that a rolled-back node knows, until it has recovered.
    recalled_voters: Vec<Option<usize>>,
    /// The nodes that may not be voters with all data: they are new, leave, or have lost data.
    degraded: Vec<bool>,
    replaced: Replaced,
    history: Arc<History>,
    crashes: u64,
}

impl Driver {
    /// Sets up the cluster without starting it.
    pub fn new(plan: Plan) -> Driver {
        let mut rng = Rng::new(plan.seed);
        let least = [500, 1000, 2000, 5000][rng.below(4) as usize];
        let latency_us = (least, least * (1 + rng.below(4)));
        let net = Net::new(plan.nodes, rng.next(), latency_us.0, latency_us.1);
        let names: Vec<String> = (1..=plan.nodes).map(|n| format!("n{n}")).collect();
        let history = Arc::new(History::new(net.clone(), names.clone()));
        let pace_ms = [50, 100, 300][rng.below(3) as usize];
        let leases = plan.flaw == Flaw::LongLease || (plan.flaw == Flaw::None && rng.below(3) == 0);
        let authenticates = plan.flaw == Flaw::None && rng.below(4) > 0;
        let grows = plan.flaw == Flaw::None && rng.below(3) == 0;
        let founders = if grows { 1 + rng.below(plan.nodes as u64) as usize } else { plan.nodes };
        let has_load = plan.flaw == Flaw::UnsyncedLoad || (plan.flaw == Flaw::None && rng.below(4) == 0);
        let loads = has_load.then(Arc::default);
        let ports = Arc::new(Mutex::new(vec![node::FIRST_PORT; plan.nodes]));
        let nodes: Vec<Arc<SimNode>> = (0..plan.nodes)
            .map(|number| {
                Arc::new(SimNode {
                    number,
                    names: names.clone(),
                    founders,
                    lists_all: AtomicBool::new(number >= founders),
                    ports: ports.clone(),
                    seed: rng.next(),
                    net: net.clone(),
                    disk: Mutex::new(FaultyFiles::default()),
                    disk_history: Mutex::new(DiskHistory::Untouched),
                    distrusts_disk: rng.below(4) == 0,
                    applied_index: AtomicU64::new(0),
                    owed_index: AtomicU64::new(0),
                    restored: AtomicBool::new(false),
                    rotten: AtomicBool::new(false),
                    intact: AtomicBool::new(true),
                    repairs: AtomicU64::new(0),
                    fetches: AtomicU64::new(0),
                    loads: loads.clone(),
                    lookups_hang_until_us: AtomicU64::new(0),
                    boots: AtomicU64::new(0),
                    ahead_us: AtomicI64::new(rng.below(CLOCK_ERROR_US) as i64),
                    doomed: Arc::new(AtomicBool::new(false)),
                    removed: AtomicBool::new(false),
                    has_left: AtomicBool::new(false),
                    replica: AtomicBool::new(false),
                    writing: AtomicBool::new(true),
                    unanswered: AtomicU64::new(0),
                    leases,
                    authenticates,
                    pace_ms,
                    slowest_call_us: [100, 3000, 50_000][rng.below(3) as usize],
                    flaw: plan.flaw,
                    directory: Mutex::new(None),
                    cluster: Mutex::new(None),
                    history: history.clone(),
                })
            })
            .collect();
        let restart_at = (0..plan.nodes).map(|_| rng.below(500) * MS).collect();
        Driver {
            plan,
            net,
            rng,
            now_us: 0,
            tick_us: least,
            latency_us,
            hosts: (0..plan.nodes).map(|_| None).collect(),
            restart_at,
            paused_until: vec![0; plan.nodes],
            later: Vec::new(),
            severed: Vec::new(),
            is_healing: false,
            leaving_until_us: vec![0; plan.nodes],
            is_outdated: vec![false; plan.nodes],
            copies: vec![None; plan.nodes],
            recalled_voters: vec![None; plan.nodes],
            degraded: (0..plan.nodes).map(|n| n >= founders).collect(),
            replaced: Replaced::default(),
            nodes,
            history,
            crashes: 0,
        }
    }

    /// Injects the planned faults, heals the cluster and checks its state.
    pub fn run(mut self) -> Result<Outcome, Failure> {
        let result = self.live();
        self.replaced.repaired = self.nodes.iter().map(|node| node.repairs.load(Ordering::Relaxed)).sum();
        self.replaced.fetched = self.nodes.iter().map(|node| node.fetches.load(Ordering::Relaxed)).sum();
        let trace = self.history.trace();
        let (acknowledged, unknown) = self.history.counts();
        match result {
            Ok(()) => Ok(Outcome { trace, acknowledged, unknown, crashes: self.crashes, replaced: self.replaced }),
            Err(what) => Err(Failure { what, trace }),
        }
    }

    fn live(&mut self) -> Result<(), String> {
        match self.nodes[0].loads.clone() {
            Some(loads) => self.wait("a load begins", |_| loads.count() > 0)?,
            None => self.wait("the cluster serves", |d| d.history.counts().0 >= 10)?,
        }
        (0..self.nodes.len()).for_each(|n| self.copy_disk(n));
        let kinds = self.fault_kinds();
        let longest_pause_ms = if self.plan.flaw == Flaw::None && self.rng.below(3) == 0 { 300 } else { 1500 };
        for _ in 0..self.plan.faults {
            let copied = self.some_node();
            self.copy_disk(copied);
            let kind = self.one_of(&kinds);
            self.fault(kind);
            let pause = longest_pause_ms / 15 + self.rng.below(longest_pause_ms * 14 / 15);
            self.pass(Duration::from_millis(pause))?;
        }
        self.heal()?;
        if self.plan.flaw == Flaw::None && self.rng.below(2) == 0 {
            self.outlive_minority()?;
        }
        // Cut the power everywhere to prove that the data is on disk.
        for n in 0..self.nodes.len() {
            self.end(n, 100 * MS, true);
        }
        self.heal()
    }

    /// Runs every node for one tick.
    fn step(&mut self) -> Result<(), String> {
        self.end_due(self.now_us);
        self.now_us += self.tick_us;
        self.net.advance(self.now_us);
        for n in 0..self.nodes.len() {
            match &mut self.hosts[n] {
                Some(host) if self.paused_until[n] > self.now_us => host.pause(),
                Some(host) => host.run_until(self.now_us),
                None if self.restart_at[n] <= self.now_us => self.boot(n),
                None => {}
            }
            if self.nodes[n].doomed.load(Ordering::Relaxed) {
                let down_us = (100 + self.rng.below(1500)) * MS;
                self.crash(n, down_us);
                self.plan_return(n);
            }
        }
        self.readmit();
        let problems = self.history.problems();
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
    }

    fn pass(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now_us + time.as_micros() as u64;
        while self.now_us < end {
            self.step()?;
        }
        Ok(())
    }

    fn wait(&mut self, what: &str, condition: impl Fn(&Self) -> bool) -> Result<(), String> {
        let end = self.now_us + LIVENESS.as_micros() as u64;
        while !condition(self) {
            self.step()?;
            if self.now_us > end {
                return Err(format!("liveness: not within {LIVENESS:?}: {what}"));
            }
        }
        Ok(())
    }

    fn boot(&mut self, n: usize) {
        self.net.boot(n);
        self.is_outdated[n] = false;
        let (seed, mut drift) = (self.rng.next(), self.rng.below(2 * DRIFT_PPM) as i64 - DRIFT_PPM as i64);
        if self.plan.flaw == Flaw::LongLease && n as u64 != self.plan.seed % self.nodes.len() as u64 {
            drift = FAST_CLOCK_PPM;
        }
        self.hosts[n] = Some(Host::boot(self.now_us, seed, drift, node::run(self.nodes[n].clone())));
    }

    /// Crashes a node, choosing at random between a process kill and a power failure.
    fn crash(&mut self, n: usize, down_us: u64) {
        let power_fails = self.rng.below(3) > 0;
        self.end(n, down_us, power_fails);
    }

    /// Kills a node. If the power fails, each unsynced write is lost, torn or kept.
    fn end(&mut self, n: usize, down_us: u64, power_fails: bool) {
        let Some(host) = self.hosts[n].take() else { return };
        let node = self.nodes[n].clone();
        self.crashes += 1;
        self.history.note(n, format_args!("{}", if power_fails { "loses power" } else { "is killed" }));
        self.net.crash(n, self.rng.below(2) == 0);
        let seed = self.rng.next();
        let mut disk = node.disk.lock();
        *disk = match self.plan.flaw {
            Flaw::None if power_fails => disk.crash(seed),
            Flaw::None => disk.restart(),
            // A property must detect the flaw. A torn write would reveal it during recovery
            // instead.
            _ => disk.crash_keeping_nothing(),
        };
        drop(disk);
        let mut disk_history = node.disk_history.lock();
        if *disk_history == DiskHistory::Untouched && !node.distrusts_disk {
            // The node has caught up. After a plain crash it cannot know how much of its log is
            // committed.
            node.owed_index.store(0, Ordering::Relaxed);
            if power_fails {
                *disk_history = DiskHistory::Rebooted;
            }
        }
        drop(disk_history);
        *node.directory.lock() = None;
        *node.cluster.lock() = None;
        drop(host);
        node.doomed.store(false, Ordering::Relaxed);
        self.paused_until[n] = 0;
        self.restart_at[n] = self.now_us + down_us;
    }

    /// Returns the most recently elected leader.
    fn leader(&self) -> usize {
        self.history.newest_leader().unwrap_or(0)
    }

    fn some_node(&mut self) -> usize {
        self.rng.below(self.nodes.len() as u64) as usize
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    /// Returns the status of node `n`, if it runs.
    fn status(&self, n: usize) -> Option<ClusterStatus> {
        self.nodes[n].cluster.lock().as_ref().map(Cluster::status)
    }

    fn cut(&mut self, from: usize, to: usize, length: u64) {
        self.net.cut(from, to, true);
        self.later.push((self.now_us + length, Later::Mend(from, to)));
    }

    /// Runs the events that are scheduled up to `until_us`.
    fn end_due(&mut self, until_us: u64) {
        // Remove one event at a time, because a handler may inspect the remaining ones.
        while let Some(due) = self.later.iter().position(|(at, _)| *at <= until_us) {
            match self.later.remove(due).1 {
                Later::Cut(from, to, length) => self.cut(from, to, length),
                Later::Mend(from, to) => {
                    // An overlapping fault may keep the link down.
                    let same = |later: &Later| matches!(later, Later::Mend(f, t) if (*f, *t) == (from, to));
                    if !self.later.iter().any(|(_, later)| same(later)) && !self.severed.contains(&(from, to)) {
                        self.net.cut(from, to, false);
                    }
                }
                Later::MendQuality => {
                    let (least, most) = self.latency_us;
                    for (a, b) in (0..self.nodes.len()).flat_map(|a| (0..self.nodes.len()).map(move |b| (a, b))) {
                        self.net.quality(a, b, least, most, 0);
                    }
                }
                Later::Stopped(n) => self.crash(n, 100 * MS),
                Later::Blank(n) => self.wipe(n),
                Later::Promote(n) => self.promote(n),
                Later::RollBack(n) => self.roll_back(n, 100 * MS),
                Later::Crash(n, down_us) => self.crash(n, down_us),
            }
        }
    }

    /// Spawns a call to the consensus layer of node `n`, if it is running. Does not wait for it.
    fn ask<F: Future<Output = ()> + Send + 'static>(&self, n: usize, what: impl FnOnce(Cluster, Instant) -> F) {
        let cluster = self.nodes[n].cluster.lock().clone();
        if let (Some(host), Some(cluster)) = (&self.hosts[n], cluster) {
            host.spawn(|now| what(cluster, now + DEADLINE));
        }
    }

    /// Drops the faults that are still planned, and ends those that have a time limit.
    fn mend(&mut self) {
        self.later.retain(|(_, later)| !matches!(later, Later::Cut(..) | Later::RollBack(_) | Later::Crash(..)));
        self.end_due(u64::MAX);
        self.paused_until.fill(0);
    }

    /// Ends all faults, and checks that the nodes restart, accept writes and converge.
    fn heal(&mut self) -> Result<(), String> {
        self.is_healing = true;
        self.mend();
        self.reconfigure();
        for n in 0..self.nodes.len() {
            // A transient disk failure clears by itself. A permanent one needs a restart.
            if self.nodes[n].disk.lock().fails_for_ever() {
                self.crash(n, 100 * MS);
            }
            self.nodes[n].disk.lock().never_fail();
        }
        self.wait("all nodes run", |d| d.hosts.iter().all(Option::is_some))?;
        self.wait("the directory has entries", |d| !d.history.names().is_empty())?;
        let (before, _) = self.history.counts();
        self.wait("writes are acknowledged again", |d| d.history.counts().0 >= before + 10)?;
        self.writing(false);
        self.wait("all stores are repaired", |d| d.nodes.iter().all(|n| n.intact.load(Ordering::Relaxed)))?;
        self.wait("all writes are answered", |d| d.nodes.iter().all(|n| n.unanswered.load(Ordering::Relaxed) == 0))?;
        self.wait("all nodes have applied the same", |d| {
            let applied: Vec<Option<u64>> =
                d.nodes.iter().map(|n| n.directory.lock().as_ref().map(|dir| dir.view().applied_index())).collect();
            applied.iter().all(|a| *a == applied[0] && *a >= Some(d.history.floor()))
        })?;
        self.check_contents()?;
        self.writing(true);
        Ok(())
    }

    fn writing(&self, writing: bool) {
        for node in &self.nodes {
            node.writing.store(writing, Ordering::Relaxed);
        }
    }

    /// Checks that every node's entries match the log and that its store is intact.
    fn check_contents(&self) -> Result<(), String> {
        let floor = self.history.floor();
        for node in &self.nodes {
            let directory = node.directory.lock().clone().ok_or("a node does not run")?;
            let view = directory.settled().map_err(|error| error.to_string())?;
            for dn in self.history.names() {
                self.history.read(&look(node, &view, &dn, floor), true);
            }
            directory.verify_store().map_err(|e| format!("{}: the store: {e}", node.names[node.number]))?;
            let digest = view.digest();
            let index = view.applied_index();
            self.history.see(&Event::Digest { node: node.number, index, digest: &digest });
        }
        let problems = self.history.problems();
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
    }
}

impl Drop for Driver {
    /// Breaks the nodes' reference cycles, because later simulations in this process need the
    /// memory.
    fn drop(&mut self) {
        for node in &self.nodes {
            let held = (node.cluster.lock().take(), node.directory.lock().take());
            drop(held);
        }
    }
}

impl Flaw {
    /// Returns a predicate for the files whose syncs are skipped.
    pub fn unsynced_files(self) -> Option<Files> {
        fn is_meta(file: &Path) -> bool {
            file.file_name().is_some_and(|name| name == "meta")
        }
        match self {
            Flaw::LostSync => Some(|file| !is_meta(file)),
            Flaw::ForgottenVote => Some(is_meta),
            Flaw::UnsyncedLoad => Some(|file| file.ends_with("store.loading")),
            Flaw::None
            | Flaw::ReadsWithoutBarrier
            | Flaw::ShowsMore
            | Flaw::LongLease
            | Flaw::TrustedDisk
            | Flaw::LooseChains => None,
        }
    }
}
