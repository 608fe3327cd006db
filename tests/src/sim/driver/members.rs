//! What operators do to a running cluster: they remove members, add them again and move them.

use std::sync::atomic::Ordering;

use bindery_directory::Identity;
use bindery_directory::command::{Command, Operation, SetSetting};
use bindery_raft::{Cluster, Role};
use tokio::time::Instant;

use super::{Driver, Later, MS};
use crate::sim::node::{FIRST_PORT, REMOVED_NODE};

/// How long a node that has left may stay away, so that other faults meet a smaller cluster.
const ABSENCE_MS: u64 = 6000;
/// The deadline of a removal, and the time for a leader to complete an interrupted one.
const REMOVAL_US: u64 = 5000 * MS;
const READMIT_INTERVAL_US: u64 = 1000 * MS;

impl Driver {
    /// Asks node `via` to remove node `n`. The cluster may refuse, or the request may get lost.
    pub(super) fn retire(&mut self, n: usize, via: usize) {
        // The smaller cluster might not survive a loss that is already planned.
        if (0..self.nodes.len()).any(|doomed| self.awaits_blank(doomed) && !self.has_left(doomed)) {
            return;
        }
        self.history.note(n, format_args!("is retired"));
        self.remove(n, via, true);
    }

    /// Sends the request for a removal. Unless it `bars` the name, the node may rejoin on its own.
    pub(super) fn remove(&mut self, n: usize, via: usize, bars: bool) {
        self.nodes[n].removed.store(true, Ordering::Relaxed);
        // Without any founder, a list of only their names leads to no member. The last to leave
        // reads the new list when it returns, so nobody needs a restart that could hide a fault.
        if self.nodes.iter().take(self.nodes[n].founders).all(|node| node.removed.load(Ordering::Relaxed)) {
            self.nodes.iter().for_each(|node| node.lists_all.store(true, Ordering::Relaxed));
        }
        self.degraded[n] = true;
        self.leaving_until_us[n] = self.now_us + REMOVAL_US;
        let name = self.nodes[n].name().to_owned();
        self.ask(via, |cluster, deadline| async move {
            if !bars || bar(&cluster, &name, true, deadline).await {
                let _ = cluster.remove_member(&name, deadline).await;
            }
        });
    }

    fn has_left(&self, n: usize) -> bool {
        self.nodes[n].has_left.load(Ordering::Relaxed)
    }

    /// Lets a node that has noticed its removal return with an empty disk, perhaps as a replica.
    pub(super) fn plan_return(&mut self, n: usize) {
        if !self.has_left(n) || self.awaits_blank(n) {
            return;
        }
        self.replaced.retired += 1;
        let back_us = self.now_us + if self.is_healing { 0 } else { self.rng.below(ABSENCE_MS) * MS };
        self.later.push((back_us, Later::Blank(n)));
        let replica = self.rng.below(2) == 0;
        self.nodes[n].replica.store(replica, Ordering::Relaxed);
        if replica {
            self.later.push((back_us + self.rng.below(ABSENCE_MS) * MS, Later::Promote(n)));
        }
    }

    /// Now and then, runs `bindery member add` for the empty nodes that cannot join on their own.
    pub(super) fn readmit(&mut self) {
        if self.now_us % READMIT_INTERVAL_US >= self.tick_us {
            return;
        }
        // A term can have several leaders, so the last one in the history may have lost and left.
        let leads = |n: &usize| self.status(*n).is_some_and(|status| status.role == Role::Leader);
        let Some(via) = std::iter::once(self.leader()).chain(0..self.nodes.len()).find(leads) else { return };
        for node in &self.nodes {
            if self.status(node.number).is_none_or(|status| status.role != Role::Joining) {
                continue;
            }
            let (name, address) = (node.name().to_owned(), node.address_of(node.number));
            let replica = node.replica.load(Ordering::Relaxed);
            let is_unlisted = node.number >= node.founders;
            self.ask(via, |cluster, deadline| async move {
                let is_barred = cluster.has_removed(&name);
                let is_needed = is_barred || is_unlisted;
                if is_needed && cluster.add_member(&name, &address, replica, deadline).await.is_ok() && is_barred {
                    bar(&cluster, &name, false, deadline).await;
                }
            });
        }
    }

    pub(super) fn promote(&mut self, n: usize) {
        self.history.note(n, format_args!("is promoted"));
        let (name, via) = (self.nodes[n].name().to_owned(), self.some_node());
        self.ask(via, |cluster, deadline| async move {
            let _ = cluster.promote_member(&name, deadline).await;
        });
    }

    /// Restarts a node at another address. The others find it in their configuration only after
    /// their own next start. A node that has lost data stays, since they wait for it where it was.
    pub(super) fn relocate(&mut self, n: usize, down_us: u64) {
        if self.degraded[n] {
            return;
        }
        self.crash(n, down_us);
        self.history.note(n, format_args!("moves"));
        self.nodes[n].ports.lock()[n] += 1;
        self.list_all();
    }

    /// Lists all nodes in each configuration, which takes effect at the node's next start.
    fn list_all(&mut self) {
        self.is_outdated.fill(true);
        self.nodes.iter().for_each(|node| node.lists_all.store(true, Ordering::Relaxed));
    }

    /// Returns whether a node may still look for node `n` at an earlier address.
    pub(super) fn is_moving(&self, n: usize) -> bool {
        let (name, address) = (self.nodes[n].name(), self.nodes[n].address_of(n));
        let knows = |other| {
            let members = self.status(other).map(|status| status.members).unwrap_or_default();
            members.iter().any(|member| member.name == name && member.address == address)
        };
        self.nodes[n].ports.lock()[n] != FIRST_PORT && !(0..self.nodes.len()).all(knows)
    }

    /// Restarts the nodes whose configuration is outdated, unless a leader has recorded the moves.
    pub(super) fn reconfigure(&mut self) {
        if (0..self.nodes.len()).any(|n| self.is_moving(n)) {
            for n in 0..self.nodes.len() {
                if self.is_outdated[n] {
                    self.crash(n, 100 * MS);
                }
            }
        }
    }
}

/// Keeps the node `name` from joining on its own, or allows it again. Returns whether that is
/// committed.
async fn bar(cluster: &Cluster, name: &str, is_barred: bool, deadline: Instant) -> bool {
    let setting = SetSetting { name: format!("{REMOVED_NODE}{name}"), value: is_barred.then(String::new) };
    let payload = Command::new(&Identity::Admin, Operation::SetSetting(setting)).to_payload().expect("a good command");
    cluster.propose(payload, deadline).await.is_ok()
}
