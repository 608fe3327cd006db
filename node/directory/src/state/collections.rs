//! Holds the parsed collective attribute subentries, and finds those that select an entry.

use crate::settings::Configuration;
use crate::tree::subtree_specification::SubtreeSpecification;
use bindery_model::dn::{NormDn, NormRdn};
use bindery_model::entry::Entry;
use bindery_model::filter::EntryValues;
use bindery_model::schema::{AttrId, Schema};
use bindery_store::TreeDigest;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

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

/// The collections that were parsed last. Few writes change them.
#[derive(Debug, Default)]
pub(crate) struct LastCollections(Mutex<Option<(Source, Arc<Collections>)>>);

impl LastCollections {
    pub(crate) fn find(&self, source: &Source) -> Option<Arc<Collections>> {
        let key = |own: &Source| (own.records, own.values, own.naming_generation, own.config.as_ptr());
        self.0.lock().as_ref().filter(|(own, _)| key(own) == key(source)).map(|(_, kept)| kept.clone())
    }

    pub(crate) fn keep(&self, source: Source, collections: Collections) -> Arc<Collections> {
        self.0.lock().insert((source, Arc::new(collections))).1.clone()
    }
}
