//! One simulated node: the product's directory and consensus on simulated files, network and time.

// The product's own glue between the directory and consensus.
#[allow(dead_code)] // Only the product reads its metrics.
#[path = "../../../node/src/replica/machine.rs"]
mod machine;
mod repair;
#[allow(dead_code)] // clients here mark their commands
#[path = "../../../node/src/replica/write.rs"]
pub mod write;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bindery_directory::{Directory, DirectoryOptions, Restore};
use bindery_raft::{
    Applied, BlockingCalls, Body, CaughtUpHook, Clock, Cluster, Committed, ConnectError, DiskHistory, FatalHandler,
    LogKind, Machine, MachineError, Network, NewCluster, Options, Peer, Randomness, Sender, SnapshotSink,
    SnapshotSource, endpoint, server,
};
use bindery_store::StoreOptions;
use bytes::Bytes;
use futures_util::stream::unfold;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tonic::Request;
use tonic::service::InterceptorLayer;
use tonic::transport::{Channel, Uri};

use super::Flaw;
use super::client::{Client, Loads};
use super::history::{Event, History};
use super::network::{Dialler, Net};
use crate::faulty_file::{FaultyFiles, LogDisk, Rng};
use machine::DirectoryMachine;
pub use machine::REMOVED_NODE;
use write::Writes;

/// The folder of the Raft log and the node's identity on the simulated disk.
pub const CONSENSUS_FOLDER: &str = "/raft";
/// The folder of the store on the simulated disk.
pub const STORE_FOLDER: &str = "/directory";
/// The gRPC port of a node that has never moved.
pub const FIRST_PORT: u16 = 7000;
/// The number of writing clients per node.
const WRITERS: u64 = 2;
/// A flawed disk starts to skip syncs after one to two times this many calls, so that the node has
/// data to lose.
const HONEST_CALLS: u64 = 500;
/// The wall-clock time at the start of the simulation.
const EPOCH_US: u64 = 1_750_000_000_000_000;

/// The state of a node that outlives its crashes.
pub struct SimNode {
    /// The node's index in `names`.
    pub number: usize,
    pub names: Vec<String>,
    /// The first so many nodes form the cluster. An operator adds the others.
    pub founders: usize,
    /// Whether the node's next start finds all nodes in its configuration, or only the founders.
    pub lists_all: AtomicBool,
    /// The present port of each node, shared by all.
    pub ports: Arc<Mutex<Vec<u16>>>,
    /// Seeds all random choices on this node.
    pub seed: u64,
    pub net: Net,
    /// After a crash, the driver replaces the disk with its surviving contents.
    pub disk: Mutex<FaultyFiles>,
    /// The disk history that the node will detect at its next start.
    pub disk_history: Mutex<DiskHistory>,
    /// Whether the node ignores `disk_history` and never trusts its disk.
    pub distrusts_disk: bool,
    /// The highest index ever applied on this disk. A rollback does not lower it.
    pub applied_index: AtomicU64,
    /// No read on this node may see a version older than this index.
    pub owed_index: AtomicU64,
    /// Whether the disk holds a restored backup, and therefore belongs to another cluster.
    pub restored: AtomicBool,
    /// Whether a bit has ever flipped in its store. An old copy of the disk may bring that back.
    pub rotten: AtomicBool,
    /// Whether the running node is known to have no damaged page.
    pub intact: AtomicBool,
    /// How often it has fetched a new store.
    pub repairs: AtomicU64,
    /// How often it has fetched a store because it lacked a bulk load.
    pub fetches: AtomicU64,
    /// Shared by all nodes, and set if a bulk load fills the directory.
    pub loads: Option<Arc<Loads>>,
    /// The node's name server answers no lookup before this time.
    pub lookups_hang_until_us: AtomicU64,
    /// The number of starts so far.
    pub boots: AtomicU64,
    /// The offset of the wall clock.
    pub ahead_us: AtomicI64,
    /// Set after a fatal error. The driver then kills the node, where a real process would exit.
    pub doomed: Arc<AtomicBool>,
    /// Whether the cluster was asked to remove this node.
    pub removed: AtomicBool,
    /// Whether the node has noticed its removal, and still has its old disk.
    pub has_left: AtomicBool,
    /// Whether the node asks to join without a vote.
    pub replica: AtomicBool,
    /// Whether the node's clients may write.
    pub writing: AtomicBool,
    /// The number of writes in flight.
    pub unanswered: AtomicU64,
    /// Whether a leader serves reads without a quorum round while its lease is valid.
    pub leases: bool,
    /// Whether the nodes prove their names to each other, as they do with TLS.
    pub authenticates: bool,
    /// The maximum pause between a client's operations.
    pub pace_ms: u64,
    /// The maximum simulated duration of a blocking call.
    pub slowest_call_us: u64,
    /// The deliberate bug, if any.
    pub flaw: Flaw,
    /// Set while the node runs.
    pub directory: Mutex<Option<Directory>>,
    /// Set while the node runs.
    pub cluster: Mutex<Option<Cluster>>,
    pub history: Arc<History>,
}

