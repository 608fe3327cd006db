//! Logs once when a member stops answering the leader or its disk hangs, and once when it resumes.
//! openraft would log every failed message, a hundred times a second under load.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::log::STALLED_AFTER;
use crate::metrics::{Metrics, last_contact};
use crate::rpc::stalls::Stalls;

/// Shorter silences are not logged. This is longer than any election.
const WARN_AFTER: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Working,
    Silent,
    Stalled,
}

impl Health {
    fn of(silent_for: Duration, stalled_for: Duration) -> Health {
        if silent_for >= WARN_AFTER {
            Health::Silent
        } else if stalled_for >= STALLED_AFTER {
            Health::Stalled
        } else {
            Health::Working
        }
    }
}

#[derive(Default)]
pub(super) struct Silence {
    logged: BTreeMap<u64, Health>,
}

impl Silence {
    /// Logs the changes since the last call. `led` is how long this node has been the leader.
    pub fn update(&mut self, metrics: &Metrics, stalls: &Stalls, led: Duration) {
        for (id, member) in metrics.membership_config.membership().nodes().filter(|(id, _)| **id != metrics.id) {
            let health = match last_contact(metrics, *id) {
                Some(silent_for) => Health::of(silent_for, stalls.of(*id)),
                // A recorded stall would be from an earlier term.
                None => Health::of(led, Duration::ZERO),
            };
            let Some(before) = self.change(*id, health) else { continue };
            match (before, health) {
                (_, Health::Silent) => tracing::warn!("{} at {} does not answer", member.name, member.address),
                (_, Health::Stalled) => tracing::warn!("{} cannot write its log; check its disk", member.name),
                (Health::Stalled, Health::Working) => tracing::info!("{} writes its log again", member.name),
                (_, Health::Working) => tracing::info!("{} answers again", member.name),
            }
        }
    }

    /// Records a member's health. Returns the previous one if that differs.
    fn change(&mut self, id: u64, health: Health) -> Option<Health> {
        let before = self.logged.insert(id, health).unwrap_or(Health::Working);
        (before != health).then_some(before)
    }
}

#[cfg(test)]
mod tests {
    use super::Health::*;
    use super::*;

    #[test]
    fn each_transition_is_reported_once() {
        let mut silence = Silence::default();
        let seconds = [(0, 0), (2, 0), (3, 0), (0, 0), (0, 9), (0, 10), (0, 11), (2, 11), (0, 0), (1, 0)];
        let told: Vec<_> = seconds
            .into_iter()
            .map(|(silent, stalled)| Health::of(Duration::from_secs(silent), Duration::from_secs(stalled)))
            .filter(|health| silence.change(7, *health).is_some())
            .collect();
        assert_eq!(told, [Silent, Working, Stalled, Silent, Working]);
    }
}
