//! Chooses the account whose hashes a login with an unknown name is verified against.
//!
//! The choice depends only on replicated state. An unknown name thus takes the same time on every
//! node and after every restart, and each kind of hash is as frequent as among real accounts.

use crate::error::DirectoryError;
use crate::state::view::ReadView;
use crate::tree::tables::{self, ID2ENTRY};

/// The number of entries to try. If a tenth of the entries are accounts, 97% of names find one.
const PROBES_MAX: u64 = 32;

impl ReadView {
    /// Returns the id of the account that `key` selects. The key must be secret.
    pub fn decoy(&self, key: u64) -> Result<Option<u64>, DirectoryError> {
        let mut cursor = self.store.cursor(ID2ENTRY).keys_only();
        let Some(last) = cursor.seek_last()?.then(|| tables::parse_u64(cursor.key())).flatten() else {
            return Ok(None);
        };
        for probe in 0..PROBES_MAX {
            let found = cursor.seek(&tables::id_key(pick(mix(key, probe), last)))?;
            let Some(id) = found.then(|| tables::parse_u64(cursor.key())).flatten() else { continue };
            if !self.stored_values(id, "userPassword")?.is_empty() {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }
}

fn mix(key: u64, number: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&number.to_be_bytes(), key)
}

/// Picks a number from 1 to `last` by jump consistent hashing, so that a new entry changes the
/// pick for few keys. Otherwise unknown names would stand out by changing their time.
fn pick(key: u64, last: u64) -> u64 {
    let mut picked = 1;
    loop {
        let next = (u128::from(picked) << 32) / u128::from((mix(key, picked) >> 32) + 1) + 1;
        match u64::try_from(next) {
            Ok(next) if next <= last => picked = next,
            _ => return picked,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn picks_are_even_and_move_only_to_new_entries() {
        let mut counts = [0; 10];
        for key in (0..10_000).map(|number| mix(7, number)) {
            counts[pick(key, 10) as usize - 1] += 1;
            assert!([pick(key, 10), 11].contains(&pick(key, 11)));
        }
        assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
    }
}
