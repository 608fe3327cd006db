//! Buffers the index changes of a batch, so that they are merged into each posting list together.
//!
//! Commands rarely read an index, so most changes can wait. When the batch ends, they join the
//! backlog, which is written once a tree has collected enough. If an id changes several times in
//! one list, the last change wins.
//!
//! The equality lists of unique attributes are written after each command, because the next
//! command checks them for duplicates. This is cheap, since they are short and were just read.

use super::definition::{Index, Indexes};
use super::keys;
use super::posting::ListWriter;
use super::record::Kind;
use super::types::IndexTypes;
use crate::error::DirectoryError;
use crate::pace::yield_cpu_at;
use crate::tree::backlog::{Backlog, Change, Edit, Run, compare_tails, head_of};
use bindery_model::entry::{Attribute, Entry};
use bindery_model::schema::{AttrId, Schema};
use bindery_store::{TreeId, WriteTxn};
use std::collections::{BTreeMap, BinaryHeap};

struct Delta {
    /// See [`head_of`]. It decides most comparisons without touching the key.
    head: u64,
    key_start: usize,
    key_len: u32,
    edit: Edit,
    id: u64,
}

/// A tree's backlog is due when it has more changes. Other writes wait while it is written: a few
/// milliseconds, or 100 if its pages are not cached. A longer backlog would save little more.
const BACKLOG_CHANGES: usize = 1024;

/// A batch with more changes to one tree writes them at once. A run would be a large second copy.
const RUN_CHANGES_MAX: usize = 4 * BACKLOG_CHANGES;

/// Room for the changes of a few entries to one tree.
const USUAL_DELTAS: usize = 32;

/// The number of lists to write before yielding the CPU, about 0.5 ms of work.
const LISTS_PER_YIELD: usize = 128;

/// An entry with up to this many bytes of values buffers its keys as they come, even if some
/// repeat. A larger one could repeat a gram so often that the buffer would exceed its budget.
const SMALL_ENTRY_BYTES: usize = 8 << 10;

/// Pending changes to posting lists.
pub(crate) struct Deltas {
    /// The changes of earlier batches, which precede all others.
    backlog: Backlog,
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
    /// Creates a buffer on top of `backlog`, with a budget of about `bytes_max`.
    pub(crate) fn new(backlog: Backlog, bytes_max: usize, prompt_trees: Vec<TreeId>) -> Deltas {
        Deltas { backlog, keys: Vec::new(), lists: BTreeMap::new(), prompt_trees, prompt: BTreeMap::new(), bytes_max }
    }

    /// Sets the trees whose equality lists are written after each command. The caller must write
    /// all pending changes first.
    pub(crate) fn set_prompt_trees(&mut self, trees: Vec<TreeId>) {
        self.prompt_trees = trees;
    }

    /// Buffers one change. During an index build, removals are also recorded in a separate tree,
    /// because the build may still deliver a list that it read before the removal.
    fn change_list(&mut self, index: &Index, key: &[u8], id: u64, add: bool) {
        let edit = |add| if add { Edit::Add } else { Edit::Remove };
        self.push(index.tree, key, id, edit(add));
        if let Some(removed) = index.removed {
            self.push(removed, key, id, edit(!add));
        }
    }

