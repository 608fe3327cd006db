//! Implements the `Peer` gRPC service.

use std::sync::Arc;
use std::time::Duration;

use bindery_proto::admin::{
    DigestsReply, DigestsRequest, FetchSnapshotReply, FetchSnapshotRequest, NodeStatus, RebuildReply, RebuildRequest,
    ReportRequest, TakeLoadReply, TakeLoadRequest, VerifyPagesReply, VerifyPagesRequest, peer_server,
    take_load_request,
};
use bindery_raft::{Peer, Sender};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::incoming_load::IncomingLoads;
use crate::admin::handler::{status, verify};
use crate::admin::shared::Shared;
use crate::admin::snapshot::{self, Messages};
use crate::replica::consistency;

/// How long to wait for this node to apply the log entry that begins a load.
const LOAD_BEGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of acknowledgements buffered for a slow loading node.
const REPLY_QUEUE_LEN: usize = 16;
/// How long this node may take to reach a log index. It may have to fetch a snapshot first.
const DIGESTS_TIMEOUT: Duration = Duration::from_secs(60 * 60);

pub struct PeerService {
    shared: Arc<Shared>,
    incoming_loads: Arc<IncomingLoads>,
}

impl PeerService {
    pub fn new(shared: Arc<Shared>) -> PeerService {
        PeerService { shared, incoming_loads: Arc::default() }
    }

    /// Restricts calls that read or replace this node's data to members of the cluster.
    ///
    /// Without TLS, the caller could be anyone who can reach the port, so a node without peers
    /// refuses all callers. With TLS, the sender must be a current member. A valid certificate is
    /// not enough, because a removed node keeps its certificate.
    fn require_member<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let cluster = &self.shared.parts.cluster;
        if cluster.is_sole_member() {
            return Err(Status::permission_denied("this node has no peers"));
        }
        match request.extensions().get::<Sender>() {
            Some(Sender(name)) if !cluster.status().members.iter().any(|member| *member.name == **name) => {
                Err(Status::permission_denied(format!("this node does not know {name:?} as a member")))
            }
            _ => Ok(()),
        }
    }
}

#[tonic::async_trait]
impl peer_server::Peer for PeerService {
    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<NodeStatus>, Status> {
        Ok(Response::new(status::own(&self.shared, request.into_inner().activity)))
    }

    type TakeLoadStream = ReceiverStream<Result<TakeLoadReply, Status>>;

    async fn take_load(
        &self,
        request: Request<Streaming<TakeLoadRequest>>,
    ) -> Result<Response<Self::TakeLoadStream>, Status> {
        self.require_member(&request)?;
        let mut requests = request.into_inner();
        let load = match requests.message().await?.and_then(|request| request.message) {
            Some(take_load_request::Message::Load(load)) => load,
            _ => return Err(Status::invalid_argument("the first message of a bundle must identify its load")),
        };
        let parts = &self.shared.parts;
        let begun = parts.cluster.wait_applied(load, Instant::now() + LOAD_BEGIN_TIMEOUT).await;
        begun.map_err(|error| Status::unavailable(format!("the load has not begun here: {error}")))?;
        if !parts.directory.awaits_load(load) {
            return Err(Status::failed_precondition(format!("load {load} is not in progress")));
        }
        let incoming = self.incoming_loads.of(&parts.directory, load);
        let (replies, stream) = mpsc::channel(REPLY_QUEUE_LEN);
        tokio::spawn(async move { incoming.serve(requests, replies).await });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn digests(&self, request: Request<DigestsRequest>) -> Result<Response<DigestsReply>, Status> {
        self.require_member(&request)?;
        let parts = &self.shared.parts;
        let deadline = Instant::now() + DIGESTS_TIMEOUT;
        let noted = consistency::noted(&parts.cluster, &parts.directory, request.into_inner().index, deadline).await;
        Ok(Response::new(consistency::to_reply(&noted.map_err(Status::unavailable)?.trees)))
    }

    async fn rebuild(&self, request: Request<RebuildRequest>) -> Result<Response<RebuildReply>, Status> {
        self.require_member(&request)?;
        let RebuildRequest { names, addresses } = request.into_inner();
        let peers: Vec<Peer> = names.into_iter().zip(addresses).map(|(name, address)| Peer { name, address }).collect();
        if peers.is_empty() {
            return Err(Status::invalid_argument("no node to fetch the directory from"));
        }
        // This node applies nothing during the fetch, so it should not lead. If no other node can
        // take over, writes wait.
        self.shared.parts.cluster.hand_over().await;
        self.shared.parts.fetcher.replace_from(peers);
        Ok(Response::new(RebuildReply {}))
    }

    async fn verify_pages(&self, request: Request<VerifyPagesRequest>) -> Result<Response<VerifyPagesReply>, Status> {
        self.require_member(&request)?;
        Ok(Response::new(VerifyPagesReply { damage: verify::own_pages(&self.shared).await?.unwrap_or_default() }))
    }

    type FetchSnapshotStream = ReceiverStream<Result<FetchSnapshotReply, Status>>;

    async fn fetch_snapshot(
        &self,
        request: Request<FetchSnapshotRequest>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        self.require_member(&request)?;
        let FetchSnapshotRequest { contains, cluster_id } = request.into_inner();
        if !cluster_id.is_empty() && self.shared.parts.network.cluster_id() != Some(cluster_id) {
            return Err(Status::failed_precondition("this node belongs to another cluster"));
        }
        let directory = self.shared.parts.directory.clone();
        if let Some(damage) = directory.damage() {
            return Err(Status::failed_precondition(damage.to_string()));
        }
        if self.shared.parts.cluster.has_diverged() {
            return Err(Status::failed_precondition("this node's data differs from the majority's"));
        }
        if directory.view().applied_index() < contains {
            return Err(Status::failed_precondition("this node has not applied the requested log index yet"));
        }
        let messages = Messages {
            data: |data| FetchSnapshotReply { data, last: false },
            last: |_| FetchSnapshotReply { data: bytes::Bytes::new(), last: true },
        };
        Ok(Response::new(snapshot::start(directory, messages, None)))
    }
}
