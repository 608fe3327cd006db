//! Checks the status of the cluster and its nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use bindery_proto::admin::{CertificateStatus, HealthFinding, HealthLevel, NodeStatus, Role, StatusReply};

use super::finding::{finding, ok};
use crate::host::units::{GIB, format_bytes};

/// Replication lag in log entries. For comparison, an apply batch has a few hundred.
const LAG_WARNING: u64 = 10_000;
/// A node this far behind serves data that is minutes old.
const LAG_CRITICAL: u64 = 1_000_000;
/// Free space thresholds. Below the absolute one, a checkpoint of a large directory may not fit.
const DISK_FREE_WARNING_PERCENT: u64 = 15;
const DISK_FREE_CRITICAL_PERCENT: u64 = 5;
const DISK_FREE_CRITICAL_BYTES: u64 = GIB / 4;
/// Open connections as a percentage of the connection limit.
const CONNECTIONS_WARNING_PERCENT: u64 = 90;
/// The resident size may exceed the configured memory by a tenth.
const MEMORY_WARNING_PERCENT: u64 = 110;
/// A missing backup is not a problem until some node has been up this long, because the cluster
/// may be new.
const FIRST_BACKUP_GRACE: Duration = Duration::from_secs(24 * 3600);
/// An older backup is too stale to be useful.
const BACKUP_AGE_WARNING: Duration = Duration::from_secs(8 * 24 * 3600);
/// Automatic renewal would have happened by this point, and manual renewal takes a few days.
const CERTIFICATE_WARNING: Duration = Duration::from_secs(21 * 24 * 3600);
const CERTIFICATE_CRITICAL: Duration = Duration::from_secs(3 * 24 * 3600);
/// The tolerated clock skew. Account lockouts and password expiry depend on every node's clock.
const CLOCK_SKEW_WARNING: Duration = Duration::from_secs(5);
/// A filter deserves an index once it has been used this often or has taken this long in total.
/// An operator's occasional search reaches neither.
const UNINDEXED_WARNING_SEARCHES: u64 = 100;
const UNINDEXED_WARNING_US: u64 = 5_000_000;

/// Runs the checks on `status` and returns all findings, including passed checks. `local` means
/// that only one node was queried. `now_s` is the Unix time.
pub fn of_status(status: &StatusReply, local: bool, now_s: u64) -> Vec<HealthFinding> {
    let mut findings = vec![leader(status), backup(status, now_s)];
    findings.extend(status.time_ahead_s.map(time_ahead));
    if !local {
        findings.extend([members(status), versions(status), features(status)]);
        findings.extend(split(status));
    }
    for node in status.nodes.iter().filter(|node| node.reachable) {
        findings.extend([serving(status, node), lag(status, node)]);
        findings.extend(peers(node));
        findings.extend(disk(node));
        findings.extend(memory(node));
        findings.extend(connections(node));
        findings.extend(clock(node));
        findings.extend(node.certificates.iter().map(|certificate| expiry(node, certificate, now_s)));
        findings.extend(node.certificates.iter().filter_map(|certificate| files(node, certificate)));
        findings.extend(unindexed(node));
        findings.extend(node.pass_through_faults.iter().map(|fault| pass_through(node, fault)));
    }
    findings
}

fn leader(status: &StatusReply) -> HealthFinding {
    if !status.leader.is_empty() {
        return ok("leader", "", format!("{} leads in term {}", status.leader, status.term));
    }
    // No leader calls a node that it has not admitted.
    if status.cluster_id.is_empty() {
        let what = "this node is not a member yet, so it cannot serve".to_owned();
        let remedy = "its log says what it waits for; ask another node about the cluster";
        return finding("leader", "", HealthLevel::Critical, what, remedy);
    }
    if let [leader] = leaders(status)[..]
        && leader != status.answered_by
    {
        let what = format!("{} does not hear {leader}, which acts as the leader", status.answered_by);
        let remedy = "check the network and the firewalls between them, and whether that node reaches a majority";
        return finding("leader", "", HealthLevel::Critical, what, remedy);
    }
    if let Some(other) = follower_elsewhere(status) {
        let what = format!("{} does not hear {}, which {} follows", status.answered_by, other.leader, other.name);
        return finding("leader", "", HealthLevel::Critical, what, "check the network and the firewalls between them");
    }
    let what = "there is no leader: writes fail, and reads cannot be confirmed".to_owned();
    let voters = status.nodes.iter().filter(|node| node.voter);
    let emptied = voters.clone().filter(|node| node.reachable && node.id.is_none()).count();
    let remedy = if emptied > 0 && emptied * 2 >= voters.count() {
        "half or more of the voters have an empty data directory: give them their data back, or see \"bindery recover\""
    } else {
        "start the nodes that are down: more than half of the voters must reach each other and be ready to vote"
    };
    finding("leader", "", HealthLevel::Critical, what, remedy)
}

