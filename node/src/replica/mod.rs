//! This node's replica of the directory, and its connection to the Raft log.
//!
//! * Requests: `write` proposes commands, `machine` applies committed entries, and `read` returns
//!   views that are recent enough.
//! * Startup: `seal`, `label` and `data_dir` inspect the data directory, and `options` configures
//!   the store and Raft. In a new cluster, `bootstrap` creates the directory and `seed` loads its
//!   entries.
//! * Integrity: `consistency` compares the replicas, `repair` handles corrupt pages, and `fetch`
//!   copies the directory from another node.
//! * Maintenance: `clock` advances the directory's time, `index_build` builds indexes, and
//!   `last_backup` records the time of the last backup.

pub mod bootstrap;
pub mod clock;
pub mod consistency;
pub mod data_dir;
pub mod fetch;
pub mod ignored;
pub mod index_build;
pub mod label;
pub mod last_backup;
pub mod machine;
#[cfg(test)]
mod machine_test;
pub mod options;
pub mod read;
pub mod repair;
pub mod seal;
pub mod seed;
pub mod upkeep;
pub mod write;
