//! Reads and updates the posting lists in an index tree. `record` describes their layout.
//!
//! The records of a list must depend only on its ids, never on the order of additions and
//! removals. Replicas split the log into different batches, and must still end up with the same
//! records and digests.
//!
//! Unless it says otherwise, a function that takes `Records` also sees the backlog of the tree.

mod stored;
mod writer;

pub use stored::PostingError;
pub(super) use writer::ListWriter;

use self::stored::{bad_container, container, corrupt, header, read_chunks};
use super::container::Container;
use super::idset::{IdSet, Union, chunk_of, join, low_of};
use super::record::{
    CHUNK_SUFFIX, CHUNKS_END, Header, Kind, LIST_MAX, ORDERED_MAX, TAG_ONE, chunk_key, chunk_number, cut, header_of,
    record_key,
};
use crate::tree::backlog::{Change, Edit, Pending};
use crate::tree::records::Records;
use bindery_store::{Cursor, StoreError, TreeId, WriteTxn};
use std::ops::Bound;

/// Adds strictly ascending `ids` to the list of `key`. Returns how many were new.
pub fn add(txn: &mut WriteTxn, tree: TreeId, key: &[u8], ids: &[u64]) -> Result<u64, PostingError> {
    Ok(ListWriter::default().update(txn, tree, key, &[], ids)?.added)
}

/// Removes strictly ascending `ids` from the list of `key`. Returns how many were present.
#[cfg(test)]
pub fn remove(txn: &mut WriteTxn, tree: TreeId, key: &[u8], ids: &[u64]) -> Result<u64, PostingError> {
    Ok(ListWriter::default().update(txn, tree, key, ids, &[])?.removed)
}

/// A summary of a posting list, taken from its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peek {
    Empty,
    /// The only id.
    One(u64),
    /// The number of ids. For a long list with a backlog, this is an estimate.
    Many(u64),
}

impl Peek {
    fn count(self) -> u64 {
        match self {
            Peek::Empty => 0,
            Peek::One(_) => 1,
            Peek::Many(count) => count,
        }
    }
}

