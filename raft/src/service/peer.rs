//! The `Peer` service: forwarded proposals, read-index requests, voter polls and membership
//! changes.

use std::sync::Arc;

use bindery_proto::raft as wire;
use bindery_proto::raft::peer_server::Peer as PeerService;
use futures_util::future::join_all;
use futures_util::stream::{BoxStream, StreamExt};
use tokio::time::{Duration, Instant};
use tonic::{Request, Response, Status, Streaming};
use wire::proposed::{Applied, Outcome};

use crate::codec::{MAX_COMMAND_BYTES, log_id_to_wire, vote_from_wire, vote_to_wire};
use crate::error::BarrierError;
use crate::state::inner::Inner;
use crate::state::requests::Attempt;
use crate::types::log_id;
use crate::write::propose::submit;

/// Caps the timeout of a forwarded request.
const MAX_WAIT_MS: u64 = 600_000;

type ReadIndexReplies = BoxStream<'static, Result<wire::ReadIndexReply, Status>>;

#[derive(Clone)]
pub(crate) struct PeerServer {
    pub inner: Arc<Inner>,
}

fn deadline(timeout_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(timeout_ms.min(MAX_WAIT_MS))
}

#[tonic::async_trait]
impl PeerService for PeerServer {
    async fn propose(&self, request: Request<wire::ProposeRequest>) -> Result<Response<wire::ProposeReply>, Status> {
        let (running, _) = self.inner.admit_known(&request)?;
        let wire::ProposeRequest { payloads, timeout_ms, surplus } = request.into_inner();
        let _burst = self.inner.proposals.forwarded(payloads.len(), surplus);
        let deadline = deadline(timeout_ms);
        let attempts = payloads.into_iter().map(|payload| async {
            if payload.len() > MAX_COMMAND_BYTES {
                return Attempt::NotApplied("the command is too large".into());
            }
            match self.inner.proposals.admit() {
                Some(_permit) => submit(&running.proposer, payload, deadline).await,
                None => Attempt::NotApplied("too many writes are waiting on the leader".into()),
            }
        });
        let outcomes = join_all(attempts).await.into_iter().map(|attempt| wire::Proposed {
            outcome: Some(match attempt {
                Attempt::Done(proposed) => Outcome::Applied(Applied {
                    position: Some(log_id_to_wire(&log_id(&proposed.position))),
                    reply: proposed.reply,
                }),
                Attempt::NotApplied(why) => Outcome::NotApplied(why),
                Attempt::Unknown(why) => Outcome::Unknown(why),
            }),
        });
        Ok(Response::new(wire::ProposeReply { outcomes: outcomes.collect() }))
    }

    type ReadIndexStream = ReadIndexReplies;

    async fn read_index(
        &self,
        request: Request<Streaming<wire::ReadIndexRequest>>,
    ) -> Result<Response<ReadIndexReplies>, Status> {
        use wire::read_index_reply::Result as Reply;
        let (running, from) = self.inner.admit_known(&request)?;
        // An open stream must not keep a stopped node alive.
        let (inner, running) = (self.inner.clone(), Arc::downgrade(&running));
        let answers = request.into_inner().then(move |question| {
            let (inner, running) = (inner.clone(), running.clone());
            async move {
                let running = running.upgrade().ok_or_else(|| Status::unavailable("this node has stopped"))?;
                let wire::ReadIndexRequest { vote, shows } = question?;
                let voter = vote.map(|vote| (from, vote_from_wire(vote)));
                let result = match inner.read_point_here(&running, voter, shows).await {
                    Ok(point) => Reply::Index(point.index),
                    Err(BarrierError::NoQuorum { why }) => Reply::NoQuorum(why),
                    Err(error) => Reply::NoLeader(error.to_string()),
                };
                Ok(wire::ReadIndexReply { result: Some(result) })
            }
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn clock(&self, request: Request<wire::Empty>) -> Result<Response<wire::VoterReply>, Status> {
        let (running, from) = self.inner.admit(&request)?;
        running.contacts.called_by(from);
        let (vote, heard_ago) =
            if running.freshness.may_follow() { running.vote().await.unzip() } else { (None, None) };
        let is_fit = self.inner.unfitness(&running).is_none() && running.freshness.has_caught_up();
        Ok(Response::new(wire::VoterReply {
            now_us: self.inner.clock.now_us(),
            short_of_room: (self.inner.options.short_of_room.0)(),
            vote: vote.as_ref().map(vote_to_wire),
            heard_us_ago: heard_ago.flatten().and_then(|ago| u64::try_from(ago.as_micros()).ok()),
            contacts: running.contacts.offer().filter(|_| is_fit),
        }))
    }

    async fn change(&self, request: Request<wire::ChangeRequest>) -> Result<Response<wire::ChangeReply>, Status> {
        let (running, _) = self.inner.admit_known(&request)?;
        let request = request.into_inner();
        let result = self.inner.change_here(&running, request.change, deadline(request.timeout_ms)).await;
        Ok(Response::new(wire::ChangeReply { result: Some(result) }))
    }
}
