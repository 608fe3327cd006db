//! Turns the raw settings into a [`Config`]. Fills in defaults, parses values and rejects
//! conflicting settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use bindery_ctl::tls::NAME_MAX_BYTES;
use bindery_raft::{DiskHistory, LogKind, Peer};
use bindery_store::{AllocatorKind, Trickle};

use super::error::{ConfigError, contradiction, invalid};
use super::file::{RawBootstrap, RawCluster, RawConfig, RawGrpc, RawLog, RawRaft, RawSize};
use super::ldap::{self, LdapListener};
use super::pass_through;
use super::types::{Bootstrap, Config, Grpc, Log, LogFormat, PasswordSource, Raft};
use super::{log_level, tls};
use crate::host::memory::{Budget, MEMORY_MIN_BYTES};
use crate::host::memory_limit::MachineMemory;
use crate::host::units::{MIB, format_bytes, parse_bytes};

/// The default data directory, where commands also look for the admin socket.
pub const DEFAULT_DATA: &str = bindery_ctl::connect::DEFAULT_DATA;
const DEFAULT_NAME: &str = "node1";
const DEFAULT_GRPC: &str = bindery_ctl::connect::DEFAULT_ENDPOINT;
const DEFAULT_HEARTBEAT_MS: u64 = 100;
const DEFAULT_ELECTION_MS: (u64, u64) = (250, 500);
/// The maximum amount of log retained for lagging nodes.
const RETAIN_LOG_MAX_BYTES: u64 = 1024 * MIB;
const DEFAULT_RETAIN_LOG_BYTES: u64 = RETAIN_LOG_MAX_BYTES;
const DEFAULT_CHECKPOINT_S: u64 = 60;
/// Bounds log replay after a crash, which takes a fraction of the checkpoint interval.
const CHECKPOINT_MAX_S: u64 = 3600;

/// More voters would only slow down writes.
const PEERS_MAX: usize = 64;
/// Followers must detect a dead leader within a minute.
const ELECTION_MAX_MS: u64 = 60_000;
/// The kernel's limit on a Unix socket path, excluding the terminating NUL.
pub const ADMIN_SOCKET_PATH_MAX_BYTES: usize = 107;

/// Validates `raw` and fills in defaults. Adds a warning for each valid but risky setting.
pub fn resolve(raw: RawConfig, machine: &MachineMemory, warnings: &mut Vec<String>) -> Result<Config, ConfigError> {
    let name = name("id", raw.id.as_deref().unwrap_or(DEFAULT_NAME))?;
    let data = raw.data.unwrap_or_else(|| PathBuf::from(DEFAULT_DATA));
    if data.as_os_str().is_empty() {
        return Err(invalid("data", "the path of the data directory is empty"));
    }
    if bindery_ctl::connect::socket_path(&data).as_os_str().len() > ADMIN_SOCKET_PATH_MAX_BYTES {
        return Err(invalid("data", format!("{}: the path is too long for a Unix socket", data.display())));
    }
    let memory_bytes = memory(raw.memory.as_ref(), machine)?;
    let ldap_tls = tls::ldap(&raw.ldap.tls)?;
    let cluster_tls = tls::cluster(&raw.cluster.tls)?;
    let ldap_listen = ldap::listeners(raw.ldap.listen.as_deref(), ldap_tls.as_ref())?;
    let (peers, expect) = cluster(&raw.cluster, warnings)?;
    if raw.id.is_none() && !peers.is_empty() {
        return Err(contradiction("cluster.peers", "id", "a node of a cluster needs its own name; set id"));
    }
    let grpc = grpc(&raw.grpc, &name, &peers, cluster_tls.is_some())?;
    let http_listen = raw.http.listen.as_deref().map(|text| socket_address("http.listen", text)).transpose()?;
    check_port_conflicts(&ldap_listen, grpc.listen, http_listen)?;
    Ok(Config {
        name,
        data,
        memory_bytes,
        budget: Budget::divide(memory_bytes),
        ldap_listen,
        ldap_insecure: raw.ldap.insecure.unwrap_or(false),
        ldap_tls,
        pass_through: pass_through::resolve(&raw.ldap.pass_through)?,
        cluster_tls,
        grpc,
        http_listen,
        peers,
        expect,
        raft: raft(&raw.raft)?,
        allocator: match raw.store.allocator.as_deref() {
            None | Some("buddy") => AllocatorKind::Buddy,
            Some("first-fit") => AllocatorKind::FirstFit,
            Some(other) => return Err(one_of("store.allocator", other, "buddy, first-fit")),
        },
        trickle: match raw.store.trickle.as_deref() {
            None | Some("auto") => Trickle::Auto,
            Some("off") => Trickle::Off,
            Some("always") => Trickle::Always,
            Some(other) => return Err(one_of("store.trickle", other, "auto, off, always")),
        },
        bootstrap: bootstrap(raw.bootstrap)?,
        log: log(&raw.log, warnings)?,
    })
}

