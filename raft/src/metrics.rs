//! Derives the leader and its contact with the members from openraft's metrics.

use std::time::Duration;

use openraft::{Instant as _, ServerState};

use crate::types::TC;

pub(crate) type Metrics = openraft::RaftMetrics<TC>;

/// Returns the leader's id. openraft's `current_leader` only reflects the last vote, so it may
/// name a node that has since been removed.
pub(crate) fn leader_id(metrics: &Metrics) -> Option<u64> {
    metrics.current_leader.filter(|id| match *id == metrics.id {
        true => metrics.state == ServerState::Leader,
        false => metrics.membership_config.membership().get_node(id).is_some(),
    })
}

/// Returns the time since member `id` last acknowledged a message, or `None` if it has not done so
/// yet or this node does not lead.
pub(crate) fn last_contact(metrics: &Metrics, id: u64) -> Option<Duration> {
    let at = metrics.heartbeat.as_ref()?.get(&id).copied().flatten()?;
    Some(at.elapsed())
}

/// Returns the last index that member `id` is known to have synced.
pub(crate) fn matched_index(metrics: &Metrics, id: u64) -> Option<u64> {
    metrics.replication.as_ref()?.get(&id)?.map(|entry| entry.index)
}

/// Returns whether the membership in effect is committed. Until then, another leader may drop it.
pub(crate) fn is_membership_committed(metrics: &Metrics) -> bool {
    metrics.membership_config.log_id().map(|id| id.index) <= metrics.local_committed.map(|id| id.index)
}

/// Returns whether the leader has had `contact` with a quorum within `age`. openraft keeps a
/// leader that has lost its quorum, although it can commit nothing.
pub(crate) fn hears_quorum(metrics: &Metrics, age: Duration, contact: impl Fn(u64) -> Option<Duration>) -> bool {
    is_quorum(metrics, |id| id == metrics.id || contact(id).is_some_and(|contact| contact < age))
}

/// Returns whether the leader has heard, within `age`, enough voters to replace it without its own
/// vote. Only those that `counts` selects count.
pub(crate) fn hears_successors(metrics: &Metrics, age: Duration, counts: impl Fn(u64) -> bool) -> bool {
    is_quorum(metrics, |id| id != metrics.id && counts(id) && last_contact(metrics, id).is_some_and(|ago| ago < age))
}

/// Returns whether the voters that `counts` selects are a majority of each voter set.
pub(crate) fn is_quorum(metrics: &Metrics, counts: impl Fn(u64) -> bool) -> bool {
    let mut configs = metrics.membership_config.membership().get_joint_config().iter();
    configs.all(|voters| voters.iter().filter(|id| counts(**id)).count() * 2 > voters.len())
}
