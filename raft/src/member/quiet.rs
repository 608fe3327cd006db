//! Silences a leader whose heartbeats arrive, but which cannot commit. It reaches too few voters,
//! or the network drops its entries, as one with a wrong MTU does.
//!
//! A voter that hears a leader refuses all candidates. If the others need its vote, such a leader
//! would keep them from electing one that can commit.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::Instant;

use super::upkeep::POLL_INTERVAL;
use crate::metrics::{hears_quorum, hears_successors, last_contact};
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::running::Running;

/// How long a leader must be stuck, in contact timeouts. That is 5 s by default, in which
/// a connection that delivers nothing ends.
const STUCK_TIMEOUTS: u32 = 5;
/// How long it then leaves the election to the others, in contact timeouts.
const PAUSE_TIMEOUTS: u32 = 3;

/// The time for which a leader has had entries to commit, and has committed none.
struct Standstill {
    since: Instant,
    committed: Option<u64>,
    /// The members whose stream of entries has failed meanwhile.
    broken: BTreeSet<u64>,
}

/// Returns whether the entries fail to reach voters that could replace this leader. A slow disk or
/// link breaks no stream, and the next leader would do no better.
fn is_stuck(running: &Running, standstill: &mut Option<Standstill>) -> bool {
    let (metrics, age, broken) = (running.metrics(), running.contact_timeout(), running.breaks.take());
    let committed = metrics.local_committed.map(|id| id.index);
    let is_waiting = running.leader() == Leader::Me && metrics.last_log_index > committed;
    let Some(still) = standstill.as_mut().filter(|still| is_waiting && still.committed == committed) else {
        *standstill = is_waiting.then(|| Standstill { since: Instant::now(), committed, broken });
        return false;
    };
    still.broken.extend(broken);
    let is_cut_off = |id| still.broken.contains(&id) && running.stalls.of(id).is_zero();
    if !hears_successors(&metrics, age, |_| true) {
        // Voters that have just returned need time to catch up.
        *standstill = None;
        return false;
    }
    still.since.elapsed() >= STUCK_TIMEOUTS * age && hears_successors(&metrics, age, is_cut_off)
}

/// Sends no heartbeats until another node leads or should have been elected, or commits resume.
async fn make_way(running: &Running) {
    tracing::warn!(
        "the other voters answer heartbeats, but the entries do not reach them, so this leader makes way for another; \
         check the network's MTU and bandwidth"
    );
    running.contacts.retire();
    running.raft.runtime_config().heartbeat(false);
    let end = Instant::now() + PAUSE_TIMEOUTS * running.contact_timeout();
    let committed = running.metrics().local_committed;
    while running.leader() == Leader::Me && Instant::now() < end && running.metrics().local_committed == committed {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let (mut is_quiet, mut standstill) = (false, None);
        loop {
            if !is_quiet {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            if is_stuck(&running, &mut standstill) {
                make_way(&running).await;
                standstill = None;
            }
            let was_quiet = is_quiet;
            // A roll call shows whether heartbeats would reach a quorum, and binds no voter.
            is_quiet = running.leader() == Leader::Me
                && (was_quiet || leads_minority(&running))
                && tokio::time::timeout(running.contact_timeout(), inner.roll_call(&running)).await.is_err();
            running.raft.runtime_config().heartbeat(!is_quiet);
            if is_quiet && !was_quiet {
                tracing::warn!("this leader reaches only a minority of the voters, so it pauses its heartbeats");
            }
        }
    });
}

/// Returns whether this leader has recently heard another voter, but no quorum.
fn leads_minority(running: &Running) -> bool {
    let (metrics, age) = (running.metrics(), running.contact_timeout());
    let contact = |id| last_contact(&metrics, id);
    let mut others = metrics.membership_config.membership().voter_ids().filter(|id| *id != running.id);
    !hears_quorum(&metrics, age, contact) && others.any(|id| contact(id).is_some_and(|ago| ago < age))
}
