//! Faults that replace a node's data directory with an older copy, an empty disk or a restored
//! backup, or that damage its store.

use std::path::Path;
use std::sync::atomic::Ordering;

use bindery_raft::{DiskHistory, Role};
use bindery_store::BLOCK_BYTES;

use super::{Driver, Later, MS};
use crate::faulty_file::FaultyFiles;
use crate::sim::history::Event;
use crate::sim::{Flaw, node};

impl Driver {
    /// Returns whether every acknowledged write survives on another disk if node `n` loses data
    /// now.
    fn may_lose_data(&mut self, n: usize) -> bool {
        for other in 0..self.nodes.len() {
            if self.degraded[other] && self.has_recovered(other) {
                (self.degraded[other], self.recalled_voters[other]) = (false, None);
            }
        }
        // A rolled-back node asks only the voters that it knows, so half of those must remember.
        let voters = self.recalled_voters.iter().flatten().copied().min().unwrap_or(self.nodes.len());
        self.others_degraded(n) < voters / 2 && !self.awaits_blank(n)
    }

    /// Returns whether the others can replace node `n` if it loses its whole disk now.
    pub(super) fn may_wipe(&mut self, n: usize) -> bool {
        self.may_lose_data(n) && (self.others_degraded(n) + 1) * 2 < self.nodes.len() && !self.is_moving(n)
    }

    fn others_degraded(&self, n: usize) -> usize {
        (0..self.nodes.len()).filter(|other| *other != n && self.degraded[*other]).count()
    }

    pub(super) fn awaits_blank(&self, n: usize) -> bool {
        self.later.iter().any(|(_, later)| matches!(later, Later::Blank(blank) if *blank == n))
    }

    pub(super) fn has_recovered(&self, n: usize) -> bool {
        let Some(cluster) = self.nodes[n].cluster.lock().clone() else { return false };
        let status = cluster.status();
        !self.awaits_blank(n)
            && self.leaving_until_us[n] <= self.now_us
            // Until a promotion is complete, the old voters still need a majority of their own.
            && !status.joint
            && status.members.iter().any(|member| Some(member.id) == status.node_id && member.full_voter)
            && status.abstention.is_none()
            && matches!(status.role, Role::Follower | Role::Leader)
            && cluster.applied_index() >= Some(self.history.floor())
    }

