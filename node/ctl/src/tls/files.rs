//! Reads certificates and keys from files, and checks that they belong together.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

use super::crypto::provider;
use super::pem;
use crate::text_file;

/// A certificate or key that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {why}", path = path.display())]
pub struct TlsError {
    pub path: PathBuf,
    pub why: String,
}

impl TlsError {
    pub fn new(path: &Path, why: impl ToString) -> TlsError {
        TlsError { path: path.to_owned(), why: why.to_string() }
    }
}

const UNSUPPORTED_KEY: &str =
    "the key is damaged or of an unsupported kind; use RSA with 2048 to 4096 bits, P-256, P-384, P-521 or Ed25519";
const OLD_VERSION: &str = "this is an X.509 version 1 certificate, and version 3 is required; write \
    \"subjectAltName=DNS:HOST\" to a file and repeat \"openssl x509 -req\" with \"-extfile FILE\", or use \"bindery certs init\"";

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    text_file::bytes(path).map_err(|error| TlsError::new(path, error))
}

/// Reads the certificates in a PEM or DER file, with authorities last. Fails if there are none.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let mut found = pem::certificates(&read(path)?).map_err(|why| TlsError::new(path, why))?;
    found.sort_by_cached_key(|der| X509Certificate::from_der(der).is_ok_and(|(_, parsed)| parsed.is_ca()));
    Ok(found)
}

/// Reads the certificate revocation lists that a file has beside its certificates, in DER.
pub fn revocation_lists(path: &Path) -> Result<Vec<Vec<u8>>, TlsError> {
    pem::revocation_lists(&read(path)?).map_err(|why| TlsError::new(path, why))
}

/// Reads the private key in a PEM or DER file.
pub fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    pem::key(&read(path)?).map_err(|why| TlsError::new(path, why))
}

/// The trusted CA certificates.
#[derive(Debug, Clone)]
pub struct Authorities {
    pub roots: Arc<RootCertStore>,
    pub certificates: Vec<CertificateDer<'static>>,
}

impl Authorities {
    /// Reads a file with one or more certificates.
    pub fn read(path: &Path) -> Result<Authorities, TlsError> {
        Authorities::of(&certificates(path)?).map_err(|error| TlsError::new(path, error))
    }

    /// Trusts each of `certificates` as a CA.
    pub fn of(certificates: &[CertificateDer<'static>]) -> Result<Authorities, Error> {
        let mut store = RootCertStore::empty();
        for certificate in certificates {
            store.add(certificate.clone())?;
        }
        Ok(Authorities { roots: Arc::new(store), certificates: certificates.to_vec() })
    }

    /// Verifies `chain` as a client certificate and, if `node` is set, as a server certificate.
    ///
    /// An expired certificate passes, because a node that cannot reach its peers can still serve
    /// reads.
    pub fn check(&self, chain: &[CertificateDer<'_>], node: bool) -> Result<(), String> {
        let (own, intermediates) = chain.split_first().ok_or("there is no certificate")?;
        let now = UnixTime::now();
        let verifier = WebPkiClientVerifier::builder_with_provider(self.roots.clone(), provider());
        let verifier = verifier.build().map_err(|error| error.to_string())?;
        ignore_validity_period(verifier.verify_client_cert(own, intermediates, now).map(drop))?;
        if node {
            let parsed = ParsedCertificate::try_from(own).map_err(|error| error.to_string())?;
            let algorithms = provider().signature_verification_algorithms.all;
            let verified =
                verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms);
            ignore_validity_period(verified)?;
        }
        Ok(())
    }
}

/// Ignores errors about the validity period and describes all others.
fn ignore_validity_period(verified: Result<(), Error>) -> Result<(), String> {
    match verified {
        Ok(())
        | Err(Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        )) => Ok(()),
        // `BadSignature` means that the issuer has a trusted CA's name but a different key.
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
            Err("none of the authorities has signed it".to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// A certificate chain and its private key.
#[derive(Debug)]
pub struct KeyPair {
    /// Starts with the leaf certificate. Never empty.
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl Clone for KeyPair {
    fn clone(&self) -> KeyPair {
        KeyPair { chain: self.chain.clone(), key: self.key.clone_key() }
    }
}

impl KeyPair {
    pub(crate) fn has_expired(&self) -> bool {
        expiry_unix_s(&self.chain[0]).is_ok_and(|end_s| end_s < UnixTime::now().as_secs().cast_signed())
    }

    /// Reads both files. The key's certificate comes first, and each issuer follows its subject.
    pub fn read(path: &Path, key_path: &Path) -> Result<KeyPair, TlsError> {
        let (found, key) = (certificates(path)?, private_key(key_path)?);
        let signer = provider().key_provider.load_private_key(key.clone_key());
        let signer = signer.map_err(|_| TlsError::new(key_path, UNSUPPORTED_KEY))?;
        let public = signer.public_key().ok_or_else(|| TlsError::new(key_path, UNSUPPORTED_KEY))?;
        let mut chain: Vec<_> =
            found.iter().filter_map(|der| Some((X509Certificate::from_der(der).ok()?.1, der))).collect();
        // A renewal may have been appended to the certificate that it replaces.
        chain.sort_by_key(|(parsed, _)| (!parsed.validity().is_valid(), Reverse(parsed.validity().not_before)));
        let Some(own) = chain.iter().position(|(parsed, _)| parsed.public_key().raw == &public[..]) else {
            return Err(TlsError::new(
                path,
                format!("no certificate in this file belongs with the key {}", key_path.display()),
            ));
        };
        chain[..=own].rotate_right(1);
        if chain[0].0.version() == X509Version::V1 {
            return Err(TlsError::new(path, OLD_VERSION));
        }
        for next in 1..chain.len() {
            let issuer = chain[next - 1].0.issuer().as_raw();
            let Some(at) = chain[next..].iter().position(|(parsed, _)| parsed.subject().as_raw() == issuer) else {
                break;
            };
            chain[next..=next + at].rotate_right(1);
        }
        let chain = chain.into_iter().map(|(_, der)| der.clone()).collect();
        Ok(KeyPair { chain, key })
    }
}

/// Returns the expiry of a certificate as Unix time in seconds.
pub fn expiry_unix_s(certificate: &CertificateDer<'_>) -> Result<i64, String> {
    let (_, certificate) = X509Certificate::from_der(certificate).map_err(|error| error.to_string())?;
    Ok(certificate.validity().not_after.timestamp())
}
