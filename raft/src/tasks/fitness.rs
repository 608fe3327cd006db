//! Keeps an unfit node from leading. A node is unfit if its clock is off, its state machine is
//! incomplete or has diverged, its disk slows down the cluster, or the others cannot call it.
//!
//! A failed disk aborts the process. A slow disk is detected by comparison: most other voters have
//! long had entries that are still not durable here. If all disks are slow, the leader stays,
//! because no other node would do better.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::{Duration, Instant};

use crate::metrics::{Metrics, hears_successors, leader_id, matched_index};
use crate::state::inner::Inner;
use crate::state::running::Running;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The disk counts as slow after lagging in this many consecutive polls (two seconds).
const LATE_POLLS: u32 = 8;
/// The interval between attempts to transfer leadership.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long an unfit node without a leader leaves the election to the others.
const HEAD_START_US: u64 = 5_000_000;

/// The leader counts as unreachable after this many polls (five seconds) without a call.
const UNCALLED_POLLS: u32 = 20;
/// It then waits this many (a minute) before it tries again. The others may be unable to elect one
/// of themselves, and each attempt stops writes for an election.
const UNCALLED_RETRY_POLLS: u32 = 240;

/// Counts the polls in which the other voters have answered heartbeats, but none has called. A
/// firewall that blocks only incoming connections does that, and no follower can forward a write.
#[derive(Default)]
struct Uncalled(u32);

impl Uncalled {
    /// Returns whether to hand over now.
    fn poll(&mut self, was_called: bool, are_heard: bool) -> bool {
        self.0 = if was_called { 0 } else { self.0.wrapping_add(are_heard.into()) };
        are_heard && self.0 % UNCALLED_RETRY_POLLS == UNCALLED_POLLS
    }
}

/// Detects that the local disk lags behind the followers' disks.
#[derive(Default)]
struct DiskLag {
    /// The last log index at the previous two polls.
    ends: [Option<u64>; 2],
    late: u32,
}

impl DiskLag {
    /// Records the last index, the locally durable index and the index that most other voters
    /// have. Returns whether the disk has lagged for [`LATE_POLLS`] polls.
    fn poll(&mut self, end: Option<u64>, durable: Option<u64>, majority_index: Option<u64>) -> bool {
        let old = self.ends[0];
        self.ends = [self.ends[1], end];
        let late = old.is_some() && durable < old && majority_index >= old;
        self.late = if late { self.late + 1 } else { 0 };
        self.late >= LATE_POLLS
    }
}

/// Returns the highest index that a majority of the other voters have.
fn majority_index(metrics: &Metrics, me: u64) -> Option<u64> {
    let others = metrics.membership_config.membership().voter_ids().filter(|id| *id != me);
    let mut matched: Vec<Option<u64>> = others.map(|id| matched_index(metrics, id)).collect();
    matched.sort_unstable();
    matched.get((matched.len().max(1) - 1) / 2).copied().flatten()
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let (mut disk, mut uncalled, mut tried) = (DiskLag::default(), Uncalled::default(), None::<Instant>);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            running.raft.runtime_config().elect(inner.may_campaign(&running));
            let (metrics, was_polled) = (running.metrics(), running.was_polled.swap(false, Ordering::Relaxed));
            if leader_id(&metrics) != Some(running.id) {
                disk = DiskLag::default();
                // Otherwise the count goes on if this node is elected again.
                if was_polled {
                    uncalled = Uncalled::default();
                }
                continue;
            }
            let late =
                disk.poll(metrics.last_log_index, running.log.durable_index(), majority_index(&metrics, running.id));
            let is_unreachable =
                uncalled.poll(was_polled, hears_successors(&metrics, running.contact_timeout(), |_| true));
            let why = inner.reason_to_hand_over(&running, late);
            let Some(why) =
                why.or(is_unreachable.then_some("no node can call this one; check its firewall and the network"))
            else {
                continue;
            };
            if tried.is_some_and(|at| at.elapsed() < RETRY_INTERVAL) {
                continue;
            }
            tried = Some(Instant::now());
            let Some(target) = running.successor() else { continue };
            tracing::warn!(why, "handing leadership over");
            if inner.hand_to(&running, target).await.is_err() {
                return;
            }
        }
    });
}

impl Inner {
    fn reason_to_hand_over(&self, running: &Running, is_disk_late: bool) -> Option<&'static str> {
        if running.clocks.status().is_some_and(|status| status.is_off()) {
            Some("this node's clock is off")
        } else if self.machine.is_incomplete() {
            Some("this node lacks a part of the directory")
        } else if self.diverged.load(Ordering::Acquire) {
            Some("this node's data differs from the majority's")
        } else {
            is_disk_late.then_some("this node's disk is much slower than the others'")
        }
    }

    /// Returns whether this node may start an election.
    pub(super) fn may_campaign(&self, running: &Running) -> bool {
        // An unfit node can usually rely on a fit one being elected.
        let is_fit = !running.clocks.status().is_some_and(|status| status.is_off()) && !self.machine.is_incomplete();
        // But a bare majority, or nodes that restart together, only elect the one with the newest
        // log. That node must lead once even if it is unfit, and then transfers leadership.
        let leaderless_us = self.clock.monotonic_us().saturating_sub(running.leader_heard_us.load(Ordering::Relaxed));
        let is_awaited = leaderless_us > HEAD_START_US;
        (is_fit || is_awaited) && running.freshness.has_caught_up() && !self.has_just_started(running)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_late_when_it_keeps_lagging_behind_the_followers() {
        let mut disk = DiskLag::default();
        let mut late = Vec::new();
        for poll in 0..20 {
            let end = poll * 100;
            // The followers keep up while the local disk is stuck.
            late.push(disk.poll(Some(end), Some(10), Some(end)));
        }
        assert_eq!(late.iter().position(|late| *late), Some(10));
        assert!(!disk.poll(Some(2_000), Some(1_900), Some(2_000)), "it has caught up");
    }

    #[test]
    fn an_uncalled_leader_tries_to_hand_over_once_a_minute() {
        let mut uncalled = Uncalled::default();
        assert!((0..500).all(|poll| !uncalled.poll(poll % 8 == 0, true)));
        assert!(!uncalled.poll(true, true) && (0..500).all(|_| !uncalled.poll(false, false)));
        assert_eq!((1..=500).filter(|_| uncalled.poll(false, true)).collect::<Vec<_>>(), [20, 260, 500]);
    }

    #[test]
    fn no_disk_is_late_when_all_are_slow_or_nothing_is_written() {
        let mut disk = DiskLag::default();
        for poll in 0..100 {
            assert!(!disk.poll(Some(poll * 100), Some(10), Some(10)));
        }
        let mut disk = DiskLag::default();
        for _ in 0..100 {
            assert!(!disk.poll(Some(7), Some(7), Some(7)));
        }
    }
}