/// Returns a member that hears a leader, although the node that answers hears none.
fn follower_elsewhere(status: &StatusReply) -> Option<&NodeStatus> {
    let follows = |node: &&NodeStatus| !node.leader.is_empty() && node.leader != status.answered_by;
    status.nodes.iter().find(follows).filter(|_| status.leader.is_empty())
}

/// Returns the names of the members and outsiders that act as the leader. A deposed one keeps its
/// role while its disk hangs, but it hears no quorum and so takes no writes.
pub fn leaders(status: &StatusReply) -> Vec<&str> {
    // The first release never says which leader it hears.
    let is_deposed = |node: &NodeStatus| node.feature_level > 1 && node.leader.is_empty() && node.term < status.term;
    names(status, |node| node.role() == Role::Leader && !is_deposed(node))
}

fn names(status: &StatusReply, is_meant: impl Fn(&NodeStatus) -> bool) -> Vec<&str> {
    let all = status.nodes.iter().chain(&status.outsiders);
    all.filter(|node| is_meant(node)).map(|node| node.name.as_str()).collect()
}

/// Reports nodes that are meant to form one cluster, but accept writes independently.
fn split(status: &StatusReply) -> Option<HealthFinding> {
    let foreign = names(status, |node| !node.cluster_id.is_empty() && node.cluster_id != status.cluster_id);
    let leaders = leaders(status);
    let what = if !foreign.is_empty() && !status.cluster_id.is_empty() {
        format!("peers of {} belong to another cluster: {}", status.answered_by, foreign.join(", "))
    } else if leaders.len() > 1 {
        format!("{} each act as the leader", leaders.join(" and "))
    } else if let called @ [_, ..] = &names(status, |node| node.has_foreign_caller)[..] {
        let what = format!("a node of another cluster keeps calling {} as its member", called.join(", "));
        let remedy = "after a restore or a recovery, stop all nodes of the old cluster, which serve old data and may \
                      take writes; dump them if they did, then empty their data directories";
        return Some(finding("split", "", HealthLevel::Critical, what, remedy));
    } else {
        return None;
    };
    let remedy = "if this lasts, each side takes writes that the other never sees: dump the side that you give up, and restart its nodes with empty data directories";
    Some(finding("split", "", HealthLevel::Critical, what, remedy))
}

fn members(status: &StatusReply) -> HealthFinding {
    // The finding about the leader reports this as critical.
    if status.cluster_id.is_empty() && status.nodes.len() == 1 {
        return ok("members", "", "this node knows no members yet".to_owned());
    }
    let away: Vec<&str> = status.nodes.iter().filter(|node| !node.reachable).map(|node| node.name.as_str()).collect();
    if away.is_empty() {
        let advice = bindery_ctl::member::even_voters(status.nodes.iter().filter(|node| node.voter).count());
        let advice = advice.map(|advice| format!(", but {advice}")).unwrap_or_default();
        return ok("members", "", format!("all {} nodes answer{advice}", status.nodes.len()));
    }
    let voters = status.nodes.iter().filter(|node| node.voter);
    let (all, up) = voters.fold((0, 0), |(all, up), node| (all + 1, up + u32::from(node.reachable)));
    // Whether the quorum would survive the loss of another voter.
    let spare = up * 2 > all + 2;
    let what = format!("no answer from {}", away.join(", "));
    let running = names(status, |node| node.tls_fails).join(", ");
    let remedy = if !running.is_empty() {
        &format!(
            "TLS fails at the address of {running}, where a node runs: check the certificates of both sides before \
             any restart, which would close the connections that still work; then start the nodes that are down"
        )
    } else if follower_elsewhere(status).is_some() {
        "check the network: other nodes still hear a leader"
    } else if spare {
        "restart it, or check the network if it runs; if it has lost its disk, start it with an empty data directory"
    } else if up * 2 > all && status.leader.is_empty() {
        "restart it: the other nodes have no leader without it"
    } else if up * 2 > all {
        "restart it soon, or check the network if it runs: if one more node fails, nothing can be written"
    } else {
        "restart them: nothing can be written until a majority of the voters is up; if they run, this node is cut off, \
         so ask one of them and check the network"
    };
    finding("members", "", if spare { HealthLevel::Warning } else { HealthLevel::Critical }, what, remedy)
}

