//! Notices of tests that cannot run here.

use std::fmt::Display;
use std::io::Write;

/// Says that the current test leaves out its checks, and why.
pub fn skip(why: impl Display) {
    let line = format!("SKIPPED: {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    // The test harness hides what a passing test prints with the macros.
    let _ = std::io::stderr().write_all(line.as_bytes());
}
