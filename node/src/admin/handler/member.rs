//! Membership changes.
//!
//! Every step is idempotent and leaves the cluster in a safe state, so running an interrupted
//! command again completes it.

use std::time::Duration;

use bindery_proto::admin::{AddMemberRequest, MemberReply, NodeStatus, ReplaceMemberRequest};
use bindery_raft::{ChangeError, Cluster, MemberStatus};
use tokio::time::Instant;
use tonic::Status;

use super::status;
use crate::admin::convert;
use crate::admin::shared::Shared;
use crate::replica::machine::REMOVED_NODE;

/// The timeout for one change. The leader needs a quorum of both the old and the new members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// A node looks for the cluster five times a second, but waits a second for peers that are down.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);
/// A new node may have to fetch the whole directory before it can vote.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3600);
/// A replacement is given up if the new node or the leader is away for longer than a restart.
const ABSENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check that the new node is still there.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How often to check whether the new node has joined or caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn change_deadline() -> Instant {
    Instant::now() + CHANGE_TIMEOUT
}

fn find(cluster: &Cluster, name: &str) -> Option<MemberStatus> {
    cluster.status().members.into_iter().find(|member| member.name == name)
}

fn reply(cluster: &Cluster, id: u64) -> MemberReply {
    let member = cluster.status().members.into_iter().find(|member| member.id == id);
    let (voter, replica) = member.map(|member| (member.full_voter, member.replica)).unwrap_or_default();
    MemberReply { id, voter, replica: Some(replica), ..MemberReply::default() }
}

pub async fn add(shared: &Shared, request: AddMemberRequest) -> Result<MemberReply, Status> {
    let id = admit(shared, &request.name, &request.address, request.replica).await?;
    let trouble = await_join(shared, &request.address).await.unwrap_or_default();
    Ok(MemberReply { trouble, ..reply(&shared.parts.cluster, id) })
}

/// Makes a node a member, lifts a bar on its name, and returns its id.
async fn admit(shared: &Shared, name: &str, address: &str, replica: bool) -> Result<u64, Status> {
    // A node that lags may know neither the level nor the bar.
    let _ = shared.parts.reads.reach_quorum().await;
    let (cluster, level) = (&shared.parts.cluster, shared.parts.directory.feature_level());
    // The leader explains it if the node does not answer, or has another name.
    if let Ok(Ok(node)) = tokio::time::timeout(JOIN_TIMEOUT, status::ask(shared, address, false)).await
        && node.name == name
        && node.feature_level < level
    {
        return Err(Status::failed_precondition(format!(
            "{name} runs a version that is too old for feature level {level}: upgrade it first"
        )));
    }
    let id = cluster.add_member(name, address, replica, change_deadline()).await.map_err(convert::of_change)?;
    if cluster.has_removed(name) {
        let lifted = shared.set_flag(format!("{REMOVED_NODE}{name}"), false).await;
        lifted.map_err(|status| convert::of_later_step(&status, &format!("{name} was admitted")))?;
    }
    Ok(id)
}

/// Removes a member. Bars its name first, so that the node never has a chance to rejoin by itself.
pub async fn remove(shared: &Shared, name: &str) -> Result<MemberReply, Status> {
    let (cluster, flag) = (&shared.parts.cluster, format!("{REMOVED_NODE}{name}"));
    let view = shared.parts.reads.reach_quorum().await.unwrap_or_else(|_| shared.parts.directory.view());
    let id = find(cluster, name).map(|member| member.id).unwrap_or_default();
    // A configured peer that is not a member may have been removed by an older version, which did
    // not bar it.
    let could_join = id != 0 || shared.parts.config.peers.iter().any(|peer| peer.name == name);
    let bars = could_join && view.settings().is_bootstrapped();
    if bars {
        shared.set_flag(flag.clone(), true).await?;
    }
    let removed = cluster.remove_member(name, change_deadline()).await;
    if matches!(removed, Err(ChangeError::Refused { .. })) && find(cluster, name).is_some() {
        // The node remains a member, so it must be able to rejoin after losing its disk. If this
        // write fails, "member add" can still readmit it.
        let _ = shared.set_flag(flag, false).await;
    }
    removed.map_err(|error| match error {
        // Lifting the bar would need a leader too.
        ChangeError::NoLeader { .. } if bars => {
            convert::of_later_step(&convert::of_change(error), &format!("{name} can no longer rejoin by itself"))
        }
        ChangeError::Refused { .. } if bars && find(cluster, name).is_none() => {
            let refusal = convert::of_change(error);
            let barred = format!("{name} cannot join by itself from now on, only with \"bindery member add\"");
            Status::new(refusal.code(), format!("{}\n{barred}", refusal.message()))
        }
        error => convert::of_change(error),
    })?;
    Ok(MemberReply { id, ..MemberReply::default() })
}

