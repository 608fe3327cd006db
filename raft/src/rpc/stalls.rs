//! What the followers report about their disks.
//!
//! A follower answers heartbeats even while its disk hangs. Each response therefore tells how long
//! its log has been waiting. The status and `member::quiet` use that. Safety never depends on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Stalls(Arc<Mutex<BTreeMap<u64, Duration>>>);

impl Stalls {
    pub fn record(&self, id: u64, stall: Duration) {
        let mut stalls = self.0.lock();
        match stall.is_zero() {
            true => stalls.remove(&id),
            false => stalls.insert(id, stall),
        };
    }

    /// Returns how long member `id` had been waiting for its disk when it last responded.
    pub fn of(&self, id: u64) -> Duration {
        self.0.lock().get(&id).copied().unwrap_or_default()
    }
}
