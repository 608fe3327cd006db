//! Stamps commands and submits them to openraft. A single task does this, so timestamps never
//! decrease along the log.

use std::sync::{Arc, Weak};

use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;

use super::batches::Batches;
use crate::state::inner::Inner;
use crate::state::proposals::Receiver;
use crate::state::requests::{Attempt, Proposal, Proposed};
use crate::state::running::Running;
use crate::types::{Callback, Command, TC, position};

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, waiting: Receiver) {
    inner.spawn(serve(Arc::downgrade(inner), Arc::downgrade(running), waiting));
}

async fn serve(inner: Weak<Inner>, running: Weak<Running>, waiting: Receiver) {
    let mut batches = Batches::new(waiting);
    while let Some(batch) = batches.next(|| inner.upgrade().map_or(0, |inner| inner.proposals.writers())).await {
        let (Some(inner), Some(running)) = (inner.upgrade(), running.upgrade()) else { return };
        submit(&inner, &running, batch).await;
    }
}

/// Stamps and submits `batch`. The thread that applies a command answers its caller.
async fn submit(inner: &Inner, running: &Running, batch: Vec<Proposal>) {
    if let Some(why) = running.clocks.objection() {
        for proposal in batch {
            proposal.answer.send(Attempt::NotApplied(why.clone()));
        }
        return;
    }
    // One system call serves the whole batch.
    let mut random = vec![[0; 16]; batch.len()];
    inner.randomness.fill(random.as_flattened_mut());
    let time_us = inner.clock.now_us();
    let writes = batch.into_iter().zip(random).map(|(Proposal { payload, answer, .. }, random)| {
        let callback = Callback(Box::new(move |result| answer.send(attempt(result))));
        (Command { time_us, random, payload }, Some(callback))
    });
    // A core that has ended drops the callbacks, and the callers take the outcome as unknown.
    let _ = running.raft.write_many(writes).await;
}

/// Only `ForwardToLeader` means "not applied", because openraft checks leadership and its lease
/// before appending. After `LogEntryDiscarded` another leader may still commit the entry.
fn attempt(result: ClientWriteResult<TC>) -> Attempt {
    match result {
        Ok(written) => {
            Attempt::Done(Proposed { position: position(&written.log_id), reply: written.data.0, repeated: false })
        }
        Err(ClientWriteError::ForwardToLeader(_)) => {
            Attempt::NotApplied("the leader has stepped down, or cannot reach a quorum".to_owned())
        }
        // LDAP clients see this message, and openraft's own text names internal types.
        Err(error) => {
            tracing::debug!(%error, "a command was discarded");
            Attempt::Unknown("another node became leader before the change was confirmed".to_owned())
        }
    }
}
