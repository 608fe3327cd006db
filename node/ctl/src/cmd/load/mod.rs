//! `bindery load`: streams an LDIF file into the running cluster.
//!
//! Start with [`load`], which drives the call. `input` reads the file, using `zstd`, `encoding`
//! and `file_urls`. `report` prints the progress and the summary.

mod encoding;
mod file_urls;
mod input;
mod report;
mod zstd;

use std::path::{Path, PathBuf};
use std::time::Duration;

use bindery_proto::admin::{ClearPasswords, Existing, LoadBegin, LoadSummary, load_reply};
use clap::{Args, ValueEnum};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::connect::ConnectArgs;
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs, grouped};

pub use input::{CHUNK_BYTES, count_clear_passwords, open, open_bytes};
use report::Printed;
pub use report::{Report, sentence};

/// The most clear-text passwords that a load hashes by default. Hashing is deliberately slow.
pub const CLEAR_PASSWORDS_DEFAULT_MAX: u64 = 1_000;
/// The number of chunks to read ahead of the connection.
const CHUNKS_AHEAD: usize = 32;

/// Load LDIF into the running cluster
///
/// An empty directory is filled on all nodes in parallel, and the data becomes visible once it is
/// complete. So is one with a few entries and no accounts, if the input is large. Otherwise,
/// entries are added in batches, while clients keep working. That takes several times longer.
///
/// Entries may come in any order, and the file may be compressed with gzip, zstd, xz or bzip2.
/// The whole input is checked before anything is added. Errors name the line and the DN.
///
/// Changes other than "changetype: add" are refused; use ldapmodify for them. Values given as
/// "jpegPhoto:< file:///PATH" are read from this machine.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery load people.ldif.gz\n  bindery load --dry-run people.ldif    (check everything, change nothing)\n  \
                        slapcat | bindery load --existing skip -"
)]
pub struct LoadArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// LDIF file; "-" is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Check the input and report all errors without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Skip invalid entries and continue
    #[arg(long)]
    continue_on_error: bool,
    /// What to do if an entry already exists
    #[arg(long, value_enum, default_value_t)]
    existing: ExistingArg,
    /// What to do with clear-text userPassword values [default: hash up to 1,000, then refuse]
    #[arg(long, value_enum)]
    clear_passwords: Option<ClearPasswordsArg>,
    /// Make the subtrees in the file equal to it: add, replace, rename and delete entries
    #[arg(long, conflicts_with_all = ["existing", "continue_on_error"])]
    mirror: bool,
    /// The most entries that --mirror may delete [default: a tenth, but at least 10]
    #[arg(long, value_name = "N", requires = "mirror")]
    max_deletions: Option<u64>,
    /// Move entries and references to another base DN, as in dc=old,dc=com=dc=new,dc=org
    #[arg(long, value_name = "OLD=NEW")]
    base: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
enum ExistingArg {
    #[default]
    Error,
    Skip,
    Replace,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ClearPasswordsArg {
    Hash,
    Refuse,
}

/// The options of [`load`].
#[derive(Debug, Clone, Default)]
pub struct LoadOptions {
    begin: LoadBegin,
}

impl LoadOptions {
    /// Returns the options for seeding a directory: hash any number of clear-text passwords, and
    /// skip entries that an earlier attempt added.
    pub fn initial() -> LoadOptions {
        let (existing, clear_passwords) = (Existing::Skip.into(), ClearPasswords::Hash.into());
        LoadOptions { begin: LoadBegin { existing, clear_passwords, ..LoadBegin::default() } }
    }
}

impl LoadArgs {
    /// Returns the command line that resumes this load.
    fn resume_command(&self) -> String {
        let mut command = format!("bindery load {}", resume_option(&self.begin()));
        if let Some(base) = &self.base {
            command.push_str(&format!(" --base {}", output::shell_word(base)));
        }
        if self.continue_on_error {
            command.push_str(" --continue-on-error");
        }
        match self.clear_passwords {
            None => {}
            Some(ClearPasswordsArg::Hash) => command.push_str(" --clear-passwords hash"),
            Some(ClearPasswordsArg::Refuse) => command.push_str(" --clear-passwords refuse"),
        }
        format!("{command} {}{}", output::shell_word(&self.file.to_string_lossy()), self.connect.quoted())
    }

