//! Evaluates a filter on one candidate entry, and looks up the entry's DN on demand.

use crate::access::{Asker, Granted, Rights, Subject, Table};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::groups::{Groups, Member, WithGroups};
use crate::state::view::ReadView;
use crate::tree::dit::USUAL_DN_BYTES;
use crate::tree::full_entry::FullEntry;
use crate::tree::name::Rdns;
use crate::tree::name_cache::{Ancestry, LocalAncestry};
use crate::tree::records::{Published, Records};
use crate::tree::scope::Scope;
use crate::tree::tables::ROOT_ID;
use crate::tree::virtuals::{Virtual, Virtuals};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::Entry;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{AttributeTest, EntryValues, ResolvedFilter, Tri};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};
use std::cell::OnceCell;

/// The parent of a candidate, looked up when it is needed.
pub(crate) struct Parent<'a> {
    view: &'a ReadView,
    pub(crate) id: u64,
    ancestry: OnceCell<Option<LocalAncestry>>,
}

impl<'a> Parent<'a> {
    pub(crate) fn new(view: &'a ReadView, child: &StoredEntry<'_>) -> Parent<'a> {
        Parent::with_id(view, child.parent())
    }

    pub(crate) fn with_id(view: &'a ReadView, id: u64) -> Parent<'a> {
        Parent { view, id, ancestry: OnceCell::new() }
    }

    /// Returns the parent's ancestry, or `None` if the parent is the root or is missing.
    pub(crate) fn ancestry(&self) -> Result<Option<&Ancestry>, DirectoryError> {
        if self.id == ROOT_ID {
            return Ok(None);
        }
        if self.ancestry.get().is_none() {
            let ancestry = self.view.ancestry(self.id)?;
            let _ = self.ancestry.set(ancestry);
        }
        Ok(self.ancestry.get().and_then(|ancestry| ancestry.as_deref()).map(|ancestry| &**ancestry))
    }

    /// Returns the parent's normalised DN, or `None` for the root.
    pub(crate) fn norm(&self) -> Result<Option<&NormDn>, DirectoryError> {
        Ok(self.ancestry()?.and_then(|ancestry| ancestry.norm(self.view.schema())))
    }

    /// Returns the client's rights on a child. `rdns` is scratch space.
    #[inline]
    pub(crate) fn rights_on_child<'r>(
        &self,
        asker: &Asker<'r, Published>,
        (id, entry): (u64, &StoredEntry<'_>),
        rdns: &mut Rdns,
    ) -> Result<Granted<'r>, DirectoryError> {
        let (schema, dn) = (self.view.schema(), || self.dn_of_child(entry.rdn()));
        let values = FullEntry::new(&self.view.store, schema, id, entry);
        let subject = Subject { id: Some(id), dn: &dn, values: &values };
        let rights = asker.on_child(&subject, || self.norm(), || rdns.normalize(entry.rdn(), schema))?;
        values.failure().map_or(Ok(rights), Err)
    }

    /// Returns whether the child `id` lies in `scope` of `base`.
    pub(crate) fn has_in_scope(&self, id: u64, base: u64, scope: Scope) -> Result<bool, DirectoryError> {
        Ok(match scope {
            Scope::Base => id == base,
            Scope::OneLevel => self.id == base,
            Scope::Subtree => id == base || self.is_within(base)?,
            Scope::Subordinates => id != base && self.is_within(base)?,
        })
    }

    fn is_within(&self, ancestor: u64) -> Result<bool, DirectoryError> {
        Ok(ancestor == ROOT_ID
            || self.id == ancestor
            || self.ancestry()?.is_some_and(|ancestry| ancestry.is_within(ancestor)))
    }

    /// Returns the DN of the child named `rdn`.
    pub(crate) fn dn_of_child(&self, rdn: &str) -> Result<String, DirectoryError> {
        let mut dn = String::with_capacity(USUAL_DN_BYTES);
        self.write_dn(rdn, &mut dn)?;
        Ok(dn)
    }

    pub(crate) fn write_dn(&self, rdn: &str, out: &mut String) -> Result<(), DirectoryError> {
        out.clear();
        out.push_str(rdn);
        if self.id == ROOT_ID {
            return Ok(());
        }
        let ancestry = self
            .ancestry()?
            .ok_or_else(|| DirectoryError::inconsistent(format!("entry {} is a parent and missing", self.id)))?;
        out.push(',');
        out.push_str(&ancestry.dn);
        Ok(())
    }
}

/// Calls `visit` with each attribute value in `dn` until it returns true.
pub(crate) fn any_value_of_name(dn: &str, schema: &Schema, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
    // This cannot normally fail, because the DN was parsed before it was stored.
    let Ok(dn) = Dn::parse(dn) else { return false };
    dn.rdns()
        .iter()
        .flat_map(|rdn| rdn.avas())
        .any(|ava| schema.attribute_id(ava.attribute().as_bytes()).is_some_and(|id| visit(id, ava.value())))
}

