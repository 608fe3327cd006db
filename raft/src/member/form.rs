//! Makes a blank node a member, by bootstrapping a new cluster or joining the existing one.

use std::sync::atomic::Ordering;

use bindery_proto::raft as wire;
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::{Duration, Instant};
use wire::join_reply::Result as Joined;

use super::hello::{ASK_TIMEOUT, likeliest_leader};
use crate::clock::random_16;
use crate::codec::{member_to_wire, need, sixteen};
use crate::data_dir::identity::Membership;
use crate::data_dir::plan::{Founder, Plan};
use crate::error::StartError;
use crate::options::Peer;
use crate::state::inner::{Inner, Phase};
use crate::types::Member;

/// The pause between discovery rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// How long bootstrap waits for unreachable peers that are not founders. They may already have a
/// cluster, or may not be set up yet.
const NON_FOUNDER_GRACE: Duration = Duration::from_secs(10);
/// Longer than other timeouts, because the leader commits several entries for a join.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// A peer's answer.
struct Answer {
    peer: Peer,
    incarnation: [u8; 16],
    reply: wire::HelloReply,
}

/// The outcome of a discovery round.
enum Step {
    Member(Membership, Option<Plan>),
    Wait(String),
}

/// Runs discovery until this node has a membership, then stores it in the identity file.
pub(crate) async fn meet(inner: &Inner) -> Result<Membership, StartError> {
    let started = Instant::now();
    loop {
        let step = match round(inner, started.elapsed() >= NON_FOUNDER_GRACE).await {
            Ok(step) => step,
            Err(why) => Step::Wait(why),
        };
        match step {
            Step::Member(member, plan) => {
                let stored = inner.identity.lock().update(|i| {
                    i.member = Some(member);
                    i.plan = plan;
                });
                return match stored {
                    Ok(()) => Ok(member),
                    Err(source) => Err(StartError::Io { path: inner.options.data_dir.clone(), source }),
                };
            }
            Step::Wait(why) => {
                inner.phase.send_if_modified(|phase| match phase {
                    Phase::Joining(old) if *old != why => {
                        tracing::info!(why, "waiting to become a member");
                        *phase = Phase::Joining(why);
                        true
                    }
                    _ => false,
                });
            }
        }
        tokio::time::sleep(ROUND_PAUSE).await;
    }
}

/// Runs one discovery round. `grace_over` means that [`NON_FOUNDER_GRACE`] has elapsed.
async fn round(inner: &Inner, grace_over: bool) -> Result<Step, String> {
    let identity = inner.identity.lock().get().clone();
    let asked = join_all(inner.others().map(|peer| async { (peer.clone(), inner.ask(&peer.address).await) })).await;
    let mut answers = Vec::new();
    let (mut silent, mut reasons) = (Vec::new(), Vec::new());
    for (peer, result) in asked {
        match result {
            Ok(reply) if reply.name == peer.name => {
                let incarnation = sixteen(&reply.incarnation, "incarnation").map_err(|e| e.to_string())?;
                answers.push(Answer { peer, incarnation, reply });
            }
            Ok(reply) => {
                return Err(format!("the node at {} is {:?}, not {:?}", peer.address, reply.name, peer.name));
            }
            Err(why) => {
                reasons.push(format!("{} ({why})", peer.name));
                silent.push(peer.name);
            }
        }
    }
    // A peer may report a committed plan that lists this incarnation as a founder.
    for answer in &answers {
        let Some(plan) = answer.reply.founding.clone() else { continue };
        let plan = Plan::from_wire(plan).map_err(|e| e.to_string())?;
        if let Some(founder) = plan.founder(&identity.name, &identity.incarnation) {
            let member = Membership { cluster_id: plan.cluster_id, node_id: founder.id };
            return Ok(Step::Member(member, Some(plan)));
        }
    }
    let address = join_address(&answers, inner.configured_names().len());
    inner.has_found_cluster.store(address.is_some(), Ordering::Relaxed);
    if let Some(address) = address {
        return join(inner, address).await;
    }
    let names = inner.founder_names();
    if names.first() != Some(&identity.name) {
        if silent.is_empty() {
            return Err(format!("waiting for {} to form the cluster", names.join(", ")));
        }
        return Err(format!("no cluster found; not reached: {}", reasons.join(", ")));
    }
    // An unreachable peer may belong to an existing cluster. All founders must answer. The others
    // can be ignored if the founders are a majority, because such a cluster would have lost most
    // of its disks at once.
    let founders_are_majority = names.len() * 2 > inner.configured_names().len();
    silent.retain(|name| !(grace_over && founders_are_majority) || names.contains(name));
    if !silent.is_empty() {
        let silent = silent.join(", ");
        if grace_over && !founders_are_majority {
            return Err(format!(
                "waiting for {silent}, which may already belong to a cluster: start them, or leave them out of the peers until they are set up"
            ));
        }
        return Err(format!("waiting for {silent} to form the cluster; not reached: {}", reasons.join(", ")));
    }
    form(inner, &names, &answers).await
}