fn versions(status: &StatusReply) -> HealthFinding {
    let mut versions: Vec<&str> =
        status.nodes.iter().filter(|node| node.reachable).map(|node| node.version.as_str()).collect();
    versions.sort_unstable();
    versions.dedup();
    if let [version] = versions[..] {
        let levels: BTreeSet<_> =
            status.nodes.iter().filter(|node| node.reachable).map(|node| node.feature_level).collect();
        let builds = if levels.len() > 1 { ", but not the same build; see \"bindery feature show\"" } else { "" };
        return ok("versions", "", format!("every node runs {version}{builds}"));
    }
    let what = format!("the nodes run different versions: {}", versions.join(", "));
    finding("versions", "", HealthLevel::Warning, what, "upgrade all nodes to the newest version, one at a time")
}

/// A low level is no fault: operators keep it for as long as they may want to downgrade.
fn features(status: &StatusReply) -> HealthFinding {
    let mut what = format!("the feature level is {}", status.feature_level);
    let too_old = status.nodes.iter().filter(|node| node.reachable && node.feature_level < status.feature_level);
    if let names @ [_, ..] = &too_old.map(|node| node.name.as_str()).collect::<Vec<_>>()[..] {
        let what = format!("{what}, which is too high for the version of {}", names.join(", "));
        return finding("features", "", HealthLevel::Critical, what, "upgrade it: until then it cannot get the data");
    }
    if status.nodes.iter().any(|node| node.feature_level > status.feature_level) {
        what.push_str("; once all nodes are upgraded, \"bindery feature raise\" enables more");
    }
    ok("features", "", what)
}

fn backup(status: &StatusReply, now_s: u64) -> HealthFinding {
    let remedy = "run \"bindery backup FILE\" regularly, and keep the file elsewhere";
    let Some(last) = status.last_backup_s else {
        if status.nodes.iter().all(|node| node.uptime_s < FIRST_BACKUP_GRACE.as_secs()) {
            return ok("backup", "", "there has never been a backup".to_owned());
        }
        return finding("backup", "", HealthLevel::Warning, "there has never been a backup".to_owned(), remedy);
    };
    let age = Duration::from_secs(now_s.saturating_sub(last));
    let what = format!("the last backup is {} old", age_text(age));
    if age > BACKUP_AGE_WARNING {
        return finding("backup", "", HealthLevel::Warning, what, remedy);
    }
    ok("backup", "", what)
}

fn time_ahead(ahead_s: u64) -> HealthFinding {
    let what = format!(
        "the directory's time is {} ahead of the clocks, so changes get that time and lockouts last until then",
        age_text(Duration::from_secs(ahead_s))
    );
    let remedy = "correct the clocks; if they are right, wait, or load a dump into a new cluster (docs/recovery.md)";
    finding("time", "", HealthLevel::Warning, what, remedy)
}

/// Formats `age` in the largest unit that gives a value of at least two.
pub fn age_text(age: Duration) -> String {
    let seconds = age.as_secs();
    match seconds {
        172_800.. => format!("{} days", seconds / 86_400),
        7_200.. => format!("{} hours", seconds / 3_600),
        120.. => format!("{} minutes", seconds / 60),
        _ => format!("{seconds} seconds"),
    }
}

