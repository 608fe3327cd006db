//! Records the activity of LDAP clients.
//!
//! `operations` counts all requests. `slow_searches` tracks the searches that are slow or that
//! `cost` classifies as unindexed. `access_log` logs individual requests if it is enabled.
//! `pass_through` follows the servers that verify passwords for this node.

mod access_log;
mod cost;
pub mod operations;
mod pass_through;
mod slow_searches;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bindery_directory::Directory;
use tokio::sync::watch;

use operations::Operations;

pub use access_log::{Line, describe, describe_refused, describe_search};
pub use cost::SearchCost;
pub use pass_through::PassThroughServers;
pub use slow_searches::{Shape, SlowSearches};

/// The LDAP activity of one node. Recording it must not delay requests.
#[derive(Default)]
pub struct Activity {
    pub operations: Operations,
    /// Searches that were slow, or examined far more entries than they returned.
    pub slow_searches: SlowSearches,
    pub pass_through: PassThroughServers,
    access_log: AtomicBool,
    change_log: AtomicBool,
    connections: AtomicU64,
    open: AtomicU64,
}

const SETTINGS_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Keeps the access log in step with the replicated settings until `stop` is set. Also forgets the
/// unindexed searches that a new index may help. If it does not, they soon show up again.
pub async fn follow_settings(activity: Arc<Activity>, directory: Directory, mut stop: watch::Receiver<bool>) {
    let mut indexes = directory.view().indexes().clone();
    loop {
        let (settings, now) = directory.inspect(|view| (*view.settings().in_force(), view.indexes().clone()));
        activity.set_access_log(settings.access_log, settings.change_log);
        for index in now.iter().filter(|own| !own.ready.is_empty() && indexes.ready(own.attribute, own.ready).is_none())
        {
            let view = directory.view();
            activity
                .slow_searches
                .forget_unindexed(|name| view.schema().attribute_id(name.as_bytes()) == Some(index.attribute));
        }
        indexes = now;
        tokio::select! {
            () = tokio::time::sleep(SETTINGS_POLL_INTERVAL) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

impl Activity {
    /// Returns whether `operation` should be logged. Extended operations count as changes, because
    /// they can set passwords.
    pub fn logs(&self, operation: operations::Operation) -> bool {
        use operations::Operation::{Bind, Compare, Search};
        self.access_log.load(Ordering::Relaxed)
            || (!matches!(operation, Bind | Compare | Search) && self.change_log.load(Ordering::Relaxed))
    }

    /// Turns the access log on for `all` requests, for `changes` only, or off.
    fn set_access_log(&self, all: bool, changes: bool) {
        let before = (self.access_log.swap(all, Ordering::Relaxed), self.change_log.swap(changes, Ordering::Relaxed));
        if before != (all, changes) {
            let state = match (all, changes) {
                (true, _) => "on",
                (false, true) => "limited to changes",
                (false, false) => "off",
            };
            tracing::info!("the access log is {state}");
        }
    }

    /// Counts a new connection, which is considered open until the returned guard is dropped.
    pub fn connected(self: &Arc<Self>) -> OpenConnection {
        self.open.fetch_add(1, Ordering::Relaxed);
        let number = self.connections.fetch_add(1, Ordering::Relaxed) + 1;
        OpenConnection { activity: self.clone(), number }
    }

    /// Returns the number of open connections.
    pub fn open_connections(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }

    /// Returns the number of connections accepted since the node started.
    pub fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }
}

/// A guard that counts a connection as open.
pub struct OpenConnection {
    activity: Arc<Activity>,
    /// The connection's sequence number. The first connection after startup is number 1.
    pub number: u64,
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.activity.open.fetch_sub(1, Ordering::Relaxed);
    }
}