/// Reads only the header of `key`. Returns the id if there is just one, and otherwise the count.
pub fn peek(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<Peek, PostingError> {
    let (stored, (additions, removals)) = (peek_stored(records, tree, key)?, records.pending(tree).counts(key));
    if additions + removals == 0 {
        return Ok(stored);
    }
    let estimate = stored.count().saturating_add(additions).saturating_sub(removals);
    if estimate > LIST_MAX as u64 {
        return Ok(Peek::Many(estimate));
    }
    Ok(match read(records, tree, key, 0)? {
        IdSet::Empty => Peek::Empty,
        IdSet::One(id) => Peek::One(id),
        ids => Peek::Many(ids.len()),
    })
}

fn peek_stored(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<Peek, PostingError> {
    let read = |bytes: &[u8]| match bytes.first() {
        Some(&TAG_ONE) => match Header::decode(bytes) {
            Some(Header::One(id)) => Some(Peek::One(id)),
            _ => None,
        },
        _ => Header::count(bytes).map(Peek::Many),
    };
    match records.record(tree, key, read)? {
        None => Ok(Peek::Empty),
        Some(Some(peek)) => Ok(peek),
        Some(None) => Err(corrupt(tree, "malformed posting header")),
    }
}

/// Returns the length of the list of `key`. Reads only the header, unless the list has a backlog.
pub fn count(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<u64, PostingError> {
    if records.pending(tree).counts(key) != (0, 0) {
        return Ok(read(records, tree, key, 0)?.len());
    }
    match records.record(tree, key, Header::count)? {
        None => Ok(0),
        Some(Some(count)) => Ok(count),
        Some(None) => Err(corrupt(tree, "malformed posting header")),
    }
}

/// Returns `stored` after `changes`, which are ordered by id.
pub fn changed(stored: IdSet, changes: &[Change]) -> IdSet {
    let ids = |removes: bool| {
        let own = changes.iter().filter(|(_, edit)| (*edit == Edit::Remove) == removes);
        Some(IdSet::from_sorted(own.map(|(id, _)| *id).collect())).filter(|ids| !ids.is_empty())
    };
    let kept = match ids(true) {
        Some(removed) => stored.and_not(&removed),
        None => stored,
    };
    match ids(false) {
        Some(added) => kept.or(&added),
        None => kept,
    }
}

/// Returns the ids of `key`. The result may lack ids in chunks that end before `from`.
pub fn read(records: &impl Records, tree: TreeId, key: &[u8], from: u64) -> Result<IdSet, PostingError> {
    let stored = match header(records, tree, key)? {
        None => IdSet::Empty,
        Some(Header::One(id)) => IdSet::One(id),
        Some(Header::List(ids)) => IdSet::from_sorted(ids),
        Some(Header::Chunked(_)) => read_chunks(records, tree, key, from)?,
    };
    Ok(changed(stored, &records.pending(tree).changes(key)))
}

/// Returns the ids of `key` that are also in `within`. Reads only the chunks that `within` has.
pub fn read_within(records: &impl Records, tree: TreeId, key: &[u8], within: &IdSet) -> Result<IdSet, PostingError> {
    let stored = match header(records, tree, key)? {
        None => IdSet::Empty,
        Some(Header::One(id)) => IdSet::One(id),
        Some(Header::List(ids)) => IdSet::from_sorted(ids),
        Some(Header::Chunked(_)) => {
            let mut chunks = Vec::new();
            for chunk in within.chunks() {
                if let Some(set) = container(records, tree, &chunk_key(key, chunk))? {
                    chunks.push((chunk, set));
                }
            }
            IdSet::from_chunks(chunks)
        }
    };
    let mut changes = records.pending(tree).changes(key);
    changes.retain(|(id, _)| within.contains(*id));
    Ok(changed(within.and(&stored), &changes))
}

/// Returns whether `id` is in the list of `key`.
pub fn contains(records: &impl Records, tree: TreeId, key: &[u8], id: u64) -> Result<bool, PostingError> {
    if let Some((_, edit)) = records.pending(tree).changes(key).iter().find(|(own, _)| *own == id) {
        return Ok(*edit != Edit::Remove);
    }
    Ok(match header(records, tree, key)? {
        None => false,
        Some(Header::One(own)) => own == id,
        Some(Header::List(ids)) => ids.binary_search(&id).is_ok(),
        Some(Header::Chunked(_)) => {
            container(records, tree, &chunk_key(key, chunk_of(id)))?.is_some_and(|set| set.contains(low_of(id)))
        }
    })
}

/// Returns the smallest key that sorts after all keys with the prefix `key`.
fn after_prefix(mut key: Vec<u8>) -> Vec<u8> {
    while key.last() == Some(&0xff) {
        key.pop();
    }
    // The kind byte is never 0xff, so at least one byte remains.
    if let Some(last) = key.last_mut() {
        *last += 1;
    }
    key
}

/// A range of header keys within one tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    pub lower: Bound<Vec<u8>>,
    pub upper: Bound<Vec<u8>>,
}

impl KeyRange {
    /// Returns the range that holds only the key of `value`.
    pub fn only(kind: Kind, value: &[u8]) -> KeyRange {
        let key = record_key(kind, value);
        KeyRange { lower: Bound::Included(key.clone()), upper: Bound::Included(key) }
    }

    /// Covers the values that start with `prefix`, or a superset if `prefix` is longer than
    /// [`ORDERED_MAX`].
    pub fn prefix(kind: Kind, prefix: &[u8]) -> KeyRange {
        let lower = record_key(kind, cut(prefix));
        let upper = Bound::Excluded(after_prefix(lower.clone()));
        KeyRange { lower: Bound::Included(lower), upper }
    }

    /// Covers the values from `value` upwards, or a superset if `value` is longer than
    /// [`ORDERED_MAX`].
    pub fn at_least(kind: Kind, value: &[u8]) -> KeyRange {
        KeyRange { lower: Bound::Included(record_key(kind, cut(value))), upper: Bound::Excluded(vec![kind as u8 + 1]) }
    }

    /// Covers the values up to and including `value`, or a superset if `value` is longer than
    /// [`ORDERED_MAX`].
    pub fn at_most(kind: Kind, value: &[u8]) -> KeyRange {
        let upper = record_key(kind, cut(value));
        KeyRange {
            lower: Bound::Included(vec![kind as u8]),
            upper: if value.len() > ORDERED_MAX {
                Bound::Excluded(after_prefix(upper))
            } else {
                Bound::Included(upper)
            },
        }
    }

    /// Returns the keys in this range whose lists have a backlog, in ascending order.
    pub(super) fn changed_keys<'a>(&self, pending: Pending<'a>) -> Vec<&'a [u8]> {
        let mut keys = pending.keys(self.start(), |key| self.is_past(key));
        keys.retain(|key| self.holds(key));
        keys
    }

    fn start(&self) -> &[u8] {
        match &self.lower {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => &[],
        }
    }

    fn holds(&self, header: &[u8]) -> bool {
        let above = match &self.lower {
            Bound::Included(key) => header >= key.as_slice(),
            Bound::Excluded(key) => header > key.as_slice(),
            Bound::Unbounded => true,
        };
        above && !self.is_past(header)
    }

    fn is_past(&self, header: &[u8]) -> bool {
        match &self.upper {
            Bound::Included(key) => header > key.as_slice(),
            Bound::Excluded(key) => header >= key.as_slice(),
            Bound::Unbounded => false,
        }
    }
}

