//! Parses the URLs in `ldap.listen`. Options follow a question mark.
//!
//! ```text
//! ldap://0.0.0.0:389?require_tls               clients must use StartTLS first
//! ldap://127.0.0.1:389?allow_plain             TLS is optional despite `ldap.tls.client_ca`
//! ldap://0.0.0.0:2389?proxy_from=10.0.0.0/24   behind a load balancer (PROXY protocol version 2)
//! ldaps://0.0.0.0:636                          TLS from the first byte
//! ldapi:///run/bindery/ldapi                   a Unix socket
//! ```

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::error::{ConfigError, contradiction, invalid};
use super::tls::LdapTlsFiles;

const KEY: &str = "ldap.listen";
const DEFAULT: &str = "ldap://127.0.0.1:1389";
/// The default ports: see RFC 4516 2 for ldap and the IANA registry for ldaps.
pub(super) const LDAP_PORT: u16 = 389;
pub(super) const LDAPS_PORT: u16 = 636;

/// One LDAP listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapListener {
    pub endpoint: Endpoint,
    /// Whether clients must use StartTLS before any other operation.
    pub require_tls: bool,
    /// The subnets of load balancers, which send the client's address in a PROXY header.
    pub proxies: Vec<Subnet>,
}

/// An IP address range in CIDR form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subnet {
    address: IpAddr,
    prefix_bits: u32,
}

impl Subnet {
    /// Parses `ADDRESS` or `ADDRESS/BITS`.
    fn parse(text: &str) -> Option<Subnet> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.parse().ok()?;
        let all = if address.is_ipv4() { 32 } else { 128 };
        let prefix_bits = bits.map_or(Some(all), |bits| bits.parse().ok().filter(|bits| *bits <= all))?;
        Some(Subnet { address, prefix_bits })
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).checked_shr(32 - self.prefix_bits).unwrap_or(0) == 0
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).checked_shr(128 - self.prefix_bits).unwrap_or(0) == 0
            }
            _ => false,
        }
    }
}

/// The address and transport of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// Plain LDAP, which clients can upgrade with StartTLS.
    Ldap(SocketAddr),
    /// LDAP over TLS.
    Ldaps(SocketAddr),
    /// LDAP over a Unix socket.
    Ldapi(PathBuf),
}

impl LdapListener {
    /// Returns the TCP address, or `None` for a Unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        match &self.endpoint {
            Endpoint::Ldap(address) | Endpoint::Ldaps(address) => Some(*address),
            Endpoint::Ldapi(_) => None,
        }
    }
}

impl fmt::Display for LdapListener {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.endpoint {
            Endpoint::Ldap(address) => write!(out, "ldap://{address}"),
            Endpoint::Ldaps(address) => write!(out, "ldaps://{address}"),
            Endpoint::Ldapi(path) => write!(out, "ldapi://{}", path.display()),
        }
    }
}

/// Parses and validates the listener URLs.
pub fn listeners(raw: Option<&[String]>, tls: Option<&LdapTlsFiles>) -> Result<Vec<LdapListener>, ConfigError> {
    let default = [DEFAULT.to_owned()];
    let urls = raw.unwrap_or(&default);
    if urls.is_empty() {
        return Err(invalid(KEY, "the list is empty, so no client could connect"));
    }
    let mut listeners: Vec<LdapListener> = Vec::new();
    let needs_certificate = tls.is_some_and(|tls| tls.client_ca.is_some() && !tls.client_cert_optional);
    for url in urls {
        let listener =
            parse(url.trim(), needs_certificate).map_err(|reason| invalid(KEY, format!("{url:?}: {reason}")))?;
        if tls.is_none() && (listener.require_tls || matches!(listener.endpoint, Endpoint::Ldaps(_))) {
            return Err(contradiction(
                KEY,
                "ldap.tls",
                format!("{url} needs a certificate; set ldap.tls.cert and ldap.tls.key"),
            ));
        }
        if listeners.iter().any(|other| other.endpoint == listener.endpoint) {
            return Err(invalid(KEY, format!("{listener} is listed twice")));
        }
        listeners.push(listener);
    }
    Ok(listeners)
}

