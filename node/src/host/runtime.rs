//! The settings that all of the node's runtimes share.

use tokio::runtime::Builder;

use crate::limits;

/// Enables sockets and timers, and names and limits the threads.
pub fn configure(mut builder: Builder, name: &str) -> Builder {
    builder
        .enable_all()
        .thread_name(name)
        .thread_stack_size(limits::STACK_BYTES)
        .max_blocking_threads(limits::BLOCKING_THREADS);
    builder
}
