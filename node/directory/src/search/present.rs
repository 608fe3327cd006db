//! Presents entries to a client: their stored attributes together with the computed ones.

use super::candidate::{Candidate, LOOKS_MAX};
use super::emit::Picker;
use super::group_plan::GroupPlanner;
use super::order::Order;
use super::request::{Matcher, SearchRequest};
use super::selection::Selection;
use crate::access::{Asker, Rights, Table};
use crate::error::DirectoryError;
use crate::groups::{Groups, Member};
use crate::index::idset::IdSet;
use crate::password_policy::DISABLED;
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::full_entry::FullEntry;
use crate::tree::memo::Memo;
use crate::tree::records::Published;
use crate::tree::stored;
use crate::tree::tables::ROOT_ID;
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{EntryValues, ResolvedFilter, Tri, WideFilter};
use bindery_model::schema::AttrId;
use std::sync::OnceLock;

/// An entry with more stored bytes counts as large, whatever its values are.
const ENTRY_LARGE_BYTES: u64 = 64 << 10;
/// An estimate for one member of a dynamic group: its DN and the list that holds it.
const MEMBER_BYTES: u64 = 128;
/// If a filter names more groups, listing those of an entry is cheaper than looking each one up.
const GROUPS_TESTED_MAX: usize = 32;

/// An entry and the client's rights on it.
pub(super) struct Shown<'a> {
    pub(super) id: u64,
    pub(super) entry: &'a StoredEntry<'a>,
    pub(super) stored_bytes: u64,
    pub(super) rights: &'a Table,
    /// The entry comes from the history.
    pub(super) is_deleted: bool,
}

/// Evaluates the filter of one request and encodes the attributes that it selects.
pub(super) struct Presenter<'a> {
    view: &'a ReadView,
    pub(super) asker: &'a Asker<'a, Published>,
    request: &'a SearchRequest<'a>,
    pub(super) filter: &'a ResolvedFilter,
    wide: &'a OnceLock<Option<WideFilter>>,
    pub(super) selection: Selection,
    groups: Option<Groups<'a, Published>>,
    group_dns: Memo<(), Vec<u8>>,
    pub(super) tests_groups: bool,
    tests_inherited: bool,
    selects_inherited: bool,
}

