//! The first steps of a search: resolving its base and planning its filter.

use super::candidate::{LOOKS_AT_ONCE, too_costly};
use super::group_plan::GroupPlanner;
use super::lookup::no_rights;
use super::plan::{self, Explanation, NamedEntry, Node, Planner};
use super::request::PlanMemo;
use super::request::SearchRequest;
use super::strategy::{self, Candidates, Walk};
use crate::access::{self, Asker, Identity, Rights};
use crate::error::{DirectoryError, OpError};
use crate::index::idset::IdSet;
use crate::state::reader_cache::Beyond;
use crate::state::special::Special;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::records::Published;
use crate::tree::scope::{SUBTREE_LISTED, Scope};
use crate::tree::tables::ROOT_ID;
use crate::tree::virtuals::Virtual;
use bindery_model::dn::{NormDn, Rdn};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Assertion, AttributeTest};
use bindery_model::filter::{Filter, ResolvedFilter, Tri};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::AttrId;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Up to this many candidates are tested without a look at groups or subentries.
const TESTED_RATHER_THAN_LISTED: u64 = 16;
/// Members that one plan looks up, in about 100 ms. Beyond that, a scan at least yields to others.
const MEMBERS_LISTED_MAX: u64 = 50_000;
/// An estimate of how many looks at subentries cost as much as testing one candidate.
const LOOKS_PER_CANDIDATE: u64 = 8;

/// The resolved base of a search.
pub(super) enum Base {
    Entry {
        id: u64,
        /// Whether the base is the only suffix, so that its subtree is the whole directory.
        single_suffix: bool,
    },
    Root,
    Subschema,
    Referral(Vec<Vec<u8>>),
}

impl ReadView {
    /// Describes how a search would be executed. `base` must exist or be empty.
    ///
    /// # Errors
    /// Fails like [`ReadView::locate`].
    pub fn explain(
        &self,
        base: &str,
        scope: Scope,
        filter: &Filter,
        identity: &Identity,
    ) -> Result<Explanation, OpError> {
        let name = Name::parse(base, &self.config.schema)?;
        let id = if name.dn.is_root() { ROOT_ID } else { self.locate(base, identity)? };
        let single_suffix = id == ROOT_ID || self.is_single_suffix(&name.norm);
        let node = match scope {
            Scope::Base => Node::All { exact: false },
            _ => {
                let resolved = filter.resolve_request(&self.config.schema);
                self.plan((filter, &resolved), (id, scope, single_suffix), &self.asker(identity), None)?
            }
        };
        let candidates = strategy::candidates(self, id, scope, single_suffix, &node, 0)?;
        Ok(Explanation {
            steps: plan::steps(&node, &self.config.schema),
            candidates: match &candidates.walk {
                Walk::Ids(ids) => Some(ids.len()),
                Walk::All => None,
            },
            tested: !candidates.exact,
        })
    }

