//! Reads X.509 values, and finds certificates by serial number and issuer (RFC 4523).

use x509_parser::asn1_rs::{Any, FromBer, FromDer, Tag};
use x509_parser::certificate::{X509Certificate, X509CertificateParser};
use x509_parser::nom::Parser;
use x509_parser::num_bigint::BigInt;
use x509_parser::revocation_list::CertificateRevocationList;

use crate::dn::{Ava, Dn};
use crate::error::InvalidValue;
use crate::prep::{self, Fold};
use crate::schema::Schema;
use crate::syntax::Syntax;
use crate::syntax::validate::MAX_INTEGER_DIGITS;

/// The OIDs and prepared values of one RDN, sorted. An issuer may use types that the schema lacks.
type IssuerRdn = Vec<(String, Vec<u8>)>;

/// The serial number and issuer that identify a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateId {
    serial: BigInt,
    /// Root first, as in a certificate.
    issuer: Vec<IssuerRdn>,
}

impl CertificateId {
    /// Parses `{ serialNumber 7, issuer rdnSequence:"cn=CA" }` (RFC 4523 2.5), or OpenLDAP's older
    /// form `7$cn=CA`. Returns `None` for anything else, such as a whole certificate.
    pub fn parse(assertion: &[u8], schema: &Schema) -> Option<CertificateId> {
        let text = std::str::from_utf8(assertion).ok()?.trim();
        let (serial, issuer) = match text.strip_prefix('{') {
            Some(inner) => components(inner.strip_suffix('}')?.trim())?,
            None => text.split_once('$').map(|(serial, issuer)| (serial, issuer.to_owned()))?,
        };
        let part = |ava: &Ava| {
            let oid = schema.attribute(ava.attribute()).map_or(ava.attribute(), |known| known.oid.as_str());
            (oid.to_owned(), prepared(ava.value()))
        };
        let issuer = Dn::parse(issuer).ok()?;
        let issuer = issuer.rdns().iter().rev().map(|rdn| sorted(rdn.avas().iter().map(part))).collect();
        Some(CertificateId { serial: serial_number(serial.trim())?, issuer })
    }

    /// Returns whether `value` is the certificate with this serial number and issuer.
    pub fn matches(&self, value: &[u8]) -> bool {
        let Some(own) = certificate(value) else { return false };
        let issuer = own.issuer().iter().map(|rdn| {
            sorted(rdn.iter().map(|ava| (ava.attr_type().to_id_string(), prepared(&utf8(ava.attr_value())))))
        });
        BigInt::from_signed_bytes_be(own.raw_serial()) == self.serial && issuer.collect::<Vec<_>>() == self.issuer
    }
}

impl Syntax {
    /// Checks the encoding of an X.509 value, and accepts the values of other syntaxes.
    /// [`Syntax::validate`] leaves this out, because it also judges stored values.
    pub fn validate_x509(self, value: &[u8]) -> Result<(), InvalidValue> {
        let is_valid = match self {
            Syntax::Certificate => certificate(value).is_some(),
            Syntax::CertificateList => {
                CertificateRevocationList::from_der(value).is_ok_and(|(rest, _)| rest.is_empty())
            }
            Syntax::CertificatePair | Syntax::SupportedAlgorithm | Syntax::AttributeCertificate => {
                Any::from_ber(value).is_ok_and(|(rest, any)| rest.is_empty() && any.tag() == Tag::Sequence)
            }
            _ => true,
        };
        let reason = "it must be in DER form; openssl converts a PEM file with -outform DER";
        if is_valid { Ok(()) } else { Err(InvalidValue::new(self.description(), reason)) }
    }
}

fn certificate(value: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, parsed) = X509CertificateParser::new().with_deep_parse_extensions(false).parse(value).ok()?;
    rest.is_empty().then_some(parsed)
}

/// Returns the serial number and the unquoted issuer. OpenLDAP accepts them in either order.
fn components(text: &str) -> Option<(&str, String)> {
    let (serial, issuer) = match text.starts_with("issuer") {
        true => text.rsplit_once(',').map(|(issuer, serial)| (serial, issuer))?,
        false => text.split_once(',')?,
    };
    let issuer = issuer.trim().strip_prefix("issuer")?.trim_start();
    let issuer = issuer.trim_prefix("rdnSequence:").strip_circumfix('"', '"')?;
    Some((serial.trim().strip_prefix("serialNumber")?, issuer.replace("\"\"", "\"")))
}

/// Parses `26`, `0x1A` or `'1A'H`.
fn serial_number(text: &str) -> Option<BigInt> {
    if text.len() > MAX_INTEGER_DIGITS {
        return None;
    }
    match text.strip_prefix("0x").or_else(|| text.strip_circumfix('\'', "'H")) {
        Some(digits) => BigInt::parse_bytes(digits.as_bytes(), 16),
        None => BigInt::parse_bytes(text.as_bytes(), 10),
    }
}

/// Decodes the string types of older certificates. In practice, a T61String holds Latin-1.
fn utf8(value: &Any<'_>) -> Vec<u8> {
    if value.tag() == Tag::BmpString {
        let units: Vec<u16> = value.data.as_chunks::<2>().0.iter().map(|pair| u16::from_be_bytes(*pair)).collect();
        String::from_utf16_lossy(&units).into_bytes()
    } else if value.tag() == Tag::T61String {
        value.data.iter().copied().map(char::from).collect::<String>().into_bytes()
    } else {
        value.data.to_vec()
    }
}

/// The parts of a name are compared like caseIgnoreMatch (RFC 5280 7.1).
fn prepared(value: &[u8]) -> Vec<u8> {
    let mut key = Vec::new();
    if prep::prepare_into(value, Fold::Ignore, &mut key).is_ok() { key } else { value.to_vec() }
}

fn sorted(parts: impl Iterator<Item = (String, Vec<u8>)>) -> IssuerRdn {
    let mut parts: IssuerRdn = parts.collect();
    parts.sort_unstable();
    parts
}
