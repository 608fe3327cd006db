//! Tells how long the writer has been waiting for the disk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A working disk syncs even the largest entry within this time.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(10);

/// When the writer began its current step. Clones share that, but do not keep the log open.
#[derive(Clone, Default)]
pub(crate) struct Stall(Arc<Mutex<Option<Instant>>>);

impl Stall {
    pub(super) fn during<T>(&self, step: impl FnOnce() -> T) -> T {
        *self.0.lock() = Some(Instant::now());
        let result = step();
        *self.0.lock() = None;
        result
    }

    /// Returns zero while the writer is idle.
    pub fn elapsed(&self) -> Duration {
        self.0.lock().map_or(Duration::ZERO, |began| began.elapsed())
    }
}