/// Returns the union of all lists in `range`, skipping chunks that end before `from`. Decrements
/// `keys_left` for each record read, and returns `None` if that budget runs out.
pub fn read_range(
    records: &impl Records,
    tree: TreeId,
    range: &KeyRange,
    from: u64,
    keys_left: &mut u64,
) -> Result<Option<IdSet>, PostingError> {
    let mut union = Union::default();
    let changed = range.changed_keys(records.pending(tree));
    for key in &changed {
        let Some(left) = keys_left.checked_sub(1) else { return Ok(None) };
        *keys_left = left;
        union.add(&read(records, tree, key, from)?);
    }
    add_stored_lists(union, records, (tree, range), &changed, from, keys_left)
}

/// Works like [`read_range`], but ignores the backlog.
pub(super) fn read_stored_range(
    records: &impl Records,
    tree: TreeId,
    range: &KeyRange,
    from: u64,
    keys_left: &mut u64,
) -> Result<Option<IdSet>, PostingError> {
    add_stored_lists(Union::default(), records, (tree, range), &[], from, keys_left)
}

/// Completes `union` with the stored lists in `range`, except those of the sorted keys `skipped`.
fn add_stored_lists(
    mut union: Union,
    records: &impl Records,
    (tree, range): (TreeId, &KeyRange),
    skipped: &[&[u8]],
    from: u64,
    keys_left: &mut u64,
) -> Result<Option<IdSet>, PostingError> {
    let mut cursor = records.scan(tree);
    let mut valid = cursor.seek(range.start())?;
    while valid {
        let key = cursor.key();
        let (chunk, header) = (chunk_number(key), header_of(key));
        if range.is_past(header) {
            break;
        }
        let Some(left) = keys_left.checked_sub(1) else { return Ok(None) };
        *keys_left = left;
        if range.holds(header) && skipped.binary_search(&header).is_err() {
            match chunk {
                Some(chunk) if chunk >= chunk_of(from) => union
                    .add_chunk(chunk, Container::decode(cursor.value()).map_err(|error| bad_container(tree, error))?),
                Some(_) => {}
                None => match Header::decode(cursor.value()) {
                    Some(Header::One(id)) => union.add_id(id),
                    Some(Header::List(ids)) => ids.iter().for_each(|id| union.add_id(*id)),
                    Some(Header::Chunked(_)) => {}
                    None => return Err(corrupt(tree, "malformed posting header")),
                },
            }
        }
        valid = cursor.next()?;
    }
    Ok(Some(union.finish()))
}

/// The result of [`count_range`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RangeCount {
    /// The total length of the lists visited. An id in several lists counts once for each.
    pub count: u64,
    /// Whether the scan covered the whole range. If not, `count` is a lower bound.
    pub complete: bool,
}

