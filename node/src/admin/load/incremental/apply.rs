//! The last stage of an incremental load: proposes the validated blocks in order.
//!
//! A leader keeps two blocks in flight, so that one replicates while the other is applied. If a
//! block is refused, possibly because a leader change reordered the two, the stage waits for all
//! blocks in flight and then retries the failed ones one at a time. A refused block has changed
//! nothing, so only the outcome of the retry counts.
//!
//! While LDAP clients are active on this node, only one block is in flight, and the load pauses
//! after each block for as long as that block took. This leaves CPU time for searches and lets
//! other writes through. Writes through any node also limit the load to one block in flight.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bindery_directory::command::{Command, Done, ExistingMode, Operation, Reply};
use bindery_directory::op::add_block;
use bindery_directory::{Identity, OpError};
use bindery_raft::{Cluster, ProposeError, Role};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tonic::Status;

use super::block::{Block, Remainder};
use super::length::Length;
use crate::admin::convert;
use crate::admin::load::job::Options;
use crate::admin::load::progress::{Counters, End, Problem, Replies, reply};
use crate::admin::shared::AdminParts;
use crate::observe::activity::Activity;
use crate::observe::activity::operations::OperationTotals;
use crate::replica::write::Writes;

/// The maximum number of blocks in flight while this node is the leader.
const IN_FLIGHT_MAX: usize = 2;
/// Applying a block on every node takes far less time, even on slow disks.
pub const BLOCK_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of retries for a failed proposal. Each attempt waits for a leader.
const RETRIES: usize = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Proposes blocks and reports their outcomes to the client.
pub struct Stage {
    cluster: Cluster,
    writes: Writes,
    options: Options,
    client: String,
    counters: Arc<Counters>,
    replies: Replies,
    activity: Arc<Activity>,
    /// An attempt has had an unknown outcome. It may commit late, or make its retry skip entries
    /// that it has added. Either way, the counts no longer say what has changed.
    is_unsure: AtomicBool,
}

/// The outcome of one proposal.
enum Outcome {
    Done { done: Done, index: u64 },
    Refused { error: OpError, entry: Option<u32> },
    Failed(ProposeError),
}

/// A completed proposal. It keeps the block for a retry.
struct Proposed {
    block: Block,
    outcome: Outcome,
    took: Duration,
}

/// The reason why the stage stops.
enum Halt {
    /// The load ends with a summary.
    End(End),
    /// The outcome is unknown.
    Status(Status),
}

impl Stage {
    pub fn new(
        parts: &AdminParts,
        client: String,
        options: Options,
        counters: Arc<Counters>,
        replies: Replies,
    ) -> Stage {
        let (cluster, writes, activity) = (parts.cluster.clone(), parts.writes.clone(), parts.activity.clone());
        Stage { cluster, writes, options, client, counters, replies, activity, is_unsure: AtomicBool::new(false) }
    }

    /// Proposes blocks until the input ends or fails. Waits for the blocks in flight even after a
    /// failure, so that the counts are accurate. Keeps `length` up to date.
    pub async fn run(
        &self,
        mut blocks: mpsc::Receiver<Result<Block, String>>,
        length: &watch::Sender<Length>,
    ) -> Result<End, Status> {
        let mut in_flight = FuturesOrdered::<BoxFuture<'_, Proposed>>::new();
        let (mut answered, mut alone) = (self.answered(), true);
        loop {
            // A client whose write waits behind a block gets no answer, so `alone` misses it.
            let overlaps = alone && !length.borrow().spares_writes() && self.cluster.status().role == Role::Leader;
            let window = if overlaps { IN_FLIGHT_MAX } else { 1 };
            let halted = tokio::select! {
                biased;
                Some(proposed) = in_flight.next(), if !in_flight.is_empty() => {
                    let took = proposed.took;
                    if let Outcome::Done { index, .. } = proposed.outcome {
                        length.send_modify(|length| *length = length.after(proposed.block.len(), index, took));
                    }
                    let settled = self.settle(proposed, &mut in_flight).await;
                    alone = self.answered() == answered;
                    if !alone && settled.is_ok() {
                        tokio::time::sleep(took).await;
                    }
                    answered = self.answered();
                    settled
                }
                block = blocks.recv(), if in_flight.len() < window => match block {
                    Some(Ok(block)) => {
                        in_flight.push_back(self.propose(block, self.options.existing).boxed());
                        Ok(())
                    }
                    end => {
                        let end = end.map_or_else(End::default, |why| End { stopped: why.err() });
                        self.drain(&mut in_flight).await.and(Err(Halt::End(end)))
                    }
                },
            };
            match halted {
                Ok(()) => {}
                Err(Halt::End(End { stopped: Some(why) })) if self.is_unsure.load(Ordering::Relaxed) => {
                    return Err(
                        self.unknown(format!("outcome unknown for an earlier attempt; the load later stopped: {why}"))
                    );
                }
                Err(Halt::End(end)) => return Ok(end),
                Err(Halt::Status(status)) => return Err(status),
            }
        }
    }

    /// Returns the number of LDAP operations that this node has answered.
    fn answered(&self) -> u64 {
        self.activity.operations.totals().operations.iter().map(OperationTotals::count).sum()
    }

    async fn problem(&self, problem: Problem) -> Result<(), Halt> {
        Counters::add(&self.counters.errors, 1);
        if self.replies.send(Ok(reply(problem))).await.is_ok() { Ok(()) } else { Err(gone()) }
    }

