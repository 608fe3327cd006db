//! Verifies the certificates of LDAP clients against the file `ldap.tls.client_ca`.
//!
//! Its revocation lists (RFC 5280 5) share the file with the trusted CAs, so their signatures
//! would prove nothing more. rustls could check them too, but it refuses the version 1 lists that
//! `openssl ca` writes without a `crlnumber`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bindery_ctl::tls::{Authorities, TlsError, certificates, provider, revocation_lists};
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::{CertificateRevocationList, FromDer, ReasonCode, X509Certificate, X509Version};

/// The revoked serial numbers, by the name of their issuer in DER.
type Revoked = BTreeMap<Vec<u8>, BTreeSet<BigUint>>;

#[derive(Debug)]
pub struct ClientCa {
    /// Trusts everything in the file. rustls takes each certificate for a CA, whatever it says.
    all: Arc<dyn ClientCertVerifier>,
    /// Trusts the file without its `leaves`, unless nothing is left.
    authorities: Option<Arc<dyn ClientCertVerifier>>,
    /// The certificates that are not marked as a CA. Each vouches only for itself.
    leaves: Vec<CertificateDer<'static>>,
    revoked: Revoked,
    is_optional: bool,
}

/// Like OpenSSL, allows for old roots, which have no basic constraints.
fn is_leaf(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return false };
    let signs = parsed.key_usage().ok().flatten().is_some_and(|usage| usage.value.key_cert_sign());
    match parsed.basic_constraints() {
        Ok(Some(constraints)) => !constraints.value.ca,
        _ => parsed.version() != X509Version::V1 && !signs,
    }
}

/// A list counts even after its next update is due, because ignoring it would admit more.
fn read_revoked(path: &Path) -> Result<Revoked, TlsError> {
    let mut revoked = Revoked::new();
    for der in revocation_lists(path)? {
        let (_, list) = CertificateRevocationList::from_der(&der)
            .map_err(|_| TlsError::new(path, "a revocation list (X509 CRL) is damaged; copy it again"))?;
        let entries = list.iter_revoked_certificates();
        let entries = entries.filter(|own| own.reason_code().is_none_or(|(_, why)| why != ReasonCode::RemoveFromCRL));
        revoked.entry(list.issuer().as_raw().to_vec()).or_default().extend(entries.map(|own| own.serial().clone()));
    }
    Ok(revoked)
}

impl ClientCa {
    /// Reads the file. With `is_optional`, clients may also come without a certificate.
    pub fn read(path: &Path, is_optional: bool) -> Result<ClientCa, TlsError> {
        let trusting = |certificates: &[CertificateDer<'static>]| {
            let authorities = Authorities::of(certificates).map_err(|error| TlsError::new(path, error))?;
            let verifier = WebPkiClientVerifier::builder_with_provider(authorities.roots, provider()).build();
            verifier.map_err(|error| TlsError::new(path, error))
        };
        let all = certificates(path)?;
        let (leaves, authorities): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_leaf);
        Ok(ClientCa {
            all: trusting(&all)?,
            authorities: (!authorities.is_empty()).then(|| trusting(&authorities)).transpose()?,
            leaves,
            revoked: read_revoked(path)?,
            is_optional,
        })
    }

    fn is_revoked(&self, certificate: &CertificateDer<'_>) -> bool {
        !self.revoked.is_empty()
            && X509Certificate::from_der(certificate).is_ok_and(|(_, parsed)| {
                self.revoked.get(parsed.issuer().as_raw()).is_some_and(|serials| serials.contains(&parsed.serial))
            })
    }
}

impl ClientCertVerifier for ClientCa {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verifier = if self.leaves.contains(own) { Some(&self.all) } else { self.authorities.as_ref() };
        let verified = verifier.ok_or(CertificateError::UnknownIssuer)?.verify_client_cert(own, intermediates, now)?;
        if std::iter::once(own).chain(intermediates).any(|certificate| self.is_revoked(certificate)) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(verified)
    }

    fn client_auth_mandatory(&self) -> bool {
        !self.is_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.all.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.all.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.all.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.all.supported_verify_schemes()
    }
}
