//! `bindery backup`: writes a snapshot of the directory to a file.
//!
//! This file has the command line. `single` writes one backup, and `schedule` repeats that.
//! `folder` names and finds its files.

mod folder;
mod schedule;
mod single;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use crate::connect::ConnectArgs;
use crate::error::CtlError;

/// Back up the whole directory while it keeps running
///
/// The backup holds the entries, schema, settings and indexes, including every write acknowledged
/// before the command started. "bindery restore" creates a new cluster from it.
///
/// It contains password hashes, so keep it safe. Only its owner can read the file.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery backup /var/backups/directory.bindery\n  bindery backup - | ssh elsewhere 'cat > directory.bindery'\n  \
                  bindery backup /var/backups --every 24 --keep 7    (runs until stopped)"
)]
pub struct BackupArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Output file, which appears only once it is complete; "-" is standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Back up this node's data even without a quorum; acknowledged writes may be missing
    #[arg(long, conflicts_with = "every")]
    local: bool,
    /// Keep running and write a backup at this interval; FILE is then a folder
    #[arg(long, value_name = "HOURS", value_parser = clap::value_parser!(u64).range(1..=8_760))]
    every: Option<u64>,
    /// Number of backups to keep with --every
    #[arg(long, value_name = "N", default_value_t = 7, requires = "every", value_parser = clap::value_parser!(u16).range(1..))]
    keep: u16,
    /// List the backups that --every has written to the folder FILE, oldest first
    #[arg(long, conflicts_with_all = ["every", "local"])]
    list: bool,
}

pub(crate) async fn run(args: BackupArgs) -> Result<(), CtlError> {
    match args.every {
        None if args.list => schedule::list(&args.file),
        None => single::write(args.connect.connect().await?, &args.file, args.local).await,
        Some(_) if args.file.as_os_str() == "-" => {
            Err(CtlError::Usage("--every needs a folder, and cannot write to standard output".into()))
        }
        Some(hours) => {
            let every = Duration::from_secs(hours * 3600);
            let mut terminate = signal(SignalKind::terminate()).map_err(|error| CtlError::Local(error.to_string()))?;
            // PID 1 in a container ignores SIGTERM unless it installs a handler. Dropping the
            // schedule removes the partial file.
            tokio::select! {
                ended = schedule::run(&args.connect, &args.file, every, args.keep.into()) => ended,
                _ = terminate.recv() => Ok(()),
            }
        }
    }
}
