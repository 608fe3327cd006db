//! Asks the other members for their votes, last log ids and memberships.

use std::collections::{BTreeMap, BTreeSet};

use bindery_proto::raft as wire;
use bindery_proto::raft::raft_client::RaftClient;
use futures_util::future::join_all;
use openraft::ServerState;

use super::floor::{Round, Witness};
use super::hello::ASK_TIMEOUT;
use crate::codec::{
    log_id_option, log_id_to_wire, stored_membership_from_wire, stored_membership_to_wire, vote_from_wire, vote_to_wire,
};
use crate::rpc::channels::Purpose;
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::types::{Member, StoredMembership};

struct Answer {
    address: String,
    hello: wire::HelloReply,
    /// `None` unless the node is a running member of this cluster.
    witness: Option<Witness>,
    membership: Option<StoredMembership>,
}

impl Answer {
    /// Returns the state of the given member, if this answer reveals it.
    fn testimony(&self, running: &Running, id: u64, member: &Member) -> Option<Witness> {
        let hello = &self.hello;
        if hello.node_id == id && hello.incarnation[..] == member.incarnation {
            return self.witness;
        }
        // Another data directory has replaced the member's. Its state is lost, so there is no
        // point in waiting for it.
        let has_defected = !hello.cluster_id.is_empty() && hello.cluster_id != running.cluster_id[..];
        (hello.name == member.name && self.address == member.address)
            .then(|| Witness { has_defected, ..Witness::default() })
    }
}

impl Running {
    /// Returns this node's answer to a survey. Queries the core, because the published metrics
    /// lag.
    pub async fn log_state(&self) -> Option<wire::LogState> {
        let caught_up = self.freshness.has_caught_up();
        let state = self.raft.with_raft_state(move |state| wire::LogState {
            vote: Some(vote_to_wire(state.vote_ref())),
            last_log: state.log_ids.last().map(log_id_to_wire),
            membership: Some(stored_membership_to_wire(state.membership_state.effective())),
            caught_up,
            leads: state.server_state == ServerState::Leader,
        });
        state.await.ok()
    }
}

impl Inner {
    /// Asks all known members and configured peers, and updates [`Running::reported_membership`].
    pub(crate) async fn survey(&self, running: &Running) -> Round {
        let own = running.metrics().membership_config;
        let reported = running.reported_membership.lock().clone();
        let members = own.membership().nodes().chain(reported.membership().nodes());
        // A name is barred before its removal, which may then fail. Such a member still counts.
        let members = members.filter(|(id, _)| **id != running.id).flat_map(|(_, member)| self.addresses_of(member));
        let configured = self.others().filter(|peer| !self.machine.has_removed(&peer.name)).map(|peer| &*peer.address);
        let addresses: BTreeSet<&str> = members.chain(configured).collect();
        let answers = join_all(addresses.into_iter().map(|address| self.interview(running, address))).await;
        let answers: Vec<Answer> = answers.into_iter().flatten().collect();

        let (_, own_last) = running.log.range();
        let memberships = answers.iter().filter_map(|a| Some((a.witness?.last_log, a.membership.as_ref()?)));
        let newest = memberships.filter(|(last, _)| *last >= own_last).max_by_key(|(last, _)| *last);
        let newest = newest.map_or(&*own, |(_, membership)| membership);
        *running.reported_membership.lock() = newest.clone();

        let membership = newest.membership();
        let witnesses: BTreeMap<u64, Witness> = membership
            .voter_ids()
            .filter(|id| *id != running.id)
            .filter_map(|id| {
                let member = membership.get_node(&id)?;
                let testimonies = answers.iter().filter_map(|answer| answer.testimony(running, id, member));
                Some((id, testimonies.max_by_key(|witness| witness.last_log)?))
            })
            .collect();
        Round { voter_sets: membership.get_joint_config().clone(), witnesses }
    }

    /// Discovers members that joined while this node was offline.
    pub async fn refresh_members(&self, running: &Running) {
        self.survey(running).await;
    }

    async fn interview(&self, running: &Running, address: &str) -> Option<Answer> {
        let mut hello = self.greet(address, true).await.ok()?;
        let state = match hello.log_state.take() {
            _ if hello.cluster_id != running.cluster_id[..] => {
                return Some(Answer { address: address.to_owned(), hello, witness: None, membership: None });
            }
            Some(state) => state,
            None => self.log_state_by_pre_vote(running, hello.node_id, address).await?,
        };
        let witness = Witness {
            vote: state.vote.map(vote_from_wire),
            last_log: log_id_option(state.last_log).ok()?,
            caught_up: state.caught_up,
            leads: state.leads,
            has_defected: false,
        };
        let membership = state.membership.map(stored_membership_from_wire).transpose().ok()?;
        Some(Answer { address: address.to_owned(), hello, witness: Some(witness), membership })
    }

    /// Queries a node of the first release, which does not send its log state. A pre-vote has no
    /// side effects, and its reply contains the vote and the last log id.
    async fn log_state_by_pre_vote(&self, running: &Running, id: u64, address: &str) -> Option<wire::LogState> {
        let mut client = RaftClient::new(self.channels.get(address, Purpose::Control).ok()?);
        let vote = Some(wire::Vote { term: 0, node: running.id, committed: false });
        let request = running.envelope(id).wrap(wire::VoteRequest { vote, ..wire::VoteRequest::default() });
        let reply = tokio::time::timeout(ASK_TIMEOUT, client.pre_vote(request)).await.ok()?.ok()?.into_inner();
        Some(wire::LogState { vote: reply.vote, last_log: reply.last_log, ..wire::LogState::default() })
    }
}
