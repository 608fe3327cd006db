//! Validates the options, opens the data directory, and starts openraft and the background tasks.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use openraft::{Config, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::Duration;

use crate::clock::{Clock, Randomness};
use crate::codec::{MAX_MEMBERS, MAX_NAME_BYTES};
use crate::core::applier::Applier;
use crate::core::apply::ApplyState;
use crate::core::state_machine::{Raft, StateMachine};
use crate::data_dir::identity::{IdentityStore, Membership};
use crate::data_dir::log::{open_log, reconcile_log, seed_log};
use crate::errands::Shortcut;
use crate::error::StartError;
use crate::freshness::Freshness;
use crate::log::LogStore;
use crate::machine::{Applied, Machine};
use crate::member::{address, form, quiet, roll_call, upkeep};
use crate::network::Network;
use crate::options::Options;
use crate::read::barrier;
use crate::rpc::addresses::Addresses;
use crate::rpc::breaks::Breaks;
use crate::rpc::channels::Channels;
use crate::rpc::client::Dialer;
use crate::rpc::laggards::Laggards;
use crate::rpc::stalls::Stalls;
use crate::runtime;
use crate::state::admission::Admission;
use crate::state::clocks::Clocks;
use crate::state::contacts::Contacts;
use crate::state::inner::{Inner, Phase};
use crate::state::lease::Lease;
use crate::state::proposals;
use crate::state::running::Running;
use crate::state::tenure::Tenure;
use crate::tasks::{catch_up, checkpoint, clocks, fitness};
use crate::write::{forward, proposer};

/// The maximum number of entries in an AppendEntries message. The log reader limits its size.
const MAX_APPEND_ENTRIES: u64 = 1024;

fn check(options: &Options) -> Result<(), StartError> {
    let wrong = |why: &str| Err(StartError::Options(why.to_owned()));
    if options.name.is_empty() || options.name.len() > MAX_NAME_BYTES {
        return wrong("the node's name must have 1 to 255 bytes");
    }
    if options.advertise.is_empty() {
        return wrong("the address for the other nodes (advertise) is missing");
    }
    if options.expect == 0 {
        return wrong("expect must be at least 1");
    }
    if options.expect > MAX_MEMBERS {
        return wrong(&format!("expect = {}, but a cluster has at most {MAX_MEMBERS} members", options.expect));
    }
    let mut texts = options.peers.iter().flat_map(|p| [&p.name, &p.address]).chain([&options.advertise]);
    if let Some(long) = texts.find(|text| text.len() > MAX_NAME_BYTES) {
        return wrong(&format!("{long:?} is too long: a name or an address has at most {MAX_NAME_BYTES} bytes"));
    }
    let mut names: Vec<&str> = options.peers.iter().map(|p| p.name.as_str()).chain([options.name.as_str()]).collect();
    names.sort_unstable();
    names.dedup();
    if options.expect > names.len() {
        return Err(StartError::Options(format!(
            "expect = {}, but only {} nodes are configured: {}",
            options.expect,
            names.len(),
            names.join(", ")
        )));
    }
    let mut addresses: Vec<&str> = options.peers.iter().map(|p| p.address.as_str()).collect();
    addresses.sort_unstable();
    if addresses.windows(2).any(|w| w[0] == w[1]) {
        return wrong("two peers have the same address");
    }
    if options.election_ms.0 <= options.heartbeat_ms || options.election_ms.1 <= options.election_ms.0 {
        return wrong("the election timeouts must be above the heartbeat interval, and the maximum above the minimum");
    }
    Ok(())
}