fn serving(status: &StatusReply, node: &NodeStatus) -> HealthFinding {
    if node.trouble.is_empty() {
        let what = if status.leader.is_empty() { "waits for a leader" } else { "serves reads and accepts writes" };
        return ok("serving", &node.name, what.to_owned());
    }
    // A node that is joining or catching up only needs time, so that is not critical.
    let voters = || status.nodes.iter().filter(|node| node.voter);
    let stops_writes = node.disk_hangs && voters().filter(|node| node.disk_hangs).count() * 2 >= voters().count();
    let needs_operator = node.role() == Role::Stopped || node.damaged || node.writes_blocked || stops_writes;
    let level = if needs_operator { HealthLevel::Critical } else { HealthLevel::Warning };
    finding("serving", &node.name, level, node.trouble.clone(), "see the node's log for details")
}

fn lag(status: &StatusReply, node: &NodeStatus) -> HealthFinding {
    let lag = status.commit.unwrap_or(0).saturating_sub(node.applied.unwrap_or(0));
    let what = format!("{lag} log entries behind");
    let level = match lag {
        LAG_CRITICAL.. => HealthLevel::Critical,
        LAG_WARNING.. => HealthLevel::Warning,
        _ => return ok("lag", &node.name, what),
    };
    finding(
        "lag",
        &node.name,
        level,
        what,
        "check its disk and CPU load: it applies the log more slowly than the other nodes",
    )
}

fn peers(node: &NodeStatus) -> Option<HealthFinding> {
    let what = "its cluster.peers names no other member, so it could not rejoin after losing its disk";
    let remedy = "list all members in its cluster.peers, and restart it";
    node.lists_no_member.then(|| finding("peers", &node.name, HealthLevel::Warning, what.to_owned(), remedy))
}

fn disk(node: &NodeStatus) -> Option<HealthFinding> {
    let (free, size) = (node.disk_free_bytes?, node.disk_size_bytes?);
    let percent = free.saturating_mul(100).checked_div(size)?;
    let what = format!("{} of {} free ({percent} %)", format_bytes(free), format_bytes(size));
    let level = if free < DISK_FREE_CRITICAL_BYTES || percent < DISK_FREE_CRITICAL_PERCENT {
        HealthLevel::Critical
    } else if percent < DISK_FREE_WARNING_PERCENT {
        HealthLevel::Warning
    } else {
        return Some(ok("disk", &node.name, what));
    };
    Some(finding("disk", &node.name, level, what, "free up space, or move its data directory to a larger disk"))
}

fn memory(node: &NodeStatus) -> Option<HealthFinding> {
    let (resident, limit) = (node.resident_bytes?, node.memory_bytes?);
    let what = format!("{} resident, {} configured", format_bytes(resident), format_bytes(limit));
    if resident.saturating_mul(100) <= limit.saturating_mul(MEMORY_WARNING_PERCENT) {
        return Some(ok("memory", &node.name, what));
    }
    let remedy = "restart it, and report this: it should never happen";
    Some(finding("memory", &node.name, HealthLevel::Warning, what, remedy))
}

fn connections(node: &NodeStatus) -> Option<HealthFinding> {
    let (open, limit) = (node.connections?, node.connections_limit?);
    let what = format!("{open} of {limit} connections");
    if open.saturating_mul(100) < limit.saturating_mul(CONNECTIONS_WARNING_PERCENT) {
        return Some(ok("connections", &node.name, what));
    }
    let remedy = "clients beyond the limit must wait: raise the node's memory (and ulimit -n, if its log says so), or spread the clients over the nodes";
    Some(finding("connections", &node.name, HealthLevel::Warning, what, remedy))
}

fn clock(node: &NodeStatus) -> Option<HealthFinding> {
    let ahead_us = node.clock_ahead_us?;
    let off = Duration::from_micros(ahead_us.unsigned_abs());
    let what =
        format!("its clock is {} {} the others", age_text(off), if ahead_us < 0 { "behind" } else { "ahead of" });
    if off < CLOCK_SKEW_WARNING {
        return Some(ok("clock", &node.name, what));
    }
    Some(finding(
        "clock",
        &node.name,
        HealthLevel::Warning,
        what,
        "set the clock and keep it synchronised (chrony, systemd-timesyncd)",
    ))
}

