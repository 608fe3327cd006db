//! `bindery history`: shows who changed what. It shares `filter` and `print` with [`watch`].

mod filter;
mod print;
pub mod watch;

use std::path::PathBuf;

use bindery_proto::admin::{HistoryLdif, HistoryRequest};
use clap::{Args, ValueEnum};
use tonic::Status;

use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output::{self, FormatArgs};
use filter::FilterArgs;

/// Show who changed what, when and from where
///
/// Changes appear oldest first; with "-o json", as one object per line. Passwords are never
/// recorded. The settings history.days and history.mib decide how far back the history reaches.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery history uid=ada,ou=people,dc=example,dc=com\n  \
                        bindery history ou=groups,dc=example,dc=com --subtree --since 7d\n  \
                        bindery history --by cn=admin,dc=example,dc=com --since 2025-03-01 -o json\n  \
                        bindery history --since 10m --ldif revert > undo.ldif\n  \
                        bindery history --since-backup directory.bindery --ldif repeat > later.ldif")]
pub struct HistoryArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    filter: FilterArgs,
    /// Show only the changes that this backup lacks ("-" is standard input); unpacks it in TMPDIR
    #[arg(long, value_name = "FILE", conflicts_with_all = ["since", "change"])]
    pub since_backup: Option<PathBuf>,
    /// Show only changes before this time, written as for --since
    #[arg(long, value_name = "TIME", value_parser = filter::parse_time)]
    until: Option<u64>,
    /// Show only the change with this log index, and the references that it updated
    #[arg(long, value_name = "INDEX")]
    change: Option<u64>,
    /// Print LDIF for ldapmodify
    #[arg(long, value_enum, value_name = "ACTION", conflicts_with = "output")]
    ldif: Option<Action>,
}

impl HistoryArgs {
    /// Checks the arguments before the caller reads the backup.
    ///
    /// # Errors
    /// The backup and the password are both standard input.
    pub fn check(&self) -> Result<(), CtlError> {
        self.since_backup.as_deref().map_or(Ok(()), |backup| self.connect.require_free_stdin(backup))
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Action {
    /// Undo the changes, newest first
    Revert,
    /// Make the changes again
    Repeat,
}

/// Prints the selected changes. With `--since-backup`, the caller passes the cookie of the
/// backup's last change as `after`, because this crate cannot read backups.
///
/// # Errors
/// The node refuses the selection, or does not send all of it.
pub async fn run(args: HistoryArgs, after: Option<String>) -> Result<(), CtlError> {
    let filter = args.filter.into_message();
    if filter.since_us.zip(args.until).is_some_and(|(since, until)| since >= until) {
        return Err(CtlError::Usage("--since must be earlier than --until".into()));
    }
    let ldif = match args.ldif {
        None => HistoryLdif::Unspecified,
        Some(Action::Revert) => HistoryLdif::Revert,
        Some(Action::Repeat) => HistoryLdif::Repeat,
    };
    let is_resumed = after.is_some();
    let request =
        HistoryRequest { filter: Some(filter), until_us: args.until, index: args.change, ldif: ldif.into(), after };
    let mut connection = args.connect.connect().await?;
    let mut replies = connection.open(request, Client::history).await?;
    let mut is_empty = true;
    loop {
        let reply = tokio::time::timeout(connection.timeout, replies.message()).await;
        let reply = reply.unwrap_or_else(|_| Err(Status::deadline_exceeded("")));
        let reply = reply.map_err(|status| CtlError::of_read(&status))?.ok_or_else(|| {
            CtlError::Unreachable(format!(
                "{} stopped sending, so the output is incomplete; try again",
                connection.target
            ))
        })?;
        // An older node ignores `after`, and would send the changes that the backup has too.
        if is_resumed && reply.cookie.is_none() {
            return Err(CtlError::Refused(format!("{} does not know --since-backup; upgrade it", connection.target)));
        }
        is_empty &= reply.changes.is_empty() && reply.ldif.is_empty();
        if print::reply(&reply, args.format.output)?.is_break() || reply.complete {
            break;
        }
    }
    if let Some(index) = args.change.filter(|_| is_empty) {
        let usable = if args.ldif.is_some() { " with values that a client can write" } else { "" };
        return Err(CtlError::Refused(format!(
            "the history has no matching change {index}{usable}; \"bindery history\" lists the numbers"
        )));
    }
    if is_empty {
        output::note("no recorded change matches");
    }
    Ok(())
}
