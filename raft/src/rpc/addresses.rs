//! Chooses the address at which to contact a member.
//!
//! Addresses come from the membership, which a member updates when it moves (`member::address`).
//! If a majority moved while the cluster was down, no leader can be elected to record that. Failed
//! calls therefore alternate between the membership's address and the locally configured one. A
//! different node at either address rejects the request (`envelope`).

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::Mutex;

use crate::metrics::Metrics;
use crate::options::Peer;
use crate::types::{Member, TC};

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct Addresses(Arc<State>);

struct State {
    /// The peers in this node's configuration.
    peers: Vec<Peer>,
    /// The source of the latest membership. openraft keeps its connections when an address
    /// changes.
    metrics: OnceLock<WatchReceiverOf<TC, Metrics>>,
    /// The members currently contacted at their configured address.
    as_configured: Mutex<BTreeSet<u64>>,
}

impl Addresses {
    pub fn new(peers: Vec<Peer>) -> Addresses {
        Addresses(Arc::new(State { peers, metrics: OnceLock::new(), as_configured: Mutex::default() }))
    }

    /// Starts taking addresses from the latest membership in `metrics`.
    pub fn follow(&self, metrics: WatchReceiverOf<TC, Metrics>) {
        // This is only called once, after the core has started.
        let _ = self.0.metrics.set(metrics);
    }

    /// Returns the address to try for member `id`. `known` is its record from when the connection
    /// was created.
    pub fn of(&self, id: u64, known: &Member) -> String {
        let newest = self.0.metrics.get().and_then(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_node(&id).map(|member| member.address.clone())
        });
        let configured = self.0.peers.iter().find(|peer| peer.name == known.name).map(|peer| &peer.address);
        match configured {
            Some(configured) if self.0.as_configured.lock().contains(&id) => configured.clone(),
            _ => newest.unwrap_or_else(|| known.address.clone()),
        }
    }

    /// Records a failed call to `address`, and switches to the member's other address if it has
    /// one.
    pub fn failed(&self, id: u64, known: &Member, address: &str) {
        // Switch only once if several connections fail at the same address.
        if self.of(id, known) == address {
            let mut as_configured = self.0.as_configured.lock();
            if !as_configured.remove(&id) {
                as_configured.insert(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configured_address_is_tried_in_turn() {
        let peer = Peer { name: "b".into(), address: "new:1".into() };
        let addresses = Addresses::new(vec![peer]);
        let known =
            |name: &str| Member { name: name.into(), address: "old:1".into(), incarnation: [0; 16], replica: false };
        let (b, c) = (known("b"), known("c"));
        assert_eq!(addresses.of(2, &b), "old:1");
        addresses.failed(2, &b, "old:1");
        // A second connection fails at the same address.
        addresses.failed(2, &b, "old:1");
        assert_eq!(addresses.of(2, &b), "new:1");
        addresses.failed(2, &b, "new:1");
        assert_eq!(addresses.of(2, &b), "old:1");
        // A member that is not configured has only one address.
        addresses.failed(3, &c, "old:1");
        assert_eq!(addresses.of(3, &c), "old:1");
    }
}
