//! Remembers the members of large groups, each of which costs the parsing and lookup of a DN.

use crate::error::DirectoryError;
use crate::groups::Groups;
use crate::index::idset::IdSet;
use crate::index::recent::{Kept, Recent};
use crate::settings::Configuration;
use crate::tree::records::Published;
use crate::tree::tables::{self, DN, ID2ENTRY, VALUES};
use bindery_store::TreeDigest;
use std::sync::{Arc, Weak};
use xxhash_rust::xxh3::xxh3_128;

/// Smaller groups are cheap to list, and would push out the large ones.
const MEMBERS_MIN: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct MemberCache(Recent<Source>);

/// All that the members of a group depend on, if it lists them by DN.
#[derive(Debug)]
struct Source {
    /// The id of the group, and the hash of its record.
    group: (u64, Option<u128>),
    /// The trees of names and of out-of-line values.
    trees: [Option<TreeDigest>; 2],
    config: Weak<Configuration>,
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
        let store = groups.source.records;
        let source = Source {
            group: (group, store.get(ID2ENTRY, &tables::id_key(group), xxh3_128)?),
            trees: [DN, VALUES].map(|tree| store.tree_digest(tree)),
            config: Arc::downgrade(config),
        };
        let serves = |Kept { key, .. }: &Kept<Source>| {
            key.group == source.group && key.trees == source.trees && key.config.ptr_eq(&source.config)
        };
        // During a repair, a value may stand for another name.
        let is_settled = groups.source.repairs.is_empty();
        if is_settled && let Some(known) = self.0.find(serves) {
            return Ok(known.ids.clone());
        }
        let Some(listed) = groups.listed(group, budget)? else { return Ok(None) };
        let is_kept = is_settled && listed.len() >= MEMBERS_MIN && !groups.lists_uids(group)?;
        let ids = Some(IdSet::from_unsorted(listed));
        Ok(if is_kept { self.0.keep(source, ids).ids.clone() } else { ids })
    }
}