    /// `scope` has the arguments of [`strategy::scope_ids`].
    fn plan(
        &self,
        (filter, resolved): (&Filter, &ResolvedFilter),
        scope: (u64, Scope, bool),
        asker: &Asker<'_, Published>,
        memo: Option<&PlanMemo>,
    ) -> Result<Node, DirectoryError> {
        let computed = self.config.virtuals;
        let entry_dn = computed.id(Virtual::EntryDn);
        let mut known = Vec::new();
        if let Some(id) = entry_dn.filter(|id| resolved.mentions(*id)) {
            self.named_entries(filter, id, &mut known)?;
            known.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        }
        let planner = Planner {
            view: &self.store,
            schema: &self.config.schema,
            indexes: &self.config.indexes,
            asker,
            computed,
            named: &known,
            adjust: None,
        };
        let tests_groups = self.config.groups.as_ref().is_some_and(|rules| rules.are_tested_by(resolved));
        if let Some(memo) = memo.filter(|_| tests_groups) {
            memo.tests_groups.store(true, Ordering::Relaxed);
        }
        let uses_groups =
            tests_groups || self.config.groups.as_ref().is_some_and(|rules| resolved.mentions(rules.member));
        if !uses_groups && !self.provides(|id| resolved.mentions(id))? {
            return plan::choose(&planner, resolved);
        }
        let (groups, budget, looks) = (self.groups_for(asker, memo), Cell::new(0), Cell::new(0));
        let adjust = |test: &AttributeTest, assertion: &Assertion, indexed| match &groups {
            // No index knows inherited values.
            _ if self.may_inherit_match((test, assertion), &looks)? => Ok(Node::All { exact: false }),
            Some(groups) => GroupPlanner { view: self, asker, groups }.item((test, assertion), indexed, &budget, memo),
            None => Ok(indexed),
        };
        let planner = Planner { adjust: Some(&adjust), ..planner };
        // A login filter names one person and a large group. Then the person is simply tested.
        let cheap = plan::choose(&planner, resolved)?;
        let mut candidates = cheap.estimate();
        if candidates > TESTED_RATHER_THAN_LISTED
            && let Some(ids) = strategy::scope_ids(self, scope, candidates.min(SUBTREE_LISTED as u64), false)?
        {
            candidates = candidates.min(ids.len());
        }
        if candidates <= TESTED_RATHER_THAN_LISTED {
            return Ok(cheap);
        }
        budget.set(candidates.min(MEMBERS_LISTED_MAX));
        looks.set(candidates.saturating_mul(LOOKS_PER_CANDIDATE).min(LOOKS_AT_ONCE));
        plan::choose(&planner, resolved)
    }