    fn begin(&self) -> LoadBegin {
        let existing = match self.existing {
            ExistingArg::Error => Existing::Error,
            ExistingArg::Skip => Existing::Skip,
            ExistingArg::Replace => Existing::Replace,
        };
        let clear_passwords = match self.clear_passwords {
            None => ClearPasswords::Unspecified,
            Some(ClearPasswordsArg::Hash) => ClearPasswords::Hash,
            Some(ClearPasswordsArg::Refuse) => ClearPasswords::Refuse,
        };
        LoadBegin {
            dry_run: self.dry_run,
            continue_on_error: self.continue_on_error,
            mirror: self.mirror,
            max_deletions: self.max_deletions,
            base: self.base.clone().unwrap_or_default(),
            existing: existing.into(),
            clear_passwords: clear_passwords.into(),
        }
    }
}

pub(crate) async fn run(args: LoadArgs) -> Result<(), CtlError> {
    let options = LoadOptions { begin: args.begin() };
    let report = Report::new(&args.file);
    let summary = load(&args.connect, &args.file, options, &report).await;
    report.finish();
    let summary = summary?;
    match args.format.output {
        Format::Json => output::json(&Printed::new(&summary, args.dry_run))?,
        Format::Table => output::line(&sentence(&summary, args.dry_run))?,
    }
    if summary.complete && summary.errors == 0 {
        return Ok(());
    }
    Err(CtlError::Refused(failure(&summary, &args)))
}

/// Loads one file and returns the node's summary. Passes progress and problems to `report`.
///
/// # Errors
/// The file cannot be read, no node is reachable, or the connection closes before the summary.
pub async fn load(
    connect: &ConnectArgs,
    file: &Path,
    options: LoadOptions,
    report: &Report,
) -> Result<LoadSummary, CtlError> {
    connect.require_free_stdin(file)?;
    let (input, total_bytes) = input::open(file)?;
    report.begin(total_bytes);
    let mut connection = connect.connect().await?;
    let (requests, stream) = mpsc::channel(CHUNKS_AHEAD);
    let resume = (!options.begin.dry_run).then(|| resume_option(&options.begin));
    let is_limited = options.begin.clear_passwords() == ClearPasswords::Unspecified;
    // The stream stays open until a read error has been seen, so that the user gets the cause.
    let mut reading = tokio::task::spawn_blocking(move || (input::send(input, options.begin, &requests), requests));
    // A load can take any time, so the timeout applies to each reply. The node sends at least one
    // per second.
    let call = tokio::time::timeout(connection.timeout, connection.client.load(ReceiverStream::new(stream)));
    let mut replies = match call.await {
        Ok(Ok(replies)) => replies.into_inner(),
        // Older versions take the extended first message for one without options.
        Ok(Err(status)) if status.message().ends_with(" its options") => {
            return Err(CtlError::Refused("this node is too old for --mirror and --base; upgrade it".to_owned()));
        }
        Ok(Err(status)) if resume.is_none() => return Err(interrupted(&status, resume)),
        Ok(Err(status)) => return Err(CtlError::of_change(&status)),
        Err(_) => return Err(timed_out(connection.timeout, resume)),
    };
    let mut read_ended = false;
    let mut must_count = true;
    loop {
        let next = tokio::select! {
            read = &mut reading, if !read_ended => {
                read_ended = true;
                // Returning cancels the call, which tells the node that the input is incomplete.
                match read {
                    Ok((read, _)) => read.map_err(|error| CtlError::file(file, &error))?,
                    Err(error) => return Err(CtlError::Local(format!("reading the file: {error}"))),
                }
                continue;
            }
            next = tokio::time::timeout(connection.timeout, replies.message()) => next,
        };
        let message = match next {
            Err(_) => return Err(timed_out(connection.timeout, resume)),
            Ok(Err(status)) => return Err(interrupted(&status, resume)),
            Ok(Ok(None)) => return Err(cut_off("the node ended the load without a summary", resume)),
            Ok(Ok(Some(reply))) => reply.message,
        };
        match message {
            Some(load_reply::Message::Progress(progress)) => {
                report.progress(&progress);
                // Count only once hashing starts, so that a huge file of hashes is read only once.
                if progress.passwords_hashed > 0 && std::mem::take(&mut must_count) {
                    report.expect_passwords(passwords_to_hash(file, is_limited).await?);
                }
            }
            Some(load_reply::Message::Problem(problem)) => report.problem(&problem),
            Some(load_reply::Message::Change(change)) => report.change(&change),
            Some(load_reply::Message::Summary(summary)) => return Ok(summary),
            None => {}
        }
    }
}

/// Counts the clear-text passwords, or returns 0 if that is impossible. Fails early if the node
/// would refuse the file, to save the wait for a thousand hashes.
async fn passwords_to_hash(file: &Path, is_limited: bool) -> Result<u64, CtlError> {
    let path = file.to_owned();
    match tokio::task::spawn_blocking(move || count_clear_passwords(&path)).await {
        Ok(Some(count)) if is_limited && count > CLEAR_PASSWORDS_DEFAULT_MAX => Err(CtlError::Refused(format!(
            "more than {CLEAR_PASSWORDS_DEFAULT_MAX} clear passwords ({}), and hashing them takes a while; load with \
             --clear-passwords hash to hash them all\nnothing was changed",
            grouped(count)
        ))),
        counted => Ok(counted.ok().flatten().unwrap_or(0)),
    }
}

/// Returns the option with which a second load does what the first one has left undone.
fn resume_option(begin: &LoadBegin) -> &'static str {
    match begin.existing() {
        _ if begin.mirror => "--mirror",
        Existing::Replace => "--existing replace",
        Existing::Unspecified | Existing::Error | Existing::Skip => "--existing skip",
    }
}

