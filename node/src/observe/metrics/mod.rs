//! Collects the node's metrics for each request to `/metrics`. `exposition` formats them.
//!
//! Names and units follow the Prometheus conventions, and `deploy/monitoring` depends on them.

mod exposition;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bindery_directory::Directory;
use bindery_directory::command::FEATURE_LEVEL;
use bindery_raft::{Cluster, ClusterStatus, Role, SystemClock};
use parking_lot::Mutex;

use super::activity::Activity;
use super::activity::operations::{self, Totals};
use super::readiness::write_obstacles;
use crate::host::{disk, process};
use crate::replica::machine::Checkpoints;
use crate::replica::read::Reads;
use crate::replica::{data_dir, last_backup};
use crate::tls::Certificates;
use exposition::{Exposition, Kind};

/// The parts of the node that provide metrics.
pub struct Sources {
    pub cluster: Cluster,
    pub directory: Directory,
    pub reads: Reads,
    pub activity: Arc<Activity>,
    pub checkpoints: Arc<Mutex<Checkpoints>>,
    pub certificates: Certificates,
    /// The data directory.
    pub data: PathBuf,
    /// The configured memory limit of the process.
    pub memory_bytes: u64,
    /// The maximum number of concurrent LDAP connections.
    pub connections_max: u64,
    pub started: SystemTime,
}

impl Sources {
    /// Renders all metrics. Scanning the cache frames and log files takes milliseconds, so call
    /// this on a blocking thread.
    pub fn text(&self) -> String {
        let mut text = Exposition::default();
        self.node(&mut text);
        let status = self.cluster.status();
        consensus(&mut text, &status);
        self.reads(&mut text);
        self.ldap(&mut text);
        self.checkpoints(&mut text, &status);
        self.store(&mut text);
        self.changes(&mut text);
        self.disk(&mut text);
        self.certificates(&mut text);
        let help = "Unix time of the last backup that is known to be complete.";
        text.known("bindery_last_backup_timestamp_seconds", help, last_backup::last_s(&self.directory.view()));
        text.finish()
    }

    fn node(&self, text: &mut Exposition) {
        let version = [("version", env!("CARGO_PKG_VERSION"))];
        text.family("bindery_build_info", Kind::Gauge, "Version of this node, always 1.").sample(&version, 1);
        let help = "Highest feature level that this node supports.";
        text.gauge("bindery_feature_level_supported", help, FEATURE_LEVEL);
        let help = "1 while this node's data differs from that of the majority, else 0.";
        text.gauge("bindery_diverged", help, u8::from(self.cluster.has_diverged()));
        let started = self.started.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        text.gauge("process_start_time_seconds", "Unix time at which this node started.", started);
        let cpu = process::cpu_ms() as f64 / 1e3;
        text.counter("process_cpu_seconds_total", "CPU time used by this node.", cpu);
        text.known("process_resident_memory_bytes", "Resident memory of this node.", process::resident_bytes());
        text.known("process_open_fds", "Open file descriptors.", process::open_descriptors());
        text.gauge("bindery_memory_limit_bytes", "Configured memory limit of the process.", self.memory_bytes);
        let is_ready = write_obstacles(&self.cluster, &self.directory, &self.reads, &SystemClock).is_empty();
        text.gauge("bindery_ready_for_writes", "1 while /ready?write returns 200, else 0.", u8::from(is_ready));
    }

    fn reads(&self, text: &mut Exposition) {
        text.counter(
            "bindery_unconfirmed_reads_total",
            "Reads answered from the last applied state, because no quorum could be reached.",
            self.reads.fallbacks(),
        );
        let cut_off = u8::from(self.reads.quorum_lost_at().is_some());
        text.gauge("bindery_reads_unconfirmed", "1 while reads are served without a quorum, else 0.", cut_off);
    }

    fn ldap(&self, text: &mut Exposition) {
        let activity = &self.activity;
        let totals = activity.operations.totals();
        operations(text, &totals);
        let help = "Entries returned by searches.";
        text.counter("bindery_ldap_entries_sent_total", help, totals.entries);
        let help = "Searches that examined far more entries than they returned. An index would help.";
        text.counter("bindery_ldap_unindexed_searches_total", help, totals.unindexed);
        let help = "Pauses that long searches made, so that other requests stayed fast.";
        text.counter("bindery_ldap_search_pauses_total", help, totals.pauses);
        text.gauge("bindery_ldap_connections", "Open LDAP connections.", activity.open_connections());
        let help = "Maximum number of concurrent LDAP connections. Further clients have to wait.";
        text.gauge("bindery_ldap_connections_limit", help, self.connections_max);
        text.counter("bindery_ldap_connections_total", "LDAP connections since startup.", activity.connections());
        let (answered, unanswered) = activity.pass_through.totals();
        let help = "Passwords that a server of ldap.pass_through has accepted or refused.";
        text.counter("bindery_pass_through_answered_total", help, answered);
        let help = "Passwords for which no server of ldap.pass_through gave a usable answer.";
        text.counter("bindery_pass_through_unanswered_total", help, unanswered);
    }

