//! Read access to one published version.

use std::sync::Arc;

use crate::btree::cursor::Cursor;
use crate::btree::search;
use crate::error::StoreError;
use crate::layout::check_key;
use crate::loan::Loan;
use crate::shared::Shared;
use crate::version::{TreeDigest, TreeId, Version};

/// A read-only snapshot of one published version, cheap to create and clone. It prevents reuse of
/// the version's blocks in the file, but pins no pages in memory.
#[derive(Clone)]
pub struct View {
    shared: Arc<Shared>,
    version: Arc<Version>,
}

impl View {
    pub(crate) fn new(shared: Arc<Shared>, version: Arc<Version>) -> View {
        View { shared, version }
    }

    /// Returns the label that was passed to commit.
    pub fn label(&self) -> Vec<u8> {
        self.version.label.clone()
    }

    /// Returns the version number. It is greater than that of every version that this one derives
    /// from, also across restarts.
    pub fn generation(&self) -> u64 {
        self.version.generation
    }

    /// Calls `read` with the value of `key`. The closure runs inside an epoch, so it must neither
    /// block nor read from a store (`Reentrant`).
    pub fn get<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.shared.file.usable()?;
        check_key(key)?;
        search::get(&self.shared.cache, self.version.root(tree.0), key, read)
    }

    /// Returns a copy of the value of `key`.
    pub fn get_vec(&self, tree: TreeId, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.get(tree, key, <[u8]>::to_vec)
    }

    /// Returns an unpositioned cursor. A tree that does not exist appears empty.
    pub fn cursor(&self, tree: TreeId) -> Cursor<'_> {
        Cursor::new(&self.shared.cache, self.version.root(tree.0))
    }

    /// Shrinks the cache by `bytes`, or by as much as it can spare. This may write dirty pages.
    /// Returns `None` for an amount that is too small to matter.
    pub fn lend(&self, bytes: usize) -> Option<Loan> {
        Loan::take(&self.shared, bytes)
    }

    /// Works like [`View::lend`] for any amount, but returns `None` unless it gets all of it.
    pub fn lend_all(&self, bytes: usize) -> Option<Loan> {
        Loan::take_all(&self.shared, bytes)
    }

    /// Returns the trees of this version in ascending order.
    pub fn trees(&self) -> Result<Vec<TreeId>, StoreError> {
        Ok(self.version.roots.iter().map(|root| TreeId(root.tree)).collect())
    }

    /// Returns the digest of each tree, ordered by tree. A digest depends only on the records.
    pub fn tree_digests(&self) -> Vec<TreeDigest> {
        self.version.roots.iter().map(TreeDigest::of).collect()
    }

    /// Returns the digest of one tree, or `None` if it does not exist.
    pub fn tree_digest(&self, tree: TreeId) -> Option<TreeDigest> {
        let index = self.version.roots.binary_search_by_key(&tree.0, |root| root.tree).ok()?;
        Some(TreeDigest::of(&self.version.roots[index]))
    }

    /// Returns the number of records in a tree, or 0 if it does not exist.
    pub fn records(&self, tree: TreeId) -> u64 {
        self.tree_digest(tree).map_or(0, |digest| digest.records)
    }
}
