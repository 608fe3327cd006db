//! Tracks the newest state that any client may have seen, so that no later read returns an older
//! one.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// The oldest state that a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    /// The read must reflect all entries up to and including this index.
    pub index: u64,
    /// The term in which this node leads, or `None` on a follower.
    pub term: Option<u64>,
}

/// The leader's term, and the highest index that a client may have seen during it. That index can
/// be ahead of the leader's state, because a follower may apply a committed entry first.
#[derive(Default)]
pub(crate) struct Shown {
    state: Mutex<(u64, u64)>,
    /// A copy of the index, which is written under the lock and read without it.
    index: AtomicU64,
}

impl Shown {
    /// Records that a client will see `newest`, and returns the index that every read must now
    /// reflect.
    ///
    /// `committed` comes from the leadership confirmation. The first request of a term uses it as
    /// an upper bound on what earlier leaders acknowledged.
    pub fn read_point(&self, term: u64, committed: u64, newest: u64) -> u64 {
        let mut shown = self.state.lock();
        // This is a delayed request from an earlier term. It need not be recorded, because
        // everything committed then precedes the current leader's first entry.
        if shown.0 > term {
            return committed.max(newest);
        }
        if shown.0 < term {
            *shown = (term, committed);
        }
        shown.1 = shown.1.max(newest);
        self.index.store(shown.1, Ordering::SeqCst);
        shown.1
    }

    /// Returns whether a read in `term` may show `index`, and records that it will. The term must
    /// have had a read point. Locks only for the first read of each version.
    pub fn admit(&self, term: u64, index: u64) -> bool {
        let point = self.index.load(Ordering::SeqCst);
        if index > point {
            self.read_point(term, point, index);
        }
        index >= point
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_never_go_back_within_a_term() {
        let shown = Shown::default();
        // The first read of a term must reflect everything that may be committed.
        assert_eq!(shown.read_point(2, 10, 4), 10);
        // Later reads need not wait for entries that are merely committed.
        assert_eq!(shown.read_point(2, 20, 11), 11);
        assert_eq!(shown.read_point(2, 20, 15), 15);
        assert_eq!(shown.read_point(2, 20, 12), 15);
    }

    #[test]
    fn an_admitted_version_raises_the_read_point() {
        let shown = Shown::default();
        shown.read_point(2, 10, 4);
        assert!(!shown.admit(2, 9));
        assert!(shown.admit(2, 10) && shown.admit(2, 12));
        assert!(!shown.admit(2, 11));
        assert_eq!(shown.read_point(2, 20, 11), 12);
    }

    #[test]
    fn a_new_term_resets_the_read_point() {
        let shown = Shown::default();
        assert_eq!(shown.read_point(2, 10, 30), 30);
        // The old leader's uncommitted entries are gone, and their indexes are reused.
        assert_eq!(shown.read_point(3, 25, 24), 25);
        assert_eq!(shown.read_point(2, 30, 28), 30);
        assert_eq!(shown.read_point(3, 40, 26), 26);
    }
}