fn config(options: &Options) -> Result<Config, StartError> {
    Config {
        cluster_name: "bindery".into(),
        heartbeat_interval: options.heartbeat_ms,
        election_timeout_min: options.election_ms.0,
        election_timeout_max: options.election_ms.1,
        enable_pre_vote: Some(true),
        // Elections stay off until `Inner::may_campaign` allows them.
        enable_elect: false,
        // The leader resends entries that a follower has lost. `freshness` makes that safe.
        allow_log_reversion: Some(true),
        // A restarted leader would resume from the lazily stored commit index, and could serve a
        // read that misses its last acknowledged write. It must win an election instead.
        enable_leader_restore: Some(false),
        // `tasks::checkpoint` drives checkpoints and purging instead of openraft.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: MAX_APPEND_ENTRIES,
        // Followers write while the leader syncs.
        broadcast_submitted_on_append: Some(true),
        ..Config::default()
    }
    .validate()
    .map_err(|e| StartError::Options(e.to_string()))
}

/// Opens the data directory. A member starts consensus immediately, and a blank node first
/// bootstraps or joins a cluster in the background.
pub(super) async fn start(
    options: Options,
    machine: Arc<dyn Machine>,
    network: Arc<dyn Network>,
    clock: Arc<dyn Clock>,
    randomness: Arc<dyn Randomness>,
) -> Result<Arc<Inner>, StartError> {
    check(&options)?;
    let identity = IdentityStore::open(options.files.clone(), &options.data_dir, &options.name, &*randomness)?;
    let member = identity.get().member;
    // A new log would continue a history that this state may not share.
    if member.is_none() && machine.applied().position.is_some() {
        return Err(StartError::NotMember { dir: options.data_dir });
    }
    let inner = Arc::new(Inner {
        channels: Channels::new(network),
        identity: Mutex::new(identity),
        process: seed(&*randomness),
        phase: watch::Sender::new(Phase::Joining("starting".into())),
        has_found_cluster: AtomicBool::new(false),
        tenure: OnceLock::new(),
        diverged: Arc::default(),
        proposals: Admission::new(options.max_pending_proposals),
        tasks: Mutex::default(),
        options,
        machine,
        clock,
        randomness,
    });
    match member {
        Some(member) => run(&inner, member).await?,
        None => {
            let forming = inner.clone();
            inner.spawn(async move { become_member(&forming).await });
        }
    }
    Ok(inner)
}

/// Bootstraps or joins a cluster, then starts consensus.
async fn become_member(inner: &Arc<Inner>) {
    let result = match form::meet(inner).await {
        Ok(member) => run(inner, member).await,
        Err(error) => Err(error),
    };
    if let Err(error) = result {
        tracing::error!(%error, "this node cannot become a member");
        inner.end(Phase::Failed(error.to_string()));
    }
}

