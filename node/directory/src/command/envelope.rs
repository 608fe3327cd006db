//! The [`Command`] envelope, which wraps an operation with its requester, session and assertion.

use super::account::{AccountUnlock, PasswordRehash, PasswordTried};
use super::bulk_load::{LoadAbort, LoadBegin, LoadCommit, LoadRenew};
use super::cluster::{ClockAccept, FeatureRaise, SessionOpen, Upkeep, Verify};
use super::configure::{Bootstrap, SchemaAdd, SchemaDrop, SetAdmin, SetSetting, Suffix};
use super::entry::{Add, AddBlock, AttributeValues, Change, ChangeKind, Delete, Modify, ModifyDn, WriteControls};
use super::index::{IndexBuild, IndexChange};
use crate::access::{Identity, Peer};
use crate::error::{OpError, OpErrorKind};
use bindery_model::filter::Filter;
use bytes::Bytes;
use prost::Message;

/// The maximum number of entries that a command may touch, so that none blocks the writer for
/// long.
pub const ENTRIES_MAX: usize = 1000;
/// What `bindery account lock` sets.
pub(crate) const LOCK_ATTRIBUTES: [&str; 2] = ["nsAccountLock", "pwdAccountLockedTime"];
/// Enough for a time with fractions of a second.
const LOCK_BYTES_MAX: usize = 32;
/// The size of the largest encoded command that the log accepts.
pub const COMMAND_BYTES_MAX: usize = 20 << 20;
/// The highest feature level that this release can apply. Each command states the level that it
/// needs, and every node refuses it while the replicated level is lower.
pub const FEATURE_LEVEL: u32 = 11;
/// The feature level from which apply knows transactions, the controls of writes, and all of
/// slapd's access rules.
pub const PROTOCOL_LEVEL: u32 = 4;
/// The feature level from which apply refuses locked accounts. It also corrects a few results.
pub const LOCKS_LEVEL: u32 = 6;
/// The feature level from which apply honours [`Once::follows`].
pub const CHAINS_LEVEL: u32 = 8;
/// The feature level from which an account's state ignores attribute options. It also corrects a
/// few results.
pub const OPTIONS_LEVEL: u32 = 9;

/// A change to the directory.
#[derive(Clone, PartialEq, Message)]
pub struct Command {
    /// The feature level required to apply the command.
    #[prost(uint32, tag = "1")]
    pub level: u32,
    /// The identity whose access rights apply.
    #[prost(message, optional, tag = "2")]
    pub requester: Option<Requester>,
    #[prost(
        oneof = "Operation",
        tags = "10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 40, 42, 43, 50, 51, 52, 60, 70"
    )]
    pub operation: Option<Operation>,
    /// Makes it safe to retry the command if its outcome is unknown. Idempotent commands omit it.
    #[prost(message, optional, tag = "3")]
    pub once: Option<Once>,
    /// A filter in string form that the target entry must match (RFC 4528, RFC 4515).
    #[prost(string, optional, tag = "4")]
    pub assertion: Option<String>,
    /// The address of the client, for the history.
    #[prost(string, tag = "5")]
    pub client: String,
    /// The client's connection, if the access rules ask about it or the client acts as someone
    /// else. This field and the next two count only from feature level 4.
    #[prost(message, optional, boxed, tag = "6")]
    pub peer: Option<Box<Peer>>,
    #[prost(message, optional, boxed, tag = "7")]
    pub controls: Option<Box<WriteControls>>,
    /// The end user's session as the client has described it, for the history.
    #[prost(string, tag = "8")]
    pub session: String,
    /// A hash that becomes the administrator's password if the operation succeeds. A write to the
    /// administrator's entry sets it, so that both change together. Needs feature level 3.
    #[prost(bytes = "vec", optional, tag = "9")]
    pub admin_password: Option<Vec<u8>>,
}

impl Command {
    /// Returns whether the command needs free disk space. Other commands, such as deletions and
    /// locks, are still accepted when the disks are almost full.
    pub fn needs_disk_space(&self) -> bool {
        match &self.operation {
            Some(Operation::Add(_) | Operation::AddBlock(_) | Operation::IndexAdd(_) | Operation::IndexBuild(_)) => {
                true
            }
            Some(Operation::Modify(modify)) => !modify.changes.iter().all(is_removal_or_lock),
            Some(Operation::Transaction(transaction)) => transaction.updates.iter().any(Command::needs_disk_space),
            _ => false,
        }
    }
}

