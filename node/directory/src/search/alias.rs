//! Dereferences aliases (RFC 4512 2.6) when a search asks for it (RFC 4511 4.5.1.3).
//!
//! Aliases below the base are found through the `objectClass` index. Without that index, only
//! aliases in the base DN are followed.

use super::candidate::Parent;
use super::plan::Node;
use super::strategy::{self, Candidates, Walk};
use crate::access::{Asker, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::index::idset::IdSet;
use crate::state::special::Special;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::records::Published;
use crate::tree::scope::{self, SUBTREE_LISTED, Scope};
use crate::tree::tables::ROOT_ID;
use std::collections::BTreeSet;

/// Which aliases a search follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Deref {
    /// Follow aliases while resolving the base DN.
    pub base: bool,
    /// Follow aliases below the base, and search their targets instead.
    pub below: bool,
}

/// The maximum number of aliases to follow while resolving one DN.
const HOPS_MAX: usize = 8;
/// The maximum number of subtrees that aliases may add to a search. Each candidate is tested
/// against all of them.
const SUBTREES_MAX: usize = 100;
/// The maximum numbers of aliases that a search follows and examines. Every slice of the search
/// repeats this work.
const FOLLOWED_MAX: usize = 1_000;
const EXAMINED_MAX: u64 = 10_000;

/// The entries and subtrees that aliases add to the scope of a search.
#[derive(Debug, Default)]
pub(crate) struct Beyond {
    subtrees: Vec<u64>,
    /// Targets that are leaves, or whose descendants are not searched.
    entries: BTreeSet<u64>,
}

