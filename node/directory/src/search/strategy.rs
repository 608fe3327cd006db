//! Chooses the cheapest source of candidates: the scope, the indexes or a full scan.

use super::plan::{Found, Node};
use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::index::scope_cache::Below;
use crate::state::view::ReadView;
use crate::tree::scope::{SUBTREE_LISTED, Scope};
use crate::tree::tables::{ID2ENTRY, ROOT_ID};

/// Up to this many candidates are tested for scope, without a look at its size.
const SCOPE_TESTED_MAX: u64 = 16;
/// The largest scopes that a search lists. That takes a few milliseconds, and cannot yield.
const CHILDREN_LISTED: u64 = 131_072;
const DESCENDANTS_LISTED: u64 = 65_536;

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
    /// Returns the candidates that `plan` has `found`.
    pub(super) fn planned(plan: &Node, found: Found, in_scope: bool) -> Candidates {
        Candidates { walk: found.ids.map_or(Walk::All, Walk::Ids), exact: plan.is_exact() && found.is_whole, in_scope }
    }

    /// Returns candidates about which nothing is known.
    pub(crate) fn untested(walk: Walk) -> Candidates {
        Candidates { walk, exact: false, in_scope: false }
    }
}

/// Reads the indexes for the ids from `from` upwards, within the scope if that is worth listing.
/// `single_suffix` means that the base is the only suffix, so that its subtree is the whole
/// directory.
pub(crate) fn candidates(
    view: &ReadView,
    base: u64,
    scope: Scope,
    single_suffix: bool,
    plan: &Node,
    from: u64,
) -> Result<Candidates, DirectoryError> {
    if *plan == Node::Nothing {
        return Ok(Candidates { walk: Walk::Ids(IdSet::Empty), exact: true, in_scope: true });
    }
    if scope == Scope::Base {
        let exact = matches!(plan, Node::All { exact: true });
        return Ok(Candidates { walk: Walk::Ids(IdSet::One(base)), exact, in_scope: true });
    }
    let (store, ranges, expected) = (&view.store, &view.caches.ranges, plan.estimate());
    let listed = match expected > SCOPE_TESTED_MAX {
        true => scope_ids(view, (base, scope, single_suffix), expected, from > 0)?,
        false => None,
    };
    let in_scope = listed.is_some() || scope == Scope::Subtree && (base == ROOT_ID || single_suffix);
    let found = match listed {
        Some(ids) => plan.candidates_within(store, ranges, from, ids)?,
        None => plan.candidates(store, ranges, from)?,
    };
    Ok(Candidates::planned(plan, found, in_scope))
}

/// Returns the entries in a scope other than the base alone, unless listing them would take longer
/// than testing the `expected` candidates.
pub(super) fn scope_ids(
    view: &ReadView,
    (base, scope, single_suffix): (u64, Scope, bool),
    expected: u64,
    has_resumed: bool,
) -> Result<Option<IdSet>, DirectoryError> {
    let (below, most) = match scope {
        Scope::OneLevel => (Below::Children(base), CHILDREN_LISTED),
        _ if base == ROOT_ID || single_suffix => return Ok(None),
        _ => (Below::Descendants(base), DESCENDANTS_LISTED),
    };
    // While entries come and go, every page would list them again. And most candidates lie in a
    // scope that has most entries, so testing them wastes little.
    let worthwhile = if has_resumed { 0 } else { view.store.records(ID2ENTRY) / 2 };
    let most = worthwhile.clamp(SUBTREE_LISTED as u64, most).min(expected);
    let ids = view.caches.scopes.list(&view.store, below, most)?;
    Ok(if scope == Scope::Subtree { ids.map(|ids| ids.or(&IdSet::One(base))) } else { ids })
}
