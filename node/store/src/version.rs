//! Published versions: the roots of all trees at one moment.

use crate::error::StoreError;
use crate::layout::{PagePtr, ROOT_RECORD_BYTES, get_u32, get_u64};
use crate::space::ReleasedVersions;

/// Identifies a tree. A tree exists from its first `put` until its last record is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TreeId(pub u32);

/// The root pointer and the totals of one tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeRoot {
    pub tree: u32,
    pub pointer: PagePtr,
    pub records: u64,
    /// Number of values that are stored outside their leaf.
    pub outside: u64,
    /// The sum of [`digest::of_record`](crate::btree::digest::of_record) over all records.
    pub digest: u128,
}

/// A fingerprint of one tree's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeDigest {
    /// The tree.
    pub tree: TreeId,
    /// Number of records.
    pub records: u64,
    /// Sum of the hashes of the records.
    pub digest: u128,
}

impl TreeDigest {
    /// Extracts the digest from a root.
    pub fn of(root: &TreeRoot) -> TreeDigest {
        TreeDigest { tree: TreeId(root.tree), records: root.records, digest: root.digest }
    }
}

impl TreeRoot {
    /// Appends the encoded record.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.tree.to_le_bytes());
        out.extend_from_slice(&self.pointer.encode());
        out.extend_from_slice(&self.records.to_le_bytes());
        out.extend_from_slice(&self.outside.to_le_bytes());
        out.extend_from_slice(&self.digest.to_le_bytes());
    }

    /// Decodes the payload of a roots page at block `at`.
    pub fn decode_all(payload: &[u8], at: u64) -> Result<Vec<TreeRoot>, StoreError> {
        let corrupt = |what| StoreError::Corrupt { block: at, what };
        if !payload.len().is_multiple_of(ROOT_RECORD_BYTES) {
            return Err(corrupt("roots page length"));
        }
        let mut roots: Vec<TreeRoot> = Vec::with_capacity(payload.len() / ROOT_RECORD_BYTES);
        for record in payload.as_chunks::<ROOT_RECORD_BYTES>().0 {
            let root = TreeRoot {
                tree: get_u32(record, 0),
                pointer: PagePtr::decode(&record[4..16], at)?,
                records: get_u64(record, 16),
                outside: get_u64(record, 24),
                digest: u128::from(get_u64(record, 32)) | u128::from(get_u64(record, 40)) << 64,
            };
            if roots.last().is_some_and(|last| last.tree >= root.tree) {
                return Err(corrupt("roots page order"));
            }
            roots.push(root);
        }
        Ok(roots)
    }
}

/// An immutable version. Dropping it releases the blocks that no other holder needs.
pub struct Version {
    /// Generation of the transaction that published it.
    pub generation: u64,
    /// The label that was passed to commit.
    pub label: Vec<u8>,
    /// Sorted by tree number.
    pub roots: Vec<TreeRoot>,
    released: ReleasedVersions,
}

impl Version {
    /// Creates a version that adds its generation to `released` when it is dropped.
    pub fn new(generation: u64, label: Vec<u8>, roots: Vec<TreeRoot>, released: ReleasedVersions) -> Version {
        Version { generation, label, roots, released }
    }

    pub fn root(&self, tree: u32) -> Option<PagePtr> {
        let index = self.roots.binary_search_by_key(&tree, |root| root.tree).ok()?;
        Some(self.roots[index].pointer)
    }
}

impl Drop for Version {
    fn drop(&mut self) {
        // Only queue the release, because this thread may already hold the space lock.
        self.released.lock().push(self.generation);
    }
}
