//! The leader's side of joining.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use tokio::time::{Duration, Instant};

use crate::codec::{MAX_MEMBERS, MAX_NAME_BYTES};
use crate::data_dir::plan::admitted_id;
use crate::joint::Step;
use crate::metrics::{Metrics, is_membership_committed, last_contact, leader_id, matched_index};
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::types::{Member, TypeConfig};

/// The timeout for committing all entries of an admission.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check which voters have responded.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a leader has not written an entry, if it has lost its quorum or its role.
pub(super) const NO_QUORUM: &str = "the leader cannot reach a quorum";
/// Why an admission has ended whose entries may still be committed.
pub(super) const TIMED_OUT: &str = "the cluster did not accept the change in time";

fn why_unwritten(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> String {
    if error.forward_to_leader().is_some() { NO_QUORUM.to_owned() } else { error.to_string() }
}

impl Inner {
    /// Returns how long a member must be silent to count as unreachable.
    fn unreachable_after(&self) -> Duration {
        Duration::from_millis(self.options.election_ms.1 * 2)
    }

    pub(super) fn reachable(&self, running: &Running, metrics: &Metrics, id: u64) -> bool {
        if id == running.id {
            return true;
        }
        last_contact(metrics, id).is_some_and(|age| age < self.unreachable_after())
    }

    /// Waits until a majority of both the current and the `next` voters have responded, for as
    /// long as a new leader needs to hear from all of them. The error names the unreachable
    /// voters.
    ///
    /// This must precede every change of voters. A membership takes effect as soon as it is
    /// appended, and without a quorum it can be neither completed nor undone. Only responses after
    /// the call count, because a node that has just died was also heard recently.
    pub(super) async fn await_majority(&self, running: &Running, next: &BTreeSet<u64>) -> Result<(), String> {
        let (started, before) = (Instant::now(), running.metrics());
        loop {
            let metrics = running.metrics();
            // Only a leader tracks the voters, so all of them would seem silent.
            if leader_id(&metrics) != Some(running.id) {
                return Err("the leader has changed; try again".into());
            }
            let waited = started.elapsed();
            let answers = |id| last_contact(&metrics, id).is_some_and(|age| age < waited);
            // A member whose disk hangs still answers heartbeats.
            let syncs = |id| {
                let matched = matched_index(&metrics, id);
                matched >= before.last_log_index || matched > matched_index(&before, id)
            };
            let hears = |id: &u64| *id == running.id || (answers(*id) && syncs(*id));
            let is_enough = |voters: &BTreeSet<u64>| voters.iter().filter(|id| hears(id)).count() * 2 > voters.len();
            let now = metrics.membership_config.membership().get_joint_config();
            if now.iter().chain([next]).all(is_enough) {
                return Ok(());
            }
            if waited >= self.unreachable_after() {
                let silent: BTreeSet<&u64> = now.iter().chain([next]).flatten().filter(|id| !hears(id)).collect();
                let are_stuck = silent.iter().all(|id| answers(**id));
                let silent: Vec<String> = silent.into_iter().filter_map(|id| running.member_name(*id)).collect();
                if are_stuck {
                    return Err(format!(
                        "{} cannot keep up with the log, and the remaining members would have no quorum: check the disks, and \
                         try again when \"bindery status\" shows no lag",
                        silent.join(", ")
                    ));
                }
                return Err(format!(
                    "{} cannot be reached, and the remaining members would have no quorum: start them first; if they are lost \
                     for good, remove them, or run \"bindery recover\" on a surviving node if that is refused",
                    silent.join(", ")
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Admits a blank node as a learner and returns its id. A repeated request from the same
    /// incarnation gets the same id. `by_admin` means that an administrator requested the
    /// admission.
    pub(crate) async fn admit_member(&self, running: &Running, member: Member, by_admin: bool) -> Result<u64, String> {
        match tokio::time::timeout(ADMIT_TIMEOUT, self.admit_now(running, member, by_admin)).await {
            Ok(result) => result,
            Err(_) => Err(TIMED_OUT.into()),
        }
    }

    async fn admit_now(&self, running: &Running, member: Member, by_admin: bool) -> Result<u64, String> {
        if member.name.len().max(member.address.len()) > MAX_NAME_BYTES {
            return Err(format!("a member's name and address may have at most {MAX_NAME_BYTES} bytes each"));
        }
        let _guard = running.changes.lock().await;
        let metrics = running.metrics();
        let membership = metrics.membership_config.membership();
        let same_name = membership.nodes().find(|(_, m)| m.name == member.name);
        if let Some((&id, known)) = same_name {
            if known.incarnation == member.incarnation {
                self.confirm_membership(running, &metrics).await?;
                // The node's own idea of its address must not replace one that works.
                let has_moved = async || {
                    self.find(known, &known.address).await.is_none()
                        && self.find(known, &member.address).await.is_some()
                };
                if known.address != member.address && (by_admin || has_moved().await) {
                    let nodes = BTreeMap::from([(id, Member { address: member.address, ..known.clone() })]);
                    self.change(running, ChangeMembers::SetNodes(nodes)).await?;
                }
                return Ok(id);
            }
            self.may_replace(running, &metrics, id, known).await?;
        } else if membership.nodes().count() >= MAX_MEMBERS {
            return Err(format!("a cluster has at most {MAX_MEMBERS} members; remove one first"));
        } else if !by_admin && !self.options.peers.iter().any(|p| p.name == member.name) {
            return Err(format!(
                "{:?} is not a member; on a member, admit it with: bindery member add {} {}",
                member.name, member.name, member.address
            ));
        }
        if !by_admin {
            self.require_not_removed(&member).await?;
        }
        if let Some((id, other)) =
            membership.nodes().find(|(_, m)| m.address == member.address && m.name != member.name)
        {
            return Err(format!("the address {} belongs to member {:?} ({id})", member.address, other.name));
        }
        let (mut member, mut changes) = (member, Vec::new());
        if let Some((&old, known)) = same_name {
            let (from, to) = (&known.address, &member.address);
            tracing::warn!(name = member.name, old, from, to, "an empty node replaces the member with its name");
            // The replacement of a replica stays a replica, unless an administrator decides
            // otherwise.
            member.replica |= known.replica && !by_admin;
            match membership.voter_ids().any(|voter| voter == old) {
                true => self.remove_id(running, old).await?,
                // An interruption between two changes would forget that it was a replica.
                false => changes.push(ChangeMembers::RemoveNodes([old].into())),
            }
        }
        let blank = running.raft.write_blank().await.map_err(why_unwritten)?;
        let id = admitted_id(blank.log_id.index);
        tracing::info!(name = member.name, id, "admitting a node");
        changes.push(ChangeMembers::AddNodes([(id, member)].into()));
        self.change(running, ChangeMembers::Batch(changes)).await?;
        Ok(id)
    }

    /// Refuses a removed node. It may still have a certificate and be configured as a peer, but
    /// must not rejoin on its own.
    async fn require_not_removed(&self, Member { name, address, .. }: &Member) -> Result<(), String> {
        // A new leader may not have applied the removal yet.
        let take = || (self.machine.applied().position.map_or(0, |at| at.index), self.machine.has_removed(name));
        if self.read(Instant::now() + ADMIT_TIMEOUT, take).await.map_err(|error| error.to_string())? {
            return Err(format!("{name:?} was removed; admit it again with: bindery member add {name} {address}"));
        }
        Ok(())
    }

    /// Checks that member `old` is unreachable and that the others have a quorum without it.
    async fn may_replace(&self, running: &Running, metrics: &Metrics, old: u64, known: &Member) -> Result<(), String> {
        let address = &known.address;
        // A new leader has not heard from anybody yet.
        if self.reachable(running, metrics, old) || self.find(known, address).await.is_some() {
            return Err(format!(
                "a member with this name can still be reached at {address}, and this node takes its place as soon as \
                 it stops; if that is not intended, stop this node and give it its own id"
            ));
        }
        let rest = metrics.membership_config.membership().voter_ids().filter(|id| *id != old).collect();
        self.await_majority(running, &rest).await
    }

    /// Waits until the membership in `metrics` is committed. A repeated request must do so before
    /// it succeeds, because it may have found only what its first attempt appended.
    pub(super) async fn confirm_membership(&self, running: &Running, metrics: &Metrics) -> Result<(), String> {
        if is_membership_committed(metrics) {
            return Ok(());
        }
        let blank = running.raft.write_blank().await.map_err(why_unwritten)?;
        // In another term, the blank entry may follow another log.
        if blank.log_id.leader_id != metrics.vote.leader_id {
            return Err("the leader has changed; try again".into());
        }
        Ok(())
    }

    /// Commits a membership change.
    pub(super) async fn change(&self, running: &Running, change: ChangeMembers<u64, Member>) -> Result<(), String> {
        let written = loop {
            match running.raft.change_membership(Step(change.clone()), false).await {
                // A new leader must first commit an entry of its own. The caller limits the wait.
                Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::UncommittedLeaderLog(_),
                ))) => tokio::time::sleep(POLL_INTERVAL).await,
                result => break result.map_err(why_unwritten)?,
            }
        };
        if written.membership.is_some_and(|membership| membership.get_joint_config().len() > 1) {
            running.raft.change_membership(Step::finish(), false).await.map_err(why_unwritten)?;
        }
        Ok(())
    }

    /// Removes a voter or learner.
    pub(super) async fn remove_id(&self, running: &Running, id: u64) -> Result<(), String> {
        let metrics = running.metrics();
        let voter = metrics.membership_config.membership().voter_ids().any(|v| v == id);
        let ids = BTreeSet::from([id]);
        if voter {
            self.change(running, ChangeMembers::RemoveVoters(ids)).await
        } else {
            self.change(running, ChangeMembers::RemoveNodes(ids)).await
        }
    }
}
