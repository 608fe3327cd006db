//! TLS towards other LDAP servers.

use std::path::Path;
use std::sync::Arc;

use bindery_ctl::tls::{Authorities, TlsError, provider};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use super::validity::Validity;

/// Returns a connector that trusts the certificates in the file `ca`.
pub fn connector(ca: &Path) -> Result<TlsConnector, TlsError> {
    let Authorities { roots, certificates: listed } = Authorities::read(ca)?;
    let usual = WebPkiServerVerifier::builder_with_provider(roots, provider()).build();
    let verifier = Verifier { usual: usual.map_err(|error| TlsError::new(ca, error))?, listed };
    let client = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let client = client.map_err(|error| TlsError::new(ca, error))?;
    let client = client.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(client)))
}

/// Also accepts a server whose own certificate is listed. `openssl req -x509` marks a self-signed
/// one as a CA, which the usual verifier refuses for a server.
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    listed: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.listed.contains(own) {
            let verified = self.usual.verify_server_cert(own, intermediates, name, ocsp_response, now);
            return verified.map_err(|error| match error {
                Error::InvalidCertificate(CertificateError::Other(why)) => {
                    Error::General(format!("invalid peer certificate: {why}; a self-signed one must be in the file ca"))
                }
                other => other,
            });
        }
        verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        match Validity::of(std::slice::from_ref(own)).map_err(Error::General)?.fault(now.as_secs() as i64) {
            Some(why) => Err(Error::General(format!("invalid peer certificate: {why}"))),
            None => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::ServerConfig;
    use tokio_rustls::rustls::pki_types::PrivateKeyDer;

    use super::*;

    /// Returns whether a client that lists a self-signed certificate accepts a server.
    async fn accepts(name: &'static str, last_year: i32, is_same: bool) -> bool {
        let self_signed = || {
            let mut params = CertificateParams::new(["ldap.example.com".to_owned()]).unwrap();
            (params.is_ca, params.not_after) =
                (IsCa::Ca(BasicConstraints::Unconstrained), date_time_ymd(last_year, 1, 1));
            let key = KeyPair::generate().unwrap();
            (params.self_signed(&key).unwrap(), PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        };
        let ((own, key), file) = (self_signed(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&file, if is_same { own.pem() } else { self_signed().0.pem() }).unwrap();
        let server = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let server = server.with_no_client_auth().with_single_cert(vec![own.der().clone()], key).unwrap();
        let (near, far) = tokio::io::duplex(1 << 16);
        let connecting = connector(file.path()).unwrap().connect(name.try_into().unwrap(), near);
        tokio::join!(connecting, TlsAcceptor::from(Arc::new(server)).accept(far)).0.is_ok()
    }

    #[tokio::test]
    async fn a_self_signed_server_must_be_listed_current_and_rightly_named() {
        assert!(accepts("ldap.example.com", 4000, true).await);
        assert!(!accepts("ldap.example.com", 4000, false).await);
        assert!(!accepts("ldap.example.com", 2001, true).await);
        assert!(!accepts("other.example.com", 4000, true).await);
    }
}
