//! The cost of a search, and whether it points to a missing index.

/// Testing up to this many candidates takes about a millisecond, whatever the filter.
const MANY_CANDIDATES: u64 = 1_000;
/// A well-indexed search finds at least one entry for this many candidates.
const CANDIDATES_PER_ENTRY: u64 = 100;

/// The work that a search did.
#[derive(Debug, Clone, Copy, Default)]
pub struct SearchCost {
    /// The number of entries returned.
    pub entries: u64,
    /// The number of entries examined.
    pub candidates: u64,
    /// The number of matches that were sorted. A page or a window may return only a few of them.
    pub sorted: u64,
}

impl SearchCost {
    /// Returns whether an index would have helped.
    pub fn is_unindexed(self) -> bool {
        self.candidates > MANY_CANDIDATES && self.candidates / CANDIDATES_PER_ENTRY > self.entries.max(self.sorted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_candidates_and_few_results_count_as_unindexed() {
        let unindexed = |candidates, entries| SearchCost { entries, candidates, sorted: 0 }.is_unindexed();
        assert!(!unindexed(1, 0));
        assert!(!unindexed(1_000, 0));
        assert!(unindexed(1_001, 0));
        assert!(unindexed(1_000_000, 9_999));
        assert!(!unindexed(1_000_000, 10_000));
        assert!(!unindexed(50_000, 50_000));
    }
}
