//! Builds the [`ClusterStatus`].

use std::sync::atomic::Ordering;

use openraft::ServerState;
use openraft::vote::RaftLeaderId;

use crate::codec::hex;
use crate::data_dir::plan::admission_index;
use crate::error::BarrierError;
use crate::log::STALLED_AFTER;
use crate::metrics::{hears_quorum, last_contact, leader_id, matched_index};
use crate::state::inner::{Inner, Phase};
use crate::state::running::Running;
use crate::status::{ClusterStatus, MemberStatus, Role};

impl Inner {
    /// See [`crate::Cluster::status`].
    pub fn status(&self) -> ClusterStatus {
        let phase = self.phase.borrow().clone();
        let member = self.identity.lock().get().member;
        let mut status = ClusterStatus {
            cluster_id: member.map(|m| hex(&m.cluster_id)),
            name: self.options.name.clone(),
            node_id: member.map(|m| m.node_id),
            role: Role::Joining,
            term: 0,
            leader: None,
            leader_name: None,
            commit: None,
            applied: self.machine.applied().position,
            last_log: None,
            purged: None,
            durable: self.machine.durable().position.map(|p| p.index),
            members: Vec::new(),
            joint: false,
            trouble: None,
            abstention: None,
            disk_hangs: false,
            has_foreign_caller: false,
        };
        match phase {
            Phase::Joining(why) => status.trouble = Some(why),
            Phase::Failed(why) => {
                status.role = Role::Stopped;
                status.trouble = Some(why);
            }
            Phase::Stopped => status.role = Role::Stopped,
            Phase::Running(running) => {
                status.trouble = self.staleness(&running);
                status.abstention = self.abstention(&running);
                running.fill(&mut status);
            }
        }
        if status.trouble.is_none() && self.machine.is_incomplete() {
            status.trouble = Some(BarrierError::Incomplete.to_string());
        }
        status
    }
}

impl Running {
    fn fill(&self, status: &mut ClusterStatus) {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        // A joint membership begins with the previous voters. A new cluster has yet to commit any.
        let settled = metrics.committed_membership_config.membership().get_joint_config().first();
        status.role = match metrics.state {
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Stopped,
        };
        status.term = metrics.vote.leader_id.term();
        // A member whose disk hangs is of no more use than a silent one.
        let contact = |id| Some(last_contact(&metrics, id)? + self.stalls.of(id));
        let lost = match metrics.state {
            ServerState::Leader => !hears_quorum(&metrics, self.contact_timeout(), contact),
            _ => self.leader_silent.load(Ordering::Relaxed) || !self.has_seen_leader.load(Ordering::Relaxed),
        };
        status.leader = leader_id(&metrics).filter(|_| !lost);
        status.leader_name = status.leader.and_then(|id| membership.get_node(&id)).map(|member| member.name.clone());
        status.commit = metrics.local_committed.map(|id| id.index);
        status.last_log = metrics.last_log_index;
        status.purged = metrics.purged.map(|id| id.index);
        status.disk_hangs = self.log.stall().elapsed() >= STALLED_AFTER;
        status.has_foreign_caller = self.contacts.has_foreigner();
        status.joint = membership.get_joint_config().len() > 1;
        status.members = membership
            .nodes()
            .map(|(id, member)| {
                let contact_ms = contact(*id).map(|age| age.as_millis());
                MemberStatus {
                    id: *id,
                    name: member.name.clone(),
                    address: member.address.clone(),
                    voter: voters.contains(id),
                    full_voter: voters.contains(id) && settled.is_none_or(|settled| settled.contains(id)),
                    replica: member.replica,
                    matched: matched_index(&metrics, *id),
                    last_contact_ms: contact_ms.and_then(|ms| u64::try_from(ms).ok()),
                }
            })
            .collect();
        // A new node passes through the memberships from before its admission.
        let is_current = metrics.membership_config.log_id().map(|id| id.index) >= admission_index(self.id);
        if is_current && !status.members.iter().any(|m| m.id == self.id) && !status.members.is_empty() {
            status.trouble = Some("this node is no longer a member".into());
        }
        if let Err(fatal) = &metrics.running_state {
            status.role = Role::Stopped;
            status.trouble = Some(fatal.to_string());
        }
    }
}