impl SimNode {
    pub fn name(&self) -> &str {
        &self.names[self.number]
    }

    pub fn address_of(&self, number: usize) -> String {
        format!("{}:{}", self.names[number], self.ports.lock()[number])
    }
}

/// Counts a write as in flight until it completes or its node crashes.
pub struct Unanswered<'a>(&'a SimNode);

impl Unanswered<'_> {
    pub fn new(node: &SimNode) -> Unanswered<'_> {
        node.unanswered.fetch_add(1, Ordering::Relaxed);
        Unanswered(node)
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.0.unanswered.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Wraps the real state machine and reports its calls to the history.
struct Watched {
    node: Arc<SimNode>,
    machine: Arc<DirectoryMachine>,
    /// Each snapshot that is being received holds a clone. Apply may install it to repair damage.
    transfers: Arc<()>,
}

struct WatchedSink {
    _transfer: Arc<()>,
    node: Arc<SimNode>,
    directory: Directory,
    sink: Box<dyn SnapshotSink>,
}

impl Machine for Watched {
    fn applied(&self) -> Applied {
        self.machine.applied()
    }

    fn apply(&self, entries: Vec<Committed>) -> Result<Vec<Bytes>, MachineError> {
        repair::foresee_load(&self.node, &entries)?;
        let replies = self.machine.apply(entries.clone())?;
        if self.node.restored.load(Ordering::Relaxed) {
            // A restored node has no clients and no peers, so it must apply only blank entries.
            if entries.iter().any(|entry| entry.body != Body::Blank) {
                self.node.history.problem(format!("the restored {} has merged with its old cluster", self.node.name()));
            }
            return Ok(replies);
        }
        let copies = self.node.repairs.load(Ordering::Relaxed) + self.node.fetches.load(Ordering::Relaxed);
        let may_have_copy = copies > 0 || Arc::strong_count(&self.transfers) > 1;
        for (entry, reply) in entries.iter().zip(&replies) {
            if reply.is_empty() && may_have_copy && self.node.history.has(entry) {
                // The copy already contained the entry.
                self.node.history.see(&Event::Installed { node: self.node.number, index: entry.position.index });
            } else {
                self.node.history.applied(self.node.number, entry, reply);
            }
            self.node.applied_index.fetch_max(entry.position.index, Ordering::Relaxed);
        }
        Ok(replies)
    }

    fn durable(&self) -> Applied {
        self.machine.durable()
    }

    fn checkpoint(&self) -> Result<(), MachineError> {
        self.machine.checkpoint()?;
        let durable = self.machine.durable().position.map(|p| p.index);
        self.node.history.note(self.node.number, format_args!("checkpoint, older {durable:?}"));
        Ok(())
    }

    fn needs_checkpoint(&self) -> bool {
        self.machine.needs_checkpoint()
    }

    fn has_failed(&self) -> bool {
        self.machine.has_failed()
    }

    fn is_incomplete(&self) -> bool {
        self.machine.is_incomplete()
    }

    fn has_removed(&self, name: &str) -> bool {
        self.machine.has_removed(name)
    }

    fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError> {
        self.node.history.note(self.node.number, format_args!("sends a snapshot"));
        self.machine.snapshot()
    }

    fn begin_install(&self) -> Result<Box<dyn SnapshotSink>, MachineError> {
        self.node.history.note(self.node.number, format_args!("receives a snapshot"));
        let directory = self.node.directory.lock().clone().ok_or_else(|| MachineError::new("the node has ended"))?;
        Ok(Box::new(WatchedSink {
            _transfer: self.transfers.clone(),
            node: self.node.clone(),
            directory,
            sink: self.machine.begin_install()?,
        }))
    }
}

impl SnapshotSink for WatchedSink {
    fn chunk(&mut self, bytes: &[u8]) -> Result<(), MachineError> {
        self.sink.chunk(bytes)
    }

    fn finish(self: Box<Self>) -> Result<(), MachineError> {
        self.sink.finish()?;
        let index = self.directory.view().applied_index();
        self.node.history.see(&Event::Installed { node: self.node.number, index });
        Ok(())
    }
}

