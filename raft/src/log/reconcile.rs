//! Brings the log into line with a state that did not come from it.
//!
//! A machine may replace its state with another node's copy, for example to repair it. That copy
//! is committed, but it can be newer than this node's vote and contradict the end of its log.

use std::io;

use openraft::LogIdOptionExt;

use super::LogStore;
use crate::types::{LogId, vote_no_lower_than};

impl LogStore {
    /// Durably raises the vote of node `me` to the leader of `applied`, and removes the entries
    /// that contradict `applied`. Afterwards the log contains `applied`, or ends before it by both
    /// index and leader. A crash at any point leaves a log that the next call can reconcile.
    pub(crate) async fn reconcile(&self, applied: LogId, me: u64) -> io::Result<()> {
        let (purged, last) = self.range();
        if purged.is_some_and(|purged| purged.index >= applied.index)
            || self.id_at(applied.index).await? == Some(applied)
        {
            return Ok(());
        }
        // With a lower vote, the node would let a deposed leader append to the newer state.
        if self.vote().map(|vote| vote.leader_id) < Some(applied.leader_id) {
            self.store_vote(vote_no_lower_than(applied.leader_id, me)).await?;
        }
        // Keep every entry that may be committed, although the state contains it. If the state is
        // lost again before the purge, the node must still remember what it has acknowledged.
        let (mut low, mut high) = (self.first_index(), applied.index.min(last.next_index()));
        let mut kept = purged;
        while low < high {
            let middle = low + (high - low) / 2;
            match self.id_at(middle).await? {
                Some(id) if id < applied => (kept, low) = (Some(id), middle + 1),
                _ => high = middle,
            }
        }
        if kept != last {
            let entries = last.next_index() - kept.next_index();
            tracing::info!(entries, "discarding the end of the log, which the cluster never committed");
        }
        self.truncate(kept).await
    }

    async fn id_at(&self, index: u64) -> io::Result<Option<LogId>> {
        Ok(self.read_some(index, index.saturating_add(1), 1).await?.first().map(|entry| entry.log_id))
    }
}
