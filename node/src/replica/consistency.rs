//! Detects whether this replica has diverged from the others.
//!
//! All nodes record the digests of their trees at the same log indexes, and compare each new set
//! with their peers. A replica that differs from the majority refuses confirmed reads, gives up
//! leadership and copies its data to no other node. `bindery verify --repair` rebuilds it from a
//! node of the majority.

use std::time::Duration;

use bindery_directory::{Directory, RecordedDigest, TreeDigest};
use bindery_proto::admin::peer_client::PeerClient;
use bindery_proto::admin::{DigestsReply, DigestsRequest};
use bindery_raft::{Cluster, Network, Peer};
use bindery_store::TreeId;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::tls::NodeNetwork;

/// How often the node checks for new digests.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before asking again when the replies showed no majority.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// A node that does not reach the log index within this time is left out of the comparison.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A sanity limit for replies. No directory can have this many trees.
const TREES_MAX: usize = 1 << 15;

/// One member's digests at the log index being compared.
#[derive(Debug, Clone)]
pub struct Replica {
    pub peer: Peer,
    /// The digests, or the reason why they are unavailable.
    pub trees: Result<Vec<TreeDigest>, String>,
}

/// Returns the digests that more than half of all members share, if any. Members that did not
/// reply count towards the total.
pub fn majority(replicas: &[Replica]) -> Option<&[TreeDigest]> {
    let known = || replicas.iter().filter_map(|replica| replica.trees.as_deref().ok());
    known().find(|trees| known().filter(|other| other == trees).count() * 2 > replicas.len())
}

/// Returns the digests of the members that did reply, if they all agree.
pub fn undisputed(replicas: &[Replica]) -> Option<&[TreeDigest]> {
    let mut known = replicas.iter().filter_map(|replica| replica.trees.as_deref().ok());
    known.next().filter(|first| known.all(|trees| trees == *first))
}

/// Returns whether two of the members that did reply disagree.
fn is_disputed(replicas: &[Replica]) -> bool {
    replicas.iter().any(|replica| replica.trees.is_ok()) && undisputed(replicas).is_none()
}

/// Returns the trees that differ or exist on only one side.
pub fn differing(a: &[TreeDigest], b: &[TreeDigest]) -> Vec<TreeId> {
    let lacks = |all: &[TreeDigest], one: &TreeDigest| !all.contains(one);
    let mut trees: Vec<TreeId> =
        a.iter().filter(|one| lacks(b, one)).chain(b.iter().filter(|one| lacks(a, one))).map(|one| one.tree).collect();
    trees.sort_unstable();
    trees.dedup();
    trees
}

/// Waits until this node has applied `index`, and returns the digests that it recorded there.
pub async fn noted(
    cluster: &Cluster,
    directory: &Directory,
    index: u64,
    deadline: Instant,
) -> Result<RecordedDigest, String> {
    cluster.wait_applied(index, deadline).await.map_err(|error| error.to_string())?;
    let noted = directory.view().recorded_digests().map_err(|error| error.to_string())?;
    let found = noted.into_iter().find(|noted| noted.index == index);
    found.ok_or_else(|| format!("no digests are stored for log index {index}"))
}

/// Collects the digests at `index` from every member, including this node.
pub async fn ask_all(
    network: &NodeNetwork,
    cluster: &Cluster,
    directory: &Directory,
    index: u64,
    deadline: Instant,
) -> Vec<Replica> {
    let status = cluster.status();
    let own = status.node_id;
    join_all(status.members.iter().map(|member| async move {
        let peer = Peer { name: member.name.clone(), address: member.address.clone() };
        let trees = if Some(member.id) == own {
            noted(cluster, directory, index, deadline).await.map(|noted| noted.trees)
        } else {
            let asked = ask(network, &peer.address, index);
            tokio::time::timeout_at(deadline, asked).await.unwrap_or_else(|_| Err("no answer in time".to_owned()))
        };
        Replica { peer, trees }
    }))
    .await
}

async fn ask(network: &NodeNetwork, address: &str, index: u64) -> Result<Vec<TreeDigest>, String> {
    let channel = network.connect(address).map_err(|error| error.to_string())?;
    let reply = PeerClient::new(channel).digests(DigestsRequest { index }).await;
    from_reply(&reply.map_err(|status| status.message().to_owned())?.into_inner())
}

/// Encodes digests for gRPC.
pub fn to_reply(trees: &[TreeDigest]) -> DigestsReply {
    let digests = trees.iter().map(|tree| tree.digest.to_be_bytes()).collect::<Vec<_>>().concat();
    DigestsReply {
        trees: trees.iter().map(|tree| tree.tree.0).collect(),
        records: trees.iter().map(|tree| tree.records).collect(),
        digests: digests.into(),
    }
}

