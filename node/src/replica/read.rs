//! Implements the read levels, which determine how recent a view must be to answer a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bindery_directory::{Directory, ReadLevel, ReadView};
use bindery_raft::{BarrierError, ClockStatus, Cluster, ProposeError, Role};
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::write::WRITE_DEADLINE;
use crate::limits;

/// A view from which a request may be answered.
#[derive(Clone)]
pub struct Read {
    pub view: ReadView,
    /// The view contains every write that any node acknowledged before the request arrived.
    pub confirmed: bool,
}

/// Provides views at a given read level. Cheap to clone, and shared by all connections.
#[derive(Clone)]
pub struct Reads {
    cluster: Cluster,
    directory: Directory,
    state: Arc<State>,
    started: Instant,
}

#[derive(Default)]
struct State {
    /// The time at which the quorum was lost. While this is set, `prefer` reads skip the barrier,
    /// and one background task waits for the quorum to return.
    cut_off: Mutex<Option<Instant>>,
    /// The number of `prefer` reads served without a barrier.
    fallbacks: AtomicU64,
    /// Whether the node has kept up with the leader since its start, or has waited in vain.
    has_settled: AtomicBool,
    ports_closed: AtomicBool,
}

impl Reads {
    pub fn new(cluster: Cluster, directory: Directory) -> Reads {
        Reads { cluster, directory, state: Arc::default(), started: Instant::now() }
    }

    /// Returns the cluster's configured read level.
    pub fn level(&self) -> ReadLevel {
        self.inspect(|view| view.settings().in_force().read_level)
    }

    /// Calls `look` with the latest local view, which is cheaper than [`Reads::latest`].
    pub fn inspect<R>(&self, look: impl FnOnce(&ReadView) -> R) -> R {
        self.directory.inspect(look)
    }

    /// Returns how far most voters' clocks are ahead of this node's, in microseconds. Returns 0 if
    /// the clocks agree or the voters are unreachable.
    pub fn clock_behind_us(&self) -> i64 {
        self.cluster.clock().filter(ClockStatus::is_off).map_or(0, |status| status.median_ahead_us)
    }

    /// Returns a view that satisfies `level` for a request that has already arrived. The view
    /// includes the log index `at_least`, which is the connection's last acknowledged write.
    pub async fn read(&self, level: ReadLevel, at_least: u64) -> Result<Read, BarrierError> {
        if let Some(read) = self.try_read(level, at_least) {
            return Ok(read);
        }
        // The local state may predate a bulk load that is already visible on other nodes.
        if self.cluster.is_incomplete() {
            return Err(BarrierError::Incomplete);
        }
        let confirmed = match level {
            ReadLevel::Strict => Some(self.strict().await?),
            ReadLevel::Prefer => self.prefer().await?,
            ReadLevel::Local => None,
        };
        let (view, confirmed) = match confirmed {
            Some(view) => {
                self.require_agreement()?;
                (view, true)
            }
            None => {
                self.require_fresh().await?;
                (self.directory.view(), false)
            }
        };
        if view.applied_index() >= at_least {
            return Ok(Read { view, confirmed });
        }
        self.cluster.wait_applied(at_least, Instant::now() + limits::STRICT_BARRIER).await?;
        Ok(Read { view: self.directory.view(), confirmed })
    }

    /// Works like [`Reads::read`] if the answer is in memory, and otherwise returns `None`. See
    /// [`Cluster::try_read`] for when a confirmed view is.
    pub fn try_read(&self, level: ReadLevel, at_least: u64) -> Option<Read> {
        if self.cluster.is_incomplete() {
            return None;
        }
        let confirmed = level != ReadLevel::Local;
        let view = if confirmed {
            self.cluster.try_read(|| self.indexed_view()).filter(|_| !self.cluster.has_diverged())?
        } else {
            self.cluster.staleness().is_none().then(|| self.directory.view())?
        };
        (view.applied_index() >= at_least).then_some(Read { view, confirmed })
    }

    fn indexed_view(&self) -> (u64, ReadView) {
        let view = self.directory.view();
        (view.applied_index(), view)
    }

    /// Returns a confirmed view. Waits for an election, but not for a lost quorum.
    async fn strict(&self) -> Result<ReadView, BarrierError> {
        tokio::select! {
            biased;
            view = self.newest(limits::STRICT_BARRIER) => view,
            why = self.cluster.quorum_lost() => Err(BarrierError::NoQuorum { why }),
        }
    }

    /// Returns a confirmed view on which a write may be refused. A lagging node gets as long to
    /// catch up as the write would.
    pub async fn before_write(&self) -> Result<Read, ProposeError> {
        let deadline = Instant::now() + WRITE_DEADLINE;
        loop {
            match self.read(ReadLevel::Strict, 0).await {
                Err(BarrierError::Deadline) if Instant::now() < deadline && self.cluster.status().leader.is_some() => {}
                read => return read.map_err(|error| ProposeError::NotApplied { why: error.to_string() }),
            }
        }
    }

