//! Tracks how this node's clock compares with the voters' clocks.
//!
//! A leader's timestamps are stored permanently, so a node whose clock disagrees with the majority
//! must not stamp commands. The same poll (`tasks::clocks`) also collects the voters' disk space
//! status, and measures how far away they are.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::clock::Clock;

/// The maximum distance of a correct clock from the median.
const MAX_SKEW_US: i64 = 5_000_000;

/// How this node's clock compares with the voters' clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockStatus {
    /// How far the median is ahead of this node's clock, in microseconds. Negative if it is
    /// behind.
    pub median_ahead_us: i64,
    /// Likewise, but in an even split this is the offset of the other side. Reports show this one.
    pub others_ahead_us: i64,
    /// The number of voters, including this node, whose clocks agree with this node's.
    pub agreeing: usize,
    /// The total number of voters.
    pub voters: usize,
}

impl ClockStatus {
    /// Returns whether the clock is too far off to stamp commands.
    pub fn is_off(&self) -> bool {
        self.median_ahead_us.abs() > MAX_SKEW_US
    }

    /// Returns whether the clock passes only for lack of a majority among the `known` clocks, so
    /// that a missing voter could still decide against it.
    pub(crate) fn is_undecided(&self, known: usize) -> bool {
        !self.is_off() && self.agreeing * 2 <= known && known < self.voters
    }

    /// Evaluates the known offsets of the voters' clocks from this node's, including its own if it
    /// votes. Returns `None` unless they cover a majority.
    pub(crate) fn evaluate(ahead_us: &[i64], voters: usize) -> Option<ClockStatus> {
        if ahead_us.is_empty() || ahead_us.len() * 2 <= voters {
            return None;
        }
        let mut sorted = ahead_us.to_vec();
        sorted.sort_unstable();
        // Of two middle values, take the nearer one. An even split does not show which side is
        // right, so both sides keep working.
        let mut middle = [sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]];
        middle.sort_by_key(|ahead| ahead.abs());
        let [median_ahead_us, others_ahead_us] = middle;
        let agreeing = sorted.iter().filter(|ahead| ahead.abs() <= MAX_SKEW_US).count();
        Some(ClockStatus { median_ahead_us, others_ahead_us, agreeing, voters })
    }
}

pub(crate) struct Comparison {
    pub status: ClockStatus,
    /// The offset of each responding voter's clock, by node id.
    pub ahead_us: Vec<(u64, i64)>,
    /// The value of [`wall_offset_us`] at the time of the comparison.
    pub wall_offset_us: i64,
}

/// The latest comparison. It becomes invalid as soon as this node's wall clock jumps.
pub(crate) struct Clocks {
    clock: Arc<dyn Clock>,
    last: Mutex<Option<Comparison>>,
    short_of_room: AtomicBool,
    /// Every read that needs a round looks at it, so it takes no lock.
    round_trip_us: AtomicU64,
}

/// Returns wall-clock time minus monotonic time, which changes when the wall clock is set.
pub(crate) fn wall_offset_us(clock: &dyn Clock) -> i64 {
    // Both are below 2^63 until the year 294,000.
    let [now_us, monotonic_us] = [clock.now_us(), clock.monotonic_us()].map(|us| i64::try_from(us).unwrap_or(i64::MAX));
    now_us.saturating_sub(monotonic_us)
}

fn within_skew(wall_offset_us: i64, other_us: i64) -> bool {
    wall_offset_us.saturating_sub(other_us).saturating_abs() <= MAX_SKEW_US
}

impl Clocks {
    pub fn new(clock: Arc<dyn Clock>) -> Clocks {
        Clocks {
            clock,
            last: Mutex::new(None),
            short_of_room: AtomicBool::new(false),
            round_trip_us: AtomicU64::new(0),
        }
    }

    /// Replaces the latest comparison.
    pub fn record(&self, comparison: Comparison) {
        *self.last.lock() = Some(comparison);
    }

