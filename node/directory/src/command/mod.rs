//! The commands in the log, and their replies.
//!
//! Start with `log_entry`, then `envelope`, which lists all operations, and `reply`. The other
//! files define the operations by subject.
//!
//! Commands and replies are encoded with prost, and their tags must never change. The default
//! value of a new field must preserve the behaviour from before the field existed.

mod account;
mod bulk_load;
mod cluster;
mod configure;
mod entry;
mod envelope;
mod index;
mod log_entry;
mod reply;

pub use crate::tree::position::LogPosition;
pub use account::{AccountUnlock, BindVerdict, PasswordEvent, PasswordRehash, PasswordTried};
pub use bulk_load::{Digest, LoadAbort, LoadBegin, LoadBegun, LoadCommit, LoadRenew, LoadTerms};
pub use cluster::{ClockAccept, FeatureRaise, SessionOpen, Upkeep, Verify};
pub use configure::{Bootstrap, SchemaAdd, SchemaDefinition, SchemaDrop, SetAdmin, SetSetting, Suffix};
pub use entry::{
    Add, AddBlock, AttributeValues, Change, ChangeKind, Delete, ExistingMode, Modify, ModifyDn, ReadWanted,
    WriteControls,
};
pub(crate) use envelope::LOCK_ATTRIBUTES;
pub use envelope::{
    CHAINS_LEVEL, COMMAND_BYTES_MAX, Command, ENTRIES_MAX, FEATURE_LEVEL, LOCKS_LEVEL, OPTIONS_LEVEL, Once, Operation,
    PROTOCOL_LEVEL, Requester, Transaction,
};
pub use index::{BuildRange, IndexBuild, IndexChange, PostingList};
pub use log_entry::{Body, LogEntry, Stamp};
pub use reply::{Done, Outcome, ReadEntry, Refusal, Reply, ReplyMessage};
