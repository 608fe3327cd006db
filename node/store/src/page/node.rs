//! The byte layout of a B+tree node. `DESIGN.md` lists the offsets.
//!
//! The common key prefix and the sorted slots follow the header, and the cells grow down from the
//! end of the page. A key without the prefix sorts before or after all keys of the node. Each slot
//! holds the first four key bytes after the prefix, so most comparisons need only one integer.

use std::cmp::Ordering;

use xxhash_rust::xxh3::xxh3_64;

use super::header::{self, PageKind};
use crate::error::StoreError;
use crate::layout::{
    MAX_INLINE_BYTES, MAX_KEY_BYTES, PAGE_HEADER_BYTES, POINTER_BYTES, PagePtr, get_u16, get_u32, get_u64, put_u16,
    put_u32,
};

const LEVEL_AT: usize = 28;
const COUNT_AT: usize = 30;
const PREFIX_AT: usize = 32;
const HEAP_AT: usize = 34;
const GARBAGE_AT: usize = 36;
const CACHE_LINE_BYTES: usize = 64;
pub const SLOT_BYTES: usize = 8;
/// Size of the word that precedes a cell's key suffix and value.
pub const CELL_HEADER_BYTES: usize = 2;
/// Size of a reference to a value outside the leaf: length, pointer and hash.
pub const REFERENCE_BYTES: usize = HASH_AT + 8;
const HASH_AT: usize = 4 + POINTER_BYTES;

/// How a value is stored. Encoded in the two high bits of the cell's length word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub enum ValueKind {
    /// The cell holds the value itself, or a child pointer in an inner node.
    Inline = 0,
    /// The cell holds a reference to a single value page.
    Extent = 0x4000,
    /// The cell holds a reference to a list page, which points to the value pages.
    Chain = 0x8000,
}

const LENGTH_MASK: u16 = 0x3fff;

/// The value part of a cell.
#[derive(Debug, Clone, Copy)]
pub struct CellValue<'a> {
    pub kind: ValueKind,
    /// The value, or a reference to it.
    pub bytes: &'a [u8],
}

/// Returns the value length and page pointer of a reference. `at` is the block to report in
/// errors.
pub fn decode_reference(bytes: &[u8], at: u64) -> Result<(usize, PagePtr), StoreError> {
    if bytes.len() != REFERENCE_BYTES {
        return Err(StoreError::Corrupt { block: at, what: "value reference" });
    }
    Ok((get_u32(bytes, 0) as usize, PagePtr::decode(&bytes[4..HASH_AT], at)?))
}

/// Hashes a value. References store this hash, so updating the digest never reads an old value.
pub fn value_hash(value: &[u8]) -> u64 {
    xxh3_64(value)
}

/// Returns the value hash of a reference whose length has been checked.
pub fn reference_hash(bytes: &[u8]) -> u64 {
    get_u64(bytes, HASH_AT)
}

/// Encodes a reference to `value`.
pub fn encode_reference(value: &[u8], pointer: PagePtr) -> [u8; REFERENCE_BYTES] {
    let mut out = [0; REFERENCE_BYTES];
    out[..4].copy_from_slice(&(value.len() as u32).to_le_bytes());
    out[4..HASH_AT].copy_from_slice(&pointer.encode());
    out[HASH_AT..].copy_from_slice(&value_hash(value).to_le_bytes());
    out
}

/// Returns the first four bytes of `suffix` as an integer with the same sort order.
fn head_of(suffix: &[u8]) -> u32 {
    // A copy of variable length would be a function call.
    u32::from_be_bytes(match *suffix {
        [] => [0; 4],
        [a] => [a, 0, 0, 0],
        [a, b] => [a, b, 0, 0],
        [a, b, c] => [a, b, c, 0],
        [a, b, c, d, ..] => [a, b, c, d],
    })
}

/// Returns the offset of the slots, which follow the header and the prefix.
fn slots_at(bytes: &[u8]) -> usize {
    PAGE_HEADER_BYTES + get_u16(bytes, PREFIX_AT) as usize
}

/// Reads one byte of each cache line.
fn preload(bytes: &[u8]) {
    std::hint::black_box(bytes.iter().step_by(CACHE_LINE_BYTES).fold(0, |all, byte| all | byte));
}

