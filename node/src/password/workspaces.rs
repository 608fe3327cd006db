//! Keeps the memory of finished Argon2 hashes while logins keep coming.

use std::sync::Arc;
use std::time::Duration;

use bindery_model::password::Workspace;
use parking_lot::Mutex;
use tokio::time::Instant;

/// After this long without use, a workspace returns its memory to the system.
const KEPT_FOR: Duration = Duration::from_millis(100);

/// Workspaces are kept only after this many hashes without such a pause. The memory for hashing is
/// then in use anyway. A single login must leave it to the large change that may follow.
const STREAK_MIN: u32 = 16;

/// The workspaces of the pool's free slots. Each slot has at most one, so they stay within the
/// memory for hashing.
#[derive(Default)]
pub(super) struct Workspaces(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    /// Each workspace with the time at which it expires, oldest first.
    idle: Vec<(Instant, Workspace)>,
    is_watched: bool,
    /// The number of hashes since the last pause, and when the latest ended.
    streak: u32,
    ended: Option<Instant>,
}

impl Workspaces {
    /// Returns the workspace for work that has taken `slots`, and frees those of its other slots.
    pub fn take(&self, slots: usize) -> Workspace {
        let taken = {
            let mut kept = self.0.lock();
            if kept.ended.is_some_and(|ended| ended.elapsed() > KEPT_FOR) {
                kept.streak = 0;
            }
            let others = kept.idle.len().saturating_sub(slots);
            kept.idle.split_off(others)
        };
        taken.into_iter().next_back().map(|(_, workspace)| workspace).unwrap_or_default()
    }

    /// Keeps a workspace if hashes keep coming. The caller must still hold its slot.
    pub fn keep(self: &Arc<Self>, workspace: Workspace) {
        if workspace.is_empty() {
            return;
        }
        let mut kept = self.0.lock();
        (kept.streak, kept.ended) = (kept.streak.saturating_add(1), Some(Instant::now()));
        if kept.streak < STREAK_MIN {
            return;
        }
        kept.idle.push((Instant::now() + KEPT_FOR, workspace));
        if !std::mem::replace(&mut kept.is_watched, true) {
            tokio::spawn(self.clone().expire());
        }
    }

    async fn expire(self: Arc<Self>) {
        while let Some(next) = self.free_expired() {
            tokio::time::sleep_until(next).await;
        }
    }

    /// Returns when the next of the remaining workspaces expires.
    fn free_expired(&self) -> Option<Instant> {
        let (mut kept, now) = (self.0.lock(), Instant::now());
        kept.idle.retain(|(expiry, _)| *expiry > now);
        kept.is_watched = !kept.idle.is_empty();
        kept.idle.first().map(|(expiry, _)| *expiry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_model::password::{Verdict, hash_argon2id, verify_in};

    #[tokio::test(start_paused = true)]
    async fn only_a_stream_of_hashes_keeps_a_workspace_and_only_until_it_pauses() {
        let (workspaces, stored) = (Arc::<Workspaces>::default(), hash_argon2id(b"right", [7; 16]));
        let was_reused = |clear: &[u8], verdict| {
            let mut workspace = workspaces.take(1);
            let was_reused = !workspace.is_empty();
            assert_eq!(verify_in(&stored, clear, &mut workspace), verdict);
            workspaces.keep(workspace);
            was_reused
        };
        for _ in 0..STREAK_MIN {
            assert!(!was_reused(b"wrong", Verdict::Mismatch));
            tokio::time::sleep(KEPT_FOR * 3 / 4).await;
        }
        assert!(workspaces.take(0).is_empty());
        assert!(was_reused(b"right", Verdict::Match));
        tokio::time::sleep(KEPT_FOR * 5 / 4).await;
        for _ in 0..2 {
            assert!(!was_reused(b"right", Verdict::Match));
        }
    }
}
