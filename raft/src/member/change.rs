//! Administrative membership changes and leadership transfers. Any node accepts them and forwards
//! them to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use bindery_proto::raft as wire;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::ChangeMembers;
use tokio::time::{Duration, Instant};
use wire::change_reply::Result as Outcome;
use wire::change_request::{Add, Change, Remove};

use super::admit::{NO_QUORUM, TIMED_OUT};
use crate::codec::{member_from_wire, sixteen};
use crate::error::ChangeError;
use crate::rpc::envelope::certainly_unsent;
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::running::Running;
use crate::supervise::supervise;
use crate::types::Member;

/// The polling interval while waiting for a leader or for a transfer.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A change is not repeated in the last tenth of its time. If the deadline cut an attempt short,
/// the outcome would be unknown, and the reason for all earlier failures would be lost.
const LAST_ATTEMPT_DIVISOR: u32 = 10;
/// How long a replaced leader has to answer. A healthy one learns of its successor in a heartbeat.
const LAST_WORD_TIMEOUT: Duration = Duration::from_millis(500);
/// Each election that the target of a transfer does not win stops writes. One with a slow disk may
/// need a few. The leader counts its own attempts, and the node that asks counts the leaders.
pub(super) const FAILED_ELECTIONS_MAX: usize = 4;

pub(super) fn never_elected(name: &str) -> String {
    format!(
        "the transfer has not succeeded, because {name} does not win the election; \"bindery status\" on that node \
         shows whether it reaches the others and its certificate is valid"
    )
}

/// Returns the id of the member called `name`.
pub(super) fn named<'a>(mut members: impl Iterator<Item = (&'a u64, &'a Member)>, name: &str) -> Option<u64> {
    members.find(|(_, member)| member.name == name).map(|(id, _)| *id)
}

/// Returns the id of the member to remove. Refuses if a new member has since taken its name.
fn to_remove<'a>(members: impl Iterator<Item = (&'a u64, &'a Member)>, remove: &Remove) -> Result<u64, String> {
    let Remove { name, id } = remove;
    match named(members, name) {
        None => Err(format!("{name:?} is not a member")),
        Some(present) if *id != 0 && present != *id => {
            Err(format!("{name:?} has since rejoined with an empty data directory; repeat the command to remove it"))
        }
        Some(present) => Ok(present),
    }
}

impl Inner {
    pub async fn transfer_leader(&self, to: &str, deadline: Instant) -> Result<(), ChangeError> {
        self.ask_leader(Change::TransferTo(to.to_owned()), deadline).await.map(|_| ())
    }

    /// Transfers this node's own leadership. The request is not forwarded, because another leader
    /// could answer it by handing over to this node.
    pub async fn hand_over(&self, deadline: Instant) {
        let Some(running) = self.running() else { return };
        let outcome = self.change_here(&running, Some(Change::TransferTo(String::new())), deadline).await;
        if let Outcome::Refused(why) | Outcome::Unknown(why) = outcome {
            tracing::info!(error = %why, "leadership was not handed over");
        }
    }

    pub async fn add_member(
        &self,
        name: &str,
        address: &str,
        replica: bool,
        deadline: Instant,
    ) -> Result<u64, ChangeError> {
        let add = Add { name: name.to_owned(), address: address.to_owned(), replica };
        self.ask_leader(Change::Add(add), deadline).await
    }

    pub async fn remove_member(&self, name: &str, deadline: Instant) -> Result<(), ChangeError> {
        let running = self.wait_running(deadline).await.map_err(|why| ChangeError::NoLeader { why })?;
        let metrics = running.metrics();
        // Pin the id now. Before a leader is found, the node could lose its disk and rejoin under
        // the same name.
        let id = named(metrics.membership_config.membership().nodes(), name).unwrap_or_default();
        self.ask_leader(Change::Remove(Remove { name: name.to_owned(), id }), deadline).await.map(|_| ())
    }