pub async fn promote(cluster: &Cluster, name: &str) -> Result<MemberReply, Status> {
    let id = cluster.promote_member(name, change_deadline()).await.map_err(convert::of_change)?;
    Ok(reply(cluster, id))
}

/// Replaces a member. The new node has all data and the old one's role before that is removed, so
/// fault tolerance never drops.
pub async fn replace(shared: &Shared, request: ReplaceMemberRequest) -> Result<MemberReply, Status> {
    let cluster = &shared.parts.cluster;
    let ReplaceMemberRequest { old, name, address } = request;
    if old == name {
        return Err(Status::invalid_argument(format!(
            "the replacement for {name} needs another name; if the node has only lost its disk, restart it with an empty data directory"
        )));
    }
    let Some(leaving) = find(cluster, &old) else {
        // An earlier run of this command may have completed the replacement. Catch up with it, if
        // there is a quorum.
        let _ = shared.parts.reads.reach_quorum().await;
        return match find(cluster, &name) {
            Some(member) if cluster.has_removed(&old) && member.address == address => Ok(reply(cluster, member.id)),
            _ => Err(Status::not_found(format!("{old} is not a member; see bindery member list"))),
        };
    };
    let id = admit(shared, &name, &address, leaving.replica).await?;
    // Admission does not change the role of a node that is already a member.
    if !leaving.replica && reply(cluster, id).replica() {
        promote(cluster, &name).await?;
    }
    await_catch_up(shared, &name, &address, leaving.replica).await.map_err(|why| {
        Status::unknown(format!(
            "outcome unknown: {name} was admitted and {why}; {old} is still a member. Run the command again"
        ))
    })?;
    remove(shared, &old).await.map_err(|status| convert::of_later_step(&status, &format!("{name} was admitted")))?;
    Ok(reply(cluster, id))
}

/// Waits until the member `name` votes or, if it is to be a `replica`, has all data.
async fn await_role(cluster: &Cluster, name: &str, replica: bool) {
    // The goal stays fixed, so that the node reaches it under any load.
    let mut goal = None;
    loop {
        match (find(cluster, name), cluster.status().commit) {
            (Some(member), _) if member.full_voter => return,
            (Some(member), Some(commit))
                if replica && cluster.member_has_applied(member.id, *goal.get_or_insert(commit)).await =>
            {
                return;
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Works like [`await_role`], but gives up if the node cannot get there. The error says why.
async fn await_catch_up(shared: &Shared, name: &str, address: &str, replica: bool) -> Result<(), String> {
    let caught_up = await_role(&shared.parts.cluster, name, replica);
    let stalled = async {
        let mut seen = Instant::now();
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let has_leader = shared.parts.cluster.status().leader.is_some();
            let report = tokio::time::timeout(ABSENCE_TIMEOUT, status::ask(shared, address, false)).await;
            match report.ok().and_then(Result::ok).filter(|_| has_leader) {
                Some(node) if node.id.is_some() => seen = Instant::now(),
                _ if seen.elapsed() < ABSENCE_TIMEOUT => {}
                Some(node) => return format!("has not joined ({})", why_not_joined(&node)),
                None => {
                    return "cannot catch up, because it or the leader no longer answers (see bindery status)".into();
                }
            }
        }
    };
    tokio::select! {
        done = tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up) => done.map_err(|_| "has not caught up yet".into()),
        why = stalled => Err(why),
    }
}

/// Waits briefly for the admitted node at `address` to join, and returns why it does not. The
/// leader cannot make it join: the node has to find the cluster through its own configuration.
async fn await_join(shared: &Shared, address: &str) -> Option<String> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut waiting = None;
    while let Ok(Ok(node)) = tokio::time::timeout_at(deadline, status::ask(shared, address, false)).await {
        if node.id.is_some() {
            return None;
        }
        waiting = Some(node);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    waiting.as_ref().map(why_not_joined)
}

fn why_not_joined(node: &NodeStatus) -> String {
    format!("{}; if that lasts, check that its cluster.peers lists members that it can reach", node.trouble)
}
