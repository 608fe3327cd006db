//! The type configuration for openraft, and aliases for the resulting types.

use std::fmt;

use bytes::Bytes;
use openraft::raft::responder::Responder;
use openraft::type_config::alias;
use openraft::vote::RaftLeaderId;
use openraft::{OptionalSend, RaftTypeConfig, impls};
use serde::{Deserialize, Serialize};

use crate::joint::Step;
use crate::position::{LogPosition, Stamp};

/// A proposed payload with the leader's stamp.
///
/// openraft requires the serde traits, but they are never used. Both disk and network use the
/// messages of `proto/bindery/raft.proto`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    pub time_us: u64,
    pub random: [u8; 16],
    #[serde(with = "bytes_as_vec")]
    pub payload: Bytes,
}

impl Command {
    pub fn stamp(&self) -> Stamp {
        Stamp { time_us: self.time_us, random: self.random }
    }
}

// Never print payloads, which may be large and contain secrets.
impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.payload.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The machine's reply to a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reply(#[serde(with = "bytes_as_vec")] pub Bytes);

/// A node's record in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    pub name: String,
    pub address: String,
    pub incarnation: [u8; 16],
    /// A replica stays a learner even when it has caught up.
    pub replica: bool,
}

mod bytes_as_vec {
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(value: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(value)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        Vec::<u8>::deserialize(deserializer).map(Bytes::from)
    }
}

/// Receives the outcome of a write on the thread that has decided it.
pub(crate) struct Callback<T>(pub Box<dyn FnOnce(T) + Send + Sync>);

impl<T: Send + 'static> Responder<TC, T> for Callback<T> {
    fn on_complete(self, outcome: T) {
        (self.0)(outcome);
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

// `declare_raft_types!` cannot set the responder. The types of `impls` are that macro's defaults.
impl RaftTypeConfig for TypeConfig {
    type D = Command;
    type R = Reply;
    type NodeId = u64;
    type Node = Member;
    type Term = u64;
    type LeaderId = impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = Step<Member>;
    type Payload = openraft::EntryPayload<Command, Membership>;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = crate::runtime::Runtime;
    type Responder<T: OptionalSend + 'static> = Callback<T>;
    type Batch<T: OptionalSend + 'static> = impls::InlineBatch<T>;
    type ErrorSource = impls::BoxedErrorSource;
}

pub(crate) type TC = TypeConfig;
pub(crate) type LogId = alias::LogIdOf<TC>;
pub(crate) type LeaderId = alias::LeaderIdOf<TC>;
pub(crate) type Vote = alias::VoteOf<TC>;
pub(crate) type Entry = alias::EntryOf<TC>;
pub(crate) type Membership = openraft::Membership<u64, Member>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TC>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TC>;

/// Converts openraft's log id to the public type.
pub(crate) fn position(id: &LogId) -> LogPosition {
    LogPosition { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
}

/// Reverses [`position`].
pub(crate) fn log_id(position: &LogPosition) -> LogId {
    make_log_id(position.term, position.leader, position.index)
}

pub(crate) fn make_log_id(term: u64, leader: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: leader }, index)
}

/// Returns a vote with which node `me` rejects every leader and candidate below `leader`.
pub(crate) fn vote_no_lower_than(leader: LeaderId, me: u64) -> Vote {
    // A vote for itself would make the node a candidate. No node has the id `u64::MAX`.
    Vote::new(leader.term, if leader.node_id == me { u64::MAX } else { leader.node_id })
}
