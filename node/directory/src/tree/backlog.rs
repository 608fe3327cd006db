//! The changes to posting lists that a version has in memory, and not yet in its trees.
//!
//! One entry is in about a hundred lists, so writing them for every batch would copy a hundred
//! pages. Versions therefore share a backlog, and readers combine it with the stored lists. The
//! backlog is never durable: it is written to the trees before a checkpoint, and the log restores
//! it after a crash.
//!
//! The changes of one batch to one tree form an immutable, sorted [`Run`]. Neighbours of similar
//! size are merged, so a lookup searches only a few runs.

use bindery_store::TreeId;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// What happens to one id in one list. Adding a present id or removing an absent one is allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit {
    Add,
    /// Adds the id of a new entry, which no list has had before.
    AddNew,
    Remove,
}

impl Edit {
    /// Returns the effect of this edit followed by `later`, if there is any.
    pub fn then(self, later: Edit) -> Option<Edit> {
        match (self, later) {
            (Edit::AddNew, Edit::Remove) => None,
            (Edit::AddNew, _) => Some(Edit::AddNew),
            (_, Edit::Remove) => Some(Edit::Remove),
            _ => Some(Edit::Add),
        }
    }
}

/// An id and its edit.
pub type Change = (u64, Edit);

/// Returns the first eight bytes of a key, as a number that sorts like them.
#[inline]
pub fn head_of(key: &[u8]) -> u64 {
    match key.first_chunk() {
        Some(head) => u64::from_be_bytes(*head),
        None => key.iter().zip([56, 48, 40, 32, 24, 16, 8]).fold(0, |head, (byte, by)| head | u64::from(*byte) << by),
    }
}

/// Compares two keys whose heads are equal.
#[inline]
pub fn compare_tails(a: &[u8], b: &[u8]) -> Ordering {
    // Otherwise the shorter key is a prefix of the other.
    if a.len().min(b.len()) > size_of::<u64>() { a.cmp(b) } else { a.len().cmp(&b.len()) }
}

/// The place of one list in a [`Run`]. Its key and changes begin where the previous ones end.
#[derive(Debug, Clone, Copy, Default)]
struct List {
    head: u64,
    key_end: usize,
    changes_end: usize,
    /// The number of changes that are removals.
    removals: usize,
}

/// Changes in the order of their keys and ids, at most one for each pair.
#[derive(Debug, Default)]
pub struct Run {
    lists: Vec<List>,
    keys: Vec<u8>,
    changes: Vec<Change>,
    /// The counter that includes this run's memory.
    counted: Option<Arc<AtomicUsize>>,
}

impl Run {
    /// Creates a run with room for this many lists, bytes of keys, and changes.
    pub fn with_capacity(lists: usize, key_bytes: usize, changes: usize) -> Run {
        let (keys, changes) = (Vec::with_capacity(key_bytes), Vec::with_capacity(changes));
        Run { lists: Vec::with_capacity(lists), keys, changes, counted: None }
    }

    /// Appends the changes to the list of `key`. Keys and ids must ascend strictly.
    pub fn push(&mut self, key: &[u8], changes: impl Iterator<Item = Change>) {
        let before = self.changes.len();
        self.changes.extend(changes);
        if self.changes.len() > before {
            let removals = self.changes[before..].iter().filter(|(_, edit)| *edit == Edit::Remove).count();
            self.close_list(key, head_of(key), removals);
        }
    }

    fn close_list(&mut self, key: &[u8], head: u64, removals: usize) {
        self.keys.extend_from_slice(key);
        self.lists.push(List { head, key_end: self.keys.len(), changes_end: self.changes.len(), removals });
    }

    fn copy_list(&mut self, from: &Run, at: usize) {
        self.changes.extend_from_slice(from.changes(at));
        self.close_list(from.key(at), from.lists[at].head, from.lists[at].removals);
    }

    /// Returns each key with its changes.
    pub fn lists(&self) -> impl Iterator<Item = (&[u8], &[Change])> {
        (0..self.lists.len()).map(|at| (self.key(at), self.changes(at)))
    }

    fn key(&self, at: usize) -> &[u8] {
        &self.keys[at.checked_sub(1).map_or(0, |before| self.lists[before].key_end)..self.lists[at].key_end]
    }

