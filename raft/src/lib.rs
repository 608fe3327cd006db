//! Consensus over opaque bytes: one replicated log, applied by a [`Machine`] on every node.
//!
//! Start with [`Cluster`] and [`Machine`]. `raft/DESIGN.md` has the formats, invariants and
//! proofs. Each group of modules depends only on those listed after it:
//!
//! * `cluster`: the public handle and startup.
//! * `service`, `tasks`: incoming gRPC requests and background work.
//! * `member`, `read`, `write`: membership, linearizable reads and proposals.
//! * `state`: the node's shared state.
//! * `data_dir`, `rpc`, `log`, `core`: the identity file, and openraft's network, storage and
//!   state machine.
//! * `codec` and the single-file modules: encoding, types, options and injectable interfaces.

#[cfg(test)]
extern crate self as bindery_raft;

mod answers;
mod blocking;
mod clock;
mod cluster;
mod codec;
mod core;
mod data_dir;
mod errands;
mod error;
mod files;
mod freshness;
mod joint;
mod log;
mod machine;
mod member;
mod metrics;
mod network;
mod options;
mod position;
mod read;
mod rpc;
mod runtime;
mod service;
mod state;
mod status;
mod supervise;
mod tasks;
mod types;
mod write;

pub use blocking::BlockingCalls;
pub use clock::{Clock, Randomness, SystemClock, SystemRandomness};
pub use cluster::Cluster;
pub use data_dir::recover::{Loss, apply_whole_log, log_origin, stored_cluster_id};
pub use data_dir::restore::NewCluster;
pub use errands::{Errand, Errands};
pub use error::{BarrierError, ChangeError, ProposeError, StartError};
pub use files::{LogFile, LogFiles, OsFiles, is_unreadable};
pub use machine::{Applied, Body, Committed, Machine, MachineError, MembershipRecord, SnapshotSink, SnapshotSource};
pub use network::{
    BULK_PING_TIMEOUT, CONNECT_TIMEOUT, ConnectError, KEEPALIVE, Network, Sender, TcpNetwork, endpoint, server,
};
pub use options::{CaughtUpHook, DiskHistory, FatalHandler, LogKind, LowSpaceCheck, Options, Peer};
pub use position::{LogPosition, Stamp};
pub use state::clocks::ClockStatus;
pub use state::requests::Proposed;
pub use status::{ClusterStatus, MemberStatus, Role};

#[cfg(test)]
#[allow(dead_code)] // shared with the integration tests, which use all of it
#[path = "../tests/support/machine.rs"]
mod test_machine;

#[cfg(test)]
#[path = "../tests/support/faulty_files.rs"]
mod test_files;
