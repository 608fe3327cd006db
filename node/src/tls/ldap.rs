//! TLS for LDAP clients: LDAPS, and StartTLS (RFC 4511 4.14).

use std::io;
use std::sync::Arc;

use bindery_ctl::tls::{KeyPair, TlsError, provider};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring::Ticketer;
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::server::TlsStream;

use super::channel::{self, Channel};
use super::client_ca::ClientCa;
use super::explain;
use super::reload::Reloading;
use super::validity::Validity;
use crate::config::tls::LdapTlsFiles;
use crate::host::secrets;

struct State {
    server: Arc<ServerConfig>,
    validity: Validity,
    certificate_hashes: channel::CertificateHashes,
}

pub struct LdapTls(Reloading<State>);

impl LdapTls {
    pub fn open(files: LdapTlsFiles) -> Result<LdapTls, TlsError> {
        let paths = [&files.cert, &files.key].into_iter().chain(&files.client_ca).cloned().collect();
        Reloading::open(paths, move |old| make(&files, old)).map(LdapTls)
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

    /// Performs the server's side of the handshake with the current certificate.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, Channel)> {
        let state = self.0.current();
        let stream = TlsAcceptor::from(state.server.clone()).accept(stream).await.map_err(explain::of_client)?;
        let channel = Channel::new(stream.get_ref().1, state.certificate_hashes.clone());
        Ok((stream, channel))
    }
}

fn make(files: &LdapTlsFiles, old: Option<&State>) -> Result<State, TlsError> {
    let pair = KeyPair::read(&files.cert, &files.key)?;
    let validity =
        Validity::of_next(&pair.chain, old.map(|old| old.validity)).map_err(|why| TlsError::new(&files.cert, why))?;
    if let Some(warning) = secrets::exposure(&files.key, "the private key") {
        tracing::warn!("ldap.tls.key: {warning}");
    }
    let certificate_hashes = channel::certificate_hashes(&pair.chain[0]);
    let unusable = |error: &dyn std::fmt::Display| {
        TlsError::new(&files.cert, format!("{error} (with the key {})", files.key.display()))
    };
    let server = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(|error| unusable(&error))?;
    let server = match &files.client_ca {
        None => server.with_no_client_auth(),
        Some(path) => server.with_client_cert_verifier(Arc::new(ClientCa::read(path, files.client_cert_optional)?)),
    };
    let mut server = server.with_single_cert(pair.chain, pair.key).map_err(|error| unusable(&error))?;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    // Stateless tickets let clients that reconnect for each login resume their TLS session. rustls
    // would copy a client's certificate from each ticket to the next, long after it has expired.
    if files.client_ca.is_none() {
        server.ticketer = Ticketer::new().map_err(|error| unusable(&error))?;
        server.send_tls13_tickets = 1;
    }
    Ok(State { server: Arc::new(server), validity, certificate_hashes })
}