fn interrupted(status: &tonic::Status, resume: Option<&str>) -> CtlError {
    match CtlError::of_change(status) {
        // Only the transport gives an error a source. The node's own errors say what to do.
        CtlError::Unknown(why) if std::error::Error::source(status).is_some() => {
            cut_off(&format!("{}\nthe node is gone", why.trim_start_matches("outcome unknown: ")), resume)
        }
        error => error,
    }
}

fn timed_out(timeout: Duration, resume: Option<&str>) -> CtlError {
    cut_off(&format!("the node did not reply for {} s", timeout.as_secs()), resume)
}

/// Reports a load that has lost its node. A dry run has no option to `resume` with.
fn cut_off(why: &str, resume: Option<&str>) -> CtlError {
    match resume {
        Some(option) => CtlError::Unknown(format!("outcome unknown: {why}; load again with {option} to resume")),
        None => CtlError::Unreachable(format!("{why}; nothing was changed")),
    }
}

/// Explains why the load failed and what the user can do.
fn failure(summary: &LoadSummary, args: &LoadArgs) -> String {
    if summary.complete && args.dry_run {
        return "the file has errors; nothing was changed".to_owned();
    }
    if summary.complete {
        return format!(
            "invalid entries were skipped; correct them and load them with {}",
            resume_option(&args.begin())
        );
    }
    let mut text = if summary.stopped.is_empty() { "the load stopped".to_owned() } else { summary.stopped.clone() };
    if !args.dry_run {
        if summary.added + summary.replaced > 0 {
            text.push_str(&format!(
                "\n{} entries are in the directory; fix the cause, then resume with\n  {}",
                grouped(summary.added + summary.replaced),
                args.resume_command()
            ));
        } else {
            text.push_str("\nnothing was changed");
        }
        if args.mirror && summary.errors > 0 {
            text.push_str("\n--dry-run lists all errors in the file");
        } else if !args.continue_on_error && summary.errors > 0 {
            text.push_str("\n--dry-run lists all errors in the file; --continue-on-error skips invalid entries");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dry_run_that_loses_its_node_has_changed_nothing() {
        let told = |resume| timed_out(Duration::from_secs(30), resume).to_string();
        assert_eq!(told(None), "the node did not reply for 30 s; nothing was changed");
        assert!(told(Some("--mirror")).starts_with("outcome unknown: ") && told(Some("--mirror")).contains("--mirror"));
    }
}
