//! The errors of the public API, one type per kind of operation.

use std::path::PathBuf;

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The options are invalid or inconsistent.
    #[error("configuration: {0}")]
    Options(String),
    /// The data directory belongs to another node.
    #[error("{dir}: this directory belongs to node {found:?}, but this node is configured as {configured:?}; set its id to {found:?}, or give it a directory of its own", dir = dir.display())]
    OtherNode {
        /// The data directory.
        dir: PathBuf,
        /// The name stored in the data directory.
        found: String,
        /// The name in the configuration.
        configured: String,
    },
    /// This node was removed from its cluster.
    #[error("{dir}: this node was removed from its cluster; to join again it needs an empty data directory and \"bindery member add\"", dir = dir.display())]
    Removed {
        /// The data directory.
        dir: PathBuf,
    },
    /// The data directory belongs to no cluster, but the machine has data or the call needs a log.
    #[error("{dir}: this node's identity and log are missing", dir = dir.display())]
    NotMember {
        /// The data directory.
        dir: PathBuf,
    },
    /// The identity file or the log is corrupt or missing. The remedy depends on whether other
    /// nodes have the data, so the caller names it.
    #[error("{path}: {why}", path = path.display())]
    Damaged {
        /// The file or directory concerned.
        path: PathBuf,
        /// A description of the damage.
        why: String,
    },
    /// The state is older than the start of the log.
    #[error("the store is missing or older than the log: entries {first} to {last} are in neither")]
    Gap {
        /// The first missing index.
        first: u64,
        /// The last missing index.
        last: u64,
    },
    /// A file operation failed.
    #[error("{path}: {source}", path = path.display())]
    Io {
        /// The file or directory concerned.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The consensus core failed during startup.
    #[error("consensus did not start: {0}")]
    Core(String),
}

/// Why a proposal failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command was not applied and never will be, so a retry is safe.
    #[error("not applied: {why}")]
    NotApplied {
        /// The diagnostic message.
        why: String,
    },
    /// The command may have been applied, or may be applied later.
    #[error("outcome unknown: {why}")]
    Unknown {
        /// The diagnostic message.
        why: String,
    },
}

/// Why a read barrier failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BarrierError {
    /// This node is not yet part of a cluster.
    #[error("this node is not yet part of a cluster")]
    NotMember,
    /// No leader is known or reachable.
    #[error("no leader: {why}")]
    NoLeader {
        /// The diagnostic message.
        why: String,
    },
    /// The leader cannot confirm its leadership with a quorum.
    #[error("no quorum: {why}")]
    NoQuorum {
        /// The diagnostic message.
        why: String,
    },
    /// The state machine is fetching missing data. See [`crate::Machine::is_incomplete`].
    #[error("this node lacks a part of the directory and is fetching it from another node")]
    Incomplete,
    /// This node's state cannot be trusted.
    #[error("{why}")]
    Unreliable {
        /// The diagnostic message.
        why: String,
    },
    /// The deadline expired.
    #[error("deadline passed before the read barrier")]
    Deadline,
    /// This node is stopping, or its consensus core has stopped.
    #[error("this node is stopping")]
    Stopped,
}

/// Why a membership change or leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// No leader is known or reachable.
    #[error("no leader: {why}")]
    NoLeader {
        /// The diagnostic message.
        why: String,
    },
    /// The leader refused the change.
    #[error("refused: {why}")]
    Refused {
        /// The diagnostic message.
        why: String,
    },
    /// The request timed out or was interrupted. The change may still take effect.
    #[error("outcome unknown: {why}")]
    Unknown {
        /// The diagnostic message.
        why: String,
    },
}
