//! A small cache for sets of ids that took long to read.
//!
//! A key includes the digest of the tree that was read. A set thus serves every version that has
//! the same tree, and is never stale.

use super::idset::IdSet;
use parking_lot::Mutex;
use std::sync::Arc;

/// The number of sets to keep. Few are in use at once, and a lookup compares them all.
const SETS_MAX: usize = 32;
/// The memory of all their ids. That is one bit for each of eight million entries.
const BYTES_MAX: usize = 1 << 20;

/// The sets that were used last, oldest first.
#[derive(Debug)]
pub struct Recent<K>(Mutex<Vec<Arc<Kept<K>>>>);

#[derive(Debug)]
pub struct Kept<K> {
    pub key: K,
    /// `None` if reading them has exceeded a limit.
    pub ids: Option<IdSet>,
}

impl<K> Default for Recent<K> {
    fn default() -> Self {
        Recent(Mutex::default())
    }
}

impl<K> Recent<K> {
    /// Returns a set that `serves` the caller, and makes it the newest.
    pub fn find(&self, serves: impl Fn(&Kept<K>) -> bool) -> Option<Arc<Kept<K>>> {
        let mut sets = self.0.lock();
        let at = sets.iter().rposition(|own| serves(own))?;
        sets[at..].rotate_left(1);
        sets.last().cloned()
    }

    /// Adds a set, and drops the oldest ones that no longer fit.
    pub fn keep(&self, key: K, ids: Option<IdSet>) -> Arc<Kept<K>> {
        let bytes = |kept: &Arc<Kept<K>>| kept.ids.as_ref().map_or(0, IdSet::bytes);
        let kept = Arc::new(Kept { key, ids });
        if bytes(&kept) <= BYTES_MAX {
            let mut sets = self.0.lock();
            sets.push(kept.clone());
            while sets.len() > SETS_MAX || sets.iter().map(bytes).sum::<usize>() > BYTES_MAX {
                sets.remove(0);
            }
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_keeps_the_sets_that_were_used_last_within_its_limits() {
        let cache = Recent::default();
        let has = |key: usize| cache.find(|own| own.key == key).is_some();
        for key in 0..=SETS_MAX {
            cache.keep(key, Some(IdSet::One(1)));
            assert!(has(0));
        }
        assert!(!has(1) && has(2));
        let sizes = [BYTES_MAX / 2 + 8, BYTES_MAX / 2, BYTES_MAX + 8];
        for bytes in sizes {
            cache.keep(bytes, Some(IdSet::List(vec![0; bytes / size_of::<u64>()])));
        }
        assert_eq!(sizes.map(has), [false, true, false]);
    }
}
