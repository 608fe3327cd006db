//! `bindery serve` loads the configuration, sets up logging and the runtimes, and runs a node.

use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use super::support::print_error;
use crate::config;
use crate::config::file::{RawConfig, RawSize};
use crate::host::client_threads::ClientThreads;
use crate::host::relay::Relay;
use crate::host::{descriptors, owner};
use crate::observe::logging;
use crate::run;

/// The time allowed for a graceful shutdown after the parent process has exited.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Run one node
///
/// Flags override environment variables, which override the configuration file. Every key in the
/// file has a variable: for example, BINDERY_LDAP__LISTEN sets ldap.listen.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery serve --config /etc/bindery/bindery.toml\n  \
    BINDERY_BOOTSTRAP__SUFFIX=dc=example,dc=com BINDERY_BOOTSTRAP__ADMIN_PASSWORD_FILE=pw bindery serve --data ./node1    (a standalone node)\n  \
    BINDERY_ID=node1 BINDERY_CLUSTER__PEERS=node1=node1:17389,node2=node2:17389,node3=node3:17389 bindery serve --insecure-grpc")]
pub struct ServeArgs {
    /// TOML file with this node's settings
    #[arg(long, value_name = "FILE", env = "BINDERY_CONFIG")]
    config: Option<PathBuf>,
    /// This node's name
    #[arg(long, value_name = "NAME")]
    id: Option<String>,
    /// Data directory [default: /var/lib/bindery]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Memory limit for the whole process [default: half of the RAM or container limit]
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// LDAP listen URLs [default: ldap://127.0.0.1:1389]
    #[arg(long, value_name = "URL[,...]", value_delimiter = ',')]
    ldap_listen: Vec<String>,
    /// Listen address for other nodes and admin commands [default: 127.0.0.1:17389]
    #[arg(long, value_name = "ADDRESS:PORT")]
    grpc_listen: Option<String>,
    /// Address that other nodes use to reach this node
    #[arg(long, value_name = "HOST:PORT")]
    grpc_advertise: Option<String>,
    /// Allow a non-loopback --grpc-listen address without TLS
    #[arg(long)]
    insecure_grpc: bool,
    /// Listen address for metrics and health checks
    #[arg(long, value_name = "ADDRESS:PORT")]
    http_listen: Option<String>,
    /// All nodes in the cluster; use the same list on every node
    #[arg(long, value_name = "NAME=HOST:PORT[,...]", value_delimiter = ',')]
    peers: Vec<String>,
    /// Number of nodes that form the initial cluster [default: all peers]
    #[arg(long, value_name = "N")]
    expect: Option<u64>,
    /// Log format: text or json
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Log level (error, warn, info or debug), or per-module directives as in RUST_LOG
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
    /// Stop when standard input closes, so that the node exits with its parent process
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

impl ServeArgs {
    /// Loads and validates the configuration from the file, the environment and the flags.
    pub fn load(&self) -> Result<config::Loaded, config::ConfigError> {
        config::load(self.config.as_deref(), self.raw(), utf8_variables())
    }

    fn raw(&self) -> RawConfig {
        let list = |list: &[String]| (!list.is_empty()).then(|| list.to_vec());
        let mut raw = RawConfig {
            id: self.id.clone(),
            data: self.data.clone(),
            memory: self.memory.clone().map(RawSize::Text),
            ..RawConfig::default()
        };
        raw.ldap.listen = list(&self.ldap_listen);
        raw.grpc.listen = self.grpc_listen.clone();
        raw.grpc.advertise = self.grpc_advertise.clone();
        // An absent flag must not override the file or the environment with `false`.
        raw.grpc.insecure = self.insecure_grpc.then_some(true);
        raw.http.listen = self.http_listen.clone();
        raw.cluster.peers = list(&self.peers);
        raw.cluster.expect = self.expect;
        raw.log.format = self.log_format.clone();
        raw.log.level = self.log_level.clone();
        raw
    }
}

/// Runs a node until it is told to stop.
pub fn main(args: ServeArgs) -> u8 {
    descriptors::raise();
    let (cluster, clients) = match (Relay::start(), ClientThreads::start()) {
        (Ok(cluster), Ok(clients)) => (cluster, clients),
        (Err(error), _) | (_, Err(error)) => {
            print_error(&format!("cannot start: {error}"));
            return EXIT_REFUSED;
        }
    };
    // A certificate renewal may send SIGHUP at any time, and by default that ends a process. The
    // handler stays installed. `tls::watch` acts on the signal later, and reports a failure.
    let _hangup = cluster.handle().block_on(async { signal(SignalKind::hangup()) });
    let loaded = match args.load() {
        Ok(loaded) => loaded,
        Err(error) => {
            print_error(&error.to_string());
            return EXIT_REFUSED;
        }
    };
    logging::start(&loaded.config.log);
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    if args.stop_with_stdin {
        std::thread::spawn(stop_with_stdin);
    }
    let data = loaded.config.data.clone();
    match cluster.handle().block_on(run::serve(loaded.config, clients.spawner(), cluster.errands())) {
        Ok(()) => EXIT_DONE,
        Err(error) => {
            print_error(&error.to_string());
            if let Some(advice) = error.concerns_files().then(|| owner::advice(&data)).flatten() {
                print_error(&advice);
            }
            EXIT_REFUSED
        }
    }
}

/// Returns the environment variables. Those that are not UTF-8 cannot be settings and are skipped.
fn utf8_variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Waits for standard input to close, then sends SIGTERM to this process.
fn stop_with_stdin() {
    let mut ignored = [0_u8; 64];
    while !matches!(std::io::stdin().lock().read(&mut ignored), Ok(0) | Err(_)) {}
    tracing::info!("the process that started this node has exited; stopping");
    if rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM).is_ok() {
        std::thread::sleep(STOP_TIMEOUT);
        tracing::error!("shutdown timed out after {} s; exiting now", STOP_TIMEOUT.as_secs());
    }
    std::process::exit(i32::from(EXIT_REFUSED));
}
