//! Admits searches whose filters have many thousands of terms.
//!
//! A filter takes about forty times its size once it is resolved and planned. A node therefore
//! runs one such search at a time, and the page cache lends it the memory.

use std::sync::Arc;

use bindery_directory::ReadView;
use bindery_store::Loan;
use bindery_wire::Limits;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::respond::Answer;
use crate::limits;

/// The memory of one term in all forms of a filter, and of one byte of the request in all copies.
const BYTES_PER_TERM: usize = 640;
const COPIES: usize = 4;

/// The limits for decoding a search that has its turn.
pub const LIMITS: Limits = Limits { filter_terms: limits::LONG_SEARCH_TERMS, ..Limits::DEFAULT };

pub struct LongSearches {
    turns: Arc<Semaphore>,
    bytes_max: u64,
}

/// The right to run a long search.
pub struct LongSearch {
    _turn: OwnedSemaphorePermit,
    loan: Option<Loan>,
    bytes_max: u64,
}

impl LongSearches {
    /// One search may borrow `bytes_max`.
    pub fn new(bytes_max: u64) -> LongSearches {
        LongSearches { turns: Arc::new(Semaphore::new(1)), bytes_max }
    }

    /// Waits for the turn of a request of this size.
    pub async fn turn(&self, request_bytes: usize) -> Result<Box<LongSearch>, Answer> {
        if request_bytes > limits::LONG_SEARCH_BYTES {
            let mib = limits::LONG_SEARCH_BYTES >> 20;
            return Err(Answer::admin_limit(format!("a search has at most {mib} MiB: ask in several parts")));
        }
        match tokio::time::timeout(limits::LONG_SEARCH_WAIT, self.turns.clone().acquire_owned()).await {
            Ok(Ok(turn)) => Ok(Box::new(LongSearch { _turn: turn, loan: None, bytes_max: self.bytes_max })),
            _ => Err(Answer::busy("another search with a very long filter is running; try again")),
        }
    }
}

impl LongSearch {
    /// Borrows the memory for a request of this size.
    pub fn reserve(&mut self, view: &ReadView, terms: usize, request_bytes: usize) -> Result<(), Answer> {
        let bytes = terms * BYTES_PER_TERM + request_bytes * COPIES;
        if bytes as u64 > self.bytes_max {
            return Err(Answer::admin_limit(format!(
                "this filter needs {} MiB, but the node can spare {}: ask in several parts, or raise its \"memory\"",
                bytes >> 20,
                self.bytes_max >> 20
            )));
        }
        self.loan = view.store().lend(bytes);
        Ok(())
    }
}