fn from_reply(reply: &DigestsReply) -> Result<Vec<TreeDigest>, String> {
    let (digests, rest) = reply.digests.as_chunks::<16>();
    let count = reply.trees.len();
    if count > TREES_MAX || reply.records.len() != count || digests.len() != count || !rest.is_empty() {
        return Err("its reply is malformed".to_owned());
    }
    let trees = reply.trees.iter().zip(&reply.records).zip(digests);
    let tree = |((tree, records), digest): ((&u32, &u64), &[u8; 16])| TreeDigest {
        tree: TreeId(*tree),
        records: *records,
        digest: u128::from_be_bytes(*digest),
    };
    Ok(trees.map(tree).collect())
}

/// Compares each new set of digests with the other members, until the node stops.
pub async fn run(network: NodeNetwork, cluster: Cluster, directory: Directory, mut stop: watch::Receiver<bool>) {
    let (mut compared, mut disputed) = (None, None);
    loop {
        let newest = directory.view().recorded_digests().ok().and_then(|mut noted| noted.pop());
        let pause = match newest {
            // A repair replaces the digests, but not their index.
            Some(own) if compared.as_ref() != Some(&own) => {
                let replicas =
                    ask_all(&network, &cluster, &directory, own.index, Instant::now() + DIGEST_TIMEOUT).await;
                if let Some(right) = majority(&replicas) {
                    let differs = right != own.trees;
                    if differs {
                        let trees = differing(right, &own.trees);
                        tracing::error!(
                            index = own.index,
                            ?trees,
                            "this replica's data differs from the majority; run \"bindery verify --repair\""
                        );
                    }
                    cluster.set_diverged(differs);
                    compared = Some(own);
                    POLL_INTERVAL
                } else {
                    if is_disputed(&replicas) && disputed.replace(own.index) != Some(own.index) {
                        tracing::error!(
                            index = own.index,
                            "the replicas' data differs, and no majority shows which is right; run \"bindery verify\""
                        );
                    }
                    RETRY_DELAY
                }
            }
            _ => POLL_INTERVAL,
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(tree: u32, digest: u128) -> TreeDigest {
        TreeDigest { tree: TreeId(tree), records: 1, digest }
    }

    fn replica(trees: Option<&[TreeDigest]>) -> Replica {
        let peer = Peer { name: String::new(), address: String::new() };
        Replica { peer, trees: trees.map(<[TreeDigest]>::to_vec).ok_or_else(String::new) }
    }

    #[test]
    fn a_majority_needs_more_than_half_of_all_members() {
        let (a, b) = ([digest(1, 1)], [digest(1, 2)]);
        let majority_of = |list: &[Option<&[TreeDigest]>]| {
            let replicas: Vec<Replica> = list.iter().map(|trees| replica(*trees)).collect();
            majority(&replicas).map(<[TreeDigest]>::to_vec)
        };
        assert_eq!(majority_of(&[Some(&a), Some(&b), Some(&b)]), Some(b.to_vec()));
        assert_eq!(majority_of(&[Some(&a), Some(&a), None]), Some(a.to_vec()));
        assert_eq!(majority_of(&[Some(&a), Some(&b)]), None);
        assert_eq!(majority_of(&[Some(&a), None, None]), None);
        assert_eq!(majority_of(&[Some(&a)]), Some(a.to_vec()));
        assert_eq!(majority_of(&[]), None);
    }

    #[test]
    fn silent_members_dispute_nothing() {
        let (a, b) = ([digest(1, 1)], [digest(1, 2)]);
        assert_eq!(undisputed(&[None, Some(&a[..]), None, Some(&a)].map(replica)), Some(&a[..]));
        assert_eq!(undisputed(&[None, Some(&a[..]), None, Some(&b)].map(replica)), None);
    }

    #[test]
    fn differing_trees_are_named_whichever_side_lacks_them() {
        let (a, b) = ([digest(1, 1), digest(2, 1), digest(3, 1)], [digest(1, 1), digest(2, 9), digest(4, 1)]);
        assert_eq!(differing(&a, &b), [TreeId(2), TreeId(3), TreeId(4)]);
        assert!(differing(&a, &a).is_empty());
    }

    #[test]
    fn digests_round_trip_and_a_truncated_reply_is_refused() {
        let trees = [digest(1, u128::MAX), digest(1000, 7)];
        let mut reply = to_reply(&trees);
        assert_eq!(from_reply(&reply).unwrap(), trees);
        reply.records.pop();
        assert!(from_reply(&reply).is_err());
    }
}
