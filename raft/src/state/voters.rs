//! Polls the other voters for their time, disk space status and vote.

use std::pin::pin;
use std::sync::Arc;

use bindery_proto::raft as wire;
use futures_util::future::{Either, select};
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use tokio::time::{Duration, Instant};

use super::inner::Inner;
use super::running::Running;
use crate::metrics::last_contact;
use crate::types::Member;

/// A slower reply is useless for comparing clocks. This also bounds a read's wait for one voter.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before a voter is also asked at its configured address. That is usually the outdated
/// one of the two, so a round should not dial it while the recorded address answers.
const OTHER_ADDRESS_AFTER: Duration = Duration::from_millis(100);

pub(crate) struct Answer {
    pub id: u64,
    /// How far the voter's clock is ahead of this node's.
    pub ahead_us: i64,
    pub round_trip: Duration,
    pub reply: wire::VoterReply,
}

impl Inner {
    /// Polls the other voters, most recently heard first. Enough for a quorum are asked
    /// immediately, and the rest at intervals of `stagger`. Voters that fail or time out are
    /// omitted.
    pub(crate) fn ask_voters(&self, running: &Running, stagger: Duration) -> impl Stream<Item = Answer> + Unpin {
        let metrics = running.metrics();
        let membership = metrics.membership_config.membership();
        let needed = membership.voter_ids().count() / 2;
        let mut others: Vec<u64> = membership.voter_ids().filter(|id| *id != running.id).collect();
        others.sort_by_key(|id| last_contact(&metrics, *id).unwrap_or(Duration::MAX));
        let asked: FuturesUnordered<_> = (1_usize..)
            .zip(others)
            .map(|(count, id)| {
                let stored = Arc::clone(&metrics.membership_config);
                let pause = stagger * count.saturating_sub(needed) as u32;
                async move {
                    if !pause.is_zero() {
                        tokio::time::sleep(pause).await;
                    }
                    self.ask_voter(running, id, stored.membership().get_node(&id)?).await
                }
            })
            .collect();
        asked.filter_map(std::future::ready)
    }

    async fn ask_voter(&self, running: &Running, id: u64, member: &Member) -> Option<Answer> {
        let recorded = pin!(self.ask_voter_at(running, id, &member.address));
        let Some(address) = self.other_address(member) else { return recorded.await };
        // Boxed, because nearly all rounds end above.
        let configured = Box::pin(async {
            tokio::time::sleep(OTHER_ADDRESS_AFTER).await;
            self.ask_voter_at(running, id, address).await
        });
        match select(recorded, configured).await {
            Either::Left((None, configured)) => configured.await,
            Either::Right((None, recorded)) => recorded.await,
            Either::Left((answer, _)) | Either::Right((answer, _)) => answer,
        }
    }

    async fn ask_voter_at(&self, running: &Running, id: u64, address: &str) -> Option<Answer> {
        let mut client = self.peer(address).ok()?;
        let (asked, asked_us) = (Instant::now(), self.clock.now_us());
        let call = client.clock(running.envelope(id).wrap(wire::Empty {}));
        let reply = tokio::time::timeout(ANSWER_TIMEOUT, call).await.ok()?.ok()?.into_inner();
        let round_trip = asked.elapsed();
        let half_way_us = asked_us.saturating_add(u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX) / 2);
        // Both are below 2^63 until the year 294,000.
        let [theirs, ours] = [reply.now_us, half_way_us].map(|us| i64::try_from(us).unwrap_or(i64::MAX));
        Some(Answer { id, ahead_us: theirs.saturating_sub(ours), round_trip, reply })
    }
}
