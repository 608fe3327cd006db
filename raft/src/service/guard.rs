//! Decides whether to accept a request from another node.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::raft::VoteRequest;
use tonic::{Request, Status};

use crate::network::{Sender, refusal};
use crate::rpc::envelope::Envelope;
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::types::{StoredMembership, TC};

impl Inner {
    /// Checks that this node may consider a vote request. A transfer by its own leader is allowed
    /// right after startup, because that leader has given up its lease.
    pub(super) fn may_vote(&self, running: &Running, request: &VoteRequest<TC>) -> Result<(), Status> {
        let is_transfer = request.leadership_transfer_from.is_some_and(|from| Some(from) == running.log.vote());
        if !is_transfer && self.has_just_started(running) {
            return Err(refusal("this node has just started"));
        }
        if !running.freshness.may_support(request.last_log_id) {
            return Err(refusal("this node may have acknowledged entries that the candidate lacks"));
        }
        Ok(())
    }

    /// Checks a request's recipient and sender. Returns the running state and the sender's id.
    pub(super) fn admit<T>(&self, request: &Request<T>) -> Result<(Arc<Running>, u64), Status> {
        let running = self.running().ok_or_else(|| refusal("this node is not a member yet"))?;
        let from = Envelope::check(request.metadata(), &running.cluster_id, running.id).inspect_err(|_| {
            if Envelope::is_foreign(request.metadata(), &running.cluster_id) && running.contacts.called_by_foreigner() {
                tracing::warn!(
                    "a node of another cluster takes this one for its member; after a restore or a recovery, stop all \
                     nodes of the old cluster and empty their data directories"
                );
            }
        })?;
        if running.is_sole_member() && running.freshness.has_caught_up() {
            // Without TLS, the sender could be anyone who can reach the port.
            return Err(refusal("this node has no peers"));
        }
        if let Some(name) = running.member_name(from) {
            Sender::check(request, &name)?;
        } else if let Some(Sender(name)) = request.extensions().get()
            && !self.may_be_member(&running, name)
        {
            running.met_stranger.store(true, Ordering::Relaxed);
            return Err(refusal("this node does not know the sender as a member"));
        }
        Ok((running, from))
    }

    /// Returns whether a node with an unknown id may have joined in a part of the log that this
    /// node lacks.
    fn may_be_member(&self, running: &Running, name: &str) -> bool {
        let lists = |stored: &StoredMembership| stored.membership().nodes().any(|(_, member)| member.name == name);
        let own = running.metrics().membership_config;
        let reported = running.reported_membership.lock();
        if lists(&own) || (reported.log_id() > own.log_id() && lists(&reported)) {
            return true;
        }
        // A new node knows no members yet, and a configured peer may join on its own.
        let is_new = own.membership().get_node(&running.id).is_none();
        (is_new || self.others().any(|peer| peer.name == name)) && !self.machine.has_removed(name)
    }

    /// Works like [`Inner::admit`], and also checks that this node may accept entries and
    /// snapshots.
    pub(super) fn admit_leader<T>(&self, request: &Request<T>) -> Result<(Arc<Running>, u64), Status> {
        let (running, from) = self.admit(request)?;
        if !running.freshness.may_follow() {
            return Err(refusal("this node may have forgotten a vote for a later leader"));
        }
        running.has_seen_leader.store(true, Ordering::Relaxed);
        Ok((running, from))
    }

    /// Works like [`Inner::admit`], for requests to the leader. The leader knows all members, so
    /// it refuses any other authenticated sender: a certificate outlives the membership.
    pub(super) fn admit_known<T>(&self, request: &Request<T>) -> Result<(Arc<Running>, u64), Status> {
        let (running, from) = self.admit(request)?;
        if running.member_name(from).is_none() && request.extensions().get::<Sender>().is_some() {
            return Err(refusal("this node does not know the sender as a member"));
        }
        Ok((running, from))
    }
}
