//! The invariants that the simulation checks, one per file. All of them see the same events.

mod chain_order;
mod digest_equality;
mod election_safety;
mod exactly_once;
mod linearizability;
mod load_durability;
mod log_matching;
mod no_resurrection;
mod state_machine_safety;
mod uniqueness;

use super::history::{Event, Past};

/// An invariant over the history.
pub trait Property: Send {
    /// Returns the name used in failure messages.
    fn name(&self) -> &'static str;
    /// Checks an event, which `past` already includes. The error describes the violation.
    fn see(&mut self, event: &Event<'_>, past: &Past) -> Result<(), String>;
}

/// Returns all properties for a cluster of the given size.
pub fn all(nodes: usize) -> Vec<Box<dyn Property>> {
    vec![
        Box::new(election_safety::ElectionSafety::new(nodes)),
        Box::new(log_matching::LogMatching),
        Box::new(state_machine_safety::StateMachineSafety::new(nodes)),
        Box::new(linearizability::Linearizability),
        Box::new(exactly_once::ExactlyOnce),
        Box::new(chain_order::ChainOrder),
        Box::new(no_resurrection::NoResurrection),
        Box::new(uniqueness::Uniqueness),
        Box::new(load_durability::LoadDurability::default()),
        Box::new(digest_equality::DigestEquality::default()),
    ]
}
