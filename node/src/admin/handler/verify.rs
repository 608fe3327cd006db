//! `Verify`: checks and compares the replicas, and optionally rebuilds those that differ.

use std::collections::BTreeMap;
use std::time::Duration;

use bindery_directory::command::Reply;
use bindery_directory::op::verify;
use bindery_directory::{Identity, content_digest, entries_in};
use bindery_proto::admin::peer_client::PeerClient;
use bindery_proto::admin::{
    RebuildRequest, ReplicaContent, ReplicaState, StatusRequest, VerifyPagesRequest, VerifyReply,
};
use bindery_raft::{Network, Peer, ProposeError};
use futures_util::future::join_all;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::status;
use crate::admin::convert;
use crate::admin::shared::Shared;
use crate::host::background;
use crate::replica::consistency::{self, Replica};
use crate::replica::repair;
use crate::replica::write::WRITE_DEADLINE;

/// How long a member may take to reach the log index at which the replicas are compared.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a member may take if it has to fetch or read the whole directory.
const REBUILD_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// How long a member may take to accept a rebuild. It only has to hand over leadership.
const REBUILD_START_TIMEOUT: Duration = Duration::from_secs(10);
/// How often `--repair` checks whether the damaged nodes have recovered.
const REPAIR_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of attempts to record the digests. A node that is being rebuilt cannot learn
/// the outcome of its first attempt.
const ATTEMPTS_MAX: u32 = 3;

/// Checks the pages of all members, and compares their contents.
pub async fn verify(shared: &Shared, repair: bool) -> Result<VerifyReply, Status> {
    let (mut pages, unchecked) = all_pages(shared).await;
    // A damaged node repairs itself as long as a healthy one exists, so wait for that.
    let deadline = Instant::now() + REBUILD_TIMEOUT;
    while repair
        && Instant::now() < deadline
        && pages.values().any(Option::is_some)
        && pages.values().any(Option::is_none)
    {
        tokio::time::sleep(REPAIR_POLL_INTERVAL).await;
        let status = status::gather(shared, StatusRequest::default()).await;
        if status.leader.is_empty() {
            break;
        }
        let answering = status.nodes.into_iter().filter(|node| node.reachable);
        pages = answering.map(|node| (node.name, node.damaged.then_some(node.trouble))).collect();
    }
    let damaged: Vec<(String, String)> = pages.into_iter().filter_map(|(name, damage)| Some((name, damage?))).collect();
    let mut reply = match verify_contents(shared, repair).await {
        // The comparison needs a write, which may have failed because of the damage.
        Err(_) if !damaged.is_empty() => VerifyReply::default(),
        reply => reply?,
    };
    for (name, trouble) in damaged {
        reply.replicas.retain(|replica| replica.name != name);
        reply.replicas.push(ReplicaContent {
            name,
            trouble,
            state: ReplicaState::Damaged.into(),
            ..Default::default()
        });
    }
    mark_unchecked(&mut reply.replicas, &unchecked);
    reply.replicas.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(reply)
}

/// Reads every page of this node, and reports the damage, if any.
pub async fn own_pages(shared: &Shared) -> Result<Option<String>, Status> {
    let (cluster, directory) = (shared.parts.cluster.clone(), shared.parts.directory.clone());
    let reading = background::start("verify", move || {
        repair::report(&cluster, &directory).or_else(|| {
            directory.scrub(|_| true);
            repair::report(&cluster, &directory)
        })
    });
    reading?.await.map_err(|_| Status::unavailable("this node is stopping"))
}

/// Checks the pages of every member. Returns any damage by node name, and for the other members
/// why their check has failed.
async fn all_pages(shared: &Shared) -> (BTreeMap<String, Option<String>>, BTreeMap<String, Status>) {
    let status = shared.parts.cluster.status();
    let asked = status.members.iter().map(async |member| match Some(member.id) == status.node_id {
        true => own_pages(shared).await,
        false => pages_at(shared, &member.address).await,
    });
    let (mut checked, mut unchecked) = (BTreeMap::new(), BTreeMap::new());
    for (member, damage) in status.members.iter().zip(join_all(asked).await) {
        match damage {
            Ok(damage) => drop(checked.insert(member.name.clone(), damage)),
            Err(why) => drop(unchecked.insert(member.name.clone(), why)),
        }
    }
    (checked, unchecked)
}

async fn pages_at(shared: &Shared, address: &str) -> Result<Option<String>, Status> {
    let channel = shared.parts.network.connect(address).map_err(|error| Status::unavailable(error.to_string()))?;
    let mut client = PeerClient::new(channel);
    let reply = tokio::time::timeout(REBUILD_TIMEOUT, client.verify_pages(VerifyPagesRequest {})).await;
    let damage = reply.map_err(|_| Status::deadline_exceeded("it did not finish"))??.into_inner().damage;
    Ok(Some(damage).filter(|damage| !damage.is_empty()))
}

/// Withdraws the verdict on members that missed the page check, but answered the comparison. Their
/// recorded digests do not show damage. The first release has no page check.
fn mark_unchecked(replicas: &mut [ReplicaContent], unchecked: &BTreeMap<String, Status>) {
    for replica in replicas.iter_mut().filter(|replica| replica.state() == ReplicaState::Same) {
        if let Some(why) = unchecked.get(&replica.name).filter(|why| why.code() != Code::Unimplemented) {
            replica.set_state(ReplicaState::Silent);
            replica.trouble = format!("its pages were not checked ({}); run the command again", why.message());
        }
    }
}

