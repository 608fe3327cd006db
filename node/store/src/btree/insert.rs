//! Inserts and replaces records, splitting nodes as needed.

use super::cells::Cells;
use super::digest;
use super::pages::TxnPages;
use super::read::{MAX_DEPTH, node_of};
use crate::cache::Owned;
use crate::error::StoreError;
use crate::layout::{INNER_ORDER, PagePtr};
use crate::page::PageKind;
use crate::page::node::{self, CellValue, Node, ValueKind};
use crate::version::TreeRoot;

/// A writable inner node on the path to a leaf.
pub struct PathStep {
    pub pointer: PagePtr,
    pub owned: Owned,
    /// Index of the child that was followed.
    pub index: usize,
}

/// A writable leaf with the writable nodes above it, root first.
pub struct Path {
    /// Inner nodes.
    pub steps: Vec<PathStep>,
    /// The leaf.
    pub pointer: PagePtr,
    /// The frames of the leaf.
    pub owned: Owned,
}

/// A value that was replaced or removed.
pub struct OldValue {
    pub kind: ValueKind,
    /// The reference, empty for inline values.
    pub reference: Vec<u8>,
    /// The record's contribution to the digest of the tree.
    pub digest: u128,
}

impl OldValue {
    /// Copies what the caller needs to free the value and update the tree's totals later.
    pub fn of(key: &[u8], value: CellValue<'_>) -> OldValue {
        let reference = if value.kind == ValueKind::Inline { Vec::new() } else { value.bytes.to_vec() };
        OldValue { kind: value.kind, reference, digest: digest::of_record(key, value) }
    }
}

/// Detects sequential inserts, where each new key directly follows the previous one.
///
/// Loading sorted data produces such runs between existing records. Splitting in the middle during
/// a run would leave half-empty leaves that never fill up.
#[derive(Default)]
pub struct Run {
    tree: u32,
    last_key: Vec<u8>,
    length: u32,
}

/// Minimum length of a run. Random inserts are unlikely to reach it and keep splitting evenly.
const RUN_LENGTH: u32 = 8;

impl Run {
    /// Records that `key` is inserted at `index` of `leaf` and returns whether a run is under way.
    /// An insert at index 0 does not end a run, because its predecessor is in another leaf.
    fn continues(&mut self, tree: u32, leaf: Node<'_>, index: usize, key: &[u8]) -> bool {
        let follows = self.tree == tree
            && index.checked_sub(1).is_none_or(|before| {
                let suffix = self.last_key.strip_prefix(leaf.prefix());
                suffix.is_some_and(|suffix| suffix == leaf.suffix(before))
            });
        self.length = if follows { self.length.saturating_add(1) } else { 0 };
        self.tree = tree;
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.length >= RUN_LENGTH
    }
}

/// Walks to the leaf of `key`, making every node on the way writable.
pub fn descend(pages: &mut TxnPages, root: &mut TreeRoot, key: &[u8]) -> Result<Path, StoreError> {
    let mut steps: Vec<PathStep> = Vec::new();
    let mut from = root.pointer;
    loop {
        let (pointer, owned) = pages.writable(from)?;
        if pointer != from {
            relink(pages, root, steps.last_mut(), pointer);
        }
        let node = node_of(pages.cache().bytes(&owned), pointer)?;
        if node.is_leaf() {
            return Ok(Path { steps, pointer, owned });
        }
        if steps.len() >= MAX_DEPTH {
            return Err(StoreError::Corrupt { block: pointer.block, what: "tree deeper than possible" });
        }
        let index = node.child_index(key);
        from = node.child(index)?;
        steps.push(PathStep { pointer, owned, index });
    }
}

