//! Says why a TLS handshake has failed, and what an operator can do about it.

use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error, PeerIncompatible};

/// Rewords the error of a handshake with an LDAP client.
pub fn of_client(error: io::Error) -> io::Error {
    reword(error, |error| {
        Some(match error {
            Error::InvalidCertificate(fault) => {
                format!("the client's certificate {}", certificate(fault, "ldap.tls.client_ca")?)
            }
            _ => client(error)?.to_owned(),
        })
    })
}

/// Rewords the error of a handshake with a server of `[ldap.pass_through]`.
pub fn of_server(error: io::Error) -> io::Error {
    reword(error, |error| match error {
        Error::InvalidCertificate(fault) => {
            Some(format!("its certificate {}", certificate(fault, "ldap.pass_through.ca")?))
        }
        Error::InvalidMessage(_) => Some("it does not speak TLS; check the scheme and the port of its URL".to_owned()),
        Error::PeerIncompatible(_)
        | Error::AlertReceived(AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion) => {
            Some("it must offer TLS 1.3, or ECDHE with AES-GCM or ChaCha20, and not demand a certificate".to_owned())
        }
        _ => None,
    })
}

/// Keeps the library's text if `explain` has none.
fn reword(error: io::Error, explain: impl FnOnce(&Error) -> Option<String>) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()).and_then(explain) {
        Some(why) => io::Error::new(error.kind(), why),
        None => error,
    }
}

fn client(error: &Error) -> Option<&'static str> {
    use AlertDescription::*;
    use PeerIncompatible::*;
    Some(match error {
        // ldap-utils send a plain Unbind when they reject the node's certificate after StartTLS.
        Error::InvalidMessage(_) => {
            "the client sent something other than TLS; it may use ldap:// on an ldaps:// port, or have given up \
             because it does not trust this node's certificate"
        }
        Error::NoCertificatesPresented => {
            "the client sent no certificate, but ldap.tls.client_ca requires one; clients also withhold theirs if \
             it is from another CA, or if they do not trust this node's"
        }
        Error::AlertReceived(UnknownCA | CertificateUnknown | BadCertificate | UnsupportedCertificate) => {
            "the client rejects this node's certificate; it must trust the CA, and connect to a name that the \
             certificate has"
        }
        Error::AlertReceived(CertificateExpired) => {
            "the client finds this node's certificate expired; renew it, or check the client's clock"
        }
        // Only clients older than TLS 1.2 lack that extension.
        Error::PeerIncompatible(SignatureAlgorithmsExtensionRequired | Tls12NotOffered | Tls12NotOfferedOrEnabled) => {
            "the client offers neither TLS 1.2 nor 1.3; update it"
        }
        Error::PeerIncompatible(NoCipherSuitesInCommon) => {
            "the client offers no usable cipher; it needs TLS 1.3, or ECDHE with AES-GCM or ChaCha20 for this \
             node's type of key"
        }
        Error::PeerIncompatible(NoKxGroupsInCommon) => {
            "the client offers no usable key exchange; it needs X25519, P-256 or P-384"
        }
        Error::PeerIncompatible(NoSignatureSchemesInCommon) => {
            "the client accepts no signature that this node's key can make; it may need another type of key"
        }
        _ => return None,
    })
}

/// Continues a sentence about a certificate that the setting `ca` should vouch for.
fn certificate(fault: &CertificateError, ca: &str) -> Option<String> {
    use CertificateError::*;
    Some(match fault {
        Expired | ExpiredContext { .. } => "or its issuer's has expired; renew it".to_owned(),
        NotValidYet | NotValidYetContext { .. } => "is not valid yet; check the clocks".to_owned(),
        Revoked => format!("is revoked by a list in {ca}"),
        UnknownIssuer => format!("is from a CA that {ca} lacks, or came without its intermediate certificates"),
        BadSignature => format!("has a key under 2048 bits, or is from another CA than the one of that name in {ca}"),
        UnsupportedSignatureAlgorithmContext { .. } | UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "is signed with an unsupported algorithm, such as SHA-1; issue it again with SHA-256".to_owned()
        }
        NotValidForName | NotValidForNameContext { .. } => {
            "does not have the host of its URL in subjectAltName".to_owned()
        }
        // The verifier's own error type is not part of the library's interface.
        Other(why) => match why.to_string().as_str() {
            "CaUsedAsEndEntity" => format!("is that of a CA; use one that a CA in {ca} has issued"),
            "UnsupportedCertVersion" => "is of version 1; issue it again with an extension".to_owned(),
            "UnsupportedCriticalExtension" => "has an unknown critical extension; issue it without".to_owned(),
            _ => return None,
        },
        _ => return None,
    })
}
