//! `bindery status`: shows the state of every node.

use std::io::{IsTerminal, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bindery_proto::admin::{CertificateStatus, NodeStatus, Role, StatusReply, StatusRequest};
use clap::Args;
use serde::Serialize;

use super::healthcheck::{self, Finding};
use crate::connect::{Client, ConnectArgs};
use crate::error::{CtlError, EXIT_DONE, EXIT_REFUSED};
use crate::output::{self, Format, FormatArgs, NOTHING};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const DAY_S: i64 = 86_400;

/// Show every node: role, term, replication progress, size, memory, and any problems
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery status\n  bindery status --watch\n  bindery status -o json | jq '.nodes[].lag'\n  \
    bindery status --check    (exit status 0 OK, 1 warning, 2 critical, 3 unknown)\n  \
    bindery status --local    (exit status 1 if the node is not ready)"
)]
pub struct StatusArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// Refresh every second until interrupted
    #[arg(long)]
    watch: bool,
    /// Query only the connected node; exit with status 1 if it is not ready
    #[arg(long)]
    local: bool,
    /// Report the most severe problem in the exit status, like a Nagios plug-in
    #[arg(long, conflicts_with = "watch")]
    check: bool,
}

/// The JSON output. Field names are stable.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    cluster_id: Option<&'a str>,
    answered_by: &'a str,
    leader: Option<&'a str>,
    term: u64,
    commit: Option<u64>,
    changing: bool,
    /// Unix time in seconds.
    last_backup_s: Option<u64>,
    nodes: Vec<PrintedNode<'a>>,
    warnings: Vec<Finding<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedNode<'a> {
    name: &'a str,
    id: Option<u64>,
    address: &'a str,
    /// With `--local`, nothing is known about the other nodes. Scripts rely on the set of roles,
    /// so theirs stays "unreachable".
    asked: bool,
    reachable: bool,
    role: &'static str,
    voter: bool,
    term: Option<u64>,
    commit: Option<u64>,
    applied: Option<u64>,
    /// The number of committed log entries that this node has not applied yet.
    lag: Option<u64>,
    last_log: Option<u64>,
    purged: Option<u64>,
    checkpoint: Option<u64>,
    store_bytes: Option<u64>,
    resident_bytes: Option<u64>,
    memory_bytes: Option<u64>,
    version: Option<&'a str>,
    uptime_s: Option<u64>,
    pid: Option<u32>,
    ldap: &'a [String],
    unconfirmed_reads: Option<u64>,
    connections: Option<u64>,
    connections_limit: Option<u64>,
    disk_free_bytes: Option<u64>,
    disk_size_bytes: Option<u64>,
    certificates: Vec<PrintedCertificate<'a>>,
    ready: bool,
    trouble: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct PrintedCertificate<'a> {
    /// The configuration section: `cluster.tls` or `ldap.tls`.
    purpose: &'a str,
    /// Unix time in seconds.
    expires_s: i64,
}

