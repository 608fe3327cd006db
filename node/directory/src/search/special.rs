//! Finds the referrals, aliases and subentries of a version.

use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::index::posting;
use crate::index::record::{Kind, inline_key};
use crate::index::types::IndexTypes;
use crate::state::special::{Once, Special};
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::tables::ROOT_ID;
use bindery_model::entry_codec::StoredEntry;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use xxhash_rust::xxh3::Xxh3;

impl ReadView {
    /// Returns the referral objects (RFC 3296), or `None` if there are certainly none.
    pub(crate) fn referrals(&self) -> Result<Option<&Special>, DirectoryError> {
        self.special(&self.specials.referrals, "referral", "ref")
    }

    /// Returns the aliases (RFC 4512 2.6), or `None` if there are certainly none.
    pub(crate) fn aliases(&self) -> Result<Option<&Special>, DirectoryError> {
        self.special(&self.specials.aliases, "alias", "aliasedObjectName")
    }

    /// Returns false if there is certainly neither a referral object nor an alias.
    pub fn may_redirect(&self) -> Result<bool, DirectoryError> {
        Ok(self.referrals()?.is_some() || self.aliases()?.is_some())
    }

    /// Returns the subentries (RFC 3672), or `None` if there are certainly none.
    pub(crate) fn subentries(&self) -> Result<Option<&Special>, DirectoryError> {
        self.special(&self.specials.subentries, "subentry", "subtreeSpecification")
    }

    fn special<'a>(&self, once: &'a Once, class: &str, mark: &str) -> Result<Option<&'a Special>, DirectoryError> {
        if let Some(known) = once.get() {
            return Ok(known.as_ref());
        }
        let found = self.find_special(class, mark)?;
        Ok(once.get_or_init(|| found).as_ref())
    }

    pub(super) fn find_special(&self, class: &str, mark: &str) -> Result<Option<Special>, DirectoryError> {
        let schema = &self.config.schema;
        let (Some(class), Some(mark), Some(object_class)) =
            (schema.object_class(class), schema.attribute_id(mark.as_bytes()), schema.object_class_attribute())
        else {
            return Ok(None);
        };
        let ids = match self.config.indexes.ready(object_class, IndexTypes::EQUALITY) {
            None => None,
            Some(tree) => {
                let key = inline_key(Kind::Equality, class.oid.as_bytes());
                let ids = posting::read(&self.store, tree, &key, 0)?;
                if ids.is_empty() {
                    return Ok(None);
                }
                Some(ids)
            }
        };
        Ok(Some(Special { object_class, class: class.id, mark, ids, above: OnceLock::new() }))
    }

    /// Returns whether one of `special` is a descendant of `base`. Without their ids, any may be.
    pub(super) fn has_below(&self, base: u64, special: &Special) -> Result<bool, DirectoryError> {
        let Some(ids) = &special.ids else { return Ok(true) };
        if let Some(known) = special.above.get() {
            return Ok(known.contains(base));
        }
        let mut hash = Xxh3::new();
        ids.iter_from(0).for_each(|id| hash.update(&id.to_le_bytes()));
        // Ids are never reused, and only a rename can move an entry.
        let (cache, key) = (&self.caches.ancestors, (self.naming_generation, hash.digest128()));
        let kept = match cache.find(|own| own.key == key) {
            Some(known) => known,
            None => cache.keep(key, self.ancestors_of(ids)?),
        };
        Ok(special.above.get_or_init(|| kept.ids.clone()).contains(base))
    }

    fn ancestors_of(&self, ids: &IdSet) -> Result<IdSet, DirectoryError> {
        let mut found = BTreeSet::from([ROOT_ID]);
        for mut id in ids.iter_from(0) {
            while let Some(record) = dit::parent_record(&self.store, id)?
                && found.insert(record.parent)
            {
                id = record.parent;
            }
        }
        Ok(IdSet::from_sorted(Vec::from_iter(found)))
    }

    /// Returns whether `entry` is of the kind that `special` describes. The index also lists
    /// classes under an attribute option, but the schema check has never seen those.
    pub(crate) fn is_special(&self, special: &Special, id: u64, entry: &StoredEntry<'_>) -> bool {
        let is_class = |value: &[u8]| {
            let own = self.config.schema.object_class_id(value);
            own.is_some_and(|own| self.config.schema.is_subclass(own, special.class))
        };
        special.ids.as_ref().is_none_or(|ids| ids.contains(id))
            && entry.has(special.mark)
            && entry.plain_values(special.object_class).any(is_class)
    }
}
