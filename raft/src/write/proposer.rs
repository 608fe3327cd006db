//! Stamps commands and submits them to openraft. A single task does this, so timestamps never
//! decrease along the log and queued commands reach the core in one message.

use std::sync::{Arc, Weak};

use futures_util::StreamExt;
use openraft::errors::ClientWriteError;
use tokio::sync::mpsc;

use super::batches::Batches;
use crate::state::inner::Inner;
use crate::state::requests::{Attempt, Proposal, Proposed};
use crate::state::running::Running;
use crate::types::position;

/// Creates a queue that can hold every admitted proposal.
pub(crate) fn queue(max_pending: usize) -> (mpsc::Sender<Proposal>, mpsc::Receiver<Proposal>) {
    mpsc::channel(max_pending.max(1))
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, waiting: mpsc::Receiver<Proposal>) {
    inner.spawn(serve(Arc::downgrade(inner), Arc::downgrade(running), waiting));
}

async fn serve(inner: Weak<Inner>, running: Weak<Running>, waiting: mpsc::Receiver<Proposal>) {
    let mut batches = Batches::new(waiting);
    while let Some(batch) = batches.next(|| inner.upgrade().map_or(0, |inner| inner.pending_proposals())).await {
        let (Some(inner), Some(running)) = (inner.upgrade(), running.upgrade()) else { return };
        submit(&inner, &running, batch).await;
    }
}

/// Stamps and submits `batch`, and delivers the outcomes from a separate task.
///
/// Only `ForwardToLeader` means "not applied", because openraft checks leadership and its lease
/// before appending. After `LogEntryDiscarded` another leader may still commit the entry, and a
/// fatal error proves nothing either way.
async fn submit(inner: &Inner, running: &Running, batch: Vec<Proposal>) {
    if let Some(why) = running.clocks.objection() {
        for proposal in batch {
            let _ = proposal.answer.send(Attempt::NotApplied(why.clone()));
        }
        return;
    }
    let mut commands = Vec::with_capacity(batch.len());
    let mut answers = Vec::with_capacity(batch.len());
    // One system call serves the whole batch.
    let mut random = vec![[0; 16]; batch.len()];
    inner.randomness.fill(random.as_flattened_mut());
    for (proposal, random) in batch.into_iter().zip(random) {
        commands.push(running.stamp(proposal.payload, &*inner.clock, random));
        answers.push(proposal.answer);
    }
    let mut results = match running.raft.client_write_many(commands).await {
        Ok(results) => results,
        Err(fatal) => {
            for answer in answers {
                let _ = answer.send(Attempt::Unknown(fatal.to_string()));
            }
            return;
        }
    };
    inner.spawn(async move {
        for answer in answers {
            let attempt = match results.next().await {
                Some(Ok(Ok(written))) => Attempt::Done(Proposed {
                    position: position(&written.log_id),
                    reply: written.response.0,
                    repeated: false,
                }),
                Some(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => {
                    Attempt::NotApplied("this node is not the leader".to_owned())
                }
                // LDAP clients see this message, and openraft's own text names internal types.
                Some(Ok(Err(error))) => {
                    tracing::debug!(%error, "a command was discarded");
                    Attempt::Unknown("another node became leader before the change was confirmed".to_owned())
                }
                Some(Err(fatal)) => Attempt::Unknown(fatal.to_string()),
                None => Attempt::Unknown("the consensus core ended".into()),
            };
            // The caller may have timed out.
            let _ = answer.send(attempt);
        }
    });
}
