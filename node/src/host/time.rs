//! The machine's wall clock, for comparisons with certificates and backups.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the Unix time in seconds.
pub fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
