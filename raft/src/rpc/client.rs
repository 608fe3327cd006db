//! Implements openraft's network traits over gRPC.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use bindery_proto::raft::raft_client::RaftClient;
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;

use super::addresses::Addresses;
use super::breaks::Breaks;
use super::channels::{Channels, Purpose};
use super::envelope::Envelope;
use super::laggards::Laggards;
use super::stalls::Stalls;
use super::{large, snapshot_send};
use crate::blocking::BlockingCalls;
use crate::codec::{self, MAX_MESSAGE_BYTES};
use crate::core::snapshot::{Snapshot, SnapshotData};
use crate::freshness::Freshness;
use crate::network::BULK_PING_TIMEOUT;
use crate::types::{Member, TC, Vote};

type Rpc<T> = Result<T, RPCError<TC>>;

/// How long a peer may take to accept a stream. After that, keepalive detects a dead peer.
const SETUP_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum timeout of a vote request. openraft's suggestion (three quarters of a heartbeat) is
/// shorter than one sync on a slow disk.
pub(crate) const MIN_VOTE_TIMEOUT: Duration = Duration::from_millis(200);
/// Pause between attempts to reach a peer that is down.
const BACKOFF: Duration = Duration::from_millis(100);
/// The pause between attempts to send a snapshot doubles up to this. Each attempt stops apply, and
/// makes the machine write out changes that it would otherwise batch.
const SNAPSHOT_BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Creates connections to members.
#[derive(Clone)]
pub(crate) struct Dialer {
    pub channels: Channels,
    pub addresses: Addresses,
    pub laggards: Laggards,
    pub stalls: Stalls,
    pub breaks: Breaks,
    pub cluster_id: [u8; 16],
    pub me: u64,
    pub blocking: BlockingCalls,
    pub freshness: Arc<Freshness>,
    /// See [`crate::Cluster::set_diverged`].
    pub diverged: Arc<AtomicBool>,
    /// This node's latest candidacy, and when it first asked for a vote.
    pub candidacy: Arc<Mutex<Option<(Vote, Instant)>>>,
}

/// A connection to one member for one purpose.
pub(crate) struct Connection {
    dialer: Dialer,
    envelope: Envelope,
    /// The member's record when the connection was created.
    member: Member,
    purpose: Purpose,
}

impl Dialer {
    /// Returns when this node first requested `vote`. Fails if that election is over or this node
    /// must not campaign.
    fn candidacy_start(&self, vote: Vote) -> Rpc<Instant> {
        let mut candidacy = self.candidacy.lock();
        match *candidacy {
            _ if !self.freshness.has_caught_up() => {
                Err(unreachable_peer(&Status::aborted("this node has not caught up")))
            }
            Some((latest, _)) if latest > vote => Err(unreachable_peer(&Status::aborted("the election is over"))),
            Some((latest, start)) if latest == vote => Ok(start),
            _ => Ok(candidacy.insert((vote, Instant::now())).1),
        }
    }

    fn connection(&self, target: u64, member: &Member, purpose: Purpose) -> Connection {
        let envelope = Envelope { cluster_id: self.cluster_id, from: self.me, to: target };
        Connection { dialer: self.clone(), envelope, member: member.clone(), purpose }
    }
}

impl RaftNetworkFactory<TC> for Dialer {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(target, member, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(target, member, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(target, member, Purpose::Snapshot)
    }
}

/// Reports a failed call as unreachable, so that openraft backs off. It would retry other errors
/// ten times without a delay, which is useless for a peer that is starting, stopping or not the
/// intended node.
fn unreachable_peer(status: &Status) -> RPCError<TC> {
    RPCError::Unreachable(Unreachable::new(status))
}

fn invalid_response(error: &codec::CodecError) -> RPCError<TC> {
    RPCError::Network(NetworkError::new(error))
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Rpc<T> {
    match tokio::time::timeout(limit, call).await {
        Ok(result) => result.map_err(|s| unreachable_peer(&s)),
        Err(elapsed) => Err(RPCError::Unreachable(Unreachable::new(&elapsed))),
    }
}

fn client<S: GrpcService<Body, ResponseBody = Body>>(channel: S) -> RaftClient<S> {
    RaftClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES).max_encoding_message_size(MAX_MESSAGE_BYTES)
}

impl Connection {
    /// Returns a channel to the member, and the address that it uses.
    fn channel(&self, purpose: Purpose) -> Rpc<(Channel, String)> {
        let address = self.dialer.addresses.of(self.envelope.to, &self.member);
        let channel = self.dialer.channels.get(&address, purpose).map_err(|error| {
            self.failed(&address);
            RPCError::Unreachable(Unreachable::new(&error))
        })?;
        Ok((channel, address))
    }

    /// Records a failed call, so that the next one may try another address.
    fn failed(&self, address: &str) {
        self.dialer.addresses.failed(self.envelope.to, &self.member, address);
    }

