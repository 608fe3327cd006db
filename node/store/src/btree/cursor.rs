//! Iteration in key order. A cursor owns a copy of its leaf, so it holds neither a frame nor an
//! epoch between calls.

use super::read::{MAX_DEPTH, node_of, with_page_for};
use super::value;
use crate::cache::{Cache, Claimant};
use crate::error::StoreError;
use crate::layout::PagePtr;
use crate::page::node::{Node, ValueKind, decode_reference};

/// After this many consecutive leaves a cursor counts as a scan and may evict only cold pages. A
/// short range is worth caching, but an export or an unindexed search must not flush the cache.
const SCAN_LEAVES: u32 = 16;

/// A position in one tree of one version, movable in key order.
pub struct Cursor<'a> {
    cache: &'a Cache,
    root: Option<PagePtr>,
    /// The inner nodes from the root down, each with the index of the child that was followed.
    path: Vec<(PagePtr, usize)>,
    leaf: Vec<u8>,
    leaf_pointer: Option<PagePtr>,
    index: usize,
    key: Vec<u8>,
    outside: Vec<u8>,
    is_outside: bool,
    valid: bool,
    keys_only: bool,
    /// Leaves walked since the last seek.
    walked: u32,
}

/// Which child to take on the way down.
#[derive(Clone, Copy)]
enum Towards<'k> {
    Key(&'k [u8]),
    First,
    Last,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(cache: &'a Cache, root: Option<PagePtr>) -> Cursor<'a> {
        Cursor {
            cache,
            root,
            path: Vec::new(),
            leaf: Vec::new(),
            leaf_pointer: None,
            index: 0,
            key: Vec::new(),
            outside: Vec::new(),
            is_outside: false,
            valid: false,
            keys_only: false,
            walked: 0,
        }
    }

    /// Skips loading values that are stored outside their leaf. [`Cursor::value`] returns an empty
    /// slice for them.
    pub fn keys_only(mut self) -> Self {
        self.keys_only = true;
        self
    }

    /// Moves to the first key >= `key`.
    pub fn seek(&mut self, key: &[u8]) -> Result<bool, StoreError> {
        if !self.walk_to_leaf(Towards::Key(key))? {
            return Ok(false);
        }
        self.index = match Node::new(&self.leaf).search(key) {
            Ok(index) | Err(index) => index,
        };
        self.settle_forward()
    }

    /// Moves to the last key < `key`.
    pub fn seek_last_before(&mut self, key: &[u8]) -> Result<bool, StoreError> {
        if !self.walk_to_leaf(Towards::Key(key))? {
            return Ok(false);
        }
        self.index = match Node::new(&self.leaf).search(key) {
            Ok(index) | Err(index) => index,
        };
        self.step_back()
    }

    /// Moves to the first key.
    pub fn seek_first(&mut self) -> Result<bool, StoreError> {
        if !self.walk_to_leaf(Towards::First)? {
            return Ok(false);
        }
        self.index = 0;
        self.settle_forward()
    }

    /// Moves to the last key.
    pub fn seek_last(&mut self) -> Result<bool, StoreError> {
        if !self.walk_to_leaf(Towards::Last)? {
            return Ok(false);
        }
        self.index = Node::new(&self.leaf).count();
        self.step_back()
    }

    /// Returns whether the cursor is positioned on a record.
    pub fn valid(&self) -> bool {
        self.valid
    }

    /// Returns the current key, or an empty slice if the cursor is not valid.
    pub fn key(&self) -> &[u8] {
        if self.valid { &self.key } else { &[] }
    }

    /// Returns the current value, or an empty slice if the cursor is not valid.
    pub fn value(&self) -> &[u8] {
        if !self.valid {
            &[]
        } else if self.is_outside {
            &self.outside
        } else {
            Node::new(&self.leaf).value(self.index).bytes
        }
    }

    /// Moves to the next record. At the end, invalidates the cursor and returns false.
    #[allow(clippy::should_implement_trait)] // A fallible, lending cursor is not an Iterator.
    pub fn next(&mut self) -> Result<bool, StoreError> {
        if !self.valid {
            return Ok(false);
        }
        self.index += 1;
        self.settle_forward()
    }

    /// Moves to the previous record. At the start, invalidates the cursor and returns false.
    pub fn prev(&mut self) -> Result<bool, StoreError> {
        if !self.valid {
            return Ok(false);
        }
        self.step_back()
    }

    /// Passes the value of each key that starts with `prefix` to `visit`, until that returns true.
    /// This is faster than [`Cursor::next`], because it assembles few of the keys.
    pub fn any_value(mut self, prefix: &[u8], mut visit: impl FnMut(&[u8]) -> bool) -> Result<bool, StoreError> {
        // The value after the last one may have megabytes.
        self.keys_only = true;
        self.seek(prefix)?;
        while self.valid && self.key.starts_with(prefix) {
            self.load_value()?;
            if visit(self.value()) {
                return Ok(true);
            }
            let node = Node::new(&self.leaf);
            // The current key starts with both prefixes, so the longer one contains the other.
            let rest = prefix.get(node.prefix().len()..).unwrap_or_default();
            let is_wanted = |index| rest.is_empty() || node.suffix(index).starts_with(rest);
            for index in self.index + 1..node.count() {
                let cell = node.value(index);
                if cell.kind != ValueKind::Inline || !is_wanted(index) {
                    break;
                }
                if visit(cell.bytes) {
                    return Ok(true);
                }
                self.index = index;
            }
            self.next()?;
        }
        Ok(false)
    }

    /// Moves to the record at `index`, or into the next leaf if `index` is past the end.
    fn settle_forward(&mut self) -> Result<bool, StoreError> {
        self.valid = false;
        while self.index >= Node::new(&self.leaf).count() {
            if !self.neighbour(true)? {
                return Ok(false);
            }
            self.index = 0;
        }
        self.load_record()
    }

    /// Moves to the record before `index`.
    fn step_back(&mut self) -> Result<bool, StoreError> {
        self.valid = false;
        while self.index == 0 {
            if !self.neighbour(false)? {
                return Ok(false);
            }
            self.index = Node::new(&self.leaf).count();
        }
        self.index -= 1;
        self.load_record()
    }

    fn load_record(&mut self) -> Result<bool, StoreError> {
        let node = Node::new(&self.leaf);
        self.key.clear();
        node.append_key(self.index, &mut self.key);
        let cell = node.value(self.index);
        self.is_outside = cell.kind != ValueKind::Inline;
        if self.is_outside {
            self.outside.clear();
            if !self.keys_only {
                self.load_value()?;
            }
        }
        self.valid = true;
        Ok(true)
    }

    /// Loads the value that [`Cursor::keys_only`] has skipped. The cursor must be on a record.
    pub fn load_value(&mut self) -> Result<(), StoreError> {
        if !self.is_outside {
            return Ok(());
        }
        let mut outside = std::mem::take(&mut self.outside);
        outside.clear();
        if outside.capacity() < self.value_bytes()? {
            // Growing would copy the last value, and both may have megabytes.
            outside = Vec::new();
        }
        self.append_value(&mut outside)?;
        self.outside = outside;
        Ok(())
    }

    /// Returns the length of the value without loading it. The cursor must be on a record.
    pub fn value_bytes(&self) -> Result<usize, StoreError> {
        Ok(if self.is_outside { self.reference()?.1 } else { self.value().len() })
    }

    /// Copies the value from its pages to the end of `out`. The cursor must be on a record.
    pub fn append_value(&self, out: &mut Vec<u8>) -> Result<(), StoreError> {
        if !self.is_outside {
            out.extend_from_slice(self.value());
            return Ok(());
        }
        let (kind, length, pointer) = self.reference()?;
        if kind == ValueKind::Chain {
            return value::append_chain(self.cache, length, pointer, out);
        }
        value::with_outside(self.cache, self.claimant(), kind, length, pointer, |bytes| out.extend_from_slice(bytes))
    }

    /// Returns the kind, the length and the page of a value outside its leaf.
    fn reference(&self) -> Result<(ValueKind, usize, PagePtr), StoreError> {
        let cell = Node::new(&self.leaf).value(self.index);
        let (length, pointer) = decode_reference(cell.bytes, self.leaf_pointer.map_or(0, |leaf| leaf.block))?;
        Ok((cell.kind, length, pointer))
    }

    /// Returns the current value without copying a long one. Call it once per record.
    pub fn take_value(&mut self) -> Vec<u8> {
        if self.valid && self.is_outside { std::mem::take(&mut self.outside) } else { self.value().to_vec() }
    }

    fn claimant(&self) -> Claimant<'static> {
        if self.walked < SCAN_LEAVES { Claimant::Reader } else { Claimant::Scan }
    }

    fn walk_to_leaf(&mut self, towards: Towards<'_>) -> Result<bool, StoreError> {
        self.walked = 0;
        self.valid = false;
        self.path.clear();
        let Some(root) = self.root else { return Ok(false) };
        self.descend(root, towards)?;
        Ok(true)
    }

    /// Descends from `pointer`, records the path and copies the leaf.
    fn descend(&mut self, mut pointer: PagePtr, towards: Towards<'_>) -> Result<(), StoreError> {
        loop {
            if self.path.len() > MAX_DEPTH {
                return Err(StoreError::Corrupt { block: pointer.block, what: "tree deeper than possible" });
            }
            let claimant = self.claimant();
            let leaf = &mut self.leaf;
            let down = with_page_for(self.cache, pointer, claimant, |bytes| {
                let node = node_of(bytes, pointer)?;
                if node.is_leaf() {
                    leaf.clear();
                    leaf.extend_from_slice(bytes);
                    return Ok(None);
                }
                let index = match towards {
                    Towards::Key(key) => node.child_index(key),
                    Towards::First => 0,
                    Towards::Last => node.count() - 1,
                };
                Ok(Some((index, node.child(index)?)))
            })?;
            match down {
                None => {
                    self.leaf_pointer = Some(pointer);
                    return Ok(());
                }
                Some((index, child)) => {
                    self.path.push((pointer, index));
                    pointer = child;
                }
            }
        }
    }

    /// Moves to the next or previous leaf. Returns false if there is none.
    fn neighbour(&mut self, forward: bool) -> Result<bool, StoreError> {
        self.walked = self.walked.saturating_add(1);
        while let Some((pointer, index)) = self.path.pop() {
            let target = if forward { Some(index + 1) } else { index.checked_sub(1) };
            let Some(target) = target else { continue };
            let child = with_page_for(self.cache, pointer, Claimant::Reader, |bytes| {
                let node = node_of(bytes, pointer)?;
                if target < node.count() { node.child(target).map(Some) } else { Ok(None) }
            })?;
            if let Some(child) = child {
                self.path.push((pointer, target));
                self.descend(child, if forward { Towards::First } else { Towards::Last })?;
                return Ok(true);
            }
        }
        Ok(false)
    }
}
