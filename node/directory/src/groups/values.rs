//! Lets a filter test `memberOf`, nested membership and the members of dynamic groups.

use super::known::Depth;
use super::membership::{Groups, Member};
use crate::error::DirectoryError;
use crate::tree::records::Records;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::AttrId;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;

/// An entry together with its memberships.
pub(crate) struct WithGroups<'a, 'g, R> {
    groups: &'a Groups<'g, R>,
    member: &'a Member<'a>,
    /// Answers for all other attributes.
    inner: &'a dyn EntryValues,
    direct: OnceCell<BTreeSet<u64>>,
    nested: OnceCell<BTreeSet<u64>>,
    /// Most filters name one group, which is cheaper to test than all groups are to find.
    has_tested_one: Cell<bool>,
    failure: RefCell<Option<DirectoryError>>,
}

impl<'a, 'g, R: Records> WithGroups<'a, 'g, R> {
    /// Calls `evaluate` with the entry. Fails if the store did, which a filter cannot report.
    pub(crate) fn run<T>(
        groups: &'a Groups<'g, R>,
        member: &'a Member<'a>,
        inner: &'a dyn EntryValues,
        evaluate: impl FnOnce(&dyn EntryValues) -> T,
    ) -> Result<T, DirectoryError> {
        let (direct, nested, has_tested_one, failure) = Default::default();
        let entry = WithGroups { groups, member, inner, direct, nested, has_tested_one, failure };
        let outcome = evaluate(&entry);
        entry.failure.into_inner().map_or(Ok(outcome), Err)
    }

    fn or_default<T: Default>(&self, result: Result<T, DirectoryError>) -> T {
        result.map_err(|error| self.failure.replace(Some(error))).unwrap_or_default()
    }

    fn direct(&self) -> &BTreeSet<u64> {
        self.direct.get_or_init(|| self.or_default(self.groups.of(self.member)))
    }

    fn is_in(&self, group: u64) -> bool {
        match self.has_tested_one.replace(true) {
            false => self.or_default(self.groups.contains(group, self.member)),
            true => self.direct().contains(&group),
        }
    }

    fn is_nested_in(&self, group: u64) -> bool {
        if let Some(nested) = self.nested.get() {
            return nested.contains(&group);
        }
        let found = self.or_default(self.groups.nested(self.direct(), Some(group)));
        // Only a walk that has missed the group is complete.
        found.contains(&group) || self.nested.get_or_init(|| found).contains(&group)
    }

    /// Answers a test for the group `key` from its known members. That is not possible if access
    /// rules hide only some values of `memberOf`, because they need the group's DN.
    fn known_answer(&self, key: &[u8], depth: Depth) -> Option<bool> {
        let is_member = self.or_default(self.groups.is_known_member(key, depth, self.member))?;
        let member_of = self.groups.source.rules.member_of;
        (!self.inner.hides(member_of, None)).then(|| is_member && self.inner.is_readable(member_of, &[]))
    }

    /// Passes the DN of entry `id` to `visit`, as a value of `attribute`.
    fn visit_name(&self, attribute: AttrId, id: u64, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        let dn = self.or_default(self.groups.dn(id));
        !self.inner.hides(attribute, Some(dn.as_bytes())) && visit(attribute, dn.as_bytes())
    }

    fn is_member_of(&self, test: &AttributeTest) -> bool {
        test.named == Some(self.groups.source.rules.member_of) && test.options.is_empty()
    }

    /// Returns the entry `key` if this entry is a dynamic group that selects it.
    fn dynamic_member(&self, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
        let Some(group) = self.member.id else { return Ok(None) };
        if self.groups.urls(group)?.is_empty() {
            return Ok(None);
        }
        let Some(id) = self.groups.find(key)? else { return Ok(None) };
        Ok(self.groups.selects(group, id)?.then_some(id))
    }
}

impl<R: Records> EntryValues for WithGroups<'_, '_, R> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        if !self.is_member_of(test) {
            return self.inner.any_value(test, visit);
        }
        let member_of = self.groups.source.rules.member_of;
        self.direct().iter().any(|group| self.visit_name(member_of, *group, visit))
    }

    fn any_length(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, usize) -> bool) -> bool {
        match self.is_member_of(test) {
            true => self.any_value(test, &mut |id, value| visit(id, value.len())),
            false => self.inner.any_length(test, visit),
        }
    }

    fn any_equal(
        &self,
        test: &AttributeTest,
        rule: MatchingRule,
        key: &[u8],
        visit: &mut dyn FnMut(AttrId, &[u8]) -> bool,
    ) -> bool {
        let found = match (self.is_member_of(test), rule == MatchingRule::DistinguishedNameMatch) {
            (true, true) => match self.known_answer(key, Depth::Direct) {
                Some(answer) => return answer,
                None => self.or_default(self.groups.find(key)).filter(|group| self.is_in(*group)),
            },
            (true, false) => return self.any_value(test, visit),
            _ if self.inner.any_equal(test, rule, key, visit) => return true,
            (false, true) if test.named == Some(self.groups.source.rules.member) && test.options.is_empty() => {
                self.or_default(self.dynamic_member(key))
            }
            (false, _) => None,
        };
        found.zip(test.named).is_some_and(|(id, attribute)| self.visit_name(attribute, id, visit))
    }

    fn in_chain(&self, test: &AttributeTest, key: &[u8]) -> Option<bool> {
        let source = &self.groups.source;
        let other = || self.or_default(self.groups.find(key));
        if self.is_member_of(test) {
            let walk = || other().is_some_and(|group| self.is_in(group) || self.is_nested_in(group));
            return Some(self.known_answer(key, Depth::Nested).unwrap_or_else(walk));
        }
        // The chain may lead through hidden groups, so it tells as much as `memberOf` does.
        let other = other().filter(|member| self.or_default(self.groups.are_visible_for(*member)));
        source.rules.lists_members(test.named?).then(|| {
            other.zip(self.member.id).is_some_and(|(member, group)| {
                self.or_default(self.groups.closure(member).map(|groups| groups.contains(group)))
            })
        })
    }

    fn any_dn_value(&self, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.inner.any_dn_value(visit)
    }

    fn is_readable(&self, id: AttrId, options: &[String]) -> bool {
        self.inner.is_readable(id, options)
    }

    fn hides(&self, id: AttrId, value: Option<&[u8]>) -> bool {
        self.inner.hides(id, value)
    }
}
