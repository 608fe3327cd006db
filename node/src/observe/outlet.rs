//! Writes the lines of the log, and drops them while nobody reads.
//!
//! A line is written by the thread that logs it, so a crash loses none. But the reader of a pipe
//! or socket can stop for good, and that must not stop the node. A terminal can still block it,
//! because it counts as ready with any room at all.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::FileType;

/// A reader that makes no room for this long counts as gone. Until then, every logger waits.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// A pipe that is ready takes this much without blocking (`PIPE_BUF`).
const PIECE_BYTES: usize = 4096;

pub struct Outlet<W> {
    output: W,
    /// A file is always ready, so it needs no poll.
    is_file: bool,
    /// Formats the line that reports dropped ones.
    notice: fn(u64) -> String,
    /// The lines that were dropped since the last complete one.
    dropped: u64,
    /// The output ends in the middle of a line.
    is_cut: bool,
}

impl<W: AsFd + Write> Outlet<W> {
    pub fn new(output: W, notice: fn(u64) -> String) -> Outlet<W> {
        let is_file = rustix::fs::fstat(&output).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        Outlet { output, is_file, notice, dropped: 0, is_cut: false }
    }

    pub fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_file {
            return self.output.write_all(line);
        }
        if self.dropped > 0 && self.is_ready(Duration::ZERO) {
            let notice = [if self.is_cut { "\n" } else { "" }, &(self.notice)(self.dropped)].concat();
            self.output.write_all(notice.as_bytes())?;
            (self.dropped, self.is_cut) = (0, false);
        }
        for piece in line.chunks(PIECE_BYTES) {
            if self.dropped > 0 || !self.is_ready(STALL_TIMEOUT) {
                self.dropped += 1;
                break;
            }
            self.output.write_all(piece)?;
            self.is_cut = !piece.ends_with(b"\n");
        }
        Ok(())
    }

    /// A closed pipe counts as ready, because a write to it fails at once.
    fn is_ready(&self, timeout: Duration) -> bool {
        let timeout = Timespec::try_from(timeout).expect("a short time");
        let polled =
            rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&self.output, PollFlags::OUT)], Some(&timeout)));
        polled != Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn lines_are_dropped_and_counted_while_nobody_reads() {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut outlet = Outlet::new(writer, |count| format!("{count} dropped\n"));
        let (began, long) = (std::time::Instant::now(), "x".repeat(4 << 20) + "\n");
        (0..20).for_each(|_| outlet.write_line(long.as_bytes()).unwrap());
        assert!(began.elapsed() < 10 * STALL_TIMEOUT);
        assert!(reader.read(&mut vec![0; long.len()]).unwrap() >= PIECE_BYTES);
        outlet.write_line(b"again\n").unwrap();
        drop(outlet);
        assert_eq!(io::read_to_string(reader).unwrap(), "\n20 dropped\nagain\n");
    }
}