    fn restored(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.restored.load(Ordering::Relaxed))
    }

    /// Takes a snapshot of a node's disk while the node runs.
    pub(super) fn copy_disk(&mut self, n: usize) {
        // A sole voter waits for nobody, so operators must never bring back such a copy.
        let members = self.status(n).map(|status| status.members);
        if let voters @ 2.. = members.unwrap_or_default().iter().filter(|member| member.full_voter).count() {
            self.copies[n] = Some((self.nodes[n].disk.lock().crash(self.rng.next()), voters));
        }
    }

    /// Restarts a node from the last copy of its disk.
    pub(super) fn roll_back(&mut self, n: usize, down_us: u64) {
        let Some((copy, voters)) = self.copies[n].clone() else { return };
        if !self.may_lose_data(n) || self.others_degraded(n) >= voters / 2 {
            return;
        }
        self.recalled_voters[n] = Some(voters);
        self.replace_disk(n, copy.restart(), down_us, "an old copy of its disk");
        self.replaced.stale += 1;
        let node = &self.nodes[n];
        let history = [DiskHistory::Copied, DiskHistory::Rebooted][self.rng.below(2) as usize];
        *node.disk_history.lock() = history;
        // After what looks like a plain reboot, a node that finds no newer log serves unconfirmed
        // reads.
        let is_strict = self.plan.flaw == Flaw::None && (node.distrusts_disk || history == DiskHistory::Copied);
        let owed = if is_strict { node.applied_index.load(Ordering::Relaxed) } else { 0 };
        node.owed_index.store(owed, Ordering::Relaxed);
    }

    /// Stages the worst case. A bare majority commits writes. Then one of its nodes is rolled back
    /// and the others crash, which leaves a majority without those writes.
    pub(super) fn outvote(&mut self, length_us: u64) {
        let (count, leader) = (self.nodes.len(), self.leader());
        let order: Vec<usize> = (0..count).map(|step| (leader + step) % count).collect();
        let (majority, minority) = order.split_at(count / 2 + 1);
        for (a, b) in majority.iter().flat_map(|a| minority.iter().map(move |b| (*a, *b))) {
            self.cut(a, b, length_us);
            self.cut(b, a, length_us);
        }
        let stale = self.one_of(majority);
        self.history.note(stale, format_args!("will forget what {majority:?} commit"));
        self.copy_disk(stale);
        for &n in majority {
            let later =
                if n == stale { Later::RollBack(n) } else { Later::Crash(n, (1000 + self.rng.below(2000)) * MS) };
            self.later.push((self.now_us + length_us - MS, later));
        }
    }

    /// Restarts a node with an empty disk under its old name.
    pub(super) fn wipe(&mut self, n: usize) {
        // The node would join a restored one, if it happened to reach too few of the others.
        if let Some(restored) = self.restored().filter(|restored| *restored != n) {
            self.later.retain(|(_, later)| !matches!(later, Later::Blank(blank) if *blank == restored));
            self.wipe(restored);
        }
        self.replace_disk(n, FaultyFiles::default(), 100 * MS, "a new disk");
        self.replaced.emptied += 1;
        self.copies[n] = None;
        let node = &self.nodes[n];
        node.has_left.store(false, Ordering::Relaxed);
        let was_restored = node.restored.swap(false, Ordering::Relaxed);
        // Otherwise the founders might form a second cluster.
        node.lists_all.store(true, Ordering::Relaxed);
        // It must not serve the old states that it passes through while it replays the log.
        let applied = node.applied_index.swap(0, Ordering::Relaxed);
        node.owed_index.store(if was_restored { 0 } else { applied }, Ordering::Relaxed);
    }

    /// Restores a backup on one node while its peers run, and schedules a wipe of that node.
    pub(super) fn restore(&mut self, n: usize, length_us: u64) {
        let node = self.nodes[n].clone();
        let source = node.directory.lock().clone().filter(|source| source.view().settings().is_bootstrapped());
        // No other node may be empty, for the same reason as in `wipe`.
        let Some(source) = source.filter(|_| self.others_degraded(n) == 0) else { return };
        match node::restored_disk(&node, &source, self.rng.next()) {
            Ok(disk) => self.replace_disk(n, disk, 100 * MS, "a restored backup"),
            Err(_) if node.disk.lock().has_failed() || source.damage().is_some() => return,
            Err(error) => return self.history.problem(format!("a backup cannot be restored: {error}")),
        }
        self.replaced.restored += 1;
        node.restored.store(true, Ordering::Relaxed);
        self.later.push((self.now_us + 2 * length_us, Later::Blank(n)));
    }

    /// Restarts a node with a flipped bit in some pages of its store.
    pub(super) fn flip_bits(&mut self, n: usize, down_us: u64) {
        self.crash(n, down_us);
        let (disk, path) =
            (self.nodes[n].disk.lock().crash(self.rng.next()), Path::new(node::STORE_FOLDER).join("store"));
        let (files, log) = (disk.contents(), Path::new(node::CONSENSUS_FOLDER).join("log"));
        // Only a member repairs its store, and only a member has a log.
        if !files.iter().any(|(name, _)| name.starts_with(&log)) {
            return;
        }
        let Some((_, bytes)) = files.into_iter().find(|(name, _)| *name == path) else { return };
        self.history.note(n, format_args!("has flipped bits"));
        self.nodes[n].rotten.store(true, Ordering::Relaxed);
        // Most written blocks are free again, so a single flip would rarely matter.
        for (block, content) in bytes.chunks(BLOCK_BYTES).enumerate() {
            if self.rng.below(20) == 0 && content.iter().any(|byte| *byte != 0) {
                let at = block * BLOCK_BYTES + self.rng.below(content.len() as u64) as usize;
                disk.corrupt(&path, at, 1 << self.rng.below(8));
            }
        }
        *self.nodes[n].disk.lock() = disk;
    }

    fn replace_disk(&mut self, n: usize, disk: FaultyFiles, down_us: u64, what: &str) {
        self.crash(n, down_us);
        self.history.note(n, format_args!("has {what}"));
        self.history.see(&Event::Wiped { node: n });
        *self.nodes[n].disk.lock() = disk;
        self.degraded[n] = true;
    }
}
