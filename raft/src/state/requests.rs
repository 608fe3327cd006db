//! The reads and proposals that wait in the queues of a running node, and their outcomes.

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::shown::ReadPoint;
use crate::answers::Answer;
use crate::error::BarrierError;
use crate::position::LogPosition;

/// A read that is waiting for its read point.
pub(crate) struct Waiter {
    /// The index of the state that the read will return, or 0 if that is not known yet.
    pub shows: u64,
    pub answer: oneshot::Sender<Result<ReadPoint, BarrierError>>,
}

/// A queued command.
pub(crate) struct Proposal {
    pub payload: Bytes,
    /// When the caller stops waiting.
    pub deadline: Instant,
    pub answer: Answer<Attempt>,
}

/// The outcome of one attempt to propose a command.
#[derive(Clone)]
pub(crate) enum Attempt {
    Done(Proposed),
    /// The command is in no log, so a retry is safe.
    NotApplied(String),
    Unknown(String),
}

/// The result of a successful proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed {
    /// The command's position in the log.
    pub position: LogPosition,
    /// The machine's reply.
    pub reply: Bytes,
    /// Whether an earlier attempt had an unknown outcome, so that the log may contain the command
    /// more than once.
    pub repeated: bool,
}
