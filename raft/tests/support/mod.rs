//! A harness for in-process nodes that communicate over loopback TCP.
#![allow(dead_code)] // the unit tests use the rest

pub mod machine;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::time::Duration;

use bindery_raft::{
    BarrierError, Clock, Cluster, FatalHandler, LogKind, Network, Options, Peer, ProposeError, StartError, SystemClock,
    SystemRandomness, TcpNetwork, server,
};
use bytes::Bytes;
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::Instant;
use tonic::transport::server::TcpIncoming;

use self::machine::MemoryMachine;

/// Waits until the node has applied all acknowledged writes.
pub async fn barrier(cluster: &Cluster, deadline: Instant) -> Result<(), BarrierError> {
    cluster.read(deadline, || (cluster.applied_index().unwrap_or_default(), ())).await
}

/// Returns a deadline that is generous enough for a busy host.
pub fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

/// A node, running or not.
pub struct Node {
    pub name: String,
    pub address: SocketAddr,
    pub dir: PathBuf,
    pub machine: MemoryMachine,
    pub options: Options,
    pub clock: Arc<ShiftedClock>,
    pub network: Arc<dyn Network>,
    pub running: Option<Live>,
}

/// The system clock, shifted by a number of microseconds.
#[derive(Default)]
pub struct ShiftedClock(pub AtomicI64);

impl Clock for ShiftedClock {
    fn now_us(&self) -> u64 {
        SystemClock.now_us().saturating_add_signed(self.0.load(Ordering::Relaxed))
    }

    fn monotonic_us(&self) -> u64 {
        SystemClock.monotonic_us()
    }
}

pub struct Live {
    pub cluster: Cluster,
    /// Each node has its own runtime, so that stopping it closes its connections as a process exit
    /// would.
    runtime: Option<tokio::runtime::Runtime>,
}

impl Drop for Live {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Nodes that are configured as each other's peers.
pub struct Nodes {
    pub nodes: Vec<Node>,
    _root: tempfile::TempDir,
}

/// Returns a free port below the ephemeral range, so that no outgoing connection takes it while
/// the node is stopped. [`listen`] rebinds it with SO_REUSEADDR.
pub fn free_address() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id().wrapping_mul(97);
    (0..8_000)
        .map(|_| start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % 8_000 + 24_000)
        .map(|port| SocketAddr::from(([127, 0, 0, 1], port as u16)))
        .find(|address| std::net::TcpListener::bind(address).is_ok())
        .expect("loopback has free ports")
}

impl Nodes {
    pub fn new(count: usize, change: impl Fn(&mut Options)) -> Nodes {
        // Set RUST_LOG to see the nodes' logs.
        let _ = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_test_writer()
            .try_init();
        let root = tempfile::tempdir().unwrap();
        let names: Vec<String> = (1..=count).map(|n| format!("n{n}")).collect();
        let addresses: Vec<SocketAddr> = names.iter().map(|_| free_address()).collect();
        let peers: Vec<Peer> = names
            .iter()
            .zip(&addresses)
            .map(|(name, address)| Peer { name: name.clone(), address: address.to_string() })
            .collect();
        let nodes = names
            .iter()
            .zip(addresses)
            .map(|(name, address)| {
                let dir = root.path().join(name);
                let mut options = Options {
                    name: name.clone(),
                    data_dir: dir.clone(),
                    advertise: address.to_string(),
                    peers: peers.clone(),
                    expect: count,
                    log: LogKind::Segmented,
                    // On a busy host, a stalled sync must not look like a dead leader.
                    election_ms: (500, 1000),
                    segment_bytes: 1 << 20,
                    fatal: FatalHandler(Arc::new(|why| panic!("{why}"))),
                    ..Options::default()
                };
                change(&mut options);
                let (machine, clock, network) = (MemoryMachine::default(), Arc::default(), Arc::new(TcpNetwork));
                Node { name: name.clone(), address, dir, machine, options, clock, network, running: None }
            })
            .collect();
        Nodes { nodes, _root: root }
    }

    pub async fn start_all(&mut self) {
        for node in &mut self.nodes {
            node.start().await;
        }
    }

    pub fn cluster(&self, n: usize) -> &Cluster {
        self.nodes[n].cluster()
    }

    /// Starts `count` nodes and waits until they have formed a cluster and agree on its leader.
    pub async fn formed(count: usize, change: impl Fn(&mut Options)) -> Nodes {
        let mut nodes = Nodes::new(count, change);
        nodes.start_all().await;
        nodes.all_members().await;
        nodes.agree_on_leader().await;
        nodes
    }

    /// Waits until all running nodes follow one leader. Before that, a second candidate of the
    /// same election can still depose the winner.
    pub async fn agree_on_leader(&self) {
        self.until("all follow one leader", |nodes| {
            let views: Vec<_> = nodes.statuses().iter().map(|status| (status.leader, status.term)).collect();
            views.iter().all(|view| view.0.is_some() && *view == views[0])
        })
        .await;
    }

    pub async fn all_members(&self) {
        for node in self.nodes.iter().filter(|n| n.running.is_some()) {
            node.cluster().wait_member(soon()).await.unwrap_or_else(|e| {
                panic!("{}: {e}: {:?}", node.name, node.cluster().status().trouble);
            });
        }
    }

