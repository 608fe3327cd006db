//! The `Raft` service, which checks incoming requests and passes them to openraft.

use std::pin::Pin;
use std::sync::Arc;

use bindery_proto::raft as wire;
use bindery_proto::raft::raft_server::Raft as RaftService;
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use prost::Message;
use tonic::{Request, Response, Status, Streaming};

use super::unanswered::Unanswered;
use super::{snapshot_receive, validate};
use crate::codec;
use crate::network::refusal;
use crate::state::inner::Inner;
use crate::types::TC;

#[derive(Clone)]
pub(crate) struct RaftServer {
    pub inner: Arc<Inner>,
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

type Responses = Pin<Box<dyn Stream<Item = Result<wire::AppendResponse, Status>> + Send>>;

/// Decodes requests and stops at the first invalid one, because skipping it would leave a gap.
fn decode_requests(
    input: Streaming<wire::AppendRequest>,
    from: u64,
    me: u64,
    unanswered: Arc<Unanswered>,
    failure: Arc<Mutex<Option<Status>>>,
) -> impl Stream<Item = AppendEntriesRequest<TC>> + Send {
    futures_util::stream::unfold(input, move |mut input| {
        let (unanswered, failure) = (unanswered.clone(), failure.clone());
        async move {
            let request = match input.message().await {
                Ok(request) => request?,
                // The connection is broken, so the error cannot be reported.
                Err(_) => return None,
            };
            unanswered.begin(request.encoded_len()).await;
            let decoded = codec::append_from_wire(request).and_then(|r| validate::append(&r, from, me).map(|()| r));
            match decoded {
                Ok(request) => Some((request, input)),
                Err(error) => {
                    tracing::warn!(from, %error, "refused entries");
                    *failure.lock() = Some(error.into());
                    None
                }
            }
        }
    })
}

#[tonic::async_trait]
impl RaftService for RaftServer {
    type AppendStream = Responses;

    async fn append(&self, request: Request<Streaming<wire::AppendRequest>>) -> Result<Response<Responses>, Status> {
        let (running, from) = self.inner.admit_leader(&request)?;
        let failure = Arc::new(Mutex::new(None));
        let unanswered = Arc::new(Unanswered::new(self.inner.options.tail_cache_bytes));
        let requests = decode_requests(request.into_inner(), from, running.id, unanswered.clone(), failure.clone());
        let stall = running.log.stall().clone();
        let responses = running.raft.stream_append(requests).map(move |result| {
            unanswered.end();
            match result {
                Ok(result) => Ok(codec::append_result_to_wire(&result, stall.elapsed())),
                Err(fatal) => Err(stopped(fatal)),
            }
        });
        let end = futures_util::stream::once(async move { failure.lock().take() })
            .filter_map(|failure| std::future::ready(failure.map(Err)));
        Ok(Response::new(Box::pin(responses.chain(end))))
    }

    async fn vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (running, from) = self.inner.admit(&request)?;
        let request = codec::vote_request_from_wire(request.into_inner(), running.log.vote())?;
        validate::vote(&request, from, running.id)?;
        self.inner.may_vote(&running, &request)?;
        let response = running.raft.vote(request).await.map_err(stopped)?;
        Ok(Response::new(codec::vote_response_to_wire(&response)))
    }

    async fn pre_vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (running, from) = self.inner.admit(&request)?;
        let request = codec::vote_request_from_wire(request.into_inner(), running.log.vote())?;
        validate::vote(&request, from, running.id)?;
        self.inner.may_vote(&running, &request)?;
        let response = running.raft.pre_vote(request).await.map_err(stopped)?;
        Ok(Response::new(codec::vote_response_to_wire(&response)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<wire::SnapshotFrame>>,
    ) -> Result<Response<wire::SnapshotResponse>, Status> {
        let (running, from) = self.inner.admit_leader(&request)?;
        // Unlike this call, a task is not cancelled when the connection breaks.
        let receiving =
            tokio::spawn(async move { snapshot_receive::receive(&running, from, request.into_inner()).await });
        receiving.await.map_err(|_| Status::unavailable("this node is stopping"))?.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferRequest>,
    ) -> Result<Response<wire::TransferResponse>, Status> {
        let (running, from) = self.inner.admit(&request)?;
        let request = codec::transfer_from_wire(request.into_inner())?;
        if request.from_leader().leader_id.node_id != from {
            return Err(Status::invalid_argument("the vote is not the sender's own"));
        }
        if !running.freshness.has_caught_up() {
            return Err(refusal("this node has not caught up"));
        }
        let result = running.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        Ok(Response::new(codec::transfer_result_to_wire(&result)))
    }
}
