//! The keys and values of the records in an index tree.
//!
//! A posting list is exact at every size. It has a header record, whose form depends on the number
//! of ids:
//!
//! * A single id is stored as a varint (`TAG_ONE`).
//! * Up to [`LIST_MAX`] ids are stored as delta varints (`TAG_LIST`).
//! * For a longer list, the header holds only the count (`TAG_CHUNKED`). Each non-empty chunk of
//!   65,536 ids has its own record with a [`Container`](super::container::Container). Adding an id
//!   rewrites one container, and an intersection skips the chunks that it does not need.
//!
//! The records have these keys:
//!
//! ```text
//! header   kind, value with 00 escaped as 00 ff
//! chunk    header key, 00 01, chunk number as 6 bytes big-endian
//! ```
//!
//! Headers therefore sort by value, each header is followed by its chunks, and the two kinds of
//! key cannot be confused. A value longer than [`VALUE_MAX`] bytes is shortened to a prefix and a
//! BLAKE3 digest. Equality lookups stay exact, but such values sort only by their first
//! [`ORDERED_MAX`] bytes.

use super::varint::{push_varint, take_varint};
use smallvec::SmallVec;

/// A list of up to this many ids is a single record, which is much smaller than a leaf page.
pub const LIST_MAX: usize = 64;

/// The longest value that a record key holds in full. Even if escaping doubles it, a chunk key
/// stays within the store's limit of 1,024 bytes.
pub const VALUE_MAX: usize = 240;

/// The longest key that [`write_record_key`] produces, reached if every byte needs escaping.
pub const RECORD_KEY_MAX: usize = 1 + 2 * SHORTENED;

const DIGEST: usize = 32;
/// The length of a shortened value. It exceeds [`VALUE_MAX`], so that a shortened value never
/// collides with a full one.
const SHORTENED: usize = VALUE_MAX + 1;

pub(super) const TAG_ONE: u8 = 1;
const TAG_LIST: u8 = 2;
const TAG_CHUNKED: u8 = 3;

pub(super) const CHUNK_MARK: [u8; 2] = [0, 1];
/// Sorts after every chunk of a header and before the next header.
pub(super) const CHUNKS_END: [u8; 2] = [0, 2];
pub(super) const CHUNK_SUFFIX: usize = 8;

/// The length of a 48-bit chunk number in bytes.
const CHUNK_NUMBER: usize = 6;

/// The first byte of a record key, which identifies the index type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Kind {
    /// Phonetic codes of words.
    Approx = b'a',
    /// Whole values, normalised by the equality rule.
    Equality = b'e',
    /// Whole values, as sort keys of the ordering rule.
    Ordering = b'o',
    /// A single key for all entries that have the attribute.
    Presence = b'p',
    /// Fragments of values (see `grams`).
    Substring = b's',
}

/// The number of leading bytes of a value that a record key always preserves. Prefixes and range
/// bounds are truncated to this length, so a scan may return a superset.
pub const ORDERED_MAX: usize = SHORTENED - DIGEST;

pub(super) fn cut(value: &[u8]) -> &[u8] {
    &value[..value.len().min(ORDERED_MAX)]
}

fn escape(value: &[u8], out: &mut Vec<u8>) {
    if !value.contains(&0) {
        return out.extend_from_slice(value);
    }
    for part in value.split_inclusive(|byte| *byte == 0) {
        out.extend_from_slice(part);
        out.extend(part.ends_with(&[0]).then_some(0xff));
    }
}

/// Returns whether `value` needs neither escaping nor shortening in a header key.
pub(super) fn is_plain(value: &[u8]) -> bool {
    value.len() <= VALUE_MAX && value.iter().fold(true, |plain, byte| plain & (*byte != 0))
}

/// Replaces the contents of `out` with the header key of `value`.
pub fn write_record_key(kind: Kind, value: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.push(kind as u8);
    if value.len() > VALUE_MAX {
        escape(cut(value), out);
        escape(blake3::hash(value).as_bytes(), out);
    } else {
        escape(value, out);
    }
}

