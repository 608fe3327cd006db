//! The progress bar and the summary of a load.

use std::io::IsTerminal;
use std::path::Path;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bindery_proto::admin::{LoadFollower, LoadPhase, LoadProblem, LoadProgress, LoadSummary};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;

use crate::output::{self, counted, grouped};

/// Without a terminal, the seconds until the first line of progress, and between lines.
const FIRST_LINE_S: u64 = 2;
const LINE_INTERVAL_S: u64 = 5;
/// Hashing this many passwords takes longer than reading tens of thousands of entries.
const PASSWORDS_SHOWN_MIN: u64 = 20;

/// Shows the progress and the problems of a load on standard error.
pub struct Report {
    file: String,
    bar: ProgressBar,
    started: Instant,
    /// The current [`LoadPhase`].
    phase: AtomicI32,
    passwords_hashed: AtomicU64,
    entries_read: AtomicU64,
    /// The number of clear-text passwords in the input, or 0 if it is unknown.
    passwords: AtomicU64,
    /// The time of the next line of progress, in seconds since the start.
    next_line_s: AtomicU64,
}

/// Formats a follower's progress as one line.
fn state(follower: &LoadFollower) -> String {
    let LoadFollower { name, bytes, complete, trouble, .. } = follower;
    match (trouble.as_str(), complete) {
        ("", true) => format!("{name}: complete"),
        ("", false) => format!("{name}: {}", output::bytes(*bytes)),
        (trouble, _) => format!("{name}: will catch up later ({trouble})"),
    }
}

