//! Starts and stops a node. This is the only place that wires its parts together.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use bindery_ctl::tls::TlsError;
use bindery_directory::{Directory, DirectoryError};
use bindery_raft::{CaughtUpHook, Cluster, Errands, Options, StartError, SystemClock, SystemRandomness};
use bindery_store::OsFiles;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::admin::{self, AdminParts};
use crate::config::Config;
use crate::host::client_threads::Spawner;
use crate::host::lock::{self, LockError};
use crate::host::memory::connection_bytes;
use crate::host::signals::stop_signal;
use crate::host::{descriptors, work_folder};
use crate::ldap::{self, Ports, Server, ServerParts};
use crate::limits;
use crate::observe::activity::{self, Activity};
use crate::observe::{http, metrics};
use crate::password::{Lender, Passwords};
use crate::replica::fetch::Fetcher;
use crate::replica::machine::DirectoryMachine;
use crate::replica::options::{directory_options, raft_options};
use crate::replica::read::Reads;
use crate::replica::write::Writes;
use crate::replica::{
    bootstrap, clock, consistency, data_dir, ignored, index_build, label, repair, seal, seed, upkeep,
};
use crate::tls::{self, Certificates, NodeNetwork, Protection};

/// Marks the binary of `deploy/optimise`. An image gets the plain one if that script fails.
const BUILD: &str = if option_env!("BINDERY_OPTIMISED").is_some() { ", optimised build" } else { "" };

