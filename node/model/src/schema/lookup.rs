//! A case-insensitive map from names to IDs, with allocation-free lookups.

use std::hash::{BuildHasherDefault, Hash, Hasher};

use hashbrown::{Equivalent, HashMap};

/// Maximum length of a name in a definition.
pub const MAX_NAME_BYTES: usize = 128;

#[derive(Debug, Clone)]
pub(super) struct NameMap<Id> {
    /// Indexed by [`frequent_slot`].
    frequent: [Option<Id>; 4],
    others: HashMap<Name, Id, BuildHasherDefault<NameHasher>>,
}

impl<Id> Default for NameMap<Id> {
    fn default() -> Self {
        Self { frequent: Default::default(), others: HashMap::default() }
    }
}

impl<Id: Copy> NameMap<Id> {
    /// Looks up a name, ignoring case.
    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<Id> {
        frequent_slot(name).map_or_else(|| self.get_other(name), |slot| self.frequent[slot])
    }

    #[inline(never)]
    fn get_other(&self, name: &[u8]) -> Option<Id> {
        self.others.get(&NameRef(name)).copied()
    }

    pub(super) fn insert(&mut self, name: &str, id: Id) {
        match frequent_slot(name.as_bytes()) {
            Some(slot) => self.frequent[slot].replace(id),
            None => self.others.insert(Name(name.to_ascii_lowercase().into_bytes().into_boxed_slice()), id),
        };
    }

    pub(super) fn remove(&mut self, name: &str) {
        match frequent_slot(name.as_bytes()) {
            Some(slot) => self.frequent[slot].take(),
            None => self.others.remove(&NameRef(name.as_bytes())),
        };
    }
}

/// Nearly all DNs consist of these four types, and a group has thousands of DNs.
#[inline]
fn frequent_slot(name: &[u8]) -> Option<usize> {
    match name {
        [b'c' | b'C', b'n' | b'N'] => Some(0),
        [b'd' | b'D', b'c' | b'C'] => Some(1),
        [b'o' | b'O', b'u' | b'U'] => Some(2),
        [b'u' | b'U', b'i' | b'I', b'd' | b'D'] => Some(3),
        _ => None,
    }
}

/// A stored key, in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Name(Box<[u8]>);

/// A borrowed lookup key, in any case.
struct NameRef<'a>(&'a [u8]);

impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        NameRef(&self.0).hash(state);
    }
}

impl Hash for NameRef<'_> {
    /// Ignores case by setting bit 5 of each byte. Some non-letters collide too, which only costs
    /// an occasional comparison.
    fn hash<H: Hasher>(&self, state: &mut H) {
        const CASE: u8 = 0x20;
        let mut write = |word: &[u8; 8]| state.write_u64(u64::from_le_bytes(*word) | u64::from_le_bytes([CASE; 8]));
        let (words, rest) = self.0.as_chunks::<8>();
        words.iter().for_each(&mut write);
        // Cover the remainder by hashing the last eight bytes, which may overlap the previous
        // word.
        let rest = match self.0.last_chunk::<8>() {
            Some(last) => {
                write(last);
                &[][..]
            }
            None => rest,
        };
        state.write_u64(rest.iter().fold(self.0.len() as u64, |rest, byte| rest << 8 | u64::from(byte | CASE)));
    }
}

impl Equivalent<Name> for NameRef<'_> {
    fn equivalent(&self, name: &Name) -> bool {
        let (given, lower) = (self.0, &*name.0);
        let is_same = |(given, lower): (&[u8; 8], &[u8; 8])| lower_case(*given) == u64::from_ne_bytes(*lower);
        match given.last_chunk().zip(lower.last_chunk()) {
            _ if given.len() != lower.len() => false,
            Some(last) => is_same(last) && given.as_chunks().0.iter().zip(lower.as_chunks().0).all(is_same),
            None => given.iter().zip(lower).all(|(given, lower)| given.to_ascii_lowercase() == *lower),
        }
    }
}

/// Converts eight bytes at once.
fn lower_case(bytes: [u8; 8]) -> u64 {
    let (word, each) = (u64::from_ne_bytes(bytes), |byte: u8| u64::from_ne_bytes([byte; 8]));
    // The sum for a byte has its high bit set if the low seven bits are at least `first`.
    let at_least = |first: u8| (word & each(0x7f)) + each(0x80 - first);
    word | (at_least(b'A') & !at_least(b'Z' + 1) & !word & each(0x80)) >> 2
}

/// A multiplicative hash. Only administrators insert keys, so clients cannot flood the table.
#[derive(Debug, Clone, Default)]
pub(super) struct NameHasher(u64);

impl Hasher for NameHasher {
    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 32
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

#[test]
fn words_are_converted_like_single_bytes() {
    for (a, b) in (0..=u8::MAX).flat_map(|a| (0..=u8::MAX).map(move |b| (a, b))) {
        let bytes = [a, b, a, a, b, b, a, b];
        assert_eq!(lower_case(bytes).to_ne_bytes(), bytes.map(|byte| byte.to_ascii_lowercase()));
    }
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn all_names_behave_as_in_a_map_of_lower_case_keys(
        steps in proptest::collection::vec(("(?i-u)cn|dc|ou|uid|o|sn|uidNumber", proptest::bool::ANY), 0..60),
    ) {
        let (mut map, mut model) = (NameMap::default(), std::collections::BTreeMap::new());
        for (id, (name, inserts)) in steps.iter().enumerate() {
            let before = map.get(name.as_bytes());
            if *inserts {
                map.insert(name, id);
                assert_eq!(before, model.insert(name.to_ascii_lowercase(), id));
            } else {
                map.remove(name);
                assert_eq!(before, model.remove(&name.to_ascii_lowercase()));
            }
        }
    }
}
