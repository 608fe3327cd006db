//! Records the members to which the stream of entries has failed.
//!
//! Heartbeats have a connection of their own, so they do not show it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Breaks(Arc<Mutex<BTreeSet<u64>>>);

impl Breaks {
    pub fn record(&self, id: u64) {
        self.0.lock().insert(id);
    }

    /// Returns the members recorded since the last call.
    pub fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.0.lock())
    }
}
