//! Refuses the certificates of LDAP clients that a revocation list (RFC 5280 5) names.
//!
//! The lists share a file with the trusted CAs, so their signatures would prove nothing more.
//! rustls could check them too, but it refuses the version 1 lists that `openssl ca` writes
//! without a `crlnumber`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::{CertificateRevocationList, FromDer, ReasonCode, X509Certificate};

/// Adds revocation lists to another verifier.
#[derive(Debug)]
pub struct WithRevocations {
    inner: Arc<dyn ClientCertVerifier>,
    /// The revoked serial numbers, by the name of their issuer in DER.
    revoked: BTreeMap<Vec<u8>, BTreeSet<BigUint>>,
}

impl WithRevocations {
    /// A list counts even after its next update is due, because ignoring it would admit more.
    pub fn new(inner: Arc<dyn ClientCertVerifier>, lists: &[Vec<u8>]) -> Result<WithRevocations, String> {
        let mut revoked = BTreeMap::<_, BTreeSet<_>>::new();
        for der in lists {
            let (_, list) = CertificateRevocationList::from_der(der)
                .map_err(|_| "a revocation list (X509 CRL) is damaged; copy it again")?;
            let entries = list.iter_revoked_certificates();
            let entries =
                entries.filter(|own| own.reason_code().is_none_or(|(_, why)| why != ReasonCode::RemoveFromCRL));
            revoked.entry(list.issuer().as_raw().to_vec()).or_default().extend(entries.map(|own| own.serial().clone()));
        }
        Ok(WithRevocations { inner, revoked })
    }

    fn is_revoked(&self, certificate: &CertificateDer<'_>) -> bool {
        !self.revoked.is_empty()
            && X509Certificate::from_der(certificate).is_ok_and(|(_, parsed)| {
                self.revoked.get(parsed.issuer().as_raw()).is_some_and(|serials| serials.contains(&parsed.serial))
            })
    }
}

impl ClientCertVerifier for WithRevocations {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.inner.verify_client_cert(own, intermediates, now)?;
        if std::iter::once(own).chain(intermediates).any(|certificate| self.is_revoked(certificate)) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(verified)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