impl Report {
    /// Creates a report for `file`. It shows a progress bar on a terminal, and lines elsewhere.
    pub fn new(file: &Path) -> Report {
        let target =
            if std::io::stderr().is_terminal() { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let file = if file.as_os_str() == "-" { "standard input".to_owned() } else { file.display().to_string() };
        Report {
            file,
            bar: ProgressBar::with_draw_target(None, target),
            started: Instant::now(),
            phase: AtomicI32::new(0),
            passwords_hashed: AtomicU64::new(0),
            entries_read: AtomicU64::new(0),
            passwords: AtomicU64::new(0),
            next_line_s: AtomicU64::new(FIRST_LINE_S),
        }
    }

    /// Creates a report without lines of progress, for a caller that logs [`Report::so_far`].
    pub fn for_log(file: &Path) -> Report {
        Report { next_line_s: AtomicU64::new(u64::MAX), ..Report::new(file) }
    }

    /// Measures the progress in passwords from now on. The node reads far ahead of the hashing, so
    /// the position in the file says little.
    pub(super) fn expect_passwords(&self, count: u64) {
        if count >= PASSWORDS_SHOWN_MIN && self.phase.load(Ordering::Relaxed) == LoadPhase::Checking as i32 {
            self.passwords.store(count, Ordering::Relaxed);
            self.begin_phase(Some(count));
        }
    }

    /// Starts the progress bar once the input is open.
    pub(super) fn begin(&self, total_bytes: Option<u64>) {
        self.begin_phase(total_bytes);
    }

    /// Shows a bar if the length of the phase is known, and a spinner otherwise.
    fn begin_phase(&self, end: Option<u64>) {
        let template = match end {
            Some(end) => {
                self.bar.set_position(0);
                self.bar.set_length(end);
                self.bar.reset_eta();
                "{bar:30} {percent:>3} %  {msg}  {eta} left{prefix}"
            }
            None => "{spinner} {msg}  {elapsed}{prefix}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.bar.set_style(style);
        }
    }

    /// Formats the progress for a log line.
    pub fn so_far(&self) -> String {
        let [entries, passwords] =
            [&self.entries_read, &self.passwords_hashed].map(|count| grouped(count.load(Ordering::Relaxed)));
        format!("{entries} entries read, {passwords} passwords hashed")
    }

    pub(super) fn progress(&self, progress: &LoadProgress) {
        self.entries_read.store(progress.entries_read, Ordering::Relaxed);
        self.passwords_hashed.store(progress.passwords_hashed, Ordering::Relaxed);
        let phase = progress.phase();
        let reads = matches!(phase, LoadPhase::Unspecified | LoadPhase::Checking);
        if self.phase.swap(progress.phase, Ordering::Relaxed) != progress.phase && !reads {
            self.begin_phase((progress.phase_end > 0).then_some(progress.phase_end));
        }
        let errors = match progress.errors {
            0 => String::new(),
            errors => format!("  {}", counted(errors, "error", "errors")),
        };
        let elapsed = self.started.elapsed();
        let entries = |count: u64| format!("{} entries  {}/s", grouped(count), grouped(per_second(count, elapsed)));
        let (hashed, passwords) = (progress.passwords_hashed, self.passwords.load(Ordering::Relaxed));
        let done = match phase {
            _ if reads && passwords > 0 => hashed,
            _ if reads => progress.bytes_read,
            _ => progress.phase_done.max(progress.entries_applied),
        };
        let what = match phase {
            LoadPhase::Unspecified => "waiting for the cluster to be ready".to_owned(),
            LoadPhase::Applying => format!("writing in batches  {}", entries(done)),
            LoadPhase::Comparing => format!("comparing  {} entries", grouped(done)),
            LoadPhase::Checking if passwords > 0 => {
                format!("hashing  {} of {} passwords", grouped(hashed), grouped(passwords.max(hashed)))
            }
            LoadPhase::Checking if hashed > 0 => self.so_far(),
            LoadPhase::Checking => format!("reading  {}", entries(progress.entries_read)),
            LoadPhase::Ordering => format!("ordering  {} entries", grouped(progress.phase_done)),
            LoadPhase::Building => format!("building  tree {} of {}", progress.phase_done, progress.phase_end),
            LoadPhase::Syncing => "syncing to disk".to_owned(),
        };
        if self.bar.is_hidden() && elapsed.as_secs() >= self.next_line_s.load(Ordering::Relaxed) {
            self.next_line_s.store(elapsed.as_secs() + LINE_INTERVAL_S, Ordering::Relaxed);
            output::note(&format!("{} s  {what}{errors}", elapsed.as_secs()));
        }
        self.bar.set_message(format!("{what}{errors}"));
        self.bar.set_position(done);
        let followers: String = progress.followers.iter().map(|follower| format!("\n  {}", state(follower))).collect();
        self.bar.set_prefix(followers);
    }

    pub(super) fn problem(&self, problem: &LoadProblem) {
        let place = if problem.dn.is_empty() { String::new() } else { format!(" {}:", problem.dn) };
        self.bar.suspend(|| output::note(&format!("{}:{}:{place} {}", self.file, problem.line, problem.what)));
    }

    /// Lists a change that a mirror would make.
    pub(super) fn change(&self, change: &str) {
        self.bar.suspend(|| output::note(&format!("would {}", output::escaped(change))));
    }

    /// Clears the progress bar.
    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

fn per_second(entries: u64, elapsed: Duration) -> u64 {
    let millis = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX).max(1);
    entries.saturating_mul(1000) / millis
}

/// The JSON summary. Field names are stable.
#[derive(Debug, Serialize)]
pub(super) struct Printed<'a> {
    complete: bool,
    dry_run: bool,
    bulk: bool,
    entries_read: u64,
    added: u64,
    replaced: u64,
    skipped: u64,
    renamed: u64,
    deleted: u64,
    unchanged: u64,
    notes: &'a [String],
    errors: u64,
    passwords_hashed: u64,
    member_of_dropped: u64,
    bytes_read: u64,
    elapsed_ms: u64,
    entries_per_second: u64,
    cpu_ms: u64,
    followers: Vec<PrintedFollower<'a>>,
    stopped: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct PrintedFollower<'a> {
    name: &'a str,
    bytes: u64,
    complete: bool,
    cpu_ms: u64,
    trouble: Option<&'a str>,
}