fn seed(randomness: &dyn Randomness) -> u64 {
    let mut bytes = [0; 8];
    randomness.fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

/// Returns the older checkpoint, unless the log will start after it. openraft purges a log that
/// ends before the state, as an old copy does, and needs a snapshot that covers the purge.
fn first_snapshot(machine: &dyn Machine, log: &LogStore) -> Applied {
    let index = |state: &Applied| state.position.map(|position| position.index);
    let (older, newer, (purged, last)) = (machine.durable(), machine.applied(), log.range());
    let is_cut_off = index(&older) < purged.map(|id| id.index) || index(&newer) > last.map(|id| id.index);
    if is_cut_off { newer } else { older }
}

/// Starts consensus under a stored identity.
async fn run(inner: &Arc<Inner>, member: Membership) -> Result<(), StartError> {
    let blocking = &inner.options.blocking;
    let log = {
        let inner = inner.clone();
        blocking.run(move || open_log(&inner.options, &mut inner.identity.lock(), member)).await?
    };
    reconcile_log(&inner.options, &log, &*inner.machine, member.node_id).await?;
    let plan = inner.identity.lock().get().plan.clone().filter(|p| p.cluster_id == member.cluster_id);
    if let Some(plan) = plan
        && inner.machine.applied().position.is_none()
    {
        seed_log(&inner.options, &log, &plan).await?;
    }
    let weak = Arc::downgrade(inner);
    let is_sole = move || weak.upgrade().is_some_and(|inner| inner.tenure.get().is_some_and(|own| own.is_sole()));
    let shortcut = Shortcut::new(inner.options.errands.clone(), is_sole);
    let log = log.with_shortcut(shortcut.clone());
    let apply = Arc::new(ApplyState::new(inner.machine.clone(), blocking.clone()));
    let addresses = Addresses::new(inner.options.peers.clone());
    let freshness = Arc::new(Freshness::new(inner.identity.lock().is_new()));
    let (laggards, stalls, breaks) = (Laggards::default(), Stalls::default(), Breaks::default());
    let dialer = Dialer {
        laggards: laggards.clone(),
        stalls: stalls.clone(),
        breaks: breaks.clone(),
        freshness: freshness.clone(),
        diverged: inner.diverged.clone(),
        candidacy: Arc::default(),
        channels: inner.channels.clone(),
        addresses: addresses.clone(),
        cluster_id: member.cluster_id,
        me: member.node_id,
        blocking: blocking.clone(),
    };
    let config = Arc::new(config(&inner.options)?);
    let applier = Applier::start(apply.clone(), blocking.clone(), log.watch_durable(), inner.options.fatal.clone());
    let first_snapshot = {
        let (machine, log) = (inner.machine.clone(), log.clone());
        Arc::new(blocking.run(move || first_snapshot(&*machine, &log)).await)
    };
    let state_machine = StateMachine { state: apply.clone(), applier: applier.with_shortcut(shortcut), first_snapshot };
    let raft: Raft =
        runtime::scope(seed(&*inner.randomness), Raft::new(member.node_id, config, dialer, log.clone(), state_machine))
            .await
            .map_err(|e| StartError::Core(e.to_string()))?;
    addresses.follow(raft.metrics());
    apply.set_started();
    let (barriers, waiting) = barrier::queue();
    let (proposer, proposed) = proposals::queue(inner.options.max_pending_proposals);
    let (forwarder, forwarded) = proposals::queue(inner.options.max_pending_proposals);
    let (roll_calls, wanted_roll_calls) = mpsc::channel(1);
    let lease = Lease::new(inner.options.leader_lease, Duration::from_millis(inner.options.election_ms.1));
    let tenure = inner.tenure.get_or_init(|| Arc::new(Tenure::new(lease, log.epoch().clone()))).clone();
    let running = Arc::new(Running {
        id: member.node_id,
        cluster_id: member.cluster_id,
        raft,
        log,
        apply,
        blocking: blocking.clone(),
        barriers,
        proposer,
        forwarder,
        roll_calls,
        quorums_heard: AtomicU64::new(0),
        last_failed_write: parking_lot::Mutex::new(None),
        receiving: tokio::sync::Mutex::new(()),
        changes: tokio::sync::Mutex::new(()),
        clocks: Clocks::new(inner.clock.clone()),
        stalls,
        breaks,
        contacts: Contacts::default(),
        tenure,
        freshness,
        reported_membership: Mutex::default(),
        met_stranger: AtomicBool::new(false),
        has_seen_leader: AtomicBool::new(false),
        leader_silent: AtomicBool::new(false),
        leader_heard_us: AtomicU64::new(inner.clock.monotonic_us()),
        started_us: inner.clock.monotonic_us(),
    });
    barrier::spawn(inner, &running, waiting);
    proposer::spawn(inner, &running, proposed);
    forward::spawn(inner, &running, forwarded);
    checkpoint::spawn(inner, &running, laggards);
    clocks::spawn(inner, &running);
    fitness::spawn(inner, &running);
    catch_up::spawn(inner, &running);
    roll_call::spawn(inner, &running, wanted_roll_calls);
    quiet::spawn(inner, &running);
    address::spawn(inner, &running);
    upkeep::spawn(inner, &running);
    tracing::info!(name = inner.options.name, id = running.id, "member");
    inner.phase.send_replace(Phase::Running(running));
    Ok(())
}
