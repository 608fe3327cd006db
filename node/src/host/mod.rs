//! The resources of the machine that the node runs on.
//!
//! * Memory: `memory_limit` detects how much there is, and `memory` divides the node's share.
//!   `units` parses and formats sizes.
//! * Files: `disk` measures space and syncs folders, `lock` locks the data directory, `owner`
//!   finds other users' files in it, `work_folder` holds temporary files, `descriptors` raises the
//!   limit on open files, and `secrets` checks who can read keys.
//! * Processor: `client_threads` serves connections, `relay` runs consensus, `background` runs
//!   low-priority threads, `runtime` configures the runtimes, `prefetch` fills the caches, `queue`
//!   orders costly work, and `process` reports usage.
//! * The log: `repeats` limits the rate of a line, and `log_text` its length.
//! * The clock: `time` reads it.
//! * Signals: `signals` waits for the request to stop.

pub mod background;
pub mod client_threads;
pub mod descriptors;
pub mod disk;
pub mod lock;
pub mod log_text;
pub mod memory;
pub mod memory_limit;
pub mod owner;
pub mod prefetch;
pub mod process;
pub mod queue;
pub mod relay;
pub mod repeats;
pub mod runtime;
pub mod secrets;
pub mod signals;
pub mod time;
pub mod units;
pub mod work_folder;