pub(crate) async fn run(args: StatusArgs) -> Result<u8, CtlError> {
    if !args.watch {
        let reply = match fetch(&args).await {
            Err(error) if args.check => return healthcheck::unknown(args.format.output, &error),
            reply => reply?,
        };
        print(&reply, &args, false)?;
        return Ok(exit_status(&args, &reply));
    }
    let screen = std::io::stdout().is_terminal() && args.format.output == Format::Table;
    while !output::reader_has_left() {
        // `fetch` reconnects each time, so it fails over to the next endpoint if a node is down.
        match fetch(&args).await {
            Ok(reply) => print(&reply, &args, screen)?,
            Err(error @ CtlError::Usage(_)) => return Err(error),
            Err(error) if args.format.output == Format::Json => output::note(&error.to_string()),
            Err(error) => {
                clear(screen)?;
                output::line(&error.to_string())?;
            }
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
    Ok(EXIT_DONE)
}

fn exit_status(args: &StatusArgs, reply: &StatusReply) -> u8 {
    if args.check {
        return healthcheck::exit_status(healthcheck::worst(&reply.warnings));
    }
    let ready = reply.nodes.iter().any(|node| node.name == reply.answered_by && node.ready);
    if args.local && !ready { EXIT_REFUSED } else { EXIT_DONE }
}

async fn fetch(args: &StatusArgs) -> Result<StatusReply, CtlError> {
    let mut connection = args.connect.connect().await?;
    let reply = connection.read(StatusRequest { local: args.local, activity: false }, Client::get_status).await?;
    Ok(reply)
}

fn clear(screen: bool) -> Result<(), CtlError> {
    if screen {
        // Move the cursor home and erase from there. That flickers less than a full clear.
        let mut out = std::io::stdout();
        out.write_all(b"\x1b[H\x1b[J").map_err(|error| CtlError::stdout(&error))?;
    }
    Ok(())
}

fn print(reply: &StatusReply, args: &StatusArgs, screen: bool) -> Result<(), CtlError> {
    let printed = printed(reply, args.local);
    clear(screen)?;
    match args.format.output {
        Format::Json => output::json(&printed),
        Format::Table => {
            output::line(&headline(&printed))?;
            let mut table = output::table(&[
                "NODE",
                "ID",
                "ROLE",
                "TERM",
                "APPLIED",
                "LAG",
                "CLIENTS",
                "STORE",
                "DISK FREE",
                "MEMORY",
                "CERTIFICATE",
                "VERSION",
            ]);
            let now_s = unix_time().as_secs();
            for node in &printed.nodes {
                table.add_row(row(&printed, node, now_s));
            }
            output::print_table(&table)?;
            output::line(&last_backup(printed.last_backup_s))?;
            let level = reply.feature_level;
            if reply.nodes.iter().any(|node| node.ready && node.feature_level > level) {
                let advice = "once all nodes are upgraded, \"bindery feature raise\" enables more";
                output::line(&format!("feature level: {level}; {advice}"))?;
            }
            for node in printed.nodes.iter() {
                if let Some(trouble) = node.trouble {
                    output::line(&format!("{}: {trouble}", node.name))?;
                }
            }
            // The "serving" warnings repeat the `trouble` lines above.
            for warning in printed.warnings.iter().filter(|warning| warning.check != "serving") {
                let node = warning.node.map_or_else(String::new, |node| format!("{node}: "));
                let remedy = warning.remedy.unwrap_or_default();
                output::line(&format!("{}: {node}{}; {remedy}", warning.level, warning.what))?;
            }
            Ok(())
        }
    }
}

fn headline(printed: &Printed<'_>) -> String {
    let answering = printed.nodes.iter().filter(|node| node.reachable).count();
    let nodes = printed.nodes.len();
    let leader = match printed.leader {
        Some(leader) => format!("{leader} is the leader in term {}", printed.term),
        None => format!("no leader: writes are blocked on {}", printed.answered_by),
    };
    let changing = if printed.changing { ", membership is changing" } else { "" };
    match printed.cluster_id {
        None => format!("{} is looking for its cluster", printed.answered_by),
        Some(_) if printed.nodes.iter().any(|node| !node.asked) => {
            format!("asked only {} of {nodes} nodes, {leader}{changing}", printed.answered_by)
        }
        Some(_) => format!("{answering} of {nodes} nodes reachable, {leader}{changing}"),
    }
}

fn last_backup(at_s: Option<u64>) -> String {
    let Some(at_s) = at_s else { return "last backup: never".to_owned() };
    format!("last backup: {} ago", indicatif::HumanDuration(unix_time().saturating_sub(Duration::from_secs(at_s))))
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Formats the time until the first of the certificates expires.
fn certificate(certificates: &[PrintedCertificate<'_>], now_s: u64) -> String {
    let Some(first_s) = certificates.iter().map(|certificate| certificate.expires_s).min() else {
        return NOTHING.to_owned();
    };
    match first_s.saturating_sub_unsigned(now_s) {
        left_s if left_s <= 0 => "expired".to_owned(),
        left_s => format!("{} days", left_s / DAY_S),
    }
}

fn row(printed: &Printed<'_>, node: &PrintedNode<'_>, now_s: u64) -> Vec<String> {
    let role = match node.role {
        _ if !node.asked => "not asked",
        // A leader keeps its role without a quorum, but then reports that there is no leader.
        "leader" if printed.leader.is_none() && node.name == printed.answered_by => "isolated",
        role => role,
    };
    let size = |bytes: Option<u64>| bytes.map_or_else(|| NOTHING.to_owned(), output::bytes);
    let memory = match (node.resident_bytes, node.memory_bytes) {
        (Some(resident), Some(memory)) => format!("{} of {}", output::bytes(resident), output::bytes(memory)),
        (resident, _) => size(resident),
    };
    vec![
        node.name.to_owned(),
        output::id(node.id),
        role.to_owned(),
        output::known(node.term),
        output::known(node.applied),
        output::known(node.lag),
        output::known(node.connections),
        size(node.store_bytes),
        size(node.disk_free_bytes),
        memory,
        certificate(&node.certificates, now_s),
        node.version.unwrap_or(NOTHING).to_owned(),
    ]
}

fn printed(reply: &StatusReply, local: bool) -> Printed<'_> {
    fn some(text: &str) -> Option<&str> {
        (!text.is_empty()).then_some(text)
    }
    let lag = |node: &'_ NodeStatus| -> Option<u64> {
        // `reply.commit` is the highest commit index that any node reported.
        let commit = reply.commit?;
        node.applied.map(|applied| commit.saturating_sub(applied))
    };
    Printed {
        cluster_id: some(&reply.cluster_id),
        answered_by: &reply.answered_by,
        leader: some(&reply.leader),
        term: reply.term,
        commit: reply.commit,
        changing: reply.changing,
        last_backup_s: reply.last_backup_s,
        warnings: reply.warnings.iter().map(healthcheck::finding).collect(),
        nodes: reply
            .nodes
            .iter()
            .map(|status| PrintedNode {
                name: &status.name,
                id: status.id,
                address: &status.address,
                asked: status.reachable || !local,
                reachable: status.reachable,
                role: if status.reachable { role(status.role()) } else { "unreachable" },
                voter: status.voter,
                term: status.reachable.then_some(status.term),
                commit: status.commit,
                applied: status.applied,
                lag: lag(status),
                last_log: status.last_log,
                purged: status.purged,
                checkpoint: status.checkpoint,
                store_bytes: status.store_bytes,
                resident_bytes: status.resident_bytes,
                memory_bytes: status.memory_bytes,
                version: some(&status.version),
                uptime_s: status.reachable.then_some(status.uptime_s),
                pid: status.reachable.then_some(status.pid),
                ldap: &status.ldap,
                unconfirmed_reads: status.reachable.then_some(status.unconfirmed_reads),
                connections: status.connections,
                connections_limit: status.connections_limit,
                disk_free_bytes: status.disk_free_bytes,
                disk_size_bytes: status.disk_size_bytes,
                certificates: status.certificates.iter().map(certificate_of).collect(),
                ready: status.ready,
                trouble: some(&status.trouble),
            })
            .collect(),
    }
}

fn certificate_of(CertificateStatus { purpose, expires_s, .. }: &CertificateStatus) -> PrintedCertificate<'_> {
    PrintedCertificate { purpose, expires_s: *expires_s }
}

pub(crate) fn role(role: Role) -> &'static str {
    match role {
        Role::Unspecified => "unknown",
        Role::Joining => "joining",
        Role::Learner => "learner",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Stopped => "stopped",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply() -> StatusReply {
        StatusReply {
            time_ahead_s: None,
            cluster_id: "c0ffee".into(),
            answered_by: "node1".into(),
            leader: "node1".into(),
            term: 3,
            commit: Some(100),
            changing: false,
            last_backup_s: None,
            feature_level: 1,
            warnings: Vec::new(),
            outsiders: Vec::new(),
            nodes: vec![
                NodeStatus {
                    name: "node1".into(),
                    id: Some(1),
                    reachable: true,
                    role: Role::Leader.into(),
                    applied: Some(97),
                    ..NodeStatus::default()
                },
                NodeStatus { name: "node2".into(), trouble: "connection refused".into(), ..NodeStatus::default() },
            ],
        }
    }

    #[test]
    fn lag_is_counted_from_the_commit_index() {
        let reply = reply();
        let printed = printed(&reply, false);
        assert_eq!(printed.nodes[0].lag, Some(3));
        assert_eq!(printed.nodes[1].lag, None);
        assert_eq!(printed.nodes[1].role, "unreachable");
        assert_eq!(headline(&printed), "1 of 2 nodes reachable, node1 is the leader in term 3");
    }

    #[test]
    fn the_certificate_that_expires_first_is_shown() {
        let certificates = |ends: &[i64]| -> Vec<PrintedCertificate<'_>> {
            ends.iter().map(|expires_s| PrintedCertificate { purpose: "ldap.tls", expires_s: *expires_s }).collect()
        };
        assert_eq!(certificate(&certificates(&[]), 10), NOTHING);
        assert_eq!(certificate(&certificates(&[40 * DAY_S, 31 * DAY_S]), DAY_S as u64 - 1), "30 days");
        assert_eq!(certificate(&certificates(&[10, 40 * DAY_S]), 10), "expired");
    }

    #[test]
    fn json_field_names_are_stable() {
        let reply = reply();
        let json = serde_json::to_value(printed(&reply, false)).unwrap();
        let keys = |value: &serde_json::Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ");
        assert_eq!(keys(&json), "answered_by changing cluster_id commit last_backup_s leader nodes term warnings");
        assert_eq!(
            keys(&json["nodes"][0]),
            "address applied asked certificates checkpoint commit connections connections_limit disk_free_bytes disk_size_bytes id lag \
             last_log ldap memory_bytes name pid purged reachable ready resident_bytes role store_bytes term trouble \
             unconfirmed_reads uptime_s version voter"
        );
    }
}
