//! The transport between nodes. This crate provides plain TCP. The node supplies TLS, and the
//! simulator supplies its own network.

use std::sync::Arc;
use std::time::Duration;

use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// A channel could not be created for an address.
#[derive(Debug, thiserror::Error)]
#[error("address {address:?} cannot be used: {why}")]
pub struct ConnectError {
    /// The rejected address.
    pub address: String,
    /// Why the address is unusable.
    pub why: String,
}

/// Creates channels to other nodes.
pub trait Network: Send + Sync + 'static {
    /// Returns a lazily connected channel to `address` (`host:port`), without blocking. Each
    /// channel must use its own connection, with keepalive to detect a half-open one.
    fn connect(&self, address: &str) -> Result<Channel, ConnectError>;

    /// Works like [`Network::connect`], for sending bulk data. A real network should use
    /// [`BULK_PING_TIMEOUT`].
    fn connect_for_bulk(&self, address: &str) -> Result<Channel, ConnectError> {
        self.connect(address)
    }

    /// Works like [`Network::connect`], for log entries. They can be bulk data, but writes wait
    /// for them. A real network should use [`BULK_PING_TIMEOUT`], and end a connection that has
    /// delivered nothing for [`KEEPALIVE`].
    fn connect_for_entries(&self, address: &str) -> Result<Channel, ConnectError> {
        self.connect(address)
    }
}

/// The authenticated name of the node that sent a request.
///
/// A server that authenticates its connections to [`crate::Cluster::routes`] adds this to the
/// extensions of every request. One node then cannot impersonate another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender(pub Arc<str>);

impl Sender {
    /// Refuses the request if it comes from an authenticated node other than `name`.
    pub(crate) fn check<T>(request: &Request<T>, name: &str) -> Result<(), Status> {
        match request.extensions().get::<Sender>() {
            Some(Sender(proven)) if **proven != *name => {
                Err(refusal(&format!("the node {proven:?} speaks for {name:?}: each node needs its own certificate")))
            }
            _ => Ok(()),
        }
    }
}

/// The timeout for one round trip while a connection is established. It limits how far apart
/// nodes can be.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The HTTP/2 ping interval and ping timeout. A dead peer is detected within twice this time.
pub const KEEPALIVE: Duration = Duration::from_secs(2);
/// The ping timeout of a connection that carries bulk data. A ping may queue behind a whole HTTP/2
/// window, which takes this long at about 50 KiB/s.
pub const BULK_PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The HTTP/2 windows allow one snapshot chunk in flight, and bound buffering for a slow receiver.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 2 << 20;

/// Returns a server builder whose settings match [`endpoint`].
///
/// The caller must set TCP_NODELAY on accepted connections, for example with
/// `TcpIncoming::with_nodelay`. Otherwise every isolated write waits for a delayed ACK.
pub fn server() -> tonic::transport::Server {
    tonic::transport::Server::builder()
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
}

/// Returns an endpoint with the settings that every transport should use.
pub fn endpoint(scheme: &str, address: &str) -> Result<Endpoint, ConnectError> {
    let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
        .map_err(|e| ConnectError { address: address.to_owned(), why: e.to_string() })?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true))
}

/// Plain TCP.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpNetwork;

impl Network for TcpNetwork {
    fn connect(&self, address: &str) -> Result<Channel, ConnectError> {
        Ok(endpoint("http", address)?.connect_lazy())
    }

    fn connect_for_bulk(&self, address: &str) -> Result<Channel, ConnectError> {
        Ok(endpoint("http", address)?.keep_alive_timeout(BULK_PING_TIMEOUT).connect_lazy())
    }
}

/// Returns the status for a request refused before it had any effect. The transport never produces
/// this code itself.
pub(crate) fn refusal(why: &str) -> Status {
    Status::failed_precondition(why)
}