/// Returns where to ask for admission, or `None` if no peer is a member.
///
/// A peer may have founded or restored a cluster of its own by mistake. If most of the
/// `configured` nodes belong to one cluster, only that one counts, even while it has no leader.
fn join_address(answers: &[Answer], configured: usize) -> Option<&str> {
    let mut members: Vec<&Answer> = answers.iter().filter(|a| !a.reply.cluster_id.is_empty()).collect();
    let size = |id: &Bytes| members.iter().filter(|a| a.reply.cluster_id == *id).count();
    if let Some(id) = members.iter().map(|a| &a.reply.cluster_id).find(|id| size(id) * 2 > configured) {
        members.retain(|a| a.reply.cluster_id == *id);
    }
    likeliest_leader(members.iter().map(|a| &a.reply)).or(members.first().map(|a| a.peer.address.as_str()))
}

/// Bootstraps the cluster on the first founder. All founders must have answered, and no peer that
/// answered may be a member.
async fn form(inner: &Inner, names: &[String], answers: &[Answer]) -> Result<Step, String> {
    if let Some(other) = answers.iter().find(|a| a.reply.founders != names) {
        return Err(format!(
            "{} expects the founders {}, this node {}",
            other.peer.name,
            other.reply.founders.join(", "),
            names.join(", ")
        ));
    }
    let identity = inner.identity.lock().get().clone();
    let mut founders = Vec::new();
    for (name, id) in names.iter().zip(1..) {
        let (address, incarnation) = if *name == identity.name {
            (inner.options.advertise.clone(), identity.incarnation)
        } else {
            let answer = answers.iter().find(|a| a.peer.name == *name).ok_or("a founder did not answer")?;
            (answer.peer.address.clone(), answer.incarnation)
        };
        founders.push(Founder { id, name: name.clone(), address, incarnation });
    }
    // Resume an interrupted attempt with the same plan, unless a founder has changed (its disk was
    // wiped, say). Replacing the plan is safe because only this node could have committed it.
    let plan = match identity.plan {
        Some(plan) if plan.founders == founders => plan,
        _ => Plan { cluster_id: random_16(&*inner.randomness), founders },
    };
    inner.identity.lock().update(|i| i.plan = Some(plan.clone())).map_err(|e| e.to_string())?;
    let others: Vec<_> = plan.founders.iter().filter(|f| f.name != identity.name).collect();
    let prepared = join_all(others.iter().map(|founder| async {
        let mut client = inner.meeting(&founder.address)?;
        let request = wire::PrepareRequest { plan: Some(plan.to_wire()) };
        match tokio::time::timeout(ASK_TIMEOUT, client.prepare(request)).await {
            Ok(Ok(reply)) => match reply.into_inner().refused {
                refused if refused.is_empty() => Ok(()),
                refused => Err(format!("{} refused to form the cluster: {refused}", founder.name)),
            },
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err(format!("{} does not answer", founder.name)),
        }
    }))
    .await;
    prepared.into_iter().collect::<Result<Vec<()>, String>>()?;
    // All founders have stored the plan. The commit point is when the caller stores the
    // membership.
    tracing::info!(founders = names.join(", "), "forming a new cluster");
    let own = plan.founder(&identity.name, &identity.incarnation).ok_or("this node is not in its own plan")?;
    let member = Membership { cluster_id: plan.cluster_id, node_id: own.id };
    Ok(Step::Member(member, Some(plan)))
}

