//! Commands that begin, renew and end a bulk load.

use crate::tree::position::LogPosition;
use prost::Message;

/// Begins a bulk load. Conflicting changes are refused until the load ends or its lease expires.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoadBegin {
    /// Duration of the lease in microseconds.
    #[prost(uint64, tag = "1")]
    pub lease_us: u64,
    /// Name of the loading node. A node runs one load at a time, so any earlier load under this
    /// name must have been interrupted.
    #[prost(string, tag = "2")]
    pub loader: String,
    /// The directory may be a skeleton, whose entries the load keeps. Needs feature level 5.
    #[prost(bool, tag = "3")]
    pub keeps_skeleton: bool,
}

/// Extends the lease of a bulk load.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoadRenew {
    /// Log index of its [`LoadBegin`].
    #[prost(uint64, tag = "1")]
    pub load: u64,
    /// Duration of the lease in microseconds, counted from this command.
    #[prost(uint64, tag = "2")]
    pub lease_us: u64,
}

/// Aborts a bulk load.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoadAbort {
    /// Log index of its [`LoadBegin`].
    #[prost(uint64, tag = "1")]
    pub load: u64,
}

/// Replaces the directory's trees with those of a bulk load, once a quorum has built them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoadCommit {
    /// Log index of its [`LoadBegin`].
    #[prost(uint64, tag = "1")]
    pub load: u64,
    /// Digest of the bundle.
    #[prost(bytes = "vec", tag = "2")]
    pub digest: Vec<u8>,
    /// The next unused entry id after the load.
    #[prost(uint64, tag = "3")]
    pub next_id: u64,
    /// The number of entries loaded.
    #[prost(uint64, tag = "4")]
    pub entries: u64,
}

/// The reply to [`LoadBegin`], which is the encoded form of [`LoadTerms`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoadBegun {
    /// The command's [`LogPosition::term`].
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// The command's [`LogPosition::leader`].
    #[prost(uint64, tag = "2")]
    pub leader: u64,
    /// The command's [`LogPosition::index`], which also identifies the load.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// Time of the command in microseconds since 1970.
    #[prost(uint64, tag = "4")]
    pub time_us: u64,
    /// The random bytes of the command's stamp.
    #[prost(bytes = "vec", tag = "5")]
    pub random: Vec<u8>,
    /// Id of the first entry.
    #[prost(uint64, tag = "6")]
    pub first_id: u64,
    /// See [`LoadTerms::first_ordinal`].
    #[prost(uint64, tag = "7")]
    pub first_ordinal: u64,
}

/// The parameters that [`LoadBegin`] sets for all entries of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoadTerms {
    /// Log position of the command.
    pub position: LogPosition,
    /// Time of the command in microseconds since 1970.
    pub time_us: u64,
    /// The random bytes of the command's stamp.
    pub random: [u8; 16],
    /// An entry's id is this plus its ordinal.
    pub first_id: u64,
    /// The ordinal at which the input begins. The lower ones belong to the entries of a skeleton.
    pub first_ordinal: u64,
}

/// XXH3-128 over the content of a bundle.
pub type Digest = u128;
