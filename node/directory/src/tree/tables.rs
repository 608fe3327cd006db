//! The ids of the store's trees, and the layout of their keys and values. All keys are built here,
//! except those of the index trees (see `index::record`).
//!
//! Integers are big-endian, so that keys sort numerically.

use super::records::Records;
use bindery_store::{StoreError, TreeId};
use smallvec::SmallVec;

/// Directory-wide records: see the `META_*` keys.
pub const META: TreeId = TreeId(0);
/// Entry id -> encoded entry (`bindery_model::entry_codec`).
pub const ID2ENTRY: TreeId = TreeId(1);
/// (parent id, normalised RDN) -> entry id.
pub const DN: TreeId = TreeId(2);
/// Entry id -> (parent id, number of children). [`ROOT_ID`] has a record too, and is its own
/// parent.
pub const PARENT: TreeId = TreeId(3);
/// (entry id, attribute, normalised value) -> value, for out-of-line attributes.
pub const VALUES: TreeId = TreeId(4);
/// (log index, time, ordinal) -> `history::ChangeRecord`. Exists from feature level 2.
pub const HISTORY: TreeId = TreeId(5);
/// The id of the first index tree. Tree ids are never reused.
pub const FIRST_INDEX_TREE: u32 = 1000;

/// The id of the root DSE. It is the parent of the suffix entries, and has no stored entry.
pub const ROOT_ID: u64 = 0;
/// The id of the first entry.
pub const FIRST_ENTRY_ID: u64 = 1;

/// The [`LogPosition`](super::position::LogPosition) of the last applied entry, 24 bytes.
pub const META_APPLIED: &[u8] = b"applied";
/// The replicated feature level, u32.
pub const META_FEATURE: &[u8] = b"feature-level";
/// The version of the storage layout, u32.
pub const META_FORMAT: &[u8] = b"format";
/// The next unused entry id, u64.
pub const META_NEXT_ID: &[u8] = b"next-id";
/// The next unused index tree id, u32.
pub const META_NEXT_TREE: &[u8] = b"next-tree";
/// Number of entries renamed or moved so far, u64.
pub const META_RENAMES: &[u8] = b"renames";
/// Time of the last schema change in microseconds since 1970, u64.
pub const META_SCHEMA_TIME: &[u8] = b"time-schema";
/// Time of the last applied command in microseconds since 1970, u64. It never decreases.
pub const META_TIME: &[u8] = b"time";
/// The replicated settings, as a `settings::SettingsRecord`.
pub const META_SETTINGS: &[u8] = b"settings";
/// The bulk load in progress: the log index of its `LoadBegin` (u64), the time at which its lease
/// expires (u64), and the name of the loading node.
pub const META_LOAD: &[u8] = b"load";
/// Marks the store of a bulk load as complete. Holds the log index of its `LoadBegin` (u64) and
/// the bundle's digest.
pub const META_LOADED: &[u8] = b"loaded";
/// The extent of the history.
pub const META_HISTORY: &[u8] = b"history";
/// Followed by a log index: an unfinished update of references.
pub const META_REPAIR_PREFIX: &[u8] = b"repair/";
const META_DIGEST_PREFIX: &[u8] = b"digest/";
const META_MEMBERSHIP_PREFIX: &[u8] = b"membership/";
const META_SCHEMA_PREFIX: &[u8] = b"schema/";
const META_INDEX_PREFIX: &[u8] = b"index/";
const META_SESSION_PREFIX: &[u8] = b"session/";

/// The layout of the first release, which is kept at feature level 1 so that a node can go back.
pub const FIRST_FORMAT: u32 = 1;
/// The layout from feature level 2. The first release refuses it, and so cannot apply commands
/// without keeping references and the history.
pub const HISTORY_FORMAT: u32 = 2;
/// The same layout from feature level 6. Earlier versions check only this number when they open a
/// store, and would diverge at a level that they do not know.
pub const FORMAT: u32 = 3;

/// A normalised RDN of this length or more is truncated in its [`DN`] key, and its hash is
/// appended. This keeps keys short, and within the store's limit of 1,024 bytes.
pub const RDN_KEY_BYTES: usize = 256;
const RDN_HASH_BYTES: usize = 32;
/// Like [`RDN_KEY_BYTES`], for a value in a [`VALUES`] key.
const VALUE_KEY_BYTES: usize = 256;
const VALUE_HASH_BYTES: usize = 32;
/// Precedes a normalised value.
const VALUE_NORMAL: u8 = 0;
/// Precedes a value that cannot be normalised, for example for lack of an equality rule.
const VALUE_AS_IS: u8 = 1;

