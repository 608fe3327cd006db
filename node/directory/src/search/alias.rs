//! Dereferences aliases (RFC 4512 2.6) when a search asks for it (RFC 4511 4.5.1.3).
//!
//! Aliases below the base are found through the `objectClass` index. Without that index, only
//! aliases in the base DN are followed.

use super::alias_memo::{AliasMemo, AliasWalk};
use super::candidate::Parent;
use super::plan::Node;
use super::request::{Check, SearchOutcome, SearchRequest};
use super::strategy::{self, Candidates};
use crate::access::{Asker, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::index::idset::IdSet;
use crate::index::scope_cache::Below;
use crate::state::reader_cache::Beyond;
use crate::state::special::Special;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::records::Published;
use crate::tree::scope::{self, SUBTREE_LISTED, Scope};
use crate::tree::tables::ROOT_ID;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

/// The maximum number of aliases to follow while resolving one DN.
const HOPS_MAX: usize = 8;
/// The aliases that a search may follow. This bounds the ids that it holds.
const FOLLOWED_MAX: u64 = 100_000;
/// The aliases that a search may test for its scope. That takes up to a second, and cannot yield.
const EXAMINED_MAX: u64 = 1 << 20;
/// The aliases between two calls of the caller's check, about 0.2 ms of work.
const FOLLOWED_AT_ONCE: usize = 64;
/// A search with more targets keeps them when the directory changes. Following its aliases again
/// would take longer than sending a page.
const FOLLOWED_AGAIN_MAX: u64 = 1_000;

impl Beyond {
    pub(crate) fn contains(&self, id: u64, parent: &Parent<'_>) -> Result<bool, DirectoryError> {
        Ok(self.targets.contains(id)
            || !self.subtrees.is_empty()
                && parent.ancestry()?.is_some_and(|own| own.chain.iter().any(|id| self.subtrees.contains(*id))))
    }
}

/// What a client finds when it resolves a DN.
enum Hop {
    /// It meets the alias with this id, and continues with this DN.
    Alias(u64, String),
    End(Resolved),
}

fn too_many(what: String) -> OpError {
    OpError::new(OpErrorKind::AdminLimitExceeded, what)
}

fn require_examinable(aliases: u64) -> Result<(), OpError> {
    if aliases > EXAMINED_MAX {
        return Err(too_many(format!("more than {EXAMINED_MAX} aliases: search without following them")));
    }
    Ok(())
}

impl ReadView {
    /// Dereferences the aliases in `name` that the requester may see. Returns the resulting DN, or
    /// `None` if there is no such alias.
    pub(crate) fn follow(&self, name: &Name, asker: &Asker<'_, Published>) -> Result<Option<Name>, OpError> {
        let Some(aliases) = self.aliases()? else { return Ok(None) };
        let Hop::Alias(alias, dn) = self.hop(aliases, name, asker)? else { return Ok(None) };
        let (_, dn) = self.destination(aliases, (alias, dn), asker)?;
        Name::parse(&dn, &self.config.schema).map(Some)
    }

    fn hop(&self, aliases: &Special, name: &Name, asker: &Asker<'_, Published>) -> Result<Hop, DirectoryError> {
        let resolved = dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)?;
        let (id, missing) = match resolved {
            Resolved::Found { id } => (id, 0),
            Resolved::Missing { nearest: Some(id), missing } => (id, missing),
            _ => return Ok(Hop::End(resolved)),
        };
        let Some(target) = self.visibly_aliased(aliases, id, asker)? else { return Ok(Hop::End(resolved)) };
        Ok(Hop::Alias(id, name.dn.rdns()[..missing].iter().map(|rdn| format!("{rdn},")).chain([target]).collect()))
    }

    /// Returns the id and the DN of the entry that `dn` leads to, after `alias` has led to `dn`.
    fn destination(
        &self,
        aliases: &Special,
        (mut alias, mut dn): (u64, String),
        asker: &Asker<'_, Published>,
    ) -> Result<(u64, String), OpError> {
        // The matched DN is that of the last alias followed (RFC 4511 4.1.9).
        let problem = |alias: u64, what: &str| match self.dn_of(alias) {
            Ok(matched_dn) => OpError { matched_dn, ..OpError::new(OpErrorKind::AliasProblem, what) },
            Err(error) => error.into(),
        };
        for _ in 0..HOPS_MAX {
            let hop = Name::with(&dn, &self.config.schema, |name| {
                let name = name.map_err(|_| problem(alias, "an alias leads to what is no name"))?;
                let hop = self.hop(aliases, name, asker)?;
                let is_hidden = matches!(hop, Hop::End(Resolved::Found { id })
                    if asker.on_named(id, &name.norm)?.entry == Rights::NONE);
                Ok::<_, OpError>((!is_hidden).then_some(hop))
            })?;
            (alias, dn) = match hop {
                Some(Hop::Alias(next, target)) => (next, target),
                Some(Hop::End(Resolved::Found { id })) => return Ok((id, dn)),
                // The empty DN is no entry either. It stands in for a target that was deleted.
                _ => return Err(problem(alias, "an alias leads to no entry")),
            };
        }
        Err(problem(alias, "an alias leads to another, and so on for too long"))
    }

    /// Returns the target DN of entry `id`, or `None` if the entry is not an alias.
    pub(crate) fn aliased(&self, aliases: &Special, id: u64) -> Result<Option<String>, DirectoryError> {
        if aliases.ids.as_ref().is_some_and(|ids| !ids.contains(id)) {
            return Ok(None);
        }
        let target = self.with_entry(id, |entry| {
            let value = entry.values_of(aliases.mark).next().filter(|_| self.is_special(aliases, id, &entry));
            value.map(|value| String::from_utf8_lossy(value).into_owned())
        })?;
        Ok(target.flatten())
    }

    /// Works like [`Self::aliased`], but ignores an alias that is hidden from the requester.
    fn visibly_aliased(
        &self,
        aliases: &Special,
        id: u64,
        asker: &Asker<'_, Published>,
    ) -> Result<Option<String>, DirectoryError> {
        let Some(target) = self.aliased(aliases, id)? else { return Ok(None) };
        Ok((asker.on_id(id)?.entry != Rights::NONE).then_some(target))
    }

    /// Returns the targets of the aliases in scope, or `None` if there are none. Breaks off if
    /// `check` says so, and later continues from the request's memo.
    pub(crate) fn beyond(
        &self,
        request: &SearchRequest<'_>,
        base: u64,
        asker: &Asker<'_, Published>,
        check: &mut dyn FnMut() -> Check,
    ) -> Result<ControlFlow<SearchOutcome, Option<Arc<Beyond>>>, OpError> {
        let Some(aliases @ Special { ids: Some(ids), .. }) = self.aliases()? else { return Ok(Continue(None)) };
        require_examinable(ids.len())?;
        // Java's clients follow aliases by default, so a scope without any must cost nothing.
        if !self.has_below(base, aliases)? {
            return Ok(Continue(None));
        }
        let (cache, key) = (&self.caches.readers.aliased, (self.reader(asker.identity()), base, request.scope));
        let remember = |state| request.memo.map(|memo| memo.keep_aliases(base, state));
        let beyond = match (cache.find(|own| own.key == key), request.memo.and_then(|memo| memo.take_aliases(base))) {
            (Some(known), _) => known.ids.clone(),
            (None, Some(AliasMemo::Done(earlier))) => earlier,
            (None, begun) => {
                let mut walk = match begun {
                    Some(AliasMemo::Begun(walk)) => walk,
                    _ => Box::new(AliasWalk::new(self.serial, (base, request.scope))),
                };
                while !self.advance(&mut walk, (aliases, ids), asker)? {
                    match check() {
                        Check::TimeUp => return Ok(Break(SearchOutcome::TimeLimit)),
                        Check::Pause if request.memo.is_some() => {
                            remember(AliasMemo::Begun(walk));
                            return Ok(Break(SearchOutcome::Paused { next: request.resume_after.unwrap_or(0) }));
                        }
                        _ => {}
                    }
                }
                let found = Arc::new(Beyond { targets: walk.targets.finish(), subtrees: walk.subtrees.finish() });
                if walk.version == self.serial {
                    cache.keep(key, found.clone());
                }
                found
            }
        };
        if beyond.targets.len() > FOLLOWED_AGAIN_MAX {
            remember(AliasMemo::Done(beyond.clone()));
        }
        Ok(Continue((!beyond.targets.is_empty()).then_some(beyond)))
    }

    /// Follows the next few aliases, and ignores dangling ones. Returns whether the walk is over.
    fn advance(
        &self,
        walk: &mut AliasWalk,
        (aliases, ids): (&Special, &IdSet),
        asker: &Asker<'_, Published>,
    ) -> Result<bool, OpError> {
        for _ in 0..FOLLOWED_AT_ONCE {
            let Some(id) = walk.current.next_at_or_after(walk.next) else {
                let Some(scope) = walk.open.pop() else { return Ok(true) };
                walk.current = self.aliases_below(ids, scope, &mut walk.examined)?.and_not(&walk.seen);
                (walk.seen, walk.next) = (walk.seen.or(&walk.current), 0);
                if walk.seen.len() > FOLLOWED_MAX {
                    return Err(too_many(format!("more than {FOLLOWED_MAX} aliases are in scope")));
                }
                continue;
            };
            walk.next = id + 1;
            let Some(target) = self.stands_for(aliases, id, asker)? else { continue };
            walk.targets.add_id(target);
            if walk.descends && dit::children(&self.store, target)? > 0 {
                walk.subtrees.add_id(target);
                if self.has_below(target, aliases)? && walk.opened.insert(target) {
                    walk.open.push((target, Scope::Subtree));
                }
            }
        }
        Ok(false)
    }

    /// Returns those of `aliases` that are in `scope` of `root`, not counting `root` itself.
    fn aliases_below(
        &self,
        aliases: &IdSet,
        (root, scope): (u64, Scope),
        examined: &mut u64,
    ) -> Result<IdSet, OpError> {
        let below = if scope == Scope::OneLevel { Below::Children(root) } else { Below::Descendants(root) };
        let listed = self.caches.scopes.list(&self.store, below, aliases.len())?;
        *examined += listed.as_ref().map_or(u64::MAX, IdSet::len).min(aliases.len());
        require_examinable(*examined)?;
        if let Some(listed) = listed {
            return Ok(listed.and(aliases));
        }
        let mut found = Vec::new();
        for id in aliases.iter_from(0).filter(|id| *id != root) {
            let Some(record) = dit::parent_record(&self.store, id)? else { continue };
            found.extend(Parent::with_id(self, record.parent).has_in_scope(id, root, scope)?.then_some(id));
        }
        Ok(IdSet::from_sorted(found))
    }

    /// Returns the id of the final target of alias `id`.
    fn stands_for(&self, aliases: &Special, id: u64, asker: &Asker<'_, Published>) -> Result<Option<u64>, OpError> {
        let Some(dn) = self.visibly_aliased(aliases, id, asker)? else { return Ok(None) };
        match self.destination(aliases, (id, dn), asker) {
            Ok((target, _)) => Ok(Some(target)),
            Err(error) if error.kind == OpErrorKind::AliasProblem => Ok(None),
            Err(error) => Err(error),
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
            let found = plan.candidates_within(&self.store, &self.caches.ranges, from, ids)?;
            return Ok(Candidates::planned(plan, found, true));
        }
        let all = strategy::candidates(self, ROOT_ID, Scope::Subtree, true, plan, from)?;
        Ok(Candidates { in_scope: false, ..all })
    }

    /// Lists all entries of the extended scope. Returns `None` if there are too many.
    fn listed(&self, base: u64, scope: Scope, beyond: &Beyond) -> Result<Option<IdSet>, DirectoryError> {
        let (mut all, mut roots) = (Vec::new(), Vec::from_iter(beyond.subtrees.iter_from(0)));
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
        Ok(Some(IdSet::from_unsorted(all).or(&beyond.targets)))
    }
}
