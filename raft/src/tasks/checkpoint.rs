//! Checkpoints the state machine and purges the log that the checkpoints cover.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Duration, Instant};

use crate::rpc::laggards::Laggards;
use crate::state::inner::Inner;
use crate::state::running::Running;

/// How often to check whether a checkpoint is due.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A generous bound. openraft normally registers a checkpoint within microseconds.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The multiple of `retain_log_bytes` that a follower may pin even if the state is small.
const PINNED_LOG_FACTOR: u64 = 4;

/// How often the last log index is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// Timestamped samples of the last log index, which tell the age of entries.
#[derive(Default)]
struct IndexSamples(VecDeque<(Instant, u64)>);

impl IndexSamples {
    /// Samples `end`, and returns the highest index known to be at least `age` old.
    fn record(&mut self, now: Instant, end: Option<u64>, age: Duration) -> Option<u64> {
        if let Some(end) = end
            && self.0.back().is_none_or(|(at, _)| now - *at >= SAMPLE_INTERVAL)
        {
            self.0.push_back((now, end));
        }
        while self.0.get(1).is_some_and(|(at, _)| now - *at >= age) {
            self.0.pop_front();
        }
        self.0.front().filter(|(at, _)| now - *at >= age).map(|(_, end)| *end)
    }
}

/// Returns how much log a slow follower or an outgoing snapshot may pin. The log must not fill the
/// disk, so beyond that the follower gets a new snapshot.
///
/// A new snapshot helps only if it is smaller than the log that it replaces. With a lower limit,
/// the entries that arrive during one snapshot could call for the next, for ever.
fn pinned_bytes_max(retain_log_bytes: u64, state_bytes: u64, is_low_on_space: bool) -> u64 {
    let floor = retain_log_bytes.saturating_mul(PINNED_LOG_FACTOR);
    if is_low_on_space { floor } else { floor.max(state_bytes) }
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, laggards: Laggards) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let mut last = Instant::now();
        let (mut last_bytes, mut last_index) = (0, None);
        let mut samples = IndexSamples::default();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            // A read may have hit the failure on a node that has nothing to write.
            if inner.machine.has_failed() {
                (inner.options.fatal.0)("the directory's file can no longer be read or written");
                return;
            }
            let old = samples.record(Instant::now(), running.log.durable_index(), inner.options.retain_log);
            let bytes = running.apply.applied_bytes.load(Ordering::Relaxed);
            let index = running.apply.applied.applied();
            let due = last.elapsed() >= inner.options.checkpoint_interval
                || bytes - last_bytes >= inner.options.checkpoint_log_bytes
                || inner.machine.needs_checkpoint();
            if !due || index == last_index {
                continue;
            }
            (last, last_bytes, last_index) = (Instant::now(), bytes, index);
            if !checkpoint(&inner, &running, &laggards, old).await {
                return;
            }
        }
    });
}

/// Takes a checkpoint, then purges entries up to `old` and those that exceed the size limit.
/// Returns whether the task should continue.
async fn checkpoint(inner: &Inner, running: &Running, laggards: &Laggards, old: Option<u64>) -> bool {
    let machine = inner.machine.clone();
    let take = move || machine.checkpoint().map(|()| (machine.durable(), machine.size_bytes()));
    let (durable, state_bytes) = match running.blocking.run(take).await {
        Ok(taken) => taken,
        Err(error) => {
            // Never retry a failed sync. The retry could succeed although the data is lost.
            (inner.options.fatal.0)(&format!("the checkpoint failed: {error}"));
            return false;
        }
    };
    let Some(durable) = durable.position else { return true };
    // Report the older checkpoint as a snapshot, because openraft only purges up to its snapshot.
    if running.raft.trigger().snapshot().await.is_err() {
        return false;
    }
    let mut metrics = running.raft.metrics();
    let reported = async {
        while metrics.borrow_watched().snapshot.is_none_or(|id| id.index < durable.index) {
            if metrics.changed().await.is_err() {
                break;
            }
        }
    };
    if tokio::time::timeout(REPORT_TIMEOUT, reported).await.is_err() {
        return true;
    }
    let limit = running.apply.pins.lowest().map_or(durable.index, |pinned| durable.index.min(pinned));
    let (log, retain_bytes) = (running.log.clone(), inner.options.retain_log_bytes);
    let pinned_bytes = pinned_bytes_max(retain_bytes, state_bytes, (inner.options.short_of_room.0)());
    // These wait for the lock of a segment, which the writer keeps while its disk hangs.
    let boundaries = move || {
        let old = old.and_then(|old| log.purge_boundary(limit.min(old), 0));
        (log.purge_boundary(limit, retain_bytes), old, log.purge_boundary(durable.index, pinned_bytes))
    };
    let (beyond, old, too_much) = running.blocking.run(boundaries).await;
    if let Some(upto) = beyond.max(old).max(too_much) {
        tracing::debug!(upto, "purging the log");
        if running.raft.trigger().purge_log(upto).await.is_err() {
            return false;
        }
        if too_much.is_some() {
            abandon_laggards(running, laggards, upto).await;
        }
    }
    true
}

/// Stops sending the log to the followers that lack entry `upto`.
async fn abandon_laggards(running: &Running, laggards: &Laggards, upto: u64) {
    // Let the core take the purge request first. It would otherwise just reopen the streams.
    let _ = running.raft.with_raft_state(|_| ()).await;
    let progress = running.metrics().replication.into_iter().flatten();
    let behind: BTreeSet<u64> =
        progress.filter(|(_, matched)| matched.is_none_or(|at| at.index < upto)).map(|(id, _)| id).collect();
    for name in behind.iter().filter_map(|id| running.member_name(*id)) {
        tracing::warn!(
            "{name} is too far behind and needs a snapshot; check its disk and network, or raise raft.retain_log"
        );
    }
    laggards.abandon(behind);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_pins_as_much_log_as_a_snapshot_would_transfer_unless_the_disk_is_full() {
        assert_eq!(pinned_bytes_max(10, 1, false), 40);
        assert_eq!(pinned_bytes_max(10, 500, false), 500);
        assert_eq!(pinned_bytes_max(10, 500, true), 40);
    }

    #[test]
    fn entries_are_old_when_they_were_written_long_ago() {
        let age = Duration::from_secs(600);
        let start = Instant::now();
        let mut samples = IndexSamples::default();
        for second in 0..3600 {
            let old = samples.record(start + Duration::from_secs(second), Some(second * 100), age);
            match second.checked_sub(600) {
                None => assert_eq!(old, None),
                // The result lags by less than one sampling interval, and is never too recent.
                Some(then) => assert!(old.is_some_and(|old| old <= then * 100 && old + 1000 > then * 100), "{old:?}"),
            }
            assert!(samples.0.len() <= 62);
        }
    }
}