    /// Plans the filter, and returns the candidates that remain to be examined.
    pub(super) fn planned_candidates(
        &self,
        request: &SearchRequest<'_>,
        (filter, asker): (&ResolvedFilter, &Asker<'_, Published>),
        (base, single_suffix): (u64, bool),
        beyond: Option<&Beyond>,
    ) -> Result<Candidates, DirectoryError> {
        let find = |from| {
            let plan = match request.scope {
                Scope::Base => Node::All { exact: false },
                _ => self.plan((request.filter, filter), (base, request.scope, single_suffix), asker, request.memo)?,
            };
            let mut candidates = match beyond {
                Some(beyond) => self.candidates_beyond((base, request.scope), beyond, &plan, from)?,
                None => strategy::candidates(self, base, request.scope, single_suffix, &plan, from)?,
            };
            if !request.manage_dsa_it && request.scope != Scope::Base {
                self.add_referrals(&mut candidates, if beyond.is_some() { ROOT_ID } else { base })?;
            }
            Ok::<_, DirectoryError>(candidates)
        };
        let all = || match find(0)?.walk {
            Walk::Ids(ids) => Ok(Some(Arc::new(ids))),
            Walk::All => Ok(None),
        };
        match request.memo.map(|memo| memo.candidates(all)).transpose()?.flatten() {
            Some(kept) => Ok(Candidates::untested(kept.map_or(Walk::All, |ids| Walk::Ids(IdSet::clone(&ids))))),
            None => find(request.first_id()),
        }
    }

    /// Resolves each `(entryDN=…)` item of `filter` to its normalised DN and entry id.
    fn named_entries(
        &self,
        filter: &Filter,
        entry_dn: AttrId,
        out: &mut Vec<NamedEntry>,
    ) -> Result<(), DirectoryError> {
        match filter {
            Filter::And(members) | Filter::Or(members) => {
                members.iter().try_for_each(|member| self.named_entries(member, entry_dn, out))
            }
            Filter::Not(inner) => self.named_entries(inner, entry_dn, out),
            Filter::Equality { description, value }
                if self.config.schema.attribute_id(description) == Some(entry_dn) =>
            {
                let rule = MatchingRule::DistinguishedNameMatch;
                let Ok(key) = rule.normalize_assertion(value, &self.config.schema) else { return Ok(()) };
                let Some(norm) = NormDn::parse(value, &self.config.schema) else {
                    return Ok(());
                };
                let id = match dit::resolve(&self.store, self.config.settings.naming_contexts(), &norm)? {
                    Resolved::Found { id } => Some(id),
                    Resolved::Root | Resolved::Missing { .. } => None,
                };
                out.push(NamedEntry { key, id });
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn base(&self, request: &SearchRequest<'_>, asker: &Asker<'_, Published>) -> Result<Base, OpError> {
        Name::with(request.base, &self.config.schema, |name| self.named_base(name, request, asker))
    }

    fn named_base(
        &self,
        name: Result<&Name, OpError>,
        request: &SearchRequest<'_>,
        asker: &Asker<'_, Published>,
    ) -> Result<Base, OpError> {
        if let Ok(name) = name
            && self.is_subschema(name)?
        {
            return Ok(Base::Subschema);
        }
        if !asker.may_anywhere(Rights::ALL) {
            return Err(no_rights(&self.config.settings, asker.identity()));
        }
        let name = name?;
        let followed = if request.aliases.base { self.follow(name, asker)? } else { None };
        let name = followed.as_ref().unwrap_or(name);
        let single_suffix = self.is_single_suffix(&name.norm);
        let resolve = || dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm);
        let resolved = match self.specials.single_suffix.get() {
            _ if !single_suffix => resolve()?,
            Some(known) => *known,
            None => resolve().map(|found| *self.specials.single_suffix.get_or_init(|| found))?,
        };
        match resolved {
            Resolved::Root => Ok(Base::Root),
            Resolved::Found { id } => {
                if let Some(uris) = self.base_referral(id, &[], request, asker)? {
                    return Ok(Base::Referral(uris));
                }
                let rights = asker.on_named(id, &name.norm)?.entry;
                if rights == Rights::NONE {
                    return Err(self.missing(name, Some(id), asker)?);
                }
                // slapd.access(5), "Operation requirements".
                if !rights.has(Rights::SEARCH) {
                    return Err(access::no_access("search here"));
                }
                Ok(Base::Entry { id, single_suffix })
            }
            Resolved::Missing { nearest, missing } => {
                if let Some(id) = nearest
                    && let Some(uris) = self.base_referral(id, &name.dn.rdns()[..missing], request, asker)?
                {
                    return Ok(Base::Referral(uris));
                }
                Err(self.missing(name, nearest, asker)?)
            }
        }
    }

    pub(super) fn is_single_suffix(&self, name: &NormDn) -> bool {
        matches!(self.config.settings.naming_contexts(), [only] if only.norm == *name)
    }

    fn base_referral(
        &self,
        id: u64,
        below: &[Rdn],
        request: &SearchRequest<'_>,
        asker: &Asker<'_, Published>,
    ) -> Result<Option<Vec<Vec<u8>>>, DirectoryError> {
        if request.manage_dsa_it { Ok(None) } else { self.referral_of(id, below, Some(request.scope), asker) }
    }

    /// Adds all referral objects to the candidates if any is below `base`, because one in scope
    /// yields a reference regardless of the filter (RFC 3296 5.4). Without an `objectClass` index,
    /// the search reports only those that are candidates anyway.
    fn add_referrals(&self, candidates: &mut Candidates, base: u64) -> Result<(), DirectoryError> {
        let Walk::Ids(ids) = &candidates.walk else { return Ok(()) };
        if let Some(referrals @ Special { ids: Some(found), .. }) = self.referrals()?
            && self.has_below(base, referrals)?
        {
            candidates.walk = Walk::Ids(ids.or(found));
            candidates.in_scope = false;
        }
        Ok(())
    }

    /// Returns whether a synthesised entry matches `filter`.
    pub(crate) fn made_matches(&self, entry: &StoredEntry<'_>, filter: &Filter) -> Result<bool, OpError> {
        let outcome = filter
            .resolve_request(&self.config.schema)
            .evaluate_within(&self.config.schema, entry, &mut { LOOKS_AT_ONCE });
        Ok(outcome.ok_or_else(too_costly)? == Tri::True)
    }
}
