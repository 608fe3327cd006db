//! Keeps an unfit node from leading. A node is unfit if its clock is off, its state machine is
//! incomplete or has diverged, its disk slows down the cluster, or another voter can talk with
//! more members.
//!
//! A failed disk aborts the process. A slow disk is detected by comparison: most other voters have
//! long had entries that are still not durable here. If all disks are slow, the leader stays,
//! because no other node would do better.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::{Duration, Instant};

use crate::metrics::{Metrics, leader_id, matched_index};
use crate::state::inner::Inner;
use crate::state::running::Running;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The disk counts as slow after lagging in this many consecutive polls (two seconds).
const LATE_POLLS: u32 = 8;
/// The interval between attempts to transfer leadership.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long an unfit node without a leader leaves the election to the others.
const HEAD_START_US: u64 = 5_000_000;

/// The leader hands over if another voter has had more contacts for this long. After a fault, the
/// links return up to four seconds apart, because a dead connection has to time out first.
const OUTRANKED_AFTER: Duration = Duration::from_secs(5);
/// The same if its own contacts are no quorum, so that most members cannot write. It spans two
/// polls of the voters, because the first after a pause of this process finds no recent calls.
const ISOLATED_AFTER: Duration = Duration::from_secs(2);
/// It waits this long after an attempt that has failed, because each stops writes for an election.
const OUTRANKED_RETRY: Duration = Duration::from_secs(60);

const SLOW_DISK: &str = "this node's disk is much slower than the others'";
const BAD_LINKS: &str =
    "some members can talk with another voter, but not with this node; check its firewall and the network";

/// Detects that the network keeps some members from talking with the leader, but not with another
/// voter. A firewall that blocks only the leader's incoming connections does that too.
#[derive(Default)]
struct Outranked {
    since: Option<Instant>,
    tried: Option<Instant>,
    /// Since when another node has led.
    relieved: Option<Instant>,
}

impl Outranked {
    /// Records a poll in which this node does not lead. An attempt has succeeded once another
    /// leader has lasted.
    fn follow(&mut self, now: Instant, hears_leader: bool) {
        (self.since, self.relieved) = (None, hears_leader.then(|| self.relieved.unwrap_or(now)));
        self.tried = self.tried.filter(|_| self.relieved.is_none_or(|since| now - since < OUTRANKED_AFTER));
    }

    /// Returns whether to hand over now. `patience` is `None` while that would do more harm.
    fn poll(&mut self, now: Instant, is_outranked: bool, patience: Option<Duration>) -> bool {
        (self.since, self.relieved) = (is_outranked.then(|| self.since.unwrap_or(now)), None);
        let has_lasted = self.since.zip(patience).is_some_and(|(since, patience)| now - since >= patience);
        let is_due = has_lasted && self.tried.is_none_or(|at| now - at >= OUTRANKED_RETRY);
        self.tried = is_due.then_some(now).or(self.tried);
        is_due
    }
}

/// Returns for how long this leader stays although another voter has more contacts.
fn patience(running: &Running) -> Option<Duration> {
    if running.contacts.count().is_none() {
        return Some(ISOLATED_AFTER);
    }
    // A snapshot can fill a slow link so that no poll passes. A new leader would restart it.
    running.apply.pins.lowest().is_none().then_some(OUTRANKED_AFTER)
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
        let (mut disk, mut outranked, mut tried) = (DiskLag::default(), Outranked::default(), None::<Instant>);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            running.raft.runtime_config().elect(inner.may_campaign(&running));
            let metrics = running.metrics();
            if leader_id(&metrics) != Some(running.id) {
                disk = DiskLag::default();
                outranked.follow(Instant::now(), running.hears_leader());
                continue;
            }
            let late =
                disk.poll(metrics.last_log_index, running.log.durable_index(), majority_index(&metrics, running.id));
            if late {
                running.contacts.retire();
            }
            let unfitness = inner.unfitness(&running).or(late.then_some(SLOW_DISK));
            let better = running.contacts.better();
            let (why, target) = match unfitness {
                _ if outranked.poll(Instant::now(), better.is_some(), patience(&running)) => (BAD_LINKS, better),
                Some(why) if tried.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL) => (why, running.successor()),
                _ => continue,
            };
            tried = Some(Instant::now());
            let Some(target) = target else { continue };
            tracing::warn!(why, "handing leadership over");
            if inner.hand_to(&running, target).await.is_err() {
                return;
            }
        }
    });
}

impl Inner {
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
    fn an_outranked_leader_tries_to_hand_over_once_a_minute() {
        let (start, mut outranked) = (Instant::now(), Outranked::default());
        let mut due = |seconds: std::ops::Range<u64>, is_outranked: fn(u64) -> bool, patience| -> Vec<u64> {
            seconds.filter(|at| outranked.poll(start + Duration::from_secs(*at), is_outranked(*at), patience)).collect()
        };
        assert_eq!(due(0..100, |at| at % 5 != 4, Some(OUTRANKED_AFTER)), [0; 0]);
        assert_eq!(due(100..200, |_| true, Some(OUTRANKED_AFTER)), [105, 165]);
        assert_eq!(due(200..300, |_| true, None), [0; 0]);
        assert_eq!(due(300..310, |_| true, Some(OUTRANKED_AFTER)), [300]);
    }

    #[test]
    fn only_a_failed_attempt_delays_the_next() {
        for (other_led_s, may_try) in [(2, false), (6, true)] {
            let (start, mut outranked) = (Instant::now(), Outranked::default());
            let at = |seconds| start + Duration::from_secs(seconds);
            assert!(outranked.poll(start, true, Some(Duration::ZERO)));
            (1..=10).for_each(|second| outranked.follow(at(second), second <= other_led_s));
            assert_eq!(outranked.poll(at(11), true, Some(Duration::ZERO)), may_try);
        }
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