fn expiry(node: &NodeStatus, certificate: &CertificateStatus, now_s: u64) -> HealthFinding {
    let expires_s = u64::try_from(certificate.expires_s).unwrap_or(0);
    let left_s = expires_s.saturating_sub(now_s);
    if left_s > 0 && !certificate.fault.is_empty() {
        let what = format!("clients refuse the certificate of {}, because {}", certificate.purpose, certificate.fault);
        let remedy = "replace it; the node reads it without a restart";
        return finding("certificates", &node.name, HealthLevel::Critical, what, remedy);
    }
    let time = age_text(Duration::from_secs(expires_s.abs_diff(now_s)));
    let when = if left_s == 0 { format!("expired {time} ago") } else { format!("expires in {time}") };
    let (whose, remedy) = match certificate.expires_with_issuer {
        true => ("the issuer's certificate in", "get a new chain from your CA"),
        false => ("the certificate of", "renew it (\"bindery certs renew\", if Bindery issued it)"),
    };
    let what = format!("{whose} {} {when}", certificate.purpose);
    let level = match Duration::from_secs(left_s) {
        left if left < CERTIFICATE_CRITICAL => HealthLevel::Critical,
        left if left < CERTIFICATE_WARNING => HealthLevel::Warning,
        _ => return ok("certificates", &node.name, what),
    };
    finding("certificates", &node.name, level, what, &format!("{remedy}; the node reads it without a restart"))
}

fn files(
    node: &NodeStatus,
    CertificateStatus { purpose, unusable_files, .. }: &CertificateStatus,
) -> Option<HealthFinding> {
    let what = format!("the changed files of {purpose} cannot be used: {unusable_files}");
    let remedy = "correct them before the node restarts, because it then has no others";
    (!unusable_files.is_empty()).then(|| finding("certificates", &node.name, HealthLevel::Warning, what, remedy))
}

fn pass_through(node: &NodeStatus, fault: &str) -> HealthFinding {
    let what = format!("a server of ldap.pass_through could not verify a password: {fault}");
    let remedy = "check that server and the network; {SASL} logins fail while none of them answers";
    finding("pass-through", &node.name, HealthLevel::Warning, what, remedy)
}

fn unindexed(node: &NodeStatus) -> Option<HealthFinding> {
    let activity = node.activity.as_ref()?;
    let mut shapes = activity.searches.iter().filter(|shape| shape.unindexed > 0);
    let costly = shapes
        .clone()
        .find(|shape| shape.unindexed >= UNINDEXED_WARNING_SEARCHES || shape.time_us >= UNINDEXED_WARNING_US);
    let Some(worst) = costly.or(shapes.next()) else {
        return Some(ok("indexes", &node.name, "no search lacked an index".to_owned()));
    };
    let what = format!(
        "{} searches lacked an index, most often {} ({} times, {} ms each)",
        activity.unindexed_searches,
        worst.filter,
        worst.searches,
        worst.time_us / 1_000 / worst.searches.max(1)
    );
    if costly.is_none() {
        return Some(ok("indexes", &node.name, what));
    }
    let remedy =
        "index the attributes in the filter (\"bindery index add ATTR eq,sub\"); \"bindery explain\" shows what helps";
    Some(finding("indexes", &node.name, HealthLevel::Warning, what, remedy))
}

#[cfg(test)]
mod tests {
    use super::super::finding::warnings;
    use super::*;

    const NOW_S: u64 = 1_800_000_000;

    fn node(name: &str) -> NodeStatus {
        NodeStatus {
            name: name.into(),
            reachable: true,
            voter: true,
            version: "1.0.0".into(),
            applied: Some(100),
            disk_free_bytes: Some(50 * GIB),
            disk_size_bytes: Some(100 * GIB),
            connections: Some(1),
            uptime_s: 2 * 86_400,
            connections_limit: Some(100),
            ..NodeStatus::default()
        }
    }