    fn push(&mut self, tree: TreeId, key: &[u8], id: u64, edit: Edit) {
        let delta = Delta { head: head_of(key), key_start: self.keys.len(), key_len: key.len() as u32, edit, id };
        self.keys.extend_from_slice(key);
        let prompt = key.first() == Some(&(Kind::Equality as u8)) && self.prompt_trees.contains(&tree);
        let lists = if prompt { &mut self.prompt } else { &mut self.lists };
        lists.entry(tree).or_insert_with(|| Vec::with_capacity(USUAL_DELTAS)).push(delta);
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
        for (index, types) in keys::concerned(indexes, &changed_attributes(old, new), schema) {
            match differing_values(index, types, schema, old, new) {
                Some([old, new]) => self.change_index(index, IndexTypes::EQUALITY, schema, id, &old, &new),
                None => self.change_index(index, types, schema, id, old, new),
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
                    self.push(index.tree, key, id, Edit::AddNew);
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

    /// Discards the changes since the last [`Self::write`].
    pub(crate) fn discard(&mut self) {
        (self.keys, self.lists, self.prompt) = Default::default();
    }

    /// Discards the changes to a tree that has been dropped.
    pub(crate) fn forget(&mut self, tree: TreeId) {
        self.lists.remove(&tree);
        self.backlog.take(tree);
    }

    /// Writes the changes of one index, so that apply can read it.
    pub(crate) fn write_one(&mut self, txn: &mut WriteTxn, tree: TreeId) -> Result<(), DirectoryError> {
        self.end_command(txn)?;
        write_backlog(txn, &mut self.backlog, tree)?;
        write(txn, self.lists.remove_entry(&tree), &self.keys)
    }

    /// Returns the last pending edit of each id in a list, ordered by id. Scans all of this
    /// batch's changes to the tree.
    pub(crate) fn pending(&self, tree: TreeId, key: &[u8]) -> Vec<Change> {
        let own = self.lists.get(&tree).into_iter().flatten().filter(|delta| key_of(delta, &self.keys) == key);
        let mut last = BTreeMap::from_iter(self.backlog.of(tree).changes(key));
        last.extend(own.map(|delta| (delta.id, delta.edit)));
        last.into_iter().collect()
    }

    /// Writes the changes that the next command must see.
    pub(crate) fn end_command(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        if self.prompt.is_empty() { Ok(()) } else { write(txn, std::mem::take(&mut self.prompt), &self.keys) }
    }

    /// Writes all changes, ordered by tree and key.
    pub(crate) fn write(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        self.end_command(txn)?;
        self.backlog.trees().into_iter().try_for_each(|tree| write_backlog(txn, &mut self.backlog, tree))?;
        write(txn, std::mem::take(&mut self.lists), &std::mem::take(&mut self.keys))
    }

    /// Ends the batch, and returns the backlog of its version.
    pub(crate) fn finish(mut self, txn: &mut WriteTxn) -> Result<Backlog, DirectoryError> {
        self.end_command(txn)?;
        // Old views keep their runs, so slow readers could otherwise use up the memory.
        if self.backlog.bytes() >= self.bytes_max / 2 {
            self.write(txn)?;
        }
        let (mut owed, mut due) = (0, BinaryHeap::new());
        for (tree, mut list) in self.lists {
            if list.len() > RUN_CHANGES_MAX {
                write_backlog(txn, &mut self.backlog, tree)?;
                write(txn, [(tree, list)], &self.keys)?;
                continue;
            }
            let key_bytes = list.iter().map(|delta| delta.key_len as usize).sum();
            let mut run = Run::with_capacity(list.len(), key_bytes, list.len());
            sorted(&mut list, &self.keys).for_each(|(key, changes)| run.push(key, changes));
            self.backlog.push(tree, run);
            owed += list.len();
            let changes = self.backlog.of(tree).len();
            if changes > BACKLOG_CHANGES {
                due.push((changes, tree));
            }
        }
        // Many trees fill at the same pace. Writing about as much as the batch has added spreads
        // them over several batches, and taking the longest first keeps each one bounded.
        while let Some((changes, tree)) = due.pop().filter(|_| owed > 0) {
            write_backlog(txn, &mut self.backlog, tree)?;
            owed = owed.saturating_sub(changes);
        }
        Ok(self.backlog)
    }
}

fn key_of<'k>(delta: &Delta, keys: &'k [u8]) -> &'k [u8] {
    &keys[delta.key_start..delta.key_start + delta.key_len as usize]
}

/// Sorts the changes to one tree. Returns each key with the net change of each id.
fn sorted<'a>(list: &'a mut [Delta], keys: &'a [u8]) -> impl Iterator<Item = (&'a [u8], impl Iterator<Item = Change>)> {
    let compare =
        |a: &Delta, b: &Delta| a.head.cmp(&b.head).then_with(|| compare_tails(key_of(a, keys), key_of(b, keys)));
    // The sort must be stable, so that the last change to an id wins.
    list.sort_by(|a, b| compare(a, b).then(a.id.cmp(&b.id)));
    list.chunk_by(move |a, b| compare(a, b).is_eq()).map(|same| {
        let net = |own: &[Delta]| Some((own[0].id, own[0].edit.then(own[own.len() - 1].edit)?));
        (key_of(&same[0], keys), same.chunk_by(|a, b| a.id == b.id).filter_map(net))
    })
}

