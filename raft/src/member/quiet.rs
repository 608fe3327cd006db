//! Silences a leader that reaches some voters, but no quorum.
//!
//! A voter that hears a leader refuses all candidates. If the others need its vote, such a leader
//! would keep them from electing one that can commit.

use std::sync::Arc;

use super::upkeep::POLL_INTERVAL;
use crate::metrics::{hears_quorum, last_contact};
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::running::Running;

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let mut is_quiet = false;
        loop {
            if !is_quiet {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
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
