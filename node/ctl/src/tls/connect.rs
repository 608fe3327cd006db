//! Opens TLS connections to nodes and authenticates them.
//!
//! A node is identified by the name in its certificate, not by its address. So a node can move
//! without a new certificate, and the caller can detect the wrong node at an address.

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use tokio_rustls::rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme, SupportedProtocolVersion,
};

use super::crypto::provider;
use super::files::{Authorities, KeyPair};
use super::identity::{Identity, Role};
use crate::resolve;

/// The TLS versions for gRPC. Both ends are Bindery, so older versions are not needed.
pub const TLS_NODES: &[&SupportedProtocolVersion] = &[&TLS13];
/// The ALPN identifier of HTTP/2, which gRPC uses (RFC 9113 3.2).
const HTTP_2: &[u8] = b"h2";
/// The SNI server name. Nodes ignore it.
const ANY_NODE: &str = "node.bindery.internal";

/// A TLS connector for connections to nodes.
#[derive(Clone)]
pub struct ClientTls {
    connector: TlsConnector,
}

impl ClientTls {
    /// Creates a connector that trusts `authorities` and presents `own` as its client certificate.
    pub fn new(authorities: &Authorities, own: Option<KeyPair>) -> Result<ClientTls, Error> {
        let verifier = NodeVerifier { authorities: authorities.clone(), provider: provider() };
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(TLS_NODES)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match own {
            Some(own) => config.with_client_auth_cert(own.chain, own.key)?,
            None => config.with_no_client_auth(),
        };
        config.alpn_protocols = vec![HTTP_2.to_vec()];
        // Connections are long-lived, so each can afford a full handshake that checks
        // certificates.
        config.resumption = Resumption::disabled();
        Ok(ClientTls { connector: TlsConnector::from(Arc::new(config)) })
    }

    /// Connects to `address` (`host:port`). Sends no data until `accept` has approved the peer.
    pub async fn connect(
        &self,
        address: &str,
        accept: impl FnOnce(&Identity) -> Result<(), String>,
    ) -> io::Result<TlsStream<TcpStream>> {
        self.secure(resolve::connect(&resolve::resolve(address).await?).await?, address, accept).await
    }

    /// Works like [`ClientTls::connect`], on a `stream` that is already connected to `address`.
    pub async fn secure(
        &self,
        stream: TcpStream,
        address: &str,
        accept: impl FnOnce(&Identity) -> Result<(), String>,
    ) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(ANY_NODE).expect("a valid DNS name");
        let stream = self.connector.connect(name, stream).await?;
        let refused = |why: String| io::Error::new(io::ErrorKind::PermissionDenied, format!("{address}: {why}"));
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or_else(|| refused("the node presented no certificate".into()))?;
        let identity = Identity::of(certificate).map_err(refused)?;
        accept(&identity).map_err(refused)?;
        Ok(stream)
    }
}

/// Returns whether the server at `address` answers a TLS handshake with a certificate.
pub async fn speaks_tls(address: &str) -> bool {
    let Ok(trusting_nobody) = Authorities::of(&[]).and_then(|none| ClientTls::new(&none, None)) else {
        return false;
    };
    let refusal = trusting_nobody.connect(address, |_| Ok(())).await.err().and_then(|error| error.downcast().ok());
    matches!(refusal, Some(Error::InvalidCertificate(_)))
}

/// Accepts certificates that have the node role and are signed by a trusted CA.
#[derive(Debug)]
struct NodeVerifier {
    authorities: Authorities,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = self.provider.signature_verification_algorithms.all;
        let parsed = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.authorities.roots, intermediates, now, algorithms)?;
        match Identity::of(end_entity) {
            Ok(identity) if identity.role == Role::Node => Ok(ServerCertVerified::assertion()),
            _ => Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
