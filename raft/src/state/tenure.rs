//! Lets the leader serve reads from memory for as long as a confirmation stays valid.
//!
//! A confirmation depends on this node's vote and on the membership. While neither has changed, a
//! sole voter would get the same result again, and so would a leader whose lease holds. Both
//! changes pass through the log before any other node learns of them, and advance its [`Epoch`].

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::lease::Lease;
use super::shown::Shown;
use crate::clock::Clock;
use crate::log::Epoch;

/// Stands for "no epoch". The log never counts this far.
const NEVER: u64 = u64::MAX;

/// What the leader knows about its own leadership.
pub(crate) struct Tenure {
    pub lease: Lease,
    pub shown: Shown,
    epoch: Epoch,
    /// The epoch in which this node was confirmed as the only voter.
    sole_in: AtomicU64,
    /// The epoch in which this node was confirmed as one of several voters.
    voter_in: AtomicU64,
    /// The term of the latest confirmation.
    term: AtomicU64,
    /// Keeps a delayed confirmation from overwriting a later one.
    recording: Mutex<()>,
    ended: AtomicBool,
}

/// The leader's place in the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seat {
    Sole,
    Voter,
    /// The leader is being removed, and may step down at any time.
    Leaving,
}

impl Tenure {
    pub fn new(lease: Lease, epoch: Epoch) -> Tenure {
        Tenure {
            lease,
            shown: Shown::default(),
            epoch,
            sole_in: AtomicU64::new(NEVER),
            voter_in: AtomicU64::new(NEVER),
            term: AtomicU64::new(0),
            recording: Mutex::new(()),
            ended: AtomicBool::new(false),
        }
    }

    /// Records a confirmation that began in `epoch`. `term` must already have a read point.
    pub fn confirmed(&self, epoch: u64, term: u64, seat: Seat) {
        let confirmed_in = match seat {
            Seat::Sole => &self.sole_in,
            Seat::Voter => &self.voter_in,
            Seat::Leaving => return,
        };
        let _recording = self.recording.lock();
        if epoch == self.epoch.get() {
            self.term.fetch_max(term, Ordering::SeqCst);
            confirmed_in.store(epoch, Ordering::SeqCst);
        }
    }

    /// Returns whether this node is confirmed as the only voter.
    pub fn is_sole(&self) -> bool {
        self.sole_in.load(Ordering::SeqCst) == self.epoch.get()
    }

    /// Refuses all further reads, because the node has stopped or failed.
    pub fn end(&self) {
        self.ended.store(true, Ordering::SeqCst);
    }

    /// See [`crate::Cluster::try_read`].
    pub fn read<V>(&self, clock: &dyn Clock, take: impl FnOnce() -> (u64, V)) -> Option<V> {
        let epoch = self.epoch.get();
        let leads = self.sole_in.load(Ordering::SeqCst) == epoch
            || self.voter_in.load(Ordering::SeqCst) == epoch && self.lease.holds_now(clock);
        if !leads || self.ended.load(Ordering::SeqCst) {
            return None;
        }
        let term = self.term.load(Ordering::SeqCst);
        // The leader acknowledges nothing that it has not applied, so this version has it all.
        let (index, version) = take();
        // In a later epoch, the version could have entries of another leader, who must be told.
        (self.shown.admit(term, index) && self.epoch.get() == epoch).then_some(version)
    }
}
