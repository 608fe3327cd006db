//! The validated configuration that the rest of the node uses.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use bindery_raft::{DiskHistory, LogKind, Peer};
use bindery_store::{AllocatorKind, Trickle};

use super::error::{ConfigError, invalid};
use super::ldap::LdapListener;
use super::pass_through::PassThroughConfig;
use super::tls::{ClusterTlsFiles, LdapTlsFiles};
use crate::host::memory::Budget;

/// The validated configuration of one node.
#[derive(Debug, Clone)]
pub struct Config {
    /// This node's name, unique in the cluster.
    pub name: String,
    /// The data directory.
    pub data: PathBuf,
    /// The memory limit for the whole process.
    pub memory_bytes: u64,
    /// The split of `memory_bytes` between components.
    pub budget: Budget,
    /// Never empty.
    pub ldap_listen: Vec<LdapListener>,
    /// Whether to accept passwords over unencrypted connections from other machines.
    pub ldap_insecure: bool,
    pub ldap_tls: Option<LdapTlsFiles>,
    pub pass_through: Option<PassThroughConfig>,
    pub cluster_tls: Option<ClusterTlsFiles>,
    pub grpc: Grpc,
    /// The listen address for metrics and health checks, if enabled.
    pub http_listen: Option<SocketAddr>,
    /// All configured nodes, normally including this one. Empty for a standalone node.
    pub peers: Vec<Peer>,
    /// The number of nodes that form the initial cluster.
    pub expect: usize,
    pub raft: Raft,
    pub allocator: AllocatorKind,
    /// Controls when dirty pages are written ahead of a checkpoint.
    pub trickle: Trickle,
    /// The initial contents of a new cluster. If `None`, this node only joins or restarts.
    pub bootstrap: Option<Bootstrap>,
    pub log: Log,
}

impl Config {
    /// Returns the path of the admin socket.
    pub fn admin_socket(&self) -> PathBuf {
        bindery_ctl::connect::socket_path(&self.data)
    }

    /// Returns whether the configuration names another node, from which this one could copy data.
    pub fn has_peers(&self) -> bool {
        self.peers.iter().any(|peer| peer.name != self.name)
    }

    /// Returns the folder for a bulk load's sorted runs. Its contents are stale after a restart.
    pub fn load_folder(&self) -> PathBuf {
        self.data.join("load")
    }

    /// Returns the folder where index builds sort postings. Its contents are stale after a
    /// restart.
    pub fn index_folder(&self) -> PathBuf {
        self.data.join("index")
    }
}

/// Settings for traffic between nodes and for administration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grpc {
    pub listen: SocketAddr,
    /// The `host:port` that other nodes use to reach this node.
    pub advertise: String,
    /// Administration from loopback needs no password.
    pub trust_loopback: bool,
    /// Whether to trust any peer that can reach the port when TLS is off.
    pub insecure: bool,
}

/// Raft timing and log settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raft {
    pub heartbeat_ms: u64,
    pub election_ms: (u64, u64),
    pub log: LogKind,
    /// The amount of log to retain before the older checkpoint.
    pub retain_log_bytes: u64,
    pub leader_lease: bool,
    /// The assumed history of the data directory at startup. If `None`, its seal decides.
    pub disk_history: Option<DiskHistory>,
    /// Time between checkpoints.
    pub checkpoint_s: u64,
}

/// The `[bootstrap]` section with defaults filled in.
#[derive(Debug, Clone)]
pub struct Bootstrap {
    pub suffix: String,
    pub admin_dn: String,
    pub admin_password: PasswordSource,
    /// Schema files to add, in file name order.
    pub schema_dir: Option<PathBuf>,
    /// LDIF files to load into the new directory, in file name order.
    pub ldif_dir: Option<PathBuf>,
    /// The initial access rules.
    pub access_file: Option<PathBuf>,
}

/// The source of the initial administrator password. `Debug` hides the password.
#[derive(Clone)]
pub enum PasswordSource {
    Value(String),
    File(PathBuf),
}

impl fmt::Debug for PasswordSource {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PasswordSource::Value(_) => out.write_str("Value(hidden)"),
            PasswordSource::File(path) => write!(out, "File({path:?})"),
        }
    }
}

impl PasswordSource {
    /// Returns the password. A file's trailing newline is removed.
    pub fn read(&self) -> Result<Vec<u8>, ConfigError> {
        const KEY: &str = "bootstrap.admin_password_file";
        match self {
            PasswordSource::Value(value) => Ok(value.clone().into_bytes()),
            PasswordSource::File(path) if path.as_os_str().is_empty() => Err(invalid(KEY, "the path is empty")),
            PasswordSource::File(path) => {
                bindery_ctl::password::from_file(path).map_err(|error| invalid(KEY, error.to_string()))
            }
        }
    }

    /// Returns the password if it is still available. A pipe cannot be read twice.
    pub fn read_again(&self) -> Option<Vec<u8>> {
        match self {
            PasswordSource::File(path) if !path.is_file() => None,
            _ => self.read().ok(),
        }
    }
}

/// Logging settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log {
    pub format: LogFormat,
    /// Validated directives for `tracing_subscriber::EnvFilter`.
    pub directives: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}