/// Barring an account cannot wait for a larger disk.
fn is_removal_or_lock(change: &Change) -> bool {
    let Some(AttributeValues { description, values }) = &change.attribute else { return true };
    let is_lock = || LOCK_ATTRIBUTES.iter().any(|name| name.eq_ignore_ascii_case(description));
    match &values[..] {
        _ if change.kind == ChangeKind::Delete as i32 => true,
        [only] => change.kind == ChangeKind::Replace as i32 && only.len() <= LOCK_BYTES_MAX && is_lock(),
        values => values.is_empty(),
    }
}

/// Applies adds, deletes, modifies and renames in order, all or nothing (RFC 5805).
#[derive(Clone, PartialEq, Message)]
pub struct Transaction {
    /// At most [`ENTRIES_MAX`]. Each has its own requester and controls.
    #[prost(message, repeated, tag = "1")]
    pub updates: Vec<Command>,
}

/// Identifies a command within the proposing node's session, so that it is applied only once even
/// if it appears in the log twice.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Once {
    /// The session id from the reply to [`SessionOpen`].
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// The command's sequence number within the session, starting at 1.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The node no longer needs the results up to this sequence number.
    #[prost(uint64, tag = "3")]
    pub answered: u64,
    /// Defer the command unless the one with the previous number is complete. A node can thus
    /// propose both at once, although the log may lose or reorder them.
    #[prost(bool, tag = "4")]
    pub follows: bool,
}

/// The encoded form of an [`Identity`].
#[derive(Clone, PartialEq, Message)]
pub struct Requester {
    /// Whether the requester is the administrator.
    #[prost(bool, tag = "1")]
    pub admin: bool,
    /// DN of the bound entry.
    #[prost(string, tag = "2")]
    pub dn: String,
    /// Id of the bound entry, or 0 if there is none.
    #[prost(uint64, tag = "3")]
    pub id: u64,
    /// Set for [`Identity::External`], to its `is_user`.
    #[prost(bool, optional, tag = "4")]
    pub external: Option<bool>,
}

impl Requester {
    pub fn new(identity: &Identity) -> Requester {
        match identity {
            Identity::Anonymous => Requester::default(),
            Identity::Admin => Requester { admin: true, ..Requester::default() },
            Identity::User { dn, id } => Requester { dn: dn.clone(), id: *id, ..Requester::default() },
            Identity::External { dn, is_user } => {
                Requester { dn: dn.clone(), external: Some(*is_user), ..Requester::default() }
            }
        }
    }

    pub fn identity(&self) -> Identity {
        if self.admin {
            Identity::Admin
        } else if let Some(is_user) = self.external {
            Identity::External { dn: self.dn.clone(), is_user }
        } else if self.id == 0 {
            Identity::Anonymous
        } else {
            Identity::User { dn: self.dn.clone(), id: self.id }
        }
    }
}

/// The largest encoding of a [`Once`] field: a tag, a length, three tagged varints and a flag.
const ONCE_BYTES_MAX: usize = 2 + 3 * 11 + 2;

impl Once {
    /// Appends this field to an encoded command, which works because protobuf accepts fields in
    /// any order. The existing bytes are unchanged, so truncating removes the field again.
    pub fn number(self, mut unnumbered: Vec<u8>) -> Bytes {
        let numbered = Command { once: Some(self), ..Command::default() };
        numbered.encode(&mut unnumbered).expect("a vector takes any number of bytes");
        Bytes::from(unnumbered)
    }
}