/// An entry as a filter sees it, restricted to the attributes that the requester may search.
pub(crate) struct Candidate<'a, R, N> {
    pub(crate) rights: &'a Table,
    pub(crate) virtuals: &'a Virtuals,
    pub(crate) whole: FullEntry<'a, R>,
    /// Its collective attributes.
    pub(crate) inherited: Option<Entry>,
    /// Computes the entry's DN. Called only for filter items that need it.
    pub(crate) dn: N,
}

/// The number of values that a filter may examine in one entry where the thread cannot yield,
/// about 10 ms of work. Applies to synthesised entries and to assertions, which may run in apply.
pub(crate) const LOOKS_AT_ONCE: u64 = 200_000;
/// The corresponding limit for a search, which can yield after a slow entry. It is higher because
/// groups can have millions of members.
pub(crate) const LOOKS_MAX: u64 = 4_000_000;

/// Returns the refusal for a filter that exceeds its budget of values.
pub(crate) fn too_costly() -> OpError {
    OpError::new(OpErrorKind::AdminLimitExceeded, "the filter has too many items for an entry with so many values")
}

impl<R: Records, N: Fn() -> Result<String, DirectoryError>> Candidate<'_, R, N> {
    /// Evaluates `filter` and subtracts the values examined from the budget `looks`. Returns
    /// `None` if the budget runs out.
    pub(crate) fn evaluate(
        self,
        filter: &ResolvedFilter,
        groups: Option<&Groups<'_, R>>,
        looks: &mut u64,
    ) -> Result<Option<Tri>, DirectoryError> {
        let schema = self.whole.schema;
        self.evaluate_with(groups, |values| filter.evaluate_within(schema, values, looks))
    }

    /// Calls `evaluate` with all values that a filter may see.
    pub(crate) fn evaluate_with(
        self,
        groups: Option<&Groups<'_, R>>,
        evaluate: impl FnOnce(&dyn EntryValues) -> Option<Tri>,
    ) -> Result<Option<Tri>, DirectoryError> {
        let member = Member { id: Some(self.whole.id), dn: &self.dn, values: &self.whole };
        let outcome = match groups {
            Some(groups) => WithGroups::run(groups, &member, &self, evaluate)?,
            None => evaluate(&self),
        };
        self.whole.failure().map_or(Ok(outcome), Err)
    }

    /// Returns whether the rights on a tested attribute can depend on its options or values.
    fn is_detailed(&self, test: &AttributeTest) -> bool {
        test.ids.iter().any(|id| self.rights.is_detailed(*id))
    }

    fn may_search(&self, id: AttrId, options: &[String], value: &[u8]) -> bool {
        self.rights.on_value(id, options, value, self.whole.schema).has(Rights::SEARCH)
    }

    fn any_virtual(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        let computed = self.virtuals.tested(test).and_then(|(id, kind)| Some((id, self.virtual_value(kind)?)));
        computed.is_some_and(|(id, value)| self.may_search(id, &[], &value) && visit(id, &value))
            || self.inherited.as_ref().is_some_and(|inherited| inherited.any_value(test, visit))
    }

    fn virtual_value(&self, kind: Virtual) -> Option<Vec<u8>> {
        let value = (self.dn)().and_then(|dn| kind.value(self.whole.records, self.whole.id, &dn));
        self.whole.kept(value)
    }
}

impl<R: Records, N: Fn() -> Result<String, DirectoryError>> EntryValues for Candidate<'_, R, N> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        let found = match self.is_detailed(test) {
            true => self.whole.any_visible(test, |own, value| self.may_search(own.id, &own.options, value), visit),
            false => self.whole.any_value(test, visit),
        };
        found || self.any_virtual(test, visit)
    }

    fn any_length(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, usize) -> bool) -> bool {
        if self.is_detailed(test) {
            return self.any_value(test, &mut |id, value| visit(id, value.len()));
        }
        self.whole.any_length(test, visit) || self.any_virtual(test, &mut |id, value| visit(id, value.len()))
    }

    fn any_equal(
        &self,
        test: &AttributeTest,
        rule: MatchingRule,
        key: &[u8],
        visit: &mut dyn FnMut(AttrId, &[u8]) -> bool,
    ) -> bool {
        // A lookup in a large group must not turn into a scan because of a rule about writes.
        if self.is_detailed(test) && !self.rights.may_search_values(&test.ids) {
            return self.any_value(test, visit);
        }
        self.whole.any_equal(test, rule, key, visit) || self.any_virtual(test, visit)
    }

    fn any_dn_value(&self, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        let Some(dn) = self.whole.kept((self.dn)()) else { return false };
        any_value_of_name(&dn, self.whole.schema, &mut |id, value| !self.hides(id, Some(value)) && visit(id, value))
    }

    fn is_readable(&self, id: AttrId, options: &[String]) -> bool {
        self.rights.bounds(id, options).ever.has(Rights::SEARCH)
    }

    fn hides(&self, id: AttrId, value: Option<&[u8]>) -> bool {
        let bounds = self.rights.bounds(id, &[]);
        bounds.ever.has(Rights::SEARCH)
            && !bounds.always.has(Rights::SEARCH)
            && value.is_none_or(|value| !self.may_search(id, &[], value))
    }
}
