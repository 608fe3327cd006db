//! Evicts idle connections when the node is at its connection limit.
//!
//! Anonymous connections go before bound ones, and within each group the longest idle goes first.
//! Without eviction, any client could lock all others out just by opening connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::limits;

#[derive(Default)]
struct Queue {
    /// Keyed by `(is_bound, sequence number)`, which is the eviction order. The time is when the
    /// connection fell idle.
    connections: BTreeMap<(bool, u64), (Instant, Arc<Notify>)>,
    next: u64,
}

#[derive(Default)]
pub struct IdleConnections(Mutex<Queue>);

/// Keeps a connection in the eviction queue until dropped.
struct IdleGuard<'a> {
    queue: &'a IdleConnections,
    number: (bool, u64),
    evicted: Arc<Notify>,
}

impl Drop for IdleGuard<'_> {
    fn drop(&mut self) {
        self.queue.0.lock().connections.remove(&self.number);
    }
}

impl IdleConnections {
    /// Awaits `client`. Returns `None` on timeout or if the connection is evicted.
    pub async fn wait<T>(&self, is_bound: bool, time_limit: Duration, client: impl Future<Output = T>) -> Option<T> {
        let (mut client, since) = (std::pin::pin!(client), Instant::now());
        let grace = time_limit.min(if is_bound { limits::EVICTABLE_AFTER_BOUND } else { limits::EVICTABLE_AFTER });
        if let Ok(done) = timeout(grace, &mut client).await {
            return Some(done);
        }
        let guard = self.begin(is_bound, since);
        tokio::select! {
            done = timeout(time_limit - grace, client) => done.ok(),
            () = guard.evicted.notified() => None,
        }
    }

    fn begin(&self, is_bound: bool, since: Instant) -> IdleGuard<'_> {
        let evicted = Arc::new(Notify::new());
        let mut queue = self.0.lock();
        let number = (is_bound, queue.next);
        queue.next += 1;
        queue.connections.insert(number, (since, evicted.clone()));
        IdleGuard { queue: self, number, evicted }
    }

    /// Evicts the first connection in the queue, if there is one.
    pub fn evict(&self) {
        if let Some((_, (_, evicted))) = self.0.lock().connections.pop_first() {
            evicted.notify_one();
        }
    }

    /// Works like [`Self::evict`], but spares bound connections and those that may soon bind.
    pub fn evict_dormant(&self) {
        if let Some(first) = self.0.lock().connections.first_entry()
            && let ((false, _), (since, _)) = (first.key(), first.get())
            && since.elapsed() >= limits::DORMANT_AFTER
        {
            first.remove().1.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_longest_idle_connection_is_evicted_first() {
        let idle = Arc::new(IdleConnections::default());
        let long = Duration::from_secs(900);
        let wait = |client: Duration| {
            let idle = idle.clone();
            tokio::spawn(async move { idle.wait(false, long, tokio::time::sleep(client)).await })
        };
        let bound = tokio::spawn({
            let idle = idle.clone();
            async move { idle.wait(true, long, tokio::time::sleep(long * 2)).await }
        });
        let (talks, first) = (wait(limits::EVICTABLE_AFTER / 2), wait(long * 2));
        tokio::time::sleep(Duration::from_millis(1)).await;
        let second = wait(long * 2);
        // No connection has been idle for long enough yet.
        idle.evict();
        assert_eq!(talks.await.unwrap(), Some(()));
        tokio::time::sleep(limits::DORMANT_AFTER / 2).await;
        idle.evict_dormant();
        assert_eq!(idle.0.lock().connections.len(), 2);
        tokio::time::sleep(limits::EVICTABLE_AFTER_BOUND * 2).await;
        idle.evict();
        assert_eq!(first.await.unwrap(), None);
        assert!(!second.is_finished());
        idle.evict_dormant();
        idle.evict_dormant();
        assert_eq!(second.await.unwrap(), None);
        assert!(!bound.is_finished());
        idle.evict();
        assert_eq!(bound.await.unwrap(), None);
        assert!(idle.0.lock().connections.is_empty());
    }
}
