//! Forwards proposals to the leader, over at most one hop.
//!
//! Proposals that queue up while calls are in flight share the next call, because a call costs
//! both sides more than a command does.

use std::pin::pin;
use std::sync::{Arc, Weak};

use bindery_proto::raft as wire;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use wire::proposed::Outcome;

use super::batches::Batches;
use super::propose::LEADER_POLL_INTERVAL;
use crate::codec::{log_id_from_wire, need};
use crate::rpc::channels::Purpose;
use crate::rpc::envelope::certainly_unsent;
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::proposals::Receiver;
use crate::state::requests::{Attempt, Proposal, Proposed};
use crate::state::running::Running;
use crate::supervise::supervise;
use crate::types::position;

/// The maximum number of calls in flight to one leader: one in transit, one being committed, and
/// spares for slow commands.
const MAX_CALLS_IN_FLIGHT: usize = 4;
/// A call of this size holds up a ping for a second at 500 kbit/s, which is half its timeout.
const LARGE_CALL_BYTES: usize = 64 << 10;

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, waiting: Receiver) {
    inner.spawn(serve(Arc::downgrade(inner), Arc::downgrade(running), waiting));
}

async fn serve(inner: Weak<Inner>, running: Weak<Running>, waiting: Receiver) {
    let mut batches = Batches::new(waiting);
    let calls = Arc::new(Semaphore::new(MAX_CALLS_IN_FLIGHT));
    while let Ok(call) = calls.clone().acquire_owned().await {
        let Some(batch) = batches.next(|| inner.upgrade().map_or(0, |inner| inner.proposals.writers())).await else {
            return;
        };
        let (Some(inner), Some(running)) = (inner.upgrade(), running.upgrade()) else { return };
        let sending = inner.clone();
        inner.spawn(async move {
            let (leader, mut forwarding) = (running.leader(), pin!(sending.forward(&running, batch)));
            let has_changed = || (running.leader() != leader).then_some(());
            if supervise(forwarding.as_mut(), LEADER_POLL_INTERVAL, has_changed).await.is_err() {
                // A call that is stuck at the old leader must not block calls to the new one.
                drop(call);
                forwarding.await;
            }
        });
    }
}

impl Inner {
    /// Sends `batch` to the current leader in one call, and delivers the outcomes.
    async fn forward(&self, running: &Running, batch: Vec<Proposal>) {
        let (mut payloads, mut answers) = (Vec::with_capacity(batch.len()), Vec::with_capacity(batch.len()));
        let mut deadline = Instant::now();
        for proposal in batch {
            deadline = deadline.max(proposal.deadline);
            payloads.push(proposal.payload);
            answers.push(proposal.answer);
        }
        let mut attempts = match self.ask_to_propose(running, payloads, deadline).await {
            Ok(outcomes) => outcomes.into_iter().map(attempt).collect(),
            Err(attempt) => vec![attempt; answers.len()],
        }
        .into_iter();
        for answer in answers {
            answer.send(attempts.next().unwrap_or_else(|| Attempt::Unknown("the leader did not answer".into())));
        }
    }

    /// Returns one outcome per payload. If the call fails, the error applies to all payloads.
    async fn ask_to_propose(
        &self,
        running: &Running,
        payloads: Vec<bytes::Bytes>,
        deadline: Instant,
    ) -> Result<Vec<wire::Proposed>, Attempt> {
        let Leader::Other { id, address } = running.leader() else {
            return Err(Attempt::NotApplied("the leader is changing".into()));
        };
        let is_large = payloads.iter().map(bytes::Bytes::len).sum::<usize>() >= LARGE_CALL_BYTES;
        let purpose = if is_large { Purpose::LargeWrite } else { Purpose::Peer };
        let mut client = self.peer_for(&address, purpose).map_err(Attempt::NotApplied)?;
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let surplus = self.proposals.surplus_in(payloads.len());
        let request = running.envelope(id).wrap(wire::ProposeRequest { payloads, timeout_ms, surplus });
        match tokio::time::timeout_at(deadline, client.propose(request)).await {
            Ok(Ok(reply)) => Ok(reply.into_inner().outcomes),
            Ok(Err(status)) if certainly_unsent(&status) => {
                Err(Attempt::NotApplied(format!("the leader cannot be reached: {}", status.message())))
            }
            Ok(Err(status)) => Err(Attempt::Unknown(status.message().to_owned())),
            Err(_) => Err(Attempt::Unknown("the deadline passed".into())),
        }
    }
}

fn attempt(proposed: wire::Proposed) -> Attempt {
    match proposed.outcome {
        Some(Outcome::Applied(applied)) => match need(applied.position, "position").and_then(log_id_from_wire) {
            Ok(id) => Attempt::Done(Proposed { position: position(&id), reply: applied.reply, repeated: false }),
            Err(error) => Attempt::Unknown(format!("the leader's answer is not valid: {error}")),
        },
        Some(Outcome::NotApplied(why)) => Attempt::NotApplied(why),
        Some(Outcome::Unknown(why)) => Attempt::Unknown(why),
        None => Attempt::Unknown("the leader's answer is empty".into()),
    }
}
