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
    fn is_full_for(&self, bytes: usize, limit: usize, length: Length) -> bool {
        !self.is_empty() && (self.len() >= length.entries() || self.bytes + bytes > limit)
    }

    fn push(&mut self, line: u64, add: Add, bytes: usize) {
        self.bytes += bytes;
        self.entries.push(add);
        self.lines.push(line);
    }

    /// Removes and returns the entries from `at` on.
    fn split_off(&mut self, at: usize) -> Block {
        Block { entries: self.entries.split_off(at), lines: self.lines.split_off(at), ..Block::default() }
    }
}

/// The entries of a failed block that have yet to be applied.
///
/// A refused attempt still goes into the log of every node. So attempts shrink while refusals
/// follow each other closely, and grow again afterwards.
pub struct Remainder {
    /// In reverse order.
    parts: Vec<Block>,
    attempt_entries: usize,
}

impl Remainder {
    pub fn new(block: Block) -> Remainder {
        Remainder { attempt_entries: block.len(), parts: vec![block] }
    }

    /// Takes the entries for the next attempt.
    pub fn take(&mut self) -> Option<Block> {
        self.parts.retain(|part| !part.is_empty());
        let mut block = self.parts.pop()?;
        self.parts.push(block.split_off(self.attempt_entries.min(block.len())));
        self.attempt_entries = self.attempt_entries.saturating_mul(2);
        Some(block)
    }

    /// Puts an attempt back, to repeat it.
    pub fn put_back(&mut self, block: Block) {
        self.parts.push(block);
    }

    /// Puts an attempt back without its refused entry. The entries before that one are known to
    /// pass, so they form an attempt of their own.
    pub fn skip(&mut self, mut block: Block, refused: usize) {
        self.parts.push(block.split_off(refused + 1));
        block.split_off(refused);
        self.parts.push(block);
        self.attempt_entries = refused + 1;
    }
}

/// Sends `entries` in blocks of up to `limit` bytes and the current `length`. Stops early if the
/// receiver is dropped.
///
/// `replaced_bytes` returns the size of the stored entry that one with this DN would replace.
/// Apply holds those in memory too, and they may have photos that the input lacks.
pub fn read(
    mut entries: Placed,
    replaced_bytes: impl Fn(&str) -> usize,
    limit: usize,
    length: &watch::Receiver<Length>,
    blocks: &mpsc::Sender<Result<Block, String>>,
) {
    let mut block = Block::default();
    loop {
        yield_cpu();
        let next = match entries.next() {
            Ok(Some((line, add))) => Some((bytes_of(&add).max(replaced_bytes(&add.dn)), line, add)),
            Ok(None) => None,
            Err(error) => {
                // Sending only fails if the load has already ended.
                let _ = blocks.blocking_send(Err(error.to_string()));
                return;
            }
        };
        let full = next.as_ref().is_none_or(|(bytes, ..)| block.is_full_for(*bytes, limit, *length.borrow()));
        if full && !block.is_empty() && blocks.blocking_send(Ok(std::mem::take(&mut block))).is_err() {
            return;
        }
        match next {
            Some((bytes, line, add)) => block.push(line, add, bytes),
            None => return,
        }
    }
}

/// Estimates the encoded size of an entry.
fn bytes_of(add: &Add) -> usize {
    let attributes = add.attributes.iter().map(|attribute| {
        let values: usize = attribute.values.iter().map(|value| value.len() + 4).sum();
        attribute.description.len() + values + 8
    });
    add.dn.len() + 8 + attributes.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_bounded_by_entries_and_bytes() {
        let (mut block, length) = (Block::default(), Length::default());
        assert!(!block.is_full_for(usize::MAX / 2, 100, length), "a single large entry is a block of its own");
        for at in 0..length.entries() {
            assert!(!block.is_full_for(10, 1 << 20, length));
            block.push(at as u64, Add::default(), 10);
        }
        assert!(block.is_full_for(10, 1 << 20, length));
        let mut block = Block::default();
        block.push(1, Add::default(), 600);
        assert!(block.is_full_for(600, 1000, length));
    }

    #[test]
    fn retries_apply_every_other_entry_once_and_write_little_to_the_log() {
        for (period, attempts_max) in [(1, 1_000), (2, 1_500), (7, 600), (400, 20), (5_000, 1)] {
            let is_refused = |line: &u64| line.is_multiple_of(period);
            let mut block = Block::default();
            (1..=1_000).for_each(|line: u64| block.push(line, Add { dn: line.to_string(), ..Add::default() }, 1));
            let (mut left, mut applied, mut attempts, mut written) = (Remainder::new(block), Vec::new(), 0, 0);
            while let Some(block) = left.take() {
                assert!(block.entries.iter().zip(&block.lines).all(|(add, line)| add.dn == line.to_string()));
                (attempts, written) = (attempts + 1, written + block.len());
                match block.lines.iter().position(is_refused) {
                    Some(at) => left.skip(block, at),
                    None => applied.extend(block.lines),
                }
            }
            assert!(applied.into_iter().eq((1..=1_000).filter(|line| !is_refused(line))));
            assert!(attempts <= attempts_max && written <= 5_000, "{period}: {attempts} attempts, {written} entries");
        }
    }

    #[test]
    fn the_block_size_is_clamped() {
        assert_eq!(size(0), BYTES_MIN);
        assert_eq!(size(12 << 20), 384 << 10);
        assert_eq!(size(u64::MAX), BYTES_MAX);
    }
}