    pub fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip_us.store(u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the round-trip time to the farthest voter that has answered lately.
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.round_trip_us.load(Ordering::Relaxed))
    }

    /// Stores the disk space status and returns the previous one.
    pub fn swap_short_of_room(&self, short: bool) -> bool {
        self.short_of_room.swap(short, Ordering::Relaxed)
    }

    /// Returns the latest comparison, or `None` if there is none or the clock has jumped since.
    pub fn status(&self) -> Option<ClockStatus> {
        let last = self.last.lock();
        last.as_ref()
            .filter(|last| within_skew(wall_offset_us(&*self.clock), last.wall_offset_us))
            .map(|last| last.status)
    }

    /// Returns whether some voter's disk is almost full and no majority is known to have free
    /// space.
    pub fn is_low_on_space(&self) -> bool {
        self.short_of_room.load(Ordering::Relaxed)
    }

    /// Returns how far the clock of member `id` was ahead of this node's in the latest comparison.
    pub fn ahead_us(&self, id: u64) -> Option<i64> {
        self.last.lock().as_ref()?.ahead_us.iter().find(|(known, _)| *known == id).map(|(_, ahead)| *ahead)
    }

    /// Returns whether the clock of member `id` is known to be near the median.
    pub fn is_correct(&self, id: u64) -> bool {
        let last = self.last.lock();
        let Some(Comparison { status, ahead_us, .. }) = &*last else { return false };
        ahead_us.iter().any(|(known, ahead)| *known == id && (ahead - status.median_ahead_us).abs() <= MAX_SKEW_US)
    }

    /// Returns the reason, if any, why this node must not stamp commands.
    pub fn objection(&self) -> Option<String> {
        match self.status() {
            None => Some("the nodes' clocks have not been compared yet".into()),
            Some(status) if status.is_off() => Some(format!(
                "the clock of the leader is {:.1} s off; correct its system time",
                status.median_ahead_us.abs() as f64 / 1e6
            )),
            Some(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;
    const YEAR: i64 = 365 * 86_400 * SECOND;

    fn evaluate(ahead_us: &[i64], voters: usize) -> (bool, usize) {
        let status = ClockStatus::evaluate(ahead_us, voters).unwrap();
        (status.is_off(), status.agreeing)
    }

    #[test]
    fn a_clock_that_disagrees_with_the_majority_is_off() {
        assert_eq!(evaluate(&[0], 1), (false, 1));
        assert_eq!(evaluate(&[0, SECOND, -SECOND], 3), (false, 3));
        assert_eq!(evaluate(&[0, -YEAR, -YEAR + SECOND], 3), (true, 1));
        assert_eq!(evaluate(&[0, YEAR, SECOND], 3), (false, 2));
        // An even split does not show which side is wrong.
        assert_eq!(evaluate(&[0, YEAR], 2), (false, 1));
        assert_eq!(evaluate(&[0, 0, YEAR, YEAR], 4), (false, 2));
        assert_eq!(evaluate(&[0, 0, YEAR, YEAR, YEAR], 5), (true, 2));
    }

    #[test]
    fn an_even_split_is_reported_although_neither_side_is_off() {
        let reported = |known: &[i64]| ClockStatus::evaluate(known, known.len()).unwrap().others_ahead_us;
        assert_eq!([reported(&[0, -YEAR]), reported(&[0, 0, YEAR, YEAR])], [-YEAR, YEAR]);
        assert_eq!([reported(&[0, 0, YEAR]), reported(&[0, 0, 0, YEAR])], [0, 0]);
    }

    #[test]
    fn only_a_tie_that_a_missing_voter_can_break_is_undecided() {
        let undecided = |known: &[i64], voters| ClockStatus::evaluate(known, voters).unwrap().is_undecided(known.len());
        assert!(undecided(&[0, YEAR], 3));
        assert!(undecided(&[0, 0, -YEAR, -YEAR], 5));
        assert!(!undecided(&[0, YEAR], 2));
        assert!(!undecided(&[0, SECOND], 3));
        assert!(!undecided(&[0, 0, YEAR], 5));
        assert!(!undecided(&[0, YEAR, YEAR], 5));
    }

    #[test]
    fn a_minority_of_clocks_gives_no_result() {
        assert_eq!(ClockStatus::evaluate(&[0], 3), None);
        assert_eq!(ClockStatus::evaluate(&[], 0), None);
        assert!(ClockStatus::evaluate(&[0, 1], 3).is_some());
    }
}
