//! State shared by all clones of a [`crate::Cluster`].

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use bindery_proto::raft::peer_client::PeerClient;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::transport::Channel;

use super::admission::Admission;
use super::running::Running;
use super::tenure::Tenure;
use crate::clock::{Clock, Randomness};
use crate::codec::MAX_MESSAGE_BYTES;
use crate::data_dir::identity::IdentityStore;
use crate::machine::Machine;
use crate::options::{Options, Peer};
use crate::rpc::channels::{Channels, Purpose};
use crate::types::Member;

/// The node's lifecycle phase.
#[derive(Clone)]
pub(crate) enum Phase {
    /// The node is not a member yet, for the given reason.
    Joining(String),
    Running(Arc<Running>),
    Failed(String),
    Stopped,
}

pub(crate) struct Inner {
    pub options: Options,
    pub machine: Arc<dyn Machine>,
    pub channels: Channels,
    pub clock: Arc<dyn Clock>,
    pub randomness: Arc<dyn Randomness>,
    pub identity: Mutex<IdentityStore>,
    /// A random id that distinguishes this process from one running on a copy of its data
    /// directory.
    pub process: u64,
    pub phase: watch::Sender<Phase>,
    /// That of [`Running`], which reads can reach here without a lock.
    pub tenure: OnceLock<Arc<Tenure>>,
    /// See [`crate::Cluster::set_diverged`].
    pub diverged: Arc<AtomicBool>,
    /// In the last round of discovery, a peer was a member of a cluster.
    pub has_found_cluster: AtomicBool,
    pub proposals: Admission,
    pub tasks: Mutex<Vec<AbortHandle>>,
}

impl Inner {
    pub fn running(&self) -> Option<Arc<Running>> {
        match &*self.phase.borrow() {
            Phase::Running(running) => Some(running.clone()),
            _ => None,
        }
    }

    /// Enters a final phase, and returns the previous one.
    pub fn end(&self, phase: Phase) -> Phase {
        if let Some(tenure) = self.tenure.get() {
            tenure.end();
        }
        self.phase.send_replace(phase)
    }

    /// Waits until this node is a running member. The error explains why it is not.
    pub async fn wait_running(&self, until: Instant) -> Result<Arc<Running>, String> {
        if let Some(running) = self.running() {
            return Ok(running);
        }
        let mut phases = self.phase.subscribe();
        let settled = phases.wait_for(|phase| !matches!(phase, Phase::Joining(_)));
        let phase = match tokio::time::timeout_at(until, settled).await {
            Ok(Ok(phase)) => phase.clone(),
            Ok(Err(_)) => Phase::Stopped,
            Err(_) => self.phase.borrow().clone(),
        };
        match phase {
            Phase::Running(running) => Ok(running),
            Phase::Joining(why) => Err(format!("this node is not yet part of a cluster: {why}")),
            Phase::Failed(why) => Err(format!("this node has failed: {why}")),
            Phase::Stopped => Err("this node is stopping".into()),
        }
    }

    /// Returns the other configured nodes.
    pub fn others(&self) -> impl Iterator<Item = &Peer> {
        self.options.peers.iter().filter(|p| p.name != self.options.name)
    }

    /// Returns the configured address of `member`, if the membership has another one. Only a
    /// leader can record a move, and it may need that member's help first.
    pub fn other_address(&self, member: &Member) -> Option<&str> {
        let peer = self.others().find(|peer| peer.name == member.name)?;
        (peer.address != member.address).then_some(&peer.address)
    }

    /// Returns every address at which `member` may answer.
    pub fn addresses_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a str> {
        self.other_address(member).into_iter().chain([&*member.address])
    }

    /// Returns all configured names, including this node's, in sorted order.
    pub fn configured_names(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.options.peers.iter().map(|p| p.name.clone()).chain([self.options.name.clone()]).collect();
        names.sort();
        names.dedup();
        names
    }

    /// Returns the names of the nodes that bootstrap the cluster.
    pub fn founder_names(&self) -> Vec<String> {
        let mut names = self.configured_names();
        names.truncate(self.options.expect);
        names
    }

    /// Spawns a background task that is aborted on shutdown.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let handle = tokio::spawn(task);
        let mut tasks = self.tasks.lock();
        tasks.retain(|t| !t.is_finished());
        tasks.push(handle.abort_handle());
    }

    /// Returns a client for the `Peer` service at `address`, over a cached channel.
    pub fn peer(&self, address: &str) -> Result<PeerClient<Channel>, String> {
        self.peer_for(address, Purpose::Peer)
    }

    pub fn peer_for(&self, address: &str, purpose: Purpose) -> Result<PeerClient<Channel>, String> {
        let channel = self.channels.get(address, purpose).map_err(|e| e.to_string())?;
        Ok(PeerClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Returns whether this node must not vote or campaign yet because a leader's lease may depend
    /// on a message that it acknowledged just before restarting.
    pub fn has_just_started(&self, running: &Running) -> bool {
        let age_us = self.clock.monotonic_us().saturating_sub(running.started_us);
        self.options.leader_lease && age_us < self.options.election_ms.1 * 1000
    }
}