    /// Fails if the node has not caught up after a restart. An unconfirmed read may lag behind the
    /// cluster, but not behind the writes that this node acknowledged before it restarted.
    async fn require_fresh(&self) -> Result<(), BarrierError> {
        while let Some(why) = self.cluster.staleness() {
            if self.started.elapsed() >= limits::CATCH_UP_WAIT {
                return Err(BarrierError::Unreliable { why });
            }
            tokio::time::sleep(limits::BARRIER_RETRY).await;
        }
        Ok(())
    }

    /// Keeps the node from being ready before clients can connect again.
    pub fn set_ports_closed(&self, are_closed: bool) {
        self.state.ports_closed.store(are_closed, Ordering::Relaxed);
    }

    /// Returns why this node refuses reads at the cluster's level, if that is known without
    /// attempting one.
    pub fn refusal(&self, can_confirm: bool) -> Option<String> {
        if self.state.ports_closed.load(Ordering::Relaxed) {
            return Some("the LDAP ports are closed until this node has caught up".to_owned());
        }
        let settings = *self.directory.view().settings().in_force();
        let confirms = match settings.read_level {
            ReadLevel::Strict => true,
            ReadLevel::Prefer => self.quorum_lost_at().is_none(),
            ReadLevel::Local => false,
        };
        if confirms && self.cluster.has_diverged() {
            return Some("this node's data differs from the majority: reads are refused".to_owned());
        }
        let refuses = match settings.read_level {
            ReadLevel::Strict => !can_confirm,
            ReadLevel::Prefer => self.quorum_lost_at().is_some_and(|since| self.too_old(since).is_some()),
            ReadLevel::Local => false,
        };
        refuses.then(|| "there is no quorum, and the cluster's settings allow only confirmed reads".to_owned())
    }

    /// Returns `reads.prefer_max_age`, in seconds, if an outage that began at `since` has exceeded
    /// it.
    fn too_old(&self, since: Instant) -> Option<u32> {
        let max_age_s = self.directory.view().settings().in_force().prefer_max_age_s;
        max_age_s.filter(|max_age_s| since.elapsed() >= Duration::from_secs((*max_age_s).into()))
    }

    /// Returns a confirmed view, or `None` if the caller should fall back to the local state.
    ///
    /// Only the first reads after the quorum is lost wait for [`Reads::prefer_timeout`]. Later
    /// reads skip the barrier until one succeeds in the background.
    async fn prefer(&self) -> Result<Option<ReadView>, BarrierError> {
        let since = match self.reach_quorum().await {
            Ok(view) => return Ok(Some(view)),
            Err(since) => since,
        };
        if let Some(view) = self.catch_up().await? {
            return Ok(Some(view));
        }
        if let Some(max_age_s) = self.too_old(since) {
            let why = format!("none for {} s, and reads.prefer_max_age is {max_age_s}", since.elapsed().as_secs());
            return Err(BarrierError::NoQuorum { why });
        }
        self.state.fallbacks.fetch_add(1, Ordering::Relaxed);
        Ok(None)
    }

    /// Waits longer for a confirmed view after a start. A node that hears a leader then has a
    /// quorum, and merely lacks the writes that arrived while it caught up.
    async fn catch_up(&self) -> Result<Option<ReadView>, BarrierError> {
        if self.state.has_settled.load(Ordering::Relaxed) || self.started.elapsed() >= limits::SETTLING {
            return Ok(None);
        }
        self.require_fresh().await?;
        let status = self.cluster.status();
        if status.leader.is_none() || status.role == Role::Leader {
            return Ok(None);
        }
        let view = tokio::time::timeout(limits::CATCH_UP_WAIT, self.strict()).await.ok().and_then(Result::ok);
        self.state.has_settled.fetch_or(view.is_none(), Ordering::Relaxed);
        Ok(view)
    }

    /// Returns a view with every write that was acknowledged, or seen by a confirmed read, before
    /// this call.
    async fn newest(&self, timeout: Duration) -> Result<ReadView, BarrierError> {
        self.cluster.read(Instant::now() + timeout, || self.indexed_view()).await
    }

    /// Returns how long a read waits for a quorum before it does without. A barrier takes up to
    /// two round trips, and a distant node would otherwise never confirm a read.
    pub fn prefer_timeout(&self) -> Duration {
        limits::PREFER_BARRIER + 2 * self.cluster.round_trip()
    }

    /// Returns a view that a quorum has confirmed, or else the time at which the quorum was lost.
    pub async fn reach_quorum(&self) -> Result<ReadView, Instant> {
        if let Some(since) = self.quorum_lost_at() {
            return Err(since);
        }
        let view = self.newest(self.prefer_timeout()).await.map_err(|_| self.mark_quorum_lost())?;
        // A store on every read would move this cache line between the cores.
        if !self.state.has_settled.load(Ordering::Relaxed) {
            self.state.has_settled.store(true, Ordering::Relaxed);
        }
        Ok(view)
    }