/// Connects to peers over the simulated network.
struct SimNetwork(Arc<SimNode>);

impl Network for SimNetwork {
    fn connect(&self, address: &str) -> Result<Channel, ConnectError> {
        let node = self.0.clone();
        let connector = tower::service_fn(move |uri: Uri| {
            let node = node.clone();
            async move {
                let until_us = node.lookups_hang_until_us.load(Ordering::Relaxed);
                if let wait_us @ 1.. = until_us.saturating_sub(node.net.now_us()) {
                    tokio::time::sleep(Duration::from_micros(wait_us)).await;
                }
                let to = node.names.iter().position(|name| Some(name.as_str()) == uri.host());
                let to = to.ok_or(std::io::ErrorKind::NotFound)?;
                if uri.port_u16() != Some(node.ports.lock()[to]) {
                    return Err(std::io::ErrorKind::ConnectionRefused.into());
                }
                node.net.connect(node.number, to).await.map(TokioIo::new)
            }
        });
        Ok(endpoint("http", address)?.connect_with_connector_lazy(connector))
    }
}

/// Simulated time, including this node's wall-clock offset.
struct SimClock(Arc<SimNode>);

impl Clock for SimClock {
    fn now_us(&self) -> u64 {
        (EPOCH_US + self.0.net.now_us()).saturating_add_signed(self.0.ahead_us.load(Ordering::Relaxed))
    }

    fn monotonic_us(&self) -> u64 {
        self.0.net.now_us()
    }
}

/// Randomness from a seed.
struct SimRandomness(Mutex<Rng>);

impl Randomness for SimRandomness {
    fn fill(&self, buffer: &mut [u8]) {
        let mut rng = self.0.lock();
        for chunk in buffer.chunks_mut(8) {
            chunk.copy_from_slice(&rng.next().to_le_bytes()[..chunk.len()]);
        }
    }
}

fn options(node: &Arc<SimNode>, disk: &FaultyFiles, seed: u64) -> Options {
    let (doomed, slowest_call_us, calls) = (node.clone(), node.slowest_call_us, Mutex::new(Rng::new(seed)));
    let sealed = node.clone();
    let listed = if node.lists_all.load(Ordering::Relaxed) { node.names.len() } else { node.founders };
    Options {
        name: node.name().to_owned(),
        disk_history: match node.flaw {
            Flaw::None if node.distrusts_disk => DiskHistory::Unknown,
            Flaw::None => *node.disk_history.lock(),
            _ => DiskHistory::Untouched,
        },
        on_caught_up: CaughtUpHook(Arc::new(move || {
            sealed.history.note(sealed.number, format_args!("has caught up"));
            *sealed.disk_history.lock() = DiskHistory::Untouched;
        })),
        data_dir: CONSENSUS_FOLDER.into(),
        advertise: node.address_of(node.number),
        replica: node.replica.load(Ordering::Relaxed),
        peers: (0..listed).map(|n| Peer { name: node.names[n].clone(), address: node.address_of(n) }).collect(),
        expect: node.founders,
        log: LogKind::Segmented,
        blocking: BlockingCalls::Here(Arc::new(move || Duration::from_micros(calls.lock().below(slowest_call_us)))),
        // Small segments force rotation and purging, so a node that was down needs a snapshot.
        segment_bytes: 16 << 10,
        // With a flaw, keep the whole log. Otherwise the node itself would notice that it has lost
        // purged entries or its purge point.
        retain_log_bytes: if node.flaw == Flaw::None { 16 << 10 } else { 16 << 20 },
        tail_cache_bytes: 8 << 10,
        checkpoint_interval: Duration::from_millis(700),
        leader_lease: node.leases,
        files: Arc::new(LogDisk(disk.clone())),
        fatal: FatalHandler(Arc::new(move |why| {
            doomed.history.note(doomed.number, format_args!("hit a fatal error: {why}"));
            if !doomed.disk.lock().has_failed() {
                doomed.history.problem(format!("{} hit a fatal error: {why}", doomed.name()));
            }
            doomed.doomed.store(true, Ordering::Relaxed);
        })),
        ..Options::default()
    }
}

fn store_options() -> StoreOptions {
    StoreOptions { arena_bytes: 4 << 20, ..StoreOptions::default() }
}

