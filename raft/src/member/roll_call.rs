//! Checks whether most voters are present, on behalf of all waiting requests (`state::outage`).
//!
//! The reply to `hello` needs neither a leader, the consensus core nor the disk. An election or a
//! slow disk therefore does not look like a lost quorum.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::mpsc;

use crate::state::inner::Inner;
use crate::state::outage::ROLL_CALL_AFTER;
use crate::state::running::Running;
use crate::types::Member;

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, mut wanted: mpsc::Receiver<()>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        while wanted.recv().await.is_some() {
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            if let Ok(true) = tokio::time::timeout(2 * running.contact_timeout(), inner.roll_call(&running)).await {
                running.quorums_heard.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
}

impl Inner {
    /// Waits until a majority of each voter set has answered. Returns `false` without voters.
    pub(super) async fn roll_call(&self, running: &Running) -> bool {
        let stored = running.metrics().membership_config;
        let membership = stored.membership();
        let mut answers = FuturesUnordered::new();
        for (id, member) in membership.voter_ids().filter_map(|id| Some((id, membership.get_node(&id)?))) {
            answers.extend(self.addresses_of(member).map(|address| self.await_presence(running, id, member, address)));
        }
        let mut present = BTreeSet::new();
        while let Some(id) = answers.next().await {
            present.insert(id);
            let has_majority = |voters: &BTreeSet<u64>| voters.intersection(&present).count() * 2 > voters.len();
            if membership.get_joint_config().iter().all(has_majority) {
                return true;
            }
        }
        false
    }

    /// Returns `id` once that member answers at `address`, and takes part in consensus.
    async fn await_presence(&self, running: &Running, id: u64, member: &Member, address: &str) -> u64 {
        loop {
            let is_present = match id == running.id {
                true => running.freshness.may_follow(),
                false => self.find(member, address).await.is_some_and(|hello| !hello.abstains),
            };
            if is_present {
                return id;
            }
            tokio::time::sleep(ROLL_CALL_AFTER).await;
        }
    }
}
