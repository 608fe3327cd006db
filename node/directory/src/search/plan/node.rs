//! A plan as a tree of set operations on posting lists.

use crate::index::idset::IdSet;
use crate::index::posting::{KeyRange, RangeCount};
use crate::index::record::{InlineKey, Kind};
use bindery_model::schema::AttrId;
use bindery_store::TreeId;
use std::sync::Arc;

/// A set of candidates that includes every entry for which a part of the filter is True.
///
/// A node is *exact* if it contains no other entries. Otherwise its candidates must be re-tested.
#[derive(Debug, Clone, PartialEq)]
pub enum Node {
    /// Entries found through groups. They are always tested again.
    Computed { attribute: AttrId, ids: Arc<IdSet> },
    /// No entry can match.
    Nothing,
    /// Every entry is a candidate.
    All {
        /// Whether every entry matches, too.
        exact: bool,
    },
    /// One entry, known by its name or id.
    Entry {
        /// Its id.
        id: u64,
    },
    /// The posting list of one index key.
    Key {
        /// The indexed attribute.
        attribute: AttrId,
        /// The index type.
        kind: Kind,
        /// Tree of the index.
        tree: TreeId,
        /// Header key of the list.
        key: InlineKey,
        /// The length of the list.
        count: u64,
        /// The id, if the list has exactly one. This saves reading the list.
        only: Option<u64>,
        /// See [`Node`].
        exact: bool,
    },
    /// The posting lists of a range of index keys.
    Range {
        /// The indexed attribute.
        attribute: AttrId,
        /// The index type.
        kind: Kind,
        /// Tree of the index.
        tree: TreeId,
        /// The keys.
        range: KeyRange,
        /// The number of postings that a bounded scan of the range found.
        count: RangeCount,
        /// See [`Node`].
        exact: bool,
    },
    /// The intersection of `of`, minus the sets in `without`.
    And {
        /// The sets to intersect, smallest first.
        of: Vec<Node>,
        /// The sets to subtract.
        without: Vec<Node>,
        /// The number of terms left to the re-test, because reading their lists would cost more
        /// than testing the remaining candidates.
        skipped: usize,
        /// See [`Node`].
        exact: bool,
    },
    /// The union of `of`.
    Or {
        /// The member sets.
        of: Vec<Node>,
        /// See [`Node`].
        exact: bool,
    },
}

/// The estimated size of a partly scanned range, as a multiple of the postings counted.
const UNSEEN_FACTOR: u64 = 16;

impl Node {
    /// Returns whether the candidates need no re-test.
    pub fn is_exact(&self) -> bool {
        match self {
            Node::Nothing | Node::Entry { .. } => true,
            Node::Computed { .. } => false,
            Node::All { exact }
            | Node::Key { exact, .. }
            | Node::Range { exact, .. }
            | Node::And { exact, .. }
            | Node::Or { exact, .. } => *exact,
        }
    }

    /// Estimates the number of candidates. Returns `u64::MAX` for all entries.
    pub fn estimate(&self) -> u64 {
        match self {
            Node::Nothing => 0,
            Node::Computed { ids, .. } => ids.len(),
            Node::Entry { .. } => 1,
            Node::All { .. } => u64::MAX,
            Node::Key { count, .. } => *count,
            Node::Range { count, .. } if count.complete => count.count,
            Node::Range { count, .. } => count.count.saturating_mul(UNSEEN_FACTOR),
            Node::And { of, .. } => of.iter().map(Node::estimate).min().unwrap_or(0),
            Node::Or { of, .. } => of.iter().fold(0u64, |sum, node| sum.saturating_add(node.estimate())),
        }
    }

    pub(crate) fn inexact(mut self) -> Node {
        match &mut self {
            Node::Nothing | Node::Computed { .. } => {}
            // An entry found by its DN must still be tested against the rest of the filter.
            Node::Entry { id } => {
                let of = vec![Node::Entry { id: *id }];
                return Node::And { of, without: Vec::new(), skipped: 0, exact: false };
            }
            Node::All { exact }
            | Node::Key { exact, .. }
            | Node::Range { exact, .. }
            | Node::And { exact, .. }
            | Node::Or { exact, .. } => *exact = false,
        }
        self
    }
}
