//! Updates posting lists. Each record of a list is read once and written at most once.

use super::stored::{PostingError, container, corrupt, header, read_chunks};
use crate::index::container::Container;
use crate::index::idset::{chunk_of, low_of};
use crate::index::list_builder::ListBuilder;
use crate::index::record::{Header, LIST_MAX, chunk_key, encode_chunked, encode_list, write_chunk_key};
use bindery_store::{TreeId, WriteTxn};

/// The number of ids that an update has really removed and added.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::index) struct Changed {
    pub removed: u64,
    pub added: u64,
}

/// Updates one list after another, reusing its buffers.
#[derive(Default)]
pub(in crate::index) struct ListWriter {
    ids: Vec<u64>,
    removed_lows: Vec<u16>,
    added_lows: Vec<u16>,
    chunk_key: Vec<u8>,
    value: Vec<u8>,
    builder: ListBuilder,
}

/// Moves the leading `ids` that lie in `chunk` to `lows`.
fn take_chunk(ids: &mut &[u64], chunk: u64, lows: &mut Vec<u16>) {
    let (own, rest) = ids.split_at(ids.partition_point(|id| chunk_of(*id) == chunk));
    lows.clear();
    lows.extend(own.iter().map(|id| low_of(*id)));
    *ids = rest;
}

impl ListWriter {
    /// Removes `removed` from the list of `key` and then adds `added`. Both are strictly
    /// ascending.
    pub fn update(
        &mut self,
        txn: &mut WriteTxn,
        tree: TreeId,
        key: &[u8],
        removed: &[u64],
        added: &[u64],
    ) -> Result<Changed, PostingError> {
        debug_assert!(removed.is_sorted_by(|a, b| a < b) && added.is_sorted_by(|a, b| a < b));
        let ids = &mut self.ids;
        ids.clear();
        match header(txn, tree, key)? {
            None => {}
            Some(Header::One(id)) => ids.push(id),
            Some(Header::List(own)) => *ids = own,
            Some(Header::Chunked(count)) => {
                let changed = self.update_chunks(txn, tree, key, removed, added)?;
                // The header holds only the count.
                if changed.removed != changed.added {
                    let count = count.checked_add(changed.added).and_then(|count| count.checked_sub(changed.removed));
                    self.set_count(txn, tree, key, count.ok_or(corrupt(tree, "posting count"))?)?;
                }
                return Ok(changed);
            }
        }
        let before = ids.len();
        if !removed.is_empty() {
            ids.retain(|id| removed.binary_search(id).is_err());
        }
        let kept = ids.len();
        let appends = added.first().is_none_or(|first| ids.last() < Some(first));
        ids.extend_from_slice(added);
        if !appends {
            ids.sort();
            ids.dedup();
        }
        let changed = Changed { removed: (before - kept) as u64, added: (ids.len() - kept) as u64 };
        if changed != Changed::default() {
            self.write_whole(txn, tree, key)?;
        }
        Ok(changed)
    }

    /// Writes `self.ids` as the list of `key`, which must not have any chunk records.
    fn write_whole(&mut self, txn: &mut WriteTxn, tree: TreeId, key: &[u8]) -> Result<(), PostingError> {
        if self.ids.is_empty() {
            txn.delete(tree, key)?;
        } else if self.ids.len() <= LIST_MAX {
            encode_list(&self.ids, &mut self.value);
            txn.put(tree, key, &self.value)?;
        } else {
            self.ids.iter().for_each(|id| self.builder.push(*id));
            self.builder.finish(key, |key, value| txn.put(tree, key, value))?;
        }
        Ok(())
    }

    fn update_chunks(
        &mut self,
        txn: &mut WriteTxn,
        tree: TreeId,
        key: &[u8],
        mut removed: &[u64],
        mut added: &[u64],
    ) -> Result<Changed, PostingError> {
        let mut changed = Changed::default();
        while let Some(chunk) = removed.first().into_iter().chain(added.first()).min().map(|id| chunk_of(*id)) {
            take_chunk(&mut removed, chunk, &mut self.removed_lows);
            take_chunk(&mut added, chunk, &mut self.added_lows);
            write_chunk_key(key, chunk, &mut self.chunk_key);
            let mut set = container(txn, tree, &self.chunk_key)?.unwrap_or(Container::Array(Vec::new()));
            let (gone, new) = set.update(&self.removed_lows, &self.added_lows);
            if gone + new == 0 {
                continue;
            }
            changed.removed += gone as u64;
            changed.added += new as u64;
            if set.is_empty() {
                txn.delete(tree, &self.chunk_key)?;
            } else {
                self.value.clear();
                set.encode(&mut self.value);
                txn.put(tree, &self.chunk_key, &self.value)?;
            }
        }
        Ok(changed)
    }

    /// Stores the new length of a chunked list. A list that has become short loses its chunks.
    fn set_count(&mut self, txn: &mut WriteTxn, tree: TreeId, key: &[u8], count: u64) -> Result<(), PostingError> {
        if count > LIST_MAX as u64 {
            encode_chunked(count, &mut self.value);
            return Ok(txn.put(tree, key, &self.value)?);
        }
        let rest = read_chunks(txn, tree, key, 0)?;
        if rest.len() != count {
            return Err(corrupt(tree, "posting count"));
        }
        for chunk in rest.chunks() {
            txn.delete(tree, &chunk_key(key, chunk))?;
        }
        self.ids.clear();
        self.ids.extend(rest.iter_from(0));
        self.write_whole(txn, tree, key)
    }
}
