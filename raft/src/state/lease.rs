//! The optional leader lease, which lets the leader confirm reads without asking a quorum.
//!
//! After hearing from the leader, a voter rejects other candidates for the maximum election
//! timeout. Voters report with their votes when they last heard from the leader, so a quorum's
//! replies stay valid until that timeout expires. The lease ends 10% earlier to allow for clock
//! drift, and uses a clock that keeps running while the host is suspended.
//!
//! Three events could produce a new leader sooner:
//!
//! * The leader transfers leadership. It gives up the lease first, and takes no new one for two
//!   election timeouts.
//! * The leader is removed and steps down. The lease only counts while it is a voter.
//! * A voter restarts and forgets when it heard from the leader. It neither votes nor campaigns
//!   until the maximum election timeout has passed (`Inner::has_just_started`).

use parking_lot::Mutex;
use tokio::time::Duration;

use crate::clock::Clock;

#[derive(Default)]
struct State {
    /// The expiry time, on [`crate::Clock::monotonic_us`].
    until_us: u64,
    /// A confirmation that starts before this time grants no lease.
    barred_until_us: u64,
    /// Counts leadership transfers, each of which invalidates the confirmations in flight.
    handovers: u64,
}

pub(crate) struct Lease {
    enabled: bool,
    election_us: u64,
    state: Mutex<State>,
}

/// A quorum confirmation in flight.
pub(crate) struct Confirmation {
    at_us: u64,
    handovers: u64,
}

impl Lease {
    /// Creates an expired lease. `election_max` is how long a voter rejects other candidates.
    pub fn new(enabled: bool, election_max: Duration) -> Lease {
        let election_us = u64::try_from(election_max.as_micros()).unwrap_or(u64::MAX);
        Lease { enabled, election_us, state: Mutex::default() }
    }

    /// Returns whether the lease is valid, so that no other node can be leader.
    pub fn holds(&self, now_us: u64) -> bool {
        self.enabled && now_us < self.state.lock().until_us
    }

    /// Works like [`Lease::holds`], but reads the clock only if leases are enabled.
    pub fn holds_now(&self, clock: &dyn Clock) -> bool {
        self.enabled && self.holds(clock.monotonic_us())
    }

    /// Starts a confirmation. Must be called before the voters are asked.
    pub fn ask(&self, now_us: u64) -> Confirmation {
        Confirmation { at_us: now_us, handovers: self.state.lock().handovers }
    }

    /// Extends the lease after a quorum has confirmed this leader. Each voter in the quorum had
    /// heard from it within `heard_ago`.
    pub fn confirmed(&self, asked: &Confirmation, heard_ago: Duration) {
        let heard_ago_us = u64::try_from(heard_ago.as_micros()).unwrap_or(u64::MAX);
        let heard_us = asked.at_us.saturating_sub(heard_ago_us);
        let mut state = self.state.lock();
        if asked.handovers == state.handovers && asked.at_us >= state.barred_until_us {
            state.until_us = state.until_us.max(heard_us.saturating_add(self.election_us / 10 * 9));
        }
    }

    /// Ends the lease. Must be called before a leadership transfer.
    pub fn give_up(&self, now_us: u64) {
        let mut state = self.state.lock();
        state.handovers += 1;
        state.until_us = 0;
        state.barred_until_us = now_us.saturating_add(self.election_us.saturating_mul(2));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1000;

    #[test]
    fn the_lease_lasts_nine_tenths_of_the_election_timeout() {
        let lease = Lease::new(true, Duration::from_millis(500));
        assert!(!lease.holds(0));
        let asked = lease.ask(100 * MS);
        lease.confirmed(&asked, Duration::ZERO);
        assert!(lease.holds(549 * MS));
        assert!(!lease.holds(550 * MS));
        // A late reply to an older confirmation does not shorten the lease.
        lease.confirmed(&Confirmation { at_us: 50 * MS, handovers: 0 }, Duration::ZERO);
        assert!(lease.holds(549 * MS));
    }

    #[test]
    fn the_lease_starts_when_the_voters_last_heard_the_leader() {
        let lease = Lease::new(true, Duration::from_millis(500));
        let asked = lease.ask(1000 * MS);
        lease.confirmed(&asked, Duration::from_millis(600));
        assert!(!lease.holds(1000 * MS));
        lease.confirmed(&asked, Duration::from_millis(100));
        assert!(lease.holds(1349 * MS));
        assert!(!lease.holds(1350 * MS));
        lease.confirmed(&asked, Duration::MAX);
        assert!(lease.holds(1349 * MS));
    }

    #[test]
    fn a_leadership_transfer_ends_the_lease() {
        let lease = Lease::new(true, Duration::from_millis(500));
        let (before, under_way) = (lease.ask(0), lease.ask(MS));
        lease.confirmed(&before, Duration::ZERO);
        lease.give_up(2 * MS);
        assert!(!lease.holds(3 * MS));
        lease.confirmed(&under_way, Duration::ZERO);
        let soon = lease.ask(900 * MS);
        lease.confirmed(&soon, Duration::ZERO);
        assert!(!lease.holds(901 * MS));
        let later = lease.ask(1100 * MS);
        lease.confirmed(&later, Duration::ZERO);
        assert!(lease.holds(1101 * MS));
    }

    #[test]
    fn a_disabled_lease_never_holds() {
        let lease = Lease::new(false, Duration::from_millis(500));
        let asked = lease.ask(0);
        lease.confirmed(&asked, Duration::ZERO);
        assert!(!lease.holds(1));
    }
}
