//! Chooses the cheapest source of candidates: the scope, the indexes or a full scan.

use super::plan::Node;
use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::scope::{SUBTREE_LISTED, Scope, children_of, descendants};
use crate::tree::tables::ROOT_ID;

/// The maximum number of children that a one-level search lists in memory, at 8 bytes each.
const CHILDREN_LISTED: u64 = 131_072;

/// The entries to examine.
#[derive(Debug)]
pub(crate) enum Walk {
    /// The entries with these ids.
    Ids(IdSet),
    /// All entries, in id order.
    All,
}

/// The entries to examine, and the tests that the search can skip for them.
#[derive(Debug)]
pub(crate) struct Candidates {
    pub(crate) walk: Walk,
    /// Whether the filter is known to be True for all of them.
    pub(crate) exact: bool,
    /// Whether all of them are known to be in scope.
    pub(crate) in_scope: bool,
}

impl Candidates {
    /// Returns candidates about which nothing is known.
    pub(crate) fn untested(walk: Walk) -> Candidates {
        Candidates { walk, exact: false, in_scope: false }
    }
}

/// The part of the results that the caller wants.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pages {
    /// The smallest id to return.
    pub(crate) from: u64,
    /// Whether the search is paged or resumed.
    pub(crate) paged: bool,
}

/// Chooses between listing the scope and reading the indexes. `single_suffix` means that the base
/// is the only suffix, so that its subtree is the whole directory.
pub(crate) fn candidates(
    view: &ReadView,
    base: u64,
    scope: Scope,
    single_suffix: bool,
    plan: &Node,
    pages: Pages,
) -> Result<Candidates, DirectoryError> {
    let (store, expected) = (&view.store, plan.estimate());
    if *plan == Node::Nothing {
        return Ok(Candidates { walk: Walk::Ids(IdSet::Empty), exact: true, in_scope: true });
    }
    let is_any = matches!(plan, Node::All { exact: true });
    let listed = match scope {
        Scope::Base => return Ok(Candidates { walk: Walk::Ids(IdSet::One(base)), exact: is_any, in_scope: true }),
        Scope::OneLevel => {
            let children = dit::children(store, base)?;
            // Every page rebuilds the list, so a paged search has a lower limit.
            let most = if pages.paged { SUBTREE_LISTED as u64 } else { CHILDREN_LISTED };
            if children <= expected && children <= most { Some(children_of(store, base)?) } else { None }
        }
        Scope::Subtree | Scope::Subordinates if base == ROOT_ID || single_suffix => None,
        Scope::Subtree | Scope::Subordinates if expected > SUBTREE_LISTED as u64 => {
            let ids = descendants(store, base, SUBTREE_LISTED)?;
            ids.map(|mut ids| {
                if scope == Scope::Subtree {
                    ids.push(base);
                }
                ids
            })
        }
        Scope::Subtree | Scope::Subordinates => None,
    };
    if let Some(mut ids) = listed {
        ids.sort_unstable();
        ids.dedup();
        return Ok(Candidates { walk: Walk::Ids(IdSet::from_sorted(ids)), exact: is_any, in_scope: true });
    }
    let everything = scope == Scope::Subtree && (base == ROOT_ID || single_suffix);
    let found = plan.candidates(store, &view.caches.ranges, pages.from)?;
    let walk = found.ids.map_or(Walk::All, Walk::Ids);
    Ok(Candidates { walk, exact: plan.is_exact() && found.is_whole, in_scope: everything })
}
