//! What a mirror needs from its caller, and what it reports.

use crate::command::Operation;
use crate::error::{DirectoryError, OpError};
use crate::state::view::ReadView;
use crate::whole::bulk::Problem;
use bindery_model::filter::Filter;
use bindery_store::StoreError;

/// The directory that is made equal to the input, and the user who watches.
pub trait Target {
    /// Returns the latest version, or fails if the load has been cancelled.
    fn view(&self) -> Result<ReadView, MirrorError>;
    /// Returns how many entries the next block may have, at most `ENTRIES_MAX`.
    fn block_entries(&self) -> usize;
    /// Applies an operation as the administrator, if its entry matches the `assertion`. Waits
    /// until references have followed it.
    fn write_if(&self, operation: Operation, assertion: Option<&Filter>) -> Result<Result<(), Refusal>, MirrorError>;
    /// Works like [`Target::write_if`] without an assertion.
    fn write(&self, operation: Operation) -> Result<Result<(), Refusal>, MirrorError> {
        self.write_if(operation, None)
    }
    /// Reports an entry that cannot be loaded.
    fn reject(&self, problem: Problem) -> Result<(), MirrorError>;
    /// Reports a difference that the survey has found.
    fn announce(&self, difference: Difference<'_>);
    /// Reports a record whose pairing may not be what the user means.
    fn doubt(&self, doubt: Doubt, line: u64);
    /// Reports that one more entry of the input has been dealt with.
    fn advance(&self);
}

/// Returns whether the operation was applied. A later step makes up for a refusal, or reports it.
pub(super) fn attempt(operation: Operation, target: &dyn Target) -> Result<bool, MirrorError> {
    Ok(target.write(operation)?.is_ok())
}

/// The reason why an operation changed nothing.
pub struct Refusal {
    pub error: OpError,
    /// The position of the refused entry in a block.
    pub entry: Option<u32>,
}

/// What has to happen to one entry.
#[derive(Debug, Clone, Copy)]
pub enum Difference<'a> {
    Add(&'a str),
    Replace(&'a str),
    Rename { from: &'a str, to: &'a str },
    Delete(&'a str),
}

/// Why a record may get the groups and the lock of the wrong person, or lose its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// It replaces the entry of its name, which has another UUID.
    OtherUuid,
    /// It has no UUID and is added, while an entry with its `uid` is deleted.
    UnpairedMove,
}

/// The numbers of entries that a survey has found.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tally {
    /// The entries that the covered subtrees have now.
    pub covered: u64,
    pub unchanged: u64,
    pub added: u64,
    pub replaced: u64,
    pub renamed: u64,
    pub deleted: u64,
}

/// The reason why a mirror is incomplete.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// An entry that was valid no longer is, because the schema or the settings have changed.
    #[error(transparent)]
    Invalid(#[from] OpError),
    #[error("{dn}: {}", .error.diagnostic)]
    Refused { dn: String, error: OpError },
    /// The plan no longer fits, and going on by name would hit the wrong entries.
    #[error("{0}: another client has renamed this entry or one above it during the mirror")]
    Disturbed(String),
    /// The [`Target`] gave up.
    #[error("{0}")]
    Stopped(String),
}

impl From<StoreError> for MirrorError {
    fn from(error: StoreError) -> MirrorError {
        MirrorError::Directory(error.into())
    }
}
