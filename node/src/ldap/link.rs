//! Decides which requests a connection is secure enough for.

use std::net::SocketAddr;
use std::sync::Arc;

use bindery_directory::Peer;
use bindery_model::dn::Dn;
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::request::{Request, Scope};

use super::respond::Answer;
use crate::config::ldap::{Endpoint, LdapListener};
use crate::tls::Channel;

/// Describes how a client is connected.
#[derive(Debug, Clone)]
pub struct Link {
    /// Set if the connection is encrypted.
    pub tls: Option<Box<Channel>>,
    /// The client is on this machine, and connects through a Unix socket or from a loopback
    /// address.
    pub local: bool,
    listener: Arc<LdapListener>,
    /// The client's address, if it has one.
    pub peer: Option<SocketAddr>,
    /// The node's address, if the client has connected to one.
    pub socket: Option<SocketAddr>,
    /// The user and group of the process at the other end of a Unix socket.
    pub process: Option<(u32, u32)>,
}

/// The strength that slapd ascribes to a Unix socket, which rules like `ssf=64` rely on.
const LOCAL_SSF: u32 = 71;

impl Link {
    /// Returns the address of the client, as the history shows it.
    pub fn address(&self) -> String {
        self.peer.map_or_else(|| "ldapi".to_owned(), |peer| peer.ip().to_canonical().to_string())
    }

    /// Describes a connection that `listener` has accepted from `peer`.
    pub fn new(listener: Arc<LdapListener>, peer: Option<SocketAddr>) -> Link {
        let loopback =
            |address: Option<SocketAddr>| address.is_some_and(|address| address.ip().to_canonical().is_loopback());
        let local = match &listener.endpoint {
            Endpoint::Ldapi(_) => true,
            // Check the peer's address, because a wildcard listener has local clients too.
            Endpoint::Ldap(_) | Endpoint::Ldaps(_) => loopback(peer),
        };
        Link { tls: None, local, listener, peer, socket: None, process: None }
    }

    /// Describes the connection for access rules. `proxy` is the DN of a client that acts as
    /// someone else.
    pub fn describe(&self, proxy: Option<String>) -> Peer {
        let name = |address: Option<SocketAddr>| match (&self.listener.endpoint, address) {
            (Endpoint::Ldapi(path), _) => format!("PATH={}", path.display()),
            (_, Some(address)) => format!("IP={}", SocketAddr::new(address.ip().to_canonical(), address.port())),
            (_, None) => String::new(),
        };
        let url = self.listener.to_string();
        Peer {
            name: name(self.peer),
            socket: name(self.socket),
            url: url.split('?').next().unwrap_or_default().to_owned(),
            transport_ssf: if matches!(self.listener.endpoint, Endpoint::Ldapi(_)) { LOCAL_SSF } else { 0 },
            tls_ssf: self.tls.as_ref().map_or(0, |channel| channel.key_bits),
            proxy,
        }
    }

    /// Returns the name that the connection itself proves, for SASL EXTERNAL.
    pub fn external_name(&self) -> Option<Dn> {
        if let Some((uid, gid)) = self.process {
            return Dn::parse(format!("gidNumber={gid}+uidNumber={uid},cn=peercred,cn=external,cn=auth")).ok();
        }
        // A certificate must not pass for a local process, or for a user of another mechanism.
        let is_reserved = |dn: &Dn| {
            dn.rdns()
                .last()
                .is_some_and(|top| top.avas().iter().any(|own| own.value().trim_ascii().eq_ignore_ascii_case(b"auth")))
        };
        self.tls.as_ref()?.subject.clone().filter(|dn| !is_reserved(dn))
    }

    /// Refuses a request without TLS if the listener requires TLS. The root DSE is exempt, because
    /// clients read it to discover StartTLS.
    pub fn check(&self, request: &Request<'_>) -> Result<(), Answer> {
        let allowed = match request {
            _ if self.tls.is_some() || !self.listener.require_tls => true,
            Request::Unbind | Request::Abandon(_) => true,
            Request::Extended(request) => request.name == START_TLS.as_bytes(),
            Request::Search(request) => request.base.is_empty() && request.scope == Scope::BaseObject,
            _ => false,
        };
        if allowed { Ok(()) } else { Err(Answer::confidentiality_required("this port answers over TLS only")) }
    }

    /// Refuses a password that was sent unencrypted over the network. It has already been exposed,
    /// but the failure ensures that the client's configuration gets fixed.
    pub fn check_password(&self, insecure: bool) -> Result<(), Answer> {
        if self.tls.is_some() || self.local || insecure {
            return Ok(());
        }
        Err(Answer::confidentiality_required("no passwords over a clear connection"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_need_tls_or_the_same_machine() {
        let listener = |endpoint| LdapListener { endpoint, require_tls: false, proxies: Vec::new() };
        let any = || listener(Endpoint::Ldap("0.0.0.0:389".parse().unwrap()));
        let from = |address: &str| Some(address.parse().unwrap());
        let table = [
            (any(), from("127.0.0.1:5"), true),
            (any(), from("[::1]:5"), true),
            (any(), from("[::ffff:127.0.0.1]:5"), true),
            (any(), from("10.0.0.1:5"), false),
            (any(), None, false),
            (listener(Endpoint::Ldapi("/run/ldapi".into())), None, true),
        ];
        for (listener, peer, allowed) in table {
            let link = Link::new(Arc::new(listener.clone()), peer);
            assert_eq!(link.check_password(false).is_ok(), allowed, "{listener} {peer:?}");
            assert!(link.check_password(true).is_ok());
        }
    }
}
