//! `bindery recover` creates a new cluster from one survivor after a permanent loss of quorum.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use bindery_ctl::output::{self, grouped};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{Directory, DirectoryError, SnapshotReader};
use bindery_raft::{Loss, StartError};
use bindery_store::OsFiles;
use clap::Args;

use super::offline::{self, ReplayError};
use super::restore;
use super::serve::ServeArgs;
use super::support::print_error;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::disk::is_mount_point;
use crate::host::{lock, work_folder};
use crate::replica::data_dir::{
    BEFORE_RECOVERY, PARTS, RECOVERED, RECOVERING, commit_recovery, finish_recovery, require_complete_restore,
};
use crate::replica::options::directory_options;

/// Printed if `--force-new-cluster` is missing.
const EXPLANATION: &str = "\
this makes the node the only member of a new cluster, keeping everything in its own log.
Do this only if at least half of the nodes are lost for good. If they can be restarted, do that instead.
- Recent writes that reached only the failed nodes are lost. If several nodes survive, choose the one whose
  \"bindery status --data DIR\" shows the highest number under APPLIED. On a tie, take the one with the
  highest last_log in \"bindery status -o json\". Move the data of the others aside instead of deleting it.
- Writes whose outcome was unknown may take effect.
- The other nodes of the old cluster must never run again with their data. Empty their data directories so they can rejoin.
The old data is kept in the data directory, under before-recovery, so the disk needs room for a second store.
Stop the node and run the command again with --force-new-cluster";
/// The advice if this node lacks a part of the data.
const ELSEWHERE: &str = "recover another node, or restore a backup (\"bindery salvage\" exports what is left here)";

/// Create a new cluster from a surviving node after a permanent loss of quorum
///
/// Pass the same settings as for "bindery serve". Without --force-new-cluster, the command only
/// explains what it would do and which writes may be lost.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery recover --config /etc/bindery/bindery.toml    (only explains the risks)\n  \
    bindery recover --config /etc/bindery/bindery.toml --force-new-cluster\n\n\
    Exit status: 0 done, 1 refused or failed, 2 wrong usage"
)]
pub struct RecoverArgs {
    /// Perform the recovery
    #[arg(long)]
    force_new_cluster: bool,
    /// Go on if a damaged log entry cannot be applied, and lose the writes from that entry onwards
    #[arg(long, requires = "force_new_cluster")]
    accept_loss: bool,
    #[command(flatten)]
    node: ServeArgs,
}

/// Runs the recovery, prints the next steps and returns the exit status.
pub fn main(args: &RecoverArgs) -> u8 {
    if !args.force_new_cluster {
        print_error(EXPLANATION);
        return EXIT_REFUSED;
    }
    let config = match args.node.load() {
        Ok(loaded) => loaded.config,
        Err(error) => {
            print_error(&error.to_string());
            return EXIT_REFUSED;
        }
    };
    match recover(&config, args.accept_loss) {
        Ok(index) => {
            output::note(&format!(
                "{} is the only member of a new cluster, with everything up to log index {}\n\
                 list it in cluster.peers of the other nodes, and them in its own: without that, they may found an empty cluster\n\
                 start it; then empty the data directories of the other nodes and start them: they join automatically, \
                 but a name that cluster.peers lacks, or that was once removed, needs \"bindery member add\"",
                config.name,
                grouped(index)
            ));
            EXIT_DONE
        }
        Err(why) => {
            print_error(&why.to_string());
            EXIT_REFUSED
        }
    }
}

/// Returns the log index at which the new cluster starts.
fn recover(config: &Config, accepts_loss: bool) -> Result<u64, AnyError> {
    let data = &config.data;
    let store = data.join("store");
    // Locking would create a data directory at a mistyped path.
    if !store.is_dir() && !data.join(RECOVERED).is_dir() {
        return Err(format!(
            "{} is missing, so there is nothing to recover; check the setting \"data\"",
            store.display()
        )
        .into());
    }
    let _lock = lock::data_directory(data)?;
    let unfinished = |error| format!("{}: {error}; run the command again to complete the recovery", data.display());
    if !exists(&data.join(RECOVERED))? {
        check(data)?;
        let making = data.join(RECOVERING);
        if let Err(why) = build(config, &making, accepts_loss) {
            // The copy may have filled the disk. If this fails too, the next start removes it.
            let _ = work_folder::remove(&making);
            return Err(format!("{why}\nnothing was changed").into());
        }
        for link in PARTS.map(|part| data.join(part)).into_iter().filter(|part| part.is_symlink()) {
            output::note(&format!("{} is no longer a link: its old target keeps the old data", link.display()));
        }
        commit_recovery(data).map_err(unfinished)?;
    }
    finish_recovery(data).map_err(unfinished)?;
    Ok(open(&store, config)?.view().applied_index())
}

fn exists(path: &Path) -> Result<bool, String> {
    path.try_exists().map_err(|error| format!("{}: {error}", path.display()))
}