    fn certificate(days_left: i64) -> CertificateStatus {
        let expires_s = NOW_S as i64 + days_left * 86_400;
        CertificateStatus { purpose: "ldap.tls".into(), expires_s, ..CertificateStatus::default() }
    }

    fn healthy() -> StatusReply {
        StatusReply {
            cluster_id: "ours".into(),
            leader: "a".into(),
            commit: Some(100),
            nodes: vec![node("a"), node("b"), node("c")],
            last_backup_s: Some(NOW_S - 3600),
            ..StatusReply::default()
        }
    }

    fn found(change: impl FnOnce(&mut StatusReply)) -> Vec<(String, String, HealthLevel)> {
        let mut status = healthy();
        change(&mut status);
        let warnings = warnings(of_status(&status, false, NOW_S));
        assert!(warnings.iter().all(|finding| !finding.remedy.is_empty()), "{warnings:?}");
        warnings.into_iter().map(|finding| (finding.check.clone(), finding.node.clone(), finding.level())).collect()
    }

    fn one(check: &str, node: &str, level: HealthLevel) -> Vec<(String, String, HealthLevel)> {
        vec![(check.to_owned(), node.to_owned(), level)]
    }

    #[test]
    fn a_deposed_leader_is_a_split_only_if_it_can_still_write() {
        let with_old_leader = |hears: &str, feature_level| {
            found(|status| {
                status.nodes[1].feature_level = feature_level;
                (status.term, status.nodes[0].term, status.nodes[1].term) = (2, 2, 1);
                (status.nodes[0].leader, status.nodes[1].leader) = ("a".into(), hears.into());
                status.nodes[..2].iter_mut().for_each(|node| node.set_role(Role::Leader));
            })
        };
        assert_eq!(with_old_leader("", 8), []);
        assert_eq!(with_old_leader("", 1), one("split", "", HealthLevel::Critical));
        assert_eq!(with_old_leader("b", 8), one("split", "", HealthLevel::Critical));
    }

    #[test]
    fn hanging_disks_are_critical_once_they_stop_writes() {
        let levels = |count: usize| {
            let hang = |node: &mut NodeStatus| (node.disk_hangs, node.trouble) = (true, "hangs".into());
            let findings = found(|status| status.nodes[..count].iter_mut().for_each(hang));
            findings.into_iter().map(|(.., level)| level).collect::<Vec<_>>()
        };
        assert_eq!((levels(1), levels(2)), (vec![HealthLevel::Warning], vec![HealthLevel::Critical; 2]));
    }

    #[test]
    fn a_node_that_waits_to_join_does_not_claim_that_all_members_answer() {
        let alone = StatusReply { nodes: vec![node("a")], ..healthy() };
        assert_eq!(members(&alone).what, "all 1 nodes answer");
        let waiting = StatusReply { cluster_id: String::new(), leader: String::new(), ..alone };
        assert_eq!(members(&waiting).what, "this node knows no members yet");
        assert_eq!(leader(&waiting).level(), HealthLevel::Critical);
    }

    #[test]
    fn an_expired_certificate_is_called_expired() {
        assert_eq!(expiry(&node("a"), &certificate(-3), NOW_S).what, "the certificate of ldap.tls expired 3 days ago");
    }

    #[test]
    fn a_low_feature_level_is_mentioned_without_a_warning() {
        for level in [1, 2] {
            let mut status = StatusReply { feature_level: level, ..healthy() };
            status.nodes.iter_mut().for_each(|node| node.feature_level = 2);
            let findings = of_status(&status, false, NOW_S);
            assert_eq!(findings.iter().any(|finding| finding.what.contains("feature raise")), level == 1);
            assert_eq!(warnings(findings), []);
        }
    }

