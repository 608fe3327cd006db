//! The `Meeting` service for discovery, bootstrap and joining. Callers need not be members.

use std::sync::Arc;
use std::time::Duration;

use bindery_proto::raft as wire;
use bindery_proto::raft::meeting_server::Meeting as MeetingService;
use bytes::Bytes;
use tonic::{Request, Response, Status};
use wire::join_reply::{Admitted, Result as Joined};

use crate::codec::{member_from_wire, need};
use crate::data_dir::plan::Plan;
use crate::metrics::{hears_quorum, is_membership_committed, last_contact};
use crate::network::Sender;
use crate::state::inner::Inner;
use crate::state::leader::Leader;

#[derive(Clone)]
pub(crate) struct Meeting {
    pub inner: Arc<Inner>,
}

impl Inner {
    /// Returns whether this node leads and is certain that the caller is not a member.
    fn has_removed(&self, caller: &wire::HelloRequest) -> bool {
        let Some(running) = self.running().filter(|running| running.leader() == Leader::Me) else { return false };
        let metrics = running.metrics();
        // Require recent contact with a quorum, because a deposed leader may not know the newest
        // members.
        let max_age = Duration::from_millis(self.options.election_ms.1);
        let mut members = metrics.membership_config.membership().nodes();
        // The answer with a node's id may arrive after it was removed, and admitted with another.
        let has_id = |id| caller.node_id == 0 || caller.node_id == id;
        is_membership_committed(&metrics)
            && hears_quorum(&metrics, max_age, |id| last_contact(&metrics, id))
            && !members.any(|(id, member)| member.incarnation[..] == caller.incarnation && has_id(*id))
    }

    fn hello(&self, request: &wire::HelloRequest) -> wire::HelloReply {
        let identity = self.identity.lock().get().clone();
        let plan = identity.plan.as_ref().map(Plan::to_wire);
        let mut reply = wire::HelloReply {
            incarnation: Bytes::copy_from_slice(&identity.incarnation),
            name: identity.name,
            founders: self.founder_names(),
            removed: self.has_removed(request),
            process: self.process,
            abstains: self.running().is_none_or(|running| !running.freshness.may_follow()),
            applied: Some(self.running().and_then(|running| running.apply.applied.applied()).unwrap_or(0)),
            incomplete: self.machine.is_incomplete(),
            ..wire::HelloReply::default()
        };
        match identity.member {
            Some(member) => {
                reply.cluster_id = Bytes::copy_from_slice(&member.cluster_id);
                reply.node_id = member.node_id;
                reply.founding = plan.filter(|p| p.cluster_id == reply.cluster_id);
            }
            None => reply.prepared = plan,
        }
        if let Some(running) = self.running() {
            reply.leader_address = match running.leader() {
                Leader::Me => {
                    // The configured address may have been refused as unreachable.
                    let stored = running.metrics().membership_config;
                    stored
                        .membership()
                        .get_node(&running.id)
                        .map_or(&self.options.advertise, |own| &own.address)
                        .clone()
                }
                Leader::Other { address, .. } => address,
                Leader::Unknown => String::new(),
            };
        }
        reply
    }

    /// Stores a bootstrap plan, or returns the reason for refusing it.
    fn prepare(&self, plan: Plan) -> Result<(), String> {
        let mut identity = self.identity.lock();
        let own = identity.get();
        if own.member.is_some() {
            return Err("this node is a member already".into());
        }
        // The plan must list the founders that this node is configured with. Two differently
        // configured first founders then cannot both get this node's consent.
        if plan.names() != self.founder_names() {
            return Err(format!("this node expects the founders {}", self.founder_names().join(", ")));
        }
        if plan.founder(&own.name, &own.incarnation).is_none() {
            return Err("the plan names another incarnation of this node".into());
        }
        identity.update(|i| i.plan = Some(plan)).map_err(|e| e.to_string())
    }
}

#[tonic::async_trait]
impl MeetingService for Meeting {
    async fn hello(&self, request: Request<wire::HelloRequest>) -> Result<Response<wire::HelloReply>, Status> {
        let mut reply = self.inner.hello(request.get_ref());
        if request.get_ref().wants_log_state && !reply.cluster_id.is_empty() {
            let not_running = || Status::unavailable("this node is starting or stopping");
            let running = self.inner.running().ok_or_else(not_running)?;
            reply.log_state = Some(running.log_state().await.ok_or_else(not_running)?);
        }
        Ok(Response::new(reply))
    }

    async fn prepare(&self, request: Request<wire::PrepareRequest>) -> Result<Response<wire::PrepareReply>, Status> {
        // Only the first founder may propose a plan.
        let first = self.inner.founder_names().into_iter().next().unwrap_or_default();
        Sender::check(&request, &first)?;
        let plan = Plan::from_wire(need(request.into_inner().plan, "plan")?)?;
        let refused = self.inner.prepare(plan).err().unwrap_or_default();
        Ok(Response::new(wire::PrepareReply { refused }))
    }

    async fn join(&self, request: Request<wire::JoinRequest>) -> Result<Response<wire::JoinReply>, Status> {
        if let Some(member) = &request.get_ref().member {
            Sender::check(&request, &member.name)?;
        }
        let member = member_from_wire(need(request.into_inner().member, "member")?)?;
        if member.name.is_empty() || member.address.is_empty() {
            return Err(Status::invalid_argument("a member needs a name and an address"));
        }
        let result = match self.inner.running() {
            None => Joined::Refused("this node is not a member itself".into()),
            Some(running) => match running.leader() {
                Leader::Unknown => Joined::Refused("no leader is known".into()),
                Leader::Other { address, .. } => Joined::LeaderAddress(address),
                Leader::Me => match self.inner.admit_member(&running, member, false).await {
                    Ok(node_id) => {
                        Joined::Admitted(Admitted { cluster_id: Bytes::copy_from_slice(&running.cluster_id), node_id })
                    }
                    Err(why) => Joined::Refused(why),
                },
            },
        };
        Ok(Response::new(wire::JoinReply { result: Some(result) }))
    }
}
