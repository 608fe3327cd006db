//! Background maintenance of the membership.
//!
//! The leader completes interrupted changes, promotes learners and logs unreachable members. Every
//! node detects its own removal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use openraft::ChangeMembers;
use tokio::time::{Duration, Instant};

use super::silence::Silence;
use crate::error::StartError;
use crate::metrics::{hears_quorum, last_contact, leader_id, matched_index};
use crate::state::inner::{Inner, Phase};
use crate::state::leader::Leader;
use crate::state::running::Running;
use crate::types::Member;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A joint membership older than this is considered interrupted.
const JOINT_TIMEOUT: Duration = Duration::from_secs(2);
/// A learner's log must stay this close to the leader's until the learner is promoted.
const CAUGHT_UP_ENTRIES: u64 = 128;
/// A member that is adrift for this long checks whether it was removed. This is longer than any
/// election.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// A node that still refuses an unknown sender after asking this often knows nobody who could
/// vouch for it.
const REFUSALS_BEFORE_WARNING: u32 = 5;
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct LeaderState {
    led_since: Option<Instant>,
    silence: Silence,
    joint_since: Option<Instant>,
    /// The learners whose logs are close, each with the index that it must apply to vote.
    close: BTreeMap<u64, u64>,
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_running, clock) = (Arc::downgrade(running), inner.clock.clone());
    // This needs its own task, because the other work can take seconds.
    inner.spawn(async move {
        while let Some(running) = weak_running.upgrade() {
            running.listen_for_leader(&*clock).await;
            drop(running);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let mut state = LeaderState::default();
        let (mut asked, mut refusals) = (Instant::now(), 0_u32);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            if running.met_stranger.swap(false, Ordering::Relaxed) {
                inner.refresh_members(&running).await;
                refusals = if running.hears_leader() { 0 } else { refusals.saturating_add(1) };
                if refusals == REFUSALS_BEFORE_WARNING {
                    tracing::warn!(
                        "this node hears no leader, and refuses a node that it does not know as a member; if the members \
                         have changed while it was down, list them in its cluster.peers and restart it"
                    );
                }
            }
            let result = match running.leader() {
                Leader::Me => tokio::time::timeout(CHANGE_TIMEOUT, inner.lead(&running, &mut state)).await,
                Leader::Other { .. } | Leader::Unknown => {
                    state = LeaderState::default();
                    Ok(Ok(()))
                }
            };
            if let Ok(Err(why)) = result {
                tracing::debug!(why, "membership upkeep");
            }
            if asked.elapsed() >= REMOVAL_CHECK_INTERVAL {
                asked = Instant::now();
                if is_adrift(&running).await && inner.is_removed(&running).await {
                    return inner.end_membership();
                }
            }
            if matches!(*inner.phase.borrow(), Phase::Failed(_)) {
                return;
            }
        }
    });
}

/// Returns whether this node hears no leader, or leads and hears no quorum. Nothing else deposes a
/// leader that was removed while it was cut off, because the members refuse its calls.
async fn is_adrift(running: &Running) -> bool {
    let metrics = running.metrics();
    if leader_id(&metrics) == Some(running.id) {
        return !hears_quorum(&metrics, REMOVAL_CHECK_INTERVAL, |id| last_contact(&metrics, id));
    }
    running.vote().await.is_some_and(|(_, heard_ago)| heard_ago.is_none_or(|ago| ago >= REMOVAL_CHECK_INTERVAL))
}

impl Inner {
    async fn lead(&self, running: &Running, state: &mut LeaderState) -> Result<(), String> {
        let metrics = running.metrics();
        if state.led_since.is_none() {
            tracing::info!(term = metrics.current_term, "this node is the leader");
        }
        let led = state.led_since.get_or_insert_with(Instant::now).elapsed();
        state.silence.update(&metrics, &running.stalls, led);
        let membership = metrics.membership_config.membership();
        let configs = membership.get_joint_config();
        if let [_, goal] = configs.as_slice() {
            let since = *state.joint_since.get_or_insert_with(Instant::now);
            if since.elapsed() >= JOINT_TIMEOUT
                && let Ok(_guard) = running.changes.try_lock()
            {
                tracing::info!("finishing a membership change that was interrupted");
                return self.change(running, ChangeMembers::ReplaceAllVoters(goal.clone())).await;
            }
            return Ok(());
        }
        state.joint_since = None;
        let last = metrics.last_log_index.unwrap_or(0);
        let close: BTreeMap<u64, u64> = membership
            .non_write_voter_ids()
            .filter(|id| membership.get_node(id).is_some_and(|m| !m.replica))
            // The matched index of a dead learner can still look current.
            .filter(|id| self.reachable(running, &metrics, *id))
            .filter(|id| matched_index(&metrics, *id).is_some_and(|index| index + CAUGHT_UP_ENTRIES >= last))
            // The goal stays fixed, so that a learner reaches it under any load.
            .map(|id| (id, state.close.get(&id).copied().unwrap_or(last)))
            .collect();
        let before = std::mem::replace(&mut state.close, close);
        let asked = before
            .into_iter()
            .filter(|(id, _)| state.close.contains_key(id))
            .map(async |(id, goal)| self.has_applied(membership.get_node(&id)?, goal).await.then_some(id));
        let ready: BTreeSet<u64> = join_all(asked).await.into_iter().flatten().collect();
        if ready.is_empty() {
            return Ok(());
        }
        self.await_majority(running, &membership.voter_ids().chain(ready.clone()).collect()).await?;
        let Ok(_guard) = running.changes.try_lock() else { return Ok(()) };
        tracing::info!(?ready, "promoting members that have caught up");
        self.change(running, ChangeMembers::AddVoterIds(ready)).await
    }

    /// Returns whether `member` has all data up to `index`. Its log alone does not show that,
    /// because an entry may refer to data that the member has yet to fetch.
    pub(crate) async fn has_applied(&self, member: &Member, index: u64) -> bool {
        let hello = self.find(member, &member.address).await;
        let has_applied = |applied: Option<u64>| applied.map_or(self.machine.suits_first_release(), |at| at >= index);
        hello.is_some_and(|hello| !hello.incomplete && has_applied(hello.applied))
    }

    /// Asks the other nodes whether this node was removed. The leader does not notify a removed
    /// member, but simply stops contacting it.
    async fn is_removed(&self, running: &Running) -> bool {
        self.ask_around(running).await.values().any(|hello| hello.removed)
    }

    /// Stops this node and prevents it from starting again.
    fn end_membership(&self) {
        if let Err(error) = self.identity.lock().update(|identity| identity.removed = true) {
            tracing::warn!(%error, "could not record this node's removal in its identity file");
        }
        self.fail(StartError::Removed { dir: self.options.data_dir.clone() }.to_string());
    }

    pub(super) fn fail(&self, why: String) {
        tracing::error!("{why}");
        self.end(Phase::Failed(why));
    }
}
