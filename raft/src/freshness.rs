//! Keeps a restarted node out of elections and reads until it has everything that it once
//! acknowledged.
//!
//! A node cannot tell whether its data directory is an old copy, so `tasks::catch_up` takes it
//! through three steps at every start:
//!
//! 1. The node asks the others for a *floor* (`member::survey`, `member::floor`). Until it has
//!    one, it takes no part in consensus.
//! 2. It follows the leader until its log reaches the floor. It does not campaign, and rejects
//!    candidates whose logs end below the floor.
//! 3. It applies its log up to the floor. Only then may it serve reads that no quorum has
//!    confirmed.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::types::LogId;

/// An upper bound on the entries that this node has acknowledged and that are, or can become,
/// committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Floor(pub Option<LogId>);

#[derive(Default)]
pub(crate) struct State {
    pub floor: Option<Floor>,
    /// The names of the voters that did not answer in the last round.
    pub silent: Vec<String>,
    /// In the last round, another cluster had taken this one's place.
    pub is_superseded: bool,
    /// There is no leader to catch up with and no sign of stale data. Unconfirmed reads are
    /// allowed so that logins keep working.
    pub benefit_of_doubt: bool,
}

/// This node's progress through the three steps. Only `tasks::catch_up` writes the fields.
pub(crate) struct Freshness {
    pub state: Mutex<State>,
    pub caught_up: AtomicBool,
    pub applied: AtomicBool,
    /// The node is a founder, or has applied the entry that admitted it.
    pub admitted: AtomicBool,
}

impl Freshness {
    /// Skips all steps if `is_new`, which means that this process created the data directory and
    /// so cannot have forgotten anything.
    pub fn new(is_new: bool) -> Freshness {
        let state = State { floor: is_new.then_some(Floor(None)), ..State::default() };
        Freshness {
            state: Mutex::new(state),
            caught_up: AtomicBool::new(is_new),
            applied: AtomicBool::new(is_new),
            admitted: AtomicBool::new(false),
        }
    }

    /// Returns whether this node may acknowledge entries and report its vote.
    pub fn may_follow(&self) -> bool {
        self.has_caught_up() || self.state.lock().floor.is_some()
    }

    /// Returns whether this node may consider a candidate whose log ends at `last`.
    pub fn may_support(&self, last: Option<LogId>) -> bool {
        self.has_caught_up() || self.state.lock().floor.is_some_and(|floor| Floor(last) >= floor)
    }

    /// Returns whether the durable log has reached the floor.
    pub fn has_caught_up(&self) -> bool {
        self.caught_up.load(Ordering::Acquire)
    }
}