fn one_of(key: &'static str, found: &str, known: &str) -> ConfigError {
    invalid(key, format!("{found:?} is not known; one of {known} is expected"))
}

fn name(key: &'static str, text: &str) -> Result<String, ConfigError> {
    if !bindery_ctl::tls::valid_name(text) {
        return Err(invalid(
            key,
            format!("{text:?} is not a valid name; use up to {NAME_MAX_BYTES} letters, digits, \"-\", \"_\" or \".\""),
        ));
    }
    Ok(text.to_owned())
}

fn size_in_bytes(key: &'static str, size: &RawSize) -> Result<u64, ConfigError> {
    match size {
        RawSize::Bytes(bytes) => Ok(*bytes),
        RawSize::Text(text) => {
            parse_bytes(text).ok_or_else(|| invalid(key, format!("{text:?} is not a size such as 512MiB or 2GiB")))
        }
    }
}

fn memory(raw: Option<&RawSize>, machine: &MachineMemory) -> Result<u64, ConfigError> {
    const KEY: &str = "memory";
    let available = [machine.ram_bytes, machine.cgroup_limit_bytes].into_iter().flatten().min();
    let bytes = match raw {
        Some(size) => size_in_bytes(KEY, size)?,
        // Default to half of the memory, but to at least the minimum on a small machine.
        None => match available {
            Some(available) => (available / 2).max(MEMORY_MIN_BYTES) / MIB * MIB,
            None => return Err(invalid(KEY, "cannot detect this system's memory size; set memory")),
        },
    };
    if bytes < MEMORY_MIN_BYTES {
        return Err(invalid(
            KEY,
            format!("{} is too little; at least {} are needed", format_bytes(bytes), format_bytes(MEMORY_MIN_BYTES)),
        ));
    }
    // The resident size may exceed the setting by 10%.
    let resident_max = bytes.saturating_add(bytes / 10);
    if let Some(limit) = machine.cgroup_limit_bytes.filter(|limit| resident_max > *limit) {
        return Err(contradiction(
            KEY,
            "the memory limit of this container",
            format!(
                "with memory at {} the process may use {}, but the limit is {}; set memory to {}MiB or less, or raise the limit",
                format_bytes(bytes),
                format_bytes(resident_max),
                format_bytes(limit),
                limit / 11 * 10 / MIB
            ),
        ));
    }
    if let Some(ram) = machine.ram_bytes.filter(|ram| bytes > *ram) {
        return Err(contradiction(
            KEY,
            "the memory of this machine",
            format!("{} is more than its {}", format_bytes(bytes), format_bytes(ram)),
        ));
    }
    Ok(bytes)
}

fn socket_address(key: &'static str, text: &str) -> Result<SocketAddr, ConfigError> {
    let address = match text.strip_prefix("localhost:") {
        Some(port) => port.parse::<u16>().ok().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port))),
        None => text.parse::<SocketAddr>().ok(),
    };
    match address {
        Some(address) if address.port() != 0 => Ok(address),
        _ => Err(invalid(key, format!("{text:?} is not ADDRESS:PORT, as in 127.0.0.1:17389 or 0.0.0.0:17389"))),
    }
}

