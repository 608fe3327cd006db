//! Verifies the structure and the space accounting of a whole store.

use xxhash_rust::xxh3::Xxh3Default;

use super::digest;
use super::read::{MAX_DEPTH, node_of};
use super::value;
use crate::error::StoreError;
use crate::layout::{FIXED_BLOCKS, PagePtr, REGION_BLOCKS};
use crate::page;
use crate::page::node::{self, Node, ValueKind, decode_reference, reference_hash};
use crate::shared::Shared;
use crate::version::{TreeRoot, Version};

/// The space that one tree uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeSize {
    /// The tree number.
    pub tree: u32,
    /// Number of records.
    pub records: u64,
    /// Number of pages, including value pages.
    pub pages: u64,
    /// Blocks that these pages occupy.
    pub blocks: u64,
    /// Bytes of live data in nodes. The rest of a node is free space or garbage.
    pub node_bytes_used: u64,
}

/// The totals of a successful verification.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VerifyReport {
    /// Number of trees.
    pub trees: u64,
    /// Number of records.
    pub records: u64,
    /// Number of pages, including value pages.
    pub pages: u64,
    /// Blocks reachable from the version, plus the fixed blocks.
    pub reachable_blocks: u64,
    /// Freed blocks that cannot be reused yet, plus the blocks of the open transaction.
    pub deferred_blocks: u64,
    /// Free blocks.
    pub free_blocks: u64,
    /// The size of each tree, ordered by tree number.
    pub sizes: Vec<TreeSize>,
}

/// Blocks accounted for so far.
struct Account {
    words: Vec<u64>,
}

impl Account {
    fn add(&mut self, block: u64, order: u8) -> Result<(), StoreError> {
        for b in block..block + (1 << order) {
            let Some(word) = self.words.get_mut((b / 64) as usize) else {
                return Err(StoreError::Corrupt { block, what: "outside the file" });
            };
            if *word & 1 << (b % 64) != 0 {
                return Err(StoreError::Corrupt { block: b, what: "a block with two owners" });
            }
            *word |= 1 << (b % 64);
        }
        Ok(())
    }

    fn count(&self) -> u64 {
        self.words.iter().map(|word| u64::from(word.count_ones())).sum()
    }
}

/// The key range, level and tree that a node must have.
struct Expected<'k> {
    low: Option<&'k [u8]>,
    high: Option<&'k [u8]>,
    level: Option<u8>,
    tree: u32,
    depth: usize,
}

/// The totals of a subtree. Those of a whole tree must match its [`TreeRoot`].
#[derive(Default)]
struct Sums {
    records: u64,
    outside: u64,
    digest: u128,
}

struct Walk<'a> {
    shared: &'a Shared,
    pace: &'a mut dyn FnMut(usize) -> bool,
    account: Account,
    report: VerifyReport,
    /// The size of the current tree so far.
    size: TreeSize,
}

/// Checks the newest version and accounts for all blocks.
pub fn verify(shared: &Shared, pace: &mut dyn FnMut(usize) -> bool) -> Result<VerifyReport, StoreError> {
    shared.file.usable()?;
    let (version, snapshot) = {
        let mut space = shared.space.lock();
        (shared.current.load_full(), space.snapshot())
    };
    let account = Account { words: vec![0; snapshot.used.len()] };
    let size = TreeSize { tree: 0, records: 0, pages: 0, blocks: 0, node_bytes_used: 0 };
    let mut walk = Walk { shared, pace, account, report: VerifyReport::default(), size };
    let blocks = snapshot.used.len() as u64 * 64;
    for region in 0..blocks.div_ceil(REGION_BLOCKS) {
        for fixed in 0..FIXED_BLOCKS {
            walk.account.add(region * REGION_BLOCKS + fixed, 0)?;
        }
    }
    walk.version(&version)?;
    walk.report.reachable_blocks = walk.account.count();
    for (block, order) in snapshot.deferred.iter().chain(&snapshot.uncommitted) {
        walk.account.add(*block, *order)?;
        walk.report.deferred_blocks += 1 << order;
    }
    for pointer in &snapshot.staged {
        walk.account.add(pointer.block, pointer.order)?;
    }
    for (at, (used, owned)) in snapshot.used.iter().zip(&walk.account.words).enumerate() {
        if used != owned {
            let block = at as u64 * 64 + u64::from((used ^ owned).trailing_zeros());
            let what = if used & !owned != 0 { "used but owned by nobody" } else { "owned but marked free" };
            return Err(StoreError::Corrupt { block, what });
        }
        walk.report.free_blocks += u64::from(used.count_zeros());
    }
    Ok(walk.report)
}