    fn checkpoints(&self, text: &mut Exposition, status: &ClusterStatus) {
        let checkpoints = *self.checkpoints.lock();
        text.counter("bindery_checkpoints_total", "Checkpoints since startup.", checkpoints.count);
        let age = Instant::now().saturating_duration_since(checkpoints.last).as_secs_f64();
        text.gauge("bindery_checkpoint_age_seconds", "Time since the last checkpoint or startup.", age);
        let took = checkpoints.took.map(|took| took.as_secs_f64());
        text.known("bindery_checkpoint_duration_seconds", "Duration of the last checkpoint.", took);
        let behind = status.applied.map(|applied| applied.index.saturating_sub(self.directory.checkpointed_index()));
        let help = "Log entries that would be replayed after a crash.";
        text.known("bindery_checkpoint_behind_entries", help, behind);
    }

    fn store(&self, text: &mut Exposition) {
        let stats = self.directory.store_stats();
        let (cache, space, io) = (stats.cache, stats.space, stats.io);
        let block = stats.file_bytes.checked_div(space.blocks).unwrap_or(0);
        let mut frames =
            text.family("bindery_cache_frames", Kind::Gauge, "Frames of 4 KiB in the page cache, by state.");
        let states = [
            ("free", cache.free),
            ("clean", cache.clean),
            ("dirty", cache.dirty),
            ("retired", cache.retired),
            ("taken", cache.taken),
        ];
        for (state, count) in states {
            frames.sample(&[("state", state)], count);
        }
        text.counter("bindery_cache_hits_total", "Page lookups served from the cache.", cache.hits);
        text.counter("bindery_cache_page_ins_total", "Pages read from disk.", cache.page_ins);
        text.counter(
            "bindery_cache_write_backs_total",
            "Pages written between checkpoints to free cache memory.",
            cache.write_backs,
        );
        text.counter("bindery_cache_trickled_total", "Dirty pages written back early.", cache.trickled);
        text.counter("bindery_cache_evictions_total", "Pages evicted from the cache.", cache.evictions);
        let help = "Runs of adjacent frames evicted to fit a larger page.";
        text.counter("bindery_cache_window_evictions_total", help, cache.window_evictions);
        let help = "Page reads that bypassed the cache because no frame was available.";
        text.counter("bindery_cache_private_reads_total", help, cache.private_reads);
        let help = "Total time that threads waited for cache memory.";
        text.counter("bindery_cache_stall_seconds_total", help, cache.stall_ns as f64 / 1e9);

        let orders: Vec<String> =
            (0..cache.allocator.free_runs_per_order.len()).map(|order| order.to_string()).collect();
        let mut runs = text.family("bindery_buddy_free_runs", Kind::Gauge, "Free runs of 2^order frames.");
        for (order, count) in orders.iter().zip(cache.allocator.free_runs_per_order) {
            runs.sample(&[("order", order)], count);
        }
        let help = "Fraction of free memory in runs too small for a page of 2^order frames.";
        let mut fragmentation = text.family("bindery_buddy_fragmentation_ratio", Kind::Gauge, help);
        for (order, label) in orders.iter().enumerate().skip(1) {
            fragmentation.sample(&[("order", label)], cache.allocator.external_fragmentation(order as u8));
        }

        text.gauge("bindery_store_bytes", "Size of the store's file.", stats.file_bytes);
        text.gauge(
            "bindery_store_used_bytes",
            "Part of the store's file that holds the directory.",
            stats.live_bytes(),
        );
        let help = "Part of the store's file that readers of older versions still need.";
        text.gauge("bindery_store_deferred_bytes", help, space.deferred * block);
        text.counter("bindery_store_reads_total", "Read calls to the store's file.", io.reads);
        text.counter("bindery_store_writes_total", "Write calls to the store's file.", io.writes);
        text.counter("bindery_store_read_bytes_total", "Bytes read from the store's file.", io.bytes_read);
        text.counter("bindery_store_written_bytes_total", "Bytes written to the store's file.", io.bytes_written);
        text.counter("bindery_store_syncs_total", "Syncs of the store's file.", io.syncs);
    }

    fn changes(&self, text: &mut Exposition) {
        let view = self.directory.view();
        if let Some(history) = view.history() {
            text.gauge("bindery_history_bytes", "Size of the records in the history.", history.bytes);
            let help = "Unix time after which the history has every change.";
            text.gauge("bindery_history_floor_timestamp_seconds", help, history.floor.mark.time_us / 1_000_000);
        }
        let help = "Renames and deletions whose references are still being updated.";
        text.gauge("bindery_unfinished_reference_updates", help, view.unfinished_repairs());
    }

