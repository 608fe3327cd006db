//! What a TLS handshake with an LDAP client has established.

use std::sync::Arc;

use bindery_model::dn::{Ava, Dn, Rdn};
use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio_rustls::rustls::{CipherSuite, ProtocolVersion, ServerConnection};
use x509_parser::asn1_rs::{Oid, Tag};
use x509_parser::oid_registry::{
    OID_NIST_HASH_SHA384, OID_NIST_HASH_SHA512, OID_PKCS1_SHA384WITHRSA, OID_PKCS1_SHA512WITHRSA,
    OID_SIG_ECDSA_WITH_SHA384, OID_SIG_ECDSA_WITH_SHA512, OID_SIG_ED25519,
};
use x509_parser::parse_x509_certificate;
use x509_parser::signature_algorithm::SignatureAlgorithm;
use x509_parser::x509::AttributeTypeAndValue;

/// The node's certificate, hashed in the two ways that clients use.
pub(super) type CertificateHashes = Arc<[Vec<u8>; 2]>;

#[derive(Debug, Clone)]
pub struct Channel {
    /// The length of the cipher's key.
    pub key_bits: u32,
    /// The subject of the client's certificate, which the handshake has verified.
    pub subject: Option<Dn>,
    certificate_hashes: CertificateHashes,
    /// Only TLS 1.3 makes this unique to the connection.
    exported: Option<[u8; 32]>,
}

impl Channel {
    pub(super) fn new(connection: &ServerConnection, certificate_hashes: CertificateHashes) -> Channel {
        let is_short = matches!(
            connection.negotiated_cipher_suite().map(|suite| suite.suite()),
            None | Some(
                CipherSuite::TLS13_AES_128_GCM_SHA256
                    | CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
                    | CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
            )
        );
        let exported = connection.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None).ok();
        Channel {
            key_bits: if is_short { 128 } else { 256 },
            subject: connection.peer_certificates().and_then(|chain| subject(chain.first()?)),
            certificate_hashes,
            exported: exported.filter(|_| connection.protocol_version() == Some(ProtocolVersion::TLSv1_3)),
        }
    }

    /// Returns the valid data of the channel binding with this name (RFC 5929 4, RFC 9266).
    pub fn bindings(&self, name: &str) -> Option<Vec<Vec<u8>>> {
        let hashes = |prefix: &[u8]| self.certificate_hashes.iter().map(|hash| [prefix, hash].concat()).collect();
        match name {
            "tls-server-end-point" => Some(hashes(b"")),
            "tls-exporter" => self.exported.map(|data| vec![data.into()]),
            // libldap gives every binding this name, and puts the real one before the data.
            "ldap" => Some(hashes(b"tls-server-end-point:")),
            _ => None,
        }
    }
}

/// Returns `None` if the subject is empty or has a value that is not text.
fn subject(certificate: &[u8]) -> Option<Dn> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    let mut rdns = Vec::new();
    for rdn in certificate.subject().iter_rdn() {
        let avas = rdn.iter().map(|own| Some(Ava::new(own.attr_type().to_id_string(), text_of(own)?)));
        rdns.push(Rdn::new(avas.collect::<Option<_>>()?).ok()?);
    }
    // A certificate lists the root first.
    rdns.reverse();
    Dn::new(rdns).ok().filter(|dn| !dn.is_root())
}

/// Older CAs also use two string types that are not UTF-8. OpenSSL reads T61String as Latin-1.
fn text_of(value: &AttributeTypeAndValue<'_>) -> Option<String> {
    match value.attr_value().tag() {
        Tag::T61String => Some(value.as_slice().iter().copied().map(char::from).collect()),
        Tag::BmpString => String::from_utf16be(value.as_slice()).ok(),
        _ => value.as_str().ok().map(str::to_owned),
    }
}

/// With OpenSSL, libldap takes SHA-256 for most kinds of signature. That binds just as well.
pub(super) fn certificate_hashes(certificate: &[u8]) -> CertificateHashes {
    Arc::new([hash_as_signed(certificate), Sha256::digest(certificate).to_vec()])
}

/// Hashes a certificate with the digest of its signature, but at least SHA-256 (RFC 5929 4.1).
/// The RFC leaves Ed25519 open. GnuTLS takes SHA-512, which that signature uses internally.
fn hash_as_signed(certificate: &[u8]) -> Vec<u8> {
    let algorithm = parse_x509_certificate(certificate).map(|(_, own)| own.signature_algorithm).ok();
    let oid = algorithm.as_ref().map(|algorithm| match SignatureAlgorithm::try_from(algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => parameters.hash_algorithm_oid().to_owned(),
        _ => algorithm.algorithm.to_owned(),
    });
    let is_among = |oids: &[Oid<'_>]| oid.as_ref().is_some_and(|oid| oids.contains(oid));
    if is_among(&[OID_PKCS1_SHA384WITHRSA, OID_SIG_ECDSA_WITH_SHA384, OID_NIST_HASH_SHA384]) {
        Sha384::digest(certificate).to_vec()
    } else if is_among(&[OID_PKCS1_SHA512WITHRSA, OID_SIG_ECDSA_WITH_SHA512, OID_NIST_HASH_SHA512, OID_SIG_ED25519]) {
        Sha512::digest(certificate).to_vec()
    } else {
        Sha256::digest(certificate).to_vec()
    }
}
