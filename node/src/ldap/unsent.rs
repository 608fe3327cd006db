//! Limits the memory used by responses that slow clients have not read yet.
//!
//! Every connection may hold such a buffer. The more bytes are pending in total, the less output
//! each connection may produce before it has to flush.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::limits;

/// A client gets at most a quarter of the remaining budget. The total therefore stays within the
/// budget, apart from the minimum of [`limits::MESSAGE_BYTES_FREE`] per client.
const SHARE: usize = 4;

/// Counts the pending bytes of all connections.
pub struct Unsent {
    bytes_max: usize,
    bytes: AtomicUsize,
}

/// Counts one buffer as pending until dropped.
pub struct Waiting<'a> {
    unsent: &'a Unsent,
    bytes: usize,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.unsent.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Unsent {
    pub fn new(bytes_max: u64) -> Unsent {
        Unsent { bytes_max: usize::try_from(bytes_max).unwrap_or(usize::MAX), bytes: AtomicUsize::new(0) }
    }

    /// Returns how many bytes one connection may buffer before it has to flush.
    pub fn share(&self) -> usize {
        let left = self.bytes_max.saturating_sub(self.bytes.load(Ordering::Relaxed));
        (left / SHARE).clamp(limits::MESSAGE_BYTES_FREE, limits::SEARCH_SLICE_BYTES)
    }

    /// Returns whether the budget has room for `bytes` more.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.bytes.load(Ordering::Relaxed) + bytes <= self.bytes_max
    }

    /// Counts `bytes` as pending while a write to the client is blocked.
    pub fn wait(&self, bytes: usize) -> Waiting<'_> {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        Waiting { unsent: self, bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_clients_share_the_budget() {
        const MAX: usize = 3 << 20;
        const CLIENTS: usize = 600;
        let unsent = Unsent::new(MAX as u64);
        assert_eq!(unsent.share(), limits::SEARCH_SLICE_BYTES);
        let waiting: Vec<Waiting<'_>> = (0..CLIENTS).map(|_| unsent.wait(unsent.share())).collect();
        assert_eq!(unsent.share(), limits::MESSAGE_BYTES_FREE);
        let bytes: usize = waiting.iter().map(|one| one.bytes).sum();
        assert!((MAX / 2..MAX + CLIENTS * limits::MESSAGE_BYTES_FREE).contains(&bytes), "{bytes}");
        drop(waiting);
        assert_eq!(unsent.share(), limits::SEARCH_SLICE_BYTES);
    }
}
