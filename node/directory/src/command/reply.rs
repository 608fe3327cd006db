//! The result of applying a command.

use super::account::BindVerdict;
use super::bulk_load::LoadBegun;
use super::entry::AttributeValues;
use crate::error::{OpError, OpErrorKind};
use bytes::Bytes;
use prost::Message;

/// The encoded form of a [`Reply`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReplyMessage {
    #[prost(oneof = "Outcome", tags = "1, 2")]
    pub outcome: Option<Outcome>,
}

/// The content of a [`ReplyMessage`].
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Outcome {
    /// The command succeeded.
    #[prost(message, tag = "1")]
    Done(Done),
    /// The command was refused and changed nothing.
    #[prost(message, tag = "2")]
    Refused(Refusal),
}

/// The result of a successful command.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Done {
    /// Id of the entry that was added, changed or deleted. For a block, the last entry added.
    #[prost(uint64, tag = "1")]
    pub entry_id: u64,
    /// The number of entries added, changed or deleted.
    #[prost(uint64, tag = "2")]
    pub entries: u64,
    /// The number of existing entries that a block skipped.
    #[prost(uint64, tag = "3")]
    pub skipped: u64,
    /// The number of existing entries that a block replaced.
    #[prost(uint64, tag = "4")]
    pub replaced: u64,
    /// Whether the task needs another command.
    #[prost(bool, tag = "5")]
    pub more: bool,
    /// The number of schema definitions added.
    #[prost(uint32, tag = "8")]
    pub definitions: u32,
    /// For `LoadBegin`, the parameters of the load.
    #[prost(message, optional, tag = "9")]
    pub load: Option<LoadBegun>,
    /// For `SessionOpen`, the session id.
    #[prost(uint64, tag = "20")]
    pub session: u64,
    /// For `PasswordTried`, the policy's decision.
    #[prost(message, optional, tag = "30")]
    pub bind: Option<BindVerdict>,
    /// If not 0, references are still being updated: see `ReadView::is_repairing`.
    #[prost(uint64, tag = "40")]
    pub repair: u64,
    /// The copies that the pre-read and post-read controls have asked for.
    #[prost(message, repeated, tag = "50")]
    pub reads: Vec<ReadEntry>,
}

/// A copy of an entry, with the values that the requester may read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReadEntry {
    /// In a transaction, the zero-based index of the update.
    #[prost(uint32, tag = "1")]
    pub update: u32,
    /// The copy was taken after the change.
    #[prost(bool, tag = "2")]
    pub is_after: bool,
    #[prost(string, tag = "3")]
    pub dn: String,
    #[prost(message, repeated, tag = "4")]
    pub attributes: Vec<AttributeValues>,
}

/// The encoded form of an [`OpError`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Refusal {
    /// Number of the [`OpErrorKind`].
    #[prost(uint32, tag = "1")]
    pub kind: u32,
    /// DN of the nearest existing ancestor.
    #[prost(string, optional, tag = "2")]
    pub matched_dn: Option<String>,
    /// The message for the client.
    #[prost(string, tag = "3")]
    pub diagnostic: String,
    /// For a block or a transaction, the zero-based index of the part that was refused.
    #[prost(uint32, optional, tag = "4")]
    pub entry: Option<u32>,
}

/// The result of applying one log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The command succeeded.
    Done(Done),
    /// The command was refused and changed nothing.
    Refused {
        error: OpError,
        /// For a block or a transaction, the zero-based index of the part that was refused.
        entry: Option<u32>,
    },
}

impl Reply {
    /// Encodes the reply as a [`ReplyMessage`].
    pub fn to_bytes(&self) -> Bytes {
        let outcome = match self {
            Reply::Done(done) => Outcome::Done(done.clone()),
            Reply::Refused { error, entry } => Outcome::Refused(Refusal {
                kind: error.kind as u32,
                matched_dn: error.matched_dn.clone(),
                diagnostic: error.diagnostic.clone(),
                entry: *entry,
            }),
        };
        Bytes::from(ReplyMessage { outcome: Some(outcome) }.encode_to_vec())
    }

    /// Decodes a reply. Malformed input yields a refusal of kind [`OpErrorKind::Internal`].
    pub fn from_bytes(bytes: &[u8]) -> Reply {
        match ReplyMessage::decode(bytes).map(|message| message.outcome) {
            Ok(Some(Outcome::Done(done))) => Reply::Done(done),
            Ok(Some(Outcome::Refused(refusal))) => Reply::Refused {
                error: OpError {
                    kind: OpErrorKind::from_number(refusal.kind),
                    matched_dn: refusal.matched_dn,
                    diagnostic: refusal.diagnostic,
                },
                entry: refusal.entry,
            },
            Ok(None) | Err(_) => {
                Reply::Refused { error: OpError::new(OpErrorKind::Internal, "the reply cannot be read"), entry: None }
            }
        }
    }

    /// Returns whether the command was not judged, so that the node should propose it anew.
    pub fn is_undecided(&self) -> bool {
        use OpErrorKind::{ClockAhead, Deferred, SessionGone};
        matches!(self, Reply::Refused { error, .. } if matches!(error.kind, ClockAhead | Deferred | SessionGone))
    }

    /// Converts the reply to a `Result`, dropping the index of the refused entry.
    pub fn into_result(self) -> Result<Done, OpError> {
        match self {
            Reply::Done(done) => Ok(done),
            Reply::Refused { error, .. } => Err(error),
        }
    }
}