    /// Makes a call with the timeout `limit`.
    async fn call<T, F: Future<Output = Result<T, Status>>>(
        &self,
        purpose: Purpose,
        limit: Duration,
        call: impl FnOnce(Channel) -> F,
    ) -> Rpc<T> {
        let (channel, address) = self.channel(purpose)?;
        let result = within(limit, call(channel)).await;
        if result.is_err() {
            self.failed(&address);
        }
        result
    }
}

/// Returns `requests` with a guard that ends the stream when dropped.
///
/// HTTP/2 keeps polling the request stream of a call that openraft has abandoned, and all calls to
/// one member share a source. The old call would consume entries that the new one then never
/// sends.
fn tied_to_call<S: Stream>(requests: S) -> (impl Stream<Item = S::Item>, oneshot::Sender<()>) {
    let (call, ended) = oneshot::channel();
    (requests.take_until(ended), call)
}

impl NetStreamAppend<TC> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<TC>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TC>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // Wait for the first request before dialling. openraft sleeps for its backoff inside
            // the request stream. Dialling a dead peer fails without polling the stream, and would
            // be retried in a busy loop.
            let Some(first) = input.next().await else {
                return Ok(Box::pin(futures_util::stream::empty()) as BoxStream<'s, _>);
            };
            let requests = futures_util::stream::iter([first]).chain(input).map(|r| codec::append_to_wire(&r));
            let (requests, last) = large::split(requests);
            let (requests, call) = tied_to_call(requests);
            let requests = self.envelope.wrap(requests);
            let append = |channel| async move { client(last.appended_by(channel)).append(requests).await };
            let (Dialer { stalls, laggards, breaks, .. }, id) = (&self.dialer, self.envelope.to);
            let carries_entries = self.purpose == Purpose::Append;
            let broke = move |error| {
                if carries_entries {
                    breaks.record(id);
                }
                error
            };
            // On a slow link, a call queues behind the entries of an abandoned one, as a ping
            // does. Giving up early would only add to that queue.
            let limit = if carries_entries { BULK_PING_TIMEOUT } else { SETUP_TIMEOUT };
            let responses = self.call(self.purpose, limit, append).await.map_err(broke)?.into_inner();
            let mut responses = responses.map(move |response| {
                let _lives_as_long_as_the_responses = &call;
                let response = response.map_err(|s| broke(unreachable_peer(&s)))?;
                stalls.record(id, Duration::from_millis(response.stall_ms.into()));
                codec::append_result_from_wire(response).map_err(|e| invalid_response(&e))
            });
            if !carries_entries {
                return Ok(Box::pin(responses) as BoxStream<'s, _>);
            }
            let mut abandoned = Box::pin(laggards.abandoned(id).fuse());
            let responses = futures_util::stream::poll_fn(move |context| match abandoned.poll_unpin(context) {
                Poll::Ready(()) => Poll::Ready(Some(Err(unreachable_peer(&Status::aborted("too far behind"))))),
                Poll::Pending => responses.poll_next_unpin(context),
            });
            Ok(Box::pin(responses) as BoxStream<'s, _>)
        })
    }
}

impl NetVote<TC> for Connection {
    async fn vote(&mut self, request: VoteRequest<TC>, option: RPCOption) -> Rpc<VoteResponse<TC>> {
        let start = self.dialer.candidacy_start(request.vote)?;
        let request = self.envelope.wrap(codec::vote_request_to_wire(&request));
        let vote = |channel| async move { client(channel).vote(request).await };
        let limit = option.hard_ttl().max(MIN_VOTE_TIMEOUT);
        let response = self.call(Purpose::Control, limit, vote).await?.into_inner();
        // All votes of an election must arrive within one short window, even if this process was
        // paused. A voter that has forgotten its vote relies on that (`tasks::catch_up`).
        if start.elapsed() > limit {
            return Err(unreachable_peer(&Status::deadline_exceeded("the vote came too late")));
        }
        codec::vote_response_from_wire(response).map_err(|e| invalid_response(&e))
    }

    async fn pre_vote(&mut self, request: VoteRequest<TC>, option: RPCOption) -> Rpc<VoteResponse<TC>> {
        let request = self.envelope.wrap(codec::vote_request_to_wire(&request));
        let vote = |channel| async move { client(channel).pre_vote(request).await };
        let limit = option.hard_ttl().max(MIN_VOTE_TIMEOUT);
        let response = self.call(Purpose::Control, limit, vote).await?.into_inner();
        codec::vote_response_from_wire(response).map_err(|e| invalid_response(&e))
    }
}

impl NetTransferLeader<TC> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TC>,
        _option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TC>> {
        let request = self.envelope.wrap(codec::transfer_to_wire(&request));
        let transfer = |channel| async move { client(channel).transfer_leader(request).await };
        let response = self.call(Purpose::Control, SETUP_TIMEOUT, transfer).await?.into_inner();
        codec::transfer_result_from_wire(response).map_err(|e| invalid_response(&e))
    }
}

impl NetBackoff<TC> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        let most = if self.purpose == Purpose::Snapshot { SNAPSHOT_BACKOFF_MAX } else { BACKOFF };
        Some(Backoff::new(std::iter::successors(Some(BACKOFF), move |pause| Some(most.min(*pause * 2)))))
    }
}

impl NetSnapshot<TC> for Connection {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TC>, StreamingError<TC>> {
        if self.dialer.diverged.load(Ordering::Acquire) {
            return Err(unreachable_peer(&Status::aborted("this node's data differs from the majority's")).into());
        }
        let (channel, address) = self.channel(self.purpose)?;
        let send = snapshot_send::send(client(channel), self.envelope, &self.dialer.blocking, vote, snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            result = send => match result {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(status) => {
                    self.failed(&address);
                    Err(unreachable_peer(&status).into())
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_abandoned_call_consumes_no_more_requests() {
        let mut source = futures_util::stream::iter(1..);
        let (mut requests, call) = tied_to_call(&mut source);
        assert_eq!(requests.next().await, Some(1));
        drop(call);
        assert_eq!(requests.next().await, None);
        drop(requests);
        assert_eq!(source.next().await, Some(2));
    }
}
