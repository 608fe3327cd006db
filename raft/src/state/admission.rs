//! Bounds the proposals that wait on this node, and counts their writers for group commit.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};

pub(crate) struct Admission {
    max: usize,
    permits: Semaphore,
    /// The proposals of all bursts, apart from one for each.
    surplus: AtomicUsize,
}

impl Admission {
    pub fn new(max: usize) -> Admission {
        Admission { max, permits: Semaphore::new(max), surplus: AtomicUsize::new(0) }
    }

    /// Admits a proposal, which waits until the permit is dropped.
    pub fn admit(&self) -> Option<SemaphorePermit<'_>> {
        self.permits.try_acquire().ok()
    }

    /// See [`crate::Cluster::burst`].
    pub fn burst(&self, proposals: usize) -> Burst<'_> {
        let surplus = proposals.saturating_sub(1);
        self.surplus.fetch_add(surplus, Ordering::Relaxed);
        Burst { admission: self, surplus }
    }

    /// Estimates the waiting writers, including those of other nodes. The result is too low while
    /// a burst begins or ends, which only shortens the wait of a batch.
    pub fn writers(&self) -> usize {
        (self.max - self.permits.available_permits()).saturating_sub(self.surplus.load(Ordering::Relaxed))
    }
}

/// Makes several proposals count as one writer.
pub(crate) struct Burst<'a> {
    admission: &'a Admission,
    surplus: usize,
}

impl Drop for Burst<'_> {
    fn drop(&mut self) {
        self.admission.surplus.fetch_sub(self.surplus, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_counts_as_one_writer_but_fully_towards_the_limit() {
        let admission = Admission::new(12);
        let burst = admission.burst(10);
        assert_eq!(admission.writers(), 0);
        let permits = Vec::from_iter(std::iter::from_fn(|| admission.admit()));
        assert_eq!((permits.len(), admission.writers()), (12, 3));
        drop(burst);
        assert_eq!(admission.writers(), 12);
    }
}
