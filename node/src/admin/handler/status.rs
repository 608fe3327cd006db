//! `GetStatus`: combines this node's status with the reports of the other members.

use std::path::Path;
use std::time::{Duration, Instant};

use bindery_ctl::tls::speaks_tls;
use bindery_directory::command::FEATURE_LEVEL;
use bindery_proto::admin::peer_client::PeerClient;
use bindery_proto::admin::{
    Activity, CertificateStatus, NodeStatus, OperationActivity, ReportRequest, SearchShape, StatusReply, StatusRequest,
};
use bindery_raft::{Cluster, MemberStatus, Network, Role};
use futures_util::future::join_all;
use tonic::Request;

use super::health;
use crate::admin::convert;
use crate::admin::shared::Shared;
use crate::host::process;
use crate::host::time::now_s;
use crate::observe::activity;
use crate::observe::activity::operations::OperationTotals;
use crate::observe::readiness::{DISK_HANGS, LOW_ON_SPACE, read_obstacles};
use crate::replica::{clock, data_dir, last_backup, repair, seed};
use crate::tls::InUse;

/// A node that does not answer within this time is shown as unreachable. A report takes three
/// round trips, for TCP and TLS.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// Nodes answer at different moments, so a change of leader can look like two leaders. It is over
/// after this time.
const HANDOVER_WAIT: Duration = Duration::from_millis(500);
/// Reported by a node that cannot confirm its reads.
const NO_QUORUM: &str = "no quorum is reachable: reads cannot be confirmed, and writes fail";
/// Reported by a node whose directory has no suffix yet.
const NOT_BOOTSTRAPPED: &str = "the directory has not been created yet: unless a node already has them, set bootstrap.suffix and bootstrap.admin_password_file on one node and restart it";
/// Reported instead by a new member, which gets the directory from the leader.
const NO_COPY_YET: &str = "it has joined, and waits for its copy of the directory";
/// Reported by a node whose data differs from the majority's.
const DIVERGED: &str =
    "its data differs from the other nodes', so it cannot confirm reads: run \"bindery verify --repair\"";

/// The time that one call may spend waiting for other nodes, in all of its steps together.
#[derive(Clone, Copy)]
struct Patience {
    began: Instant,
    total: Duration,
}

impl Patience {
    fn left(self) -> Duration {
        self.total.saturating_sub(self.began.elapsed())
    }

    fn for_step(self) -> Duration {
        REPORT_TIMEOUT.min(self.left())
    }
}

/// Returns this node's status. Includes LDAP statistics if `with_activity` is set.
pub fn own(shared: &Shared, with_activity: bool) -> NodeStatus {
    let parts = &shared.parts;
    let cluster = parts.cluster.status();
    let mut status = convert::own(&cluster);
    // A node that waits to join has no log yet, and nothing to lose.
    let deleted = || cluster.last_log.and_then(|_| deleted(&parts.config.data, &parts.cluster));
    if let Some(report) = repair::report(&parts.cluster, &parts.directory).or_else(deleted) {
        (status.damaged, status.trouble) = (true, report);
    } else if parts.cluster.has_diverged() {
        status.trouble = DIVERGED.to_owned();
    } else if cluster.disk_hangs {
        status.trouble = DISK_HANGS.to_owned();
    }
    if status.trouble.is_empty() {
        status.trouble = cluster.abstention.unwrap_or_default();
    }
    if status.address.is_empty() {
        status.address = parts.config.grpc.advertise.clone();
    }
    if status.trouble.is_empty() && parts.directory.view().settings().naming_contexts().is_empty() {
        status.trouble = if cluster.role == Role::Learner { NO_COPY_YET } else { NOT_BOOTSTRAPPED }.to_owned();
    }
    if status.trouble.is_empty()
        && cluster.leader.is_some()
        && let Some(ahead) = clock::blocking_clock_jump(&parts.cluster, &parts.directory, &*parts.clock)
    {
        let ahead = health::age_text(ahead);
        status.writes_blocked = true;
        status.trouble = format!(
            "the leader's clock is {ahead} ahead of the last change, and writes are refused: if the clock is correct, run \"bindery clock accept\""
        );
    }
    if status.trouble.is_empty() && parts.reads.quorum_lost_at().is_some() {
        status.trouble = NO_QUORUM.to_owned();
    }
    if status.trouble.is_empty() && seed::is_pending(&parts.directory.view()) {
        status.trouble = seed::PENDING.to_owned();
    }
    if status.trouble.is_empty() && parts.cluster.is_low_on_space() {
        (status.writes_blocked, status.trouble) = (true, LOW_ON_SPACE.to_owned());
    }
    let is_listed = |name: &str| name != cluster.name && parts.config.peers.iter().any(|peer| peer.name == name);
    status.lists_no_member = cluster.members.len() > 1 && !cluster.members.iter().any(|member| is_listed(&member.name));
    status.clock_ahead_us = parts.cluster.clock().map(|clock| -clock.others_ahead_us);
    status.unconfirmed_reads = parts.reads.fallbacks();
    status.store_bytes = Some(parts.directory.store_bytes());
    status.resident_bytes = process::resident_bytes();
    status.memory_bytes = Some(parts.config.memory_bytes);
    status.feature_level = FEATURE_LEVEL;
    status.version = env!("CARGO_PKG_VERSION").to_owned();
    status.uptime_s = shared.started.elapsed().as_secs();
    status.ldap = parts.config.ldap_listen.iter().map(ToString::to_string).collect();
    status.pid = std::process::id();
    status.certificates = parts.certificates.in_use().into_iter().map(certificate).collect();
    status.certificate_serial = parts.certificates.cluster.as_ref().map(|tls| tls.serial()).unwrap_or_default();
    status.ready = read_obstacles(&parts.cluster, &parts.directory, &parts.reads).is_empty();
    status.connections = Some(parts.activity.open_connections());
    status.connections_limit = Some(parts.connections_max);
    status.pass_through_faults = parts.activity.pass_through.faults(std::time::Instant::now());
    let space = data_dir::fullest_disk(&parts.config.data);
    status.disk_free_bytes = space.map(|space| space.free_bytes);
    status.disk_size_bytes = space.map(|space| space.size_bytes);
    status.activity = with_activity.then(|| activity_of(&parts.activity));
    status
}

