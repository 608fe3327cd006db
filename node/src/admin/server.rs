//! Starts and stops the gRPC servers on the TCP port and on the Unix socket.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bindery_proto::admin::admin_server::AdminServer;
use bindery_proto::admin::peer_server::PeerServer;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::auth::authorise::{Listener, Logins};
use super::auth::gate::Gate;
use super::auth::{incoming, peer_guard, socket};
use super::peer::service::PeerService;
use super::service::AdminService;
use super::shared::{AdminParts, Shared};
use crate::limits;

/// The size limit of a request. The largest ones carry schema files or a chunk of a load.
const REQUEST_MAX_BYTES: usize = 8 << 20;
/// The HTTP/2 flow control window of a call, enough for a few pieces of a load or a snapshot.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Fits a piece of a load into one frame, which avoids the overhead of splitting it into HTTP/2's
/// default frames of 16 KiB.
const FRAME_BYTES_MAX: u32 = 512 << 10;
/// A client that is silent for this long gets a ping. One that has vanished would otherwise keep
/// its load, watch or snapshot forever.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// How long calls in flight may take to finish when the node stops.
const STOP_GRACE: Duration = Duration::from_millis(500);
/// The maximum number of concurrent calls per connection. A node makes at most a few dozen to a
/// peer, for all its clients together.
const CALLS_MAX: u32 = 1024;
/// The maximum number of concurrent loads per node. One load can use the whole memory budget for
/// commands.
const LOADS_MAX: usize = 1;
/// The maximum number of concurrent `History` calls per node. A large revert needs about 10 MiB.
const HISTORIES_MAX: usize = 4;
/// The dumps and backups that run at once. Further ones wait. Each holds a blocking thread for as
/// long as its client reads, and apply, checkpoints and log reads need the remaining threads.
const EXPORTS_MAX: usize = crate::limits::BLOCKING_THREADS - 8;
/// The maximum number of watches per node. Each buffers a few replies for a slow client.
const WATCHES_MAX: usize = 32;

/// A failure to open the gRPC port or the Unix socket.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    #[error("gRPC cannot listen on {address}: {source}; is another node running? choose another grpc.listen")]
    Tcp {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    #[error("{path}: {source}", path = path.display())]
    Socket {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

/// Serves gRPC until `stop` is set.
///
/// `grpc.listen` offers `routes` (Raft), `Peer` and `Admin`. With TLS, only nodes may call the
/// first two. The Unix socket offers only `Admin`.
pub async fn serve(
    parts: AdminParts,
    routes: tonic::service::Routes,
    stop: watch::Receiver<bool>,
) -> Result<Vec<JoinHandle<()>>, ListenError> {
    let address = parts.config.grpc.listen;
    let path = parts.config.admin_socket();
    let trust_loopback = parts.config.grpc.trust_loopback;
    let network = parts.network.clone();
    let shared = Arc::new(Shared {
        parts,
        started: Instant::now(),
        loads: Arc::new(Semaphore::new(LOADS_MAX)),
        exports: Arc::new(Semaphore::new(EXPORTS_MAX)),
        histories: Arc::new(Semaphore::new(HISTORIES_MAX)),
        watches: Arc::new(Semaphore::new(WATCHES_MAX)),
        history_turn: Mutex::new(()),
    });
    let logins = Arc::new(Logins::new());

    let listener = tokio::net::TcpListener::bind(address).await;
    let listener = listener.map_err(|source| ListenError::Tcp { address, source })?;
    let socket = socket::bind(&path).map_err(|source| ListenError::Socket { path, source })?;

    let peer = PeerServer::new(PeerService::new(shared.clone()));
    let among_nodes = peer_guard::nodes_only(routes.add_service(peer), network.clone());
    let over_tcp = among_nodes.add_service(admin(&shared, &logins, Listener::Tcp { trust_loopback }));
    let over_socket = tonic::service::Routes::new(admin(&shared, &logins, Listener::Socket));
    let incoming = incoming::incoming(listener, network, stop.clone());
    let tcp = server(bindery_raft::BULK_PING_TIMEOUT)
        .add_routes(over_tcp)
        .serve_with_incoming_shutdown(incoming, stopped(stop.clone()));
    let incoming = futures_util::stream::unfold(socket, |socket| async move {
        let (stream, _) = crate::net::accept::patiently("the administration socket", || socket.accept()).await;
        Some((std::io::Result::Ok(stream), socket))
    });
    // A local client cannot vanish unnoticed, but its user may suspend it for a while.
    let unix = server(super::stream::IDLE_TIMEOUT)
        .add_routes(over_socket)
        .serve_with_incoming_shutdown(incoming, stopped(stop.clone()));
    Ok(vec![
        tokio::spawn(until_stopped("gRPC", tcp, stop.clone())),
        tokio::spawn(until_stopped("the administration socket", unix, stop)),
    ])
}

fn server(ping_timeout: Duration) -> tonic::transport::Server {
    tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(ping_timeout))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(2 * STREAM_WINDOW_BYTES)
        .max_frame_size(Some(FRAME_BYTES_MAX))
        .max_concurrent_streams(Some(CALLS_MAX))
}

fn admin(shared: &Arc<Shared>, logins: &Arc<Logins>, listener: Listener) -> Gate {
    let server = AdminServer::new(AdminService::new(shared.clone()))
        .max_decoding_message_size(REQUEST_MAX_BYTES)
        .max_encoding_message_size(limits::GRPC_REPLY_BYTES);
    Gate::new(server, shared.clone(), logins.clone(), listener)
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    // An error also means that the node is shutting down.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Serves until `stop` is set, and then for at most [`STOP_GRACE`]. The limit is needed because
/// other nodes never close their connections.
async fn until_stopped(
    what: &str,
    serving: impl Future<Output = Result<(), tonic::transport::Error>>,
    stop: watch::Receiver<bool>,
) {
    let grace = async {
        stopped(stop).await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    tokio::select! {
        served = serving => {
            if let Err(error) = served {
                tracing::error!(%error, "{what} ended");
            }
        }
        () = grace => tracing::debug!("{what}: closing the remaining connections"),
    }
}