/// Requests admission, following at most one redirect to the leader.
async fn join(inner: &Inner, address: &str) -> Result<Step, String> {
    let member = Member {
        name: inner.options.name.clone(),
        address: inner.options.advertise.clone(),
        incarnation: inner.identity.lock().get().incarnation,
        replica: inner.options.replica,
    };
    let mut address = address.to_owned();
    for _ in 0..2 {
        let mut client = inner.meeting(&address)?;
        let request = wire::JoinRequest { member: Some(member_to_wire(&member)) };
        let reply = match tokio::time::timeout(JOIN_TIMEOUT, client.join(request)).await {
            Ok(Ok(reply)) => reply.into_inner(),
            Ok(Err(status)) => return Err(format!("asking {address} to join failed: {}", status.message())),
            Err(_) => return Err("the leader did not answer the request to join".into()),
        };
        match need(reply.result, "result").map_err(|e| e.to_string())? {
            Joined::LeaderAddress(leader) => address = leader,
            Joined::Refused(why) => return Err(why),
            Joined::Admitted(admitted) => {
                let cluster_id = sixteen(&admitted.cluster_id, "cluster_id").map_err(|e| e.to_string())?;
                return Ok(Step::Member(Membership { cluster_id, node_id: admitted.node_id }, None));
            }
        }
    }
    Err("the leader is changing".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the cluster and the leader that each of the peers p0, p1 and so on reports.
    fn joins(peers: &[(&'static str, &str)]) -> Option<String> {
        let answer = |(n, (cluster, leader)): (usize, &(&'static str, &str))| Answer {
            peer: Peer { name: format!("p{n}"), address: format!("p{n}") },
            incarnation: [0; 16],
            reply: wire::HelloReply {
                cluster_id: Bytes::from(*cluster),
                leader_address: (*leader).to_owned(),
                ..wire::HelloReply::default()
            },
        };
        let answers: Vec<Answer> = peers.iter().enumerate().map(answer).collect();
        join_address(&answers, peers.len() + 1).map(str::to_owned)
    }

    #[test]
    fn a_blank_node_asks_the_leader_or_else_any_member() {
        assert_eq!(joins(&[("", ""), ("", "")]), None);
        assert_eq!(joins(&[("", ""), ("a", "")]).unwrap(), "p1");
        assert_eq!(joins(&[("a", ""), ("a", "p7")]).unwrap(), "p7");
        // After a recovery, a node of the old cluster may still run.
        assert_eq!(joins(&[("old", ""), ("new", "p1")]).unwrap(), "p1");
    }

    #[test]
    fn a_deposed_leader_does_not_draw_a_node_away_from_the_present_one() {
        assert_eq!(joins(&[("a", "p0"), ("a", "p2"), ("a", "p2"), ("a", "p2")]).unwrap(), "p2");
    }

    #[test]
    fn a_stray_cluster_does_not_draw_a_node_away_from_the_majority() {
        assert_eq!(joins(&[("stray", "p0"), ("a", "p3"), ("a", "p3"), ("a", "p3")]).unwrap(), "p3");
        assert_eq!(joins(&[("stray", "p0"), ("a", ""), ("a", ""), ("a", "")]).unwrap(), "p1");
    }
}
