//! The write transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::btree::cursor::Cursor;
use crate::btree::pages::TxnPages;
use crate::btree::relocate::{Misplaced, Search};
use crate::btree::{digest, insert, remove, search, value};
use crate::error::StoreError;
use crate::layout::{MAX_LABEL_BYTES, MAX_TREES, MAX_VALUE_BYTES, PagePtr, check_key};
use crate::loan::Loan;
use crate::page::node::ValueKind;
use crate::shared::Shared;
use crate::version::{TreeDigest, TreeId, TreeRoot, Version};
use crate::view::View;

/// The store's single write transaction. It sees its own writes. Dropping it without
/// [`WriteTxn::commit`] discards them.
pub struct WriteTxn {
    pages: TxnPages,
    roots: Vec<TreeRoot>,
    /// Detects sequential inserts.
    run: insert::Run,
    /// Set when a call has failed partway, which may have left the trees inconsistent.
    failed: bool,
    committed: bool,
    undo: Option<Undo>,
}

/// What the records that have changed since a savepoint held before it.
#[derive(Default)]
struct Undo {
    records: BTreeMap<(TreeId, Vec<u8>), Option<Vec<u8>>>,
    bytes: usize,
}

impl WriteTxn {
    pub(crate) fn new(shared: Arc<Shared>, generation: u64, roots: Vec<TreeRoot>) -> WriteTxn {
        let pages = TxnPages::new(shared, generation);
        WriteTxn { pages, roots, run: insert::Run::default(), failed: false, committed: false, undo: None }
    }

    fn find(&self, tree: TreeId) -> Result<usize, usize> {
        self.roots.binary_search_by_key(&tree.0, |root| root.tree)
    }

    fn root(&self, tree: TreeId) -> Option<PagePtr> {
        self.find(tree).ok().map(|index| self.roots[index].pointer)
    }

    fn usable(&self) -> Result<(), StoreError> {
        self.pages.shared().file.usable()?;
        if self.failed { Err(StoreError::TxnFailed) } else { Ok(()) }
    }

