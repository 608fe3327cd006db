//! Tells a cluster without a quorum from one that is slow or is electing a leader.
//!
//! A quorum exists while entries are committed or most voters answer a roll call
//! (`member::roll_call`). The verdict only ends a wait early. Safety never depends on it.

use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Duration, Instant};

use super::running::{Running, Signs};

/// The diagnostic message for a request that ends because of an outage.
pub(crate) const NO_QUORUM: &str = "this node cannot reach a majority of the voters";
/// A request asks for a roll call after this long without a sign of a quorum. Nearly all requests
/// are faster.
pub(crate) const ROLL_CALL_AFTER: Duration = Duration::from_millis(100);
/// A longer gap between two checks counts as this long. This process was then stalled itself, and
/// could not have heard the others.
const STEP_MAX: Duration = Duration::from_millis(250);

/// What a proposal does while this node cannot reach a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WithoutQuorum {
    Wait,
    Fail,
}

/// Returns whether a write should fail, and remembers that. It must if its outage `is_confirmed`.
///
/// It `may_fail_early` if no sign has come since a recent failure. A client that writes serially,
/// such as a Kerberos KDC at each login, would fall ever further behind if each write waited anew.
pub(crate) fn ends_write(running: &Running, is_confirmed: bool, may_fail_early: bool) -> bool {
    let (mut last, signs) = (running.last_failed_write.lock(), signs(running));
    // The roll call of that failure lasts twice as long, so it would have found a quorum.
    let goes_on = last.is_some_and(|(at, seen)| at.elapsed() < running.contact_timeout() && seen == signs);
    let fails = is_confirmed || may_fail_early && goes_on;
    if fails {
        let _ = running.roll_calls.try_send(());
        *last = Some((Instant::now(), signs));
    }
    fails
}

fn signs(running: &Running) -> Signs {
    let committed = running.raft.metrics().borrow_watched().local_committed.map(|id| id.index);
    (running.quorums_heard.load(Ordering::Relaxed), committed)
}

/// Measures for how long one request has seen no sign of a quorum. Each request starts from zero,
/// so it does not give up on a command in flight because of an outage that has just ended.
#[derive(Default)]
pub(crate) struct Outage {
    last: Option<(Instant, Signs)>,
    silence: Duration,
}

impl Outage {
    /// Returns whether the request should give up. Call it at least every [`ROLL_CALL_AFTER`].
    pub fn is_confirmed(&mut self, running: &Running) -> bool {
        let silence = self.observe(Instant::now(), signs(running));
        if silence >= ROLL_CALL_AFTER {
            // A full queue means that a roll call is already due.
            let _ = running.roll_calls.try_send(());
        }
        // 1.3 s by default, which leaves time for the rest of a request that must end within 2 s.
        silence >= running.contact_timeout() + 3 * ROLL_CALL_AFTER
    }

    fn observe(&mut self, now: Instant, signs: Signs) -> Duration {
        self.silence = match self.last.replace((now, signs)) {
            Some((at, before)) if before == signs => self.silence + STEP_MAX.min(now - at),
            _ => Duration::ZERO,
        };
        self.silence
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_sign_ends_the_silence_and_a_local_stall_hardly_counts() {
        let (start, mut outage) = (Instant::now(), Outage::default());
        let mut at = |ms, signs| outage.observe(start + Duration::from_millis(ms), signs).as_millis();
        assert_eq!([at(0, (0, None)), at(100, (0, None)), at(9_000, (0, None))], [0, 100, 350]);
        assert_eq!([at(9_100, (1, None)), at(9_200, (1, None)), at(9_300, (1, Some(7)))], [0, 100, 0]);
    }
}