/// Returns the key of an entry in [`ID2ENTRY`] and [`PARENT`].
pub fn id_key(id: u64) -> [u8; 8] {
    id.to_be_bytes()
}

/// Decodes a `u64` key or value. Returns `None` if the length is wrong.
pub fn parse_u64(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.try_into().ok()?))
}

/// Decodes a `u32` value. Returns `None` if the length is wrong.
pub fn parse_u32(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.try_into().ok()?))
}

/// Returns the [`DN`] key for the child of `parent` whose normalised RDN is `rdn`.
pub fn dn_key(parent: u64, rdn: &[u8]) -> Vec<u8> {
    inline_dn_key(parent, rdn).into_vec()
}

/// A key, or a part of one, that needs no allocation for an ordinary name.
pub type NameKey = SmallVec<u8, 96>;

/// Works like [`dn_key`].
pub fn inline_dn_key(parent: u64, rdn: &[u8]) -> NameKey {
    let mut key = NameKey::new();
    key.extend_from_slice_copy(&parent.to_be_bytes());
    // An RDN of exactly the maximum length is hashed too. Otherwise it could collide with the
    // shortened form of a longer one.
    if rdn.len() < RDN_KEY_BYTES {
        key.extend_from_slice_copy(rdn);
    } else {
        key.extend_from_slice_copy(&rdn[..RDN_KEY_BYTES - RDN_HASH_BYTES]);
        key.extend_from_slice_copy(blake3::hash(rdn).as_bytes());
    }
    key
}

/// Returns the prefix of the [`VALUES`] keys of one attribute of entry `id`. `attribute` is the id
/// of the attribute type, and `options` has the form `;a;b`.
pub fn values_prefix(id: u64, attribute: u32, options: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(8 + 4 + 2 + options.len() + 1 + VALUE_KEY_BYTES);
    key.extend_from_slice(&id.to_be_bytes());
    key.extend_from_slice(&attribute.to_be_bytes());
    // An attribute description has at most 512 bytes.
    key.extend_from_slice(&(options.len() as u16).to_be_bytes());
    key.extend_from_slice(options.as_bytes());
    key
}

/// Returns the [`VALUES`] key of a value. Pass `Ok` with the normalised value, or `Err` with the
/// raw value if it cannot be normalised.
pub fn value_key(prefix: &[u8], value: Result<&[u8], &[u8]>) -> Vec<u8> {
    let (mark, bytes) = match value {
        Ok(normal) => (VALUE_NORMAL, normal),
        Err(value) => (VALUE_AS_IS, value),
    };
    let mut key = Vec::with_capacity(prefix.len() + 1 + bytes.len().min(VALUE_KEY_BYTES));
    key.extend_from_slice(prefix);
    key.push(mark);
    // As in `dn_key`.
    if bytes.len() < VALUE_KEY_BYTES {
        key.extend_from_slice(bytes);
    } else {
        key.extend_from_slice(&bytes[..VALUE_KEY_BYTES - VALUE_HASH_BYTES]);
        key.extend_from_slice(blake3::hash(bytes).as_bytes());
    }
    key
}

/// Returns the prefix of the [`DN`] keys of all children of `parent`.
pub fn dn_prefix(parent: u64) -> [u8; 8] {
    parent.to_be_bytes()
}

/// Returns the RDN part of a suffix entry's [`DN`] key. It consists of all normalised RDNs of the
/// suffix, leaf first, each preceded by its length.
pub fn suffix_key<'a>(rdns: impl Iterator<Item = &'a [u8]>) -> NameKey {
    let mut key = NameKey::new();
    for rdn in rdns {
        key.extend_from_slice_copy(&(rdn.len() as u32).to_be_bytes());
        key.extend_from_slice_copy(rdn);
    }
    key
}

/// The value in [`PARENT`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParentRecord {
    /// Id of the parent, which is [`ROOT_ID`] for a suffix entry.
    pub parent: u64,
    /// Number of immediate children.
    pub children: u64,
}

impl ParentRecord {
    pub fn encode(self) -> [u8; 16] {
        let mut out = [0; 16];
        out[..8].copy_from_slice(&self.parent.to_be_bytes());
        out[8..].copy_from_slice(&self.children.to_be_bytes());
        out
    }

