//! Buffers the index changes of a batch, so that they are merged into each posting list together.
//!
//! Commands rarely read an index, so most changes can wait until the batch ends. If an id changes
//! several times in one list, the last change wins.
//!
//! The equality lists of unique attributes are written after each command, because the next
//! command checks them for duplicates. This is cheap, since they are short and were just read.

use super::definition::{Index, Indexes};
use super::idset::IdSet;
use super::keys;
use super::posting::ListWriter;
use super::record::Kind;
use super::types::IndexTypes;
use crate::error::DirectoryError;
use crate::pace::yield_cpu_at;
use bindery_model::entry::{Attribute, Entry};
use bindery_model::schema::{AttrId, Schema};
use bindery_store::{TreeId, WriteTxn};
use std::cmp::Ordering;
use std::collections::BTreeMap;

struct Delta {
    /// The first eight bytes of the key. They decide most comparisons without touching the key.
    prefix: u64,
    key_start: usize,
    key_len: u32,
    add: bool,
    id: u64,
}

const PREFIX_BYTES: usize = size_of::<u64>();

/// The number of lists to write before yielding the CPU, about 0.5 ms of work.
const LISTS_PER_YIELD: usize = 128;

/// An entry with up to this many bytes of values buffers its keys as they come, even if some
/// repeat. A larger one could repeat a gram so often that the buffer would exceed its budget.
const SMALL_ENTRY_BYTES: usize = 8 << 10;

/// Pending changes to posting lists.
pub(crate) struct Deltas {
    keys: Vec<u8>,
    /// The changes to each tree, oldest first.
    lists: BTreeMap<TreeId, Vec<Delta>>,
    /// The index trees of unique attributes, whose equality lists are written after each command.
    prompt_trees: Vec<TreeId>,
    /// The changes to those equality lists.
    prompt: BTreeMap<TreeId, Vec<Delta>>,
    /// The buffer size above which the changes are written in mid-batch. They are sorted in
    /// memory, outside the budget of the page cache.
    bytes_max: usize,
}

impl Deltas {
    /// Creates an empty buffer with a budget of about `bytes_max`.
    pub(crate) fn new(bytes_max: usize, prompt_trees: Vec<TreeId>) -> Deltas {
        Deltas { keys: Vec::new(), lists: BTreeMap::new(), prompt_trees, prompt: BTreeMap::new(), bytes_max }
    }

    /// Sets the trees whose equality lists are written after each command. The caller must write
    /// all pending changes first.
    pub(crate) fn set_prompt_trees(&mut self, trees: Vec<TreeId>) {
        self.prompt_trees = trees;
    }

    /// Buffers one change. During an index build, removals are also recorded in a separate tree,
    /// because the build may still deliver a list that it read before the removal.
    fn change_list(&mut self, index: &Index, key: &[u8], id: u64, add: bool) {
        self.push(index.tree, key, id, add);
        if let Some(removed) = index.removed {
            self.push(removed, key, id, !add);
        }
    }

    fn push(&mut self, tree: TreeId, key: &[u8], id: u64, add: bool) {
        let key_start = self.keys.len();
        self.keys.extend_from_slice(key);
        let prefix = (0..PREFIX_BYTES).fold(0, |prefix, at| prefix << 8 | u64::from(key.get(at).copied().unwrap_or(0)));
        let prompt = self.prompt_trees.contains(&tree) && key.first() == Some(&(Kind::Equality as u8));
        let lists = if prompt { &mut self.prompt } else { &mut self.lists };
        lists.entry(tree).or_default().push(Delta { prefix, key_start, key_len: key.len() as u32, add, id });
    }

