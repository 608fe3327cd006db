//! A queue of proposals whose reader can sleep until several have arrived.
//!
//! Clients propose from other threads, and waking the reader costs more than a proposal does.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout_at};

use super::requests::Proposal;

/// Wakes the reader once the queue has `length` proposals.
struct Alarm {
    length: AtomicUsize,
    reached: Notify,
}

pub(crate) struct Sender {
    queue: mpsc::Sender<Proposal>,
    alarm: Arc<Alarm>,
}

pub(crate) struct Receiver {
    pub queue: mpsc::Receiver<Proposal>,
    alarm: Arc<Alarm>,
}

/// Creates a queue that can hold every admitted proposal.
pub(crate) fn queue(max_pending: usize) -> (Sender, Receiver) {
    let (sender, receiver) = mpsc::channel(max_pending.max(1));
    let alarm = Arc::new(Alarm { length: AtomicUsize::new(usize::MAX), reached: Notify::new() });
    (Sender { queue: sender, alarm: alarm.clone() }, Receiver { queue: receiver, alarm })
}

impl Sender {
    /// Queues `proposal`. If the reader is gone, drops it, which closes its `answer`.
    pub async fn send(&self, proposal: Proposal) {
        let _ = self.queue.send(proposal).await;
        if self.queue.max_capacity() - self.queue.capacity() >= self.alarm.length.load(Ordering::SeqCst) {
            self.alarm.reached.notify_waiters();
        }
    }
}

impl Receiver {
    /// Waits until `length` proposals are queued, but no longer than `until`.
    pub async fn wait_for(&self, length: usize, until: Instant) {
        let reached = self.alarm.reached.notified();
        self.alarm.length.store(length, Ordering::SeqCst);
        if self.queue.len() < length {
            let _ = timeout_at(until, reached).await;
        }
        self.alarm.length.store(usize::MAX, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::time::Duration;

    use super::*;
    use crate::answers;

    #[tokio::test]
    async fn the_reader_sleeps_until_the_last_proposal_that_it_wants() {
        let (sender, receiver) = queue(10);
        let later = Instant::now() + Duration::from_secs(3600);
        let mut waiting = std::pin::pin!(receiver.wait_for(3, later));
        for _ in 0..3 {
            assert!(waiting.as_mut().now_or_never().is_none());
            sender.send(Proposal { payload: "x".into(), deadline: later, answer: answers::channel().0 }).await;
        }
        assert!(waiting.now_or_never().is_some());
        assert!(receiver.wait_for(3, later).now_or_never().is_some());
    }
}
