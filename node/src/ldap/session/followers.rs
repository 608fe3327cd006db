//! Keeps the sync and persistent searches of a connection, and wakes them for changes.

use std::time::Instant;

use bindery_wire::frame;

use super::{End, Session};
use crate::ldap::dispatch::{self, Interruption};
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
            tokio::select! {
                biased;
                read = self.read_more() => return read,
                changed = Box::pin(reads.wait_for_change(index, pause)) => changed,
            }
        };
        self.changes_are_frequent = self.checked.elapsed() < pause.unwrap_or_default() + limits::FOLLOW_PAUSE;
        self.checked = Instant::now();
        if let Err(answer) = changed.map_err(Answer::from) {
            self.followers.drain(..).for_each(|follower| follower.fail(&mut self.connection, &answer));
        }
        Ok(())
    }
}