    /// Buffers the changes to all indexes when entry `id` changes from `old` to `new`. `old` is
    /// `None` for an add, and `new` is `None` for a delete.
    pub(crate) fn change(
        &mut self,
        indexes: &Indexes,
        schema: &Schema,
        id: u64,
        old: Option<&Entry>,
        new: Option<&Entry>,
    ) {
        let (old, new) = match (old, new) {
            (Some(old), Some(new)) => (old, new),
            (None, Some(entry)) => return self.all(indexes, schema, id, entry, true),
            (Some(entry), None) => return self.all(indexes, schema, id, entry, false),
            (None, None) => return,
        };
        let changed = changed_attributes(old, new);
        for (index, types) in keys::maintained(indexes) {
            if keys::concerns(index, &changed, schema) {
                match differing_values(index, types, schema, old, new) {
                    Some([old, new]) => self.change_index(index, IndexTypes::EQUALITY, schema, id, &old, &new),
                    None => self.change_index(index, types, schema, id, old, new),
                }
            }
        }
    }

    /// Buffers the changes to `types` of one index when entry `id` changes from `old` to `new`.
    pub(crate) fn change_index<V: AsRef<[u8]>>(
        &mut self,
        index: &Index,
        types: IndexTypes,
        schema: &Schema,
        id: u64,
        old: &Entry<V>,
        new: &Entry<V>,
    ) {
        keys::each_changed_key(index, types, (old, new), schema, |key, add| self.change_list(index, key, id, add));
    }

    fn all(&mut self, indexes: &Indexes, schema: &Schema, id: u64, entry: &Entry, add: bool) {
        let bytes: usize = entry.attributes.iter().flat_map(|own| &own.values).map(Vec::len).sum();
        for (index, types) in keys::maintained(indexes) {
            let mut buffer = |key: &[u8]| {
                if add {
                    // A new entry cannot be in the `removed` tree.
                    self.push(index.tree, key, id, true);
                } else {
                    self.change_list(index, key, id, false);
                }
            };
            if bytes <= SMALL_ENTRY_BYTES {
                keys::each_entry_key(index, types, entry, schema, &mut buffer);
            } else {
                keys::entry_keys(index, types, entry, schema).iter().for_each(|key| buffer(key));
            }
        }
    }

    /// Returns whether the buffer exceeds its budget and should be written.
    pub(crate) fn is_large(&self) -> bool {
        let count: usize = self.lists.values().map(Vec::len).sum();
        self.keys.len() + count * size_of::<Delta>() > self.bytes_max
    }

    /// Discards all pending changes.
    pub(crate) fn discard(&mut self) {
        (self.keys, self.lists, self.prompt) = Default::default();
    }

    /// Discards the changes to a tree that has been dropped.
    pub(crate) fn forget(&mut self, tree: TreeId) {
        self.lists.remove(&tree);
    }

    /// Writes the changes of one index, so that apply can read it.
    pub(crate) fn write_one(&mut self, txn: &mut WriteTxn, tree: TreeId) -> Result<(), DirectoryError> {
        self.end_command(txn)?;
        write(txn, self.lists.remove_entry(&tree), &self.keys)
    }

    /// Returns the pending additions to a list and the pending removals from it. Scans all pending
    /// changes to the tree.
    pub(crate) fn pending(&self, tree: TreeId, key: &[u8]) -> (IdSet, IdSet) {
        let own = |delta: &&Delta| key_of(delta, &self.keys) == key;
        let waiting = self.lists.get(&tree).into_iter().flatten();
        let last: BTreeMap<u64, bool> = waiting.filter(own).map(|delta| (delta.id, delta.add)).collect();
        let ids = |add| IdSet::from_sorted(last.iter().filter(|(_, own)| **own == add).map(|(id, _)| *id).collect());
        (ids(true), ids(false))
    }

    /// Writes the changes that the next command must see.
    pub(crate) fn end_command(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        if self.prompt.is_empty() { Ok(()) } else { write(txn, std::mem::take(&mut self.prompt), &self.keys) }
    }

    /// Writes all changes, ordered by tree and key.
    pub(crate) fn write(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        self.end_command(txn)?;
        write(txn, std::mem::take(&mut self.lists), &std::mem::take(&mut self.keys))
    }
}

