//! The traits through which consensus drives the replicated state machine.

use bytes::Bytes;
use prost::Message;

use crate::options::Peer;
use crate::position::{LogPosition, Stamp};

/// An I/O error or corruption in the state machine. A refused command is never an error: the
/// machine reports it in the reply.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct MachineError {
    /// The message to log.
    pub message: String,
    /// The underlying error, if any.
    #[source]
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl MachineError {
    /// Creates an error without a source.
    pub fn new(message: impl Into<String>) -> Self {
        MachineError { message: message.into(), source: None }
    }

    /// Creates an error that wraps `source`.
    pub fn caused(message: impl Into<String>, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        MachineError { message: message.into(), source: Some(Box::new(source)) }
    }
}

/// The latest membership that a machine has received in a [`Body::Membership`] entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipRecord {
    /// The position of that entry.
    pub position: Option<LogPosition>,
    /// The encoded membership, which is opaque to the machine.
    pub bytes: Bytes,
}

impl MembershipRecord {
    /// Returns the members' names and addresses, or an empty list if the record cannot be decoded.
    pub fn peers(&self) -> Vec<Peer> {
        let membership = bindery_proto::raft::Membership::decode(self.bytes.clone()).unwrap_or_default();
        let members = membership.nodes.into_iter().filter_map(|node| node.member);
        members.map(|member| Peer { name: member.name, address: member.address }).collect()
    }
}

/// The log prefix that a state of the machine reflects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last applied entry, or `None` if nothing has been applied.
    pub position: Option<LogPosition>,
    /// The last applied membership.
    pub membership: Option<MembershipRecord>,
}

impl Applied {
    /// Returns the index of the first entry that the state lacks.
    pub fn next_index(&self) -> u64 {
        self.position.map_or(0, |position| position.index + 1)
    }
}

/// The content of a committed entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A no-op that only advances the position.
    Blank,
    /// A membership, which the machine must store and return in [`Applied::membership`].
    Membership(Bytes),
    /// A command passed to [`crate::Cluster::propose`].
    Command {
        /// The time and random bytes that the leader chose.
        stamp: Stamp,
        /// The proposed bytes.
        payload: Bytes,
    },
}

/// A committed log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The entry's position in the log.
    pub position: LogPosition,
    /// The entry's content.
    pub body: Body,
}

/// The replicated state machine.
///
/// Applying, checkpointing and snapshot transfers may block, and run where
/// [`crate::BlockingCalls`] says. The methods that only report a position or a flag are also
/// called from async tasks, so they must return quickly.
pub trait Machine: Send + Sync + 'static {
    /// Returns the position of the current state, which may not be durable yet.
    fn applied(&self) -> Applied;

    /// Applies `entries` in order as one batch, and returns one reply per entry (empty unless the
    /// entry is a command). Must be deterministic, so it may use neither a clock nor randomness.
    fn apply(&self, entries: Vec<Committed>) -> Result<Vec<Bytes>, MachineError>;

    /// Returns the position of the *older* of the two durable checkpoints. The log may be purged
    /// up to there. The position is `None` if nothing is durable yet.
    fn durable(&self) -> Applied;

    /// Makes the current state durable. May run concurrently with `apply` and with readers, but
    /// never with itself.
    fn checkpoint(&self) -> Result<(), MachineError>;

    /// Returns whether so much data is dirty that the next checkpoint should start early.
    fn needs_checkpoint(&self) -> bool;

    /// Returns roughly how large the current state is, and so how much a snapshot would transfer.
    /// The leader prefers sending that much log to sending a snapshot.
    fn size_bytes(&self) -> u64 {
        0
    }

    /// Returns whether the state can no longer be read or written.
    fn has_failed(&self) -> bool {
        false
    }

    /// Returns whether `apply` is fetching data that a committed entry refers to but the log does
    /// not contain. Such a node neither leads nor serves reads.
    fn is_incomplete(&self) -> bool {
        false
    }

    /// Returns whether the first release can still apply the log. Its nodes do not report what
    /// they have applied, so they count as complete only while this holds.
    fn suits_first_release(&self) -> bool {
        true
    }

    /// Returns whether an administrator has removed the named node. A removed node may not join
    /// until an administrator adds it again.
    fn has_removed(&self, _name: &str) -> bool {
        false
    }

    /// Pins the current state for streaming to another node.
    fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError>;

    /// Starts receiving a snapshot. The current state stays in use until [`SnapshotSink::finish`].
    /// Dropping the sink aborts the installation.
    fn begin_install(&self) -> Result<Box<dyn SnapshotSink>, MachineError>;
}

/// An outgoing snapshot, read from a pinned state.
pub trait SnapshotSource: Send {
    /// Returns the position of the pinned state.
    fn applied(&self) -> Applied;

    /// Returns the next chunk of 1 to `max_bytes` bytes, or `None` at the end.
    fn next_chunk(&mut self, max_bytes: usize) -> Result<Option<Bytes>, MachineError>;
}

/// An incoming snapshot.
pub trait SnapshotSink: Send {
    /// Adds the next chunk. Chunk boundaries are the same as at the source.
    fn chunk(&mut self, bytes: &[u8]) -> Result<(), MachineError>;

    /// Verifies the snapshot, makes it durable and switches to it atomically. On success,
    /// `applied` and `durable` describe the new state. On failure, the old state stays in use.
    fn finish(self: Box<Self>) -> Result<(), MachineError>;
}
