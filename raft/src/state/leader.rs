//! Finds the current leader, chooses its successor and transfers leadership.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;

use super::inner::Inner;
use super::running::Running;
use crate::metrics::{last_contact, leader_id, matched_index};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    Me,
    Other { id: u64, address: String },
    Unknown,
}

impl Running {
    /// Returns the leader, as far as this node knows.
    pub fn leader(&self) -> Leader {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        match leader_id(&metrics) {
            None => Leader::Unknown,
            Some(id) if id == self.id => Leader::Me,
            Some(id) => match metrics.membership_config.membership().get_node(&id) {
                Some(member) => Leader::Other { id, address: member.address.clone() },
                None => Leader::Unknown,
            },
        }
    }

    /// Returns whether this node leads, or hears from a leader.
    pub fn hears_leader(&self) -> bool {
        let is_reached = self.has_seen_leader.load(Ordering::Relaxed) && !self.leader_silent.load(Ordering::Relaxed);
        // A vote for a mere candidate has no leader that could count as silent.
        let follows = self.raft.metrics().borrow_watched().current_leader.is_some();
        (is_reached && follows) || self.leader() == Leader::Me
    }

    /// Returns the best next leader: the most up-to-date voter, preferring those with a correct
    /// clock. In an idle cluster even a dead voter is up to date, so the latest answer wins a tie.
    pub fn successor(&self) -> Option<u64> {
        let metrics = self.metrics();
        let voters = metrics.membership_config.membership().voter_ids().filter(|id| *id != self.id);
        let recency = |id| last_contact(&metrics, id).map(Reverse);
        voters.max_by_key(|id| (self.clocks.is_correct(*id), matched_index(&metrics, *id), recency(*id)))
    }
}

impl Inner {
    /// Returns why this node should not lead, as far as a follower can tell.
    pub fn unfitness(&self, running: &Running) -> Option<&'static str> {
        if running.clocks.status().is_some_and(|status| status.is_off()) {
            Some("this node's clock is off")
        } else if self.machine.is_incomplete() {
            Some("this node lacks a part of the directory")
        } else {
            self.diverged.load(Ordering::Acquire).then_some("this node's data differs from the majority's")
        }
    }

    /// Asks openraft for a best-effort leadership transfer to `target`. Fails only if this node is
    /// stopping.
    pub async fn hand_to(&self, running: &Running, target: u64) -> Result<(), String> {
        running.tenure.lease.give_up(self.clock.monotonic_us());
        running.raft.trigger().transfer_leader(target).await.map_err(|fatal| fatal.to_string())
    }
}