impl<'a> Presenter<'a> {
    pub(super) fn new(
        view: &'a ReadView,
        asker: &'a Asker<'a, Published>,
        request: &'a SearchRequest<'a>,
        matcher: &'a Matcher,
        selection: Selection,
    ) -> Result<Presenter<'a>, DirectoryError> {
        let Matcher { filter, wide } = matcher;
        let tests_groups =
            view.config.groups.as_ref().is_some_and(|rules| {
                rules.are_tested_by(filter) || !request.for_replica && filter.mentions(rules.member)
            });
        let tests_inherited = !request.for_replica && view.provides(|id| filter.mentions(id))?;
        let selects_inherited = !request.for_replica && view.provides(|id| selection.may_select(id, view.schema()))?;
        Ok(Presenter {
            view,
            asker,
            request,
            filter,
            wide,
            selection,
            groups: view.groups_for(asker, request.memo),
            group_dns: Memo::default(),
            tests_groups,
            tests_inherited,
            selects_inherited,
        })
    }

    /// See [`Groups::use_known_members`].
    pub(super) fn use_known_members(&mut self) {
        if self.tests_groups
            && let Some(groups) = &mut self.groups
        {
            groups.use_known_members(self.view);
        }
    }

    /// Returns whether the answer has `entryDN`, which changes when an ancestor moves.
    pub(super) fn shows_entry_dn(&self) -> bool {
        self.view.schema().attribute_id(b"entryDN").is_some_and(|id| self.wants_operational(id))
    }

    /// Returns whether a change of a group can change the result for its members.
    pub(super) fn depends_on_groups(&self) -> bool {
        self.tests_groups
            || self.groups.as_ref().is_some_and(|groups| self.wants_operational(groups.source.rules.member_of))
    }

    /// Returns `None` if the filter needs more than `looks` values.
    pub(super) fn evaluate(
        &self,
        shown: &Shown<'_>,
        dn: impl Fn() -> Result<String, DirectoryError>,
        looks: &mut u64,
    ) -> Result<Option<Tri>, DirectoryError> {
        let candidate = self.candidate(shown, dn, self.tests_inherited)?;
        let groups = self.groups.as_ref().filter(|_| self.tests_groups && !shown.is_deleted);
        let wide = self.wide.get_or_init(|| match &self.view.config.groups {
            Some(rules) if self.items_on(rules.member_of) > GROUPS_TESTED_MAX => {
                WideFilter::new(self.filter, &[rules.member])
            }
            Some(rules) => WideFilter::new(self.filter, &[rules.member, rules.member_of]),
            None => WideFilter::new(self.filter, &[]),
        });
        match wide {
            Some(wide) => {
                // Items on absent attributes examine no values, but take time all the same.
                *looks = looks.saturating_sub(wide.steps());
                candidate.evaluate_with(groups, |values| wide.evaluate_within(self.view.schema(), values, looks))
            }
            None => candidate.evaluate(self.filter, groups, looks),
        }
    }

    fn items_on(&self, attribute: AttrId) -> usize {
        let mut items = 0;
        self.filter.for_each_item(&mut |test, _| items += usize::from(test.named == Some(attribute)));
        items
    }

    fn candidate<'s, N: Fn() -> Result<String, DirectoryError>>(
        &'s self,
        shown: &Shown<'s>,
        dn: N,
        inherits: bool,
    ) -> Result<Candidate<'s, Published, N>, DirectoryError> {
        let mut inherited = inherits.then(|| self.view.inherited(&dn()?, shown.entry, |_| true)).transpose()?;
        if let Some(inherited) = &mut inherited {
            shown.rights.restrict(inherited, Rights::SEARCH, self.view.schema());
        }
        Ok(Candidate {
            rights: shown.rights,
            virtuals: &self.view.config.virtuals,
            whole: self.values(shown),
            inherited,
            dn,
        })
    }

    /// Writes the entry's position in `order` to `key`. Adds the values examined to `looks`.
    pub(super) fn sort_key(
        &self,
        shown: &Shown<'_>,
        dn: impl Fn() -> Result<String, DirectoryError>,
        (order, key): (&Order, &mut Vec<u8>),
        looks: &mut u64,
    ) -> Result<(), DirectoryError> {
        let write = |values: &dyn EntryValues| {
            *looks += order.write_key(shown.id, values, shown.rights, self.view.schema(), key);
            None
        };
        let inherits = !self.request.for_replica && self.view.provides(|id| order.mentions(id))?;
        self.candidate(shown, dn, inherits)?.evaluate_with(None, write).map(drop)
    }

    /// Returns whether some membership would make the filter true.
    pub(super) fn may_match(&self, shown: &Shown<'_>, dn: &str) -> Result<bool, DirectoryError> {
        let Some(groups) = &self.groups else { return Ok(false) };
        let (filter, dn) = (groups.source.rules.assume(self.filter, true), || Ok(dn.to_owned()));
        Ok(self.candidate(shown, dn, false)?.evaluate(&filter, None, &mut { LOOKS_MAX })? == Some(Tri::True))
    }

    /// Encodes the entry into `picker`. If it is larger than the request allows, returns its size
    /// instead. Adds the members of a dynamic group to `looks`.
    pub(super) fn encode(
        &self,
        shown: &Shown<'_>,
        dn: &str,
        picker: &mut Picker,
        looks: &mut u64,
    ) -> Result<Option<u64>, DirectoryError> {
        let (&Shown { id, entry, rights, .. }, types_only) = (shown, self.request.types_only);
        let dynamic = self.dynamic_members(shown, looks)?;
        let mut bytes = Picker::large_bytes(entry, &self.selection, types_only) + dynamic.len() * MEMBER_BYTES;
        if shown.stored_bytes > ENTRY_LARGE_BYTES && !types_only && !self.selection.is_none() {
            bytes += shown.stored_bytes;
        }
        if bytes > self.request.large_bytes {
            return Ok(Some(bytes));
        }
        picker.begin();
        let is_selected = |id| self.selection.may_select(id, self.view.schema());
        let mut computed =
            if self.selects_inherited { self.view.inherited(dn, entry, is_selected)? } else { Entry::new() };
        if let Some(groups) = &self.groups {
            // The first release could load memberOf values, which are stale.
            picker.skip(groups.source.rules.member_of);
            if !dynamic.is_empty() {
                picker.skip(groups.source.rules.member);
                self.add_members(groups, id, &dynamic, &mut computed)?;
            }
        }
        // slapd lacks this attribute, and its replication would stop at the first locked account.
        if self.request.for_replica
            && let Some(disabled) =
                self.view.schema().attribute_id(DISABLED.as_bytes()).filter(|id| !self.is_named(*id))
        {
            picker.skip(disabled);
        }
        picker.pick(entry, id, &self.selection, rights, self.view, types_only)?;
        if self.selection.all_operational_attributes() || self.selection.has_named() {
            self.add_operational(shown, dn, &mut computed)?;
        }
        let schema = &*self.view.config.schema;
        rights.restrict(&mut computed, Rights::READ, schema);
        for attribute in computed.attributes.iter_mut().filter(|own| self.selection.selects(&own.description, schema)) {
            // As for stored attributes, the matched values control does not hide types.
            attribute
                .values
                .retain(|value| types_only || self.selection.selects_value(&attribute.description, value, schema));
            if let Some(name) = attribute.description.to_text(schema).filter(|_| !attribute.values.is_empty()) {
                let known = schema.attribute_by_id(attribute.description.id);
                for value in &mut attribute.values {
                    if let Some(spelled) = known.and_then(|known| self.view.respelled(known, value)) {
                        *value = spelled;
                    }
                }
                picker.make(
                    &name,
                    &attribute.values.iter().filter(|_| !types_only).map(Vec::as_slice).collect::<Vec<_>>(),
                );
            }
        }
        Ok(None)
    }

    fn values<'s>(&'s self, shown: &Shown<'s>) -> FullEntry<'s, Published> {
        FullEntry::new(&self.view.store, &self.view.config.schema, shown.id, shown.entry)
    }

    /// Returns the DN of the entry `id`. That of its parent comes from the cache of names.
    fn dn_value(&self, id: u64) -> Result<Vec<u8>, DirectoryError> {
        let mut dn = String::with_capacity(dit::USUAL_DN_BYTES);
        if let Some(parent) = dit::append_rdn(&self.view.store, id, &mut dn)?
            && let Some(above) = self.view.ancestry(parent)?
        {
            dn.extend([",", &above.dn]);
        }
        Ok(dn.into())
    }

    fn is_named(&self, id: AttrId) -> bool {
        self.selection.names(id, <[String]>::is_empty)
    }

    fn wants_operational(&self, id: AttrId) -> bool {
        self.selection.all_operational_attributes() && !self.request.for_replica || self.is_named(id)
    }

    fn dynamic_members(&self, shown: &Shown<'_>, looks: &mut u64) -> Result<IdSet, DirectoryError> {
        let Some(groups) = self.groups.as_ref().filter(|_| !self.request.for_replica) else { return Ok(IdSet::Empty) };
        let member = groups.source.rules.member;
        if !(self.selection.all_user_attributes() || self.is_named(member))
            || shown.is_deleted
            || !groups.is_dynamic(shown.id)?
            || !shown.rights.bounds(member, &[]).ever.has(Rights::READ)
        {
            return Ok(IdSet::Empty);
        }
        // This can take as long as a whole search, so the caller should yield afterwards.
        *looks += LOOKS_MAX;
        GroupPlanner { view: self.view, asker: self.asker, groups }.dynamic_members(shown.id)
    }

    /// Merges the dynamic members of `group` with any that it lists.
    fn add_members(
        &self,
        groups: &Groups<'_, Published>,
        group: u64,
        dynamic: &IdSet,
        computed: &mut Entry,
    ) -> Result<(), DirectoryError> {
        let member = groups.source.rules.member;
        let mut listed = stored::load_whole(&self.view.store, group)?.entry;
        listed.attributes.retain(|own| own.description.id == member);
        let mut present = std::collections::BTreeSet::new();
        for dn in listed.plain_values(member) {
            present.extend(groups.find_dn(dn)?);
        }
        for id in dynamic.iter_from(0).filter(|id| !present.contains(id)) {
            listed.push(AttributeDescription::plain(member), self.dn_value(id)?);
        }
        computed.attributes.append(&mut listed.attributes);
        Ok(())
    }

    fn add_operational(&self, shown: &Shown<'_>, dn: &str, computed: &mut Entry) -> Result<(), DirectoryError> {
        let view = self.view;
        let mut push = |id, value| computed.push(AttributeDescription::plain(id), value);
        for (kind, id) in view.config.virtuals.all().filter(|(_, id)| self.wants_operational(*id)) {
            push(id, kind.value(&view.store, shown.id, dn)?);
        }
        if let Some(groups) = self
            .groups
            .as_ref()
            .filter(|groups| !shown.is_deleted && self.wants_operational(groups.source.rules.member_of))
        {
            let values = self.values(shown);
            for group in groups.of(&Member { id: Some(shown.id), dn: &|| Ok(dn.to_owned()), values: &values })? {
                push(groups.source.rules.member_of, self.group_dns.get_or_find(group, (), || self.dn_value(group))?);
            }
            values.failure().map_or(Ok(()), Err)?;
        }
        // Monitoring compares this value with that of a slapd replica.
        if shown.entry.parent() == ROOT_ID
            && let Some(history) = &view.history
            && let Some(id) = view.schema().attribute_id(b"contextCSN").filter(|id| self.is_named(*id))
        {
            push(id, history.head.mark.to_csn().into());
        }
        Ok(())
    }
}
