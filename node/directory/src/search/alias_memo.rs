//! What a paused search remembers of the aliases in its scope.

use crate::index::idset::{IdSet, Union};
use crate::state::reader_cache::Beyond;
use crate::tree::scope::Scope;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug)]
pub(super) enum AliasMemo {
    Begun(Box<AliasWalk>),
    Done(Arc<Beyond>),
}

/// A walk over the aliases in a scope, and in the subtrees that they add.
#[derive(Debug)]
pub(super) struct AliasWalk {
    /// The version on which it began.
    pub(super) version: u64,
    /// Whether the descendants of targets are searched too.
    pub(super) descends: bool,
    /// The scopes that are still to be listed, and all subtrees that have been among them.
    pub(super) open: Vec<(u64, Scope)>,
    pub(super) opened: BTreeSet<u64>,
    /// The number of aliases that were tested for those scopes, and the ones that were in them.
    pub(super) examined: u64,
    pub(super) seen: IdSet,
    /// The new aliases of the last scope. Those from the id `next` on are still to be followed.
    pub(super) current: IdSet,
    pub(super) next: u64,
    /// See [`Beyond`].
    pub(super) targets: Union,
    pub(super) subtrees: Union,
}

impl AliasWalk {
    pub(super) fn new(version: u64, (base, scope): (u64, Scope)) -> AliasWalk {
        AliasWalk {
            version,
            descends: scope != Scope::OneLevel,
            open: vec![(base, scope)],
            opened: BTreeSet::new(),
            examined: 0,
            seen: IdSet::Empty,
            current: IdSet::Empty,
            next: 0,
            targets: Union::default(),
            subtrees: Union::default(),
        }
    }
}
