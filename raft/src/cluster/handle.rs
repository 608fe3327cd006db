//! [`Cluster`], the public API of a running node.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bindery_proto::raft::meeting_server::MeetingServer;
use bindery_proto::raft::peer_server::PeerServer as PeerServiceServer;
use bindery_proto::raft::raft_server::RaftServer as RaftServiceServer;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Duration, Instant};

use super::start;
use crate::clock::{Clock, Randomness};
use crate::codec::MAX_MESSAGE_BYTES;
use crate::error::{BarrierError, ChangeError, ProposeError, StartError};
use crate::machine::Machine;
use crate::network::Network;
use crate::options::Options;
use crate::service::meeting::Meeting;
use crate::service::peer::PeerServer;
use crate::service::raft::RaftServer;
use crate::state::clocks::ClockStatus;
use crate::state::inner::{Inner, Phase};
use crate::state::outage::{NO_QUORUM, Outage, ROLL_CALL_AFTER, WithoutQuorum, ends_write};
use crate::state::requests::Proposed;
use crate::state::running::Running;
use crate::status::{ClusterStatus, Role};

/// How long a shutdown or a repair waits for the leadership transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// How often to check whether the consensus core has stopped.
const CORE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the consensus core stops, and returns the reason. Polling is cheaper than watching
/// the metrics, which change several times per write.
async fn core_end(running: &Running) -> String {
    let mut metrics = running.raft.metrics();
    loop {
        if let Err(fatal) = &metrics.borrow_watched().running_state {
            return fatal.to_string();
        }
        if let Some(Err(_)) = metrics.changed().now_or_never() {
            return "the consensus core ended".into();
        }
        tokio::time::sleep(CORE_POLL_INTERVAL).await;
    }
}

/// A node's handle to the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

