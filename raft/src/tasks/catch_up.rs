//! Takes a restarted node through the three steps of [`crate::freshness`], and reports what it is
//! waiting for.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::raft::VoteRequest;
use tokio::time::{Duration, Instant};

use crate::data_dir::plan::admission_index;
use crate::freshness::Floor;
use crate::member::floor::{Coverage, Round};
use crate::options::DiskHistory;
use crate::rpc::client::MIN_VOTE_TIMEOUT;
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::types::{Vote, log_id, vote_no_lower_than};

/// A normal start completes all steps within this time, including an election.
const USUAL_START: Duration = Duration::from_secs(2);
/// Pause between rounds during [`USUAL_START`], and afterwards.
const ROUND_PAUSES: (Duration, Duration) = (Duration::from_millis(40), Duration::from_millis(200));
/// How often the node logs why it is still waiting.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

impl Inner {
    /// Returns whether the state machine has reached the floor.
    fn is_fresh(&self, running: &Running) -> bool {
        let freshness = &running.freshness;
        if freshness.applied.load(Ordering::Acquire) {
            return true;
        }
        let applied = Floor(self.machine.applied().position.as_ref().map(log_id));
        let reached = freshness.state.lock().floor.is_some_and(|floor| applied >= floor);
        freshness.applied.fetch_or(reached, Ordering::AcqRel) || reached
    }

    /// Returns whether this node has joined, and has not yet applied what came before. It replays
    /// the log from its start, so its state may have passwords that were changed long ago.
    pub(crate) fn is_before_admission(&self, running: &Running) -> bool {
        // Every local read comes here, so only those before the admission may take a lock.
        let admitted = &running.freshness.admitted;
        if admitted.load(Ordering::Acquire) {
            return false;
        }
        let reached = self.machine.applied().position.map(|own| own.index) >= admission_index(running.id);
        !(admitted.fetch_or(reached, Ordering::AcqRel) || reached)
    }

    /// See [`crate::Cluster::staleness`].
    pub(crate) fn staleness(&self, running: &Running) -> Option<String> {
        if self.is_before_admission(running) {
            return Some("reads are refused: this node has joined, and is still copying the directory".into());
        }
        if self.is_fresh(running) || running.freshness.state.lock().benefit_of_doubt {
            return None;
        }
        let why =
            self.abstention(running).unwrap_or_else(|| "this node has not yet applied what it has acknowledged".into());
        Some(format!("reads are refused: {why}"))
    }

    /// Returns the reason, if any, why this node does not vote yet.
    pub(crate) fn abstention(&self, running: &Running) -> Option<String> {
        if running.freshness.has_caught_up() || self.is_fresh(running) {
            return None;
        }
        let cause = match self.options.disk_history {
            DiskHistory::Untouched | DiskHistory::Unknown => "it has restarted",
            DiskHistory::Rebooted => "its machine has restarted, possibly from a snapshot",
            DiskHistory::Copied => "its data directory was copied or restored",
        };
        let state = running.freshness.state.lock();
        if state.is_superseded && state.floor.is_none() {
            return Some(format!(
                "this node's data may be stale, because {cause}, and its peers now form another cluster. If that \
                 replaces this node's, empty its data directory. Otherwise see \"bindery recover\""
            ));
        }
        let until = match state.floor {
            Some(Floor(entry)) => format!("it has caught up with log entry {}", entry.map_or(0, |entry| entry.index)),
            None if state.silent.is_empty() => "it has compared its log with the other nodes".to_owned(),
            None => format!(
                "it has compared its log with {}. Start the missing nodes. If you cannot, and this node's data is not an \
                 old copy, restart this node with raft.trust_disk = \"always\"",
                state.silent.join(", ")
            ),
        };
        Some(format!("this node's data may be stale, because {cause}. It does not vote until {until}"))
    }

    /// Returns whether enough voters answered in `round`, which began `age` after startup.
    fn is_conclusive(&self, running: &Running, round: &Round, age: Duration) -> bool {
        match round.coverage(running.id) {
            Coverage::All => true,
            // An unreachable candidate may hold a vote that this node has forgotten. Wait until
            // its election has timed out.
            Coverage::Quorums => age >= running.contact_timeout().max(2 * MIN_VOTE_TIMEOUT),
            Coverage::Partial => false,
        }
    }

