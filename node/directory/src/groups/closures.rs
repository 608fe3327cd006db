//! Remembers the nested groups of entries for the length of a search.

use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A search stops adding to its closures at this many ids, which take at most half a MiB.
const IDS_MAX: u64 = 1 << 16;
/// Each closure counts as this many more ids, for its place in the map.
const OVERHEAD_IDS: u64 = 16;

/// For each entry, the groups that contain it at any depth, as one client sees them. A filter
/// tests every candidate against them, in many slices.
#[derive(Debug, Default)]
pub(crate) struct Closures(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The log index of the version that the closures hold for.
    version: u64,
    of: BTreeMap<u64, Arc<IdSet>>,
    ids: u64,
}

impl Closures {
    pub(super) fn get_or_find(
        &self,
        (version, member): (u64, u64),
        find: impl FnOnce() -> Result<Arc<IdSet>, DirectoryError>,
    ) -> Result<Arc<IdSet>, DirectoryError> {
        let mut known = self.0.lock();
        if known.version != version {
            *known = Known { version, ..Known::default() };
        }
        if let Some(groups) = known.of.get(&member) {
            return Ok(groups.clone());
        }
        let groups = find()?;
        if known.ids < IDS_MAX {
            known.ids += groups.len() + OVERHEAD_IDS;
            known.of.insert(member, groups.clone());
        }
        Ok(groups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closure_is_found_once_per_version_within_the_limit() {
        let closures = Closures::default();
        let is_new = |version, member| {
            let mut has_searched = false;
            let find = || {
                has_searched = true;
                Ok(Arc::new(IdSet::from_sorted((1..IDS_MAX).collect())))
            };
            assert_eq!(closures.get_or_find((version, member), find).unwrap().len(), IDS_MAX - 1);
            has_searched
        };
        assert_eq!([is_new(1, 7), is_new(1, 7)], [true, false]);
        assert_eq!([is_new(1, 8), is_new(1, 8), is_new(1, 7)], [true, true, false]);
        assert_eq!([is_new(2, 7), is_new(2, 7)], [true, false]);
    }
}
