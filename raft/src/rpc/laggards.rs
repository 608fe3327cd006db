//! Ends replication to followers that hold up a purge.
//!
//! openraft purges no entry that an open stream has yet to deliver, however slow that stream is.
//! Once the stream fails, it purges the log and sends the follower a snapshot.

use std::collections::BTreeSet;

use tokio::sync::watch;

/// Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Laggards(watch::Sender<BTreeSet<u64>>);

impl Laggards {
    /// Ends the open streams to these members. Later streams are not affected.
    pub fn abandon(&self, ids: BTreeSet<u64>) {
        self.0.send_replace(ids);
    }

    /// Resolves when member `id` is next abandoned.
    pub async fn abandoned(&self, id: u64) {
        let mut ids = self.0.subscribe();
        while ids.changed().await.is_ok() && !ids.borrow_and_update().contains(&id) {}
    }
}