    /// Decodes the stored form. Returns `None` if the length is wrong.
    pub fn parse(bytes: &[u8]) -> Option<ParentRecord> {
        if bytes.len() != 16 {
            return None;
        }
        Some(ParentRecord { parent: parse_u64(&bytes[..8])?, children: parse_u64(&bytes[8..])? })
    }
}

/// Returns the [`META`] key of the tree digests recorded at log index `index`.
pub fn digest_key(index: u64) -> Vec<u8> {
    with_suffix(META_DIGEST_PREFIX, &index.to_be_bytes())
}

pub fn digest_prefix() -> &'static [u8] {
    META_DIGEST_PREFIX
}

/// Returns the [`META`] key of the membership set by the log entry at `index`.
pub fn membership_key(index: u64) -> Vec<u8> {
    with_suffix(META_MEMBERSHIP_PREFIX, &index.to_be_bytes())
}

pub fn membership_prefix() -> &'static [u8] {
    META_MEMBERSHIP_PREFIX
}

/// Returns the [`META`] key of a schema definition.
pub fn schema_key(kind: u32, number: u32) -> Vec<u8> {
    let mut suffix = [0; 8];
    suffix[..4].copy_from_slice(&kind.to_be_bytes());
    suffix[4..].copy_from_slice(&number.to_be_bytes());
    with_suffix(META_SCHEMA_PREFIX, &suffix)
}

pub fn schema_prefix() -> &'static [u8] {
    META_SCHEMA_PREFIX
}

/// Returns the [`META`] key of the definition of the index stored in `tree`.
pub fn index_key(tree: TreeId) -> Vec<u8> {
    with_suffix(META_INDEX_PREFIX, &tree.0.to_be_bytes())
}

pub fn index_prefix() -> &'static [u8] {
    META_INDEX_PREFIX
}

/// Returns the [`META`] key of a session.
pub fn session_key(id: u64) -> Vec<u8> {
    [META_SESSION_PREFIX, &id.to_be_bytes()].concat()
}

pub fn session_prefix() -> &'static [u8] {
    META_SESSION_PREFIX
}

/// Returns the keys of `tree` that start with `prefix`, in order. Use it only for [`META`], where
/// few keys share a prefix.
pub fn keys_with_prefix(records: &impl Records, tree: TreeId, prefix: &[u8]) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut keys = Vec::new();
    let mut cursor = records.scan(tree);
    let mut found = cursor.seek(prefix)?;
    while found && cursor.key().starts_with(prefix) {
        keys.push(cursor.key().to_vec());
        found = cursor.next()?;
    }
    Ok(keys)
}

fn with_suffix(prefix: &[u8], suffix: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(prefix.len() + suffix.len());
    key.extend_from_slice(prefix);
    key.extend_from_slice(suffix);
    key
}

/// Returns the key in [`META`] of the repair that began at log index `index`.
pub fn repair_key(index: u64) -> Vec<u8> {
    with_suffix(META_REPAIR_PREFIX, &index.to_be_bytes())
}

/// Returns the prefix of the keys in [`META`] of an attribute's ID counters.
pub fn id_counter_prefix(attribute: u32) -> Vec<u8> {
    with_suffix(b"id/", &attribute.to_be_bytes())
}

/// Returns the key of the last number in the run that begins at `first`, a u64.
pub fn id_counter_key(attribute: u32, first: u32) -> Vec<u8> {
    [&id_counter_prefix(attribute)[..], &first.to_be_bytes()].concat()
}

/// Returns a prefix of the keys in [`VALUES`] of all normalised values that begin with `start`.
pub fn value_key_prefix(prefix: &[u8], start: &[u8]) -> Vec<u8> {
    value_key(prefix, Ok(&start[..start.len().min(VALUE_KEY_BYTES - VALUE_HASH_BYTES)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_rdn_does_not_collide_with_other_rdns() {
        let long = vec![b'a'; RDN_KEY_BYTES];
        let shortened = dn_key(7, &long);
        assert_eq!(shortened.len(), 8 + RDN_KEY_BYTES);
        assert_ne!(shortened, dn_key(7, &shortened[8..]));
        assert_ne!(shortened, dn_key(7, &[b'a'; RDN_KEY_BYTES + 1]));
        assert_eq!(dn_key(7, b"x").len(), 9);
    }

    #[test]
    fn parent_record_round_trip() {
        let record = ParentRecord { parent: 3, children: u64::MAX };
        assert_eq!(ParentRecord::parse(&record.encode()), Some(record));
        assert_eq!(ParentRecord::parse(&[0; 15]), None);
    }
}
