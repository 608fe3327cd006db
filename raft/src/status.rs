//! The cluster as one node sees it.

use crate::position::LogPosition;

/// A node's current role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Waits for the cluster to form, or to be admitted to it.
    Joining,
    /// Receives the log but does not vote.
    Learner,
    /// Receives the log and votes.
    Follower,
    /// Campaigns for leadership.
    Candidate,
    /// Leads the cluster.
    Leader,
    /// Has shut down or failed.
    Stopped,
}

/// One member as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Raft id.
    pub id: u64,
    /// Configured name.
    pub name: String,
    /// gRPC address.
    pub address: String,
    /// Whether the member counts towards quorums.
    pub voter: bool,
    /// Whether the member is a voter whose promotion is complete. Until then, the cluster also
    /// needs a majority of its previous voters, so administrators must not rely on this one.
    pub full_voter: bool,
    /// Whether the member is a replica, which only an administrator can make a voter.
    pub replica: bool,
    /// The highest index known to be in the member's log. Only set on the leader.
    pub matched: Option<u64>,
    /// Milliseconds since the member's last acknowledgement, or since its disk began to hang. Only
    /// set on the leader.
    pub last_contact_ms: Option<u64>,
}

/// See [`crate::Cluster::status`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// Cluster id in hex; `None` before the cluster has formed.
    pub cluster_id: Option<String>,
    /// This node's name.
    pub name: String,
    /// This node's Raft id; `None` before it has one.
    pub node_id: Option<u64>,
    /// This node's role.
    pub role: Role,
    /// This node's current term.
    pub term: u64,
    /// The leader's Raft id. `None` if no leader is being heard, or if this node leads but has
    /// lost contact with a quorum.
    pub leader: Option<u64>,
    /// The leader's name.
    pub leader_name: Option<String>,
    /// The highest index that this node knows to be committed.
    pub commit: Option<u64>,
    /// The last entry that this node has applied.
    pub applied: Option<LogPosition>,
    /// The last index in this node's log.
    pub last_log: Option<u64>,
    /// The last purged index.
    pub purged: Option<u64>,
    /// The older checkpoint's index.
    pub durable: Option<u64>,
    /// All members.
    pub members: Vec<MemberStatus>,
    /// Whether a membership change is in its joint phase, with two voter sets.
    pub joint: bool,
    /// The reason, if any, why this node cannot serve clients.
    pub trouble: Option<String>,
    /// The reason, if any, why this node has not resumed voting since it started.
    pub abstention: Option<String>,
    /// Whether the log has been waiting for the disk for longer than any working one takes.
    pub disk_hangs: bool,
    /// Whether a node of another cluster keeps calling this one as its member. After a restore or
    /// a recovery, that is a node of the old cluster.
    pub has_foreign_caller: bool,
}
