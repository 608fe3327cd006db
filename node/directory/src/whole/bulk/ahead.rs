//! Reads sorted records ahead on a background thread, so that the consumer does not wait for the
//! disk or for runs to be merged.

use super::merge::{Merged, SortedRecords};
use crate::error::DirectoryError;
use bindery_store::{Record, StoreError};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;

/// Size of a block of records. It is large enough to make the cost of the channel negligible.
const BLOCK_BYTES: usize = 256 << 10;
/// Capacity of the queue. In addition, the reader fills one block and the consumer holds one.
const QUEUED_BLOCKS_MAX: usize = 2;

#[derive(Default)]
struct Block {
    bytes: Vec<u8>,
    /// End offsets of each record's key and value in `bytes`.
    ends: Vec<(usize, usize)>,
}

impl Block {
    fn push(&mut self, (key, value): Record<'_>) {
        self.bytes.extend_from_slice(key);
        let key_end = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.ends.push((key_end, self.bytes.len()));
    }

    fn record(&self, at: usize) -> Record<'_> {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before].1);
        let (key_end, end) = self.ends[at];
        (&self.bytes[start..key_end], &self.bytes[key_end..end])
    }
}

/// The reason why the reader thread stops early.
enum Halt {
    /// The consumer was dropped.
    Left,
    Failed(StoreError),
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Halt {
        Halt::Failed(error)
    }
}

type Read = Result<Block, StoreError>;

/// The reader thread's ends of the two channels.
struct Reader {
    full: SyncSender<Read>,
    /// Blocks that the consumer has returned for reuse.
    spent: Receiver<Block>,
}

impl Reader {
    fn read(&self, mut records: impl SortedRecords) -> Result<(), Halt> {
        let mut block = Block::default();
        while records.advance()? {
            let record = records.record();
            let bytes = record.0.len() + record.1.len();
            if !block.ends.is_empty() && block.bytes.len() + bytes > BLOCK_BYTES {
                block = self.give(block)?;
            }
            if block.ends.is_empty() {
                block.bytes.reserve(bytes.max(BLOCK_BYTES));
            }
            block.push(record);
        }
        self.give(block).map(drop)
    }

    /// Sends `block` to the consumer and returns an empty one.
    fn give(&self, block: Block) -> Result<Block, Halt> {
        let is_large = |block: &Block| block.bytes.len() > BLOCK_BYTES;
        let wait = is_large(&block);
        self.full.send(Ok(block)).map_err(|_| Halt::Left)?;
        if wait {
            // Wait for the oversized block to come back and free it before reading on, so that
            // oversized records cannot pile up in memory.
            while !is_large(&self.spent.recv().map_err(|_| Halt::Left)?) {}
            return Ok(Block::default());
        }
        let mut next = self.spent.try_recv().unwrap_or_default();
        next.bytes.clear();
        next.ends.clear();
        Ok(next)
    }
}

/// Sorted records that a background thread reads ahead.
pub(super) struct Ahead {
    /// `None` once the thread has been joined.
    thread: Option<(Receiver<Read>, JoinHandle<()>)>,
    spent: Sender<Block>,
    block: Block,
    /// Number of records consumed from `block`.
    given: usize,
}

impl Ahead {
    /// Starts the reader thread.
    pub(super) fn new(records: impl SortedRecords + Send + 'static) -> Result<Ahead, StoreError> {
        let (full, blocks) = sync_channel(QUEUED_BLOCKS_MAX);
        let (spent, back) = channel();
        let reader = Reader { full, spent: back };
        let read = move || {
            if let Err(Halt::Failed(error)) = reader.read(records) {
                // If the consumer is gone, the error no longer matters.
                let _ = reader.full.send(Err(error));
            }
        };
        let thread = std::thread::Builder::new().name("read-ahead".to_owned()).spawn(read);
        let thread = thread.map_err(|source| StoreError::Io { what: "start a thread that reads ahead", source })?;
        Ok(Ahead { thread: Some((blocks, thread)), spent, block: Block::default(), given: 0 })
    }

