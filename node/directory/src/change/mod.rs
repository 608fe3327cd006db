//! All writes: turns log entries into a new version of the directory.
//!
//! Start at `apply`, which dispatches each command to its file in `op`. An operation gets the
//! requester and the time from `context`, and writes through a `batch`. The other modules hold the
//! steps that operations share:
//!
//! * `new_entry` and `validate` build entries and check them against the schema.
//! * `update` runs a client's write with its controls, using `read_entry` and `relax`.
//!   `transaction` runs several.
//! * `admission` holds the checks that only `prepare` makes.
//! * `assertion` and `unique` enforce the Assertion control and unique attributes.
//! * `operational` and `password` maintain operational attributes and account state.
//! * `needed` chooses the values that a modify decodes.
//! * `modify_large` changes out-of-line attributes value by value.
//!
//! Refusal texts are replicated state and must not change within a feature level. See the
//! invariants in `DESIGN.md`.

mod admission;
pub(crate) mod allocation;
pub(crate) mod apply;
pub(crate) mod assertion;
pub(crate) mod batch;
pub(crate) mod context;
mod deferral;
pub(crate) mod modify_large;
pub(crate) mod needed;
pub(crate) mod new_entry;
pub mod op;
pub(crate) mod operational;
pub(crate) mod password;
mod read_entry;
mod recording;
mod references;
mod relax;
mod rewrite;
mod transaction;
pub(crate) mod unique;
mod update;
pub(crate) mod vacated;
pub(crate) mod validate;