/// Validates `host:port`, where the host is a name or an IP address.
fn host_port(key: &'static str, text: &str) -> Result<String, ConfigError> {
    let valid = text.rsplit_once(':').is_some_and(|(host, port)| {
        let port = port.parse::<u16>().is_ok_and(|port| port != 0);
        let bracketed = host.starts_with('[') && host.ends_with(']') && host.len() > 2;
        let plain = !host.is_empty()
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'));
        port && (bracketed || plain)
    });
    if valid { Ok(text.to_owned()) } else { Err(invalid(key, format!("{text:?} is not HOST:PORT"))) }
}

fn cluster(raw: &RawCluster, warnings: &mut Vec<String>) -> Result<(Vec<Peer>, usize), ConfigError> {
    const KEY: &str = "cluster.peers";
    let mut peers: Vec<Peer> = Vec::new();
    let listed = raw.peers.as_deref().unwrap_or_default();
    if listed.len() > PEERS_MAX {
        return Err(invalid(KEY, format!("{} nodes; at most {PEERS_MAX} are allowed", listed.len())));
    }
    for text in listed {
        let (peer_name, address) = text
            .split_once('=')
            .ok_or_else(|| invalid(KEY, format!("{text:?} is not NAME=HOST:PORT, as in node1=node1:17389")))?;
        let peer = Peer { name: name(KEY, peer_name.trim())?, address: host_port(KEY, address.trim())? };
        if let Some(other) = peers.iter().find(|other| other.name == peer.name || other.address == peer.address) {
            return Err(invalid(
                KEY,
                format!(
                    "{}={} and {}={} share a name or an address",
                    other.name, other.address, peer.name, peer.address
                ),
            ));
        }
        peers.push(peer);
    }
    let nodes = peers.len().max(1);
    let expect = match raw.expect {
        None => nodes,
        Some(expect) => usize::try_from(expect).unwrap_or(usize::MAX),
    };
    if expect == 0 {
        return Err(invalid("cluster.expect", "0 nodes cannot form a cluster"));
    }
    if expect > nodes {
        return Err(contradiction(
            "cluster.expect",
            KEY,
            format!("{expect} nodes must form the cluster, but the list has {nodes}; include this node and all others"),
        ));
    }
    if expect == 2 {
        warnings.push("cluster.expect = 2: a cluster of two rejects writes when either node is down; use three".into());
    }
    Ok((peers, expect))
}

fn grpc(raw: &RawGrpc, own_name: &str, peers: &[Peer], tls: bool) -> Result<Grpc, ConfigError> {
    const KEY: &str = "grpc.listen";
    let listen = socket_address(KEY, raw.listen.as_deref().unwrap_or(DEFAULT_GRPC))?;
    let insecure = raw.insecure.unwrap_or(false);
    let trust_loopback = raw.trust_loopback.unwrap_or(false);
    if !listen.ip().is_loopback() && !insecure && !tls {
        return Err(invalid(
            KEY,
            format!(
                "{listen} is reachable from other machines, and without TLS anyone who connects could change the \
                 directory; set cluster.tls (\"bindery certs init\" creates the files), listen on 127.0.0.1, or set \
                 grpc.insecure = true (--insecure-grpc) on a network that you trust"
            ),
        ));
    }
    if trust_loopback && !listen.ip().is_loopback() {
        return Err(contradiction(
            "grpc.trust_loopback",
            KEY,
            format!("administration without a password is for demos on loopback only, not for {listen}"),
        ));
    }
    let own_peer = peers.iter().find(|peer| peer.name == own_name);
    let advertise = match (&raw.advertise, own_peer) {
        (Some(advertise), Some(peer)) if *advertise != peer.address => {
            return Err(contradiction(
                "grpc.advertise",
                "cluster.peers",
                format!("this node advertises {advertise}, but the other nodes would use {own_name}={}", peer.address),
            ));
        }
        (Some(advertise), _) => host_port("grpc.advertise", advertise)?,
        (None, Some(peer)) => peer.address.clone(),
        (None, None) if !peers.is_empty() => {
            let names: Vec<&str> = peers.iter().map(|peer| peer.name.as_str()).collect();
            return Err(contradiction(
                "cluster.peers",
                "id",
                format!("this node, {own_name:?}, is not among {}; list it, or set grpc.advertise", names.join(", ")),
            ));
        }
        (None, None) if listen.ip().is_unspecified() => {
            return Err(contradiction(
                KEY,
                "grpc.advertise",
                format!("{listen} is a wildcard address, which other nodes cannot connect to; set grpc.advertise"),
            ));
        }
        (None, None) => listen.to_string(),
    };
    Ok(Grpc { listen, advertise, trust_loopback, insecure })
}