fn parse(url: &str, needs_certificate: bool) -> Result<LdapListener, String> {
    let (scheme, rest) = url.split_once("://").ok_or("a URL is expected, as in ldap://127.0.0.1:1389")?;
    let (rest, options) = rest.split_once('?').unwrap_or((rest, ""));
    let endpoint = match scheme.to_ascii_lowercase().as_str() {
        "ldap" => Endpoint::Ldap(address(rest, LDAP_PORT)?),
        "ldaps" => Endpoint::Ldaps(address(rest, LDAPS_PORT)?),
        "ldapi" => Endpoint::Ldapi(socket(rest)?),
        _ => return Err("the scheme must be ldap, ldaps or ldapi".to_owned()),
    };
    // Otherwise a client without a certificate could simply omit StartTLS.
    let require_tls = needs_certificate && matches!(endpoint, Endpoint::Ldap(_));
    let mut listener = LdapListener { endpoint, require_tls, proxies: Vec::new() };
    for option in options.split('&').filter(|option| !option.is_empty()) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        match (name, value) {
            ("require_tls", "") if matches!(listener.endpoint, Endpoint::Ldap(_)) => listener.require_tls = true,
            ("allow_plain", "") if matches!(listener.endpoint, Endpoint::Ldap(_)) => listener.require_tls = false,
            ("require_tls" | "allow_plain", "") => return Err(format!("{name} is for ldap:// only")),
            ("proxy_from", _) if matches!(listener.endpoint, Endpoint::Ldapi(_)) => {
                return Err("proxy_from cannot be used with ldapi://".to_owned());
            }
            ("proxy_from", subnet) => {
                let subnet = Subnet::parse(subnet).ok_or("proxy_from needs an address or a subnet like 10.0.0.0/24")?;
                listener.proxies.push(subnet);
            }
            _ => return Err(format!("unknown option {option:?}; use require_tls, allow_plain or proxy_from")),
        }
    }
    Ok(listener)
}

/// Parses a socket path. Slashes may be percent-encoded, as OpenLDAP's tools require.
fn socket(rest: &str) -> Result<PathBuf, String> {
    let path = rest.replace("%2F", "/").replace("%2f", "/");
    if path.starts_with('/') && path.len() > 1 {
        return Ok(PathBuf::from(path));
    }
    Err("the path of a socket is expected, as in ldapi:///run/bindery/ldapi".to_owned())
}

fn address(rest: &str, default_port: u16) -> Result<SocketAddr, String> {
    let rest = rest.trim_suffix('/');
    if let Ok(address) = rest.parse::<SocketAddr>() {
        return Ok(address);
    }
    let (host, port) = match rest.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => {
            (host, port.parse::<u16>().ok().filter(|port| *port != 0).ok_or("invalid port number")?)
        }
        _ => (rest, default_port),
    };
    let ip = match host.trim_start_matches('[').trim_end_matches(']') {
        "" | "*" => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        "localhost" => IpAddr::V4(Ipv4Addr::LOCALHOST),
        // A host name could resolve to a different address at each start.
        host => host.parse().map_err(|_| "an IP address to listen on is expected, not a name")?,
    };
    Ok(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        let parse = |url: &str| parse(url, false);
        let table = [
            ("ldap://127.0.0.1:1389", "ldap://127.0.0.1:1389"),
            ("LDAP://127.0.0.1:1389/", "ldap://127.0.0.1:1389"),
            ("ldap://*:389", "ldap://0.0.0.0:389"),
            ("ldap://", "ldap://0.0.0.0:389"),
            ("ldap://localhost", "ldap://127.0.0.1:389"),
            ("ldap://[::1]:1389", "ldap://[::1]:1389"),
            ("ldap://[::1]", "ldap://[::1]:389"),
            ("ldaps://*", "ldaps://0.0.0.0:636"),
            ("ldaps://10.0.0.1:1636/", "ldaps://10.0.0.1:1636"),
            ("ldapi:///run/ldapi", "ldapi:///run/ldapi"),
            ("ldapi://%2Frun%2Fldapi", "ldapi:///run/ldapi"),
        ];
        for (url, shown) in table {
            assert_eq!(parse(url).unwrap().to_string(), shown, "{url}");
        }
        assert!(parse("ldap://*?require_tls").unwrap().require_tls);
        assert!(!parse("ldap://*?").unwrap().require_tls);
        let listener = parse("ldap://*?proxy_from=10.1.0.0/16&proxy_from=::1").unwrap();
        let is_proxy = |address: &str| listener.proxies.iter().any(|subnet| subnet.contains(address.parse().unwrap()));
        assert!(is_proxy("10.1.255.1") && is_proxy("::ffff:10.1.0.1") && is_proxy("::1"));
        assert!(!is_proxy("10.2.0.1") && !is_proxy("::2"));
        let all = Subnet::parse("0.0.0.0/0").unwrap();
        assert!(all.contains("203.0.113.9".parse().unwrap()));
        for wrong in [
            "ldap://*?tls",
            "ldap://*?proxy_from=10.0.0.0/33",
            "ldapi:///a?proxy_from=::1",
            "ldaps://*?require_tls",
            "ldapi://",
            "ldapi://a",
            "http://a",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