    /// Waits for a confirmed leader and returns its index in `nodes`.
    pub async fn leader(&self) -> usize {
        let until = soon();
        loop {
            for (n, node) in self.nodes.iter().enumerate() {
                if let Some(live) = &node.running
                    && live.cluster.status().role == bindery_raft::Role::Leader
                    && barrier(&live.cluster, Instant::now() + Duration::from_millis(500)).await.is_ok()
                {
                    return n;
                }
            }
            assert!(Instant::now() < until, "no leader: {:?}", self.statuses());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn statuses(&self) -> Vec<bindery_raft::ClusterStatus> {
        self.nodes.iter().filter_map(|n| n.running.as_ref()).map(|l| l.cluster.status()).collect()
    }

    /// Writes through node `n`. Retries while the write is not applied, because a cluster on a
    /// busy host may briefly lose its leader.
    pub async fn write(&self, n: usize, text: &str) -> u64 {
        let until = soon();
        let proposed = loop {
            match self.cluster(n).propose(Bytes::from(text.to_owned()), until).await {
                Ok(proposed) => break proposed,
                Err(ProposeError::NotApplied { .. }) if Instant::now() < until => {}
                Err(error) => panic!("{text} through node {n}: {error}"),
            }
        };
        assert_eq!(proposed.reply, proposed.position.index.to_string());
        proposed.position.index
    }

    /// Waits until `condition` holds.
    pub async fn until(&self, what: &str, condition: impl Fn(&Nodes) -> bool) {
        let until = soon();
        while !condition(self) {
            assert!(Instant::now() < until, "never: {what}: {:#?}", self.statuses());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Node {
    pub fn cluster(&self) -> &Cluster {
        &self.running.as_ref().expect("running").cluster
    }

    /// Waits until sled has unlocked its files. The threads of a stopped node do that a moment
    /// later, whereas a real node's locks end with its process.
    async fn wait_until_unlocked(&self) {
        let end = Instant::now() + Duration::from_secs(10);
        for folder in std::fs::read_dir(self.dir.join("log")).into_iter().flatten().flatten() {
            let Ok(database) = std::fs::File::open(folder.path().join("db")) else { continue };
            while database.try_lock().is_err() && Instant::now() < end {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            // A child process that another test is starting may share this descriptor.
            database.unlock().unwrap();
        }
    }

    pub async fn try_start(&mut self) -> Result<(), StartError> {
        self.wait_until_unlocked().await;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (options, machine, address) = (self.options.clone(), self.machine.clone(), self.address);
        let (clock, network) = (self.clock.clone(), self.network.clone());
        let started = runtime.spawn(async move {
            let cluster =
                Cluster::start(options, Arc::new(machine), network, clock, Arc::new(SystemRandomness)).await?;
            let incoming = TcpIncoming::from(listen(address).await).with_nodelay(Some(true));
            tokio::spawn(server().add_routes(cluster.routes()).serve_with_incoming(incoming));
            Ok(cluster)
        });
        match started.await.unwrap() {
            Ok(cluster) => {
                self.running = Some(Live { cluster, runtime: Some(runtime) });
                Ok(())
            }
            Err(error) => {
                runtime.shutdown_background();
                Err(error)
            }
        }
    }

    pub async fn start(&mut self) {
        self.try_start().await.unwrap();
    }

    /// Stops the node gracefully. Its machine reverts to the newer checkpoint.
    pub async fn stop(&mut self) {
        let live = self.running.take().expect("running");
        let cluster = live.cluster.clone();
        live.runtime.as_ref().unwrap().spawn(async move { cluster.shutdown().await }).await.unwrap();
        drop(live);
        self.machine = self.machine.crash();
    }

    /// Stops the node abruptly by dropping its tasks. Only works with the segmented log, because
    /// sled keeps its file locked until every handle is dropped.
    pub async fn kill(&mut self) {
        let mut live = self.running.take().expect("running");
        self.machine = self.machine.crash();
        let runtime = live.runtime.take().unwrap();
        tokio::task::spawn_blocking(move || runtime.shutdown_timeout(Duration::from_secs(5))).await.unwrap();
    }

    /// Returns a node with a copy of this node's data, at a different address.
    pub fn copy(&self) -> Node {
        assert!(self.running.is_none());
        let dir = self.dir.with_extension("copy");
        let copied = std::process::Command::new("cp").arg("-a").args([&self.dir, &dir]).status().unwrap();
        assert!(copied.success());
        let options = Options { data_dir: dir.clone(), ..self.options.clone() };
        let (name, machine, clock) = (self.name.clone(), self.machine.crash(), self.clock.clone());
        let network = self.network.clone();
        let mut copy = Node { name, address: self.address, dir, machine, options, clock, network, running: None };
        copy.move_away();
        copy
    }

    /// Gives the node a new address, which only its own configuration lists.
    pub fn move_away(&mut self) {
        assert!(self.running.is_none());
        self.address = free_address();
        self.options.advertise = self.address.to_string();
        let own = self.options.peers.iter_mut().find(|peer| peer.name == self.name);
        own.expect("a configured node").address = self.address.to_string();
    }

    /// Simulates the loss of the node's disk.
    pub fn wipe(&mut self) {
        assert!(self.running.is_none());
        std::fs::remove_dir_all(&self.dir).unwrap();
        self.machine = MemoryMachine::default();
    }
}

async fn listen(address: SocketAddr) -> TcpListener {
    let until = soon();
    loop {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        match socket.bind(address).and_then(|()| socket.listen(64)) {
            Ok(listener) => return listener,
            Err(error) => assert!(Instant::now() < until, "{address}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
