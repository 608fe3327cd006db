//! Group commit: collects queued proposals into batches, each of which costs about one sync.
//!
//! Taking whatever is queued is not enough. If syncs are fast, few proposals arrive during each,
//! however many clients there are, and the node spends its time on rounds. While many clients are
//! writing, a batch therefore waits for a third of them. Meanwhile another third is being synced,
//! and the last applied. A few clients never wait.

use tokio::time::{Duration, Instant};

use crate::state::proposals::Receiver;
use crate::state::requests::Proposal;

/// The maximum number of commands in a batch.
const MAX_BATCH: usize = 512;
/// Limits the payload of a batch, so that a few large commands do not delay many small ones.
const MAX_BATCH_BYTES: usize = 4 << 20;
/// The number of batches that can be busy at once: one each is gathered, synced and applied.
const STAGES: usize = 3;
/// Fewer writers than this would gain too little from waiting for each other.
const MIN_CROWD: usize = 10;
/// A batch of this size waits no longer, since its share of a round is already negligible.
const FULL_GROUP: usize = 32;
/// A pause this long means that no more writers are coming. The timer has no finer resolution.
const MAX_PAUSE: Duration = Duration::from_millis(1);
/// Bounds the delay of a batch's first command while others keep trickling in.
const MAX_DELAY: Duration = Duration::from_millis(5);
/// After this long without a proposal, the earlier writers are assumed to have left.
const CROWD_MEMORY: Duration = Duration::from_millis(100);

/// Cuts a queue of proposals into batches.
pub(super) struct Batches {
    waiting: Receiver,
    /// The estimated number of writers: the most that were recently pending at once.
    crowd: usize,
    last_batch: Instant,
}

impl Batches {
    pub fn new(waiting: Receiver) -> Batches {
        Batches { waiting, crowd: 0, last_batch: Instant::now() }
    }

    /// Returns the next batch, or `None` once the queue is closed. `pending` counts the writers
    /// on this node that have no outcome yet.
    pub async fn next(&mut self, pending: impl Fn() -> usize) -> Option<Vec<Proposal>> {
        loop {
            let first = self.waiting.queue.recv().await?;
            let mut batch = self.gather(first, &pending).await;
            // A caller that timed out was told that the outcome is unknown, so its command may be
            // dropped.
            batch.retain(|proposal| !proposal.answer.is_closed());
            if !batch.is_empty() {
                return Some(batch);
            }
        }
    }

    async fn gather(&mut self, first: Proposal, pending: &impl Fn() -> usize) -> Vec<Proposal> {
        let began = Instant::now();
        let remembered = if began - self.last_batch < CROWD_MEMORY { self.crowd } else { 0 };
        // Without the cap, a large crowd that has left would take many batches to forget.
        self.crowd = remembered.max(pending()).min(STAGES * FULL_GROUP);
        let wanted = if self.crowd < MIN_CROWD { 1 } else { self.crowd / STAGES };
        let mut bytes = first.payload.len();
        let mut batch = vec![first];
        while batch.len() < MAX_BATCH && bytes < MAX_BATCH_BYTES {
            let next = match self.waiting.queue.try_recv() {
                Ok(next) => next,
                Err(_) if batch.len() >= wanted => break,
                Err(_) => {
                    let until = (Instant::now() + MAX_PAUSE).min(began + MAX_DELAY);
                    self.waiting.wait_for(wanted - batch.len(), until).await;
                    let Ok(next) = self.waiting.queue.try_recv() else {
                        self.crowd /= 2;
                        break;
                    };
                    next
                }
            };
            bytes += next.payload.len();
            batch.push(next);
        }
        self.crowd = self.crowd.max(pending());
        self.last_batch = Instant::now();
        batch
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;
    use crate::answers;
    use crate::state::proposals::{self, Sender};
    use crate::state::requests::Attempt;

    fn propose(queue: &Sender) -> oneshot::Receiver<Attempt> {
        let (answer, answered) = answers::channel();
        let sent = queue.send(Proposal { payload: "x".into(), deadline: Instant::now(), answer });
        assert!(tokio::task::unconstrained(sent).now_or_never().is_some());
        answered
    }

    #[tokio::test]
    async fn a_few_writers_never_wait() {
        let (queue, waiting) = proposals::queue(1);
        let mut batches = Batches::new(waiting);
        for pending in 1..MIN_CROWD {
            let _answer = propose(&queue);
            assert_eq!(batches.next(|| pending).now_or_never().flatten().map(|batch| batch.len()), Some(1));
        }
    }

    #[tokio::test]
    async fn a_writer_that_outlasts_a_crowd_waits_only_a_few_times() {
        let (queue, waiting) = proposals::queue(1000);
        let mut batches = Batches::new(waiting);
        let _answers: Vec<_> = (0..500).map(|_| propose(&queue)).collect();
        assert_eq!(batches.next(|| 500).await.unwrap().len(), 500);
        for _ in 0..4 {
            let _answer = propose(&queue);
            assert_eq!(batches.next(|| 1).await.unwrap().len(), 1);
        }
        let _answer = propose(&queue);
        assert!(batches.next(|| 1).now_or_never().is_some());
    }
}