/// Returns a new disk for `node`, as `bindery restore` would create it from a backup of `source`.
pub fn restored_disk(node: &SimNode, source: &Directory, seed: u64) -> Result<FaultyFiles, Box<dyn std::error::Error>> {
    let disk = FaultyFiles::default();
    let mut backup = source.snapshot()?;
    let mut restore = Restore::begin(Arc::new(disk.clone()), Path::new(STORE_FOLDER), store_options())?;
    while let Some(chunk) = backup.next_chunk(1 << 20)? {
        restore.chunk(&chunk)?;
    }
    let (address, randomness) = (node.address_of(node.number), SimRandomness(Mutex::new(Rng::new(seed))));
    let mut cluster = None;
    restore.finish(|index| {
        machine::applied_from_raft(cluster.insert(NewCluster::new(node.name(), &address, index, &randomness)).applied())
    })?;
    cluster.ok_or("an empty backup")?.write(Arc::new(LogDisk(disk.clone())), Path::new(CONSENSUS_FOLDER))?;
    Ok(disk)
}

fn open_directory(disk: &FaultyFiles, folder: &str) -> Result<Directory, bindery_directory::DirectoryError> {
    let options = DirectoryOptions { store: store_options(), ..DirectoryOptions::default() };
    Directory::open(Arc::new(disk.clone()), Path::new(folder), options)
}

/// Runs a node until it fails or the driver kills it.
pub async fn run(node: Arc<SimNode>) {
    let boot = node.boots.fetch_add(1, Ordering::Relaxed) + 1;
    let disk = node.disk.lock().clone();
    node.history.note(node.number, format_args!("starts"));
    node.history.see(&Event::Boot { node: node.number });
    if let Err(why) = live(&node, &disk, boot).await {
        node.history.note(node.number, format_args!("ends: {why}"));
        // Only an injected disk failure or a removal may stop a node. Anything else is a bug.
        let removed = node.removed.load(Ordering::Relaxed) && why.to_string().contains("removed from its cluster");
        node.has_left.fetch_or(removed, Ordering::Relaxed);
        if !disk.has_failed() && !removed {
            node.history.problem(format!("{} cannot run: {why}", node.name()));
        }
    }
    node.doomed.store(true, Ordering::Relaxed);
}

async fn live(
    node: &Arc<SimNode>,
    disk: &FaultyFiles,
    boot: u64,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let (directory, machine) = repair::open(node, disk)?;
    let (machine, rotten) = (Arc::new(machine), node.rotten.load(Ordering::Relaxed));
    node.intact.store(!rotten, Ordering::Relaxed);
    *node.directory.lock() = Some(directory.clone());
    let mut rng = Rng::new(node.seed.wrapping_mul(0x9e37_79b9).wrapping_add(boot));
    if let Some(files) = node.flaw.unsynced_files() {
        let honest_calls = if node.flaw == Flaw::UnsyncedLoad { 0 } else { HONEST_CALLS + rng.below(HONEST_CALLS) };
        disk.skip_syncs_after(honest_calls, files);
    }
    let randomness = Arc::new(SimRandomness(Mutex::new(Rng::new(rng.next()))));
    let cluster = Cluster::start(
        options(node, disk, rng.next()),
        Arc::new(Watched { node: node.clone(), machine: machine.clone(), transfers: Arc::default() }),
        Arc::new(SimNetwork(node.clone())),
        Arc::new(SimClock(node.clone())),
        randomness.clone(),
    )
    .await?;
    *node.cluster.lock() = Some(cluster.clone());
    if rotten {
        tokio::spawn(repair::run(node.clone(), directory.clone(), machine));
    }
    let writes = Writes::new(cluster.clone(), node.name(), &*randomness).impatient();
    if !node.restored.load(Ordering::Relaxed) {
        Client { node: node.clone(), cluster: cluster.clone(), writes, directory, seed: rng.next() }.start(WRITERS);
    }
    node.net.listen(node.number);
    let incoming = unfold(node.clone(), |node| async move {
        let stream = node.net.accept(node.number).await;
        Some((Ok::<_, std::io::Error>(stream), node))
    });
    let (names, authenticates) = (node.names.clone(), node.authenticates);
    let name_sender = move |mut request: Request<()>| {
        if authenticates {
            let Dialler(from) = *request.extensions().get().expect("every connection names its dialler");
            request.extensions_mut().insert(Sender(names[from].as_str().into()));
        }
        Ok(request)
    };
    let failed = async { Err(cluster.failed().await.into()) };
    tokio::select! {
        biased;
        served = server().layer(InterceptorLayer::new(name_sender)).add_routes(cluster.routes()).serve_with_incoming(incoming) => Ok(served?),
        failed = failed => failed,
    }
}