fn key_at(node: Node<'_>, index: usize) -> Vec<u8> {
    [node.prefix(), node.suffix(index)].concat()
}

impl Walk<'_> {
    fn version(&mut self, version: &Version) -> Result<(), StoreError> {
        for root in &version.roots {
            self.tree(root)?;
        }
        Ok(())
    }

    fn tree(&mut self, root: &TreeRoot) -> Result<(), StoreError> {
        let corrupt = |what| StoreError::Corrupt { block: root.pointer.block, what };
        self.report.trees += 1;
        self.size = TreeSize { tree: root.tree, records: root.records, pages: 0, blocks: 0, node_bytes_used: 0 };
        let expected = Expected { low: None, high: None, level: None, tree: root.tree, depth: MAX_DEPTH };
        let sums = self.node(root.pointer, &expected)?;
        if sums.records != root.records {
            return Err(corrupt("record count of the tree"));
        }
        if sums.outside != root.outside {
            return Err(corrupt("outside value count of the tree"));
        }
        if sums.digest != root.digest {
            return Err(corrupt("digest of the tree"));
        }
        self.report.records += sums.records;
        self.report.pages += self.size.pages;
        self.report.sizes.push(self.size);
        Ok(())
    }

    /// Accounts for a page and returns its bytes. Only dirty pages come from the cache. All others
    /// are read from the file, even if they are cached.
    fn page(&mut self, pointer: PagePtr) -> Result<Vec<u8>, StoreError> {
        self.account.add(pointer.block, pointer.order)?;
        self.size.pages += 1;
        self.size.blocks += 1 << pointer.order;
        if !(self.pace)(pointer.bytes()) {
            return Err(StoreError::Cancelled);
        }
        if let Some(bytes) = self.shared.cache.copy_if_dirty(pointer)? {
            return Ok(bytes);
        }
        let bytes = self.shared.file.probe(pointer)?;
        page::verify(&bytes, pointer)?;
        Ok(bytes)
    }

    /// Checks a subtree and returns its totals.
    fn node(&mut self, pointer: PagePtr, expected: &Expected<'_>) -> Result<Sums, StoreError> {
        let corrupt = |what| StoreError::Corrupt { block: pointer.block, what };
        let bytes = self.page(pointer)?;
        let node = node_of(&bytes, pointer)?;
        node::check(&bytes).map_err(corrupt)?;
        node::check_order(&bytes).map_err(corrupt)?;
        if expected.depth == 0 || expected.level.is_some_and(|level| level != node.level()) {
            return Err(corrupt("level"));
        }
        self.size.node_bytes_used += node.used_bytes() as u64;
        if page::tree(&bytes) != expected.tree {
            return Err(corrupt("page of another tree"));
        }
        // The keys are in order, so the outer ones decide. An inner node does not use its first.
        let (count, first) = (node.count(), usize::from(!node.is_leaf()));
        if first < count
            && (expected.low.is_some_and(|low| key_at(node, first).as_slice() < low)
                || expected.high.is_some_and(|high| key_at(node, count - 1).as_slice() >= high))
        {
            return Err(corrupt("key outside the range of its node"));
        }
        match node.is_leaf() {
            true if count == 0 => Err(corrupt("empty leaf")),
            true => self.records(node, pointer),
            false => self.children(node, expected),
        }
    }

    fn children(&mut self, node: Node<'_>, expected: &Expected<'_>) -> Result<Sums, StoreError> {
        let keys: Vec<Vec<u8>> = (0..node.count()).map(|index| key_at(node, index)).collect();
        let mut sums = Sums::default();
        for index in 0..keys.len() {
            let within = Expected {
                low: if index > 0 { Some(&keys[index]) } else { expected.low },
                high: keys.get(index + 1).map(Vec::as_slice).or(expected.high),
                level: node.level().checked_sub(1),
                tree: expected.tree,
                depth: expected.depth - 1,
            };
            let child = self.node(node.child(index)?, &within)?;
            sums.records += child.records;
            sums.outside += child.outside;
            sums.digest = sums.digest.wrapping_add(child.digest);
        }
        Ok(sums)
    }

    fn records(&mut self, leaf: Node<'_>, at: PagePtr) -> Result<Sums, StoreError> {
        let (mut sums, mut key) = (Sums { records: leaf.count() as u64, ..Sums::default() }, Vec::new());
        for index in 0..leaf.count() {
            key.clear();
            leaf.append_key(index, &mut key);
            let value = leaf.value(index);
            sums.digest = sums.digest.wrapping_add(digest::of_record(&key, value));
            if value.kind != ValueKind::Inline {
                sums.outside += 1;
                self.outside(value.kind, value.bytes, at)?;
            }
        }
        Ok(sums)
    }

    fn outside(&mut self, kind: ValueKind, reference: &[u8], at: PagePtr) -> Result<(), StoreError> {
        let (length, pointer) = decode_reference(reference, at.block)?;
        let first = self.page(pointer)?;
        let mut hasher = Xxh3Default::new();
        if kind == ValueKind::Chain {
            for part in value::chain_pages(&self.shared.cache, pointer, length)? {
                hasher.update(page::payload(&self.page(part)?));
            }
        } else {
            hasher.update(page::payload(&first));
        }
        if hasher.digest() != reference_hash(reference) {
            return Err(StoreError::Corrupt { block: pointer.block, what: "hash of a value" });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use super::*;
    use crate::layout::BLOCK_BYTES;
    use crate::page::PageKind;
    use crate::page::node::CellValue;
    use crate::{OsFiles, Store, StoreOptions, TreeId};

    /// Returns the leaf that holds `key` in a store's file.
    fn leaf_with(file: &mut [u8], key: u8) -> &mut [u8] {
        let pages = (FIXED_BLOCKS as usize * BLOCK_BYTES..file.len()).step_by(BLOCK_BYTES);
        // Byte 13 of a header is the page's order.
        let mut leaves = pages
            .filter(|at| page::kind(&file[*at..]) == Some(PageKind::Leaf))
            .map(|at| at..at + (BLOCK_BYTES << file[at + 13]));
        let place = leaves.find(|place| Node::new(&file[place.clone()]).search(&[key]).is_ok()).unwrap();
        &mut file[place]
    }

    #[test]
    fn a_key_beyond_either_end_of_its_leaf_is_found() {
        for stray in [0, u8::MAX] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("store");
            let open = || Store::open(Arc::new(OsFiles), &path, StoreOptions::default()).unwrap();
            let store = open();
            let mut txn = store.begin();
            (0..=u8::MAX).for_each(|key| txn.put(TreeId(1), &[key], &[0; 500]).unwrap());
            txn.commit(b"").unwrap();
            store.checkpoint().unwrap();
            drop(store);

            let mut file = std::fs::read(&path).unwrap();
            let leaf = leaf_with(&mut file, 128);
            let index = if stray == 0 { 0 } else { Node::new(leaf).count() - 1 };
            node::remove(leaf, index);
            assert!(node::insert(leaf, index, &[stray], CellValue { kind: ValueKind::Inline, bytes: &[] }));
            page::seal(leaf);
            std::fs::write(&path, file).unwrap();
            let error = open().verify().unwrap_err();
            assert_matches!(error, StoreError::Corrupt { what: "key outside the range of its node", .. }, "{error}");
        }
    }
}
