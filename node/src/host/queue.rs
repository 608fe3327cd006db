//! Hands out slots for costly work, and keeps that work useful under overload.
//!
//! Clients are served in order. If more arrive than the slots can serve, the wait grows until they
//! time out. Skipping those who have left is not enough then, because the next in line is about to
//! leave too. So while clients give up, some newcomers go straight to the front.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Until it has waited this long, a client is always served. A shorter wait is no overload.
const GRACE: Duration = Duration::from_millis(500);
/// The queue counts as overloaded for this long after it has skipped a client.
const OVERLOADED_FOR: Duration = Duration::from_secs(1);
/// At most this many newcomers overtake each client at the front, so patient ones never starve.
const OVERTAKERS: usize = 3;

pub struct Queue {
    slots: Arc<Semaphore>,
    /// Only the holder of a place in `front` or in `express` waits for `slots`.
    front: Semaphore,
    express: Semaphore,
    last_skipped: Mutex<Option<Instant>>,
}

/// Slots that are in use.
pub struct Taken {
    _bucket: Option<OwnedSemaphorePermit>,
    pub slots: OwnedSemaphorePermit,
}

impl Queue {
    pub fn new(slots: usize) -> Queue {
        let (front, express) = (Semaphore::new(slots), Semaphore::new(OVERTAKERS * slots));
        Queue { slots: Arc::new(Semaphore::new(slots)), front, express, last_skipped: Mutex::default() }
    }

    /// Waits for `count` slots. A `bucket` limits how many related clients stand in line. `check`
    /// must fail if the client has left.
    pub async fn take<E>(
        &self,
        count: u32,
        bucket: Option<Arc<Semaphore>>,
        check: impl Fn() -> Result<(), E>,
    ) -> Result<Taken, E> {
        const OPEN: &str = "the semaphores are never closed";
        let began = Instant::now();
        let skip_if_gone = || match began.elapsed() < GRACE {
            true => Ok(()),
            false => check().inspect_err(|_| *self.last_skipped.lock() = Some(Instant::now())),
        };
        let is_overloaded = self.last_skipped.lock().is_some_and(|at| at.elapsed() < OVERLOADED_FOR);
        let mut _bucket = None;
        let _place = if is_overloaded && let Ok(place) = self.express.try_acquire() {
            place
        } else {
            if let Some(bucket) = bucket {
                _bucket = Some(bucket.acquire_owned().await.expect(OPEN));
                skip_if_gone()?;
            }
            self.front.acquire_many(count.min(1)).await.expect(OPEN)
        };
        skip_if_gone()?;
        let slots = self.slots.clone().acquire_many_owned(count).await.expect(OPEN);
        skip_if_gone()?;
        Ok(Taken { _bucket, slots })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const WORK: Duration = Duration::from_millis(40);

    /// Sends clients to two slots, which serve 50 a second. Returns when each got its answer.
    async fn answers(gap_ms: u64, buckets: u64, patience_s: impl Fn(u64) -> u64) -> Vec<Option<Duration>> {
        let (queue, start) = (Arc::new(Queue::new(2)), Instant::now());
        let buckets: Vec<_> = (0..buckets).map(|_| Arc::new(Semaphore::new(2))).collect();
        let mut clients = Vec::new();
        for (number, bucket) in (0..20_000 / gap_ms).zip(buckets.into_iter().cycle()) {
            let (queue, leaves) = (queue.clone(), Instant::now() + Duration::from_secs(patience_s(number)));
            let check = move || if Instant::now() < leaves { Ok(()) } else { Err(()) };
            clients.push(tokio::spawn(async move {
                let _taken = queue.take(1, Some(bucket), check).await.ok()?;
                sleep(WORK).await;
                check().ok().map(|()| start.elapsed())
            }));
            sleep(Duration::from_millis(gap_ms)).await;
        }
        join_all(clients).await.into_iter().map(Result::unwrap).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn patient_clients_are_served_in_order() {
        let answers = answers(5, 1, |_| 1000).await;
        assert!(answers[0].is_some() && answers.is_sorted());
    }

    #[tokio::test(start_paused = true)]
    async fn overload_wastes_little_work_and_starves_nobody() {
        for (gap_ms, buckets) in [(15, 1), (7, 1), (2, 1), (15, 256), (7, 256), (2, 256)] {
            let patient = 10_000 / gap_ms;
            let answers = answers(gap_ms, buckets, |number| if number == patient { 5 } else { 2 }).await;
            let late = answers.iter().flatten().filter(|at| (10..20).contains(&at.as_secs())).count();
            assert!(late >= 475, "{late} of 500 with a gap of {gap_ms} ms and {buckets} buckets");
            assert!(answers[patient as usize].is_some());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_wait_skips_nobody_and_no_slots_need_no_wait() {
        let queue = Queue::new(1);
        let take = |count| queue.take(count, None, || Err(()));
        let (running, mut next) = (take(1).await.unwrap(), Box::pin(take(1)));
        assert!(next.as_mut().now_or_never().is_none());
        assert!(take(0).now_or_never().is_some());
        sleep(GRACE / 2).await;
        drop(running);
        assert!(next.await.is_ok());
    }
}
