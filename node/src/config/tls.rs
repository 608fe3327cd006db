//! Validates `[cluster.tls]` and `[ldap.tls]`. They are separate because the CA that signs node
//! certificates is rarely one that LDAP clients trust.

use std::path::PathBuf;

use super::error::{ConfigError, contradiction, invalid};
use super::file::{RawClusterTls, RawLdapTls};

/// Files for connections between nodes and from administrators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterTlsFiles {
    pub ca: PathBuf,
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// Files for connections from LDAP clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapTlsFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
    /// If set, clients must present a certificate from one of these CAs.
    pub client_ca: Option<PathBuf>,
    /// Clients without a certificate are admitted all the same.
    pub client_cert_optional: bool,
}

fn refuse_empty(paths: [(&'static str, &Option<PathBuf>); 3]) -> Result<(), ConfigError> {
    let empty = paths.into_iter().find(|(_, path)| path.as_ref().is_some_and(|path| path.as_os_str().is_empty()));
    empty.map_or(Ok(()), |(key, _)| Err(invalid(key, "the path is empty")))
}

pub fn cluster(raw: &RawClusterTls) -> Result<Option<ClusterTlsFiles>, ConfigError> {
    refuse_empty([("cluster.tls.ca", &raw.ca), ("cluster.tls.cert", &raw.cert), ("cluster.tls.key", &raw.key)])?;
    match (&raw.ca, &raw.cert, &raw.key) {
        (None, None, None) => Ok(None),
        (Some(ca), Some(cert), Some(key)) => {
            Ok(Some(ClusterTlsFiles { ca: ca.clone(), cert: cert.clone(), key: key.clone() }))
        }
        _ => Err(invalid("cluster.tls", "ca, cert and key must be set together; \"bindery certs init\" creates them")),
    }
}

pub fn ldap(raw: &RawLdapTls) -> Result<Option<LdapTlsFiles>, ConfigError> {
    refuse_empty([("ldap.tls.cert", &raw.cert), ("ldap.tls.key", &raw.key), ("ldap.tls.client_ca", &raw.client_ca)])?;
    let client_cert_optional = raw.client_cert_optional.unwrap_or(false);
    if client_cert_optional && raw.client_ca.is_none() {
        let why = "certificates cannot be verified without their CA; set client_ca";
        return Err(contradiction("ldap.tls.client_cert_optional", "ldap.tls.client_ca", why));
    }
    match (&raw.cert, &raw.key) {
        (None, None) if raw.client_ca.is_some() => Err(contradiction(
            "ldap.tls.client_ca",
            "ldap.tls.cert",
            "clients can only present a certificate over TLS; set cert and key",
        )),
        (None, None) => Ok(None),
        (Some(cert), Some(key)) => Ok(Some(LdapTlsFiles {
            cert: cert.clone(),
            key: key.clone(),
            client_ca: raw.client_ca.clone(),
            client_cert_optional,
        })),
        _ => Err(invalid("ldap.tls", "cert and key must be set together")),
    }
}