    /// Joins the thread, which removes its temporary files before it exits.
    fn end(&mut self) {
        if let Some((blocks, thread)) = self.thread.take() {
            drop(blocks);
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    }
}

impl SortedRecords for Ahead {
    fn advance(&mut self) -> Result<bool, StoreError> {
        while self.given == self.block.ends.len() {
            let Some((blocks, _)) = &self.thread else { return Ok(false) };
            // Return the block first, because the reader may be waiting for it. The send fails
            // harmlessly if the reader has finished.
            let _ = self.spent.send(std::mem::take(&mut self.block));
            self.given = 0;
            let Ok(next) = blocks.recv() else {
                self.end();
                return Ok(false);
            };
            self.block = next?;
        }
        self.given += 1;
        Ok(true)
    }

    fn record(&self) -> Record<'_> {
        self.block.record(self.given - 1)
    }
}

impl Drop for Ahead {
    fn drop(&mut self) {
        // Close the return channel to wake a reader that is waiting for a block.
        self.spent = channel().0;
        self.end();
    }
}

impl Merged<Ahead> {
    /// Merges `all`, with one read-ahead thread per input.
    pub(super) fn ahead<S: SortedRecords + Send + 'static>(all: Vec<S>) -> Result<Merged<Ahead>, DirectoryError> {
        let all: Result<Vec<Ahead>, StoreError> = all.into_iter().map(Ahead::new).collect();
        Merged::new(all?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use std::sync::Arc;

    /// Yields `left` records, followed by an error if `fails` is set. Every hundredth record is
    /// larger than a block.
    struct Numbers {
        left: u32,
        fails: bool,
        record: (Vec<u8>, Vec<u8>),
        /// Lets a test see whether this source was dropped.
        _alive: Arc<()>,
    }

    impl Numbers {
        fn new(count: u32, fails: bool, alive: &Arc<()>) -> Numbers {
            Numbers { left: count, fails, record: Default::default(), _alive: alive.clone() }
        }
    }

    impl SortedRecords for Numbers {
        fn advance(&mut self) -> Result<bool, StoreError> {
            if self.left == 0 {
                return if self.fails { Err(StoreError::Full) } else { Ok(false) };
            }
            self.left -= 1;
            let bytes = if self.left % 100 == 7 { BLOCK_BYTES + 1 } else { 1 + self.left as usize % 2_000 };
            self.record = (self.left.to_be_bytes().to_vec(), vec![self.left as u8; bytes]);
            Ok(true)
        }

        fn record(&self) -> Record<'_> {
            (&self.record.0, &self.record.1)
        }
    }

    #[test]
    fn reading_ahead_yields_the_same_records() {
        let alive = Arc::default();
        let (mut own, mut ahead) =
            (Numbers::new(3_000, false, &alive), Ahead::new(Numbers::new(3_000, false, &alive)).unwrap());
        while own.advance().unwrap() {
            assert!(ahead.advance().unwrap());
            assert_eq!(ahead.record(), own.record());
        }
        assert!(!ahead.advance().unwrap());
        assert!(!ahead.advance().unwrap());
    }

    #[test]
    fn errors_reach_the_consumer_and_dropping_it_stops_the_reader() {
        let alive = Arc::default();
        let mut ahead = Ahead::new(Numbers::new(500, true, &alive)).unwrap();
        // The records just before the error may be lost.
        let error = (0..=500).find_map(|_| ahead.advance().err());
        assert_matches!(error, Some(StoreError::Full));
        drop(ahead);
        for taken in [0, 1, 50, 900] {
            let mut ahead = Ahead::new(Numbers::new(u32::MAX, false, &alive)).unwrap();
            assert!((0..taken).all(|_| ahead.advance().unwrap()));
        }
        assert_eq!(Arc::strong_count(&alive), 1);
    }
}