    #[test]
    fn each_problem_triggers_only_its_own_check() {
        use HealthLevel::{Critical, Warning};
        assert_eq!(found(|_| ()), []);
        assert_eq!(found(|status| status.leader.clear()), one("leader", "", Critical));
        assert_eq!(found(|status| status.last_backup_s = None), one("backup", "", Warning));
        let new = |status: &mut StatusReply| {
            status.last_backup_s = None;
            status.nodes.iter_mut().for_each(|node| node.uptime_s = 3_600);
        };
        assert_eq!(found(new), []);
        assert_eq!(found(|status| status.last_backup_s = Some(NOW_S - 9 * 86_400)), one("backup", "", Warning));
        assert_eq!(found(|status| status.nodes[1].version = "1.0.1".into()), one("versions", "", Warning));
        assert_eq!(found(|status| status.feature_level = 2), one("features", "", Critical));
        assert_eq!(found(|status| status.commit = Some(20_000)).len(), 3);
        assert_eq!(found(|status| status.nodes[2].disk_free_bytes = Some(10 * GIB)), one("disk", "c", Warning));
        assert_eq!(found(|status| status.nodes[2].disk_free_bytes = Some(GIB)), one("disk", "c", Critical));
        assert_eq!(found(|status| status.nodes[0].connections = Some(95)), one("connections", "a", Warning));
        let ends = |days| move |status: &mut StatusReply| status.nodes[1].certificates = vec![certificate(days)];
        assert_eq!(found(ends(60)), []);
        assert_eq!(found(ends(10)), one("certificates", "b", Warning));
        assert_eq!(found(ends(-1)), one("certificates", "b", Critical));
        let faulty = CertificateStatus { fault: "x".into(), ..certificate(60) };
        assert_eq!(found(|status| status.nodes[1].certificates = vec![faulty]), one("certificates", "b", Critical));
        assert_eq!(found(|status| status.nodes[0].trouble = "x".into()), one("serving", "a", Warning));
    }

    #[test]
    fn nodes_that_write_independently_are_critical() {
        let with_outsider = |cluster_id: &str, role: Role| {
            found(|status| {
                status.nodes[0].role = Role::Leader.into();
                status.outsiders = vec![NodeStatus { cluster_id: cluster_id.into(), role: role.into(), ..node("d") }];
            })
        };
        assert_eq!(with_outsider("", Role::Joining), []);
        assert_eq!(with_outsider("ours", Role::Learner), []);
        assert_eq!(with_outsider("ours", Role::Leader), one("split", "", HealthLevel::Critical));
        assert_eq!(with_outsider("theirs", Role::Follower), one("split", "", HealthLevel::Critical));
    }

    #[test]
    fn a_majority_without_data_needs_a_recovery() {
        for (with_data, needs_recovery) in [(1, true), (2, false)] {
            let mut status = StatusReply { leader: String::new(), ..healthy() };
            status.nodes.iter_mut().take(with_data).for_each(|node| node.id = Some(1));
            assert_eq!(leader(&status).remedy.contains("bindery recover"), needs_recovery);
        }
    }

    #[test]
    fn a_node_that_cannot_hear_the_leader_blames_the_network() {
        let mut status = StatusReply { leader: String::new(), answered_by: "c".into(), ..healthy() };
        status.nodes[0].role = Role::Leader.into();
        assert!(leader(&status).what.starts_with("c does not hear a") && leader(&status).remedy.contains("firewalls"));

        status.nodes[0] = NodeStatus { name: "a".into(), voter: true, ..NodeStatus::default() };
        status.nodes[1].leader = "a".into();
        assert_eq!(leader(&status).what, "c does not hear a, which b follows");

        let outsider = StatusReply { cluster_id: String::new(), ..status.clone() };
        assert!(leader(&outsider).what.contains("not a member yet"));
        assert!(members(&status).remedy.starts_with("check the network"));
    }

    #[test]
    fn a_node_that_waits_to_join_does_not_blame_the_others() {
        assert!(leader(&StatusReply::default()).what.contains("not a member yet"));
    }

    #[test]
    fn an_unreachable_node_is_critical_without_a_spare_voter() {
        let away =
            |count: usize| found(|status| status.nodes.iter_mut().take(count).for_each(|node| node.reachable = false));
        assert_eq!(away(1), one("members", "", HealthLevel::Critical));
        let of_five = found(|status| {
            status.nodes.extend([node("d"), node("e")]);
            status.nodes[0].reachable = false;
        });
        assert_eq!(of_five, one("members", "", HealthLevel::Warning));
    }
}