/// Returns the header key of `value`.
pub fn record_key(kind: Kind, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(value.len().min(SHORTENED) + 1);
    write_record_key(kind, value, &mut out);
    out
}

/// A header key that needs no allocation if it is short.
pub type InlineKey = SmallVec<u8, 64>;

/// Works like [`record_key`].
pub fn inline_key(kind: Kind, value: &[u8]) -> InlineKey {
    if !is_plain(value) {
        return record_key(kind, value).into();
    }
    let mut key = InlineKey::new();
    key.push(kind as u8);
    key.extend_from_slice_copy(value);
    key
}

pub(super) fn chunk_key(key: &[u8], chunk: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(key.len() + CHUNK_SUFFIX);
    write_chunk_key(key, chunk, &mut out);
    out
}

/// Replaces the contents of `out` with the key of one chunk of the list of `key`.
pub(super) fn write_chunk_key(key: &[u8], chunk: u64, out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(key);
    out.extend_from_slice(&CHUNK_MARK);
    out.extend_from_slice(&chunk.to_be_bytes()[8 - CHUNK_NUMBER..]);
}

/// Returns the chunk number in a chunk key, or `None` for a header key. This is unambiguous,
/// because every 00 in a header key is followed by ff.
pub(super) fn chunk_number(key: &[u8]) -> Option<u64> {
    let at = key.len().checked_sub(CHUNK_SUFFIX)?;
    let (head, number) = key[at..].split_at(CHUNK_MARK.len());
    if head != CHUNK_MARK {
        return None;
    }
    Some(number.iter().fold(0, |chunk, byte| chunk << 8 | u64::from(*byte)))
}

/// Returns the header key of the list that the record with this key belongs to.
pub(super) fn header_of(key: &[u8]) -> &[u8] {
    &key[..key.len() - if is_chunk(key) { CHUNK_SUFFIX } else { 0 }]
}

/// A decoded header record.
pub(super) enum Header {
    One(u64),
    List(Vec<u64>),
    Chunked(u64),
}

impl Header {
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Header> {
        let (tag, rest) = bytes.split_first()?;
        bytes = rest;
        match *tag {
            TAG_ONE => {
                let id = take_varint(&mut bytes)?;
                bytes.is_empty().then_some(Header::One(id))
            }
            TAG_LIST => {
                let mut ids: Vec<u64> = Vec::with_capacity(LIST_MAX);
                while !bytes.is_empty() {
                    let delta = take_varint(&mut bytes)?;
                    let id = match ids.last() {
                        None => delta,
                        Some(_) if delta == 0 => return None,
                        Some(last) => last.checked_add(delta)?,
                    };
                    if ids.len() == LIST_MAX {
                        return None;
                    }
                    ids.push(id);
                }
                (!ids.is_empty()).then_some(Header::List(ids))
            }
            TAG_CHUNKED => {
                let count = take_varint(&mut bytes)?;
                bytes.is_empty().then_some(Header::Chunked(count))
            }
            _ => None,
        }
    }

    /// Returns the number of ids without decoding them.
    pub(super) fn count(bytes: &[u8]) -> Option<u64> {
        let (tag, mut rest) = bytes.split_first()?;
        match *tag {
            TAG_ONE => Some(1),
            // Each varint ends with the one byte that has no continuation bit.
            TAG_LIST => Some(rest.iter().filter(|byte| **byte & 0x80 == 0).count() as u64),
            TAG_CHUNKED => take_varint(&mut rest),
            _ => None,
        }
    }
}

pub(super) fn encode_list(ids: &[u64], out: &mut Vec<u8>) {
    out.clear();
    if let [id] = ids {
        out.push(TAG_ONE);
        push_varint(*id, out);
        return;
    }
    out.push(TAG_LIST);
    let mut before = 0;
    for id in ids {
        push_varint(id - before, out);
        before = *id;
    }
}

pub(super) fn encode_chunked(count: u64, out: &mut Vec<u8>) {
    out.clear();
    out.push(TAG_CHUNKED);
    push_varint(count, out);
}

/// Returns whether `key` belongs to a chunk rather than a header.
pub fn is_chunk(key: &[u8]) -> bool {
    chunk_number(key).is_some()
}
