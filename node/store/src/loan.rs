//! Shrinks the page cache for a while, so that rare, large work fits into the process's memory.

use std::sync::Arc;

use crate::cache::Owned;
use crate::layout::{BLOCK_BYTES, MAX_ORDER};
use crate::shared::Shared;

/// Less than this is not worth evicting pages for.
const LOAN_BYTES_MIN: usize = 4 << 20;
/// Nor is less than 1/n of the arena, which fits into the margin of any memory limit.
const LOAN_SHARE_MIN: usize = 16;

/// Memory that the cache has returned to the system. The cache uses it again after the drop.
pub struct Loan {
    shared: Arc<Shared>,
    runs: Vec<Owned>,
}

impl Loan {
    /// A loan is a multiple of this size.
    pub const UNIT_BYTES: usize = BLOCK_BYTES << MAX_ORDER;

    pub(crate) fn take(shared: &Arc<Shared>, bytes: usize) -> Option<Loan> {
        let is_worthwhile = bytes >= LOAN_BYTES_MIN.max(shared.cache.arena_bytes() / LOAN_SHARE_MIN);
        is_worthwhile.then(|| Loan::up_to(shared, bytes))
    }

    pub(crate) fn take_all(shared: &Arc<Shared>, bytes: usize) -> Option<Loan> {
        Some(Loan::up_to(shared, bytes)).filter(|loan| loan.runs.len() * Loan::UNIT_BYTES >= bytes)
    }

    fn up_to(shared: &Arc<Shared>, bytes: usize) -> Loan {
        let runs = (0..bytes.div_ceil(Loan::UNIT_BYTES)).map_while(|_| shared.cache.lend()).collect();
        Loan { shared: shared.clone(), runs }
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.runs.drain(..).for_each(|run| self.shared.cache.take_back(run));
    }
}