/// The kinds of command.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Operation {
    /// Adds one entry.
    #[prost(message, tag = "10")]
    Add(Add),
    /// Deletes one leaf entry, or a part of a subtree.
    #[prost(message, tag = "11")]
    Delete(Delete),
    /// Changes the attributes of one entry.
    #[prost(message, tag = "12")]
    Modify(Modify),
    /// Renames an entry or moves a subtree.
    #[prost(message, tag = "13")]
    ModifyDn(ModifyDn),
    /// Adds up to [`ENTRIES_MAX`] entries, all or nothing.
    #[prost(message, tag = "14")]
    AddBlock(AddBlock),
    /// Begins a bulk load into a directory without entries.
    #[prost(message, tag = "15")]
    LoadBegin(LoadBegin),
    /// Extends the lease of a bulk load.
    #[prost(message, tag = "16")]
    LoadRenew(LoadRenew),
    /// Aborts a bulk load.
    #[prost(message, tag = "17")]
    LoadAbort(LoadAbort),
    /// Installs the result of a bulk load.
    #[prost(message, tag = "18")]
    LoadCommit(LoadCommit),
    /// Opens a node's session.
    #[prost(message, tag = "19")]
    SessionOpen(SessionOpen),
    /// Initialises the directory of a new cluster.
    #[prost(message, tag = "20")]
    Bootstrap(Bootstrap),
    /// Adds schema definitions.
    #[prost(message, tag = "21")]
    SchemaAdd(SchemaAdd),
    /// Defines index types of one attribute; they are built by [`Operation::IndexBuild`].
    #[prost(message, tag = "22")]
    IndexAdd(IndexChange),
    /// Drops index types of one attribute.
    #[prost(message, tag = "23")]
    IndexDrop(IndexChange),
    /// Merges posting lists into the indexes that are being built.
    #[prost(message, tag = "24")]
    IndexBuild(IndexBuild),
    /// Adds a naming context.
    #[prost(message, tag = "25")]
    SuffixAdd(Suffix),
    /// Drops an empty naming context.
    #[prost(message, tag = "26")]
    SuffixDrop(Suffix),
    /// Changes the administrator's name or password.
    #[prost(message, tag = "27")]
    SetAdmin(SetAdmin),
    /// Sets or unsets a named setting.
    #[prost(message, tag = "28")]
    SetSetting(SetSetting),
    /// Raises the feature level by one.
    #[prost(message, tag = "29")]
    FeatureRaise(FeatureRaise),
    /// Records digests, so that replicas can be compared.
    #[prost(message, tag = "30")]
    Verify(Verify),
    /// Accepts the leader's clock although it is far ahead of the directory's time.
    #[prost(message, tag = "40")]
    ClockAccept(ClockAccept),
    /// Replaces the schema definitions that have the same OIDs.
    #[prost(message, tag = "42")]
    SchemaReplace(SchemaAdd),
    /// Drops a schema definition that nothing uses.
    #[prost(message, tag = "43")]
    SchemaDrop(SchemaDrop),
    /// Records a password attempt in an account's state.
    #[prost(message, tag = "50")]
    PasswordTried(PasswordTried),
    /// Unlocks an account.
    #[prost(message, tag = "51")]
    AccountUnlock(AccountUnlock),
    /// Replaces a weak hash. Needs feature level 3.
    #[prost(message, tag = "52")]
    PasswordRehash(PasswordRehash),
    /// Continues to update references and to trim the history. Needs feature level 2.
    #[prost(message, tag = "60")]
    Upkeep(Upkeep),
    /// Needs feature level 4.
    #[prost(message, tag = "70")]
    Transaction(Transaction),
}

impl Command {
    /// Creates a command at feature level 1, which every release supports, unless the identity
    /// needs a higher one.
    pub fn new(identity: &Identity, operation: Operation) -> Command {
        Command {
            level: if matches!(identity, Identity::External { .. }) { PROTOCOL_LEVEL } else { 1 },
            requester: Some(Requester::new(identity)),
            operation: Some(operation),
            ..Command::default()
        }
    }

    /// Makes the command conditional on its target entry matching `assertion`.
    #[must_use]
    pub fn asserting(self, assertion: Option<&Filter>) -> Command {
        Command { assertion: assertion.map(ToString::to_string), ..self }
    }

    /// Encodes the command for the log. Fails if it is too large.
    pub fn to_payload(&self) -> Result<Bytes, OpError> {
        self.to_unnumbered().map(Bytes::from)
    }

    /// Works like [`Self::to_payload`], but returns a vector with spare capacity for
    /// [`Once::number`].
    pub fn to_unnumbered(&self) -> Result<Vec<u8>, OpError> {
        let bytes = self.encoded_len() + ONCE_BYTES_MAX;
        if bytes > COMMAND_BYTES_MAX {
            return Err(OpError::new(
                OpErrorKind::AdminLimitExceeded,
                format!("the change takes {bytes} bytes, more than {COMMAND_BYTES_MAX}"),
            ));
        }
        let mut payload = Vec::with_capacity(bytes);
        self.encode(&mut payload).expect("a vector takes any number of bytes");
        Ok(payload)
    }

    /// Decodes the payload of a log entry. A malformed or oversized payload is refused.
    pub fn from_payload(payload: &Bytes) -> Result<Command, OpError> {
        if payload.len() > COMMAND_BYTES_MAX {
            return Err(OpError::new(OpErrorKind::Protocol, "the command is too long"));
        }
        Command::decode(payload.clone())
            .map_err(|error| OpError::new(OpErrorKind::Protocol, format!("the command cannot be read: {error}")))
    }
}
