//! Holds the parsed collective attribute subentries, and finds those that select an entry.

use crate::settings::Configuration;
use crate::tree::last::Last;
use crate::tree::subtree_specification::SubtreeSpecification;
use bindery_model::dn::{NormDn, NormRdn};
use bindery_model::entry::Entry;
use bindery_model::filter::EntryValues;
use bindery_model::schema::{AttrId, Schema};
use bindery_store::TreeDigest;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

/// A collective attribute subentry.
#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) dn: String,
    /// `None` if it is malformed.
    pub(crate) specification: Option<SubtreeSpecification>,
    /// The attributes that the selected entries inherit.
    pub(crate) values: Entry,
}

#[derive(Debug, Default)]
pub(crate) struct Collections {
    pub(crate) all: Vec<Collection>,
    /// The types of all their values.
    pub(crate) provided: BTreeSet<AttrId>,
    /// Positions in `all`, by the key of the base.
    by_base: BTreeMap<Vec<u8>, Vec<usize>>,
}

impl Collections {
    pub(crate) fn new(all: Vec<Collection>) -> Collections {
        let mut by_base = BTreeMap::<_, Vec<_>>::new();
        for (at, own) in all.iter().enumerate().filter_map(|(at, own)| Some((at, own.specification.as_ref()?))) {
            by_base.entry(own.base.key()).or_default().push(at);
        }
        let provided = all.iter().flat_map(|own| &own.values.attributes).map(|own| own.description.id).collect();
        Collections { all, provided, by_base }
    }

    /// Returns those that select an entry, in the order of `all`.
    pub(crate) fn selecting(
        &self,
        name: &NormDn,
        values: &dyn EntryValues,
        schema: &Schema,
    ) -> impl Iterator<Item = &Collection> {
        let (mut key, mut above) = (name.key(), Vec::<usize>::new());
        for rdn in name.rdns().iter().map(NormRdn::as_bytes).chain([&[][..]]) {
            above.extend(self.by_base.get(&key).into_iter().flatten());
            key.truncate(key.len() - rdn.len());
        }
        above.sort_unstable();
        let candidates = above.into_iter().map(|at| &self.all[at]);
        candidates.filter(move |own| own.specification.as_ref().is_some_and(|own| own.selects(name, values, schema)))
    }
}

/// All that the collections of a version depend on.
#[derive(Debug)]
pub(crate) struct Source {
    /// A hash of the ids and records of the subentries.
    pub(crate) records: u128,
    /// The tree of out-of-line values.
    pub(crate) values: Option<TreeDigest>,
    pub(crate) naming_generation: u64,
    pub(crate) config: Weak<Configuration>,
}

impl PartialEq for Source {
    fn eq(&self, other: &Source) -> bool {
        let key = |own: &Source| (own.records, own.values, own.naming_generation, own.config.as_ptr());
        key(self) == key(other)
    }
}

pub(crate) type LastCollections = Last<Source, Collections>;
