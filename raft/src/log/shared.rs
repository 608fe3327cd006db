//! The in-memory state that the log's handles share with its writer.

use parking_lot::Mutex;
use tokio::sync::watch;

use super::backend::Backend;
use super::epoch::Epoch;
use super::stall::Stall;
use super::tail::Tail;
use crate::options::FatalHandler;
use crate::types::{LogId, Vote};

pub(super) struct State {
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    pub last: Option<LogId>,
    /// The first index if the log has never been purged. It is 0 unless the first append began
    /// elsewhere.
    pub start: u64,
    pub tail: Tail,
}

pub(super) struct Shared {
    pub backend: Box<dyn Backend>,
    pub state: Mutex<State>,
    pub durable: watch::Sender<Option<u64>>,
    pub fatal: FatalHandler,
    pub epoch: Epoch,
    pub stall: Stall,
}

impl Shared {
    pub fn fatal(&self, why: &str) {
        (self.fatal.0)(why);
    }

    /// Returns the last entry known to be committed.
    pub fn committed(&self) -> Option<LogId> {
        self.state.lock().committed
    }

    pub fn set_written(&self, next: u64) {
        self.state.lock().tail.set_written(next);
    }

    /// Records that the oldest pending truncation is on disk, and returns the last log id.
    pub fn set_truncated(&self) -> Option<LogId> {
        let mut state = self.state.lock();
        state.tail.truncated();
        state.last
    }

    pub fn set_durable(&self, last: Option<LogId>) {
        self.durable.send_replace(last.map(|l| l.index));
    }
}
