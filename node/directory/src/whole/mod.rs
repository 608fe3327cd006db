//! Operations on all entries: loads, snapshots, index builds and the consistency check.
//!
//! Bulk loads and snapshots travel as a bundle. The receiver builds a second store from it and
//! then swaps the stores. Read the modules in this order:
//!
//! * `bundle` defines the stream format, and `install` swaps the stores safely.
//! * `snapshot` streams a directory as a bundle, and restores a backup.
//! * `bulk` produces the records of a load into an empty directory, and `load_store` stages them
//!   on each node.
//! * `incoming` validates and orders a load into a non-empty directory.
//! * `mirror` makes subtrees equal to such a load.
//! * `uuids` finds the entries that loads have given the same `entryUUID`.
//! * `index_range` produces the posting lists of an online index build.
//! * `consistency` checks the trees against each other, using `pair_sum` for indexes.
//! * `salvage` reads the entries that a damaged store still has.

pub mod bulk;
pub mod bundle;
pub(crate) mod consistency;
pub(crate) mod incoming;
pub(crate) mod index_range;
pub(crate) mod install;
pub(crate) mod load_store;
pub mod mirror;
pub(crate) mod pair_sum;
pub(crate) mod salvage;
pub(crate) mod snapshot;
mod uuids;