fn check_port_conflicts(ldap: &[LdapListener], grpc: SocketAddr, http: Option<SocketAddr>) -> Result<(), ConfigError> {
    let overlap = |a: SocketAddr, b: SocketAddr| {
        a.port() == b.port() && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
    };
    let reason = |address: SocketAddr| format!("both listen on port {}", address.port());
    let ldap: Vec<SocketAddr> = ldap.iter().filter_map(LdapListener::address).collect();
    if ldap.iter().any(|ldap| overlap(*ldap, grpc)) {
        return Err(contradiction("ldap.listen", "grpc.listen", reason(grpc)));
    }
    if let Some(http) = http {
        if overlap(http, grpc) {
            return Err(contradiction("http.listen", "grpc.listen", reason(http)));
        }
        if ldap.iter().any(|ldap| overlap(*ldap, http)) {
            return Err(contradiction("http.listen", "ldap.listen", reason(http)));
        }
    }
    Ok(())
}

fn raft(raw: &RawRaft) -> Result<Raft, ConfigError> {
    let heartbeat_ms = raw.heartbeat_ms.unwrap_or(DEFAULT_HEARTBEAT_MS);
    let election_ms = match raw.election_ms.as_deref() {
        None => DEFAULT_ELECTION_MS,
        Some([shortest, longest]) => (*shortest, *longest),
        Some(_) => return Err(invalid("raft.election_ms", "two numbers are expected, as in [250, 500]")),
    };
    let (shortest, longest) = election_ms;
    if heartbeat_ms == 0 {
        return Err(invalid("raft.heartbeat_ms", "the interval must be at least 1 ms"));
    }
    if shortest >= longest || longest > ELECTION_MAX_MS {
        return Err(invalid(
            "raft.election_ms",
            format!(
                "the minimum ({shortest}) must be below the maximum ({longest}), which cannot exceed {ELECTION_MAX_MS}"
            ),
        ));
    }
    if heartbeat_ms.saturating_mul(2) > shortest {
        return Err(contradiction(
            "raft.heartbeat_ms",
            "raft.election_ms",
            format!(
                "one lost heartbeat of {heartbeat_ms} ms would start an election after {shortest} ms; keep it below half"
            ),
        ));
    }
    let log = match raw.log.as_deref() {
        None | Some("split") => LogKind::Split,
        Some("sled") => LogKind::Sled,
        Some("segmented") => LogKind::Segmented,
        Some(other) => return Err(one_of("raft.log", other, "split, sled, segmented")),
    };
    let retain_log_bytes = match &raw.retain_log {
        None => DEFAULT_RETAIN_LOG_BYTES,
        Some(size) => size_in_bytes("raft.retain_log", size)?,
    };
    if !(MIB..=RETAIN_LOG_MAX_BYTES).contains(&retain_log_bytes) {
        return Err(invalid(
            "raft.retain_log",
            format!(
                "{} is not between 1 MiB and {}",
                format_bytes(retain_log_bytes),
                format_bytes(RETAIN_LOG_MAX_BYTES)
            ),
        ));
    }
    let checkpoint_s = raw.checkpoint_s.unwrap_or(DEFAULT_CHECKPOINT_S);
    if !(1..=CHECKPOINT_MAX_S).contains(&checkpoint_s) {
        return Err(invalid(
            "raft.checkpoint_s",
            format!(
                "{checkpoint_s} is not between 1 and {CHECKPOINT_MAX_S}: a restart replays the log since the last checkpoint"
            ),
        ));
    }
    let leader_lease = raw.leader_lease.unwrap_or_default();
    let disk_history = match raw.trust_disk.as_deref() {
        None | Some("untouched") => None,
        Some("always") => Some(DiskHistory::Untouched),
        Some("never") => Some(DiskHistory::Unknown),
        Some(other) => return Err(one_of("raft.trust_disk", other, "untouched, always, never")),
    };
    Ok(Raft { heartbeat_ms, election_ms, leader_lease, disk_history, log, retain_log_bytes, checkpoint_s })
}

