//! Remembers results that depend on a client's rights, and so serve only that client.
//!
//! Access rules can read any entry. A result therefore holds for one version only.

use crate::access::{Identity, Peer};
use crate::index::idset::IdSet;
use crate::index::recent::{Ids, Recent};
use crate::tree::scope::Scope;
use std::sync::Arc;

/// A client on one version of the directory.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Reader {
    pub(crate) version: u64,
    pub(crate) identity: Identity,
    pub(crate) peer: Option<Arc<Peer>>,
}

#[derive(Debug, Default)]
pub(crate) struct ReaderCache {
    /// By the base and the scope of the search.
    pub(crate) aliased: Recent<(Reader, u64, Scope), Arc<Beyond>>,
    pub(crate) rankings: Recent<RankingKey, Ranking>,
}

/// The entries and subtrees that aliases add to the scope of a search.
#[derive(Debug)]
pub(crate) struct Beyond {
    pub(crate) targets: IdSet,
    /// The targets whose descendants are searched too.
    pub(crate) subtrees: IdSet,
}

impl Ids for Arc<Beyond> {
    fn bytes(&self) -> usize {
        self.targets.bytes() + self.subtrees.bytes()
    }
}

/// The hash covers the parts of a search that select and order its entries.
pub(crate) type RankingKey = (Reader, blake3::Hash);

/// The result of a sorted search.
#[derive(Debug)]
pub(crate) struct Ranking {
    pub(crate) count: u64,
    /// The ids of some or all entries, in order and from the first one.
    pub(crate) leading: Box<[u64]>,
}

impl Ids for Ranking {
    fn bytes(&self) -> usize {
        size_of_val(&*self.leading)
    }
}
