//! Describes a record of the history to the access rules, which tell whether it affects a client.

use crate::access::Touched;
use crate::error::DirectoryError;
use crate::history::{Cause, Difference, RecordKind};
use crate::state::change_cache::ParsedChange;
use crate::state::view::ReadView;
use crate::tree::full_entry;
use bindery_model::dn::NormDn;
use bindery_model::entry::AttributeDescription;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::AttrId;

/// Each changed link of a chain costs a read. With more, the chain counts as changed.
const LINKS_MAX: usize = 64;

/// One change, as it matters to one client.
pub(super) struct ClientChange<'a> {
    pub(super) change: &'a ParsedChange,
    pub(super) client: Option<&'a NormDn>,
    pub(super) view: &'a ReadView,
}

impl ClientChange<'_> {
    /// Returns whether the client's entry has got another DN.
    pub(super) fn renames_client(&self) -> bool {
        self.change.record.kind() == RecordKind::Rename && self.concerns_client()
    }

    /// Returns the changed values of `attribute`. A rename moves all values to another DN.
    fn differences(&self, attribute: AttrId) -> impl Iterator<Item = &Difference> {
        let (record, types) = (&self.change.record, self.view.schema().subtypes(attribute));
        record.differences.iter().chain(&record.content).filter(move |own| {
            AttributeDescription::parse(own.attribute.as_bytes(), self.view.schema())
                .is_ok_and(|own| types.contains(&own.id))
        })
    }

    /// No record lists computed attributes, or the entries that a move carries along.
    fn hides_changes_of(&self, attribute: AttrId) -> bool {
        self.change.record.has_children
            || self.view.schema().attribute_by_id(attribute).is_some_and(|own| own.no_user_modification)
    }

    /// Returns whether the entry `name` exists and has values of `attribute`.
    fn has(&self, name: &NormDn, attribute: AttrId) -> Result<bool, DirectoryError> {
        let (Some(id), schema) = (self.view.id_of(name)?, self.view.schema()) else { return Ok(false) };
        let test = AttributeTest::of(attribute, schema);
        full_entry::read(&self.view.store, schema, id, |values| Ok(values.any_value(&test, &mut |_, _| true)))
    }

    fn any_value(&self, attribute: Option<AttrId>, is_wanted: impl Fn(&[u8]) -> bool) -> bool {
        let mut differences = attribute.into_iter().flat_map(|attribute| self.differences(attribute));
        differences.any(|own| own.too_large || own.removed.iter().chain(&own.added).any(|value| is_wanted(value)))
    }
}

impl Touched for ClientChange<'_> {
    fn concerns(&self, name: &NormDn) -> bool {
        let mut names = self.change.names.iter().flatten();
        names.any(|own| own == name || self.change.record.has_children && name.is_under(own))
    }

    fn concerns_client(&self) -> bool {
        self.change.record.cause() != Cause::Login && self.client.is_some_and(|client| self.concerns(client))
    }

    fn changes(&self, attribute: AttrId) -> bool {
        self.hides_changes_of(attribute) || self.differences(attribute).next().is_some()
    }

    fn changes_chain(&self, attribute: AttrId) -> bool {
        let links: usize = self.differences(attribute).map(|own| own.removed.len() + own.added.len()).sum();
        // If an entry has lost the attribute since, the record of that change counts instead.
        let may_lead_on = |value: &[u8]| {
            NormDn::parse(value, self.view.schema())
                .is_some_and(|name| Some(&name) == self.client || self.has(&name, attribute).unwrap_or(true))
        };
        self.hides_changes_of(attribute) || links > LINKS_MAX || self.any_value(Some(attribute), may_lead_on)
    }

    fn changes_membership(&self, class: &str, attribute: &str) -> bool {
        let (record, schema) = (&self.change.record, self.view.schema());
        let is_client = |value: &[u8]| {
            let (dn, _) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
            NormDn::parse(dn, schema).is_some_and(|member| Some(&member) == self.client)
        };
        let is_class = |value: &[u8]| {
            let classes = schema.expand_object_classes([value]);
            schema.object_class(class).is_some_and(|class| classes.into_iter().any(|own| own == class.id))
        };
        record.has_children
            || self.any_value(schema.attribute_id(attribute.as_bytes()), is_client)
            || record.kind() == RecordKind::Modify && self.any_value(schema.object_class_attribute(), is_class)
    }
}
