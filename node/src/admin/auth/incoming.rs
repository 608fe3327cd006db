//! Accepts connections on the gRPC port and identifies the callers.

use std::collections::HashMap;
use std::fmt::Display;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use crate::net::accept;
use crate::net::lobby::{Lobby, Seat};
use crate::net::transport::Transport;
use crate::tls::revocation::Presented;
use crate::tls::severable::Severable;
use crate::tls::{NodeNetwork, Protection, local_user};

/// A handshake takes milliseconds. Idle connections must not lock other nodes out for long.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of concurrent handshakes, each of which uses up to 17 KiB. A cluster has few
/// nodes and administrators.
const HANDSHAKES_MAX: usize = 256;
/// The capacity of the queue of accepted connections.
const ACCEPT_QUEUE_LEN: usize = 16;
/// The maximum number of unauthenticated connections. They may come from an administrator with a
/// password or from anyone else, and each can have megabytes in flight before the node can tell.
const UNAUTHENTICATED_MAX: usize = 32;
/// The kernel drops a connection that delivers nothing for this long, a little longer than a ping
/// may take. After a failed ping, HTTP/2 closes only once it has written a last frame, which a
/// full send buffer prevents.
const UNDELIVERED_TIMEOUT_MS: u32 = 30_000;
/// How often TCP probes a silent caller. Pings begin only after the HTTP/2 preface, so nothing
/// else notices a caller that vanishes before it has sent that.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The remote end of a connection.
#[derive(Clone, Default)]
pub struct Caller {
    pub address: Option<SocketAddr>,
    pub certificate: Option<Presented>,
    /// Whether the caller is another user of this machine. Only set if the cluster has no TLS.
    pub is_other_user: bool,
    /// The connection's slot under the [`UNAUTHENTICATED_MAX`] limit.
    pub seat: Option<Seat>,
}

/// Logs refused connections once a minute per address, because refused clients tend to retry many
/// times a second.
#[derive(Default)]
struct Refusals(Mutex<HashMap<IpAddr, Instant>>);

impl Refusals {
    const LOG_INTERVAL: Duration = Duration::from_secs(60);
    const ADDRESSES_MAX: usize = 1_000;

    fn log(&self, address: SocketAddr, why: &dyn Display) {
        let mut logged = self.0.lock();
        if logged.get(&address.ip()).is_some_and(|at| at.elapsed() < Refusals::LOG_INTERVAL) {
            return;
        }
        if logged.len() >= Refusals::ADDRESSES_MAX {
            logged.clear();
        }
        logged.insert(address.ip(), Instant::now());
        tracing::info!(%address, "gRPC: a connection was refused: {why}");
    }
}

type Accepted = Severable<Transport, Caller>;

impl Connected for Accepted {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.info.clone()
    }
}

/// Accepts connections until `stop` is set.
pub fn incoming(
    listener: TcpListener,
    network: NodeNetwork,
    mut stop: watch::Receiver<bool>,
) -> ReceiverStream<io::Result<Accepted>> {
    let (accepted, stream) = mpsc::channel(ACCEPT_QUEUE_LEN);
    tokio::spawn(async move {
        let (handshakes, lobby) = (Lobby::new(HANDSHAKES_MAX), Lobby::new(UNAUTHENTICATED_MAX));
        let refusals = Arc::new(Refusals::default());
        loop {
            let (stream, address) = tokio::select! {
                next = accept::patiently("gRPC", || listener.accept()) => next,
                _ = stop.wait_for(|stop| *stop) => return,
            };
            let (network, lobby, accepted) = (network.clone(), lobby.clone(), accepted.clone());
            let (refusals, seat) = (refusals.clone(), handshakes.enter());
            tokio::spawn(async move {
                let handshake = tokio::select! {
                    handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, accept(stream, network, &lobby)) => handshake,
                    () = seat.displaced() => return refusals.log(address, &"too many concurrent handshakes"),
                };
                match handshake {
                    // Sending only fails if the server has stopped.
                    Ok(Ok(connection)) => drop(accepted.send(Ok(connection)).await),
                    Ok(Err(error)) => refusals.log(address, &error),
                    Err(_) => refusals.log(address, &"the handshake timed out"),
                }
            });
        }
    });
    ReceiverStream::new(stream)
}

async fn accept(stream: TcpStream, network: NodeNetwork, lobby: &Arc<Lobby>) -> io::Result<Accepted> {
    // Otherwise every small write waits for a delayed ACK.
    stream.set_nodelay(true)?;
    sockopt::set_tcp_user_timeout(&stream, UNDELIVERED_TIMEOUT_MS)?;
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(&stream, PROBE_INTERVAL)?;
    let mut caller = Caller { address: stream.peer_addr().ok(), ..Caller::default() };
    let transport = match &network.protection {
        Protection::Tls(tls) => Transport::Tls(Box::new(tls.accept(stream).await?)),
        Protection::SameUser if !local_user::is_own_client(&stream) => {
            caller.is_other_user = true;
            Transport::Tcp(stream)
        }
        _ => return Ok(Severable::new(Transport::Tcp(stream), caller, std::future::pending())),
    };
    caller.certificate = transport.peer_certificate().and_then(Presented::of);
    Ok(match caller.certificate.clone() {
        Some(presented) => Severable::new(transport, caller, network.revocations.revoked(presented)),
        None => {
            let seat = caller.seat.insert(lobby.enter()).clone();
            Severable::new(transport, caller, async move { seat.displaced().await })
        }
    })
}
