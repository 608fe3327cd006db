//! Remembers the members of large groups, each of which costs the parsing and lookup of a DN.

use crate::error::DirectoryError;
use crate::groups::{Groups, Link, Repair};
use crate::index::idset::IdSet;
use crate::index::recent::{Kept, Recent};
use crate::settings::Configuration;
use crate::tree::records::Published;
use crate::tree::tables::{self, DN, ID2ENTRY, VALUES};
use bindery_store::TreeDigest;
use std::sync::{Arc, Weak};
use xxhash_rust::xxh3::xxh3_128;

/// Smaller groups are cheap to list, and would push out the large ones. The models in the tests
/// have only small groups, and must check the cache too.
const MEMBERS_MIN: usize = if cfg!(test) { 1 } else { 64 };

#[derive(Debug, Default)]
pub(crate) struct MemberCache {
    direct: Recent<Source>,
    /// By the version and the group. Any write may turn a member into a group.
    nested: Recent<(u64, u64), IdSet>,
}

/// All that the members of a group depend on, if it lists them by DN.
#[derive(Debug)]
struct Source {
    /// The id of the group, and the hash of its record.
    group: (u64, Option<u128>),
    /// The trees of names and of out-of-line values.
    trees: [Option<TreeDigest>; 2],
    config: Weak<Configuration>,
}

impl Source {
    /// Returns `None` during a repair, when a value may stand for another name.
    fn of(
        store: &Published,
        repairs: &[Repair],
        config: &Arc<Configuration>,
        group: u64,
    ) -> Result<Option<Source>, DirectoryError> {
        if !repairs.is_empty() {
            return Ok(None);
        }
        Ok(Some(Source {
            group: (group, store.get(ID2ENTRY, &tables::id_key(group), xxh3_128)?),
            trees: [DN, VALUES].map(|tree| store.tree_digest(tree)),
            config: Arc::downgrade(config),
        }))
    }
}

impl MemberCache {
    /// Works like [`Groups::listed`]. Members that an earlier call has found cost no `budget`.
    pub(crate) fn listed(
        &self,
        groups: &Groups<'_, Published>,
        config: &Arc<Configuration>,
        group: u64,
        budget: &mut u64,
    ) -> Result<Option<IdSet>, DirectoryError> {
        let source = Source::of(groups.source.records, groups.source.repairs, config, group)?;
        if let Some(known) = source.as_ref().and_then(|source| self.find(source)) {
            return Ok(Some(known));
        }
        let Some(listed) = groups.listed(group, budget)? else { return Ok(None) };
        let is_kept = listed.len() >= MEMBERS_MIN && !groups.source.is_linked_by(group, Link::Uid)?;
        let ids = Some(IdSet::from_unsorted(listed));
        Ok(match source {
            Some(source) if is_kept => self.direct.keep(source, ids).ids.clone(),
            _ => ids,
        })
    }

    /// Returns the members that [`MemberCache::listed`] has kept. They are exactly those that the
    /// group lists, whereas a list that is not kept may have more.
    pub(crate) fn known(
        &self,
        store: &Published,
        repairs: &[Repair],
        config: &Arc<Configuration>,
        group: u64,
    ) -> Result<Option<IdSet>, DirectoryError> {
        Ok(Source::of(store, repairs, config, group)?.and_then(|source| self.find(&source)))
    }

    /// Keeps `ids`, which must be exactly the members of `group` at any depth, for every client.
    pub(crate) fn keep_nested(&self, version: u64, group: u64, ids: &IdSet) {
        if ids.len() >= MEMBERS_MIN as u64 {
            self.nested.keep((version, group), ids.clone());
        }
    }

    pub(crate) fn nested(&self, version: u64, group: u64) -> Option<IdSet> {
        Some(self.nested.find(|own| own.key == (version, group))?.ids.clone())
    }

    fn find(&self, source: &Source) -> Option<IdSet> {
        let serves = |Kept { key, .. }: &Kept<Source>| {
            key.group == source.group && key.trees == source.trees && key.config.ptr_eq(&source.config)
        };
        self.direct.find(serves)?.ids.clone()
    }
}