/// The reason why a node failed to start or stopped unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The data directory is in use or cannot be used.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The folders of the log and the store cannot be examined or created.
    #[error("{data}: {source}", data = data.display())]
    Parts {
        data: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// An interrupted restore has left the data directory incomplete.
    #[error(transparent)]
    RestoreCutOff(#[from] data_dir::RestoreCutOff),
    /// The store is from another cluster, or may be.
    #[error(transparent)]
    Label(#[from] label::LabelError),
    /// An interrupted recovery cannot be completed.
    #[error("{data}: cannot complete the recovery: {source}", data = data.display())]
    Recovery {
        /// The data directory.
        data: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The directory cannot be opened.
    #[error("{folder}: {source}\nnothing was changed; {advice}", folder = folder.display())]
    Directory {
        /// The folder of the store.
        folder: PathBuf,
        #[source]
        source: DirectoryError,
        /// What the administrator can do.
        advice: &'static str,
    },
    /// The log or the node's identity is damaged or missing, or does not fit the store.
    #[error("{source}\n{advice}")]
    Log {
        #[source]
        source: StartError,
        /// What the administrator can do.
        advice: String,
    },
    /// The seal of the data directory cannot be read.
    #[error("cannot check the data directory's seal: {0}")]
    Seal(#[source] std::io::Error),
    /// Raft cannot start.
    #[error(transparent)]
    Consensus(#[from] StartError),
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// An LDAP listener cannot be opened.
    #[error(transparent)]
    Ldap(#[from] ldap::ListenError),
    /// A gRPC listener cannot be opened.
    #[error(transparent)]
    Admin(#[from] admin::ListenError),
    /// The listener for metrics and health checks cannot be opened.
    #[error(transparent)]
    Http(#[from] http::ListenError),
    /// The bootstrap settings cannot be used.
    #[error(transparent)]
    Bootstrap(#[from] bootstrap::BootstrapError),
    /// Raft has stopped because of a fatal error.
    #[error("consensus has ended: {0}")]
    Ended(String),
    /// The signal handlers cannot be installed.
    #[error("cannot install signal handlers: {0}")]
    Signals(#[source] std::io::Error),
}

impl RunError {
    /// Returns whether files of another user could have caused this error.
    pub fn concerns_files(&self) -> bool {
        use RunError::{Consensus, Directory, Label, Lock, Log, Parts, Recovery, Seal};
        matches!(
            self,
            Lock(LockError::Io { .. })
                | Recovery { .. }
                | Directory { .. }
                | Log { .. }
                | Parts { .. }
                | Label(_)
                | Seal(_)
                | Consensus(_)
        )
    }
}

/// Runs a node until SIGTERM or SIGINT. LDAP runs on `clients`, and everything else on
/// the caller's runtime, to which `errands` belong.
pub async fn serve(config: Config, clients: &Spawner, errands: Errands) -> Result<(), RunError> {
    bindery_heap::set_spare_bytes(config.budget.spare_heap_bytes as usize);
    let started = SystemTime::now();
    let mut signalled = std::pin::pin!(stop_signal().map_err(RunError::Signals)?);
    let _lock = lock::data_directory(&config.data)?;
    let raft = Options { errands: Some(errands), ..sealed_raft_options(&config)? };
    clean_up(&config)?;
    let certificates = Certificates::open(&config)?;
    let network = NodeNetwork::new(Protection::choose(&config, certificates.cluster.clone()), config.peers.clone());
    tokio::spawn(crate::host::process::report_overruns(config.memory_bytes));
    // Try the ports before forming a cluster, so that a conflict leaves no state behind. Keep them
    // closed until the node can answer: a fetch may take long, and clients must try another node.
    drop(ldap::listen(&config.ldap_listen).await?);

    let fetcher = Arc::new(Fetcher::new(config.name.clone(), config.peers.clone(), network.clone()));
    if let Some(id) = bindery_raft::stored_cluster_id(&raft)? {
        fetcher.require_cluster(id);
    }
    let (directory, machine) = tokio::select! {
        opened = open_directory(&config, &raft, &fetcher) => opened?,
        _ = &mut signalled => return stopped_early(&fetcher),
    };
    network.revocations.follow(directory.clone());
    let bootstrap = bootstrap::Plan::read(&config, directory.view().settings().is_bootstrapped())?;
    let checkpoints = machine.checkpoints();

    let randomness = Arc::new(SystemRandomness);
    let clock = Arc::new(SystemClock);
    let starting = Cluster::start(raft, machine.clone(), Arc::new(network.clone()), clock.clone(), randomness.clone());
    // Replaying the log may require a lengthy fetch from another node, so watch for signals.
    let cluster = tokio::select! {
        started = starting => started.map_err(|error| with_advice(error, &config))?,
        _ = &mut signalled => return stopped_early(&fetcher),
    };
    network.learn_members_from(cluster.clone());
    let listeners = ldap::listen(&config.ldap_listen).await?;
    let lender = Lender { directory: directory.clone(), bytes_max: config.budget.loan_bytes() };
    let passwords = Passwords::new(config.budget.password_hash_slots as usize, Some(lender), randomness.clone());
    let reads = Reads::new(cluster.clone(), directory.clone());
    let writes = Writes::new(cluster.clone(), &config.name, &*randomness);
    let activity = Arc::new(Activity::default());
    let capacity = connection_capacity(&config, clients.reactors(), certificates.ldap.is_some());
    let connections = capacity.budgeted + capacity.lean;

    let (stop, stopped) = watch::channel(false);
    let mut tasks: Vec<JoinHandle<()>> = Vec::new();
    let parts = AdminParts {
        config: config.clone(),
        cluster: cluster.clone(),
        directory: directory.clone(),
        reads: reads.clone(),
        writes: writes.clone(),
        passwords: passwords.clone(),
        fetcher: fetcher.clone(),
        network: network.clone(),
        certificates: certificates.clone(),
        clock: clock.clone(),
        activity: activity.clone(),
        connections_max: connections as u64,
    };
    tasks.extend(admin::serve(parts.clone(), cluster.routes(), stopped.clone()).await?);
    let server = Arc::new(Server::new(ServerParts {
        reads: reads.clone(),
        writes: writes.impatient(),
        passwords,
        activity: activity.clone(),
        connections: capacity,
        large_messages_bytes: config.budget.large_messages_bytes(),
        parked_bytes: config.budget.parked_bytes(),
        unsent_bytes: config.budget.unsent_bytes(),
        held_bytes: config.budget.held_bytes(),
        long_search_bytes: config.budget.loan_bytes(),
        pass_through: config.pass_through.clone().map(|own| ldap::PassThrough::new(own, certificates.remote.clone())),
        tls: certificates.ldap.clone(),
        insecure: config.ldap_insecure,
        clock: clock.clone(),
    }));
    if let Some(address) = config.http_listen {
        let sources = metrics::Sources {
            cluster: cluster.clone(),
            directory: directory.clone(),
            reads,
            activity,
            checkpoints,
            certificates,
            data: config.data.clone(),
            memory_bytes: config.memory_bytes,
            connections_max: connections as u64,
            started,
        };
        tasks.push(http::serve(address, sources, stopped.clone()).await?);
    }
    let mut ports = Ports::serve(clients.clone(), server, listeners);
    config.ldap_listen.iter().for_each(|address| tracing::info!("LDAP at {address}"));
    tasks.extend(spawn_background_tasks(parts, bootstrap, machine, &stopped));
    drop(stopped);

    let failure = tokio::select! {
        name = signalled => {
            tracing::info!("{name}: stopping");
            None
        }
        why = cluster.failed() => Some(RunError::Ended(why)),
        error = ports.follow(&cluster, &config.ldap_listen) => Some(error.into()),
    };
    fetcher.stop();
    leave(&cluster, ports).await;
    let _ = stop.send(true);
    for task in tasks {
        let _ = tokio::time::timeout(limits::STOP_TIMEOUT, task).await;
    }
    last_checkpoint(directory).await;
    failure.map_or(Ok(()), Err)
}

/// Opens the directory. If a corrupt page prevents that, replaces the store with another node's
/// copy first.
async fn open_directory(
    config: &Config,
    raft: &Options,
    fetcher: &Arc<Fetcher>,
) -> Result<(Directory, Arc<DirectoryMachine>), RunError> {
    tracing::info!("Bindery {}{BUILD}", env!("CARGO_PKG_VERSION"));
    // A slip in a relative path, or a stray character, starts an empty directory.
    tracing::info!("data in {:?}", std::path::absolute(&config.data).as_ref().unwrap_or(&config.data));
    let prepared = data_dir::create_parts(&config.data).and_then(|()| label::remove_stale(&config.data));
    prepared.map_err(|source| RunError::Parts { data: config.data.clone(), source })?;
    label::check(&config.data)?;
    if label::is_orphaned(&config.data)? {
        return Err(with_advice(StartError::NotMember { dir: config.data.join("raft") }, config));
    }
    let folder = config.data.join("store");
    let has_peers = config.has_peers();
    let open = || -> Result<_, DirectoryError> {
        let directory = Directory::open(Arc::new(OsFiles), &folder, directory_options(config))?;
        Ok((directory.clone(), Arc::new(DirectoryMachine::new(directory, fetcher.clone())?)))
    };
    let opened = match open() {
        Err(error) if error.is_damage() && has_peers => {
            tracing::error!(%error, "the store is damaged: replacing it with another node's copy; check the disk");
            if let Err(error) = repair::replace_store(config, directory_options(config), raft, fetcher.clone()).await {
                tracing::error!(%error, "the store could not be replaced");
            }
            open()
        }
        opened => opened,
    };
    opened.map_err(|source| RunError::Directory { folder, advice: repair::advice(&source, has_peers), source })
}

/// Adds advice to an error about the log. Without peers, the store may be the only copy.
fn with_advice(source: StartError, config: &Config) -> RunError {
    let advice = match source {
        StartError::Damaged { .. } | StartError::Gap { .. } if config.has_peers() => format!(
            "this node must be rebuilt: if the other nodes are intact, empty {} and start it again, and the cluster will \
             replace it; otherwise see \"bindery recover\"",
            config.data.display()
        ),
        StartError::NotMember { .. } if config.has_peers() => {
            "its store may be from another cluster: if the other nodes are intact, move \"store\" away too, and the node \
             copies their data; otherwise see \"bindery recover\""
                .to_owned()
        }
        StartError::Damaged { .. } | StartError::NotMember { .. } => {
            "this may be the only copy of the data, so do not delete it; \"bindery recover\" keeps what is left".to_owned()
        }
        StartError::Gap { .. } => format!(
            "put the right store back at {}, or restore a backup into an empty data directory",
            config.data.join("store").display()
        ),
        _ => return source.into(),
    };
    RunError::Log { source, advice }
}

/// Returns [`raft_options`], with the disk history from the seal. Once the node has caught up, it
/// labels its store and renews the seal.
fn sealed_raft_options(config: &Config) -> Result<Options, RunError> {
    let (found, data) = (seal::inspect(&config.data).map_err(RunError::Seal)?, config.data.clone());
    let renew = move || {
        if let Err(error) = label::write(&data) {
            tracing::warn!(%error, "the store was not labelled with its cluster");
        }
        if let Err(error) = seal::renew(&data) {
            tracing::warn!(%error, "the data directory was not sealed: the next start may wait for all other voters");
        }
    };
    let disk_history = config.raft.disk_history.unwrap_or(found);
    Ok(Options { disk_history, on_caught_up: CaughtUpHook(Arc::new(renew)), ..raft_options(config) })
}

/// Completes an interrupted recovery and removes stale temporary files. Fails after an interrupted
/// restore.
fn clean_up(config: &Config) -> Result<(), RunError> {
    data_dir::finish_recovery(&config.data)
        .map_err(|source| RunError::Recovery { data: config.data.clone(), source })?;
    let is_cut_off = data_dir::restore_was_interrupted(&config.data);
    if is_cut_off.map_err(|source| RunError::Parts { data: config.data.clone(), source })? {
        return Err(data_dir::RestoreCutOff(config.data.clone()).into());
    }
    let [recovering, replacement] = [data_dir::RECOVERING, data_dir::REPLACEMENT].map(|name| config.data.join(name));
    for folder in [config.load_folder(), config.index_folder(), recovering, replacement] {
        if let Err(error) = work_folder::remove(&folder) {
            tracing::warn!(%error, "{} could not be removed", folder.display());
        }
    }
    Ok(())
}

/// Spawns the maintenance tasks, which run until `stopped` becomes true.
fn spawn_background_tasks(
    parts: AdminParts,
    bootstrap: bootstrap::Plan,
    machine: Arc<DirectoryMachine>,
    stopped: &watch::Receiver<bool>,
) -> Vec<JoinHandle<()>> {
    let AdminParts { config, cluster, directory, writes, passwords, network, certificates, clock, activity, .. } =
        parts;
    let (cluster, directory, stopped) = (|| cluster.clone(), || directory.clone(), || stopped.clone());
    vec![
        tokio::spawn(activity::follow_settings(activity, directory(), stopped())),
        tokio::spawn(consistency::run(network, cluster(), directory(), stopped())),
        tokio::spawn(repair::run(machine, cluster(), directory(), stopped())),
        tokio::spawn(repair::scrub(directory(), stopped())),
        tokio::spawn(tls::watch(certificates, stopped())),
        tokio::spawn(ignored::run(config.bootstrap.clone(), cluster(), directory(), passwords.clone(), stopped())),
        tokio::spawn(bootstrap::run(bootstrap, cluster(), writes.clone(), directory(), passwords, stopped())),
        tokio::spawn(seed::run(config.clone(), cluster(), writes.clone(), directory(), stopped())),
        tokio::spawn(clock::run(cluster(), writes.clone(), directory(), clock, stopped())),
        tokio::spawn(upkeep::run(cluster(), writes.clone(), directory(), stopped())),
        tokio::spawn(index_build::run(config, cluster(), writes, directory(), stopped())),
    ]
}

/// Shuts down gracefully. The node hands over leadership while it still serves clients, so that
/// writes in flight reach the next leader. It then answers outstanding requests and closes the
/// connections. Raft stops last.
async fn leave(cluster: &Cluster, ports: Ports) {
    cluster.hand_over().await;
    ports.close().await;
    cluster.shutdown().await;
}

async fn last_checkpoint(directory: Directory) {
    match tokio::task::spawn_blocking(move || directory.checkpoint()).await {
        Ok(Ok(_)) => tracing::info!("stopped"),
        Ok(Err(error)) => tracing::error!(%error, "the last checkpoint failed; the next start replays the log"),
        Err(error) => tracing::error!(%error, "the last checkpoint failed; the next start replays the log"),
    }
}

fn stopped_early(fetcher: &Fetcher) -> Result<(), RunError> {
    fetcher.stop();
    tracing::info!("stopped during startup");
    Ok(())
}

/// Returns how many LDAP connections the memory and the limit on open files allow.
fn connection_capacity(config: &Config, reactors: usize, tls: bool) -> ldap::Capacity {
    let budgeted = config.budget.connections_max(tls);
    let memory_allows = budgeted + config.budget.lean_connections_max(tls);
    let all = descriptors::connections(descriptors::limit(), reactors, memory_allows).min(memory_allows);
    let budgeted = budgeted.min(limits::CONNECTIONS_BUDGETED).min(all);
    ldap::Capacity { budgeted, lean: all - budgeted, bytes_each: connection_bytes(tls) as usize }
}
