//! Logs once when a member stops answering the leader, and once when it resumes. openraft would
//! log every failed message, a hundred times a second under load. A member whose disk hangs still
//! answers heartbeats, so it gets a warning of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::metrics::{Metrics, last_contact, matched_index};

/// Shorter silences are not logged. This is longer than any election.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// A working disk syncs even the largest entry within this time.
const STALLED_AFTER: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Silence {
    silent: BTreeSet<u64>,
    /// The last synced index of each member that lags, and when a warning is due.
    lagging: BTreeMap<u64, (u64, Option<Duration>)>,
}

impl Silence {
    /// Logs the changes since the last call. `led` is how long this node has been the leader.
    pub fn update(&mut self, metrics: &Metrics, me: u64, led: Duration) {
        for (id, member) in metrics.membership_config.membership().nodes().filter(|(id, _)| **id != me) {
            let silent_for = last_contact(metrics, *id).unwrap_or(led);
            match self.change(*id, silent_for) {
                Some(true) => tracing::warn!("{} at {} does not answer", member.name, member.address),
                Some(false) => tracing::info!("{} answers again", member.name),
                None => {}
            }
            let lags = |index: &u64| silent_for < WARN_AFTER && Some(*index) < metrics.last_log_index;
            if self.has_just_stalled(*id, matched_index(metrics, *id).filter(lags), led) {
                tracing::warn!(
                    "{} answers, but stores no new log entries; check its disk, unless it is receiving a snapshot",
                    member.name
                );
            }
        }
    }

    /// Returns true once if the member `lags_at` the same index for [`STALLED_AFTER`].
    fn has_just_stalled(&mut self, id: u64, lags_at: Option<u64>, now: Duration) -> bool {
        self.lagging.retain(|other, (index, _)| *other != id || Some(*index) == lags_at);
        let Some(index) = lags_at else { return false };
        let (_, due) = self.lagging.entry(id).or_insert((index, Some(now + STALLED_AFTER)));
        due.take_if(|due| now >= *due).is_some()
    }

    /// Returns `Some(true)` if the member has just gone silent, and `Some(false)` if it has just
    /// resumed.
    fn change(&mut self, id: u64, silent_for: Duration) -> Option<bool> {
        let silent = silent_for >= WARN_AFTER;
        let changed = if silent { self.silent.insert(id) } else { self.silent.remove(&id) };
        changed.then_some(silent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lag_without_progress_is_reported() {
        let mut silence = Silence::default();
        let polls = (0..).zip([Some(1), Some(1), Some(2), Some(2), Some(2), Some(2), None, Some(2), Some(2), Some(2)]);
        let told = polls.filter(|(poll, lags_at)| silence.has_just_stalled(7, *lags_at, STALLED_AFTER / 2 * *poll));
        assert_eq!(told.map(|(poll, _)| poll).collect::<Vec<u32>>(), [4, 9]);
    }

    #[test]
    fn each_transition_is_reported_once() {
        let mut silence = Silence::default();
        let long = WARN_AFTER + Duration::from_millis(1);
        let told: Vec<_> = [Duration::ZERO, long, long, Duration::ZERO, Duration::ZERO, long]
            .into_iter()
            .map(|silent_for| silence.change(7, silent_for))
            .collect();
        assert_eq!(told, [None, Some(true), None, Some(false), None, Some(true)]);
    }
}
