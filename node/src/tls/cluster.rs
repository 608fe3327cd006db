//! TLS for peers and administrators. Nodes authenticate each other by certificate. An
//! administrator may use a password instead, so the handshake does not require a client
//! certificate.

use std::io;
use std::sync::Arc;

use bindery_ctl::tls::{
    Authorities, ClientTls, Identity, KeyPair, Role, TLS_NODES, TlsError, provider, revocation_lists,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::server::TlsStream;

use super::reload::Reloading;
use super::revocation::serial_of;
use super::validity::Validity;
use crate::config::tls::ClusterTlsFiles;
use crate::host::secrets;

/// The ALPN identifier of HTTP/2, which gRPC uses (RFC 9113 3.2).
const HTTP_2: &[u8] = b"h2";

struct State {
    server: Arc<ServerConfig>,
    client: ClientTls,
    /// The identity in this node's certificate.
    own: Identity,
    validity: Validity,
    serial: String,
    authority_serials: Vec<String>,
}

pub struct ClusterTls(Reloading<State>);

impl ClusterTls {
    /// Reads the files, and checks that the certificate belongs to the node `name`.
    pub fn open(files: ClusterTlsFiles, name: &str) -> Result<ClusterTls, TlsError> {
        let name = name.to_owned();
        let paths = vec![files.ca.clone(), files.cert.clone(), files.key.clone()];
        Reloading::open(paths, move |old| make(&files, &name, old)).map(ClusterTls)
    }

    /// See [`Reloading::refresh`].
    pub fn refresh(&self) -> Result<bool, TlsError> {
        self.0.refresh()
    }

    /// See [`Reloading::error`].
    pub fn reload_error(&self) -> Option<String> {
        self.0.error()
    }

    pub fn validity(&self) -> Validity {
        self.0.current().validity
    }

    /// Returns the serial number of the certificate in use.
    pub fn serial(&self) -> String {
        self.0.current().serial.clone()
    }

    /// Returns whether `serial` belongs to a certificate of `cluster.tls.ca`.
    pub fn is_of_authority(&self, serial: &str) -> bool {
        self.0.current().authority_serials.iter().any(|own| own == serial)
    }

    /// Performs the server's side of the handshake. A client certificate, if present, must belong
    /// to a node, administrator or viewer of this cluster.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let state = self.0.current();
        let stream = TlsAcceptor::from(state.server.clone()).accept(stream).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        if let Some(certificate) = certificate {
            let identity = Identity::of(certificate).map_err(refused)?;
            check_cluster(&identity, &state.own).map_err(refused)?;
        }
        Ok(stream)
    }

    /// Secures a `stream` to the node at `address`. If there are `names`, its certificate must
    /// have one.
    pub async fn secure(
        &self,
        stream: TcpStream,
        address: &str,
        names: &[String],
    ) -> io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
        let state = self.0.current();
        let accept = |found: &Identity| {
            check_cluster(found, &state.own)?;
            match names.first() {
                Some(name) if !names.contains(&found.name) => {
                    Err(format!("the peer's certificate belongs to {:?}, not {name:?}", found.name))
                }
                _ => Ok(()),
            }
        };
        state.client.secure(stream, address, accept).await
    }
}

fn refused(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}

fn check_cluster(found: &Identity, own: &Identity) -> Result<(), String> {
    if found.cluster == own.cluster {
        return Ok(());
    }
    Err(format!("{found} belongs to another cluster than {own}"))
}

fn make(files: &ClusterTlsFiles, name: &str, old: Option<&State>) -> Result<State, TlsError> {
    let authorities = Authorities::read(&files.ca)?;
    let pair = KeyPair::read(&files.cert, &files.key)?;
    let of_certificate = |why: String| TlsError::new(&files.cert, why);
    let validity = Validity::of_next(&pair.chain, old.map(|old| old.validity)).map_err(of_certificate)?;
    if let Some(warning) = secrets::exposure(&files.key, "the private key") {
        tracing::warn!("cluster.tls.key: {warning}");
    }
    if revocation_lists(&files.ca).is_ok_and(|lists| !lists.is_empty()) {
        tracing::warn!("cluster.tls.ca: a revocation list has no effect here; use \"bindery certs revoke\"");
    }
    let own = Identity::of(&pair.chain[0]).map_err(of_certificate)?;
    if own.role != Role::Node || own.name != name {
        return Err(of_certificate(format!("it is the certificate of {own}, but this node is {name:?} (id)")));
    }
    authorities
        .check(&pair.chain, true)
        .map_err(|why| of_certificate(format!("{why} (cluster.tls.ca is {})", files.ca.display())))?;
    let serial = serial_of(&pair.chain[0]).unwrap_or_default();
    let authority_serials = authorities.certificates.iter().filter_map(serial_of).collect();
    let unusable =
        |error: &dyn std::fmt::Display| of_certificate(format!("{error} (with the key {})", files.key.display()));

    let callers = WebPkiClientVerifier::builder_with_provider(authorities.roots.clone(), provider())
        .allow_unauthenticated()
        .build()
        .map_err(|error| unusable(&error))?;
    let mut server = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(TLS_NODES)
        .map_err(|error| unusable(&error))?
        .with_client_cert_verifier(callers)
        .with_single_cert(pair.chain.clone(), pair.key.clone_key())
        .map_err(|error| unusable(&error))?;
    server.alpn_protocols = vec![HTTP_2.to_vec()];
    // Disable session resumption. Connections are long-lived, and each must present its
    // certificate.
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    let client = ClientTls::new(&authorities, Some(pair)).map_err(|error| unusable(&error))?;
    Ok(State { server: Arc::new(server), client, own, validity, serial, authority_serials })
}