    fn certificates(&self, text: &mut Exposition) {
        let certificates = self.certificates.in_use();
        if certificates.is_empty() {
            return;
        }
        let help = "Unix time at which a certificate of this node expires.";
        let mut ends = text.family("bindery_certificate_expiry_timestamp_seconds", Kind::Gauge, help);
        for certificate in certificates {
            ends.sample(&[("purpose", certificate.purpose)], certificate.validity.ends_s());
        }
    }

    fn disk(&self, text: &mut Exposition) {
        text.gauge(
            "bindery_log_bytes",
            "Size of the replicated log on disk.",
            disk::taken_bytes(&self.data.join("raft")),
        );
        if let Some(space) = data_dir::fullest_disk(&self.data) {
            text.gauge("bindery_disk_free_bytes", "Free space for the data directory.", space.free_bytes);
            text.gauge("bindery_disk_size_bytes", "Size of the file system of the data directory.", space.size_bytes);
        }
    }
}

const ROLES: [(Role, &str); 6] = [
    (Role::Joining, "joining"),
    (Role::Learner, "learner"),
    (Role::Follower, "follower"),
    (Role::Candidate, "candidate"),
    (Role::Leader, "leader"),
    (Role::Stopped, "stopped"),
];

fn consensus(text: &mut Exposition, status: &ClusterStatus) {
    let mut role =
        text.family("bindery_raft_role", Kind::Gauge, "1 for this node's current role, 0 for the other roles.");
    for (known, name) in ROLES {
        role.sample(&[("role", name)], u8::from(status.role == known));
    }
    text.gauge("bindery_raft_leader_known", "Whether this node knows a leader.", u8::from(status.leader.is_some()));
    let help = "Whether a node of another cluster keeps calling this one as its member.";
    text.gauge("bindery_raft_foreign_caller", help, u8::from(status.has_foreign_caller));
    text.gauge("bindery_raft_term", "Current Raft term of this node.", status.term);
    let applied = status.applied.map(|position| position.index);
    text.known("bindery_raft_commit_index", "Highest log index known to be committed.", status.commit);
    text.known("bindery_raft_applied_index", "Highest log index applied here.", applied);
    text.known("bindery_raft_last_log_index", "Last log index on this node.", status.last_log);
    let voters = status.members.iter().filter(|member| member.full_voter).count();
    let mut members = text.family("bindery_raft_members", Kind::Gauge, "Members of the cluster.");
    members.sample(&[("votes", "yes")], voters);
    members.sample(&[("votes", "no")], status.members.len() - voters);

    // Only the leader tracks the progress of its peers.
    let peers: Vec<_> = status.members.iter().filter(|member| Some(member.id) != status.node_id).collect();
    if status.role != Role::Leader || peers.is_empty() {
        return;
    }
    let end = status.last_log.unwrap_or(0);
    let help = "Log entries that a peer does not have yet, as seen by the leader.";
    let mut lag = text.family("bindery_raft_peer_lag_entries", Kind::Gauge, help);
    for peer in &peers {
        lag.sample(&[("peer", &peer.name)], end.saturating_sub(peer.matched.unwrap_or(0)));
    }
    let help = "Time since the leader last heard from a peer, or since the peer's disk began to hang.";
    let mut contact = text.family("bindery_raft_peer_contact_seconds", Kind::Gauge, help);
    for peer in &peers {
        if let Some(ms) = peer.last_contact_ms {
            contact.sample(&[("peer", &peer.name)], ms as f64 / 1e3);
        }
    }
}

/// Writes the counts by operation and result, and a latency histogram for each operation.
fn operations(text: &mut Exposition, totals: &Totals) {
    let mut counts =
        text.family("bindery_ldap_operations_total", Kind::Counter, "Answered LDAP operations, by result.");
    for operation in &totals.operations {
        for (code, count) in &operation.by_code {
            let result = code.name().map_or_else(|| code.0.to_string(), str::to_owned);
            counts.sample(&[("operation", operation.operation.name()), ("result", &result)], count);
        }
    }
    let help = "Time from a request's arrival to its answer.";
    let mut times = text.family("bindery_ldap_operation_duration_seconds", Kind::Histogram, help);
    for operation in totals.operations.iter().filter(|operation| operation.count() > 0) {
        let name = ("operation", operation.operation.name());
        let mut sum = 0;
        for (bucket, count) in operation.by_time.iter().enumerate() {
            sum += count;
            let bound = operations::bound_s(bucket).map_or_else(|| "+Inf".to_owned(), |bound| bound.to_string());
            times.suffixed("_bucket", &[name, ("le", &bound)], sum);
        }
        times.suffixed("_sum", &[name], operation.time.as_secs_f64());
        times.suffixed("_count", &[name], sum);
    }
}
