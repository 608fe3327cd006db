//! Counts the changes of the log that can affect who leads.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Advances before the log takes a vote or a membership, or is truncated. Other nodes learn of
/// such a change only afterwards. Clones share the count.
#[derive(Clone, Default)]
pub(crate) struct Epoch(Arc<AtomicU64>);

impl Epoch {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    pub(super) fn advance(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}
