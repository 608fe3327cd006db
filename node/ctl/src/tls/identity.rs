//! The identity in a certificate: a subject alternative name `bindery://CLUSTER/ROLE/NAME`.

use std::fmt;

use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

const SCHEME: &str = "bindery://";
/// Names must fit in tables, file names and certificates.
pub const NAME_MAX_BYTES: usize = 64;

/// The permissions of a certificate's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// May act as a node of the cluster.
    Node,
    /// May run every command.
    Admin,
    /// May read everything and take backups, but change nothing.
    Reader,
    /// May only view the state of the cluster.
    Viewer,
}

impl Role {
    const ALL: [Role; 4] = [Role::Node, Role::Admin, Role::Reader, Role::Viewer];

    /// Returns the role as it appears in the URI.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Node => "node",
            Role::Admin => "admin",
            Role::Reader => "reader",
            Role::Viewer => "viewer",
        }
    }
}

/// The owner of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The name of the cluster. Several clusters may share a CA.
    pub cluster: String,
    pub role: Role,
    pub name: String,
}

/// Returns whether `text` is a valid name for a node, a person or a cluster.
pub fn valid_name(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !text.is_empty() && text.len() <= NAME_MAX_BYTES && text.bytes().all(allowed)
}

impl fmt::Display for Identity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{SCHEME}{}/{}/{}", self.cluster, self.role.as_str(), self.name)
    }
}

impl Identity {
    /// Parses a URI. Returns `None` if it is malformed or has an unknown role.
    pub fn parse(uri: &str) -> Option<Identity> {
        let mut parts = uri.strip_prefix(SCHEME)?.split('/');
        let (cluster, role, name) = (parts.next()?, parts.next()?, parts.next()?);
        if parts.next().is_some() || !valid_name(cluster) || !valid_name(name) {
            return None;
        }
        let role = Role::ALL.into_iter().find(|known| known.as_str() == role)?;
        Some(Identity { cluster: cluster.to_owned(), role, name: name.to_owned() })
    }

    /// Extracts the identity from a certificate, which must have exactly one `bindery://` URI.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Identity, String> {
        let (_, certificate) = X509Certificate::from_der(certificate)
            .map_err(|error| format!("the certificate cannot be read: {error}"))?;
        let names = certificate.subject_alternative_name().map_err(|error| error.to_string())?;
        let names = names.map(|names| names.value.general_names.as_slice()).unwrap_or_default();
        let mut uris = names.iter().filter_map(|name| match name {
            GeneralName::URI(uri) if uri.starts_with(SCHEME) => Some(*uri),
            _ => None,
        });
        match (uris.next(), uris.next()) {
            (None, _) => Err(format!("the certificate has no name of the form {SCHEME}CLUSTER/ROLE/NAME")),
            (Some(uri), None) => Identity::parse(uri)
                .ok_or_else(|| format!("the certificate's name {uri:?} does not match {SCHEME}CLUSTER/ROLE/NAME")),
            (Some(_), Some(_)) => Err(format!("the certificate has more than one {SCHEME} name")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_uris_parse() {
        let node = Identity { cluster: "main".into(), role: Role::Node, name: "node1".into() };
        assert_eq!(Identity::parse("bindery://main/node/node1"), Some(node.clone()));
        assert_eq!(Identity::parse(&node.to_string()), Some(node));
        assert_eq!(Identity::parse("bindery://main/admin/a.b").map(|identity| identity.role), Some(Role::Admin));
        assert_eq!(Identity::parse("bindery://main/viewer/x").map(|identity| identity.role), Some(Role::Viewer));
        for wrong in [
            "",
            "bindery://",
            "bindery://main/node",
            "bindery://main/node/",
            "bindery://main/node/a/b",
            "bindery://main/root/a",
            "bindery://main/Node/a",
            "bindery:///node/a",
            "bindery://main/node/a?b",
            "bindery://main/node/a b",
            "BINDERY://main/node/a",
            "https://main/node/a",
        ] {
            assert_eq!(Identity::parse(wrong), None, "{wrong}");
        }
        assert_eq!(Identity::parse(&format!("bindery://main/node/{}", "x".repeat(65))), None);
    }
}