/// Reports state that the node still has open, but that would be gone after a restart.
fn deleted(data: &Path, cluster: &Cluster) -> Option<String> {
    // The name of the log's metadata depends on its kind.
    let meta = Some(data.join("raft/log/meta")).filter(|path| path.exists());
    let meta = meta.unwrap_or_else(|| data.join("raft/log/meta.sled"));
    let parts = [data_dir::store_file(data), data.join("raft/log"), meta, data.join("raft/identity")];
    let missing = parts.into_iter().find(|path| path.try_exists().is_ok_and(|exists| !exists));
    let path = missing.or_else(|| cluster.lost_log_file())?;
    Some(format!(
        "{} has been deleted or moved: unless other nodes have the data, run \"bindery backup\" before this node stops",
        path.display()
    ))
}

fn certificate(InUse { purpose, validity, reload_error }: InUse) -> CertificateStatus {
    let unusable_files = reload_error.unwrap_or_default();
    let fault = validity.fault(now_s().cast_signed()).unwrap_or_default().to_owned();
    CertificateStatus {
        purpose: purpose.to_owned(),
        expires_s: validity.ends_s(),
        unusable_files,
        fault,
        expires_with_issuer: validity.ends_with_issuer(),
    }
}

fn activity_of(activity: &activity::Activity) -> Activity {
    let totals = activity.operations.totals();
    let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let operation = |operation: &OperationTotals| OperationActivity {
        name: operation.operation.name().to_owned(),
        count: operation.count(),
        refused: operation.refused(),
        time_us: us(operation.time),
        by_time: operation.by_time.to_vec(),
    };
    let shape = |shape: activity::Shape| SearchShape {
        filter: shape.filter,
        searches: shape.searches,
        unindexed: shape.unindexed,
        time_us: us(shape.time),
        entries: shape.cost.entries,
        candidates: shape.cost.candidates,
    };
    Activity {
        operations: totals.operations.iter().map(operation).collect(),
        entries_sent: totals.entries,
        unindexed_searches: totals.unindexed,
        searches: activity.slow_searches.shapes().into_iter().map(shape).collect(),
    }
}

/// Returns the status of the cluster, with health warnings.
pub async fn cluster(shared: &Shared, request: Request<StatusRequest>) -> StatusReply {
    let (local, timeout) = (request.get_ref().local, timeout_of(&request));
    let mut reply = gather_within(shared, request.into_inner(), timeout).await;
    reply.warnings = health::warnings(health::of_status(&reply, local, now_s()));
    reply
}

/// Returns how long the caller waits for the reply.
pub fn timeout_of<T>(request: &Request<T>) -> Duration {
    let parse = |text: &str| {
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let unit_ns =
            [("n", 1), ("u", 1_000), ("m", 1_000_000), ("S", 1_000_000_000)].into_iter().find(|own| own.0 == unit)?.1;
        Duration::from_nanos(unit_ns).checked_mul(digits.parse().ok()?)
    };
    let timeout = request.metadata().get("grpc-timeout").and_then(|value| parse(value.to_str().ok()?));
    timeout.unwrap_or(Duration::MAX)
}

/// See [`clock::time_ahead`].
pub fn time_ahead(shared: &Shared) -> Option<Duration> {
    clock::time_ahead(&shared.parts.cluster, &shared.parts.directory, &*shared.parts.clock)
}

/// Returns the status of the cluster, without health warnings. Queries the other members unless
/// `request.local` is set.
pub async fn gather(shared: &Shared, request: StatusRequest) -> StatusReply {
    gather_within(shared, request, Duration::MAX).await
}

