//! `bindery recover` creates a new cluster from one survivor after a permanent loss of quorum.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use bindery_ctl::output::{self, grouped};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{Directory, SnapshotReader};
use bindery_raft::{MachineError, SystemRandomness, apply_whole_log};
use bindery_store::OsFiles;
use clap::Args;

use super::restore;
use super::serve::ServeArgs;
use super::support::print_error;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::lock;
use crate::replica::data_dir::{BEFORE_RECOVERY, RECOVERED, RECOVERING, finish_recovery};
use crate::replica::machine::{DirectoryMachine, Fetch, Sources};
use crate::replica::options::{directory_options, raft_options};

/// Printed if `--force-new-cluster` is missing.
const EXPLANATION: &str = "\
this makes the node the only member of a new cluster, keeping everything in its own log.
Do this only if at least half of the nodes are lost for good. If they can be restarted, do that instead.
- Recent writes that reached only the failed nodes are lost. If several nodes survive, choose the one whose
  \"bindery status --data DIR\" shows the highest number under APPLIED.
- Writes whose outcome was unknown may take effect.
- The other nodes of the old cluster must never run again with their data. Empty their data directories so they can rejoin.
The old data is kept in the data directory, under before-recovery.
Stop the node and run the command again with --force-new-cluster";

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
    match recover(&config) {
        Ok(index) => {
            output::note(&format!(
                "{} is the only member of a new cluster, with everything up to log index {}\n\
                 list it in cluster.peers of the other nodes, and them in its own: without that, they may found an empty cluster\n\
                 start it; then empty the data directories of the other nodes and start them: they join automatically",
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

fn recover(config: &Config) -> Result<u64, AnyError> {
    let data = &config.data;
    let failed = |path: &Path| {
        let path = path.display().to_string();
        move |error: std::io::Error| format!("{path}: {error}")
    };
    let _lock = lock::data_directory(data)?;
    let (making, made, before) = (data.join(RECOVERING), data.join(RECOVERED), data.join(BEFORE_RECOVERY));
    if before.exists() {
        return Err(
            format!("{} is left over from an earlier recovery; move it elsewhere first", before.display()).into()
        );
    }
    if making.exists() {
        std::fs::remove_dir_all(&making).map_err(failed(&making))?;
    }
    let directory = open_and_replay(config)?;
    std::fs::create_dir(&making).map_err(failed(&making))?;
    let snapshot = directory.snapshot()?;
    let mut snapshot = Snapshot { reader: snapshot, piece: Vec::new(), at: 0 };
    let new = Config { data: making.clone(), ..config.clone() };
    let index = restore::fill(&mut snapshot, Path::new("this node"), &new)?;
    drop((snapshot, directory));
    std::fs::rename(&making, &made).map_err(failed(&made))?;
    finish_recovery(data).map_err(failed(data))?;
    Ok(index)
}

/// Opens the directory and applies the entire local log, including uncommitted entries.
fn open_and_replay(config: &Config) -> Result<Directory, AnyError> {
    let folder = config.data.join("store");
    let directory = Directory::open(Arc::new(OsFiles), &folder, directory_options(config));
    let directory = directory.map_err(|error| format!("{}: {error}", folder.display()))?;
    let machine = DirectoryMachine::new(directory.clone(), Arc::new(NoPeers))?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;
    let options = raft_options(config);
    runtime.block_on(apply_whole_log(&options, Arc::new(machine), &SystemRandomness))?;
    Ok(directory)
}

/// Fails every fetch, because no other node is left.
struct NoPeers;

impl Fetch for NoPeers {
    fn fetch(&self, _directory: &Directory, contains: u64, _from: Sources<'_>) -> Result<(), MachineError> {
        Err(MachineError::new(format!(
            "the bulk load at log index {contains} never reached this node; recover another one, or restore a backup"
        )))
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
