//! Bulk load into a directory that is empty or a skeleton.
//!
//! The pipeline takes entries in any order, validates them, and emits the records of each tree in
//! key order. Every node builds its trees bottom-up from these records. Read the steps in order:
//!
//! 1. [`Checker`] (`checker`), one per thread, validates and encodes each entry as far as it can
//!    without the parent, and sorts the DNs root first. An entry's id follows from its *ordinal*,
//!    its position in the input, so its postings and values can be collected immediately.
//! 2. [`Joiner`] (`entries`) runs concurrently. It fills in parent ids and emits the entries in
//!    input order, for as long as parents precede their children.
//! 3. [`Resolver`] (`resolve`) walks the sorted DNs with a stack of ancestors to find each entry's
//!    parent. It rejects duplicate DNs, orphans, and duplicate values of unique attributes
//!    (`unique`).
//! 4. [`Trees`] (`trees`) merges the sorted data and emits the remaining trees.
//!
//! `postings` collects the index data, using `short_keys` and `lists`. `merge`, `ahead` and
//! `later` are utilities for sorted records.
//!
//! The load needs the memory budgets for checking and for resolving at the same time, plus a
//! bitmap of one bit per entry for long posting lists.

mod ahead;
mod checker;
mod entries;
mod later;
mod lists;
mod merge;
mod postings;
mod resolve;
mod short_keys;
mod trees;
mod unique;

use crate::error::{DirectoryError, OpError};
use crate::index::varint::take_varint;
use bindery_store::FileSystem;
use std::path::PathBuf;
use std::sync::Arc;

pub use checker::{Checked, Checker, SKELETON_LINE};
pub(crate) use checker::{EXISTS, NameRecord};
pub use entries::{Entries, Joined, Joiner};
pub use resolve::Resolver;
pub use trees::{Part, Trees};
pub(crate) use unique::{Duplicates, SortedValues, UniqueValues};

/// The location of temporary files and the memory budget for sorting.
#[derive(Clone)]
pub struct SortSpace {
    /// The file system that holds the temporary files.
    pub files: Arc<dyn FileSystem>,
    /// The folder and file name prefix of the temporary files.
    pub prefix: PathBuf,
    /// The memory budget.
    pub budget_bytes: usize,
}

impl SortSpace {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        let mut path = self.prefix.as_os_str().to_owned();
        path.push(name);
        PathBuf::from(path)
    }
}

/// A rejected input entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The line of the input on which the entry starts.
    pub line: u64,
    /// The DN as it is spelled in the input.
    pub dn: String,
    /// The reason for the rejection.
    pub error: OpError,
}

/// A bit set of entry ordinals or ids.
#[derive(Default)]
pub(crate) struct Ordinals(Vec<u64>);

impl Ordinals {
    pub(crate) fn insert(&mut self, ordinal: u64) {
        let word = (ordinal / 64) as usize;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (ordinal % 64);
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, ordinal: u64) -> bool {
        self.0.get((ordinal / 64) as usize).is_some_and(|word| word >> (ordinal % 64) & 1 == 1)
    }
}

/// Consumes a varint from a record of a temporary file.
#[inline]
fn take_number(bytes: &mut &[u8]) -> Result<u64, DirectoryError> {
    take_varint(bytes).ok_or_else(damaged)
}

/// Returns the error for a malformed record in a temporary file, which aborts the load. These
/// files have checksums, so the cause is a bug and not the disk.
pub(crate) fn damaged() -> DirectoryError {
    DirectoryError::inconsistent("a record of a load's own files")
}