    /// Returns whether there is a quorum, after waiting for an election that may be under way.
    pub async fn outlast_election(&self) -> bool {
        let Err(since) = self.reach_quorum().await else { return true };
        !self.is_cut_off()
            && matches!(tokio::time::timeout_at(since + limits::CUT_OFF_AFTER, self.strict()).await, Ok(Ok(_)))
    }

    /// Records the loss of the quorum, so that `prefer` reads stop waiting. Returns when it was
    /// lost.
    fn mark_quorum_lost(&self) -> Instant {
        let mut cut_off = self.state.cut_off.lock();
        *cut_off.get_or_insert_with(|| {
            tokio::spawn(self.clone().await_quorum());
            Instant::now()
        })
    }

    /// Fails if this replica has diverged from the majority, so that the client tries another
    /// node. Unconfirmed reads skip this check, because without a quorum the local state is the
    /// best available.
    fn require_agreement(&self) -> Result<(), BarrierError> {
        if !self.cluster.has_diverged() {
            return Ok(());
        }
        Err(BarrierError::NoQuorum { why: "this node's data differs from the majority's; use another node".into() })
    }

    /// Clears `cut_off` as soon as the quorum is back. Until then, any read may miss writes that
    /// other nodes have acknowledged.
    async fn await_quorum(self) {
        let mut is_logged = false;
        loop {
            if !is_logged && self.is_cut_off() {
                is_logged = true;
                tracing::warn!(
                    "this node cannot confirm reads with the leader; unless it is catching up, check the other nodes and the network"
                );
            }
            // Keep attempts short, so that none still waits for a dead leader long after the next
            // election.
            match self.newest(self.prefer_timeout()).await {
                Ok(_) => break,
                // A stopped node serves no more reads.
                Err(BarrierError::Stopped) => return,
                Err(_) => tokio::time::sleep(limits::BARRIER_RETRY).await,
            }
        }
        *self.state.cut_off.lock() = None;
        if is_logged {
            tracing::info!("this node confirms reads again");
        }
    }

    /// Returns how many reads were served from the local state for lack of a quorum.
    pub fn fallbacks(&self) -> u64 {
        self.state.fallbacks.load(Ordering::Relaxed)
    }

    /// Returns when the quorum was lost, if it has not returned since.
    pub fn quorum_lost_at(&self) -> Option<Instant> {
        *self.state.cut_off.lock()
    }

    /// Returns whether the quorum has been lost for longer than an election or a stall explains.
    pub fn is_cut_off(&self) -> bool {
        self.quorum_lost_at().is_some_and(|since| since.elapsed() >= limits::CUT_OFF_AFTER)
    }

    /// Returns the latest local view without a barrier. That is enough to prepare a write, because
    /// apply validates it again. A refusal needs [`Reads::before_write`].
    pub fn latest(&self) -> ReadView {
        self.directory.view()
    }

    /// Waits for the `pause`, and then up to [`limits::FOLLOW_TICK`] until the node has applied
    /// more than `index`.
    ///
    /// # Errors
    /// Fails if the node cannot follow the cluster, so that silence never passes for "no changes".
    pub async fn wait_for_change(&self, index: u64, pause: Option<Duration>) -> Result<(), BarrierError> {
        match pause {
            Some(pause) => tokio::time::sleep(pause).await,
            // A caller that is behind must not keep the thread.
            None => tokio::task::yield_now().await,
        }
        self.require_agreement()?;
        match self.cluster.wait_applied(index + 1, Instant::now() + limits::FOLLOW_TICK).await {
            done @ (Ok(_) | Err(BarrierError::Stopped)) => done.map(drop),
            Err(_) => self.require_recent_quorum().await,
        }
    }

    /// Fails if the node has had no quorum for [`limits::FOLLOW_WITHOUT_QUORUM`].
    pub async fn require_recent_quorum(&self) -> Result<(), BarrierError> {
        match self.reach_quorum().await {
            Err(since) if since.elapsed() >= limits::FOLLOW_WITHOUT_QUORUM => {
                Err(BarrierError::NoQuorum { why: "this node receives no changes; use another node".into() })
            }
            _ => Ok(()),
        }
    }

    /// Waits until the references for the change at log index `repair` are updated, at most for
    /// [`limits::REPAIR_WAIT`]. Returns the log index reached.
    pub async fn wait_for_repair(&self, repair: u64) -> u64 {
        self.await_repairs(|view| !view.is_repairing(repair)).await.applied_index()
    }

    /// Returns the next version in which all references are up to date. After
    /// [`limits::REPAIR_WAIT`], returns the latest one.
    pub async fn fully_repaired(&self) -> ReadView {
        self.await_repairs(|view| view.unfinished_repairs() == 0).await
    }

    async fn await_repairs(&self, is_done: impl Fn(&ReadView) -> bool) -> ReadView {
        let deadline = Instant::now() + limits::REPAIR_WAIT;
        loop {
            let index = match self.latest() {
                view if is_done(&view) || Instant::now() >= deadline => return view,
                view => view.applied_index(),
            };
            if self.cluster.wait_applied(index + 1, deadline).await.is_err() {
                return self.latest();
            }
        }
    }
}
