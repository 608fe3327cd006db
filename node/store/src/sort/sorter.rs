//! The sorter, which buffers records, spills them as sorted runs and merges the runs.

use std::path::PathBuf;
use std::sync::Arc;

use super::item::{Item, Unpacked};
use super::merge::Merge;
use super::order;
use super::record::{RECORD_HEADER_BYTES, Record, append_record, check_size};
use super::run::{Run, RunWriter};
use crate::error::StoreError;
use crate::file::FileSystem;

/// The block size of a run, and so the smallest read buffer in a merge.
const RUN_BUFFER_BYTES: usize = 64 << 10;
/// The minimum budget, enough to read two runs while writing a third.
const MIN_BUDGET_BYTES: usize = 4 * RUN_BUFFER_BYTES;
/// Maximum number of runs in an intermediate merge. This also bounds the number of open files.
const MAX_FAN_IN: usize = 128;
/// Maximum size of the buffer. An item has 31 bits for the offset of its record.
const MAX_BUFFERED_BYTES: usize = 1 << 31;
/// A spill looks up this many records before writing any of them.
const LOOKUP_BATCH: usize = 16;

/// Sorts records by key within a memory budget. Equal keys keep their input order.
pub struct Sorter {
    files: Arc<dyn FileSystem>,
    /// A run file is named after this path, with a number appended.
    prefix: PathBuf,
    budget_bytes: usize,
    data: Vec<u8>,
    items: Vec<Item>,
    /// The runs in input order, each with its number of merge passes, which never increases along
    /// the list.
    runs: Vec<(u32, Run)>,
    next_run: u32,
    /// The greatest key of the latest spill.
    last_key: Vec<u8>,
}

impl Sorter {
    /// Creates a sorter that buffers up to `budget_bytes` and spills the rest to files whose names
    /// start with `prefix`. Dropping the sorter or its [`Sorted`] removes the files.
    pub fn new(files: Arc<dyn FileSystem>, prefix: PathBuf, budget_bytes: usize) -> Sorter {
        let budget_bytes = budget_bytes.clamp(MIN_BUDGET_BYTES, MAX_BUFFERED_BYTES);
        Sorter {
            files,
            prefix,
            budget_bytes,
            data: Vec::new(),
            items: Vec::new(),
            runs: Vec::new(),
            next_run: 0,
            last_key: Vec::new(),
        }
    }

