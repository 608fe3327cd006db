//! The connection of a client, and the conditions that access rules put on it.

use super::name::regex;
use super::rule::PeerCondition;
use prost::Message;
use regex::Regex;
use std::net::{IpAddr, SocketAddr};

/// How a client is connected. Commands carry it, so the tags must not change.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Peer {
    /// The client's end as slapd writes it: `IP=192.0.2.1:50000` or `PATH=/run/ldapi`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The node's end, in the same form.
    #[prost(string, tag = "2")]
    pub socket: String,
    /// The URL of the listener.
    #[prost(string, tag = "3")]
    pub url: String,
    /// The strength of the transport itself, in bits.
    #[prost(uint32, tag = "4")]
    pub transport_ssf: u32,
    /// The length of the TLS cipher's key in bits, or 0 without TLS.
    #[prost(uint32, tag = "5")]
    pub tls_ssf: u32,
    /// The DN that the client has authenticated as, if it acts as someone else.
    #[prost(string, optional, tag = "6")]
    pub proxy: Option<String>,
}

impl Peer {
    /// Returns the connection that reviews of the rules assume: strong TLS from an address that
    /// is reserved for examples.
    pub(crate) fn stranger() -> Peer {
        Peer { name: "IP=192.0.2.1:50000".to_owned(), tls_ssf: 256, ..Peer::default() }
    }
}

#[derive(Debug, Clone)]
pub(super) enum PeerTest {
    Equal(Field, String),
    Regex(Field, Regex),
    /// The client's address, masked, equals `network`.
    Address {
        network: IpAddr,
        mask: Option<IpAddr>,
        port: Option<u16>,
    },
    Strength(fn(&Peer) -> u32, u32),
}

type Field = fn(&Peer) -> &str;

impl PeerTest {
    pub(super) fn new(condition: &PeerCondition) -> Result<PeerTest, String> {
        let PeerCondition { key, style, value } = condition;
        let strength = |of| match value.parse() {
            Ok(bits @ 1..) if matches!(style.as_str(), "" | "exact" | "base") => Ok(PeerTest::Strength(of, bits)),
            _ => Err(format!("{key} needs a number of bits above 0, as in {key}=128")),
        };
        let field: Field = match key.as_str() {
            "ssf" => return strength(|peer| peer.transport_ssf.max(peer.tls_ssf)),
            "transport_ssf" => return strength(|peer| peer.transport_ssf),
            "tls_ssf" => return strength(|peer| peer.tls_ssf),
            // No supported mechanism has a security layer.
            "sasl_ssf" => return strength(|_| 0),
            "sockname" => |peer| &peer.socket,
            "sockurl" => |peer| &peer.url,
            _ => |peer| &peer.name,
        };
        match (key.as_str(), style.as_str()) {
            (_, "" | "exact" | "base") => Ok(PeerTest::Equal(field, value.clone())),
            (_, "regex") => Ok(PeerTest::Regex(field, regex(value)?)),
            ("peername", "path") => Ok(PeerTest::Equal(field, format!("PATH={value}"))),
            ("peername", "ip" | "ipv6") => address(value).ok_or_else(|| {
                format!("{value:?} is no address: write 192.0.2.1, or 192.0.2.0%255.255.255.0 for a network")
            }),
            _ => Err(format!("there is no way {style:?} to compare {key}")),
        }
    }

    pub(super) fn holds(&self, peer: &Peer) -> bool {
        match self {
            PeerTest::Equal(field, text) => text == "*" || field(peer).eq_ignore_ascii_case(text),
            PeerTest::Regex(field, regex) => regex.is_match(field(peer)),
            PeerTest::Strength(of, bits) => of(peer) >= *bits,
            PeerTest::Address { network, mask, port } => {
                let client = peer.name.strip_prefix("IP=").and_then(|text| text.parse::<SocketAddr>().ok());
                client.is_some_and(|client| {
                    client.is_ipv4() == network.is_ipv4()
                        && bits(client.ip()) & mask.map_or(u128::MAX, bits) == bits(*network)
                        && port.is_none_or(|port| port == client.port())
                })
            }
        }
    }
}

/// Parses `ADDRESS[%MASK][{PORT}]`.
fn address(text: &str) -> Option<PeerTest> {
    let (text, port) = match text.split_once('{') {
        Some((text, port)) => (text, Some(port.strip_suffix('}')?.parse().ok()?)),
        None => (text, None),
    };
    let (network, mask) = match text.split_once('%') {
        Some((network, mask)) => (network, Some(mask.parse::<IpAddr>().ok()?)),
        None => (text, None),
    };
    let network: IpAddr = network.parse().ok()?;
    mask.is_none_or(|mask| mask.is_ipv4() == network.is_ipv4()).then_some(PeerTest::Address { network, mask, port })
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}
