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

    /// Estimates how many more `proposals` than writers a batch from this node has.
    pub fn surplus_in(&self, proposals: usize) -> u64 {
        proposals.saturating_sub(self.writers().max(1)) as u64
    }

    /// Discounts the `surplus` that another node has reported for a batch of `proposals`.
    pub fn forwarded(&self, proposals: usize, surplus: u64) -> Burst<'_> {
        self.burst(usize::try_from(surplus).unwrap_or(usize::MAX).saturating_add(1).min(proposals))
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

    #[test]
    fn the_leader_counts_as_many_writers_as_the_follower() {
        let [follower, leader] = [12; 2].map(Admission::new);
        let _permits = [&follower, &leader].map(|own| Vec::from_iter(std::iter::from_fn(|| own.admit())));
        for (burst, writers) in [(1, 12), (10, 3), (12, 1)] {
            let _bursts = (follower.burst(burst), leader.forwarded(12, follower.surplus_in(12)));
            assert_eq!(leader.writers(), writers);
        }
        let _absurd = leader.forwarded(4, u64::MAX);
        assert_eq!(leader.writers(), 9);
    }
}