    /// Adds a record with a key of up to 65,535 bytes and a value of up to 1 GiB.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        check_size(key, value)?;
        let bytes = RECORD_HEADER_BYTES + key.len() + value.len();
        let buffered = self.data.len() + (self.items.len() + 1) * size_of::<Item>();
        if !self.items.is_empty() && buffered + bytes > self.budget_bytes {
            self.spill()?;
        }
        self.reserve(bytes);
        let number = self.items.len();
        if let Some(item) = Item::inline(key, value, number) {
            self.items.push(item);
            return Ok(());
        }
        self.items.push(Item::at(key, number, self.data.len()));
        append_record(&mut self.data, key, value);
        Ok(())
    }

    /// Reserves capacity for a record. Both vectors reserve the whole budget at once, which avoids
    /// reallocations. Untouched memory is not resident.
    fn reserve(&mut self, bytes: usize) {
        if self.data.capacity() - self.data.len() < bytes {
            self.data.reserve_exact(self.budget_bytes.max(bytes));
        }
        if self.items.len() == self.items.capacity() {
            self.items.reserve_exact(self.budget_bytes / size_of::<Item>());
        }
    }

    fn sort_buffered(&mut self) {
        let data = &self.data;
        order::sort(&mut self.items, |item| item.long_key(data));
    }

    fn writer(&mut self) -> Result<RunWriter, StoreError> {
        let mut name = self.prefix.clone().into_os_string();
        name.push(format!(".{}", self.next_run));
        self.next_run += 1;
        RunWriter::create(Arc::clone(&self.files), PathBuf::from(name), RUN_BUFFER_BYTES)
    }

    fn spill(&mut self) -> Result<(), StoreError> {
        self.sort_buffered();
        let key = |item: &Item| item.record(&self.data, &item.unpack()).0.to_vec();
        let [first, last] = [self.items.first(), self.items.last()].map(|item| item.map(key).unwrap_or_default());
        // Input that is already sorted makes a single run, and so is written only once.
        let continues = std::mem::replace(&mut self.last_key, last) <= first;
        let mut writer = match self.runs.pop_if(|(merges, _)| continues && *merges == 0) {
            Some((_, run)) => RunWriter::resume(run),
            None => self.writer()?,
        };
        for batch in self.items.chunks(LOOKUP_BATCH) {
            // The records are scattered in memory. Looking up several overlaps their cache misses.
            let mut buffers = [Unpacked::default(); LOOKUP_BATCH];
            batch.iter().zip(&mut buffers).for_each(|(item, unpacked)| *unpacked = item.unpack());
            let mut records: [Record<'_>; LOOKUP_BATCH] = Default::default();
            for ((item, unpacked), record) in batch.iter().zip(&buffers).zip(&mut records) {
                *record = item.record(&self.data, unpacked);
            }
            records[..batch.len()].iter().try_for_each(|(key, value)| writer.push(key, value))?;
        }
        self.items.clear();
        self.data.clear();
        self.runs.push((0, writer.finish()?));
        self.merge_many()
    }

    /// Merges the newest runs whenever a full fan-in of them is on the same level.
    fn merge_many(&mut self) -> Result<(), StoreError> {
        // Merging only adjacent runs keeps the sort stable. Merging only runs of one level keeps
        // the number of passes logarithmic.
        loop {
            let Some(first) = self.runs.len().checked_sub(self.fan_in()) else { return Ok(()) };
            let level = self.runs[first].0;
            if self.runs.last().is_some_and(|(last, _)| *last != level) {
                return Ok(());
            }
            // Release the buffers, because the readers need the memory.
            (self.data, self.items) = Default::default();
            let mut merge = Merge::new(self.runs.drain(first..).map(|(_, run)| run).collect(), self.budget_bytes / 2)?;
            let mut writer = self.writer()?;
            while merge.advance()? {
                let (key, value) = merge.record();
                writer.push(key, value)?;
            }
            self.runs.push((level + 1, writer.finish()?));
        }
    }

    /// Returns how many runs can be read with half of the budget. The other half is for the final
    /// merge, which in rare cases reads almost this many runs from each level.
    fn fan_in(&self) -> usize {
        (self.budget_bytes / RUN_BUFFER_BYTES / 2).clamp(2, MAX_FAN_IN)
    }

    /// Ends the input and returns the sorted records.
    pub fn finish(mut self) -> Result<Sorted, StoreError> {
        if self.runs.is_empty() {
            self.sort_buffered();
            return Ok(Sorted(Source::Memory {
                data: self.data,
                items: self.items,
                next: 0,
                unpacked: Unpacked::default(),
            }));
        }
        if !self.items.is_empty() {
            self.spill()?;
        }
        // Release the buffers, because the readers need the memory.
        self.data = Vec::new();
        self.items = Vec::new();
        Ok(Sorted(Source::Runs(Merge::new(
            self.runs.into_iter().map(|(_, run)| run).collect(),
            self.budget_bytes / 2,
        )?)))
    }
}

enum Source {
    /// `next` counts the records returned so far, and `unpacked` belongs to the last of them.
    Memory {
        data: Vec<u8>,
        items: Vec<Item>,
        next: usize,
        unpacked: Unpacked,
    },
    Runs(Merge),
}

/// The output of a [`Sorter`], in key order.
pub struct Sorted(Source);

impl Sorted {
    /// Moves to the next record, or to the first on the first call. Returns false at the end.
    pub fn advance(&mut self) -> Result<bool, StoreError> {
        match &mut self.0 {
            Source::Memory { items, next, unpacked, .. } => {
                let Some(item) = items.get(*next) else { return Ok(false) };
                *unpacked = item.unpack();
                *next += 1;
                Ok(true)
            }
            Source::Runs(merge) => merge.advance(),
        }
    }

    /// Returns the current record. The last [`Sorted::advance`] must have returned true.
    pub fn record(&self) -> Record<'_> {
        match &self.0 {
            Source::Memory { data, items, next, unpacked } => items[*next - 1].record(data, unpacked),
            Source::Runs(merge) => merge.record(),
        }
    }

    /// Returns the next record, or `None` at the end.
    #[allow(clippy::should_implement_trait)] // An Iterator cannot lend its buffers.
    pub fn next(&mut self) -> Result<Option<Record<'_>>, StoreError> {
        Ok(if self.advance()? { Some(self.record()) } else { None })
    }
}
