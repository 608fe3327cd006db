//! Finds the candidates for filter items about groups, which have no index of their own.

use super::candidate::Parent;
use super::plan::{self, Node, Planner};
use super::request::PlanMemo;
use super::strategy::{self, Walk};
use crate::access::Asker;
use crate::error::DirectoryError;
use crate::groups::{Depth, Groups, Link, MemberUrl};
use crate::index::idset::{IdSet, Union};
use crate::state::view::ReadView;
use crate::tree::full_entry::FullEntry;
use crate::tree::name::Rdns;
use crate::tree::records::Published;
use crate::tree::scope::Scope;
use crate::tree::stored;
use crate::tree::tables::{self, ID2ENTRY, ROOT_ID};
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Assertion, AttributeTest};
use bindery_model::matching::MatchingRule;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) struct GroupPlanner<'a> {
    pub(super) view: &'a ReadView,
    pub(super) asker: &'a Asker<'a, Published>,
    pub(super) groups: &'a Groups<'a, Published>,
}

impl GroupPlanner<'_> {
    /// Corrects `indexed`, the plan for the stored values of an item. Each member that is looked
    /// up takes one unit of `budget`. Without budget, every entry is a candidate.
    pub(super) fn item(
        &self,
        (test, assertion): (&AttributeTest, &Assertion),
        indexed: Node,
        budget: &Cell<u64>,
        memo: Option<&PlanMemo>,
    ) -> Result<Node, DirectoryError> {
        let rules = self.groups.source.rules;
        let Some(attribute) = test.named.filter(|_| !test.dn_attributes) else { return Ok(indexed) };
        let (key, depth) = match assertion {
            Assertion::Equality { rule: MatchingRule::DistinguishedNameMatch, key } => (key, Depth::Direct),
            Assertion::InChain { key } => (key, Depth::Nested),
            _ if attribute == rules.member_of => return Ok(Node::All { exact: false }),
            _ => return Ok(indexed),
        };
        let nested = depth == Depth::Nested;
        if attribute == rules.member_of {
            if budget.get() == 0 {
                return Ok(Node::All { exact: false });
            }
            let find = || match self.groups.find(key)? {
                Some(group) => {
                    let mut left = budget.take();
                    let found =
                        if nested { self.nested_members(group, &mut left) } else { self.members(group, &mut left) };
                    Ok(found?.inspect(|_| budget.set(left)).map(Arc::new))
                }
                None => Ok(Some(Arc::new(IdSet::Empty))),
            };
            let ids = memo.map_or_else(find, |memo| memo.get_or_find(key, depth, find))?;
            return Ok(ids.map_or(Node::All { exact: false }, |ids| Node::Computed { attribute, ids }));
        }
        if !nested && (attribute != rules.member || !self.groups.has_dynamic()?) {
            return Ok(indexed);
        }
        let ids = match self.groups.find(key)? {
            None => Arc::new(IdSet::Empty),
            Some(member) if nested => self.groups.closure(member)?,
            Some(member) => Arc::new(IdSet::from_sorted(self.groups.of_id(member)?.iter().copied().collect())),
        };
        let computed = Node::Computed { attribute, ids };
        Ok(if nested { computed } else { Node::Or { of: vec![indexed, computed], exact: false } })
    }

    /// Returns a superset of the members of `group`, or `None` if that takes too long.
    fn members(&self, group: u64, budget: &mut u64) -> Result<Option<IdSet>, DirectoryError> {
        let listed = self.view.caches.members.listed(self.groups, &self.view.config, group, budget)?;
        let Some(listed) = listed else { return Ok(None) };
        Ok(self.selectable(group, budget)?.map(|more| if more.is_empty() { listed } else { listed.or(&more) }))
    }

    /// Works like [`Self::members`] at any depth.
    fn nested_members(&self, top: u64, budget: &mut u64) -> Result<Option<IdSet>, DirectoryError> {
        let (cache, source) = (&self.view.caches.members, &self.groups.source);
        if let Some(known) = cache.nested(self.view.serial, top) {
            return Ok(Some(known));
        }
        let (mut members, mut is_exact) = (Union::default(), source.repairs.is_empty());
        let (mut level, mut seen) = (vec![top], BTreeSet::from([top]));
        while !level.is_empty() {
            let mut found = Union::default();
            for group in level {
                // Not from the cache, or many inner groups would push all others out of it.
                let Some(listed) = self.groups.listed(group, budget)? else { return Ok(None) };
                let Some(selected) = self.selectable(group, budget)? else { return Ok(None) };
                listed.into_iter().for_each(|id| found.add_id(id));
                found.add(&selected);
                is_exact &= self.groups.urls(group)?.is_empty() && !source.is_linked_by(group, Link::Uid)?;
            }
            let found = found.finish();
            level = source.groups_among(&found)?.iter_from(0).filter(|inner| seen.insert(*inner)).collect();
            members.add(&found);
        }
        let members = members.finish();
        if is_exact {
            cache.keep_nested(self.view.serial, top, &members);
        }
        Ok(Some(members))
    }

    /// Returns the candidates of the URLs of `group`, unless they exceed `budget`.
    fn selectable(&self, group: u64, budget: &mut u64) -> Result<Option<IdSet>, DirectoryError> {
        let mut ids = Union::default();
        for url in self.groups.urls(group)? {
            let Some(base) = self.groups.base_of(url)? else { continue };
            let Some(more) = self.url_candidates(url, base)?.filter(|more| more.len() < *budget) else {
                return Ok(None);
            };
            *budget -= more.len();
            ids.add(&more);
        }
        Ok(Some(ids.finish()))
    }

    /// Returns `None` if every entry is a candidate.
    fn url_candidates(&self, url: &MemberUrl, base: u64) -> Result<Option<IdSet>, DirectoryError> {
        let (view, config) = (&self.view.store, &self.view.config);
        let computed = config.virtuals;
        let planner = Planner {
            view,
            schema: &config.schema,
            indexes: &config.indexes,
            asker: self.asker,
            computed,
            named: &[],
            adjust: None,
        };
        let plan = plan::choose(&planner, &url.filter)?;
        let single_suffix = self.view.is_single_suffix(&url.base);
        Ok(match strategy::candidates(self.view, base, url.scope, single_suffix, &plan, 0)?.walk {
            Walk::Ids(ids) => Some(ids.and_not(&IdSet::One(ROOT_ID))),
            Walk::All => None,
        })
    }

    /// Returns the entries that the URLs of `group` select and that the client may read.
    pub(super) fn dynamic_members(&self, group: u64) -> Result<IdSet, DirectoryError> {
        let (mut members, mut unindexed, mut rdns) = (Union::default(), Vec::new(), Rdns::default());
        let mut test = |urls: &[(&MemberUrl, u64)], id, bytes: &[u8]| {
            let entry = stored::parse(id, bytes)?;
            for url in urls {
                if self.selects(*url, (id, &entry), &mut rdns)? {
                    members.add_id(id);
                    break;
                }
            }
            Ok::<_, DirectoryError>(())
        };
        let store = &self.view.store;
        for url in self.groups.urls(group)? {
            let Some(base) = self.groups.base_of(url)? else { continue };
            let Some(ids) = self.url_candidates(url, base)? else {
                unindexed.push((url, base));
                continue;
            };
            for id in ids.iter_from(0) {
                test(&[(url, base)], id, &store.get_vec(ID2ENTRY, &tables::id_key(id))?.unwrap_or_default())?;
            }
        }
        let mut cursor = store.cursor(ID2ENTRY);
        let mut found = !unindexed.is_empty() && cursor.seek_first()?;
        while found {
            test(&unindexed, tables::parse_u64(cursor.key()).unwrap_or_default(), cursor.value())?;
            found = cursor.next()?;
        }
        Ok(members.finish())
    }

    /// Works like [`Groups::selects`] for one URL and the id of its base, but rarely builds a DN.
    fn selects(
        &self,
        (url, base): (&MemberUrl, u64),
        (id, entry): (u64, &StoredEntry<'_>),
        rdns: &mut Rdns,
    ) -> Result<bool, DirectoryError> {
        let (schema, parent) = (self.view.schema(), Parent::new(self.view, entry));
        let values = FullEntry::new(&self.view.store, schema, id, entry);
        let is_in_scope = match parent.id {
            // A suffix is a child of the root, although its name may have several levels.
            ROOT_ID => NormDn::parse(entry.rdn(), schema).is_some_and(|name| url.scope.contains(&url.base, &name)),
            _ if base == ROOT_ID => {
                matches!(url.scope, Scope::Subtree | Scope::Subordinates)
                    && parent.norm()?.is_some_and(|name| name.is_under(&url.base))
            }
            _ => parent.has_in_scope(id, base, url.scope)?,
        };
        let is_selected = is_in_scope
            && url.matches(&values, schema)
            && parent.rights_on_child(self.asker, (id, entry), rdns)?.may_search_all(&url.tested);
        values.failure().map_or(Ok(is_selected), Err)
    }
}