fn write(
    txn: &mut WriteTxn,
    lists: impl IntoIterator<Item = (TreeId, Vec<Delta>)>,
    keys: &[u8],
) -> Result<(), DirectoryError> {
    lists.into_iter().try_for_each(|(tree, mut list)| write_lists(txn, tree, sorted(&mut list, keys)))
}

/// Moves the backlog of `tree` into the tree.
pub(crate) fn write_backlog(txn: &mut WriteTxn, backlog: &mut Backlog, tree: TreeId) -> Result<(), DirectoryError> {
    write_lists(txn, tree, backlog.take(tree).lists().map(|(key, changes)| (key, changes.iter().copied())))
}

fn write_lists<'k>(
    txn: &mut WriteTxn,
    tree: TreeId,
    lists: impl Iterator<Item = (&'k [u8], impl Iterator<Item = Change>)>,
) -> Result<(), DirectoryError> {
    let (mut writer, mut added, mut removed) = (ListWriter::default(), Vec::new(), Vec::new());
    for (at, (key, changes)) in lists.enumerate() {
        yield_cpu_at(at, LISTS_PER_YIELD);
        added.clear();
        removed.clear();
        changes.for_each(|(id, edit)| if edit == Edit::Remove { removed.push(id) } else { added.push(id) });
        if !added.is_empty() || !removed.is_empty() {
            writer.update(txn, tree, key, &removed, &added)?;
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
        let mut indexed = entry.attributes.iter().filter(|own| keys::concerns(index, own.description.id, schema));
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

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_store::{OsFiles, Store, StoreOptions};
    use std::sync::Arc;

    #[test]
    fn a_batch_writes_about_as_much_as_it_adds() {
        let folder = tempfile::tempdir().unwrap();
        let options = StoreOptions { arena_bytes: 8 << 20, ..StoreOptions::default() };
        let store = Store::open(Arc::new(OsFiles), &folder.path().join("store"), options).unwrap();
        // The changes of one batch to each tree. Equal trees are due at the same moment.
        let paces = [1_500, 700, 700, 700, 700, 700, 700, 64, 64, 64, 64, 1];
        let trees = || (1000..).map(TreeId).zip(paces);
        let added: usize = paces.iter().sum();
        let mut backlog = Backlog::default();
        for batch in 0..40 {
            let offered = trees().map(|(tree, pace)| backlog.of(tree).len() + pace).collect::<Vec<_>>();
            let mut deltas = Deltas::new(backlog, usize::MAX, Vec::new());
            for (tree, pace) in trees() {
                (batch * pace..(batch + 1) * pace).for_each(|id| deltas.push(tree, b"ekey", id as u64, Edit::AddNew));
            }
            let mut txn = store.begin();
            backlog = deltas.finish(&mut txn).unwrap();
            txn.commit(b"").unwrap();
            let left: usize = trees().map(|(tree, _)| backlog.of(tree).len()).sum();
            let (written, longest) = (offered.iter().sum::<usize>() - left, *offered.iter().max().unwrap());
            assert!(written < added + longest, "batch {batch} wrote {written} changes");
            assert!(longest <= 3 * BACKLOG_CHANGES, "batch {batch} met a backlog of {longest} changes");
        }
    }
}
