//! The log's single writer. Each round writes its jobs, syncs once and completes them all.

use std::io;

use openraft::LogIdOptionExt;
use openraft::storage::IOFlushed;
use tokio::sync::oneshot;

use super::backend::{LogMeta, Record, SyncScope};
use super::mark::Mark;
use super::shared::Shared;
use crate::types::{LogId, TC, Vote};

pub(super) enum Job {
    Append { records: Vec<Record>, callback: IOFlushed<TC> },
    Vote { vote: Vote, done: oneshot::Sender<io::Result<()>> },
    Truncate { from: u64, done: oneshot::Sender<io::Result<()>> },
    Purge(LogId),
    Stop { done: oneshot::Sender<io::Result<()>> },
}

impl Job {
    /// Returns the number and the size of the entries, if the job appends any.
    pub fn appended(&self) -> Option<(usize, usize)> {
        let Job::Append { records, .. } = self else { return None };
        Some((records.len(), records.iter().map(|record| record.bytes.len()).sum()))
    }
}

enum Waiting {
    Callback(IOFlushed<TC>),
    Done(oneshot::Sender<io::Result<()>>),
}

impl Waiting {
    fn complete(self, result: io::Result<()>) {
        match self {
            Waiting::Callback(callback) => callback.io_completed(result),
            // The waiter may have been dropped.
            Waiting::Done(done) => drop(done.send(result)),
        }
    }
}

/// The writer's private state.
pub(super) struct Writer {
    pub meta: LogMeta,
    pub mark: Mark,
    /// The last entry written, which may not be synced yet.
    pub last: Option<LogId>,
    /// The first write error. Nothing is written after it.
    pub failed: Option<String>,
}

/// Jobs that become durable together.
#[derive(Default)]
struct Round {
    records: Vec<Record>,
    scope: SyncScope,
    waiting: Vec<Waiting>,
    purge: Option<LogId>,
}

fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

impl Writer {
    /// Runs the jobs in order, and returns whether the writer should stop.
    pub fn process(&mut self, shared: &Shared, jobs: Vec<Job>) -> bool {
        let mut round = Round::default();
        let mut stop = false;
        for job in jobs {
            match job {
                Job::Append { records, callback } => {
                    // After a snapshot is installed, the purge may extend beyond the last entry.
                    // Finish it first, so that these entries start a new segment instead of
                    // leaving a gap in the old one.
                    if round.purge.is_some() {
                        self.finish(shared, std::mem::take(&mut round));
                    }
                    round.records.extend(records);
                    round.waiting.push(Waiting::Callback(callback));
                    round.scope.entries = true;
                }
                Job::Vote { vote, done } => {
                    self.meta.vote = Some(vote);
                    round.scope.meta = true;
                    round.waiting.push(Waiting::Done(done));
                }
                Job::Purge(upto) => round.purge = round.purge.max(Some(upto)),
                Job::Truncate { from, done } => {
                    // Finish all earlier jobs first. Truncations are rare, so the extra round does
                    // not matter.
                    self.finish(shared, std::mem::take(&mut round));
                    let result = self.guard(shared, |w| w.truncate(shared, from));
                    Waiting::Done(done).complete(result);
                }
                Job::Stop { done } => {
                    self.raise_mark(shared);
                    round.scope = SyncScope { entries: true, meta: true };
                    round.waiting.push(Waiting::Done(done));
                    stop = true;
                }
            }
        }
        self.finish(shared, round);
        stop
    }

    /// Runs `step` unless an earlier one has failed. Any failure is fatal.
    fn guard(&mut self, shared: &Shared, step: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        if let Some(why) = &self.failed {
            return Err(io::Error::other(why.clone()));
        }
        let result = shared.stall.during(|| step(self));
        if let Err(error) = &result {
            self.failed = Some(error.to_string());
            shared.fatal(&format!("the log cannot be written: {error}"));
        }
        result
    }

    fn truncate(&mut self, shared: &Shared, from: u64) -> io::Result<()> {
        self.mark.lower(from)?;
        shared.backend.truncate_from(from)?;
        self.last = shared.set_truncated();
        shared.set_durable(self.last);
        Ok(())
    }

    fn finish(&mut self, shared: &Shared, mut round: Round) {
        let waiting = std::mem::take(&mut round.waiting);
        let result = self.guard(shared, |w| w.write(shared, round));
        for waiter in waiting {
            waiter.complete(result.as_ref().copied().map_err(copy));
        }
    }

    /// Returns whether [`Writer::store_committed`] has anything to write.
    pub fn lags(&self, shared: &Shared) -> bool {
        shared.committed() != self.meta.committed
    }

    /// Writes the commit index without syncing, since it is only a lower bound. This follows other
    /// rounds, because a job of its own would wake the thread once more per write.
    pub fn store_committed(&mut self, shared: &Shared) {
        if self.lags(shared) {
            self.meta.committed = shared.committed();
            // `guard` reports failures, and no caller waits for this write.
            let _ = self.guard(shared, |w| shared.backend.set_meta(&w.meta));
        }
    }

    /// Moves the mark past the entries that are both durable and committed. Versions without a
    /// mark never truncate those, so it stays true while one of them runs.
    pub fn raise_mark(&mut self, shared: &Shared) {
        let next_index = self.last.next_index().min(shared.committed().next_index());
        if next_index > self.mark.next_index() {
            let _ = self.guard(shared, |w| w.mark.raise(next_index));
        }
    }

    fn write(&mut self, shared: &Shared, mut round: Round) -> io::Result<()> {
        if let Some(last) = round.records.last() {
            self.last = Some(last.log_id);
            shared.backend.append(&round.records)?;
            shared.set_written(last.log_id.index + 1);
        }
        round.records.clear();
        if let Some(purge) = round.purge {
            self.meta.purged = self.meta.purged.max(Some(purge));
            self.last = self.last.max(Some(purge));
            round.scope.meta = true;
        }
        if round.scope.meta {
            self.meta.committed = shared.committed();
            shared.backend.set_meta(&self.meta)?;
        }
        if round.scope != SyncScope::default() {
            shared.backend.sync(round.scope)?;
        }
        if let Some(purge) = round.purge {
            shared.backend.delete_purged(purge.index)?;
        }
        if round.scope.entries || round.purge.is_some() {
            shared.set_durable(self.last);
        }
        Ok(())
    }
}
