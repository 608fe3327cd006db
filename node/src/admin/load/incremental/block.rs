//! Groups entries into blocks. Each block becomes one command in the log.

use bindery_directory::command::Add;
use bindery_directory::{Placed, yield_cpu};
use tokio::sync::{mpsc, watch};

use super::length::Length;

/// The upper bound on the block size. Only a block with a single entry can exceed it.
const BYTES_MAX: usize = 4 << 20;
/// The lower bound on the block size. Below it, the overhead per log entry becomes noticeable.
const BYTES_MIN: usize = 256 << 10;
/// Divides the memory budget for commands. Several blocks are in flight, and each exists as
/// entries, as a command and in the log's buffers.
const BUDGET_DIVISOR: u64 = 32;

/// Returns the block size in bytes, given the memory budget for commands.
pub fn size(commands_bytes: u64) -> usize {
    usize::try_from(commands_bytes / BUDGET_DIVISOR).unwrap_or(BYTES_MAX).clamp(BYTES_MIN, BYTES_MAX)
}

/// A sequence of entries, with their line numbers in the input.
#[derive(Debug, Default)]
pub struct Block {
    pub entries: Vec<Add>,
    pub lines: Vec<u64>,
    bytes: usize,
}

impl Block {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns whether an entry of size `bytes` has to go into the next block.
    pub fn is_full_for(&self, bytes: usize, limit: usize, length: Length) -> bool {
        !self.is_empty() && (self.len() >= length.entries() || self.bytes + bytes > limit)
    }

    pub fn push(&mut self, line: u64, add: Add) {
        self.bytes += bytes_of(&add);
        self.entries.push(add);
        self.lines.push(line);
    }

    /// Removes the entry at `at`, and returns the entries before and after it.
    pub fn split_around(mut self, at: usize) -> (Block, Block) {
        let mut rest =
            Block { entries: self.entries.split_off(at), lines: self.lines.split_off(at), ..Block::default() };
        rest.entries.remove(0);
        rest.lines.remove(0);
        (self, rest)
    }
}

/// Sends `entries` in blocks of up to `limit` bytes and the current `length`. Stops early if the
/// receiver is dropped.
pub fn read(
    mut entries: Placed,
    limit: usize,
    length: &watch::Receiver<Length>,
    blocks: &mpsc::Sender<Result<Block, String>>,
) {
    let mut block = Block::default();
    loop {
        yield_cpu();
        let next = match entries.next() {
            Ok(Some((line, add))) => Some((line, add)),
            Ok(None) => None,
            Err(error) => {
                // Sending only fails if the load has already ended.
                let _ = blocks.blocking_send(Err(error.to_string()));
                return;
            }
        };
        let full = next.as_ref().is_none_or(|(_, add)| block.is_full_for(bytes_of(add), limit, *length.borrow()));
        if full && !block.is_empty() && blocks.blocking_send(Ok(std::mem::take(&mut block))).is_err() {
            return;
        }
        match next {
            Some((line, add)) => block.push(line, add),
            None => return,
        }
    }
}

/// Estimates the encoded size of an entry.
pub fn bytes_of(add: &Add) -> usize {
    let attributes = add.attributes.iter().map(|attribute| {
        let values: usize = attribute.values.iter().map(|value| value.len() + 4).sum();
        attribute.description.len() + values + 8
    });
    add.dn.len() + 8 + attributes.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_directory::command::AttributeValues;

    fn add(name: &str, bytes: usize) -> Add {
        let attributes = vec![AttributeValues { description: "cn".into(), values: vec![vec![b'x'; bytes]] }];
        Add { dn: name.into(), attributes }
    }

    #[test]
    fn a_block_is_bounded_by_entries_and_bytes() {
        let (mut block, length) = (Block::default(), Length::default());
        assert!(!block.is_full_for(usize::MAX / 2, 100, length), "a single large entry is a block of its own");
        for at in 0..length.entries() {
            assert!(!block.is_full_for(10, 1 << 20, length));
            block.push(at as u64, add("dc=x", 10));
        }
        assert!(block.is_full_for(10, 1 << 20, length));
        let mut block = Block::default();
        block.push(1, add("dc=x", 600));
        assert!(block.is_full_for(600, 1000, length));
    }

    #[test]
    fn splitting_drops_one_entry_and_keeps_line_numbers() {
        let mut block = Block::default();
        for at in 0..5 {
            block.push(at * 10, add(&format!("dc={at}"), 1));
        }
        let (before, after) = block.split_around(2);
        assert_eq!(before.lines, [0, 10]);
        assert_eq!(after.lines, [30, 40]);
        assert_eq!(after.entries[0].dn, "dc=3");
    }

    #[test]
    fn the_block_size_is_clamped() {
        assert_eq!(size(0), BYTES_MIN);
        assert_eq!(size(12 << 20), 384 << 10);
        assert_eq!(size(u64::MAX), BYTES_MAX);
    }
}
