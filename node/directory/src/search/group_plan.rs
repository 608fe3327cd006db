//! Finds the candidates for filter items about groups, which have no index of their own.

use super::plan::{self, Node, Planner};
use super::request::PlanMemo;
use super::strategy::{self, Walk};
use crate::access::{Asker, Rights};
use crate::error::DirectoryError;
use crate::groups::{Groups, MemberUrl};
use crate::index::idset::{IdSet, Union};
use crate::state::view::ReadView;
use crate::tree::records::Published;
use crate::tree::tables::{self, PARENT, ROOT_ID};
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
        let (key, nested) = match assertion {
            Assertion::Equality { rule: MatchingRule::DistinguishedNameMatch, key } => (key, false),
            Assertion::InChain { key } => (key, true),
            _ if attribute == rules.member_of => return Ok(Node::All { exact: false }),
            _ => return Ok(indexed),
        };
        if attribute == rules.member_of {
            if budget.get() == 0 {
                return Ok(Node::All { exact: false });
            }
            let find = || match self.groups.find(key)? {
                Some(group) => Ok(self.members(group, nested, budget)?.map(Arc::new)),
                None => Ok(Some(Arc::new(IdSet::Empty))),
            };
            let ids = memo.map_or_else(find, |memo| memo.get_or_find(key, nested, find))?;
            return Ok(ids.map_or(Node::All { exact: false }, |ids| Node::Computed { attribute, ids }));
        }
        if !nested && (attribute != rules.member || self.groups.dynamic()?.is_empty()) {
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
    fn members(&self, group: u64, nested: bool, budget: &Cell<u64>) -> Result<Option<IdSet>, DirectoryError> {
        if !nested && self.groups.urls(group)?.is_empty() {
            let mut left = budget.take();
            let members = self.view.caches.members.listed(self.groups, &self.view.config, group, &mut left)?;
            budget.set(if members.is_some() { left } else { 0 });
            return Ok(members);
        }
        let (mut members, mut pending) = (BTreeSet::new(), vec![group]);
        while let Some(group) = pending.pop() {
            let mut left = budget.take();
            let Some(mut found) = self.groups.listed(group, &mut left)? else { return Ok(None) };
            for (_, url) in self.groups.urls(group)? {
                let Some(ids) = self.url_candidates(url)?.filter(|ids| ids.len() < left) else { return Ok(None) };
                left -= ids.len();
                found.extend(ids.iter_from(0));
            }
            budget.set(left);
            pending.extend(found.into_iter().filter(|id| members.insert(*id) && nested));
        }
        Ok(Some(IdSet::from_sorted(members.into_iter().collect())))
    }

    /// Returns `None` if every entry is a candidate.
    fn url_candidates(&self, url: &MemberUrl) -> Result<Option<IdSet>, DirectoryError> {
        let base = self.groups.find(&url.base.key())?.or(url.base.is_root().then_some(ROOT_ID));
        let Some(base) = base else { return Ok(Some(IdSet::Empty)) };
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
        Ok(match strategy::candidates(self.view, base, url.scope, false, &plan, 0)?.walk {
            Walk::Ids(ids) => Some(ids.and_not(&IdSet::One(ROOT_ID))),
            Walk::All => None,
        })
    }

    /// Returns the entries that the URLs of `group` select and that the client may read.
    pub(super) fn dynamic_members(&self, group: u64) -> Result<IdSet, DirectoryError> {
        let mut members = Union::default();
        let mut test = |id| -> Result<(), DirectoryError> {
            if self.groups.selects(group, id)? && self.asker.on_id(id)?.entry.has(Rights::READ) {
                members.add_id(id);
            }
            Ok(())
        };
        for (_, url) in self.groups.urls(group)? {
            if let Some(ids) = self.url_candidates(url)? {
                ids.iter_from(0).try_for_each(&mut test)?;
                continue;
            }
            let mut cursor = self.view.store.cursor(PARENT).keys_only();
            let mut found = cursor.seek(&tables::id_key(tables::FIRST_ENTRY_ID))?;
            while found {
                tables::parse_u64(cursor.key()).map_or(Ok(()), &mut test)?;
                found = cursor.next()?;
            }
            break;
        }
        Ok(members.finish())
    }
}
