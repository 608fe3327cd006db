//! Limits how often a log line repeats, so that no client can fill the disk with it.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Often enough to show that a problem lasts.
const INTERVAL: Duration = Duration::from_secs(60);
/// Someone who tries a few things by hand sees a line for each.
const LINES_PER_INTERVAL: u32 = 5;

/// The state of one kind of line: the start of its interval, the lines in it, and the events since
/// the last line.
pub struct Repeats(Mutex<(Option<Instant>, u32, u64)>);

impl Repeats {
    pub const fn none() -> Repeats {
        Repeats(Mutex::new((None, 0, 0)))
    }

    /// Counts an event. If a line is due, returns the number of events that it stands for.
    pub fn due(&self) -> Option<u64> {
        let (began, lines, times) = &mut *self.0.lock();
        *times += 1;
        if began.is_none_or(|at| at.elapsed() >= INTERVAL) {
            (*began, *lines) = (Some(Instant::now()), 0);
        }
        (*lines < LINES_PER_INTERVAL).then(|| {
            *lines += 1;
            std::mem::take(times)
        })
    }
}
