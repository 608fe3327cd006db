//! Which attributes a search returns (RFC 4511 4.5.1.8; RFC 3673 `+`; RFC 4529 `@class`).

use crate::tree::well_known::EXTENSIBLE_OBJECT;
use bindery_model::entry::{AttributeDescription, covers_options};
use bindery_model::filter::{Assertion, AttributeTest, EntryValues, Filter, ResolvedFilter, Tri};
use bindery_model::schema::{AttrId, AttributeType, ObjectClass, Schema};
use std::sync::Arc;

/// The requested attributes, resolved against a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// All user attributes.
    user: bool,
    /// All operational attributes.
    operational: bool,
    /// The named attributes and their subtypes, sorted by id. Omits those that the flags cover.
    named: Vec<Named>,
    /// If set, only the values that match are selected (RFC 3876).
    matched: Option<ResolvedFilter>,
}

/// The subtypes of one requested attribute share its options, of which a request may have many.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Named {
    id: AttrId,
    options: Option<Arc<[String]>>,
}

/// One value, presented as an entry.
struct Single<'a>(&'a AttributeDescription, &'a [u8]);

impl EntryValues for Single<'_> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        let Single(AttributeDescription { id, options }, value) = self;
        test.has_id(*id) && test.has_options(options.iter().map(String::as_str)) && visit(*id, value)
    }
}

impl Selection {
    /// Selects all user attributes, as an empty attribute list does.
    pub fn all_user() -> Selection {
        Selection { user: true, ..Selection::default() }
    }

    /// Parses the attribute list of a request. Unknown names and `1.1` select nothing, and do not
    /// affect the other names.
    pub fn parse<'a>(names: impl IntoIterator<Item = &'a [u8]>, schema: &Schema) -> Selection {
        Selection::default().reparse(names, schema)
    }

    /// Works like [`Selection::parse`], and reuses this selection's buffer.
    #[must_use]
    pub(super) fn reparse<'a>(mut self, names: impl IntoIterator<Item = &'a [u8]>, schema: &Schema) -> Selection {
        self.named.clear();
        let mut selection = Selection { named: self.named, ..Selection::default() };
        let mut empty = true;
        for name in names {
            empty = false;
            match name {
                b"*" => selection.user = true,
                b"+" => selection.operational = true,
                b"1.1" => {}
                [b'@', class @ ..] => {
                    if let Some(class) = schema.object_class(class) {
                        selection.add_class(class, schema);
                    }
                }
                name => {
                    if let Ok(description) = AttributeDescription::parse(name, schema) {
                        selection.add(description, schema);
                    }
                }
            }
        }
        selection.user |= empty;
        // Operational attributes stay listed, because `+` does not always select computed ones.
        let user = selection.user;
        selection.named.retain(|named| !user || is_operational(named.id, schema));
        selection.named.sort_unstable();
        selection.named.dedup();
        selection
    }

    /// Narrows the selection to the values that match `filter`, if there is one.
    #[must_use]
    pub(crate) fn matching(self, filter: Option<&Filter>, schema: &Schema) -> Selection {
        Selection { matched: filter.map(|filter| filter.resolve_request(schema)), ..self }
    }

    /// Returns whether [`Self::selects_value`] can be false.
    pub(crate) fn tests_values(&self) -> bool {
        self.matched.is_some()
    }

    /// Returns whether a value of a selected attribute is selected too.
    pub(crate) fn selects_value(&self, attribute: &AttributeDescription, value: &[u8], schema: &Schema) -> bool {
        self.matched.as_ref().is_none_or(|filter| filter.evaluate(schema, &Single(attribute, value)) == Tri::True)
    }

    /// Returns the normal forms of all values of this type that can be selected, if the request
    /// names each of them.
    pub(super) fn named_values(&self, kind: &AttributeType) -> Option<Vec<&[u8]>> {
        let items = match self.matched.as_ref()? {
            ResolvedFilter::Or(items) => items,
            only => std::slice::from_ref(only),
        };
        let mut normals = Vec::new();
        for item in items {
            match item {
                ResolvedFilter::Undefined => {}
                ResolvedFilter::Item { attribute, .. } if !attribute.has_id(kind.id) => {}
                ResolvedFilter::Item { assertion: Assertion::Equality { rule, key }, .. }
                    if kind.equality == Some(*rule) =>
                {
                    normals.push(key.as_slice());
                }
                _ => return None,
            }
        }
        Some(normals)
    }

    fn add(&mut self, description: AttributeDescription, schema: &Schema) {
        let options = (!description.options.is_empty()).then(|| Arc::from(description.options));
        for id in schema.subtypes(description.id) {
            self.named.push(Named { id: *id, options: options.clone() });
        }
    }

    /// Selects every attribute that `class` or its superclasses require or allow.
    fn add_class(&mut self, class: &ObjectClass, schema: &Schema) {
        // extensibleObject allows every user attribute (RFC 4512 4.3).
        self.user |= class.oid == EXTENSIBLE_OBJECT;
        let ancestors = class.ancestors.iter().filter_map(|id| schema.object_class_by_id(*id));
        for class in std::iter::once(class).chain(ancestors) {
            for id in class.must.iter().chain(&class.may) {
                self.add(AttributeDescription::plain(*id), schema);
            }
        }
    }

    /// Returns whether the selection is small enough to be kept for [`Self::reparse`].
    pub(super) fn is_small(&self) -> bool {
        self.named.capacity() <= 256 && self.matched.is_none() && self.named.iter().all(|own| own.options.is_none())
    }

    /// Returns whether nothing is selected.
    pub fn is_none(&self) -> bool {
        !self.user && !self.operational && self.named.is_empty()
    }

    /// Returns whether all user attributes are selected.
    pub fn all_user_attributes(&self) -> bool {
        self.user
    }

    /// Returns whether all operational attributes are selected.
    pub fn all_operational_attributes(&self) -> bool {
        self.operational
    }

    /// Returns whether any attribute is selected by name alone.
    pub fn has_named(&self) -> bool {
        !self.named.is_empty()
    }

    /// Returns whether attribute `id` is selected by name. `has_options` must report whether the
    /// attribute has all the given options.
    pub fn names(&self, id: AttrId, has_options: impl Fn(&[String]) -> bool) -> bool {
        let start = self.named.partition_point(|named| named.id < id);
        self.named[start..]
            .iter()
            .take_while(|named| named.id == id)
            .any(|named| has_options(named.options.as_deref().unwrap_or_default()))
    }

    /// Returns whether the attribute is selected, by name or by a wildcard.
    pub(crate) fn selects(&self, attribute: &AttributeDescription, schema: &Schema) -> bool {
        self.has_wildcard_for(attribute.id, schema)
            || self.names(attribute.id, |options| covers_options(options, attribute.options.iter().map(String::as_str)))
    }

    /// Returns whether [`Self::selects`] holds for this type with any options.
    pub(super) fn may_select(&self, id: AttrId, schema: &Schema) -> bool {
        self.has_wildcard_for(id, schema) || self.names(id, |_| true)
    }

    fn has_wildcard_for(&self, id: AttrId, schema: &Schema) -> bool {
        if is_operational(id, schema) { self.operational } else { self.user }
    }
}

fn is_operational(id: AttrId, schema: &Schema) -> bool {
    schema.attribute_by_id(id).is_some_and(|attribute| attribute.is_operational())
}
