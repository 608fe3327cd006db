//! Reads and updates the posting lists in an index tree. `record` describes their layout.
//!
//! The records of a list must depend only on its ids, never on the order of additions and
//! removals. Replicas split the log into different batches, and must still end up with the same
//! records and digests.

mod stored;
mod writer;

pub use stored::PostingError;
pub(super) use writer::ListWriter;

use self::stored::{bad_container, container, corrupt, header, read_chunks};
use super::container::Container;
use super::idset::{IdSet, Union, chunk_of, join, low_of};
use super::record::{
    CHUNK_SUFFIX, CHUNKS_END, Header, Kind, ORDERED_MAX, TAG_ONE, chunk_key, chunk_number, cut, record_key,
};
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
    /// The number of ids.
    Many(u64),
}

/// Reads only the header of `key`. Returns the id if there is just one, and otherwise the count.
pub fn peek(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<Peek, PostingError> {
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

/// Returns the length of the list of `key`. Reads only the header.
pub fn count(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<u64, PostingError> {
    match records.record(tree, key, Header::count)? {
        None => Ok(0),
        Some(Some(count)) => Ok(count),
        Some(None) => Err(corrupt(tree, "malformed posting header")),
    }
}

/// Returns the ids of `key`, skipping chunks that end before `from`.
pub fn read(records: &impl Records, tree: TreeId, key: &[u8], from: u64) -> Result<IdSet, PostingError> {
    match header(records, tree, key)? {
        None => Ok(IdSet::Empty),
        Some(Header::One(id)) => Ok(IdSet::One(id)),
        Some(Header::List(ids)) => Ok(IdSet::from_sorted(ids)),
        Some(Header::Chunked(_)) => read_chunks(records, tree, key, from),
    }
}

/// Returns the ids of `key` that are also in `within`. Reads only the chunks that `within` has.
pub fn read_within(records: &impl Records, tree: TreeId, key: &[u8], within: &IdSet) -> Result<IdSet, PostingError> {
    match header(records, tree, key)? {
        None => Ok(IdSet::Empty),
        Some(Header::One(id)) => Ok(within.and(&IdSet::One(id))),
        Some(Header::List(ids)) => Ok(within.and(&IdSet::from_sorted(ids))),
        Some(Header::Chunked(_)) => {
            let mut chunks = Vec::new();
            for chunk in within.chunks() {
                if let Some(set) = container(records, tree, &chunk_key(key, chunk))? {
                    chunks.push((chunk, set));
                }
            }
            Ok(within.and(&IdSet::from_chunks(chunks)))
        }
    }
}

/// Returns whether `id` is in the list of `key`.
pub fn contains(records: &impl Records, tree: TreeId, key: &[u8], id: u64) -> Result<bool, PostingError> {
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
    let mut cursor = records.records(tree);
    let mut valid = cursor.seek(range.start())?;
    while valid {
        let key = cursor.key();
        let chunk = chunk_number(key);
        let header = &key[..key.len() - if chunk.is_some() { CHUNK_SUFFIX } else { 0 }];
        if range.is_past(header) {
            break;
        }
        let Some(left) = keys_left.checked_sub(1) else { return Ok(None) };
        *keys_left = left;
        if range.holds(header) {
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
    let mut count = 0u64;
    let mut keys = 0;
    let mut cursor = records.records(tree);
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
        if range.holds(key) {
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
    let mut cursor = records.records(tree);
    let mut valid = cursor.seek(&[kind as u8]).map_err(failed)?;
    let mut past = Vec::new();
    while valid && cursor.key().first() == Some(&(kind as u8)) {
        if let Some(found) = pass_chunks(&mut cursor, &mut past).map_err(failed)? {
            valid = found;
            continue;
        }
        if header_count(tree, cursor.value())? > 1 && !visit(cursor.key())? {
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
    records: &impl Records,
    tree: TreeId,
    range: &KeyRange,
    from: &[u8],
) -> Result<Option<Vec<u8>>, PostingError> {
    let (mut cursor, mut past) = (records.records(tree), Vec::new());
    let mut valid = cursor.seek(range.start().max(from))?;
    while valid && let Some(found) = pass_chunks(&mut cursor, &mut past)? {
        valid = found;
    }
    Ok((valid && range.holds(cursor.key())).then(|| cursor.key().to_vec()))
}