    /// Proposes a block and waits until this node has applied it.
    async fn propose(&self, mut block: Block, existing: ExistingMode) -> Proposed {
        let began = Instant::now();
        let entries = std::mem::take(&mut block.entries);
        let command = match add_block::prepare(&Identity::Admin, entries, existing) {
            Ok(command) => Command { client: self.client.clone(), ..command },
            Err(error) => {
                let outcome = Outcome::Refused { error, entry: None };
                return Proposed { block, outcome, took: began.elapsed() };
            }
        };
        let outcome = match self.writes.require_free_space(&command) {
            // A full disk is not the fault of any entry.
            Err(error) => Outcome::Refused { error, entry: None },
            Ok(()) => match command.to_unnumbered() {
                // Blocks are far below the size limit, so this must be a single oversized entry.
                Err(error) => Outcome::Refused { error, entry: Some(0) },
                Ok(unnumbered) => self.write(unnumbered).await,
            },
        };
        block.entries = entries_of(command);
        Proposed { block, outcome, took: began.elapsed() }
    }

    async fn write(&self, unnumbered: Vec<u8>) -> Outcome {
        match self.writes.write_encoded(unnumbered, Instant::now() + BLOCK_TIMEOUT).await {
            Err(error) => {
                self.is_unsure.fetch_or(matches!(error, ProposeError::Unknown { .. }), Ordering::Relaxed);
                Outcome::Failed(error)
            }
            Ok((Reply::Done(done), index)) => Outcome::Done { done, index },
            Ok((Reply::Refused { error, entry }, _)) => Outcome::Refused { error, entry },
        }
    }

    /// Handles the outcome of the oldest proposal.
    async fn settle<F>(&self, first: Proposed, in_flight: &mut FuturesOrdered<F>) -> Result<(), Halt>
    where
        F: Future<Output = Proposed>,
    {
        if let Outcome::Done { done, .. } = &first.outcome {
            self.count(done);
            return if self.replies.is_closed() { self.leave(in_flight).await } else { Ok(()) };
        }
        let mut again = VecDeque::from([first]);
        while let Some(proposed) = in_flight.next().await {
            match &proposed.outcome {
                Outcome::Done { done, .. } => self.count(done),
                _ => again.push_back(proposed),
            }
        }
        for proposed in again {
            self.settle_alone(proposed).await?;
        }
        Ok(())
    }

    async fn drain<F>(&self, in_flight: &mut FuturesOrdered<F>) -> Result<(), Halt>
    where
        F: Future<Output = Proposed>,
    {
        while let Some(proposed) = in_flight.next().await {
            self.settle(proposed, in_flight).await?;
        }
        Ok(())
    }

    /// Stops after the client has disconnected. Waits for the blocks in flight, so that the logged
    /// counts are accurate.
    async fn leave<F>(&self, in_flight: &mut FuturesOrdered<F>) -> Result<(), Halt>
    where
        F: Future<Output = Proposed>,
    {
        while let Some(proposed) = in_flight.next().await {
            if let Outcome::Done { done, .. } = &proposed.outcome {
                self.count(done);
            }
        }
        Err(gone())
    }

    fn count(&self, done: &Done) {
        Counters::add(&self.counters.added, done.entries.saturating_sub(done.replaced));
        Counters::add(&self.counters.replaced, done.replaced);
        Counters::add(&self.counters.skipped, done.skipped);
        Counters::add(&self.counters.phase_done, done.entries + done.skipped);
    }

    /// Retries a block, with nothing else in flight, until it is applied or the error is known.
    ///
    /// With `continue_on_error`, skips a refused entry.
    async fn settle_alone(&self, proposed: Proposed) -> Result<(), Halt> {
        let mut left = Remainder::new(proposed.block);
        self.refuse_unknown(&proposed.outcome)?;
        let mut failures = 0;
        while let Some(block) = left.take() {
            let Proposed { block, outcome, .. } = self.propose(block, self.options.existing).await;
            match outcome {
                Outcome::Done { done, .. } => {
                    self.count(&done);
                    failures = 0;
                }
                Outcome::Refused { error, entry } => {
                    let at = entry.and_then(|at| usize::try_from(at).ok()).filter(|at| *at < block.len());
                    let what = convert::refusal_text(&error);
                    let Some(at) = at else { return Err(Halt::End(End::stopped(what))) };
                    let dn = block.entries[at].dn.clone();
                    self.problem(Problem { line: block.lines[at], dn, what }).await?;
                    if !self.options.continue_on_error {
                        return Err(Halt::End(End::stopped("the directory refused an entry")));
                    }
                    left.skip(block, at);
                }
                Outcome::Failed(error) => {
                    self.refuse_unknown(&Outcome::Failed(error.clone()))?;
                    failures += 1;
                    if failures > RETRIES {
                        return Err(Halt::End(End::stopped(error.to_string())));
                    }
                    left.put_back(block);
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(())
    }

    /// Stops the load if the outcome is unknown and a retry would not be idempotent. A retry is
    /// safe if existing entries are skipped or replaced.
    fn refuse_unknown(&self, outcome: &Outcome) -> Result<(), Halt> {
        match outcome {
            Outcome::Failed(error @ ProposeError::Unknown { .. }) if self.options.existing == ExistingMode::Error => {
                Err(Halt::Status(self.unknown(error)))
            }
            _ => Ok(()),
        }
    }

    fn unknown(&self, why: impl Display) -> Status {
        let mode = if self.options.existing == ExistingMode::Replace { "replace" } else { "skip" };
        Status::unknown(format!("{why}\nload again with --existing {mode} to resume this load"))
    }
}

fn gone() -> Halt {
    Halt::End(End::stopped("the client disconnected"))
}

/// Takes the entries back out of an `AddBlock` command.
fn entries_of(command: Command) -> Vec<bindery_directory::command::Add> {
    match command.operation {
        Some(Operation::AddBlock(block)) => block.entries,
        _ => Vec::new(),
    }
}
