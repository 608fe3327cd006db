//! Executes a requested leadership transfer on the leader.
//!
//! A failed attempt stops writes until the next election. The leader therefore keeps serving until
//! the target has shown that it can take over.

use std::collections::BTreeSet;

use bindery_proto::raft::change_reply::Result as Outcome;
use tokio::time::{Duration, Instant};

use super::change::{FAILED_ELECTIONS_MAX, POLL_INTERVAL, named, never_elected};
use crate::metrics::{Metrics, last_contact, leader_id, matched_index};
use crate::state::inner::Inner;
use crate::state::running::Running;

/// Returns the voter called `name`, or the best successor if the name is empty.
fn target(running: &Running, metrics: &Metrics, name: &str) -> Result<u64, String> {
    if name.is_empty() {
        return running.successor().ok_or_else(|| "there is no other voter".into());
    }
    let membership = metrics.membership_config.membership();
    let voter = named(membership.nodes(), name).filter(|id| membership.voter_ids().any(|voter| voter == *id));
    voter.ok_or_else(|| format!("{name:?} is not a voter"))
}

/// Returns why `target` cannot take over yet. It must have synced the log up to `index`, and have
/// answered a message sent after `since`: a node that has just died was also heard recently.
fn obstacle(metrics: &Metrics, target: u64, since: Instant, index: Option<u64>) -> Option<&'static str> {
    if last_contact(metrics, target).is_none_or(|age| age > since.elapsed()) {
        Some("does not answer the leader; start it, check the network, or choose another node")
    } else if matched_index(metrics, target) < index {
        Some("is behind; try again when \"bindery status\" shows no lag")
    } else {
        None
    }
}

impl Inner {
    /// Transfers leadership, retrying until it has moved, because openraft's transfer is best
    /// effort.
    pub(super) async fn transfer_here(&self, running: &Running, name: &str, deadline: Instant) -> Outcome {
        let (mut since, mut before) = (Instant::now(), running.metrics());
        // The reason for a failure must reach the caller before its deadline.
        let end = deadline - deadline.saturating_duration_since(since) / 10;
        let mut next_try = since;
        // The terms in which this node has tried to hand over.
        let mut terms = BTreeSet::new();
        // This only saves the wait for the next regular heartbeat.
        let _ = running.raft.trigger().heartbeat().await;
        loop {
            let metrics = running.metrics();
            if metrics.vote != before.vote {
                (since, before) = (Instant::now(), metrics.clone());
            }
            let target = match target(running, &metrics, name) {
                Ok(target) => target,
                Err(why) => return Outcome::Refused(why),
            };
            // A target without a name is already the most up-to-date one.
            let index = before.last_log_index.filter(|_| !name.is_empty());
            match (leader_id(&metrics), obstacle(&metrics, target, since, index)) {
                (Some(id), _) if id == target || (id != running.id && name.is_empty()) => return Outcome::Done(id),
                // A third node won the election, so the caller must retry there.
                (Some(id), _) if id != running.id => {
                    return Outcome::NoLeader("leadership went to another node".into());
                }
                (Some(_), Some(why)) if Instant::now() >= end => {
                    let name = running.member_name(target).unwrap_or_default();
                    return Outcome::Unknown(format!("the transfer has not succeeded, because {name} {why}"));
                }
                _ if Instant::now() >= deadline => return Outcome::Unknown("leadership has not moved yet".into()),
                (Some(_), None) if Instant::now() >= next_try => {
                    terms.insert(metrics.current_term);
                    if terms.len() > FAILED_ELECTIONS_MAX {
                        return Outcome::Unknown(never_elected(&running.member_name(target).unwrap_or_default()));
                    }
                    next_try = Instant::now() + Duration::from_millis(self.options.election_ms.1);
                    if self.hand_to(running, target).await.is_err() {
                        return Outcome::Unknown("this node is stopping".into());
                    }
                }
                _ => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
