//! Tells the leader this node's configured address when the membership may have another one.

use std::sync::Arc;

use bindery_proto::raft as wire;
use bindery_proto::raft::change_reply::Result as Outcome;
use tokio::time::Duration;

use super::hello::likeliest_leader;
use super::upkeep::{CHANGE_TIMEOUT, POLL_INTERVAL};
use crate::codec::member_to_wire;
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::running::Running;
use crate::types::Member;

/// The pause after the leader has answered. Checking an address can hold up its other membership
/// changes for a second.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let (mut pause, mut logged) = (POLL_INTERVAL, String::new());
        loop {
            tokio::time::sleep(std::mem::replace(&mut pause, POLL_INTERVAL)).await;
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            let has_moved = inner.has_moved(&running);
            // A node that the leader cannot reach does not learn which address the leader uses.
            if !has_moved && running.hears_leader() {
                continue;
            }
            match tokio::time::timeout(CHANGE_TIMEOUT, inner.report_address(&running)).await {
                Ok(Some(Outcome::Copied(why))) => return inner.fail(why),
                Ok(Some(Outcome::Refused(why))) if why != logged => {
                    tracing::warn!("this node's address was not accepted: {why}");
                    logged = why;
                }
                Ok(None | Some(Outcome::NoLeader(_))) if has_moved => continue,
                _ => {}
            }
            pause = REPEAT_INTERVAL;
        }
    });
}

impl Inner {
    /// Returns whether this node's log has another address for it than its configuration.
    fn has_moved(&self, running: &Running) -> bool {
        let stored = running.metrics().membership_config;
        stored.membership().get_node(&running.id).is_some_and(|known| known.address != self.options.advertise)
    }

    /// Returns the leader's answer, or `None` if no leader was reached.
    async fn report_address(&self, running: &Running) -> Option<Outcome> {
        let member = Member {
            name: self.options.name.clone(),
            address: self.options.advertise.clone(),
            incarnation: self.identity.lock().get().incarnation,
            replica: self.options.replica,
        };
        if running.leader() == Leader::Me {
            return Some(self.readdress_here(running, member).await);
        }
        // The leader may be unable to reach this node, so ask the others who leads.
        let answers = self.ask_around(running).await;
        let leads = |address: &String| answers.get(address).is_some_and(|hello| hello.leader_address == *address);
        let address = likeliest_leader(answers.values().filter(|hello| leads(&hello.leader_address)))?;
        let leader = answers.get(address)?;
        let request = wire::ChangeRequest {
            change: Some(wire::change_request::Change::Readdress(member_to_wire(&member))),
            timeout_ms: u64::try_from(CHANGE_TIMEOUT.as_millis()).unwrap_or(u64::MAX),
        };
        let mut client = self.peer(address).ok()?;
        client.change(running.envelope(leader.node_id).wrap(request)).await.ok()?.into_inner().result
    }
}