fn bootstrap(raw: RawBootstrap) -> Result<Option<Bootstrap>, ConfigError> {
    let none = raw == RawBootstrap::default();
    let Some(suffix) = raw.suffix else {
        return if none { Ok(None) } else { Err(invalid("bootstrap.suffix", "the other keys of [bootstrap] need it")) };
    };
    dn("bootstrap.suffix", &suffix)?;
    let admin_dn = raw.admin_dn.unwrap_or_else(|| format!("cn=admin,{suffix}"));
    dn("bootstrap.admin_dn", &admin_dn)?;
    let admin_password = match (raw.admin_password, raw.admin_password_file) {
        (Some(_), Some(_)) => {
            return Err(contradiction(
                "bootstrap.admin_password",
                "bootstrap.admin_password_file",
                "set only one of them",
            ));
        }
        (Some(value), None) if value.is_empty() => return Err(invalid("bootstrap.admin_password", "it is empty")),
        (Some(value), None) => PasswordSource::Value(value),
        (None, Some(path)) => PasswordSource::File(path),
        (None, None) => {
            return Err(invalid(
                "bootstrap.admin_password_file",
                format!("without a password nobody could bind as {admin_dn}; specify a file that contains one"),
            ));
        }
    };
    for (key, dir) in [("bootstrap.schema_dir", &raw.schema_dir), ("bootstrap.ldif_dir", &raw.ldif_dir)] {
        dir.as_deref().map_or(Ok(()), |dir| directory(key, dir))?;
    }
    let RawBootstrap { schema_dir, ldif_dir, access_file, .. } = raw;
    Ok(Some(Bootstrap { suffix, admin_dn, admin_password, schema_dir, ldif_dir, access_file }))
}

/// Checks the syntax roughly. Bootstrap validates the DN against the schema later.
fn dn(key: &'static str, text: &str) -> Result<(), ConfigError> {
    let rdns_have_types = text.split(',').next().is_some_and(|rdn| rdn.contains('='));
    if rdns_have_types { Ok(()) } else { Err(invalid(key, format!("{text:?} is not a DN like dc=example,dc=com"))) }
}

/// Checks that a directory exists, so that the cluster does not form without its contents.
fn directory(key: &'static str, path: &Path) -> Result<(), ConfigError> {
    if path.as_os_str().is_empty() {
        return Err(invalid(key, "the path is empty"));
    }
    if path.is_dir() { Ok(()) } else { Err(invalid(key, format!("{} is not a directory", path.display()))) }
}

fn log(raw: &RawLog, warnings: &mut Vec<String>) -> Result<Log, ConfigError> {
    let format = match raw.format.as_deref() {
        None | Some("text") => LogFormat::Text,
        Some("json") => LogFormat::Json,
        Some(other) => return Err(one_of("log.format", other, "text, json")),
    };
    let level = raw.level.as_deref().unwrap_or_default();
    let directives = log_level::directives(level, warnings);
    if let Err(error) = directives.parse::<tracing_subscriber::EnvFilter>() {
        return Err(invalid(
            "log.level",
            format!("{level:?}: {error}; a level (error, warn, info, debug) is expected"),
        ));
    }
    Ok(Log { format, directives })
}

#[cfg(test)]
mod tests;
