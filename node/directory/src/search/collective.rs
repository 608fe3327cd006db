//! Collective attributes (RFC 3671): values that entries inherit from a subentry.

use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::state::collections::{Collection, Collections, Source};
use crate::state::view::ReadView;
use crate::tree::name::Name;
use crate::tree::stored;
use crate::tree::subtree_specification::SubtreeSpecification;
use crate::tree::tables::{self, ID2ENTRY, VALUES};
use crate::tree::well_known::EXCLUDE_ALL;
use bindery_model::dn::NormDn;
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Assertion, AttributeTest, ResolvedFilter, Tri};
use bindery_model::schema::AttrId;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

impl ReadView {
    /// Returns whether a subentry provides an attribute that `is_used`.
    pub(super) fn provides(&self, is_used: impl Fn(AttrId) -> bool) -> Result<bool, DirectoryError> {
        // The schema answers most requests, without a look at every subentry after each write.
        Ok(self.subentries()?.is_some()
            && self.config.inheritable.iter().copied().any(&is_used)
            && self.collections()?.provided.iter().copied().any(is_used))
    }

    /// Returns whether an inherited value may satisfy a filter item. Each subentry and each value
    /// costs one of the `looks`. When those have run out, any value may.
    pub(super) fn may_inherit_match(
        &self,
        (test, assertion): (&AttributeTest, &Assertion),
        looks: &Cell<u64>,
    ) -> Result<bool, DirectoryError> {
        let is_provided = self.provides(|id| test.has_id(id))?;
        if !is_provided || looks.get() == 0 {
            return Ok(is_provided);
        }
        let item = ResolvedFilter::Item { attribute: test.clone(), assertion: assertion.clone() };
        Ok(self.collections()?.all.iter().any(|own| {
            let mut left = looks.get().saturating_sub(1);
            let outcome = item.evaluate_within(self.schema(), &own.values, &mut left);
            looks.set(left);
            outcome != Some(Tri::False)
        }))
    }

    /// Returns the collective attribute subentries of this version.
    pub(super) fn collections(&self) -> Result<&Collections, DirectoryError> {
        if let Some(known) = self.specials.collections.get() {
            return Ok(known);
        }
        let ids = self.subentries()?.and_then(|subentries| subentries.ids.as_ref());
        let found = self.collections_among(ids.unwrap_or(&IdSet::Empty))?;
        Ok(self.specials.collections.get_or_init(|| found))
    }

    fn collections_among(&self, ids: &IdSet) -> Result<Arc<Collections>, DirectoryError> {
        let mut hash = Xxh3::new();
        for key in ids.iter_from(0).map(tables::id_key) {
            hash.update(&key);
            hash.update(&self.store.get(ID2ENTRY, &key, xxh3_128)?.unwrap_or_default().to_le_bytes());
        }
        let source = Source {
            records: hash.digest128(),
            values: self.store.tree_digest(VALUES),
            naming_generation: self.naming_generation,
            config: Arc::downgrade(&self.config),
        };
        self.caches.collections.get_or_make(source, || {
            let mut all = Vec::new();
            for id in ids.iter_from(0) {
                let entry = stored::load_whole(&self.store, id)?.entry;
                all.extend(self.collection(entry, self.dn_of(id)?.unwrap_or_default()));
            }
            Ok(Collections::new(all))
        })
    }

    fn collection(&self, mut entry: Entry, dn: String) -> Option<Collection> {
        let schema = &*self.config.schema;
        for class in ["subentry", "collectiveAttributeSubentry"] {
            let class = schema.object_class_id(class.as_bytes())?;
            let is_class =
                |name: &&Vec<u8>| schema.object_class_id(name).is_some_and(|own| schema.is_subclass(own, class));
            entry.plain_values(schema.object_class_attribute()?).iter().find(is_class)?;
        }
        let text = String::from_utf8_lossy(entry.values_of(schema.attribute_id(b"subtreeSpecification")?).next()?);
        let specification = SubtreeSpecification::parse(&text, &Name::parse(&dn, schema).ok()?.norm.parent()?, schema);
        entry.attributes.retain(|own| schema.attribute_by_id(own.description.id).is_some_and(|own| own.collective));
        entry.push(
            AttributeDescription::plain(schema.attribute_id(b"collectiveAttributeSubentries")?),
            dn.clone().into(),
        );
        Some(Collection { dn, specification, values: entry })
    }

    /// Returns the attributes that the entry `dn` inherits, as far as each `is_used`.
    pub(super) fn inherited(
        &self,
        dn: &str,
        entry: &StoredEntry<'_>,
        is_used: impl Fn(AttrId) -> bool,
    ) -> Result<Entry, DirectoryError> {
        let is_subentry = self.subentries()?.is_some_and(|subentries| entry.has(subentries.mark));
        Name::with(dn, self.schema(), |name| match name {
            Ok(name) if !is_subentry => self.inherited_by(&name.norm, entry, &is_used),
            _ => Ok(Entry::new()),
        })
    }

    fn inherited_by(
        &self,
        name: &NormDn,
        entry: &StoredEntry<'_>,
        is_used: &dyn Fn(AttrId) -> bool,
    ) -> Result<Entry, DirectoryError> {
        let (schema, mut inherited) = (&*self.config.schema, Entry::new());
        let exclusions: Vec<&[u8]> =
            schema.attribute_id(b"collectiveExclusions").into_iter().flat_map(|id| entry.values_of(id)).collect();
        let excludes_all = exclusions.iter().any(|own| EXCLUDE_ALL.iter().any(|all| own.eq_ignore_ascii_case(all)));
        for attribute in self.collections()?.selecting(name, entry, schema).flat_map(|own| &own.values.attributes) {
            let Some(kind) = schema.attribute_by_id(attribute.description.id).filter(|own| is_used(own.id)) else {
                continue;
            };
            let is_excluded = excludes_all || exclusions.iter().any(|own| schema.attribute_id(own) == Some(kind.id));
            if kind.collective && is_excluded || entry.has(kind.id) {
                continue;
            }
            let normal = |value: &Vec<u8>| {
                kind.equality.and_then(|rule| rule.normalize(value, schema).ok()).unwrap_or_else(|| value.clone())
            };
            let present: BTreeSet<_> =
                inherited.get(&attribute.description).iter().flat_map(|own| &own.values).map(normal).collect();
            for value in attribute.values.iter().filter(|value| present.is_empty() || !present.contains(&normal(value)))
            {
                inherited.push(attribute.description.clone(), value.clone());
            }
        }
        Ok(inherited)
    }
}