impl Cluster {
    /// Starts the node and returns once its local data is open. Bootstrapping or joining continues
    /// in the background, and requires the caller to serve [`Cluster::routes`] at
    /// `options.advertise`.
    pub fn start(
        options: Options,
        machine: Arc<dyn Machine>,
        network: Arc<dyn Network>,
        clock: Arc<dyn Clock>,
        randomness: Arc<dyn Randomness>,
    ) -> BoxFuture<'static, Result<Cluster, StartError>> {
        // An `async fn` is compiled in each crate that awaits it, and this one reaches all of
        // openraft. Boxed, it is compiled once, with this crate's optimisation level.
        async { Ok(Cluster { inner: start::start(options, machine, network, clock, randomness).await? }) }.boxed()
    }

    /// Returns the gRPC services that the caller must serve at `options.advertise`.
    pub fn routes(&self) -> tonic::service::Routes {
        let raft = RaftServiceServer::new(RaftServer { inner: self.inner.clone() })
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let peer = PeerServiceServer::new(PeerServer { inner: self.inner.clone() })
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let meeting = MeetingServer::new(Meeting { inner: self.inner.clone() });
        tonic::service::Routes::new(raft).add_service(peer).add_service(meeting)
    }

    /// Replicates a command and returns after this node has applied it. A follower forwards the
    /// command to the leader.
    pub async fn propose(&self, payload: Bytes, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.inner.propose(payload, false, WithoutQuorum::Wait, deadline).await
    }

    /// Works like [`Cluster::propose`], but also retries until `deadline` when the outcome of an
    /// attempt is unknown, for example because the leader died. The machine must apply the command
    /// only once, and give the same reply for every duplicate.
    pub async fn propose_repeatable(&self, payload: Bytes, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.inner.propose(payload, true, WithoutQuorum::Wait, deadline).await
    }

    /// Works like [`Cluster::propose_repeatable`], but gives up early if there is no quorum. See
    /// [`Cluster::quorum_lost`].
    pub async fn propose_impatiently(&self, payload: Bytes, deadline: Instant) -> Result<Proposed, ProposeError> {
        self.inner.propose(payload, true, WithoutQuorum::Fail, deadline).await
    }

    /// Announces that one writer makes this many `proposals` at once, and waits for them until it
    /// drops the result. Group commit would otherwise take them for a crowd, and wait for more.
    #[must_use]
    pub fn burst(&self, proposals: usize) -> impl Sized + '_ {
        self.inner.proposals.burst(proposals)
    }

    /// Resolves with a diagnostic message once most voters have been unreachable for a little more
    /// than two election timeouts since the call. An election or a slow disk does not trigger it.
    pub async fn quorum_lost(&self) -> String {
        let mut outage = Outage::default();
        self.await_outage(|running| outage.is_confirmed(running)).await
    }

    /// Works like [`Cluster::quorum_lost`] for a write that has not been proposed yet. It resolves
    /// sooner if the outage has just ended another write.
    pub async fn writes_cut_off(&self) -> String {
        let mut outage = Outage::default();
        self.await_outage(|running| ends_write(running, outage.is_confirmed(running), true)).await
    }

    async fn await_outage(&self, mut is_found: impl FnMut(&Running) -> bool) -> String {
        loop {
            tokio::time::sleep(ROLL_CALL_AFTER).await;
            if self.inner.running().is_some_and(|running| is_found(&running)) {
                return NO_QUORUM.to_owned();
            }
        }
    }

    /// Performs a linearizable read. The returned version contains everything that any node
    /// acknowledged, or returned from this method, before the call.
    ///
    /// `take` must return the applied index and the current version. It may be called several
    /// times.
    pub async fn read<V>(&self, deadline: Instant, take: impl Fn() -> (u64, V)) -> Result<V, BarrierError> {
        match self.try_read(&take) {
            Some(version) => Ok(version),
            None => self.inner.read(deadline, take).await,
        }
    }

    /// Works like [`Cluster::read`] if that needs no waiting, and otherwise returns `None`.
    ///
    /// This usually succeeds on a sole voter and on a leader with a lease, once a call of
    /// [`Cluster::read`] has confirmed them. It involves no other thread and no timer.
    pub fn try_read<V>(&self, take: impl FnOnce() -> (u64, V)) -> Option<V> {
        self.inner.tenure.get()?.read(&*self.inner.clock, take)
    }

    /// Returns whether this node is fetching missing data. See [`Machine::is_incomplete`].
    pub fn is_incomplete(&self) -> bool {
        self.inner.machine.is_incomplete()
    }

    /// Records whether this node's state differs from the majority's. Such a node gives up
    /// leadership, because the leader's state decides all replies. It also sends no snapshot,
    /// which could give the wrong state a majority.
    pub fn set_diverged(&self, diverged: bool) {
        self.inner.diverged.store(diverged, Ordering::Release);
    }

    /// See [`Cluster::set_diverged`].
    pub fn has_diverged(&self) -> bool {
        self.inner.diverged.load(Ordering::Acquire)
    }

    /// See [`Machine::has_removed`].
    pub fn has_removed(&self, name: &str) -> bool {
        self.inner.machine.has_removed(name)
    }

    /// Returns the reason, if any, why this node may lack writes that it acknowledged before it
    /// started, or writes from before it joined. While there is one, the caller must only serve
    /// what [`Cluster::read`] has confirmed.
    pub fn staleness(&self) -> Option<String> {
        match &*self.inner.phase.borrow() {
            Phase::Running(running) => self.inner.staleness(running),
            Phase::Joining(_) => None,
            Phase::Failed(_) | Phase::Stopped => Some(BarrierError::Stopped.to_string()),
        }
    }

    /// Returns whether this node cannot serve reads yet, but knows of another one that should: it
    /// is joining a cluster that it has found, or catches up with a leader.
    pub fn is_behind_others(&self) -> bool {
        let Some(running) = self.inner.running() else { return self.inner.has_found_cluster.load(Ordering::Relaxed) };
        let follows_leader = || self.status().leader.is_some_and(|leader| leader != running.id);
        // A new node names no leader until it has a membership, which may come with a snapshot.
        self.inner.is_before_admission(&running) || self.inner.staleness(&running).is_some() && follows_leader()
    }

    /// Returns a file of the log that another program has deleted, moved or emptied. This reads
    /// the disk.
    pub fn lost_log_file(&self) -> Option<PathBuf> {
        self.inner.running()?.log.lost_file()
    }

    /// Returns the index of the last entry that this node has applied.
    pub fn applied_index(&self) -> Option<u64> {
        match self.inner.running() {
            Some(running) => running.apply.applied.applied(),
            None => self.inner.machine.applied().position.map(|p| p.index),
        }
    }

    /// Waits until this node has applied `index`.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), BarrierError> {
        let running = self.inner.wait_running(deadline).await.map_err(|_| BarrierError::NotMember)?;
        running.wait_applied(index, deadline).await
    }

    /// Waits until this node is a member of a cluster.
    pub async fn wait_member(&self, deadline: Instant) -> Result<(), BarrierError> {
        self.inner.wait_running(deadline).await.map(|_| ()).map_err(|_| BarrierError::NotMember)
    }

    /// Returns this node's view of the cluster.
    pub fn status(&self) -> ClusterStatus {
        self.inner.status()
    }

    /// Returns how this node's clock compares with the voters', or `None` until that is known.
    pub fn clock(&self) -> Option<ClockStatus> {
        self.inner.running().and_then(|running| running.clocks.status())
    }

    /// Returns how far the leader's clock is ahead of this node's, if that is known.
    pub fn leader_clock_ahead_us(&self) -> Option<i64> {
        let running = self.inner.running()?;
        running.clocks.ahead_us(crate::metrics::leader_id(&running.metrics())?)
    }

    /// Returns the round-trip time to the farthest voter. It is zero until one has answered, and
    /// at most a second.
    pub fn round_trip(&self) -> Duration {
        self.inner.running().map(|running| running.clocks.round_trip()).unwrap_or_default()
    }

    /// Returns whether this node is the only member, in which case no peer request is legitimate.
    pub fn is_sole_member(&self) -> bool {
        self.inner.running().is_some_and(|running| running.is_sole_member())
    }

    /// Returns whether almost full disks leave no majority of voters with free space.
    ///
    /// The caller should then refuse writes that need space. A node stops when its disk is full,
    /// and identically sized nodes would all stop together.
    pub fn is_low_on_space(&self) -> bool {
        self.inner.running().is_some_and(|running| running.clocks.is_low_on_space())
    }

    /// Transfers leadership to the named node, or else to the best follower. Works on any node.
    pub async fn transfer_leader(&self, to: Option<&str>, deadline: Instant) -> Result<(), ChangeError> {
        self.inner.transfer_leader(to.unwrap_or_default(), deadline).await
    }

    /// Admits the blank node running at `address` and returns its id. Works on any node.
    pub async fn add_member(
        &self,
        name: &str,
        address: &str,
        replica: bool,
        deadline: Instant,
    ) -> Result<u64, ChangeError> {
        self.inner.add_member(name, address, replica, deadline).await
    }

    /// Removes a member permanently. Works on any node.
    pub async fn remove_member(&self, name: &str, deadline: Instant) -> Result<(), ChangeError> {
        self.inner.remove_member(name, deadline).await
    }

    /// Makes a replica a voter once it has caught up, and returns its id. Works on any node.
    pub async fn promote_member(&self, name: &str, deadline: Instant) -> Result<u64, ChangeError> {
        self.inner.promote_member(name, deadline).await
    }

    /// Asks the member `id` whether it has all data up to the log index `index`. Returns `false`
    /// if it does not answer. Works on any node.
    pub async fn member_has_applied(&self, id: u64, index: u64) -> bool {
        let Some(metrics) = self.inner.running().map(|running| running.metrics()) else { return false };
        let Some(member) = metrics.membership_config.membership().get_node(&id) else { return false };
        self.inner.has_applied(member, index).await
    }

    /// Waits until consensus stops other than by [`Cluster::shutdown`], and returns the reason.
    /// The process should then exit.
    pub async fn failed(&self) -> String {
        let mut phases = self.inner.phase.subscribe();
        loop {
            let phase = phases.borrow_and_update().clone();
            match phase {
                Phase::Failed(why) => return why,
                Phase::Running(running) => {
                    tokio::select! {
                        biased;
                        _ = phases.changed() => {}
                        why = core_end(&running) => {
                            if !matches!(*self.inner.phase.borrow(), Phase::Stopped) {
                                return why;
                            }
                        }
                    }
                }
                Phase::Joining(_) => {
                    let _ = phases.changed().await;
                }
                Phase::Stopped => std::future::pending().await,
            }
        }
    }

    /// Transfers leadership if this node leads and has a successor. The node continues as a
    /// follower.
    pub async fn hand_over(&self) {
        let status = self.status();
        // A leader that hears no quorum names no leader. Nobody could succeed it.
        if status.role == Role::Leader
            && status.leader.is_some()
            && status.members.iter().filter(|member| member.voter).count() > 1
        {
            self.inner.hand_over(Instant::now() + HANDOVER_TIMEOUT).await;
        }
    }

    /// Transfers leadership if this node leads, then stops. All acknowledged writes are durable.
    pub async fn shutdown(&self) {
        self.hand_over().await;
        let before = self.inner.end(Phase::Stopped);
        for task in self.inner.tasks.lock().drain(..) {
            task.abort();
        }
        if let Phase::Running(running) = before {
            let _ = running.raft.shutdown().await;
            running.apply.applied.close();
            let _ = running.log.close().await;
        }
    }
}