fn key_of<'k>(delta: &Delta, keys: &'k [u8]) -> &'k [u8] {
    &keys[delta.key_start..delta.key_start + delta.key_len as usize]
}

fn compare_keys(a: &Delta, b: &Delta, keys: &[u8]) -> Ordering {
    a.prefix.cmp(&b.prefix).then_with(|| {
        if a.key_len.min(b.key_len) as usize <= PREFIX_BYTES {
            // The shorter key is a prefix of the other.
            a.key_len.cmp(&b.key_len)
        } else {
            key_of(a, keys).cmp(key_of(b, keys))
        }
    })
}

fn write(
    txn: &mut WriteTxn,
    lists: impl IntoIterator<Item = (TreeId, Vec<Delta>)>,
    keys: &[u8],
) -> Result<(), DirectoryError> {
    let (mut writer, mut added, mut removed) = (ListWriter::default(), Vec::new(), Vec::new());
    for (tree, mut list) in lists {
        // The sort must be stable, so that the last change to an id wins.
        list.sort_by(|a, b| compare_keys(a, b, keys).then(a.id.cmp(&b.id)));
        for (at, same) in list.chunk_by(|a, b| compare_keys(a, b, keys).is_eq()).enumerate() {
            yield_cpu_at(at, LISTS_PER_YIELD);
            added.clear();
            removed.clear();
            for last in same.chunk_by(|a, b| a.id == b.id).filter_map(<[Delta]>::last) {
                if last.add { added.push(last.id) } else { removed.push(last.id) }
            }
            writer.update(txn, tree, key_of(&same[0], keys), &removed, &added)?;
        }
    }
    Ok(())
}

/// Returns the attribute types whose values differ.
fn changed_attributes(old: &Entry, new: &Entry) -> Vec<AttrId> {
    // Usually both have the same attributes in the same order.
    let pairs = || old.attributes.iter().zip(&new.attributes);
    if old.attributes.len() == new.attributes.len() && pairs().all(|(a, b)| a.description == b.description) {
        return pairs().filter(|(a, b)| a.values != b.values).map(|(a, _)| a.description.id).collect();
    }
    let differs = |a: &Entry, b: &Entry| -> Vec<AttrId> {
        let changed =
            |attribute: &&Attribute| b.get(&attribute.description).is_none_or(|other| other.values != attribute.values);
        a.attributes.iter().filter(changed).map(|attribute| attribute.description.id).collect()
    };
    let mut changed = differs(old, new);
    changed.extend(differs(new, old));
    changed.sort_unstable_by_key(|id| id.0);
    changed.dedup();
    changed
}

/// Reduces both entries to the stretch of values in which they differ, if every value has an index
/// key of its own. Changing one member of a group then normalises one DN instead of all.
fn differing_values<'a>(
    index: &Index,
    types: IndexTypes,
    schema: &Schema,
    old: &'a Entry,
    new: &'a Entry,
) -> Option<[Entry<&'a Vec<u8>>; 2]> {
    let is_dn = schema.attribute_by_id(index.attribute)?.syntax.is_dn_valued();
    if !is_dn || types.without(IndexTypes::PRESENCE) != IndexTypes::EQUALITY {
        return None;
    }
    // Subtypes and options could repeat a value.
    let [old, new] = [old, new].map(|entry| {
        let mut indexed = entry.attributes.iter().filter(|own| keys::concerns(index, &[own.description.id], schema));
        indexed
            .next()
            .filter(|own| own.description.id == index.attribute && !own.values.is_empty() && indexed.next().is_none())
    });
    let (old, new) = (old?, new?);
    let head = old.values.iter().zip(&new.values).take_while(|(a, b)| a == b).count();
    let tail = old.values[head..].iter().rev().zip(new.values[head..].iter().rev()).take_while(|(a, b)| a == b).count();
    Some([old, new].map(|own| Entry {
        attributes: vec![Attribute::new(
            own.description.clone(),
            own.values[head..own.values.len() - tail].iter().collect(),
        )],
    }))
}