/// Points the parent, or the root if there is no parent, to the new location of a child.
pub fn relink(pages: &TxnPages, root: &mut TreeRoot, parent: Option<&mut PathStep>, child: PagePtr) {
    match parent {
        None => root.pointer = child,
        Some(step) => {
            let value = CellValue { kind: ValueKind::Inline, bytes: &child.encode() };
            let done = node::overwrite(pages.cache().bytes_mut(&mut step.owned), step.index, value);
            assert!(done, "all pointers have the same length");
        }
    }
}

/// Inserts a prepared value and returns the value that it replaced.
pub fn insert(
    pages: &mut TxnPages,
    root: &mut TreeRoot,
    run: &mut Run,
    key: &[u8],
    value: CellValue<'_>,
) -> Result<Option<OldValue>, StoreError> {
    if let Some(old) = insert_in_last_leaf(pages, root.tree, run, key, value) {
        return Ok(old);
    }
    let Path { mut steps, pointer, mut owned } = descend(pages, root, key)?;
    pages.set_last_leaf(root.tree, pointer);
    let bytes = pages.cache().bytes_mut(&mut owned);
    let found = Node::new(bytes).search(key);
    let mut in_run = false;
    let (index, old) = match found {
        Ok(index) => {
            let old = OldValue::of(key, Node::new(bytes).value(index));
            if node::replace(bytes, index, value) {
                return Ok(Some(old));
            }
            node::remove(bytes, index);
            (index, Some(old))
        }
        Err(index) => {
            in_run = run.continues(root.tree, Node::new(bytes), index, key);
            (index, None)
        }
    };
    if !insert_in_place(bytes, index, key, value) {
        // Reuse the buffer, because allocating one would cost as much as rebuilding the leaf.
        let mut cells = std::mem::take(pages.spare_cells());
        cells.clear_for(true);
        cells.append_node(Node::new(pages.cache().bytes(&owned)), None, key.len() + value.bytes.len());
        cells.insert(index, key, value);
        let ascending = in_run || index + 1 == cells.len() && is_rightmost(pages, &steps);
        lay_out(pages, root, &mut steps, WritableNode { pointer, owned, level: 0 }, cells, index, ascending)?;
    }
    Ok(old)
}

/// Tries to insert without a descent, since sorted writes mostly stay in one leaf. Returns `None`,
/// and changes nothing, if the key may belong to another leaf or the record does not fit.
fn insert_in_last_leaf(
    pages: &TxnPages,
    tree: u32,
    run: &mut Run,
    key: &[u8],
    value: CellValue<'_>,
) -> Option<Option<OldValue>> {
    let mut owned = pages.last_leaf(tree)?;
    let bytes = pages.cache().bytes_mut(&mut owned);
    match Node::new(bytes).search(key) {
        Ok(index) => {
            let old = OldValue::of(key, Node::new(bytes).value(index));
            node::replace(bytes, index, value).then_some(Some(old))
        }
        // Only the parent knows where a key before the first or after the last one belongs.
        Err(index) if index == 0 || index == Node::new(bytes).count() => None,
        Err(index) => insert_in_place(bytes, index, key, value).then(|| {
            run.continues(tree, Node::new(bytes), index, key);
            None
        }),
    }
}

fn is_rightmost(pages: &TxnPages, steps: &[PathStep]) -> bool {
    steps.iter().all(|step| step.index + 1 == Node::new(pages.cache().bytes(&step.owned)).count())
}

fn insert_in_place(bytes: &mut [u8], index: usize, key: &[u8], value: CellValue<'_>) -> bool {
    let prefix = Node::new(bytes).prefix().len();
    if !key.starts_with(Node::new(bytes).prefix()) {
        return false;
    }
    node::insert(bytes, index, &key[prefix..], value)
}

/// A writable node that is about to be rebuilt.
pub struct WritableNode {
    pub pointer: PagePtr,
    pub owned: Owned,
    pub level: u8,
}

