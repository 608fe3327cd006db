//! Limits the number of connections.
//!
//! The first ones have their own share of the node's memory. The others borrow theirs from the
//! page cache, and are *lean*: their sessions may hold only small buffers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::idle::IdleConnections;
use crate::host::repeats::Repeats;
use crate::limits;
use crate::replica::read::Reads;

/// How often the loan follows the number of connections. Those that a node can accept meanwhile
/// fit into the margin of its memory limit.
const LOAN_INTERVAL: Duration = Duration::from_millis(100);
/// The loan is renewed at least this often, because it keeps a replaced store in memory.
const INTERVALS_PER_LOAN: u32 = 30;
/// A loan covers a multiple of this many connections, so that it rarely changes.
const CONNECTIONS_PER_STEP: usize = 256;

/// How many connections a node accepts, and what one of them takes.
#[derive(Debug, Clone, Copy)]
pub struct Capacity {
    pub budgeted: usize,
    pub lean: usize,
    pub bytes_each: usize,
}

pub struct Slots {
    capacity: Capacity,
    budgeted: Arc<Semaphore>,
    lean: Arc<Semaphore>,
    is_borrowing: AtomicBool,
    reads: Reads,
}

/// The right to keep one connection open.
pub struct Slot {
    _permit: OwnedSemaphorePermit,
    pub is_lean: bool,
}

impl Slots {
    pub fn new(capacity: Capacity, reads: Reads) -> Arc<Slots> {
        let [budgeted, lean] = [capacity.budgeted, capacity.lean].map(|count| Arc::new(Semaphore::new(count)));
        Arc::new(Slots { capacity, budgeted, lean, is_borrowing: false.into(), reads })
    }

    /// Waits for a free slot, and evicts idle connections to get one.
    pub async fn take(self: &Arc<Self>, idle: &IdleConnections) -> Slot {
        if self.budgeted.available_permits() + self.lean.available_permits() == 0 {
            self.report_full();
            idle.evict_dormant();
        }
        let mut free = std::pin::pin!(async {
            let (permit, is_lean) = tokio::select! {
                biased;
                permit = self.budgeted.clone().acquire_owned() => (permit, false),
                permit = self.lean.clone().acquire_owned() => (permit, true),
            };
            Slot { _permit: permit.expect("the semaphores are never closed"), is_lean }
        });
        loop {
            if let Ok(slot) = tokio::time::timeout(limits::EVICTION_INTERVAL, &mut free).await {
                if slot.is_lean && !self.is_borrowing.swap(true, Ordering::SeqCst) {
                    tokio::spawn(self.clone().borrow());
                }
                return slot;
            }
            idle.evict();
        }
    }

    fn report_full(&self) {
        static FULL: Repeats = Repeats::none();
        if FULL.due().is_some() {
            tracing::warn!(
                "all {} LDAP connections are in use, so new clients wait until idle ones can be closed; more memory and open files allow up to {}, and more nodes share the clients",
                self.capacity.budgeted + self.capacity.lean,
                limits::CONNECTIONS
            );
        }
    }

    /// Returns the memory that the lean connections need now.
    fn lean_bytes(&self) -> usize {
        let open = self.capacity.lean - self.lean.available_permits();
        open.next_multiple_of(CONNECTIONS_PER_STEP) * self.capacity.bytes_each
    }

    /// Keeps the page cache smaller by that much, until the last lean connection has closed.
    async fn borrow(self: Arc<Self>) {
        loop {
            let bytes = self.lean_bytes();
            if bytes == 0 {
                self.is_borrowing.store(false, Ordering::SeqCst);
                // A connection that has just arrived may have relied on this task.
                if self.lean_bytes() == 0 || self.is_borrowing.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
            let _loan = self.reads.latest().store().lend(bytes);
            for _ in (0..INTERVALS_PER_LOAN).take_while(|_| self.lean_bytes() == bytes) {
                tokio::time::sleep(LOAN_INTERVAL).await;
            }
        }
    }
}
