//! A small cache for sets of ids that took long to read.
//!
//! A key names all that its set depends on, such as the digest of the tree that was read. A set
//! thus serves every version that has the same key, and is never stale.

use super::idset::IdSet;
use parking_lot::Mutex;
use std::sync::Arc;

/// The number of sets to keep. Few are in use at once, and a lookup compares them all.
const SETS_MAX: usize = 32;
/// The memory of all their ids. That is one bit for each of eight million entries.
pub const BYTES_MAX: usize = 1 << 20;

/// Ids in any form.
pub trait Ids {
    fn bytes(&self) -> usize;
}

impl Ids for IdSet {
    fn bytes(&self) -> usize {
        IdSet::bytes(self)
    }
}

/// `None` means that reading them has exceeded a limit.
impl Ids for Option<IdSet> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, IdSet::bytes)
    }
}

/// The sets that were used last, oldest first.
#[derive(Debug)]
pub struct Recent<K, V = Option<IdSet>>(Mutex<Vec<Arc<Kept<K, V>>>>);

#[derive(Debug)]
pub struct Kept<K, V = Option<IdSet>> {
    pub key: K,
    pub ids: V,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Recent(Mutex::default())
    }
}

impl<K, V: Ids> Recent<K, V> {
    /// Returns a set that `serves` the caller, and makes it the newest.
    pub fn find(&self, serves: impl Fn(&Kept<K, V>) -> bool) -> Option<Arc<Kept<K, V>>> {
        let mut sets = self.0.lock();
        let at = sets.iter().rposition(|own| serves(own))?;
        sets[at..].rotate_left(1);
        sets.last().cloned()
    }

    /// Adds a set, and drops the oldest ones that no longer fit.
    pub fn keep(&self, key: K, ids: V) -> Arc<Kept<K, V>> {
        let bytes = |kept: &Arc<Kept<K, V>>| kept.ids.bytes();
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
