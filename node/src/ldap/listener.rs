//! Accepts connections up to the connection limit, and runs a session for each.

use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::watch;

use super::handshake;
use super::link::Link;
use super::server::Server;
use super::session::Session;
use crate::config::ldap::{Endpoint, LdapListener};
use crate::host::client_threads::Spawner;
use crate::host::repeats::Repeats;
use crate::limits;
use crate::net::transport::{self, Transport};
use crate::net::{accept, proxy};

/// Any local user may open the socket, because clients still have to bind.
const SOCKET_MODE: u32 = 0o666;

/// A listener could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("LDAP cannot listen on {listener}: {source}{hint}")]
pub struct ListenError {
    listener: LdapListener,
    source: std::io::Error,
    hint: &'static str,
}

impl ListenError {
    fn new(listener: &LdapListener, source: std::io::Error) -> ListenError {
        let hint = match source.kind() {
            std::io::ErrorKind::AddrInUse => {
                "; another program listens there: stop it, or change ldap.listen (--ldap-listen)"
            }
            std::io::ErrorKind::PermissionDenied if listener.address().is_some() => {
                "; ports below 1024 need privileges: use a higher port"
            }
            std::io::ErrorKind::AddrNotAvailable => "; this machine has no such address: change ldap.listen",
            _ => "",
        };
        ListenError { listener: listener.clone(), source, hint }
    }
}

/// An open listener.
pub struct Listening {
    listener: Arc<LdapListener>,
    socket: Socket,
}

enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Socket {
    /// Also returns the client's address, which a socket forgets when it is reset.
    async fn accept(&self) -> std::io::Result<(Transport, Option<SocketAddr>)> {
        match self {
            Socket::Tcp(socket) => socket.accept().await.map(|(stream, peer)| (Transport::Tcp(stream), Some(peer))),
            Socket::Unix(socket) => socket.accept().await.map(|(stream, _)| (Transport::Unix(stream), None)),
        }
    }
}

/// Opens a listener.
pub async fn listen(listener: &LdapListener) -> Result<Listening, ListenError> {
    let socket = match &listener.endpoint {
        Endpoint::Ldap(address) | Endpoint::Ldaps(address) => listen_on(*address).await.map(Socket::Tcp),
        Endpoint::Ldapi(path) => listen_locally(path).await.map(Socket::Unix),
    };
    let socket = socket.map_err(|source| ListenError::new(listener, source))?;
    Ok(Listening { listener: Arc::new(listener.clone()), socket })
}

async fn listen_on(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = TcpListener::bind(address).await?;
    rustix::net::listen(&socket, limits::LISTEN_BACKLOG)?;
    Ok(socket)
}

/// Listens on a Unix socket, and first removes a stale one that a dead process has left.
async fn listen_locally(path: &Path) -> std::io::Result<UnixListener> {
    if let Err(error) = UnixStream::connect(path).await
        && error.kind() == std::io::ErrorKind::ConnectionRefused
        // A regular file refuses connections too, and must survive a mistyped path.
        && std::fs::metadata(path)?.file_type().is_socket()
    {
        std::fs::remove_file(path)?;
    }
    let socket = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(SOCKET_MODE))?;
    Ok(socket)
}

/// Serves a listener on `clients` until `stop` becomes true.
pub fn serve(
    clients: &Spawner,
    server: Arc<Server>,
    listening: Listening,
    stop: watch::Receiver<bool>,
) -> tokio::task::JoinHandle<()> {
    clients.pool().spawn(accept_loop(clients.clone(), server, listening, stop))
}

async fn accept_loop(clients: Spawner, server: Arc<Server>, listening: Listening, mut stop: watch::Receiver<bool>) {
    loop {
        let admit = async {
            (accept::patiently("LDAP", || listening.socket.accept()).await, server.slots.take(&server.idle).await)
        };
        let ((transport, peer), slot) = tokio::select! {
            admitted = admit => admitted,
            _ = stop.wait_for(|stop| *stop) => return,
        };
        let (server, listener, stop) = (server.clone(), listening.listener.clone(), stop.clone());
        clients.spawn_connection(async move {
            static FAILURES: Repeats = Repeats::none();
            let session = match begin(&server, &listener, transport, peer).await {
                Ok((transport, link)) => Session::new(server, transport, link, slot.is_lean),
                // Health checks must not use up the lines that real failures need.
                Err(error) if error.kind() == std::io::ErrorKind::NotConnected => {
                    return tracing::debug!(?peer, "{listener}: {error}");
                }
                Err(error) => {
                    if let Some(times) = FAILURES.due() {
                        tracing::info!(peer = peer.map(tracing::field::display), times, "{listener}: {error}");
                    }
                    return;
                }
            };
            session.run(stop).await;
            tracing::debug!(?peer, "connection closed");
            drop(slot);
        });
    }
}

/// Prepares a connection for its first request. Reads the PROXY header if the peer is a load
/// balancer, and performs the TLS handshake for LDAPS.
async fn begin(
    server: &Server,
    listener: &Arc<LdapListener>,
    transport: Transport,
    peer: Option<SocketAddr>,
) -> std::io::Result<(Transport, Link)> {
    let mut link = Link::new(listener.clone(), peer);
    if let Transport::Unix(stream) = &transport {
        link.process = stream.peer_cred().ok().map(|process| (process.uid(), process.gid()));
    }
    let Transport::Tcp(mut stream) = transport else { return Ok((transport, link)) };
    link.socket = stream.local_addr().ok();
    // The session batches its responses, so Nagle's algorithm would only add latency.
    stream.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_keepalive(&stream, true)?;
    // The system's `tcp_keepalive_time` holds if it is shorter.
    if rustix::net::sockopt::tcp_keepidle(&stream)? > limits::KEEPALIVE_IDLE {
        rustix::net::sockopt::set_tcp_keepidle(&stream, limits::KEEPALIVE_IDLE)?;
    }
    if peer.is_some_and(|peer| listener.proxies.iter().any(|subnet| subnet.contains(peer.ip()))) {
        let header = async {
            transport::await_input(&stream).await?;
            proxy::read(&mut stream).await
        };
        let client = server.idle.wait(false, limits::HANDSHAKE, header).await;
        let client = client.ok_or_else(|| handshake::stalled("the PROXY header"))??;
        tracing::debug!(?client, balancer = ?peer, "proxied connection");
        // Even if the balancer is local, the client may have reached it over the network.
        link.local = false;
        link.peer = client.or(peer);
    }
    if !matches!(listener.endpoint, Endpoint::Ldaps(_)) {
        return Ok((Transport::Tcp(stream), link));
    }
    let tls = server.tls.as_ref().expect("the configuration refuses ldaps:// without a certificate");
    // The handshake needs far more memory than an open connection.
    let (stream, channel) =
        Box::pin(handshake::in_turn(&server.handshakes, &server.idle, false, stream, |stream| tls.accept(stream)))
            .await?;
    link.tls = Some(Box::new(channel));
    Ok((Transport::Tls(Box::new(stream)), link))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_at_the_path_of_the_socket_survives() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(listen_locally(file.path()).await.is_err());
        assert!(file.path().is_file());
    }
}
