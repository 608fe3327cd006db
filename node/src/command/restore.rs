//! `bindery restore` creates a new single-node cluster from a backup.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bindery_ctl::output::{self, grouped};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{Directory, Restore};
use bindery_raft::{NewCluster, SystemRandomness};
use bindery_store::{OsFiles, StoreOptions};
use clap::Args;

use super::serve::ServeArgs;
use super::support::print_error;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::disk::{contents, is_mount_point, sync_folder};
use crate::host::{lock, work_folder};
use crate::replica::data_dir::{PARTS, check_link, restore_marker, restore_was_interrupted};
use crate::replica::label;
use crate::replica::machine::applied_from_raft;
use crate::replica::options::directory_options;
use crate::tls::revocation::REVOKED_NAME;

/// The size of the read buffer.
const CHUNK_BYTES: usize = 1 << 20;

/// Create a new single-node cluster from a backup
///
/// The data directory must be empty. Pass the same settings as for "bindery serve", because they
/// determine the name and address of the first member. Start that node, then start the others with
/// empty data directories and the same peer list. They join automatically. The new cluster is
/// independent of the old one and never communicates with its nodes.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery restore directory.bindery --data /var/lib/bindery\n  \
    bindery restore directory.bindery --config /etc/bindery/bindery.toml\n  \
    ssh elsewhere 'cat directory.bindery' | bindery restore - --data ./node1\n\n\
    Exit status: 0 done, 1 refused or failed, 2 wrong usage")]
pub struct RestoreArgs {
    /// Backup file, which may be compressed; "-" is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    node: ServeArgs,
}

/// Restores the backup and returns the exit status.
pub fn main(args: &RestoreArgs) -> u8 {
    let config = match args.node.load() {
        Ok(loaded) => loaded.config,
        Err(error) => {
            print_error(&error.to_string());
            return EXIT_REFUSED;
        }
    };
    match restore(&args.file, &config) {
        Ok(index) => {
            output::note(&format!(
                "restored log index {} into {} as the only member of a new cluster: {} at {}",
                grouped(index),
                config.data.display(),
                config.name,
                config.grpc.advertise
            ));
            EXIT_DONE
        }
        Err(why) => {
            print_error(&why.to_string());
            EXIT_REFUSED
        }
    }
}

fn restore(file: &Path, config: &Config) -> Result<u64, AnyError> {
    let failed = |path: &Path| {
        let path = path.display().to_string();
        move |error: std::io::Error| format!("{path}: {error}")
    };
    let (mut input, _) = bindery_ctl::load::open_bytes(file)?;
    let data = &config.data;
    let _lock = lock::data_directory(data)?;
    if restore_was_interrupted(data).map_err(failed(data))? {
        // A restore writes no log, so somebody has put a node's data back.
        if data.join("raft/log").try_exists().map_err(failed(data))? {
            return Err(format!(
                "{} holds the data of a node, and restore never overwrites data: delete {} to start that node, or use \
                 an empty directory",
                data.display(),
                restore_marker(data).display()
            )
            .into());
        }
        clear(data).map_err(failed(data))?;
    }
    if let Some(used) = first_used(data).map_err(failed(data))? {
        return Err(format!(
            "{} is not empty (it contains {}); restore never overwrites data, so use an empty directory",
            data.display(),
            used.strip_prefix(data).unwrap_or(&used).display()
        )
        .into());
    }
    let mark = restore_marker(data);
    std::fs::write(&mark, "").map_err(failed(&mark))?;
    sync_folder(data).map_err(failed(data))?;
    let restored = fill(&mut input, config)
        .and_then(|index| check_name(config).map(|()| index))
        .map_err(|why| format!("{}: {why}; nothing was changed", file.display()));
    if restored.is_err() {
        // Roll back. If that also fails, the marker remains and flags the restore as interrupted.
        let _ = clear(data);
    }
    let index = restored?;
    unmark(data).map_err(failed(data))?;
    Ok(index)
}

/// Refuses a node whose name the restored data revokes. Other nodes would join, copy the
/// revocation and then refuse their leader, so that not even its undoing could reach them.
fn check_name(config: &Config) -> Result<(), AnyError> {
    if config.cluster_tls.is_none() {
        return Ok(());
    }
    let directory = Directory::open(Arc::new(OsFiles), &config.data.join("store"), directory_options(config))?;
    let name = &config.name;
    if directory.view().settings().value(&format!("{REVOKED_NAME}{name}")).is_some() {
        return Err(format!(
            "the backup revokes the name {name}, so other nodes would refuse this one; restore it on a node with \
             another name, where \"bindery certs revoke --undo {name}\" can free this one"
        )
        .into());
    }
    Ok(())
}

/// Returns something in the data directory that a restore must not overwrite. The [`PARTS`] may
/// exist if they are empty, because they may be on disks of their own.
fn first_used(data: &Path) -> std::io::Result<Option<PathBuf>> {
    for path in contents(data)?.into_iter().filter(|path| !path.ends_with("lock")) {
        if !PARTS.iter().any(|part| path.ends_with(part)) {
            return Ok(Some(path));
        }
        check_link(&path)?;
        if let Some(used) = contents(&path)?.pop() {
            return Ok(Some(used));
        }
    }
    Ok(None)
}

/// Removes the marker, once the folders beside it are durably complete or gone.
fn unmark(data: &Path) -> std::io::Result<()> {
    sync_folder(data)?;
    std::fs::remove_file(restore_marker(data))?;
    sync_folder(data)
}

/// Removes the files of an incomplete restore, but no link or mount point. The marker goes last.
fn clear(data: &Path) -> std::io::Result<()> {
    for part in PARTS.map(|part| data.join(part)) {
        check_link(&part)?;
        if !part.is_symlink() && !is_mount_point(&part) {
            work_folder::remove(&part)?;
            continue;
        }
        for path in contents(&part)? {
            if path.is_dir() { work_folder::remove(&path) } else { std::fs::remove_file(&path) }?;
        }
        sync_folder(&part)?;
    }
    unmark(data)
}

/// Reads a backup into a store in `folder`. The caller must then call [`Restore::finish`].
pub fn unpack(input: &mut dyn Read, folder: &Path, options: StoreOptions) -> Result<Restore, AnyError> {
    let mut restore = Restore::begin(Arc::new(OsFiles), folder, options)?;
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        match input.read(&mut buffer)? {
            0 => return Ok(restore),
            length => restore.chunk(&buffer[..length])?,
        }
    }
}

/// Restores a backup into `config.data` as the only member of a new cluster, and returns the
/// backup's log index.
pub fn fill(input: &mut dyn Read, config: &Config) -> Result<u64, AnyError> {
    let options = StoreOptions { arena_bytes: config.budget.arena_bytes as usize, ..StoreOptions::default() };
    let restore = unpack(input, &config.data.join("store"), options)?;
    let mut cluster = None;
    let index = restore.finish(|index| {
        let new = NewCluster::new(&config.name, &config.grpc.advertise, index, &SystemRandomness);
        let applied = applied_from_raft(new.applied());
        cluster = Some(new);
        applied
    })?;
    let cluster = cluster.ok_or_else(|| "the backup could not be read".to_owned())?;
    cluster.write(Arc::new(bindery_raft::OsFiles), &config.data.join("raft"))?;
    label::write(&config.data)?;
    Ok(index)
}
