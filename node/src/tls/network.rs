//! Connects to other nodes, over TLS if the cluster uses it.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bindery_ctl::resolve;
use bindery_raft::{BULK_PING_TIMEOUT, CONNECT_TIMEOUT, Cluster, ConnectError, KEEPALIVE, Network, Peer, endpoint};
use hyper_util::rt::TokioIo;
use rustix::net::sockopt;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

use super::cluster::ClusterTls;
use super::local_user;
use super::revocation::{Presented, Revocations};
use super::severable::Severable;
use crate::config::Config;

/// How nodes authenticate each other.
#[derive(Clone)]
pub enum Protection {
    Tls(Arc<ClusterTls>),
    /// All nodes must run on one machine as the same user.
    SameUser,
    /// There is no authentication. Anyone who can reach the port is trusted.
    Off,
}

impl Protection {
    /// Chooses the strongest protection that the configuration and the machine allow, and warns
    /// about the remaining risk.
    pub fn choose(config: &Config, tls: Option<Arc<ClusterTls>>) -> Protection {
        let address = config.grpc.listen;
        if let Some(tls) = tls {
            Protection::Tls(tls)
        } else if !config.grpc.insecure && local_user::is_supported(address.ip()) {
            if config.peers.len() > 1 {
                tracing::warn!("this cluster has no TLS: every process of this user, and of root, can act as a node");
            }
            Protection::SameUser
        } else {
            tracing::warn!(
                "this cluster has no TLS: anyone who can reach {address}, including every local user, can act as a node and \
                 read all password hashes; set up cluster.tls with \"bindery certs init\""
            );
            Protection::Off
        }
    }
}

/// Opens gRPC channels to other nodes. Cheap to clone.
#[derive(Clone)]
pub struct NodeNetwork {
    pub protection: Protection,
    pub revocations: Revocations,
    names: Arc<Names>,
}

/// Maps an address to the names of the nodes expected there.
struct Names {
    configured: Vec<Peer>,
    /// Set once Raft runs. Either its membership or the configuration can be outdated, because
    /// nodes move and join.
    cluster: OnceLock<Cluster>,
}

impl Names {
    fn members(&self) -> Vec<Peer> {
        let members = self.cluster.get().map(|cluster| cluster.status().members).unwrap_or_default();
        members.into_iter().map(|member| Peer { name: member.name, address: member.address }).collect()
    }

    fn at(&self, address: &str) -> Vec<String> {
        // Another node may have taken the address of a removed one.
        let is_removed = |peer: &Peer| self.cluster.get().is_some_and(|cluster| cluster.has_removed(&peer.name));
        let configured = self.configured.iter().filter(|peer| !is_removed(peer));
        self.members()
            .iter()
            .chain(configured)
            .filter(|peer| peer.address == address)
            .map(|peer| peer.name.clone())
            .collect()
    }
}

impl NodeNetwork {
    pub fn new(protection: Protection, configured: Vec<Peer>) -> NodeNetwork {
        let names = Arc::new(Names { configured, cluster: OnceLock::new() });
        NodeNetwork { protection, revocations: Revocations::default(), names }
    }

    /// Returns the id of this node's cluster, once it has one.
    pub fn cluster_id(&self) -> Option<String> {
        self.names.cluster.get()?.status().cluster_id
    }

    /// Returns the newest members in this node's log, or none before Raft runs.
    pub fn members(&self) -> Vec<Peer> {
        self.names.members()
    }

    async fn dial_clear(self, target: Target) -> io::Result<TokioIo<TcpStream>> {
        let stream = target.dial().await?;
        if let Protection::SameUser = self.protection {
            local_user::require_own_server(&stream)?;
        }
        Ok(TokioIo::new(stream))
    }

    async fn dial_tls(
        self,
        tls: Arc<ClusterTls>,
        target: Target,
    ) -> io::Result<TokioIo<Severable<TlsStream<TcpStream>>>> {
        let (stream, names) = (target.dial().await?, self.names.at(&target.address));
        let stream = step("the TLS handshake", tls.secure(stream, &target.address, &names)).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let presented = certificate.and_then(Presented::of).ok_or(io::ErrorKind::InvalidData)?;
        self.revocations.check(&presented).map_err(io::Error::other)?;
        Ok(TokioIo::new(Severable::new(stream, (), self.revocations.revoked(presented))))
    }

    /// Uses the membership of `cluster` to identify peers from now on. Panics if called twice.
    pub fn learn_members_from(&self, cluster: Cluster) {
        assert!(self.names.cluster.set(cluster).is_ok(), "a node is part of one cluster");
    }

    fn channel(&self, endpoint: Endpoint, address: &str, undelivered_max: Option<Duration>) -> Channel {
        let (endpoint, network) = (endpoint.connect_timeout(4 * CONNECT_TIMEOUT), self.clone());
        let target = Target { address: address.to_owned(), undelivered_max };
        match self.protection.clone() {
            // The connector handles TLS, so that each reconnect uses the current certificate.
            Protection::Tls(tls) => endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
                network.clone().dial_tls(tls.clone(), target.clone())
            })),
            _ => endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
                network.clone().dial_clear(target.clone())
            })),
        }
    }
}

impl Network for NodeNetwork {
    fn connect(&self, address: &str) -> Result<Channel, ConnectError> {
        Ok(self.channel(endpoint("http", address)?, address, None))
    }

    fn connect_for_bulk(&self, address: &str) -> Result<Channel, ConnectError> {
        Ok(self.channel(endpoint("http", address)?.keep_alive_timeout(BULK_PING_TIMEOUT), address, None))
    }

    fn connect_for_entries(&self, address: &str) -> Result<Channel, ConnectError> {
        Ok(self.channel(endpoint("http", address)?.keep_alive_timeout(BULK_PING_TIMEOUT), address, Some(KEEPALIVE)))
    }
}

/// What a channel dials.
#[derive(Clone)]
struct Target {
    address: String,
    /// The kernel ends the connection if the peer acknowledges nothing for this long. Unlike a
    /// ping, that tells a dead link from a slow one.
    undelivered_max: Option<Duration>,
}

impl Target {
    async fn dial(&self) -> io::Result<TcpStream> {
        let addresses = step("the name lookup", resolve::resolve(&self.address)).await?;
        let stream = step("connecting", resolve::connect(&addresses)).await?;
        if let Some(limit) = self.undelivered_max {
            sockopt::set_tcp_user_timeout(&stream, u32::try_from(limit.as_millis()).unwrap_or(u32::MAX))?;
        }
        Ok(stream)
    }
}

/// Limits one step of dialling. All steps together time out before the endpoint does, because only
/// a connector error tells the caller that its request was never sent.
async fn step<T>(what: &str, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, format!("{what} timed out"));
    tokio::time::timeout(CONNECT_TIMEOUT, step).await.map_err(timed_out)?
}
