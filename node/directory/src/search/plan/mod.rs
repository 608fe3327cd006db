//! The query planner, which decides how the indexes supply the candidates of a search.
//!
//! `node` defines a plan. `choose` builds one from a filter and the counts in the indexes, `run`
//! executes it, and `explain` prints it.

mod choose;
mod explain;
mod node;
mod run;

pub use choose::{NamedEntry, Planner, choose};
pub(crate) use explain::steps;
pub use explain::{Explanation, PlanStep};
pub(crate) use node::Node;
pub(super) use run::Found;
