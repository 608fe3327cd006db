//! Checks that a majority of the voters makes progress while the others stay down or cut off.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bindery_raft::{ClusterStatus, DiskHistory};

use super::faults::MILD;
use super::{Driver, LIVENESS, MS};

/// The number of mild faults around the loss of a voter.
const FAULTS_PER_LOSS: u64 = 3;
/// Far more than the blank entries of a few elections.
const PROGRESS_ENTRIES: u64 = 20;

impl Driver {
    /// Loses as many voters as the cluster tolerates, and expects writes to resume after each.
    pub(super) fn outlive_minority(&mut self) -> Result<(), String> {
        let Some(mut survivors) = self.settled_voters() else { return Ok(()) };
        let mut lost = Vec::new();
        while survivors.len() > lost.len() + 2 {
            if !lost.is_empty() && self.severed.is_empty() {
                self.recover_one(&survivors)?;
            }
            lost.push(self.lose_one(&mut survivors)?);
            let before = self.history.floor();
            self.wait("a majority acknowledges writes", |d| d.history.floor() >= before + PROGRESS_ENTRIES)?;
        }
        // A lost node that still leads need not reach all survivors, so they may lag.
        if self.severed.is_empty() {
            self.await_recovery(&survivors)?;
            for &n in &lost {
                if self.rng.below(2) == 0 {
                    self.remove_lost(n, &survivors)?;
                }
            }
        }
        self.severed.drain(..).for_each(|(from, to)| self.net.cut(from, to, false));
        lost.into_iter().for_each(|n| self.restart_at[n] = self.now_us);
        Ok(())
    }

    /// Loses one of the `survivors`, usually the leader, and disturbs the rest. Returns it.
    fn lose_one(&mut self, survivors: &mut Vec<usize>) -> Result<usize, String> {
        let faults_before = self.rng.below(FAULTS_PER_LOSS + 1);
        (0..faults_before).try_for_each(|_| self.disturb(survivors))?;
        let leader = survivors.contains(&self.leader()) && self.rng.below(4) > 0;
        let n = if leader { self.leader() } else { self.one_of(survivors) };
        survivors.retain(|survivor| *survivor != n);
        if self.rng.below(3) == 0 {
            self.sever(n, survivors);
        } else {
            self.history.note(n, format_args!("stays down"));
            self.crash(n, 0);
            self.restart_at[n] = u64::MAX;
        }
        (faults_before..FAULTS_PER_LOSS).try_for_each(|_| self.disturb(survivors))?;
        self.mend();
        Ok(n)
    }

    /// Cuts a node's links to all `others` but at most one, each in one or both directions.
    fn sever(&mut self, n: usize, others: &[usize]) {
        let spared = self.some_node();
        for &other in others.iter().filter(|other| **other != spared) {
            let both = [(n, other), (other, n)];
            let links = self.one_of(&[&both[..], &both[..1], &both[1..]]);
            self.severed.extend(links);
        }
        self.history.note(n, format_args!("stays cut off: {:?}", self.severed));
        self.severed.iter().for_each(|(from, to)| self.net.cut(*from, *to, true));
    }

    /// Injects a fault that must not keep a bare majority from working, and lets some time pass.
    fn disturb(&mut self, survivors: &[usize]) -> Result<(), String> {
        let n = self.one_of(survivors);
        let trusts_disk = !self.nodes[n].distrusts_disk && *self.nodes[n].disk_history.lock() == DiskHistory::Untouched;
        if trusts_disk && self.rng.below(3) == 0 {
            let down_us = self.rng.below(1000) * MS;
            self.end(n, down_us, false);
            if self.are_intact(survivors) && self.rng.below(2) == 0 {
                self.flip_bits(n, down_us);
                self.nodes[n].intact.store(false, Ordering::Relaxed);
            }
        } else {
            let kind = self.one_of(&MILD);
            self.fault(kind);
        }
        let pause = Duration::from_millis(self.rng.below(1200));
        self.pass(pause)
    }

    /// Reboots, rolls back or empties a node that the majority can spare. It must come to vote
    /// again without the voters that are down.
    fn recover_one(&mut self, survivors: &[usize]) -> Result<(), String> {
        self.await_recovery(survivors)?;
        let n = self.one_of(survivors);
        match self.rng.below(3) {
            0 => self.end(n, 100 * MS, true),
            1 => {
                // The copy may know only members that are down, and then it needs the full list.
                self.nodes[n].lists_all.store(true, Ordering::Relaxed);
                self.roll_back(n, 100 * MS);
            }
            _ => {
                self.nodes[n].replica.store(false, Ordering::Relaxed);
                self.wipe(n);
            }
        }
        self.await_recovery(&[n])
    }

    /// Waits until each of the `nodes` has all data and votes.
    fn await_recovery(&mut self, nodes: &[usize]) -> Result<(), String> {
        let what = "a node recovers while another is down";
        nodes.iter().try_for_each(|&n| self.wait(what, |d| d.has_recovered(n) && d.are_intact(&[n])))
    }

    /// Repeats `bindery member remove` for a lost node, until the `survivors` have dropped it.
    fn remove_lost(&mut self, n: usize, survivors: &[usize]) -> Result<(), String> {
        self.history.note(n, format_args!("is given up"));
        for _ in 0..LIVENESS.as_secs() {
            let via = self.one_of(survivors);
            self.remove(n, via, true);
            self.pass(Duration::from_secs(1))?;
            let lacks = |status: ClusterStatus| status.members.iter().all(|member| member.name != self.nodes[n].name());
            if survivors.iter().all(|survivor| self.status(*survivor).is_some_and(lacks)) {
                return Ok(());
            }
        }
        Err(format!("liveness: not within {LIVENESS:?}: a lost voter is removed"))
    }

    /// Returns the voters, unless a node is still catching up or the members may yet change.
    fn settled_voters(&self) -> Option<Vec<usize>> {
        let statuses: Vec<ClusterStatus> = (0..self.nodes.len()).map(|n| self.status(n)).collect::<Option<_>>()?;
        let ids = |status: &ClusterStatus| -> Vec<u64> {
            status.members.iter().filter(|member| member.voter).map(|member| member.id).collect()
        };
        let voters = ids(&statuses[0]);
        let is_settled = |status: &ClusterStatus| !status.joint && status.abstention.is_none() && ids(status) == voters;
        let votes = |n: &usize| statuses[*n].node_id.is_some_and(|id| voters.contains(&id));
        let may_shrink = self.leaving_until_us.iter().any(|until_us| *until_us > self.now_us);
        (statuses.iter().all(is_settled) && !may_shrink).then(|| (0..statuses.len()).filter(votes).collect())
    }

    fn are_intact(&self, nodes: &[usize]) -> bool {
        nodes.iter().all(|n| self.nodes[*n].intact.load(Ordering::Relaxed))
    }
}
