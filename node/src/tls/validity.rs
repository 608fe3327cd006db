//! Finds the faults of a certificate for which every careful client refuses it.

use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::host::time::now_s;

/// When, and for what, a certificate is valid. All times are Unix times.
#[derive(Debug, Clone, Copy)]
pub struct Validity {
    begins_s: i64,
    expires_s: i64,
    /// Only the direct issuer counts. Clients find their own way around an expired one above it.
    issuer_expires_s: Option<i64>,
    is_for_servers: bool,
}

impl Validity {
    /// Reads the first certificate of `chain`, and its issuer if that follows.
    pub fn of(chain: &[CertificateDer<'_>]) -> Result<Validity, String> {
        let mut parsed = chain.iter().map(|der| X509Certificate::from_der(der).map(|(_, parsed)| parsed));
        let own = parsed.next().ok_or("there is no certificate")?.map_err(|error| error.to_string())?;
        let issuer = parsed.next().and_then(Result::ok).filter(|next| next.subject().as_raw() == own.issuer().as_raw());
        let usage = own.extended_key_usage().ok().flatten();
        Ok(Validity {
            begins_s: own.validity().not_before.timestamp(),
            expires_s: own.validity().not_after.timestamp(),
            issuer_expires_s: issuer.map(|issuer| issuer.validity().not_after.timestamp()),
            is_for_servers: usage.is_none_or(|usage| usage.value.server_auth || usage.value.any),
        })
    }

    /// Returns when the certificate or its issuer's expires, whichever comes first.
    pub fn ends_s(&self) -> i64 {
        self.issuer_expires_s.map_or(self.expires_s, |issuer_s| issuer_s.min(self.expires_s))
    }

    pub fn ends_with_issuer(&self) -> bool {
        self.ends_s() < self.expires_s
    }

    /// Returns why clients refuse the certificate at the time `now_s`.
    pub fn fault(&self, now_s: i64) -> Option<&'static str> {
        Some(match self {
            _ if self.expires_s <= now_s => "it has expired",
            _ if self.begins_s > now_s => "it is not valid yet",
            Validity { issuer_expires_s: Some(end_s), .. } if *end_s <= now_s => {
                "the certificate of its issuer, in the same file, has expired"
            }
            Validity { is_for_servers: false, .. } => "its extended key usage lacks serverAuth",
            _ => return None,
        })
    }

    /// Reads `chain`, and fails if clients would refuse it but accept the one that is `in_use`. A
    /// node starts with any, because some of its clients need none.
    pub fn of_next(chain: &[CertificateDer<'_>], in_use: Option<Validity>) -> Result<Validity, String> {
        Validity::of(chain)?.require_no_worse(in_use, now_s().cast_signed())
    }

    fn require_no_worse(self, in_use: Option<Validity>, now_s: i64) -> Result<Validity, String> {
        match self.fault(now_s) {
            Some(why) if in_use.is_some_and(|old| old.fault(now_s).is_none()) => Err(why.to_owned()),
            _ => Ok(self),
        }
    }
}

/// Returns when the validity of each readable certificate begins.
pub fn beginnings_s(certificates: &[CertificateDer<'_>]) -> Vec<i64> {
    certificates.chunks(1).filter_map(|one| Some(Validity::of(one).ok()?.begins_s)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_faulty_certificate_replaces_only_another_faulty_one() {
        let good = Validity { begins_s: 10, expires_s: 30, issuer_expires_s: Some(40), is_for_servers: true };
        assert!(good.require_no_worse(Some(good), 20).is_ok());
        for faulty in [
            Validity { begins_s: 21, ..good },
            Validity { expires_s: 20, ..good },
            Validity { issuer_expires_s: Some(19), ..good },
            Validity { is_for_servers: false, ..good },
        ] {
            let is_taken = [Some(good), Some(faulty), None].map(|old| faulty.require_no_worse(old, 20).is_ok());
            assert_eq!(is_taken, [false, true, true], "{faulty:?}");
        }
    }
}
