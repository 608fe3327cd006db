//! Limits the memory used by large messages.
//!
//! A connection reserves memory from a bounded pool before it receives or builds a large message.
//! When the pool is exhausted, messages wait their turn instead of using more memory.
//!
//! A finished response that its client is slow to read is *parked*. Its memory then comes from the
//! page cache, so that the others need not wait for that client.

use std::pin::pin;
use std::sync::Arc;

use bindery_directory::ReadView;
use bindery_store::Loan;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::host::repeats::Repeats;
use crate::limits;

/// The pool counts in units of this size, because a semaphore request is limited to a `u32`.
const UNIT_BYTES: usize = 1 << 10;
/// The copies of a request that exist at the same time: the raw message, the command, the log
/// entry and the values.
pub const RECEIVED_COPIES: usize = 4;
/// The copies of a response: the stored entry, the encoded message and one intermediate form.
pub const SENT_COPIES: usize = 3;
/// Anonymous clients get a separate quarter of the memory, so that they cannot starve bound ones.
const ANONYMOUS_SHARE: usize = 4;

/// Messages up to this size get a separate pool with 1/[`MODERATE_SHARE`] of the memory. Otherwise
/// they could wait for minutes behind a photograph on a slow link.
const MODERATE_BYTES: usize = 256 << 10;
const MODERATE_SHARE: usize = 8;

/// A memory reservation, which is released on drop.
pub struct LargePermit {
    _permit: OwnedSemaphorePermit,
    bytes: usize,
    /// What the pool lacks for an oversized message.
    missing_bytes: usize,
    loan: Option<Loan>,
}

impl LargePermit {
    /// Takes what the pool lacks from the page cache.
    pub fn borrowing(self, view: &ReadView) -> LargePermit {
        LargePermit { loan: view.store().lend(self.missing_bytes), ..self }
    }

    /// Returns the size of the message that the permit covers.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The memory pools that all connections share.
pub struct LargeMessages {
    anonymous: Pool,
    moderate: Pool,
    bound: Pool,
    /// Bounds what parked responses borrow, because large changes need loans too.
    parked: Pool,
}

struct Pool {
    units: Arc<Semaphore>,
    units_max: usize,
}

impl Pool {
    fn new(bytes: usize) -> Pool {
        let units_max = (bytes / UNIT_BYTES).clamp(1, Semaphore::MAX_PERMITS.min(u32::MAX as usize));
        Pool { units: Arc::new(Semaphore::new(units_max)), units_max }
    }
}

impl LargeMessages {
    /// Divides `bytes` among the pools. Parked responses may borrow `parked_bytes` more.
    pub fn new(bytes: u64, parked_bytes: u64) -> LargeMessages {
        let [bytes, parked_bytes] = [bytes, parked_bytes].map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let (anonymous, moderate) = (bytes / ANONYMOUS_SHARE, bytes / MODERATE_SHARE);
        LargeMessages {
            anonymous: Pool::new(anonymous),
            moderate: Pool::new(moderate),
            bound: Pool::new(bytes - anonymous - moderate),
            parked: Pool::new(parked_bytes),
        }
    }

    /// Waits for enough memory for `copies` copies of a message of size `bytes`. A message that
    /// exceeds its pool takes the whole pool. To avoid deadlock, the caller must not hold another
    /// permit.
    pub async fn take(&self, anonymous: bool, bytes: usize, copies: usize) -> LargePermit {
        let pool = match anonymous {
            true => &self.anonymous,
            false if bytes <= MODERATE_BYTES => &self.moderate,
            false => &self.bound,
        };
        let units = (bytes.saturating_mul(copies) / UNIT_BYTES).clamp(1, pool.units_max);
        let units = u32::try_from(units).expect("a pool has at most 2^32 units");
        let mut granted = pin!(pool.units.clone().acquire_many_owned(units));
        let permit = loop {
            match timeout(limits::LARGE_MESSAGE_STALL, &mut granted).await {
                Ok(permit) => break permit.expect("the semaphore is never closed"),
                Err(_) => report_wait(),
            }
        };
        let missing_bytes = bytes.saturating_mul(copies).saturating_sub(pool.units_max * UNIT_BYTES);
        LargePermit { _permit: permit, bytes, missing_bytes, loan: None }
    }

    /// Exchanges `permit` for one that covers a finished response of `bytes`, and takes nothing
    /// from the other pools. Returns `false` if there is no room.
    pub fn park(&self, permit: &mut LargePermit, bytes: usize, view: &ReadView) -> bool {
        let units = u32::try_from(bytes.next_multiple_of(Loan::UNIT_BYTES) / UNIT_BYTES).unwrap_or(u32::MAX);
        let Ok(units) = self.parked.units.clone().try_acquire_many_owned(units) else { return false };
        // The old loan was for copies that are gone, and may have exhausted the cache.
        permit.loan = None;
        let Some(loan) = view.store().lend_all(bytes) else {
            permit.loan = view.store().lend(permit.missing_bytes);
            return false;
        };
        *permit = LargePermit { _permit: units, bytes, missing_bytes: 0, loan: Some(loan) };
        true
    }
}

fn report_wait() {
    static WAITS: Repeats = Repeats::none();
    if WAITS.due().is_some() {
        tracing::warn!(
            "large requests and entries have waited for over {} s, because slow clients hold the memory for them; \
             more memory allows more such clients",
            limits::LARGE_MESSAGE_STALL.as_secs()
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn an_oversized_message_takes_its_whole_pool() {
        let large = LargeMessages::new(20 << 20, 0);
        let first = large.take(false, 1 << 30, RECEIVED_COPIES).now_or_never().unwrap();
        assert_eq!(first.bytes(), 1 << 30);
        assert!(large.take(false, 1 << 20, 1).now_or_never().is_none());
        // Moderate messages do not wait for the huge one.
        assert!(large.take(false, MODERATE_BYTES, RECEIVED_COPIES).now_or_never().is_some());
        // Anonymous and bound clients do not wait for each other.
        let anonymous = large.take(true, 1 << 30, RECEIVED_COPIES).now_or_never().unwrap();
        assert!(large.take(true, 1, 1).now_or_never().is_none());
        drop((first, anonymous));
        let shares: Vec<_> =
            (0..3).filter_map(|_| large.take(false, 1 << 20, RECEIVED_COPIES).now_or_never()).collect();
        assert_eq!(shares.len(), 3);
        assert!(large.take(false, 1 << 20, RECEIVED_COPIES).now_or_never().is_none());
    }
}
