//! Transactions (RFC 5805): several updates in one log entry.
//!
//! Each update sees the effects of the earlier ones. If one is refused, the savepoint takes all of
//! them back. Nothing is left for later commands, so references are updated at once too.

use super::batch::{Batch, UNDO_BYTES_MAX};
use super::context::Context;
use super::read_entry::READ_BYTES_MAX;
use super::references::STEP_BUDGET;
use super::update;
use crate::access::Identity;
use crate::command::{Command, Done, ENTRIES_MAX, PROTOCOL_LEVEL, ReadEntry, Transaction};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::pace::yield_cpu_at;
use prost::Message;

/// The work on references of a whole transaction. Other writes wait for about half a second.
const REPAIR_BUDGET: usize = 128 * STEP_BUDGET;
/// The number of updates before yielding the CPU, about half a millisecond of work.
const UPDATES_PER_YIELD: usize = 4;

fn too_large(what: &str) -> Stop {
    OpError::new(OpErrorKind::AdminLimitExceeded, format!("the transaction {what}: split it up")).into()
}

pub(super) fn apply(batch: &mut Batch, entry: &Context, transaction: Transaction) -> Result<Done, Stop> {
    if batch.state.feature_level < PROTOCOL_LEVEL {
        return Err(update::not_whole().into());
    }
    if transaction.updates.len() > ENTRIES_MAX {
        return Err(too_large("has too many updates"));
    }
    batch.atomically(true, |batch| {
        let (mut all, mut budget) = (Done::default(), REPAIR_BUDGET);
        for (ordinal, command) in transaction.updates.into_iter().enumerate() {
            yield_cpu_at(ordinal, UPDATES_PER_YIELD);
            let own = Context::new(Identity::Anonymous, entry.position, entry.time_us, entry.random);
            add_update(batch, &Context { ordinal, node: entry.node.clone(), ..own }, command, (&mut all, &mut budget))
                .map_err(|stop| match stop {
                    Stop::Refused { error, .. } => Stop::Refused { error, entry: Some(ordinal as u32) },
                    failed => failed,
                })?;
        }
        Ok(all)
    })
}

/// Applies one update, adds its result to `all`, and deducts its work on references from `budget`.
fn add_update(
    batch: &mut Batch,
    entry: &Context,
    command: Command,
    (all, budget): (&mut Done, &mut usize),
) -> Result<(), Stop> {
    if command.controls.as_ref().is_some_and(|own| own.no_op) {
        return Err(OpError::new(OpErrorKind::Protocol, "this command cannot be part of a transaction").into());
    }
    let request = batch.admit(entry, command)?;
    batch.repair_budget = *budget;
    let done = update::run(batch, request)?;
    *budget = batch.repair_budget;
    if done.repair != 0 && *budget > 0 {
        let why = "an index for the update of references is still being built; try again";
        return Err(OpError::new(OpErrorKind::Deferred, why).into());
    }
    all.entries += done.entries;
    all.reads.extend(done.reads.into_iter().map(|read| ReadEntry { update: entry.ordinal as u32, ..read }));
    if done.repair != 0 {
        return Err(too_large("changes too many references"));
    }
    if done.more || all.entries > 2 * ENTRIES_MAX as u64 || batch.txn.undo_bytes() > UNDO_BYTES_MAX {
        return Err(too_large("changes too much"));
    }
    if !all.reads.is_empty() && all.encoded_len() > READ_BYTES_MAX {
        return Err(too_large("reads too much"));
    }
    // The next update may look up a unique value.
    Ok(batch.deltas.end_command(&mut batch.txn)?)
}