/// Compares all members at the same log index. With `repair`, rebuilds those that differ.
async fn verify_contents(shared: &Shared, repair: bool) -> Result<VerifyReply, Status> {
    let (index, replicas) = compare(shared, COMPARE_TIMEOUT).await?;
    let Some(right) = consistency::majority(&replicas) else {
        if repair {
            let why =
                "cannot tell which replica is correct: that needs identical data on more than half of the members";
            let remedy = match replicas.iter().all(|replica| replica.trees.is_ok()) {
                true => "restore a backup",
                false => "bring back or remove the members that could not be compared",
            };
            return Err(Status::failed_precondition(format!("{why}; see \"bindery verify\", and {remedy}")));
        }
        return Ok(reply(shared, index, &replicas));
    };
    let holds = |replica: &&Replica| replica.trees.as_deref() == Ok(right);
    let wrong: Vec<&Replica> = replicas.iter().filter(|replica| replica.trees.is_ok() && !holds(replica)).collect();
    if !repair || wrong.is_empty() {
        return Ok(reply(shared, index, &replicas));
    }
    let from: Vec<&Peer> = replicas.iter().filter(holds).map(|replica| &replica.peer).collect();
    for replica in &wrong {
        rebuild(shared, &replica.peer, &from).await?;
    }
    // The nodes fetch the directory before they apply their next log entry, which this call
    // writes.
    let (index, replicas) = compare(shared, REBUILD_TIMEOUT).await?;
    Ok(reply(shared, index, &replicas))
}

async fn compare(shared: &Shared, time_limit: Duration) -> Result<(u64, Vec<Replica>), Status> {
    let parts = &shared.parts;
    let mut tries = 1;
    let index = loop {
        let command = verify::prepare(&Identity::Admin).map_err(convert::of_refusal)?;
        let payload = command.to_payload().map_err(convert::of_refusal)?;
        // Retries are not deduplicated. Only the log index matters, and recording the digests
        // twice is harmless.
        let proposed = tokio::select! {
            proposed = parts.cluster.propose(payload, Instant::now() + WRITE_DEADLINE) => proposed,
            why = parts.cluster.quorum_lost() => {
                return Err(Status::unavailable(format!("cannot compare the nodes: {why}; see \"bindery status\"")));
            }
        };
        match proposed {
            Ok(proposed) if proposed.reply.is_empty() && tries < ATTEMPTS_MAX => tries += 1,
            Err(ProposeError::Unknown { .. }) if tries < ATTEMPTS_MAX => tries += 1,
            Err(error) => return Err(convert::of_propose(&error)),
            Ok(proposed) => {
                let reply = Reply::from_bytes(&proposed.reply).into_result();
                reply.map_err(convert::of_refusal)?;
                break proposed.position.index;
            }
        }
    };
    let deadline = Instant::now() + time_limit;
    Ok((index, consistency::ask_all(&parts.network, &parts.cluster, &parts.directory, index, deadline).await))
}

async fn rebuild(shared: &Shared, peer: &Peer, from: &[&Peer]) -> Result<(), Status> {
    let failed = |why: String| Status::unavailable(format!("cannot start the rebuild of {}: {why}", peer.name));
    let channel = shared.parts.network.connect(&peer.address).map_err(|error| failed(error.to_string()))?;
    let request = RebuildRequest {
        names: from.iter().map(|peer| peer.name.clone()).collect(),
        addresses: from.iter().map(|peer| peer.address.clone()).collect(),
    };
    let mut client = PeerClient::new(channel);
    let answer = tokio::time::timeout(REBUILD_START_TIMEOUT, client.rebuild(request)).await;
    answer.map_err(|_| failed("it does not answer".into()))?.map_err(|status| failed(status.message().to_owned()))?;
    Ok(())
}

fn reply(shared: &Shared, index: u64, replicas: &[Replica]) -> VerifyReply {
    let view = shared.parts.directory.view();
    // Members that merely fail to answer must not make the others look damaged.
    let right = consistency::majority(replicas).or_else(|| consistency::undisputed(replicas));
    let content = |replica: &Replica| {
        let (state, trees, trouble) = match (&replica.trees, right) {
            (Err(why), _) => (ReplicaState::Silent, None, why.clone()),
            (Ok(trees), Some(right)) if trees == right => (ReplicaState::Same, Some(trees), String::new()),
            (Ok(trees), Some(_)) => (ReplicaState::Differs, Some(trees), String::new()),
            (Ok(trees), None) => (ReplicaState::Disputed, Some(trees), String::new()),
        };
        let differs = match (trees, right) {
            (Some(trees), Some(right)) => {
                consistency::differing(trees, right).into_iter().map(|tree| view.tree_name(tree)).collect()
            }
            _ => Vec::new(),
        };
        ReplicaContent {
            name: replica.peer.name.clone(),
            state: state.into(),
            digest: trees.map(|trees| format!("{:032x}", content_digest(trees))).unwrap_or_default(),
            entries: trees.map(|trees| entries_in(trees)),
            differs,
            trouble,
        }
    };
    VerifyReply { index, replicas: replicas.iter().map(content).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ReplicaState::{Differs, Same, Silent};

    #[test]
    fn a_member_that_missed_the_page_check_is_not_called_the_same() {
        let mut replicas = [("checked", Same), ("away", Same), ("old", Same), ("wrong", Differs)]
            .map(|(name, state)| ReplicaContent { name: name.into(), state: state.into(), ..Default::default() });
        let unchecked = [("away", Code::Unavailable), ("old", Code::Unimplemented), ("wrong", Code::Unavailable)];
        mark_unchecked(&mut replicas, &unchecked.map(|(name, code)| (name.into(), Status::new(code, ""))).into());
        assert_eq!(replicas.map(|replica| replica.state()), [Same, Silent, Same, Differs]);
    }
}