/// A read-only view of a node.
#[derive(Clone, Copy)]
pub struct Node<'a> {
    bytes: &'a [u8],
}

impl<'a> Node<'a> {
    /// Wraps a page that has already been verified.
    pub fn new(bytes: &'a [u8]) -> Node<'a> {
        Node { bytes }
    }

    /// Returns the height of the node. Leaves are on level 0.
    pub fn level(self) -> u8 {
        self.bytes[LEVEL_AT]
    }

    pub fn is_leaf(self) -> bool {
        self.bytes[14] == PageKind::Leaf as u8
    }

    /// Returns the number of cells.
    pub fn count(self) -> usize {
        get_u16(self.bytes, COUNT_AT) as usize
    }

    /// Returns the prefix that all keys share.
    pub fn prefix(self) -> &'a [u8] {
        &self.bytes[PAGE_HEADER_BYTES..slots_at(self.bytes)]
    }

    fn slot(self, index: usize) -> (usize, usize, u32) {
        let at = slots_at(self.bytes) + index * SLOT_BYTES;
        let slot = &self.bytes[at..at + SLOT_BYTES];
        (get_u16(slot, 0) as usize, get_u16(slot, 2) as usize, get_u32(slot, 4))
    }

    /// Returns the key of a cell without the prefix.
    pub fn suffix(self, index: usize) -> &'a [u8] {
        let (offset, length, _) = self.slot(index);
        &self.bytes[offset + CELL_HEADER_BYTES..offset + CELL_HEADER_BYTES + length]
    }

    /// Appends the full key of a cell to `out`.
    pub fn append_key(self, index: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(self.prefix());
        out.extend_from_slice(self.suffix(index));
    }

    // A scan runs this for each record, and the compiler would make it a call.
    #[inline(always)]
    pub fn value(self, index: usize) -> CellValue<'a> {
        let (offset, length, _) = self.slot(index);
        let word = get_u16(self.bytes, offset);
        let start = offset + CELL_HEADER_BYTES + length;
        let bytes = &self.bytes[start..start + (word & LENGTH_MASK) as usize];
        let kind = match word & !LENGTH_MASK {
            0 => ValueKind::Inline,
            0x4000 => ValueKind::Extent,
            _ => ValueKind::Chain,
        };
        CellValue { kind, bytes }
    }

    /// Returns a child pointer of an inner node.
    pub fn child(self, index: usize) -> Result<PagePtr, StoreError> {
        PagePtr::decode(self.value(index).bytes, 0)
    }

    /// Searches the cells from `first` on. The result is that of [`slice::binary_search`].
    fn search_from(self, key: &[u8], first: usize) -> Result<usize, usize> {
        let prefix = self.prefix();
        let count = self.count();
        if !prefix.is_empty() {
            let shared = prefix.len().min(key.len());
            match key[..shared].cmp(&prefix[..shared]) {
                Ordering::Less => return Err(first),
                Ordering::Greater => return Err(count),
                Ordering::Equal if key.len() < prefix.len() => return Err(first),
                Ordering::Equal => {}
            }
        }
        let suffix = &key[prefix.len()..];
        let head = head_of(suffix);
        let (mut low, mut high) = (first, count);
        while low < high {
            let middle = (low + high) / 2;
            let (_, length, own_head) = self.slot(middle);
            let order = match own_head.cmp(&head) {
                // The shorter key is a prefix of the other, so the cell need not be read.
                Ordering::Equal if length.min(suffix.len()) <= size_of_val(&head) => length.cmp(&suffix.len()),
                Ordering::Equal => self.suffix(middle).cmp(suffix),
                other => other,
            };
            match order {
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
                Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// Searches a leaf. Returns `Ok` with the index of `key`, or `Err` with its insertion point.
    pub fn search(self, key: &[u8]) -> Result<usize, usize> {
        self.search_from(key, 0)
    }

    /// Brings the slots into the processor's cache. Their lines then load side by side, whereas a
    /// binary search would wait for one after the other.
    pub fn preload_slots(self) {
        preload(&self.bytes[..slots_at(self.bytes) + self.count() * SLOT_BYTES]);
    }

    /// Does the same for a cell. Its length is stored inside it, so this assumes the average.
    pub fn preload_cell(self, index: usize) {
        let average_bytes = (self.bytes.len() - get_u16(self.bytes, HEAP_AT) as usize) / self.count();
        let rest = &self.bytes[self.slot(index).0..];
        preload(&rest[..rest.len().min(average_bytes)]);
    }

    /// Returns the index of the child whose range contains `key`. Cell 0 has no lower bound.
    pub fn child_index(self, key: &[u8]) -> usize {
        match self.search_from(key, 1) {
            Ok(index) => index,
            Err(index) => index - 1,
        }
    }

    /// Returns the total size of header, prefix, slots and live cells.
    pub fn used_bytes(self) -> usize {
        let heap = get_u16(self.bytes, HEAP_AT) as usize;
        let slots = slots_at(self.bytes) + self.count() * SLOT_BYTES;
        slots + self.bytes.len() - heap - get_u16(self.bytes, GARBAGE_AT) as usize
    }
}

/// Initialises a stamped page as an empty node.
pub fn format(bytes: &mut [u8], level: u8) {
    let length = bytes.len();
    bytes[LEVEL_AT] = level;
    bytes[LEVEL_AT + 1] = 0;
    put_u16(bytes, COUNT_AT, 0);
    put_u16(bytes, PREFIX_AT, 0);
    put_u16(bytes, HEAP_AT, length as u16);
    put_u16(bytes, GARBAGE_AT, 0);
    put_u16(bytes, 38, 0);
}

/// Sets the prefix of an empty node.
pub fn set_prefix(bytes: &mut [u8], prefix: &[u8]) {
    bytes[PAGE_HEADER_BYTES..PAGE_HEADER_BYTES + prefix.len()].copy_from_slice(prefix);
    put_u16(bytes, PREFIX_AT, prefix.len() as u16);
}

/// Inserts a cell at `index`. Returns false if there is not enough contiguous free space.
pub fn insert(bytes: &mut [u8], index: usize, suffix: &[u8], value: CellValue<'_>) -> bool {
    let count = get_u16(bytes, COUNT_AT) as usize;
    let heap = get_u16(bytes, HEAP_AT) as usize;
    let size = CELL_HEADER_BYTES + suffix.len() + value.bytes.len();
    let slots = slots_at(bytes);
    let slots_end = slots + (count + 1) * SLOT_BYTES;
    if slots_end + size > heap {
        return false;
    }
    let offset = heap - size;
    put_u16(bytes, offset, value.bytes.len() as u16 | value.kind as u16);
    let key_at = offset + CELL_HEADER_BYTES;
    bytes[key_at..key_at + suffix.len()].copy_from_slice(suffix);
    bytes[key_at + suffix.len()..heap].copy_from_slice(value.bytes);
    let slot = slots + index * SLOT_BYTES;
    bytes.copy_within(slot..slots + count * SLOT_BYTES, slot + SLOT_BYTES);
    put_u16(bytes, slot, offset as u16);
    put_u16(bytes, slot + 2, suffix.len() as u16);
    put_u32(bytes, slot + 4, head_of(suffix));
    put_u16(bytes, COUNT_AT, count as u16 + 1);
    put_u16(bytes, HEAP_AT, offset as u16);
    true
}

/// Removes a cell. Unless it borders the free space, its bytes are garbage until the next rebuild.
pub fn remove(bytes: &mut [u8], index: usize) {
    let node = Node::new(bytes);
    let count = node.count();
    let (offset, length, _) = node.slot(index);
    let size = CELL_HEADER_BYTES + length + node.value(index).bytes.len();
    let heap = get_u16(bytes, HEAP_AT) as usize;
    let slots = slots_at(bytes);
    let slot = slots + index * SLOT_BYTES;
    bytes.copy_within(slot + SLOT_BYTES..slots + count * SLOT_BYTES, slot);
    put_u16(bytes, COUNT_AT, count as u16 - 1);
    if offset == heap {
        put_u16(bytes, HEAP_AT, (heap + size) as u16);
    } else {
        let garbage = get_u16(bytes, GARBAGE_AT) as usize + size;
        put_u16(bytes, GARBAGE_AT, garbage as u16);
    }
}

/// Overwrites the value of a cell in place. Returns false if the lengths differ.
pub fn overwrite(bytes: &mut [u8], index: usize, value: CellValue<'_>) -> bool {
    let node = Node::new(bytes);
    let (offset, length, _) = node.slot(index);
    if node.value(index).bytes.len() != value.bytes.len() {
        return false;
    }
    put_u16(bytes, offset, value.bytes.len() as u16 | value.kind as u16);
    let start = offset + CELL_HEADER_BYTES + length;
    bytes[start..start + value.bytes.len()].copy_from_slice(value.bytes);
    true
}

/// Replaces the value of a cell with one of any length, by moving the cells below it. This leaves
/// no garbage, so a record that changes often never forces a rebuild. Returns false if there is
/// not enough contiguous free space.
pub fn replace(bytes: &mut [u8], index: usize, value: CellValue<'_>) -> bool {
    if overwrite(bytes, index, value) {
        return true;
    }
    let node = Node::new(bytes);
    let (offset, length, _) = node.slot(index);
    let old_length = node.value(index).bytes.len();
    let slots = slots_at(bytes)..slots_at(bytes) + node.count() * SLOT_BYTES;
    let heap = get_u16(bytes, HEAP_AT) as usize;
    if slots.end + value.bytes.len() > heap + old_length {
        return false;
    }
    let moved = |at: usize| at + old_length - value.bytes.len();
    let start = offset + CELL_HEADER_BYTES + length;
    put_u16(bytes, offset, value.bytes.len() as u16 | value.kind as u16);
    bytes.copy_within(heap..start, moved(heap));
    bytes[moved(start)..start + old_length].copy_from_slice(value.bytes);
    put_u16(bytes, HEAP_AT, moved(heap) as u16);
    for slot in bytes[slots].as_chunks_mut::<SLOT_BYTES>().0 {
        let own = get_u16(slot, 0) as usize;
        put_u16(slot, 0, if own <= offset { moved(own) } else { own } as u16);
    }
    true
}

/// Checks the structure of a node read from the file, so that no accessor can index out of bounds.
pub fn check(bytes: &[u8]) -> Result<(), &'static str> {
    let leaf = header::kind(bytes) == Some(PageKind::Leaf);
    let count = get_u16(bytes, COUNT_AT) as usize;
    let prefix = get_u16(bytes, PREFIX_AT) as usize;
    let heap = get_u16(bytes, HEAP_AT) as usize;
    if prefix > MAX_KEY_BYTES || bytes.len() > 1 << 15 {
        return Err("node header");
    }
    let heap_end = bytes.len();
    let slots = PAGE_HEADER_BYTES + prefix;
    if slots + count * SLOT_BYTES > heap || heap > heap_end {
        return Err("node space");
    }
    if leaf != (bytes[LEVEL_AT] == 0) || (!leaf && count == 0) {
        return Err("node level");
    }
    let mut live = 0;
    for index in 0..count {
        let at = slots + index * SLOT_BYTES;
        let (offset, length) = (get_u16(bytes, at) as usize, get_u16(bytes, at + 2) as usize);
        if offset < heap || offset + CELL_HEADER_BYTES > heap_end || prefix + length > MAX_KEY_BYTES {
            return Err("slot");
        }
        let word = get_u16(bytes, offset);
        let value = (word & LENGTH_MASK) as usize;
        let size = CELL_HEADER_BYTES + length + value;
        let reference = word & !LENGTH_MASK;
        let sound = if leaf {
            (reference == 0 && value <= MAX_INLINE_BYTES)
                || ((reference == 0x4000 || reference == 0x8000) && value == REFERENCE_BYTES)
        } else {
            reference == 0 && value == POINTER_BYTES
        };
        if offset + size > heap_end || !sound {
            return Err("cell");
        }
        live += size;
    }
    if live + get_u16(bytes, GARBAGE_AT) as usize != heap_end - heap {
        return Err("garbage count");
    }
    Ok(())
}

/// Checks key order and key heads. Lookups rely on both, but only a full verification checks them.
pub fn check_order(bytes: &[u8]) -> Result<(), &'static str> {
    let node = Node::new(bytes);
    let first = usize::from(!node.is_leaf());
    for index in first..node.count() {
        if node.slot(index).2 != head_of(node.suffix(index)) {
            return Err("key head");
        }
        if index > first && node.suffix(index - 1) >= node.suffix(index) {
            return Err("key order");
        }
    }
    Ok(())
}
