//! Keeps the sync and persistent searches of a connection, and wakes them for changes.

use std::time::{Duration, Instant};

use bindery_wire::frame;

use super::{End, Session};
use crate::ldap::dispatch::{self, Interruption};
use crate::ldap::lane;
use crate::ldap::op::follow::Follower;
use crate::ldap::op::query::{Slice, Sliced};
use crate::ldap::respond::Answer;
use crate::limits;

impl Session {
    /// Ends the followers that `message` abandons or cancels. A bind ends them all, because they
    /// must not continue with other rights.
    pub(super) fn interrupt_followers(&mut self, message: &[u8]) {
        let Some(interruption) = dispatch::interruption(message) else { return };
        self.followers.retain_mut(|follower| match interruption {
            Interruption::Abandon(id) | Interruption::Cancel(id) if id != follower.query().message_id => true,
            Interruption::Cancel(id) => {
                follower.fail(&mut self.connection, &Answer::canceled());
                self.connection.canceled.push(id);
                false
            }
            _ => false,
        });
    }

    /// Returns whether there are followers that may run. They pause while a large request arrives.
    /// Otherwise they could wait for the memory that it holds, or cost it its place in the queue.
    pub(super) fn can_follow(&self) -> bool {
        let size = || frame::message_size(&self.input[self.start..], self.connection.message_bytes_max());
        !self.followers.is_empty() && size().ok().flatten().unwrap_or(0) <= self.buffers.free_bytes
    }

    /// Runs a follower until it waits for changes, and then keeps it.
    pub(super) async fn follow(&mut self, mut follower: Follower) -> Result<(), End> {
        if self.followers.len() == limits::FOLLOWERS_PER_CONNECTION {
            follower.fail(&mut self.connection, &Answer::many_followers());
        } else if self.run_search(&mut follower).await? == Slice::Waiting {
            self.followers.push(follower);
        }
        Ok(())
    }

    /// Gives the followers their news. Of those that lag, only the one that lags most runs. It
    /// comes first, because it uses the turn that [`Session::wait`] has taken.
    pub(super) async fn serve_followers(&mut self) -> Result<(), End> {
        // Followers keep the connection from counting as idle, which would end a transaction.
        self.connection.expire_transaction();
        self.followers.sort_by_key(|follower| (follower.lagging_at().is_none(), follower.lagging_at()));
        for (at, follower) in std::mem::take(&mut self.followers).into_iter().enumerate() {
            if at > 0 && follower.lagging_at().is_some() {
                self.followers.push(follower);
                continue;
            }
            self.follow(follower).await?;
            if self.connection.output.len() >= self.flush_threshold() {
                self.flush().await?;
            }
        }
        Ok(())
    }

    /// Returns whether frequent requests have kept the followers from checking the quorum.
    pub(super) fn owes_quorum_check(&self) -> bool {
        self.can_follow() && self.checked.elapsed() >= 2 * limits::FOLLOW_TICK
    }

    /// Waits for more input, or for news for a follower. Followers wake the session regularly, so
    /// their connection never counts as idle.
    pub(super) async fn wait(&mut self) -> Result<(), End> {
        let Some(index) = self.followers.iter().map(|follower| follower.caught_up).min().filter(|_| self.can_follow())
        else {
            return self.read_more().await;
        };
        let reads = self.connection.server.reads.clone();
        let pauses = self.changes_are_frequent && self.followers.iter().all(|follower| follower.may_pause);
        let pause = pauses.then_some(limits::FOLLOW_PAUSE);
        let changed = if self.owes_quorum_check() {
            Box::pin(reads.require_recent_quorum()).await
        } else {
            let queue = self.followers.iter().find_map(Follower::lagging_at).map(|_| self.connection.server.clone());
            let news = Box::pin(async move {
                reads.wait_for_change(index, pause).await?;
                let Some(server) = queue else { return Ok(None) };
                // With pauses, a replica would never catch up while clients write.
                Ok(Some(server.lane.turn(lane::FOLLOWERS, Duration::ZERO).await))
            });
            let news = tokio::select! {
                biased;
                read = self.read_more() => return read,
                news = news => news,
            };
            news.map(|turn| self.connection.turn = turn)
        };
        self.changes_are_frequent = self.checked.elapsed() < pause.unwrap_or_default() + limits::FOLLOW_PAUSE;
        self.checked = Instant::now();
        if let Err(answer) = changed.map_err(Answer::from) {
            self.followers.drain(..).for_each(|follower| follower.fail(&mut self.connection, &answer));
        }
        Ok(())
    }
}