    /// Derives a floor from `round`. Every floor is valid on its own, so the lowest one is kept.
    /// Otherwise the node could wait forever for an entry that only a crashed leader had in
    /// memory.
    async fn adopt_floor(&self, running: &Running, round: &Round) {
        if !running.freshness.may_follow() && !running.raise_vote(round.highest_vote()).await {
            return;
        }
        let floor = Floor(round.newest_entry().max(running.log.range().1));
        let mut state = running.freshness.state.lock();
        state.floor = Some(state.floor.map_or(floor, |before| before.min(floor)));
    }

    /// Records the results of `round` that reads and status reports need.
    fn record_round(&self, running: &Running, round: &Round, age: Duration) {
        let looks_current = match self.options.disk_history {
            DiskHistory::Untouched => true,
            DiskHistory::Rebooted => round.newest_entry() <= running.log.range().1,
            DiskHistory::Copied | DiskHistory::Unknown => false,
        };
        let members = running.reported_membership.lock().membership().clone();
        let silent = round.silent(running.id).into_iter().filter_map(|id| members.get_node(&id));
        let mut state = running.freshness.state.lock();
        state.silent = silent.map(|member| format!("{} at {}", member.name, member.address)).collect();
        state.is_superseded = round.is_superseded();
        state.benefit_of_doubt = looks_current && age >= USUAL_START && !(round.has_leader() && state.floor.is_some());
    }
}

impl Running {
    /// Raises the vote so that this node rejects every leader that a forgotten vote would have
    /// rejected. Returns whether such a vote is now durable.
    async fn raise_vote(&self, highest: Option<Vote>) -> bool {
        let own = self.log.vote().map(|vote| vote.leader_id);
        let Some(highest) = highest.map(|vote| vote.leader_id).filter(|highest| Some(*highest) > own) else {
            return true;
        };
        let vote = vote_no_lower_than(highest, self.id);
        // As a transfer, the request overrides the lease of the stored vote.
        let request = VoteRequest { vote, last_log_id: self.log.range().1, leadership_transfer_from: self.log.vote() };
        self.raft.vote(request).await.is_ok_and(|response| response.vote.leader_id >= highest)
    }

    /// Returns whether the log has reached the floor, after waiting briefly for it to be synced.
    async fn log_reaches_floor(&self) -> bool {
        let (_, last) = self.log.range();
        if !self.freshness.may_support(last) {
            return false;
        }
        let mut durable = self.log.watch_durable();
        let synced = durable.wait_for(|durable| *durable >= last.map(|last| last.index));
        matches!(tokio::time::timeout(USUAL_START, synced).await, Ok(Ok(_)))
    }
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let started = Instant::now();
        let (mut was_conclusive, mut announced, mut reminded) = (false, false, None::<Instant>);
        while let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) {
            let trusted = inner.options.disk_history == DiskHistory::Untouched;
            if !inner.is_fresh(&running) {
                let age = started.elapsed();
                let round = inner.survey(&running).await;
                let conclusive = inner.is_conclusive(&running, &round, age);
                // A round is not atomic, so two are needed. An entry can move from a voter that
                // answers late to one that answered early.
                if trusted || (conclusive && was_conclusive) {
                    inner.adopt_floor(&running, &round).await;
                }
                was_conclusive = conclusive;
                inner.record_round(&running, &round, started.elapsed());
            }
            if !announced && running.log_reaches_floor().await {
                announced = true;
                running.freshness.caught_up.store(true, Ordering::Release);
                running.raft.runtime_config().elect(inner.may_campaign(&running));
                let hook = inner.options.on_caught_up.clone();
                running.blocking.run(move || (hook.0)()).await;
                if reminded.is_some() {
                    tracing::info!("this node has caught up and votes again");
                }
            }
            if announced && inner.is_fresh(&running) {
                return;
            }
            let is_slow = started.elapsed() >= USUAL_START;
            if (is_slow || inner.options.disk_history == DiskHistory::Copied)
                && reminded.is_none_or(|at| at.elapsed() >= REMINDER_INTERVAL)
                && let Some(why) = inner.abstention(&running)
            {
                reminded = Some(Instant::now());
                tracing::warn!("{why}");
            }
            drop((inner, running));
            tokio::time::sleep(if is_slow { ROUND_PAUSES.1 } else { ROUND_PAUSES.0 }).await;
        }
    });
}
