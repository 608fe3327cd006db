//! Deterministic simulation of a whole cluster on one thread. Disks, network and time are
//! simulated, and one seed determines the run.
//!
//! Start with [`driver`], which advances time and injects faults. Each [`host`] runs a [`node`],
//! the [`network`] connects the hosts, and [`client`] generates the workload. [`history`] records
//! the events, and each file in [`property`] checks one invariant.

mod bundle;
pub mod client;
pub mod driver;
pub mod history;
pub mod host;
pub mod network;
pub mod node;
pub mod property;

use std::fmt;
use std::str::FromStr;

/// A deliberate bug in the product's environment, used to prove that the simulation detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// No deliberate bug, so any violation is a bug in the product.
    None,
    /// The disk acknowledges syncs of the log and the store without performing them.
    LostSync,
    /// The disk acknowledges syncs of votes without performing them.
    ForgottenVote,
    /// Reads do not wait for the barrier.
    ReadsWithoutBarrier,
    /// Reads use a newer version than the one that was confirmed.
    ShowsMore,
    /// The leader's read lease outlasts the other nodes' election timeout.
    LongLease,
    /// Nodes trust their disks, even after a rollback.
    TrustedDisk,
    /// Nodes propose chains below the feature level that keeps their order.
    LooseChains,
    /// The disk acknowledges syncs of a bulk load's staging store without performing them.
    UnsyncedLoad,
}

/// The parameters of a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Determines all random choices.
    pub seed: u64,
    pub nodes: usize,
    /// The number of faults to inject.
    pub faults: usize,
    /// The deliberate bug, if any.
    pub flaw: Flaw,
}

const FLAWS: [(Flaw, &str); 9] = [
    (Flaw::None, "none"),
    (Flaw::LostSync, "lost-sync"),
    (Flaw::ForgottenVote, "forgotten-vote"),
    (Flaw::ReadsWithoutBarrier, "reads-without-barrier"),
    (Flaw::ShowsMore, "shows-more"),
    (Flaw::LongLease, "long-lease"),
    (Flaw::TrustedDisk, "trusted-disk"),
    (Flaw::LooseChains, "loose-chains"),
    (Flaw::UnsyncedLoad, "unsynced-load"),
];

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = FLAWS.iter().find(|(flaw, _)| *flaw == self.flaw).map_or("", |(_, name)| name);
        write!(f, "{}:{}:{}:{name}", self.seed, self.nodes, self.faults)
    }
}

impl FromStr for Plan {
    type Err = String;

    fn from_str(text: &str) -> Result<Plan, String> {
        let wrong = || format!("{text:?} is not a plan: expected SEED:NODES:FAULTS:none, for instance 17:3:8:none");
        let parts: Vec<&str> = text.split(':').collect();
        let [seed, nodes, faults, flaw] = parts[..] else { return Err(wrong()) };
        let flaw = FLAWS.iter().find(|(_, name)| *name == flaw).ok_or_else(wrong)?.0;
        let number = |text: &str| text.parse::<u64>().map_err(|_| wrong());
        Ok(Plan { seed: number(seed)?, nodes: number(nodes)? as usize, faults: number(faults)? as usize, flaw })
    }
}

/// The result of a simulation that passed.
#[derive(Debug)]
pub struct Outcome {
    /// All applied positions, replies and events, in order.
    pub trace: Vec<String>,
    /// The number of acknowledged operations.
    pub acknowledged: u64,
    /// The number of writes with an unknown outcome.
    pub unknown: u64,
    pub crashes: u64,
    pub replaced: Replaced,
}

/// Counts of replaced data directories.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replaced {
    /// Rolled back to an older copy.
    pub stale: u64,
    /// Wiped.
    pub emptied: u64,
    /// Restored from a backup.
    pub restored: u64,
    /// Fetched again after a bit had flipped.
    pub repaired: u64,
    /// Fetched because the node lacked a bulk load.
    pub fetched: u64,
    /// Given up by a node that had noticed its removal.
    pub retired: u64,
}

/// The number of trace lines in a failure message.
const TRACE_SHOWN: usize = 60;

/// The result of a simulation that violated a property.
#[derive(Debug)]
pub struct Failure {
    /// Describes the violation.
    pub what: String,
    /// As in [`Outcome`].
    pub trace: Vec<String>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.trace[self.trace.len().saturating_sub(TRACE_SHOWN)..];
        write!(f, "{}\n--- the end of the trace:\n{}", self.what, shown.join("\n"))
    }
}

/// Runs one simulation. The same plan always produces the same trace, whatever the process ran
/// before.
pub fn simulate(plan: Plan) -> Result<Outcome, Failure> {
    driver::Driver::new(plan).run()
}
