//! The state that exists only while the node is a running member.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, RaftState, ServerState};
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;

use super::clocks::Clocks;
use super::contacts::Contacts;
use super::proposals;
use super::requests::Waiter;
use super::tenure::Tenure;
use crate::blocking::BlockingCalls;
use crate::clock::Clock;
use crate::core::apply::ApplyState;
use crate::core::state_machine::Raft;
use crate::error::BarrierError;
use crate::freshness::Freshness;
use crate::log::LogStore;
use crate::metrics::Metrics;
use crate::rpc::breaks::Breaks;
use crate::rpc::envelope::Envelope;
use crate::rpc::stalls::Stalls;
use crate::types::{StoredMembership, TC, Vote};

/// The signs of a quorum: the number of successful roll calls, and the commit index.
pub(crate) type Signs = (u64, Option<u64>);

pub(crate) struct Running {
    pub id: u64,
    pub cluster_id: [u8; 16],
    pub raft: Raft,
    pub log: LogStore,
    pub apply: Arc<ApplyState>,
    pub blocking: BlockingCalls,
    /// Reads waiting for a barrier.
    pub barriers: mpsc::Sender<Waiter>,
    /// Commands to append to the local log.
    pub proposer: proposals::Sender,
    /// Commands to forward to the leader.
    pub forwarder: proposals::Sender,
    /// Requests for a roll call of the voters.
    pub roll_calls: mpsc::Sender<()>,
    /// The number of roll calls that have found a quorum.
    pub quorums_heard: AtomicU64,
    /// When a write last failed for lack of a quorum, and the signs at that time.
    pub last_failed_write: parking_lot::Mutex<Option<(Instant, Signs)>>,
    /// Held while this node receives a snapshot.
    pub receiving: Mutex<()>,
    /// Held while this node changes the membership.
    pub changes: Mutex<()>,
    pub clocks: Clocks,
    pub stalls: Stalls,
    pub breaks: Breaks,
    pub contacts: Contacts,
    pub tenure: Arc<Tenure>,
    pub freshness: Arc<Freshness>,
    /// The newest membership that the last survey found. This node's log may not have it yet.
    pub reported_membership: parking_lot::Mutex<StoredMembership>,
    /// An unknown node has sent a message since the last survey. It may be a new member.
    pub met_stranger: AtomicBool,
    /// A leader has sent entries or heartbeats since this node started.
    pub has_seen_leader: AtomicBool,
    /// The last known leader has been silent for longer than [`Running::contact_timeout`].
    pub leader_silent: AtomicBool,
    /// When this node last had a leader, or else started, on [`Clock::monotonic_us`].
    pub leader_heard_us: AtomicU64,
    /// The start time, on [`Clock::monotonic_us`].
    pub started_us: u64,
}

impl Running {
    /// Returns a copy of openraft's metrics. Holding the guard instead would block the core.
    pub fn metrics(&self) -> Metrics {
        self.raft.metrics().borrow_watched().clone()
    }

    /// Returns the time within which a majority replaces a partitioned leader.
    pub fn contact_timeout(&self) -> Duration {
        Duration::from_millis(2 * self.raft.config().election_timeout_max)
    }

    /// Updates [`Running::leader_silent`] and [`Running::leader_heard_us`]. openraft keeps
    /// reporting the old leader for as long as no other can be elected.
    pub async fn listen_for_leader(&self, clock: &dyn Clock) {
        let heard = self.vote().await.and_then(|(_, heard_ago)| heard_ago);
        // A leader receives no heartbeats.
        let follows = self.raft.metrics().borrow_watched().state != ServerState::Leader;
        let silent = follows && heard.is_some_and(|ago| ago > self.contact_timeout());
        self.leader_silent.store(silent, Ordering::Relaxed);
        if !follows || (heard.is_some() && !silent) {
            self.leader_heard_us.store(clock.monotonic_us(), Ordering::Relaxed);
        }
    }

    /// Returns the configured name of member `id`.
    pub fn member_name(&self, id: u64) -> Option<String> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).map(|member| member.name.clone())
    }

    /// Returns whether the known membership consists of exactly this node.
    pub fn is_sole_member(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut members = metrics.membership_config.membership().nodes();
        members.next().is_some_and(|(id, _)| *id == self.id) && members.next().is_none()
    }

    /// Waits until this node has applied `index`.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), BarrierError> {
        match tokio::time::timeout_at(deadline, self.apply.applied.wait(index)).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(BarrierError::Stopped),
            Err(_) => Err(BarrierError::Deadline),
        }
    }

    /// Returns this node's vote, and the time since it last heard from the leader that it voted
    /// for.
    pub async fn vote(&self) -> Option<(Vote, Option<Duration>)> {
        let vote = |state: &RaftState<TC>| {
            let vote = *state.vote_ref();
            let heard_at = state.vote_last_modified().filter(|_| vote.committed);
            (vote, heard_at.map(|at| at.elapsed()))
        };
        self.raft.with_raft_state(vote).await.ok()
    }

    pub fn envelope(&self, to: u64) -> Envelope {
        Envelope { cluster_id: self.cluster_id, from: self.id, to }
    }
}
