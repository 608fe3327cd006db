//! The page cache, which keeps pages in a fixed-size arena and serves hits without a lock.
//!
//! Suggested reading order:
//!
//! 1. Building blocks: `arena`, `desc`, `ageing`, `table`, `epoch`, `owned`, `counts`.
//! 2. The [`Cache`] itself: `state`, then `access` for the bytes of pages.
//! 3. Moving pages in and out: `page_in`, `evict`, `window`, `write_out`.
//! 4. Background writing: `trickle`, `wakeup`.

mod access;
mod ageing;
mod arena;
mod counts;
mod desc;
mod epoch;
mod evict;
#[cfg(all(test, loom))]
mod loom_tests;
mod owned;
mod page_in;
mod state;
mod table;
mod trickle;
mod wakeup;
mod window;
mod write_out;

pub use counts::CacheCounts;
pub use owned::Owned;
pub use page_in::PagedIn;
pub use state::{Cache, Claimant};
pub use trickle::{Trickle, Trickler};
