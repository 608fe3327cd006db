//! A hash table from short keys to id lists.
//!
//! A load looks up nearly every posting here. A key and its list share half a cache line, so a
//! lookup usually touches one line. A general-purpose table would read a second line for its
//! control bytes.

use super::lists::List;
use std::hash::{BuildHasher, RandomState};

/// A key of up to eight bytes, padded with zeros so that it can be copied, compared and hashed as
/// one integer. Nearly all substring keys fit.
///
/// The padding is unambiguous, because a record key never ends in a zero byte. Keys are never
/// empty, so zero marks a free slot.
pub(super) type ShortKey = u64;
const SHORT_BYTES: usize = size_of::<ShortKey>();

#[inline]
pub(super) fn short_key(key: &[u8]) -> Option<ShortKey> {
    let free = SHORT_BYTES.checked_sub(key.len())?;
    let bytes = key.iter().fold(0, |bytes, byte| bytes << 8 | ShortKey::from(*byte));
    // The modulo only matters for an empty key, which does not occur.
    Some(bytes << (8 * free % ShortKey::BITS as usize))
}

/// Returns the kind of a key, which is its first byte.
pub(super) fn kind_of(short: ShortKey) -> u8 {
    short.to_be_bytes()[0]
}

/// Calls `visit` with the bytes of a short key.
pub(super) fn with_bytes<R>(short: ShortKey, visit: impl FnOnce(&[u8]) -> R) -> R {
    visit(&short.to_be_bytes()[..SHORT_BYTES - short.trailing_zeros() as usize / 8])
}

#[derive(Clone, Copy, Default)]
struct Slot {
    key: ShortKey,
    list: List,
}

/// Size of the table's first allocation.
const SLOTS_MIN: usize = 64;
/// Number of keys probed per batch.
const KEYS_PER_BATCH: usize = 16;

/// An open-addressing hash table with linear probing.
pub(super) struct ShortKeys {
    /// The length is zero or a power of two.
    slots: Vec<Slot>,
    count: usize,
    /// The hash multiplier. It is odd, and random so that colliding keys cannot be crafted.
    factor: u64,
}

impl Default for ShortKeys {
    fn default() -> ShortKeys {
        ShortKeys { slots: Vec::new(), count: 0, factor: RandomState::new().hash_one(0) | 1 }
    }
}

impl ShortKeys {
    /// Worst-case memory per key. A table that has just grown is three eighths full.
    pub(super) const BYTES_EACH: usize = size_of::<Slot>() * 8 / 3;

    /// Returns the number of keys.
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Returns the list for `key`, inserting an empty one if the key is new.
    #[inline]
    pub(super) fn list(&mut self, key: ShortKey) -> &mut List {
        if self.count >= self.slots.len() / 4 * 3 {
            self.grow();
        }
        let at = self.place(key);
        let slot = &mut self.slots[at];
        if slot.key != key {
            slot.key = key;
            self.count += 1;
        }
        &mut slot.list
    }

    /// Calls `visit` with the list of each key, in order.
    ///
    /// Large tables do not fit in the fast CPU caches, so this probes a batch of slots first to
    /// let the cache misses overlap.
    #[inline]
    pub(super) fn each_list(&mut self, keys: &[ShortKey], mut visit: impl FnMut(&mut List)) {
        if self.slots.is_empty() {
            self.grow();
        }
        for some in keys.chunks(KEYS_PER_BATCH) {
            let mut found = [(0, false); KEYS_PER_BATCH];
            for (key, found) in some.iter().zip(&mut found) {
                let at = self.first_place(*key);
                *found = (at, self.slots[at].key == *key);
            }
            let slots = self.slots.len();
            for (key, (at, is_there)) in some.iter().zip(found) {
                // The probed slot is still valid unless the table has grown.
                visit(if is_there && self.slots.len() == slots { &mut self.slots[at].list } else { self.list(*key) });
            }
        }
    }

    /// Returns the slot at which probing for `key` starts.
    #[inline]
    fn first_place(&self, key: ShortKey) -> usize {
        let product = u128::from(key) * u128::from(self.factor);
        ((product >> 64) as u64 ^ product as u64) as usize & (self.slots.len() - 1)
    }

    /// Returns the slot that holds `key`, or the free slot where it belongs.
    #[inline]
    fn place(&self, key: ShortKey) -> usize {
        let mask = self.slots.len() - 1;
        let mut at = self.first_place(key);
        while self.slots[at].key != key && self.slots[at].key != 0 {
            at = (at + 1) & mask;
        }
        at
    }

    #[cold]
    fn grow(&mut self) {
        let more = (self.slots.len() * 2).max(SLOTS_MIN);
        let before = std::mem::replace(&mut self.slots, vec![Slot::default(); more]);
        for slot in before.into_iter().filter(|slot| slot.key != 0) {
            let at = self.place(slot.key);
            self.slots[at] = slot;
        }
    }

    /// Empties the table, calling `visit` with each key and its list in arbitrary order.
    pub(super) fn drain<E>(&mut self, mut visit: impl FnMut(ShortKey, List) -> Result<(), E>) -> Result<(), E> {
        self.count = 0;
        for slot in self.slots.iter_mut().filter(|slot| slot.key != 0) {
            let Slot { key, list } = std::mem::take(slot);
            visit(key, list)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::lists::Lists;
    use super::*;
    use crate::index::varint::take_varint;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn each_key_maps_to_its_list(keys in proptest::collection::vec((proptest::collection::vec(0u8..6, 0..8), 1u8..6), 0..2_000)) {
            let keys: Vec<Vec<u8>> = keys.into_iter().map(|(key, last)| [key, vec![last]].concat()).collect();
            let (mut table, mut bytes) = (ShortKeys::default(), Vec::new());
            for _ in 0..2 {
                let mut lists = Lists::default();
                let mut expected: BTreeMap<Vec<u8>, Vec<u64>> = BTreeMap::new();
                for (id, some) in (1..).zip(keys.chunks(40)) {
                    let short: Vec<ShortKey> = some.iter().map(|key| short_key(key).unwrap()).collect();
                    table.each_list(&short, |list| lists.push(list, id));
                    for key in some {
                        let ids = expected.entry(key.clone()).or_default();
                        if ids.last() != Some(&id) {
                            ids.push(id);
                        }
                    }
                }
                prop_assert_eq!(table.len(), expected.len());
                let mut found = BTreeMap::new();
                let Ok(()) = table.drain(|key, list| {
                    lists.read(list, &mut bytes);
                    let (mut rest, mut ids, mut last) = (bytes.as_slice(), Vec::new(), 0);
                    while let Some(difference) = take_varint(&mut rest) {
                        last += difference;
                        ids.push(last);
                    }
                    found.insert(with_bytes(key, <[u8]>::to_vec), ids);
                    Ok::<_, !>(())
                });
                prop_assert_eq!(found, expected);
                prop_assert_eq!(table.len(), 0);
            }
        }
    }
}