    pub async fn promote_member(&self, name: &str, deadline: Instant) -> Result<u64, ChangeError> {
        self.ask_leader(Change::Promote(name.to_owned()), deadline).await
    }

    /// Repeats the change at the next leader if one does not answer. Every change is idempotent.
    async fn ask_leader(&self, change: Change, deadline: Instant) -> Result<u64, ChangeError> {
        // The leader that has received the change without answering. It may have made it.
        let mut silent = None;
        // The terms whose leaders have failed to hand over to a named node.
        let mut terms = BTreeSet::new();
        let last_start = deadline - deadline.saturating_duration_since(Instant::now()) / LAST_ATTEMPT_DIVISOR;
        let failure = loop {
            let running = match self.wait_running(deadline).await {
                Ok(running) => running,
                Err(why) => break ChangeError::NoLeader { why },
            };
            let (term, leader) = (running.metrics().current_term, running.leader());
            let has_leader = leader != Leader::Unknown;
            let outcome = match (leader, &change) {
                // A second transfer would only move leadership on again.
                (Leader::Me, Change::TransferTo(to)) if to.is_empty() && silent.is_some() => Outcome::Done(running.id),
                (Leader::Other { id, .. }, Change::TransferTo(to))
                    if to.is_empty() && silent.is_some_and(|silent| silent != id) =>
                {
                    Outcome::Done(id)
                }
                (Leader::Me, _) => self.change_here(&running, Some(change.clone()), deadline).await,
                (Leader::Other { id, address }, _) => {
                    self.forward_change(&running, id, &address, change.clone(), deadline).await.unwrap_or_else(|| {
                        silent = Some(id);
                        Outcome::NoLeader("it does not answer".into())
                    })
                }
                (Leader::Unknown, _) => Outcome::NoLeader("none is known".into()),
            };
            if let (Change::TransferTo(to), Outcome::NoLeader(_)) = (&change, &outcome)
                && has_leader
                && !to.is_empty()
                && terms.insert(term)
                && terms.len() >= FAILED_ELECTIONS_MAX
            {
                return Err(ChangeError::Unknown { why: never_elected(to) });
            }
            match outcome {
                Outcome::Done(id) => return Ok(id),
                Outcome::Refused(why) | Outcome::Copied(why) => break ChangeError::Refused { why },
                Outcome::Unknown(why) => return Err(ChangeError::Unknown { why }),
                Outcome::NoLeader(why) if Instant::now() + POLL_INTERVAL >= last_start => {
                    break ChangeError::NoLeader { why };
                }
                Outcome::NoLeader(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        };
        Err(match (failure, silent) {
            (ChangeError::Refused { why }, Some(_)) => {
                ChangeError::Unknown { why: format!("the leader stopped answering, and a second attempt found: {why}") }
            }
            (_, Some(_)) => ChangeError::Unknown { why: "the leader stopped answering; run the command again".into() },
            (failure, None) => failure,
        })
    }

    /// Returns `None` if the leader may have received the change, but does not answer.
    async fn forward_change(
        &self,
        running: &Running,
        id: u64,
        address: &str,
        change: Change,
        deadline: Instant,
    ) -> Option<Outcome> {
        let mut client = match self.peer(address) {
            Ok(client) => client,
            Err(why) => return Some(Outcome::NoLeader(why)),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let request = running.envelope(id).wrap(wire::ChangeRequest { change: Some(change), timeout_ms });
        // The change itself can end a leadership, so the old leader gets some time to report that.
        let mut replaced_at = None;
        let check = || {
            let is_replaced = match running.leader() {
                Leader::Me => true,
                Leader::Other { id: now, .. } => now != id,
                Leader::Unknown => false,
            };
            let is_gone = is_replaced && replaced_at.get_or_insert_with(Instant::now).elapsed() >= LAST_WORD_TIMEOUT;
            (is_gone || Instant::now() >= deadline).then_some(())
        };
        match supervise(pin!(client.change(request)), POLL_INTERVAL, check).await.ok()? {
            Ok(reply) => Some(
                reply.into_inner().result.unwrap_or_else(|| Outcome::Unknown("the leader's answer is empty".into())),
            ),
            Err(status) => {
                certainly_unsent(&status).then(|| Outcome::NoLeader(format!("{address}: {}", status.message())))
            }
        }
    }

    /// Executes a change if this node is the leader.
    pub(crate) async fn change_here(&self, running: &Running, change: Option<Change>, deadline: Instant) -> Outcome {
        if running.leader() != Leader::Me {
            return Outcome::NoLeader("this node is not the leader".into());
        }
        let work = async {
            match change {
                None => Outcome::Refused("the request contains no change".into()),
                Some(Change::TransferTo(name)) => self.transfer_here(running, &name, deadline).await,
                Some(Change::Add(add)) => self.add_here(running, add).await,
                Some(Change::Remove(remove)) => self.remove_here(running, &remove).await,
                Some(Change::Promote(name)) => self.promote_here(running, &name).await,
                Some(Change::Readdress(member)) => match member_from_wire(member) {
                    Ok(member) => self.readdress_here(running, member).await,
                    Err(error) => Outcome::Refused(error.to_string()),
                },
            }
        };
        match tokio::time::timeout_at(deadline, work).await {
            Ok(outcome) => outcome,
            Err(_) => Outcome::Unknown("the deadline passed before the change was confirmed".into()),
        }
    }

    async fn add_here(&self, running: &Running, add: Add) -> Outcome {
        let hello = match self.ask(&add.address).await {
            Ok(hello) => hello,
            Err(why) => return Outcome::Refused(format!("no node answers at {}: {why}", add.address)),
        };
        if hello.name != add.name {
            return Outcome::Refused(format!("the node at {} is {:?}", add.address, hello.name));
        }
        if !hello.cluster_id.is_empty() && hello.cluster_id != running.cluster_id[..] {
            return Outcome::Refused(format!("{:?} is a member of another cluster", add.name));
        }
        let Ok(incarnation) = sixteen(&hello.incarnation, "incarnation") else {
            return Outcome::Refused("the node's answer is not valid".into());
        };
        let metrics = running.metrics();
        let mut members = metrics.membership_config.membership().nodes();
        if !hello.cluster_id.is_empty() && !members.any(|(_, member)| member.incarnation == incarnation) {
            return Outcome::Refused(format!(
                "{:?} was a member of this cluster and was removed: start it with an empty data directory",
                add.name
            ));
        }
        let member = Member { name: add.name, address: add.address, incarnation, replica: add.replica };
        match self.admit_member(running, member, true).await {
            Ok(id) => Outcome::Done(id),
            // A repeated admission does no harm, so the next leader can start over.
            Err(why) if why == NO_QUORUM => Outcome::NoLeader(why),
            Err(why) if why == TIMED_OUT => Outcome::Unknown(why),
            Err(why) => Outcome::Refused(why),
        }
    }

    async fn remove_here(&self, running: &Running, remove: &Remove) -> Outcome {
        let _guard = running.changes.lock().await;
        let metrics = running.metrics();
        let membership = metrics.membership_config.membership();
        let id = match to_remove(membership.nodes(), remove) {
            Ok(id) => id,
            Err(why) => return Outcome::Refused(why),
        };
        if membership.voter_ids().all(|voter| voter == id) {
            return Outcome::Refused("the last voter cannot be removed".into());
        }
        if membership.voter_ids().any(|voter| voter == id) {
            let left = membership.voter_ids().filter(|voter| *voter != id).collect();
            if let Err(why) = self.await_majority(running, &left).await {
                // Nothing has changed yet, so the next leader can start over.
                return if running.leader() == Leader::Me { Outcome::Refused(why) } else { Outcome::NoLeader(why) };
            }
            let others = left.iter().filter_map(|id| membership.get_node(id));
            if id == running.id && !self.any_is_complete(others).await {
                return Outcome::Refused(format!(
                    "{:?} may have the only copy of the data, because the other voters are still fetching it or do not \
                     answer; try again when \"bindery status\" shows that one has caught up",
                    remove.name
                ));
            }
        }
        match self.remove_id(running, id).await {
            Ok(()) => Outcome::Done(id),
            Err(why) => Outcome::Unknown(why),
        }
    }

    /// Returns whether one of `members` answers, and is not fetching data.
    async fn any_is_complete(&self, members: impl Iterator<Item = &Member>) -> bool {
        let mut answers: FuturesUnordered<_> = members.map(|member| self.has_applied(member, 0)).collect();
        while let Some(is_complete) = answers.next().await {
            if is_complete {
                return true;
            }
        }
        false
    }

    /// Turns a replica into an ordinary learner, which becomes a voter once it has caught up.
    async fn promote_here(&self, running: &Running, name: &str) -> Outcome {
        let _guard = running.changes.lock().await;
        let metrics = running.metrics();
        let membership = metrics.membership_config.membership();
        let Some((&id, known)) = membership.nodes().find(|(_, m)| m.name == name) else {
            return Outcome::Refused(format!("{name:?} is not a member"));
        };
        let promoted = if known.replica {
            let nodes = BTreeMap::from([(id, Member { replica: false, ..known.clone() })]);
            self.change(running, ChangeMembers::SetNodes(nodes)).await
        } else {
            self.confirm_membership(running, &metrics).await
        };
        promoted.map_or_else(Outcome::Unknown, |()| Outcome::Done(id))
    }

    /// Changes a member's address. The request must carry the member's incarnation.
    pub(super) async fn readdress_here(&self, running: &Running, member: Member) -> Outcome {
        let _guard = running.changes.lock().await;
        let metrics = running.metrics();
        let membership = metrics.membership_config.membership();
        let known = membership.nodes().find(|(_, m)| m.name == member.name && m.incarnation == member.incarnation);
        let Some((&id, known)) = known else { return Outcome::Refused("unknown member".into()) };
        if known.address == member.address {
            return Outcome::Done(id);
        }
        let is_taken = membership.nodes().any(|(other, m)| *other != id && m.address == member.address);
        match futures_util::future::join(self.find(known, &known.address), self.find(known, &member.address)).await {
            // Both processes would vote under the same id.
            (Some(before), Some(now)) if before.process != now.process => {
                return Outcome::Copied(format!("a copy of its data directory is in use at {}", known.address));
            }
            (Some(_), None) => {
                return Outcome::Refused(format!(
                    "the leader reaches {} at {}, but not at {}; correct its own address in cluster.peers or grpc.advertise",
                    known.name, known.address, member.address
                ));
            }
            (None, None) if is_taken => return Outcome::Refused("that address belongs to another member".into()),
            // The present address may work again. A leader need not be able to call itself.
            (None, None) if id != running.id => {
                return Outcome::Refused(format!(
                    "the leader reaches {} neither at {} nor at {}",
                    known.name, known.address, member.address
                ));
            }
            // If two nodes have swapped addresses, the other one will report its own change.
            _ => {}
        }
        let nodes = BTreeMap::from([(id, Member { address: member.address, ..known.clone() })]);
        match self.change(running, ChangeMembers::SetNodes(nodes)).await {
            Ok(()) => Outcome::Done(id),
            Err(why) => Outcome::Unknown(why),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delayed_removal_spares_a_new_member_with_the_same_name() {
        let member =
            |name: &str| Member { name: name.into(), address: String::new(), incarnation: [0; 16], replica: false };
        let members = BTreeMap::from([(1, member("n1")), (1054, member("n2"))]);
        let remove = |name: &str, id| to_remove(members.iter(), &Remove { name: name.into(), id });
        assert!(remove("n2", 2).unwrap_err().contains("rejoined"));
        assert_eq!(remove("n2", 1054), Ok(1054));
        // The id is 0 if the node that took the request did not know the member yet.
        assert_eq!(remove("n2", 0), Ok(1054));
        assert!(remove("n3", 3).unwrap_err().contains("not a member"));
    }
}
