//! The client side of the `Meeting` service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bindery_proto::raft as wire;
use bindery_proto::raft::meeting_client::MeetingClient;
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::Duration;
use tonic::transport::Channel;

use crate::rpc::channels::Purpose;
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::types::Member;

/// The timeout of a single request. The first one takes three round trips, for TCP and TLS.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Returns the address of the leader that most `replies` name, or the first such. A leader that is
/// cut off from its quorum still names itself, and can commit nothing.
pub(super) fn likeliest_leader<'a>(replies: impl Iterator<Item = &'a wire::HelloReply>) -> Option<&'a str> {
    let named: Vec<&str> = replies.map(|reply| reply.leader_address.as_str()).filter(|at| !at.is_empty()).collect();
    named.iter().copied().min_by_key(|leader| Reverse(named.iter().filter(|other| *other == leader).count()))
}

impl Inner {
    pub(super) fn meeting(&self, address: &str) -> Result<MeetingClient<Channel>, String> {
        let channel = self.channels.get(address, Purpose::Meeting).map_err(|e| e.to_string())?;
        Ok(MeetingClient::new(channel))
    }

    /// Asks the node at `address` for its identity.
    pub(super) async fn ask(&self, address: &str) -> Result<wire::HelloReply, String> {
        self.greet(address, false).await
    }

    /// Returns the answer from `address`, if it comes from the data directory of `member`.
    pub(super) async fn find(&self, member: &Member, address: &str) -> Option<wire::HelloReply> {
        self.ask(address).await.ok().filter(|hello| hello.incarnation[..] == member.incarnation)
    }

    /// Asks the other members, the configured peers and the leaders that they name, who may have
    /// joined while this node was away. Returns the answers from this cluster by address.
    pub(super) async fn ask_around(&self, running: &Running) -> BTreeMap<String, wire::HelloReply> {
        let stored = running.metrics().membership_config;
        let members = stored.membership().nodes().filter(|(id, _)| **id != running.id);
        let known: BTreeSet<&String> =
            members.map(|(_, member)| &member.address).chain(self.others().map(|peer| &peer.address)).collect();
        let mut answers = self.ask_members(running, &known).await;
        let named = answers.values().map(|hello| &hello.leader_address);
        // The others may not know yet that this node has stepped down.
        let unasked = named.filter(|at| !at.is_empty() && !known.contains(at) && **at != self.options.advertise);
        let leaders = self.ask_members(running, &unasked.collect()).await;
        answers.extend(leaders);
        answers
    }

    /// Returns the answers of those nodes at `addresses` that belong to this cluster.
    async fn ask_members(
        &self,
        running: &Running,
        addresses: &BTreeSet<&String>,
    ) -> BTreeMap<String, wire::HelloReply> {
        let answers = join_all(addresses.iter().map(|address| self.ask(address))).await;
        let answers =
            addresses.iter().zip(answers).filter_map(|(address, hello)| Some(((*address).clone(), hello.ok()?)));
        answers.filter(|(_, hello)| hello.cluster_id == running.cluster_id[..]).collect()
    }

    /// Works like [`Inner::ask`], and can also request the log state. That makes the reply wait
    /// for the node's consensus core.
    pub(super) async fn greet(&self, address: &str, wants_log_state: bool) -> Result<wire::HelloReply, String> {
        let mut client = self.meeting(address)?;
        let identity = self.identity.lock().get().clone();
        let request = wire::HelloRequest {
            name: identity.name,
            incarnation: Bytes::copy_from_slice(&identity.incarnation),
            wants_log_state,
            node_id: identity.member.map_or(0, |member| member.node_id),
        };
        match tokio::time::timeout(ASK_TIMEOUT, client.hello(request)).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err("no answer".into()),
        }
    }
}