/// Counts the ids in `range`, visiting at most `keys_max` keys.
pub fn count_range(
    records: &impl Records,
    tree: TreeId,
    range: &KeyRange,
    keys_max: usize,
) -> Result<RangeCount, PostingError> {
    let changed = range.changed_keys(records.pending(tree));
    let (mut count, mut keys) = (0u64, 0);
    for key in &changed {
        if keys == keys_max {
            return Ok(RangeCount { count, complete: false });
        }
        keys += 1;
        count = count.saturating_add(peek(records, tree, key)?.count());
    }
    let mut cursor = records.scan(tree);
    let mut valid = cursor.seek(range.start())?;
    let mut past = Vec::new();
    while valid {
        if let Some(found) = pass_chunks(&mut cursor, &mut past)? {
            valid = found;
            continue;
        }
        let key = cursor.key();
        if range.is_past(key) {
            break;
        }
        if range.holds(key) && changed.binary_search(&key).is_err() {
            if keys == keys_max {
                return Ok(RangeCount { count, complete: false });
            }
            keys += 1;
            let own = Header::count(cursor.value()).ok_or(corrupt(tree, "malformed posting header"))?;
            count = count.saturating_add(own);
        }
        valid = cursor.next()?;
    }
    Ok(RangeCount { count, complete: true })
}

/// If the cursor is on a chunk, moves it past all chunks of that list and returns whether another
/// record follows. Returns `None` if the cursor is on a header. `past` is a scratch buffer.
fn pass_chunks(cursor: &mut Cursor<'_>, past: &mut Vec<u8>) -> Result<Option<bool>, StoreError> {
    if chunk_number(cursor.key()).is_none() {
        return Ok(None);
    }
    past.clear();
    past.extend_from_slice(&cursor.key()[..cursor.key().len() - CHUNK_SUFFIX]);
    past.extend_from_slice(&CHUNKS_END);
    cursor.seek(past).map(Some)
}

/// Calls `visit` with the header key of each list of `kind` that has several ids, until it returns
/// false.
pub fn each_shared<E: From<PostingError>>(
    records: &impl Records,
    tree: TreeId,
    kind: Kind,
    mut visit: impl FnMut(&[u8]) -> Result<bool, E>,
) -> Result<(), E> {
    let failed = PostingError::from;
    let changed = KeyRange::prefix(kind, &[]).changed_keys(records.pending(tree));
    for key in &changed {
        if count(records, tree, key)? > 1 && !visit(key)? {
            return Ok(());
        }
    }
    let mut cursor = records.scan(tree);
    let mut valid = cursor.seek(&[kind as u8]).map_err(failed)?;
    let mut past = Vec::new();
    while valid && cursor.key().first() == Some(&(kind as u8)) {
        if let Some(found) = pass_chunks(&mut cursor, &mut past).map_err(failed)? {
            valid = found;
            continue;
        }
        let is_new = changed.binary_search(&cursor.key()).is_err();
        if is_new && header_count(tree, cursor.value())? > 1 && !visit(cursor.key())? {
            break;
        }
        valid = cursor.next().map_err(failed)?;
    }
    Ok(())
}

/// Returns the length of a list according to its header record.
pub fn header_count(tree: TreeId, value: &[u8]) -> Result<u64, PostingError> {
    Header::count(value).ok_or(corrupt(tree, "malformed posting header"))
}

/// Calls `visit` with the header key and each id in one record. This lets callers check the
/// content of an index regardless of its encoding.
pub fn visit_record(
    tree: TreeId,
    key: &[u8],
    value: &[u8],
    mut visit: impl FnMut(&[u8], u64),
) -> Result<(), PostingError> {
    if let Some(chunk) = chunk_number(key) {
        let header = &key[..key.len() - CHUNK_SUFFIX];
        let set = Container::decode(value).map_err(|error| bad_container(tree, error))?;
        set.for_each(|low| visit(header, join(chunk, low)));
        return Ok(());
    }
    match Header::decode(value) {
        Some(Header::One(id)) => visit(key, id),
        Some(Header::List(ids)) => ids.iter().for_each(|id| visit(key, *id)),
        Some(Header::Chunked(_)) => {}
        None => return Err(corrupt(tree, "malformed posting header")),
    }
    Ok(())
}

/// Returns the key of the first list in `range` that is not below `from`.
pub fn first_key(
    records: &WriteTxn,
    tree: TreeId,
    range: &KeyRange,
    from: &[u8],
) -> Result<Option<Vec<u8>>, PostingError> {
    let (mut cursor, mut past) = (records.scan(tree), Vec::new());
    let mut valid = cursor.seek(range.start().max(from))?;
    while valid && let Some(found) = pass_chunks(&mut cursor, &mut past)? {
        valid = found;
    }
    Ok((valid && range.holds(cursor.key())).then(|| cursor.key().to_vec()))
}