    /// Calls `read` with the value of `key`. The closure must neither block nor read from a store
    /// (`Reentrant`).
    pub fn get<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.usable()?;
        check_key(key)?;
        search::get(self.pages.cache(), self.root(tree), key, read)
    }

    /// Returns a copy of the value of `key`.
    pub fn get_vec(&self, tree: TreeId, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.get(tree, key, <[u8]>::to_vec)
    }

    /// Returns an unpositioned cursor over a tree.
    pub fn cursor(&self, tree: TreeId) -> Cursor<'_> {
        Cursor::new(self.pages.cache(), self.root(tree))
    }

    /// Works like [`View::lend`].
    pub fn lend(&self, bytes: usize) -> Option<Loan> {
        Loan::take(self.pages.shared(), bytes)
    }

    /// Returns the trees that have records.
    pub fn trees(&self) -> Vec<TreeId> {
        self.roots.iter().map(|root| TreeId(root.tree)).collect()
    }

    /// Works like [`View::tree_digests`], but includes this transaction's writes.
    pub fn tree_digests(&self) -> Vec<TreeDigest> {
        self.roots.iter().map(TreeDigest::of).collect()
    }

    /// Runs one modification, unpins its pages, and marks the transaction as failed on error.
    fn change<R>(&mut self, work: impl FnOnce(&mut Self) -> Result<R, StoreError>) -> Result<R, StoreError> {
        self.usable()?;
        let result = work(self);
        self.pages.unpin_all();
        self.failed |= result.is_err();
        result
    }

    /// Inserts or replaces a record with a key of 1 to 1,024 bytes and a value of up to 1 GiB.
    ///
    /// The transaction remains usable after `KeySize`, `ValueSize` and `TooManyTrees`. After any
    /// other error it must be dropped.
    pub fn put(&mut self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        check_key(key)?;
        if value.len() > MAX_VALUE_BYTES {
            return Err(StoreError::ValueSize(value.len()));
        }
        if self.find(tree).is_err() && self.roots.len() >= MAX_TREES {
            return Err(StoreError::TooManyTrees);
        }
        self.remember(tree, key)?;
        self.change(|txn| txn.put_checked(tree, key, value))
    }

    /// Sets a savepoint. From now on, the transaction keeps a copy of each record that it replaces
    /// or deletes. Savepoints do not nest, and [`Self::delete_tree`] is not allowed under one.
    pub fn save_point(&mut self) {
        assert!(self.undo.replace(Undo::default()).is_none(), "savepoints do not nest");
    }

    /// Returns the size of the keys and values kept since the savepoint.
    pub fn undo_bytes(&self) -> usize {
        self.undo.as_ref().map_or(0, |undo| undo.bytes)
    }

    /// Keeps the changes since the savepoint, and drops it.
    pub fn release_point(&mut self) {
        self.undo = None;
    }

    /// Restores the records and digests of the savepoint, and drops it.
    pub fn roll_back(&mut self) -> Result<(), StoreError> {
        for ((tree, key), value) in self.undo.take().expect("a savepoint is set").records {
            match value {
                Some(value) => self.put(tree, &key, &value)?,
                None => drop(self.delete(tree, &key)?),
            }
        }
        Ok(())
    }

    fn remember(&mut self, tree: TreeId, key: &[u8]) -> Result<(), StoreError> {
        let Some(undo) = &self.undo else { return Ok(()) };
        let place = (tree, key.to_vec());
        if undo.records.contains_key(&place) {
            return Ok(());
        }
        let value = self.get_vec(tree, key)?;
        if let Some(undo) = &mut self.undo {
            undo.bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            undo.records.insert(place, value);
        }
        Ok(())
    }

    fn put_checked(&mut self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let prepared = value::prepare(&mut self.pages, tree.0, value)?;
        self.pages.unpin_all();
        let index = match self.find(tree) {
            Ok(index) => index,
            Err(index) => {
                let root = insert::create_tree(&mut self.pages, tree.0)?;
                self.roots.insert(index, root);
                index
            }
        };
        let old = insert::insert(&mut self.pages, &mut self.roots[index], &mut self.run, key, prepared.cell())?;
        let root = &mut self.roots[index];
        root.outside += u64::from(matches!(prepared, value::Prepared::Reference(..)));
        root.digest = root.digest.wrapping_add(digest::of_record(key, prepared.cell()));
        match old {
            None => root.records += 1,
            Some(old) => {
                root.outside -= u64::from(old.kind != ValueKind::Inline);
                root.digest = root.digest.wrapping_sub(old.digest);
                value::free(&mut self.pages, old.kind, &old.reference, 0)?;
            }
        }
        Ok(())
    }

    /// Removes a record and returns whether it existed.
    pub fn delete(&mut self, tree: TreeId, key: &[u8]) -> Result<bool, StoreError> {
        self.usable()?;
        check_key(key)?;
        // Look the key up first, so that deleting a missing key copies no pages.
        if !search::contains(self.pages.cache(), self.root(tree), key)? {
            return Ok(false);
        }
        self.remember(tree, key)?;
        self.change(|txn| {
            let index = txn.find(tree).map_err(|_| StoreError::TxnFailed)?;
            let (old, left) = remove::remove(&mut txn.pages, &mut txn.roots[index], key)?;
            let root = &mut txn.roots[index];
            root.records -= 1;
            root.outside -= u64::from(old.kind != ValueKind::Inline);
            root.digest = root.digest.wrapping_sub(old.digest);
            if !left {
                txn.roots.remove(index);
            }
            value::free(&mut txn.pages, old.kind, &old.reference, 0)?;
            Ok(true)
        })
    }

    /// Removes a whole tree, if it exists. This reads the inner nodes, but reads the leaves only
    /// if the tree has values outside them.
    pub fn delete_tree(&mut self, tree: TreeId) -> Result<(), StoreError> {
        assert!(self.undo.is_none(), "a savepoint cannot restore a whole tree");
        let Ok(index) = self.find(tree) else { return self.usable() };
        self.change(|txn| {
            let root = txn.roots.remove(index);
            remove::free_tree(&mut txn.pages, &root)
        })
    }

    /// Moves about `limit` pages that extend beyond block `above` to lower free blocks, and
    /// returns the number moved. No record changes.
    ///
    /// The call resumes at `position` and updates it for the next call. It sets it to `None` when
    /// nothing is left to move or no lower blocks are free.
    pub fn relocate(
        &mut self,
        above: u64,
        position: &mut Option<(TreeId, Vec<u8>)>,
        limit: usize,
    ) -> Result<usize, StoreError> {
        self.usable()?;
        let (tree, from) = position.take().unwrap_or((TreeId(0), Vec::new()));
        let first = match self.find(tree) {
            Ok(index) | Err(index) => index,
        };
        let mut moved = 0;
        for index in first..self.roots.len() {
            let tree = TreeId(self.roots[index].tree);
            let from = if index == first { &from[..] } else { &[] };
            let cache = self.pages.cache();
            let mut search = Search { cache, above, from, limit: limit - moved, found: Vec::new() };
            search.tree(&self.roots[index])?;
            let found = search.found;
            for misplaced in &found {
                self.change(|txn| txn.move_page(tree, index, misplaced))?;
                moved += 1;
                if self.pages.end() > above {
                    return Ok(moved);
                }
            }
            if moved >= limit {
                *position = found.last().map(|last| (tree, last.key().to_vec()));
                return Ok(moved);
            }
        }
        Ok(moved)
    }

    fn move_page(&mut self, tree: TreeId, index: usize, misplaced: &Misplaced) -> Result<(), StoreError> {
        match misplaced {
            // The descent copies every node on the path, and copies get the lowest free blocks.
            Misplaced::Node(key) => insert::descend(&mut self.pages, &mut self.roots[index], key).map(drop),
            Misplaced::Value(key) => {
                let value = self.get_vec(tree, key)?;
                value.map_or(Ok(()), |value| self.put_checked(tree, key, &value))
            }
        }
    }

    pub(crate) fn shared(&self) -> &Shared {
        self.pages.shared()
    }

    /// Returns the pages for a tree builder, unless the store is poisoned.
    pub(crate) fn building_pages(&mut self) -> Result<&mut TxnPages, StoreError> {
        self.pages.shared().file.usable()?;
        Ok(&mut self.pages)
    }

    /// Checks that a builder may start `tree` while `others` more trees are under construction.
    pub(crate) fn check_new_tree(&self, tree: TreeId, others: usize) -> Result<(), StoreError> {
        self.usable()?;
        if self.find(tree).is_ok() {
            return Err(StoreError::TreeExists(tree.0));
        }
        if self.roots.len() + others >= MAX_TREES { Err(StoreError::TooManyTrees) } else { Ok(()) }
    }

    /// Adds a tree that a builder has completed.
    pub(crate) fn add_built_tree(&mut self, root: TreeRoot) {
        let index =
            self.find(TreeId(root.tree)).expect_err("building began without the tree, and holds the transaction");
        self.roots.insert(index, root);
    }

    /// Publishes the changes atomically, with a label of up to 256 bytes. They become durable with
    /// the next checkpoint.
    pub fn commit(mut self, label: &[u8]) -> Result<View, StoreError> {
        self.usable()?;
        if label.len() > MAX_LABEL_BYTES {
            return Err(StoreError::LabelSize(label.len()));
        }
        let shared = Arc::clone(self.pages.shared());
        let generation = self.pages.generation();
        let roots = std::mem::take(&mut self.roots);
        let version = Arc::new(Version::new(generation, label.to_vec(), roots, Arc::clone(&shared.released)));
        shared.space.lock().commit(generation, self.pages.freed(), || {
            shared.cache.publish(generation);
            shared.current.store(Arc::clone(&version));
        });
        self.committed = true;
        Ok(View::new(Arc::clone(&shared), version))
    }
}

impl Drop for WriteTxn {
    fn drop(&mut self) {
        let shared = self.pages.shared();
        if !self.committed {
            shared.space.lock().abort();
        }
        shared.writer.release();
    }
}
