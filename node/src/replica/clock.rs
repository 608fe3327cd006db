//! Advances the directory's time while there are no writes.
//!
//! Apply refuses a jump of more than [`CLOCK_JUMP_MAX_US`] unless it has been accepted. Without
//! this task, a quiet night would look like such a jump.
//!
//! The leader accepts a jump automatically if most voters' clocks agree and an outage could
//! explain it. Otherwise an operator must run `bindery clock accept`. Agreement alone is not
//! enough, because nodes on one machine share a wrong clock, and the directory's time never goes
//! back.

use std::sync::Arc;
use std::time::Duration;

use bindery_directory::op::clock_accept;
use bindery_directory::{CLOCK_JUMP_MAX_US, Directory};
use bindery_raft::{Clock, ClockStatus, Cluster, Role};
use tokio::sync::watch;

use super::write::Writes;

/// How often the clock is checked. The first write after a long outage waits for this check.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest outage that needs no confirmation.
const OUTAGE_MAX_US: u64 = 30 * 86_400 * 1_000_000;
/// Well above the differences between clocks that may stamp commands.
const AHEAD_TOLERANCE: Duration = Duration::from_secs(60);

/// Returns whether a clock that is `ahead_us` ahead of the last write can be accepted
/// automatically.
fn is_plausible(status: &ClockStatus, ahead_us: u64) -> bool {
    status.agreeing * 2 > status.voters && ahead_us <= OUTAGE_MAX_US
}

/// Returns whether the leader advances the directory's time by `ahead_us`. A step that any write
/// could make needs no majority of the clocks.
fn advances(status: &ClockStatus, ahead_us: u64) -> bool {
    ahead_us > CLOCK_JUMP_MAX_US / 2
        && (is_plausible(status, ahead_us) || !status.is_off() && ahead_us <= CLOCK_JUMP_MAX_US)
}

/// Returns how far the cluster's clocks are ahead of the last write, if that jump blocks writes
/// until an operator accepts it.
pub fn blocking_clock_jump(cluster: &Cluster, directory: &Directory, clock: &dyn Clock) -> Option<Duration> {
    let (time_us, status) = (directory.time_us(), cluster.clock());
    let ahead_us = cluster_time_us(cluster, clock).saturating_sub(time_us);
    let needs_operator =
        ahead_us > OUTAGE_MAX_US || status.is_some_and(|status| !status.is_off() && !is_plausible(&status, ahead_us));
    (time_us != 0 && ahead_us > CLOCK_JUMP_MAX_US && needs_operator).then_some(Duration::from_micros(ahead_us))
}

/// Returns how far the directory's time is ahead of the cluster's clocks, if that matters. It
/// stands still until they reach it.
pub fn time_ahead(cluster: &Cluster, directory: &Directory, clock: &dyn Clock) -> Option<Duration> {
    let ahead = Duration::from_micros(directory.time_us().saturating_sub(cluster_time_us(cluster, clock)));
    (ahead > AHEAD_TOLERANCE).then_some(ahead)
}

/// Returns the time that a write would get. A node with a wrong clock does not lead, so it uses
/// the time of the other nodes. In an even split, either side may lead.
fn cluster_time_us(cluster: &Cluster, clock: &dyn Clock) -> u64 {
    let ahead_us = cluster.clock().and_then(|status| match status {
        _ if status.is_off() => Some(status.median_ahead_us),
        _ if status.agreeing * 2 <= status.voters => cluster.leader_clock_ahead_us(),
        _ => None,
    });
    clock.now_us().saturating_add_signed(ahead_us.unwrap_or(0))
}

/// Runs until the node stops.
pub async fn run(
    cluster: Cluster,
    writes: Writes,
    directory: Directory,
    clock: Arc<dyn Clock>,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let (now_us, time_us) = (clock.now_us(), directory.time_us());
        let ahead_us = now_us.saturating_sub(time_us);
        let mut pause = POLL_INTERVAL;
        writes.set_clock_refused(blocking_clock_jump(&cluster, &directory, &*clock).is_some());
        if time_us != 0
            && cluster.clock().is_some_and(|status| advances(&status, ahead_us))
            && cluster.status().role == Role::Leader
            && let Err(error) = writes.write(clock_accept::prepare(now_us)).await
        {
            tracing::warn!("cannot advance the directory's time: {error}");
            pause = RETRY_DELAY;
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(agreeing: usize, voters: usize) -> ClockStatus {
        ClockStatus { median_ahead_us: 0, others_ahead_us: 0, agreeing, voters }
    }

    #[test]
    fn a_quiet_hour_does_not_stop_writes_while_the_clocks_are_split_evenly() {
        let after_minutes = |status| [10, 40, 70].map(|minutes| advances(&status, minutes * 60_000_000));
        assert_eq!(after_minutes(status(2, 3)), [false, true, true]);
        assert_eq!(after_minutes(status(1, 2)), [false, true, false]);
        assert_eq!(after_minutes(ClockStatus { median_ahead_us: -2_400_000_000, ..status(1, 3) }), [false; 3]);
    }

    #[test]
    fn a_jump_needs_an_operator_if_it_is_long_or_no_majority_agrees() {
        let (day_us, year_us) = (86_400 * 1_000_000, 365 * 86_400 * 1_000_000);
        for (agreeing, voters, expected) in [(2, 3, true), (2, 2, true), (1, 2, false), (1, 1, true)] {
            assert_eq!(is_plausible(&status(agreeing, voters), day_us), expected);
            assert!(!is_plausible(&status(agreeing, voters), year_us));
        }
    }
}