impl<'a> Printed<'a> {
    pub(super) fn new(summary: &'a LoadSummary, dry_run: bool) -> Printed<'a> {
        let followers = summary.followers.iter().map(|follower| PrintedFollower {
            name: &follower.name,
            bytes: follower.bytes,
            complete: follower.complete,
            cpu_ms: follower.cpu_ms,
            trouble: (!follower.trouble.is_empty()).then_some(follower.trouble.as_str()),
        });
        Printed {
            complete: summary.complete,
            dry_run,
            bulk: summary.bulk,
            entries_read: summary.entries_read,
            added: summary.added,
            replaced: summary.replaced,
            skipped: summary.skipped,
            renamed: summary.renamed,
            deleted: summary.deleted,
            unchanged: summary.unchanged,
            notes: &summary.notes,
            errors: summary.errors,
            passwords_hashed: summary.passwords_hashed,
            member_of_dropped: summary.member_of_dropped,
            bytes_read: summary.bytes_read,
            elapsed_ms: summary.elapsed_ms,
            entries_per_second: per_second(summary.entries_read, Duration::from_millis(summary.elapsed_ms)),
            cpu_ms: summary.cpu_ms,
            followers: followers.collect(),
            stopped: (!summary.stopped.is_empty()).then_some(summary.stopped.as_str()),
        }
    }
}

/// Formats the summary as one line, followed by its notes.
pub fn sentence(summary: &LoadSummary, dry_run: bool) -> String {
    let elapsed = Duration::from_millis(summary.elapsed_ms);
    let rate = grouped(per_second(summary.entries_read, elapsed));
    let mut parts = Vec::new();
    if dry_run {
        parts.push(format!("{} checked, nothing changed", counted(summary.entries_read, "entry", "entries")));
    } else {
        parts.push(format!("{} added", counted(summary.added, "entry", "entries")));
    }
    for (count, done, planned) in [
        (if dry_run { summary.added } else { 0 }, "added", "to add"),
        (summary.replaced, "replaced", "to replace"),
        (summary.renamed, "renamed", "to rename"),
        (summary.deleted, "deleted", "to delete"),
        (summary.unchanged, "unchanged", "unchanged"),
        (summary.skipped, "skipped", "to skip"),
    ] {
        if count > 0 {
            parts.push(format!("{} {}", grouped(count), if dry_run { planned } else { done }));
        }
    }
    if summary.passwords_hashed > 0 {
        parts.push(format!("{} hashed", counted(summary.passwords_hashed, "password", "passwords")));
    }
    if summary.errors > 0 {
        parts.push(counted(summary.errors, "error", "errors"));
    }
    let mut text = format!("{} in {:.1} s ({rate} entries/s)", parts.join(", "), elapsed.as_secs_f64());
    if summary.bulk && summary.complete && !dry_run {
        let seconds = |cpu_ms: u64| format!("{}.{} s", cpu_ms / 1_000, cpu_ms % 1_000 / 100);
        text.push_str(&format!(", CPU {}", seconds(summary.cpu_ms)));
        for follower in &summary.followers {
            match follower.complete {
                true => text.push_str(&format!(", {} {}", follower.name, seconds(follower.cpu_ms))),
                false => text.push_str(&format!(", {} will catch up later", follower.name)),
            }
        }
    }
    if summary.member_of_dropped > 0 {
        text.push_str(&format!(
            "\nmemberOf was dropped from {}, because Bindery computes it from the groups (see the setting groups.member_of)",
            counted(summary.member_of_dropped, "entry", "entries")
        ));
    }
    summary.notes.iter().fold(text, |text, note| text + "\n" + note)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_is_one_line() {
        let summary = LoadSummary {
            complete: true,
            entries_read: 12_000,
            added: 11_990,
            skipped: 9,
            errors: 1,
            elapsed_ms: 2_000,
            ..LoadSummary::default()
        };
        assert_eq!(sentence(&summary, false), "11,990 entries added, 9 skipped, 1 error in 2.0 s (6,000 entries/s)");
        assert_eq!(
            sentence(&summary, true),
            "12,000 entries checked, nothing changed, 11,990 to add, 9 to skip, 1 error in 2.0 s (6,000 entries/s)"
        );
    }
}
