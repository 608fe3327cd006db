//! Remembers the ids in wide key ranges, for searches that resume.
//!
//! A range is ordered by key, and a search by id. Each page or slice of a search would therefore
//! read the whole range again. The cache holds only what the tree stores, and identifies the tree
//! by its digest. A result thus serves all versions until the backlog is written to that tree, and
//! is never stale.

use super::idset::{IdSet, Union};
use super::posting::{self, KeyRange, PostingError};
use crate::tree::backlog::Edit;
use crate::tree::records::{Published, Records};
use bindery_store::{TreeDigest, TreeId};
use parking_lot::Mutex;
use std::sync::Arc;

/// The number of ranges to keep. Few paged searches run at once, and a lookup compares them all.
const SCANS_MAX: usize = 32;
/// The memory of all their ids. That is one bit for each of eight million entries.
const BYTES_MAX: usize = 1 << 20;

/// The ranges that were used last, oldest first. All versions of a directory share one cache.
#[derive(Debug, Default)]
pub struct RangeCache(Mutex<Vec<Arc<Scan>>>);

/// The result of reading the stored lists of a range.
#[derive(Debug)]
struct Scan {
    tree: Option<TreeDigest>,
    range: KeyRange,
    /// The ids are complete from here upwards.
    from: u64,
    /// The number of records read.
    keys: u64,
    /// `None` if the range has more than `keys` records.
    ids: Option<IdSet>,
}

/// The ids in a range.
pub struct RangeIds {
    pub ids: IdSet,
    /// If not, the set may include ids that the backlog has removed.
    pub is_exact: bool,
}

impl RangeCache {
    /// Works like [`posting::read_range`], but may return a superset.
    pub fn read(
        &self,
        view: &Published,
        (tree, range): (TreeId, &KeyRange),
        from: u64,
        keys_left: &mut u64,
    ) -> Result<Option<RangeIds>, PostingError> {
        let pending = view.pending(tree);
        let changed = range.changed_keys(pending);
        *keys_left = keys_left.saturating_sub(changed.len() as u64);
        if *keys_left == 0 {
            return Ok(None);
        }
        let scan = self.scan(view, (tree, range), from, *keys_left)?;
        *keys_left = keys_left.saturating_sub(scan.keys);
        let Some(stored) = &scan.ids else { return Ok(None) };
        let (mut union, mut is_exact) = (Union::default(), true);
        union.add(stored);
        for (id, edit) in changed.iter().flat_map(|key| pending.changes(key)) {
            match edit {
                Edit::Add | Edit::AddNew => union.add_id(id),
                // Another list in the range may still have the id.
                Edit::Remove => is_exact = false,
            }
        }
        Ok(Some(RangeIds { ids: union.finish(), is_exact }))
    }

    fn scan(
        &self,
        view: &Published,
        (tree, range): (TreeId, &KeyRange),
        from: u64,
        keys_max: u64,
    ) -> Result<Arc<Scan>, PostingError> {
        let digest = view.tree_digest(tree);
        let serves = |scan: &Scan| if scan.ids.is_some() { scan.from <= from } else { scan.keys >= keys_max };
        let known = self.0.lock().iter().find(|own| own.tree == digest && own.range == *range && serves(own)).cloned();
        let scan = match known {
            Some(scan) => scan,
            None => {
                let mut keys_left = keys_max;
                let ids = posting::read_stored_range(view, tree, range, from, &mut keys_left)?;
                Arc::new(Scan { tree: digest, range: range.clone(), from, keys: keys_max - keys_left, ids })
            }
        };
        self.keep(&scan);
        Ok(scan)
    }

    /// Makes `scan` the newest, and drops the oldest ones that no longer fit.
    fn keep(&self, scan: &Arc<Scan>) {
        let bytes = |scan: &Arc<Scan>| scan.ids.as_ref().map_or(0, IdSet::bytes);
        if bytes(scan) > BYTES_MAX {
            return;
        }
        let mut scans = self.0.lock();
        scans.retain(|own| !Arc::ptr_eq(own, scan));
        scans.push(scan.clone());
        while scans.len() > SCANS_MAX || scans.iter().map(bytes).sum::<usize>() > BYTES_MAX {
            scans.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::record::Kind;

    fn scan(ids: IdSet) -> Arc<Scan> {
        Arc::new(Scan { tree: None, range: KeyRange::prefix(Kind::Equality, b""), from: 0, keys: 0, ids: Some(ids) })
    }

    #[test]
    fn the_cache_keeps_the_newest_scans_within_its_limits() {
        let cache = RangeCache::default();
        let small: Vec<_> = (0..=SCANS_MAX as u64).map(|id| scan(IdSet::One(id))).collect();
        let has = |scan| cache.0.lock().iter().any(|own| Arc::ptr_eq(own, scan));
        for own in &small {
            cache.keep(own);
            cache.keep(&small[0]);
        }
        assert!(has(&small[0]) && !has(&small[1]) && has(&small[2]));
        let with_bytes = |bytes: usize| scan(IdSet::List(vec![0; bytes / size_of::<u64>()]));
        let [first, second, too_large] = [BYTES_MAX / 2 + 8, BYTES_MAX / 2, BYTES_MAX + 8].map(with_bytes);
        [&first, &second, &too_large].into_iter().for_each(|own| cache.keep(own));
        assert!(!has(&first) && has(&second) && !has(&too_large));
    }
}
