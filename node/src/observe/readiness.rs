//! Lists the reasons why a node is not ready, for `/ready`, the status and rolling restarts.

use bindery_directory::Directory;
use bindery_raft::{Clock, Cluster, Role};

use crate::replica::read::Reads;
use crate::replica::{clock, repair, seed};

pub const DISK_HANGS: &str = "this node cannot store writes, because its disk hangs: check the disk";
pub const LOW_ON_SPACE: &str = "the disks of most nodes are almost full: only deletions and locks are accepted";

/// Returns the reasons why this node cannot serve LDAP reads at its read level, if any.
pub fn read_obstacles(cluster: &Cluster, directory: &Directory, reads: &Reads) -> Vec<String> {
    let status = cluster.status();
    let mut reasons: Vec<String> = repair::report(cluster, directory).into_iter().chain(status.trouble).collect();
    if !directory.view().settings().is_bootstrapped() {
        reasons.push("this node does not hold the directory yet".to_owned());
    }
    if seed::is_pending(&directory.view()) {
        reasons.push(seed::PENDING.to_owned());
    }
    // Such a node hears the leader, but cannot apply what a confirmed read must see.
    let is_stuck = status.disk_hangs && status.role != Role::Leader;
    let refusal = reads.refusal(status.leader.is_some() && !is_stuck);
    reasons.extend(refusal.map(|why| if status.disk_hangs { DISK_HANGS.to_owned() } else { why }));
    reasons
}

/// Returns the known reasons why a write through this node would fail, if any.
pub fn write_obstacles(cluster: &Cluster, directory: &Directory, reads: &Reads, clock: &dyn Clock) -> Vec<String> {
    let mut reasons = read_obstacles(cluster, directory, reads);
    let status = cluster.status();
    if status.disk_hangs && !reasons.iter().any(|why| why == DISK_HANGS) {
        reasons.push(DISK_HANGS.to_owned());
    }
    if status.leader.is_none() {
        reasons.push("no leader is known: writes fail until one is elected".to_owned());
    } else if reads.is_cut_off() {
        reasons.push("this node hears a leader, but cannot call it or catch up with it".to_owned());
    }
    reasons.extend(status.abstention.filter(|_| status.trouble.is_none()));
    if clock::blocking_clock_jump(cluster, directory, clock).is_some() {
        let why = "the clock is far ahead of the last change: if the clock is correct, run \"bindery clock accept\"";
        reasons.push(why.to_owned());
    }
    if cluster.is_low_on_space() {
        reasons.push(LOW_ON_SPACE.to_owned());
    }
    reasons
}
