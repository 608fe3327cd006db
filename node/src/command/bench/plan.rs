//! The parameters of a measurement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::client::BenchError;
use super::workload::Kind;

/// Each connection has two buffers, so the load generator's own machine limits their number.
pub const CONNECTIONS_MAX: u32 = 10_000;

#[derive(Debug, Clone)]
pub struct Plan {
    pub kind: Kind,
    pub servers: Vec<String>,
    pub connections: u32,
    pub outstanding: u32,
    pub duration: Duration,
    /// Limits the requests per second of all connections together.
    pub rate_per_s: Option<u32>,
    pub people: u32,
    pub base: String,
    pub user: String,
    pub password: Vec<u8>,
    pub is_interrupted: Arc<AtomicBool>,
}

impl Plan {
    /// Ends all measurements of this plan and its copies.
    pub fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::Relaxed);
    }

    pub fn refuse_if_interrupted(&self) -> Result<(), BenchError> {
        if self.is_interrupted.load(Ordering::Relaxed) { Err(BenchError::Interrupted) } else { Ok(()) }
    }

    /// Returns the end of a measurement that begins at `began`.
    pub fn end(&self, began: Instant) -> End {
        End { at: began + self.duration, is_interrupted: self.is_interrupted.clone() }
    }
}

/// The moment after which a measurement sends no more requests.
#[derive(Debug, Clone)]
pub struct End {
    at: Instant,
    is_interrupted: Arc<AtomicBool>,
}

impl End {
    #[cfg(test)]
    pub fn after(duration: Duration) -> End {
        End { at: Instant::now() + duration, is_interrupted: Arc::default() }
    }

    pub fn is_reached(&self, now: Instant) -> bool {
        now >= self.at || self.is_interrupted.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    Json,
}