/// Works like [`gather`], but ends before `timeout`. If a silent member used it up, the caller
/// would blame this node.
pub async fn gather_within(shared: &Shared, request: StatusRequest, timeout: Duration) -> StatusReply {
    let patience = Patience { began: Instant::now(), total: timeout / 4 * 3 };
    let reply = gather_once(shared, request, patience).await;
    if patience.left() < HANDOVER_WAIT + REPORT_TIMEOUT {
        return reply;
    }
    // The wait for a leader that has frozen outlasts the election of the next one.
    let has_new_leader = shared.parts.cluster.status().leader_name.is_some_and(|name| name != reply.leader);
    if health::leaders(&reply).len() > 1 {
        tokio::time::sleep(HANDOVER_WAIT).await;
    } else if !has_new_leader {
        return reply;
    }
    gather_once(shared, request, patience).await
}

async fn gather_once(shared: &Shared, request: StatusRequest, patience: Patience) -> StatusReply {
    let StatusRequest { local, activity } = request;
    let status = shared.parts.cluster.status();
    let own = own(shared, activity);
    let others: Vec<&MemberStatus> = status.members.iter().filter(|member| Some(member.id) != status.node_id).collect();
    let (mut nodes, outsiders) = if local {
        (others.iter().map(|member| convert::member(member)).collect(), Vec::new())
    } else {
        let reports = join_all(others.iter().map(|member| report(shared, member, &own.cluster_id, activity, patience)));
        tokio::join!(reports, outsiders(shared, &status.members, patience))
    };
    nodes.push(own);
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    StatusReply {
        cluster_id: status.cluster_id.unwrap_or_default(),
        answered_by: status.name,
        leader: status.leader_name.unwrap_or_default(),
        term: nodes.iter().map(|node| node.term).max().unwrap_or_default(),
        commit: nodes.iter().filter_map(|node| node.commit).max(),
        changing: status.joint,
        nodes,
        outsiders,
        last_backup_s: last_backup::last_s(&shared.parts.directory.view()),
        feature_level: shared.parts.directory.feature_level(),
        time_ahead_s: time_ahead(shared).map(|ahead| ahead.as_secs()),
        warnings: Vec::new(),
    }
}

/// Returns the reports of the configured peers that are not `members`, and have not been removed.
async fn outsiders(shared: &Shared, members: &[MemberStatus], patience: Patience) -> Vec<NodeStatus> {
    let parts = &shared.parts;
    let is_known = |name: &str| {
        name == parts.config.name || members.iter().any(|own| own.name == name) || parts.cluster.has_removed(name)
    };
    let peers = parts.config.peers.iter().filter(|peer| !is_known(&peer.name));
    let reports = peers.map(|peer| async move {
        let report = tokio::time::timeout(patience.for_step(), ask(shared, &peer.address, false)).await;
        report.ok()?.ok().filter(|node| node.name == peer.name)
    });
    join_all(reports).await.into_iter().flatten().collect()
}

/// Returns what the node at `address` reports about itself. The caller must set a timeout.
pub async fn ask(shared: &Shared, address: &str, activity: bool) -> Result<NodeStatus, String> {
    let channel = shared.parts.network.connect(address).map_err(|error| error.to_string())?;
    let reply = PeerClient::new(channel).report(ReportRequest { activity }).await;
    reply.map(tonic::Response::into_inner).map_err(|status| status.message().to_owned())
}

/// Asks a member for its status. The fields `voter`, `replica` and `matched` come from this node's
/// Raft state, not from the member's reply.
async fn report(
    shared: &Shared,
    member: &MemberStatus,
    cluster_id: &str,
    activity: bool,
    patience: Patience,
) -> NodeStatus {
    let known = convert::member(member);
    let wait = patience.for_step();
    let trouble = match tokio::time::timeout(wait, ask(shared, &member.address, activity)).await {
        // Older versions do not report a cluster ID.
        Ok(Ok(report)) if !report.cluster_id.is_empty() && report.cluster_id != cluster_id => {
            let (address, name, other) = (&member.address, report.name, report.cluster_id);
            let trouble = format!("the node at {address} ({name}) belongs to another cluster, {other}");
            let cluster_id = if name == member.name { other } else { String::new() };
            return NodeStatus { trouble, cluster_id, ..known };
        }
        Ok(Ok(report)) if report.name == member.name => {
            return NodeStatus { voter: known.voter, replica: known.replica, matched: known.matched, ..report };
        }
        Ok(Ok(report)) => format!("{} answers at {}", report.name, member.address),
        Ok(Err(why)) => {
            let trouble = format!("unreachable at {}: {why}", member.address);
            // The error does not tell if the other side has refused this node's certificate.
            let tls_fails = shared.parts.certificates.cluster.is_some()
                && tokio::time::timeout(patience.for_step(), speaks_tls(&member.address)).await.unwrap_or(false);
            return NodeStatus { trouble, tls_fails, ..known };
        }
        Err(_) => format!("no answer from {} within {} s", member.address, (wait.as_secs_f32() * 10.0).round() / 10.0),
    };
    NodeStatus { trouble, ..known }
}