/// Rebuilds `node` from `cells`. If they do not fit one page, splits the node and inserts the
/// separator into the parent, which may split in turn.
pub fn lay_out(
    pages: &mut TxnPages,
    root: &mut TreeRoot,
    steps: &mut Vec<PathStep>,
    mut node: WritableNode,
    mut cells: Cells,
    mut inserted: usize,
    ascending: bool,
) -> Result<(), StoreError> {
    loop {
        let level = node.level;
        if let Some(order) = cells.single_order() {
            let all = 0..cells.len();
            let now = build_at(pages, root.tree, node, &cells, all, order)?;
            relink(pages, root, steps.last_mut(), now);
            *pages.spare_cells() = cells;
            return Ok(());
        }
        let at = cells.split_at(inserted, ascending);
        let separator = cells.separator(at);
        let (low, high) = (0..at, at..cells.len());
        let (low_order, high_order) = (
            cells.order(&low).expect("split_at returns only splits that fit"),
            cells.order(&high).expect("split_at returns only splits that fit"),
        );
        let left = build_at(pages, root.tree, node, &cells, low, low_order)?;
        let (right, mut right_owned) = pages.create(high_order, kind_of(level), root.tree)?;
        cells.build(pages.cache().bytes_mut(&mut right_owned), level, high);
        relink(pages, root, steps.last_mut(), left);

        let right_pointer = right.encode();
        let value = CellValue { kind: ValueKind::Inline, bytes: &right_pointer };
        let Some(mut parent) = steps.pop() else {
            *pages.spare_cells() = cells;
            return grow_root(pages, root, level + 1, left, &separator, value);
        };
        let bytes = pages.cache().bytes_mut(&mut parent.owned);
        let index = parent.index + 1;
        if insert_in_place(bytes, index, &separator, value) {
            *pages.spare_cells() = cells;
            return Ok(());
        }
        cells.clear_for(false);
        cells.append_node(Node::new(bytes), None, separator.len() + right_pointer.len());
        cells.insert(index, &separator, value);
        inserted = index;
        node = WritableNode { pointer: parent.pointer, owned: parent.owned, level: level + 1 };
    }
}

/// Returns the page kind of a node on `level`.
pub fn kind_of(level: u8) -> PageKind {
    if level == 0 { PageKind::Leaf } else { PageKind::Inner }
}

/// Lays out the cells in the node's page, or in a replacement page if the order has changed.
pub fn build_at(
    pages: &mut TxnPages,
    tree: u32,
    mut node: WritableNode,
    cells: &Cells,
    range: std::ops::Range<usize>,
    order: u8,
) -> Result<PagePtr, StoreError> {
    if node.owned.order() == order {
        cells.build(pages.cache().bytes_mut(&mut node.owned), node.level, range);
        return Ok(node.pointer);
    }
    let (pointer, mut owned) = pages.create(order, kind_of(node.level), tree)?;
    cells.build(pages.cache().bytes_mut(&mut owned), node.level, range);
    pages.free(node.pointer);
    Ok(pointer)
}

fn grow_root(
    pages: &mut TxnPages,
    root: &mut TreeRoot,
    level: u8,
    left: PagePtr,
    separator: &[u8],
    right: CellValue<'_>,
) -> Result<(), StoreError> {
    let (pointer, mut owned) = pages.create(INNER_ORDER, PageKind::Inner, root.tree)?;
    let mut cells = Cells::new(false);
    cells.insert(0, &[], CellValue { kind: ValueKind::Inline, bytes: &left.encode() });
    cells.insert(1, separator, right);
    cells.build(pages.cache().bytes_mut(&mut owned), level, 0..2);
    root.pointer = pointer;
    Ok(())
}

/// Creates a tree that consists of one empty leaf.
pub fn create_tree(pages: &mut TxnPages, tree: u32) -> Result<TreeRoot, StoreError> {
    let (pointer, mut owned) = pages.create(0, PageKind::Leaf, tree)?;
    node::format(pages.cache().bytes_mut(&mut owned), 0);
    Ok(TreeRoot { tree, pointer, records: 0, outside: 0, digest: 0 })
}