/// Refuses a data directory in which the new data could not replace the old.
fn check(data: &Path) -> Result<(), AnyError> {
    require_complete_restore(data)?;
    let before = data.join(BEFORE_RECOVERY);
    if exists(&before)? {
        return Err(format!(
            "{} is left over from an earlier recovery, which is complete; for another one, move it elsewhere first",
            before.display()
        )
        .into());
    }
    match PARTS.map(|part| data.join(part)).into_iter().find(|part| is_mount_point(part)) {
        None => Ok(()),
        Some(part) => Err(format!(
            "{} is a mount point, which cannot be moved aside; copy the data directory to one file system, recover \
             the copy (--data), and replace the contents of \"raft\" and \"store\" with the copy's",
            part.display()
        )
        .into()),
    }
}

/// Builds the new cluster's data in `making`. The old data stays valid for the old cluster, whose
/// other nodes may yet return.
fn build(config: &Config, making: &Path, accepts_loss: bool) -> Result<(), AnyError> {
    let failed = |error: std::io::Error| format!("{}: {error}", making.display());
    work_folder::remove(making).and_then(|()| std::fs::create_dir(making)).map_err(failed)?;
    let (folder, copy) = (config.data.join("store"), making.join("replayed"));
    let mut directory = open(&folder, config)?;
    // Applying a bulk load replaces the store for good, although the entry may be uncommitted.
    if directory.has_staged_load()? {
        drop(directory);
        offline::copy_folder(&folder, &copy).map_err(failed)?;
        directory = open(&copy, config)?;
    }
    replay(&directory, config, accepts_loss)?;
    if !directory.view().settings().is_bootstrapped() {
        return Err(format!("{} is empty, so there is nothing to recover; {ELSEWHERE}", folder.display()).into());
    }
    let mut snapshot = Snapshot { reader: directory.snapshot().map_err(explain)?, piece: Vec::new(), at: 0 };
    if let Err(why) = restore::fill(&mut snapshot, &Config { data: making.to_owned(), ..config.clone() }) {
        let advice = if directory.damage().is_some() { ELSEWHERE } else { "the disk needs room for a second store" };
        return Err(format!("cannot copy the store: {why}; {advice}").into());
    }
    drop((snapshot, directory));
    Ok(work_folder::remove(&copy).map_err(failed)?)
}

fn open(folder: &Path, config: &Config) -> Result<Directory, AnyError> {
    let opened = Directory::open(Arc::new(OsFiles), folder, directory_options(config));
    opened.map_err(|error| format!("{}: {}", folder.display(), explain(error)).into())
}

fn explain(error: DirectoryError) -> String {
    if error.is_damage() { format!("{error}; {ELSEWHERE}") } else { error.to_string() }
}

/// Applies the log, and reports or refuses a loss of writes.
fn replay(directory: &Directory, config: &Config, accepts_loss: bool) -> Result<(), AnyError> {
    let loss = match offline::replay(directory, config, ELSEWHERE) {
        Ok(Loss::Nothing) => return Ok(()),
        Ok(Loss::End) => "has lost the end of its log, so the writes",
        Ok(Loss::Damage { .. }) if accepts_loss => "has a damaged log, so the writes",
        Ok(Loss::Damage { entries, cause }) => {
            return Err(format!(
                "{cause}; {ELSEWHERE}\nas a last resort, add --accept-loss: that keeps the writes up to log index {}, \
                 and loses at least {} after it",
                grouped(directory.view().applied_index()),
                output::counted(entries, "log entry", "log entries")
            )
            .into());
        }
        Err(ReplayError::Log(StartError::NotMember { .. })) => "has no log, so any writes",
        Err(ReplayError::Log(error)) => return Err(advise(&error, &config.data).into()),
        Err(ReplayError::Store(error)) => return Err(explain(error).into()),
        Err(error) => return Err(error.into()),
    };
    if let index @ 1.. = directory.view().applied_index() {
        output::note(&format!("{} {loss} after log index {} are lost", config.data.display(), grouped(index)));
    }
    Ok(())
}

/// Says why the log cannot be replayed, and what else there is to try.
fn advise(error: &StartError, data: &Path) -> String {
    let last_resort = format!(
        "as a last resort, move {} out of the data directory and run this command again: that keeps the store's last \
         checkpoint, and loses the writes after it",
        data.join("raft").display()
    );
    match error {
        StartError::Damaged { .. } | StartError::Gap { first: 1.., .. } => {
            format!("{error}; {ELSEWHERE}\n{last_resort}")
        }
        StartError::Gap { .. } => format!("{error}; {ELSEWHERE}"),
        StartError::Removed { .. } => {
            format!("this node was removed from its cluster, so its data may be old; {ELSEWHERE}\n{last_resort}")
        }
        _ => error.to_string(),
    }
}

/// Adapts a snapshot to [`Read`], so that it can be restored like a backup.
struct Snapshot {
    reader: SnapshotReader,
    piece: Vec<u8>,
    at: usize,
}

impl Read for Snapshot {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        if self.at == self.piece.len() {
            self.piece = self.reader.next_chunk(1 << 20).map_err(std::io::Error::other)?.unwrap_or_default();
            self.at = 0;
        }
        let count = (&self.piece[self.at..]).read(buffer)?;
        self.at += count;
        Ok(count)
    }
}
