//! Remembers the ids in wide key ranges, for searches that resume.
//!
//! A range is ordered by key, and a search by id. Each page or slice of a search would therefore
//! read the whole range again. The cache holds only what the tree stores, so a result serves until
//! the backlog is written to that tree.

use super::idset::{IdSet, Union};
use super::posting::{self, KeyRange, PostingError};
use super::recent::{Kept, Recent};
use crate::tree::backlog::Edit;
use crate::tree::records::{Published, Records};
use bindery_store::{TreeDigest, TreeId};
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct RangeCache(Recent<Scan>);

/// One reading of the stored lists of a range.
#[derive(Debug)]
struct Scan {
    tree: Option<TreeDigest>,
    range: KeyRange,
    /// The ids are complete from here upwards.
    from: u64,
    /// The number of records read.
    keys: u64,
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
        *keys_left = keys_left.saturating_sub(scan.key.keys);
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
    ) -> Result<Arc<Kept<Scan>>, PostingError> {
        let digest = view.tree_digest(tree);
        let serves = |Kept { key, ids }: &Kept<Scan>| {
            key.tree == digest
                && key.range == *range
                && if ids.is_some() { key.from <= from } else { key.keys >= keys_max }
        };
        if let Some(known) = self.0.find(serves) {
            return Ok(known);
        }
        let mut keys_left = keys_max;
        let ids = posting::read_stored_range(view, tree, range, from, &mut keys_left)?;
        Ok(self.0.keep(Scan { tree: digest, range: range.clone(), from, keys: keys_max - keys_left }, ids))
    }
}
