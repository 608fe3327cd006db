//! The path of a command into the log.
//!
//! Read `propose` first. It queues the command for `proposer` on the leader, and for `forward`
//! elsewhere. Both take it from the queue with `batches`.

mod batches;
pub(crate) mod forward;
pub(crate) mod propose;
pub(crate) mod proposer;