impl Beyond {
    pub(crate) fn contains(&self, id: u64, parent: &Parent<'_>) -> Result<bool, DirectoryError> {
        if self.entries.contains(&id) || self.subtrees.contains(&id) {
            return Ok(true);
        }
        for root in &self.subtrees {
            if parent.is_within(*root)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl ReadView {
    /// Dereferences the aliases in `name` that the requester may see, and returns the resulting
    /// DN.
    pub(crate) fn follow(&self, mut name: Name, asker: &Asker<'_, Published>) -> Result<Name, OpError> {
        // The matched DN is that of the last alias followed (RFC 4511 4.1.9).
        let problem = |alias: u64, what: &str| match self.dn_of(alias) {
            Ok(matched_dn) => OpError { matched_dn, ..OpError::new(OpErrorKind::AliasProblem, what) },
            Err(error) => error.into(),
        };
        let mut last = ROOT_ID;
        let Some(aliases) = self.aliases()? else { return Ok(name) };
        for hop in 0..=HOPS_MAX {
            let (nearest, missing) =
                match dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)? {
                    Resolved::Found { id } => (Some(id), 0),
                    Resolved::Missing { nearest, missing } => (nearest, missing),
                    Resolved::Root => (None, 0),
                };
            let known = match nearest {
                Some(id) => Some((id, asker.on_id(id)?.entry != Rights::NONE)),
                None => None,
            };
            let target = match known {
                Some((id, true)) => self.aliased(aliases, id)?.map(|target| (id, target)),
                _ => None,
            };
            let Some((alias, target)) = target else {
                // If no alias was followed, the caller reports a missing entry itself.
                let is_there = missing == 0 && known.is_none_or(|(_, knows)| knows);
                return if hop > 0 && !is_there { Err(problem(last, "an alias leads to no entry")) } else { Ok(name) };
            };
            last = alias;
            let below: String = name.dn.rdns()[..missing].iter().map(|rdn| format!("{rdn},")).collect();
            name = Name::parse(&format!("{below}{target}"), &self.config.schema)
                .map_err(|_| problem(last, "an alias leads to what is no name"))?;
        }
        Err(problem(last, "an alias leads to another, and so on for too long"))
    }

    /// Returns the target DN of entry `id`, or `None` if the entry is not an alias.
    pub(crate) fn aliased(&self, aliases: &Special, id: u64) -> Result<Option<String>, DirectoryError> {
        let target = self.with_entry(id, |entry| {
            let value = entry.values_of(aliases.mark).next().filter(|_| self.is_special(aliases, id, &entry));
            value.map(|value| String::from_utf8_lossy(value).into_owned())
        })?;
        Ok(target.flatten())
    }

    /// Collects the targets of the aliases in scope, transitively. Ignores dangling aliases, and
    /// returns `None` if there are no targets.
    pub(crate) fn beyond(
        &self,
        base: u64,
        scope: Scope,
        asker: &Asker<'_, Published>,
    ) -> Result<Option<Beyond>, OpError> {
        let aliases = self.aliases()?;
        let Some(ids) = aliases.and_then(|aliases| aliases.ids.as_ref()) else { return Ok(None) };
        let too_many = |what: String| Err(OpError::new(OpErrorKind::AdminLimitExceeded, what));
        if ids.len() > EXAMINED_MAX {
            return too_many(format!("more than {EXAMINED_MAX} aliases: search without following them"));
        }
        let mut beyond = Beyond::default();
        let mut left: Vec<u64> = ids.iter_from(0).collect();
        let (mut open, mut followed) = (vec![(base, scope)], 0);
        while let Some((root, scope)) = open.pop() {
            for id in std::mem::take(&mut left) {
                if !self.is_below(id, root, scope)? {
                    left.push(id);
                    continue;
                }
                followed += 1;
                if followed > FOLLOWED_MAX {
                    return too_many(format!("more than {FOLLOWED_MAX} aliases are in scope"));
                }
                let Some(target) = self.stands_for(id, asker)? else { continue };
                if scope == Scope::OneLevel || dit::children(&self.store, target)? == 0 {
                    beyond.entries.insert(target);
                } else if !beyond.subtrees.contains(&target) {
                    if beyond.subtrees.len() >= SUBTREES_MAX {
                        return too_many(format!("aliases in scope stand for more than {SUBTREES_MAX} subtrees"));
                    }
                    beyond.subtrees.push(target);
                    open.push((target, Scope::Subtree));
                }
            }
        }
        let is_empty = beyond.subtrees.is_empty() && beyond.entries.is_empty();
        Ok((!is_empty).then_some(beyond))
    }

    /// Returns whether entry `id` is in `scope` of `root`, not counting `root` itself.
    fn is_below(&self, id: u64, root: u64, scope: Scope) -> Result<bool, DirectoryError> {
        let Some(parent) = dit::parent_record(&self.store, id)?.map(|record| record.parent) else { return Ok(false) };
        Ok(match scope {
            Scope::Base => false,
            Scope::OneLevel => parent == root,
            Scope::Subtree | Scope::Subordinates => {
                root == ROOT_ID
                    || parent != ROOT_ID && self.ancestry(parent)?.is_some_and(|ancestry| ancestry.is_within(root))
            }
        })
    }

    /// Returns the id of the final target of alias `id`.
    fn stands_for(&self, id: u64, asker: &Asker<'_, Published>) -> Result<Option<u64>, OpError> {
        let Some(dn) = self.dn_of(id)? else { return Ok(None) };
        let name = match self.follow(Name::parse(&dn, &self.config.schema)?, asker) {
            Ok(name) => name,
            Err(error) if error.kind == OpErrorKind::AliasProblem => return Ok(None),
            Err(error) => return Err(error),
        };
        match dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)? {
            Resolved::Found { id: target } if target != id => Ok(Some(target)),
            _ => Ok(None),
        }
    }

    /// Returns the candidates for a scope that aliases have extended. Lists the scope if it is
    /// small and the plan is not selective. Otherwise runs the plan on the whole directory.
    pub(crate) fn candidates_beyond(
        &self,
        (base, scope): (u64, Scope),
        beyond: &Beyond,
        plan: &Node,
        from: u64,
    ) -> Result<Candidates, DirectoryError> {
        if plan.estimate() > SUBTREE_LISTED as u64
            && let Some(ids) = self.listed(base, scope, beyond)?
        {
            let exact = matches!(plan, Node::All { exact: true });
            return Ok(Candidates { walk: Walk::Ids(ids), exact, in_scope: true });
        }
        let all = strategy::candidates(self, ROOT_ID, Scope::Subtree, true, plan, from)?;
        Ok(Candidates { in_scope: false, ..all })
    }

    /// Lists all entries of the extended scope. Returns `None` if there are too many.
    fn listed(&self, base: u64, scope: Scope, beyond: &Beyond) -> Result<Option<IdSet>, DirectoryError> {
        let mut all: Vec<u64> = beyond.entries.iter().copied().collect();
        let mut roots = beyond.subtrees.clone();
        all.extend(&roots);
        match scope {
            Scope::Base => all.push(base),
            Scope::OneLevel if dit::children(&self.store, base)? > SUBTREE_LISTED as u64 => return Ok(None),
            Scope::OneLevel => all.extend(scope::children_of(&self.store, base)?),
            Scope::Subtree => {
                all.push(base);
                roots.push(base);
            }
            Scope::Subordinates => roots.push(base),
        }
        for root in roots {
            match scope::descendants(&self.store, root, SUBTREE_LISTED)? {
                Some(found) if all.len() + found.len() <= 2 * SUBTREE_LISTED => all.extend(found),
                _ => return Ok(None),
            }
        }
        Ok(Some(IdSet::from_unsorted(all)))
    }
}