    fn changes(&self, at: usize) -> &[Change] {
        &self.changes[at.checked_sub(1).map_or(0, |before| self.lists[before].changes_end)..self.lists[at].changes_end]
    }

    /// Works like [`slice::binary_search`].
    fn find(&self, key: &[u8]) -> Result<usize, usize> {
        let (head, mut low, mut high) = (head_of(key), 0, self.lists.len());
        while low < high {
            let middle = (low + high) / 2;
            match self.lists[middle].head.cmp(&head).then_with(|| compare_tails(self.key(middle), key)) {
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
                Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// Returns the effect of this run followed by `later`.
    fn then(&self, later: &Run) -> Run {
        let (lists, key_bytes) = (self.lists.len() + later.lists.len(), self.keys.len() + later.keys.len());
        let mut both = Run::with_capacity(lists, key_bytes, self.changes.len() + later.changes.len());
        let (mut old, mut new) = (0, 0);
        while let (Some(a), Some(b)) = (self.lists.get(old), later.lists.get(new)) {
            let order = a.head.cmp(&b.head).then_with(|| compare_tails(self.key(old), later.key(new)));
            match order {
                Ordering::Less => both.copy_list(self, old),
                Ordering::Greater => both.copy_list(later, new),
                Ordering::Equal => both.push(self.key(old), combine(self.changes(old), later.changes(new))),
            }
            (old, new) = (old + usize::from(order.is_le()), new + usize::from(order.is_ge()));
        }
        (old..self.lists.len()).for_each(|at| both.copy_list(self, at));
        (new..later.lists.len()).for_each(|at| both.copy_list(later, at));
        both
    }

    fn bytes(&self) -> usize {
        self.lists.capacity() * size_of::<List>() + self.keys.capacity() + self.changes.capacity() * size_of::<Change>()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if let Some(counter) = &self.counted {
            counter.fetch_sub(self.bytes(), Relaxed);
        }
    }
}

/// Returns the effect of the changes `old` followed by `new`. All three are ordered by id.
fn combine<'a>(mut old: &'a [Change], mut new: &'a [Change]) -> impl Iterator<Item = Change> + 'a {
    std::iter::from_fn(move || {
        while let (Some(&(id, first)), Some(&(other, second))) = (old.first(), new.first()) {
            match id.cmp(&other) {
                Ordering::Less => break,
                Ordering::Greater => return new.split_off_first().copied(),
                Ordering::Equal => (old, new) = (&old[1..], &new[1..]),
            }
            if let Some(edit) = first.then(second) {
                return Some((id, edit));
            }
        }
        old.split_off_first().or_else(|| new.split_off_first()).copied()
    })
}

/// The backlog of one tree, oldest run first.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pending<'a>(&'a [Arc<Run>]);

impl<'a> Pending<'a> {
    /// Returns the number of changes, some of which may undo others.
    pub fn len(self) -> usize {
        self.0.iter().map(|run| run.changes.len()).sum()
    }

    /// Returns about how many ids the list of `key` gains and loses, without looking at them.
    pub fn counts(self, key: &[u8]) -> (u64, u64) {
        self.found(key).fold((0, 0), |(additions, removals), (run, at)| {
            let own = run.lists[at].removals;
            (additions + (run.changes(at).len() - own) as u64, removals + own as u64)
        })
    }

    /// Returns the last edit of each id in the list of `key`, ordered by id.
    pub fn changes(self, key: &[u8]) -> Vec<Change> {
        // The newest runs are the shortest, so begin with those.
        self.found(key).rev().fold(Vec::new(), |later, (run, at)| combine(run.changes(at), &later).collect())
    }

    fn found(self, key: &[u8]) -> impl DoubleEndedIterator<Item = (&'a Run, usize)> {
        self.0.iter().filter_map(move |run| Some((&**run, run.find(key).ok()?)))
    }

    /// Returns the keys with changes in ascending order, from `start` until one `is_past` the end.
    pub fn keys(self, start: &[u8], is_past: impl Fn(&[u8]) -> bool) -> Vec<&'a [u8]> {
        let mut keys = Vec::new();
        for run in self.0 {
            let (Ok(first) | Err(first)) = run.find(start);
            keys.extend((first..run.lists.len()).map(|at| run.key(at)).take_while(|key| !is_past(key)));
        }
        keys.sort();
        keys.dedup();
        keys
    }
}

/// The backlog of all trees. Clones share their runs.
#[derive(Debug, Clone, Default)]
pub struct Backlog {
    trees: BTreeMap<TreeId, Arc<[Arc<Run>]>>,
    /// The memory of all runs that this or any earlier version still holds.
    bytes: Arc<AtomicUsize>,
}

impl Backlog {
    pub fn of(&self, tree: TreeId) -> Pending<'_> {
        self.trees.get(&tree).map_or_else(Pending::default, |runs| Pending(runs))
    }

    /// Returns the trees that have a backlog.
    pub fn trees(&self) -> Vec<TreeId> {
        self.trees.keys().copied().collect()
    }

    pub fn is_empty(&self) -> bool {
        self.trees.is_empty()
    }

    /// Returns the memory that the backlogs of all versions take together.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Adds the newest changes to `tree`.
    pub fn push(&mut self, tree: TreeId, mut run: Run) {
        let mut older = self.of(tree).0;
        while let Some((last, rest)) = older.split_last().filter(|(last, _)| last.changes.len() < 2 * run.changes.len())
        {
            (run, older) = (last.then(&run), rest);
        }
        self.bytes.fetch_add(run.bytes(), Relaxed);
        run.counted = Some(self.bytes.clone());
        let newest = (!run.changes.is_empty()).then(|| Arc::new(run));
        let runs: Arc<[Arc<Run>]> = older.iter().cloned().chain(newest).collect();
        if runs.is_empty() {
            self.trees.remove(&tree)
        } else {
            self.trees.insert(tree, runs)
        };
    }

    /// Removes the backlog of `tree`, and returns it as one run.
    pub fn take(&mut self, tree: TreeId) -> Run {
        let runs = self.trees.remove(&tree).unwrap_or_default();
        runs.iter().rev().fold(Run::default(), |later, run| run.then(&later))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    const TREE: TreeId = TreeId(1000);
    /// Keys that differ before, at and after the end of their heads.
    const KEYS: [&[u8]; 7] = [b"e", b"e\0", b"e1", b"e1234567", b"e1234567\0", b"e12345678", b"e12345679"];

    fn apply(set: &mut BTreeSet<(usize, u64)>, key: usize, (id, edit): Change) {
        if edit == Edit::Remove {
            set.remove(&(key, id))
        } else {
            set.insert((key, id))
        };
    }

    proptest! {
        #[test]
        fn a_backlog_has_the_effect_of_its_batches(
            stored in prop::collection::btree_set((0..KEYS.len(), 0..4_u64), 0..12),
            batches in prop::collection::vec(prop::collection::btree_map((0..KEYS.len(), 0..8_u64), any::<bool>(), 0..20), 1..20),
        ) {
            let (mut backlog, mut model, mut seen) = (Backlog::default(), stored.clone(), stored.clone());
            for batch in batches {
                let mut run = Run::default();
                for (key, bytes) in KEYS.iter().enumerate() {
                    let changes = batch.range((key, 0)..(key + 1, 0)).map(|(pair, adds)| match (adds, seen.insert(*pair)) {
                        (false, _) => (pair.1, Edit::Remove),
                        (true, is_new) => (pair.1, if is_new { Edit::AddNew } else { Edit::Add }),
                    });
                    run.push(bytes, changes.inspect(|change| apply(&mut model, key, *change)));
                }
                backlog.push(TREE, run);
                let (pending, mut read) = (backlog.of(TREE), stored.clone());
                for bytes in pending.keys(b"e", |_| false) {
                    let key = KEYS.iter().position(|own| *own == bytes).unwrap();
                    pending.changes(bytes).into_iter().for_each(|change| apply(&mut read, key, change));
                }
                prop_assert_eq!(&read, &model);
                prop_assert!(pending.0.len() <= 1 + pending.len().max(1).ilog2() as usize);
            }
            let mut written = stored;
            for (bytes, changes) in backlog.take(TREE).lists() {
                let key = KEYS.iter().position(|own| *own == bytes).unwrap();
                changes.iter().for_each(|change| apply(&mut written, key, *change));
            }
            prop_assert_eq!(written, model);
            prop_assert!(backlog.is_empty() && backlog.bytes() == 0);
        }
    }
}
