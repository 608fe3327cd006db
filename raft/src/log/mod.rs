//! The durable Raft log and vote. `raft/DESIGN.md` describes the formats and invariants.
//!
//! Start with `store`, the handle, which `storage` adapts to openraft. `writer`, behind its
//! `queue`, and `reader` do the I/O, and meet in `shared` and its `tail` cache. `backend` is the
//! interface of the on-disk layouts in `segmented` and `sled`. `epoch` tells reads when leadership
//! may have changed, and `stall` notices a disk that hangs. `reconcile` repairs the log after the
//! machine has replaced its state, and `mark` reveals that the log has lost its end.

pub(crate) mod backend;
mod epoch;
#[cfg(test)]
mod log_test;
mod mark;
mod queue;
mod reader;
mod reconcile;
#[cfg(test)]
mod remains_test;
mod segmented;
mod shared;
mod sled;
mod stall;
mod storage;
mod store;
#[cfg(test)]
mod suite_test;
mod tail;
mod writer;

pub(crate) use backend::{LogError, LogIdentity, LogMeta, Record};
pub(crate) use epoch::Epoch;
pub(crate) use segmented::Remains;
pub(crate) use stall::STALLED_AFTER;
pub(crate) use store::{LogStore, Salvaged, StoreOptions};
