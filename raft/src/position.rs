//! The position of a log entry, and the stamp that the leader adds to a command.

use std::fmt;

/// Identifies a log entry. Positions are ordered by term, then leader, then index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// Term of the leader that created the entry.
    pub term: u64,
    /// Raft id of that leader.
    pub leader: u64,
    /// Index in the log, starting at 0.
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.term, self.leader, self.index)
    }
}

/// The time and random bytes of a command. The leader chooses them once, so that every node
/// applies the same values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// The leader's clock, in microseconds since the Unix epoch. It goes back if that clock is
    /// corrected. The machine may have refused the earlier time, so only it can keep the maximum.
    pub time_us: u64,
    /// Fresh random bytes.
    pub random: [u8; 16],
}
