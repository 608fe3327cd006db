//! Validates `[ldap.pass_through]`.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use super::error::{ConfigError, invalid};
use super::file::RawPassThrough;
use super::ldap::{LDAP_PORT, LDAPS_PORT};

/// The servers that verify passwords stored as `{SASL}name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassThroughConfig {
    pub servers: Vec<RemoteServer>,
    /// The template of the name to bind as.
    pub name: String,
    /// Set if any server needs TLS.
    pub ca: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteServer {
    pub host: String,
    pub port: u16,
    pub protection: Protection,
}

impl fmt::Display for RemoteServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RemoteServer { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    Tls,
    StartTls,
    /// Passwords travel in the clear only on this machine.
    Loopback,
}

fn server(url: &str) -> Option<RemoteServer> {
    let (scheme, authority) = url.trim().trim_end_matches('/').split_once("://")?;
    let authority: http::uri::Authority = authority.parse().ok().filter(|_| !authority.contains('@'))?;
    let host = authority.host().trim_matches(['[', ']']).to_owned();
    let (protection, port) = match scheme.to_ascii_lowercase().as_str() {
        "ldaps" => (Protection::Tls, LDAPS_PORT),
        "ldap" if host.parse().is_ok_and(|own: IpAddr| own.is_loopback()) => (Protection::Loopback, LDAP_PORT),
        "ldap" => (Protection::StartTls, LDAP_PORT),
        _ => return None,
    };
    let has_port = authority.as_str().len() > authority.host().len();
    Some(RemoteServer { port: if has_port { authority.port_u16()? } else { port }, host, protection })
}

pub fn resolve(raw: &RawPassThrough) -> Result<Option<PassThroughConfig>, ConfigError> {
    const URLS: &str = "ldap.pass_through.urls";
    if *raw == RawPassThrough::default() {
        return Ok(None);
    }
    let servers = raw.urls.iter().flatten().map(|url| {
        server(url).ok_or_else(|| invalid(URLS, format!("{url:?}: write ldaps://HOST, or ldap://HOST:PORT")))
    });
    let servers: Vec<RemoteServer> = servers.collect::<Result<_, _>>()?;
    if servers.is_empty() {
        return Err(invalid(URLS, "name at least one server"));
    }
    let name = raw.name.clone().unwrap_or_else(|| "%s".to_owned());
    if !name.contains("%s") && !name.contains("%u") {
        return Err(invalid("ldap.pass_through.name", "it needs %s or %u, as in uid=%u,ou=people,dc=example,dc=com"));
    }
    if raw.ca.is_none() && servers.iter().any(|server| server.protection != Protection::Loopback) {
        let why = "passwords travel only over TLS; name the servers' CA, such as /etc/ssl/certs/ca-certificates.crt";
        return Err(invalid("ldap.pass_through.ca", why));
    }
    Ok(Some(PassThroughConfig { servers, name, ca: raw.ca.clone() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_goes_without_tls() {
        let parsed = |url| server(url).map(|server| (server.host, server.port, server.protection));
        assert_eq!(parsed("ldaps://ad.example.com/"), Some(("ad.example.com".into(), 636, Protection::Tls)));
        assert_eq!(parsed("LDAP://192.0.2.1:3268"), Some(("192.0.2.1".into(), 3268, Protection::StartTls)));
        assert_eq!(parsed("ldap://[::1]"), Some(("::1".into(), 389, Protection::Loopback)));
        for url in ["ad.example.com", "http://ad", "ldap://ad:99999", "ldap://", "ldap://ad/dc=x", "ldap://me@ad"] {
            assert_eq!(parsed(url), None, "{url}");
        }
    }
}
