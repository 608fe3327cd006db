//! Limits the log lines that clients can cause with wrong passwords.

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// More than the lockouts of an ordinary minute. With the throttle's own two lines, the total is
/// the 30 that the manual states.
const LINES_PER_PERIOD: u32 = 28;
const PERIOD: Duration = Duration::from_secs(60);

/// The start of the current period, and the lines wanted since then.
#[derive(Default)]
pub struct LogLimit(Mutex<Option<(Instant, u32)>>);

impl LogLimit {
    /// Returns whether the caller may log a line. The last line of a period announces the gap.
    pub fn allows(&self) -> bool {
        let mut period = self.0.lock();
        let (start, lines) = period.filter(|(start, _)| start.elapsed() < PERIOD).unwrap_or((Instant::now(), 0));
        let lines = lines.saturating_add(1);
        *period = Some((start, lines));
        drop(period);
        if lines == LINES_PER_PERIOD {
            tracing::warn!("further messages about failed logins are left out for up to a minute");
        }
        lines < LINES_PER_PERIOD
    }
}
