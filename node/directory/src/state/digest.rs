//! Records digests at the same log indexes on every node, so that replicas can be compared.
//!
//! The store maintains a digest of each tree. Apply is deterministic, so all replicas have the
//! same digests at a given log index, and a mismatch means corruption or a bug. Digests are
//! recorded at every multiple of [`INTERVAL`] and at an administrator's request. They are stored
//! in `META`, so snapshots include them.

use super::view::ReadView;
use crate::error::DirectoryError;
use crate::tree::tables::{self, DN, ID2ENTRY, META, PARENT, VALUES};
use bindery_store::{TreeDigest, TreeId, WriteTxn};
use xxhash_rust::xxh3::xxh3_128;

/// The number of log entries between automatic digests.
pub(crate) const INTERVAL: u64 = 1 << 16;
/// The number of digests to retain, so that a lagging replica can still be compared.
const DIGESTS_MAX: usize = 64;
/// The encoded size of one tree's id, record count and digest.
const TREE_BYTES: usize = 4 + 8 + 16;

/// The digests that a replica recorded after applying the log up to `index`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedDigest {
    pub index: u64,
    /// The digest of each tree, ordered by tree id.
    pub trees: Vec<TreeDigest>,
}

/// Returns the number of directory entries that these digests cover.
pub fn entries(trees: &[TreeDigest]) -> u64 {
    trees.iter().find(|digest| digest.tree == ID2ENTRY).map_or(0, |digest| digest.records)
}

/// Combines the digests of entries, names, values and indexes. Excludes `META`, which holds the
/// applied position, the settings and the schema.
pub fn content_digest(trees: &[TreeDigest]) -> u128 {
    let content: Vec<TreeDigest> =
        trees.iter().filter(|digest| ![META, tables::HISTORY].contains(&digest.tree)).copied().collect();
    xxh3_128(&encode(&content))
}

fn encode(trees: &[TreeDigest]) -> Vec<u8> {
    let mut out = Vec::with_capacity(trees.len() * TREE_BYTES);
    for digest in trees {
        out.extend_from_slice(&digest.tree.0.to_be_bytes());
        out.extend_from_slice(&digest.records.to_be_bytes());
        out.extend_from_slice(&digest.digest.to_be_bytes());
    }
    out
}

fn decode(bytes: &[u8]) -> Option<Vec<TreeDigest>> {
    let (records, rest) = bytes.as_chunks::<TREE_BYTES>();
    if !rest.is_empty() {
        return None;
    }
    let tree = |record: &[u8; TREE_BYTES]| {
        Some(TreeDigest {
            tree: TreeId(tables::parse_u32(&record[..4])?),
            records: tables::parse_u64(&record[4..12])?,
            digest: u128::from_be_bytes(record[12..].try_into().ok()?),
        })
    };
    records.iter().map(tree).collect()
}

/// Records the current digests. `txn` must contain all changes up to log index `index`.
pub(crate) fn note(txn: &mut WriteTxn, index: u64) -> Result<(), DirectoryError> {
    let digests = encode(&txn.tree_digests());
    txn.put(META, &tables::digest_key(index), &digests)?;
    let mut keys = tables::keys_with_prefix(txn, META, tables::digest_prefix())?;
    while keys.len() > DIGESTS_MAX {
        txn.delete(META, &keys.remove(0))?;
    }
    Ok(())
}

impl ReadView {
    /// Returns a human-readable name for a tree.
    pub fn tree_name(&self, tree: TreeId) -> String {
        match tree {
            META => "settings and schema".to_owned(),
            ID2ENTRY => "entries".to_owned(),
            DN => "names".to_owned(),
            PARENT => "parents".to_owned(),
            tables::HISTORY => "history".to_owned(),
            VALUES => "values out of line".to_owned(),
            _ => {
                let index = self.config.indexes.iter().find(|index| index.tree == tree);
                let attribute = index.and_then(|index| self.config.schema.attribute_by_id(index.attribute));
                attribute.map_or_else(|| format!("tree {}", tree.0), |attribute| format!("index {}", attribute.name()))
            }
        }
    }

    /// Returns the digest of each tree. Replicas that have applied the same log up to the same
    /// index have the same digests.
    ///
    /// # Panics
    /// The view must come from `Directory::settled`.
    pub fn digest(&self) -> Vec<TreeDigest> {
        assert!(self.store.backlog.is_empty(), "only a settled version has comparable trees");
        self.store.tree_digests()
    }

    /// Returns the recorded digests that are still retained, oldest first.
    ///
    /// # Errors
    /// Fails if the store cannot be read or a record is malformed.
    pub fn recorded_digests(&self) -> Result<Vec<RecordedDigest>, DirectoryError> {
        let bad = || DirectoryError::inconsistent("a noted digest");
        let mut noted = Vec::new();
        let mut cursor = self.store.cursor(META);
        let mut found = cursor.seek(tables::digest_prefix())?;
        while found && let Some(index) = cursor.key().strip_prefix(tables::digest_prefix()) {
            let index = tables::parse_u64(index).ok_or_else(bad)?;
            noted.push(RecordedDigest { index, trees: decode(cursor.value()).ok_or_else(bad)? });
            found = cursor.next()?;
        }
        Ok(noted)
    }
}
