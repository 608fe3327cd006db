//! Repairs a simulated node's damaged store.
//!
//! The product's fetch blocks a thread while it talks to a peer, which a simulation cannot do. The
//! copy therefore arrives at once. It has the state of the node that has applied most.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bindery_directory::{Directory, DirectoryError};
use bindery_raft::{Machine, MachineError};
use bindery_store::FileSystem;

use super::machine::{DirectoryMachine, Fetch, Sources};
use super::{STORE_FOLDER, SimNode, open_directory};
use crate::faulty_file::FaultyFiles;

/// Until the scrub, reads, writes and snapshots have the chance to meet the damage first.
const SCRUB_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

type AnyError = Box<dyn std::error::Error + Send + Sync>;

struct Fetcher(Arc<SimNode>);

impl Fetch for Fetcher {
    fn fetch(&self, directory: &Directory, _: u64, _: Sources<'_>) -> Result<(), MachineError> {
        copy_into(&self.0, directory).map_err(|error| MachineError::new(format!("fetch: {error}")))
    }
}

fn try_open(node: &Arc<SimNode>, disk: &FaultyFiles) -> Result<(Directory, DirectoryMachine), DirectoryError> {
    let directory = open_directory(disk, STORE_FOLDER)?;
    Ok((directory.clone(), DirectoryMachine::new(directory, Arc::new(Fetcher(node.clone())))?))
}

fn copy_into(node: &Arc<SimNode>, directory: &Directory) -> Result<(), AnyError> {
    if !node.rotten.load(Ordering::Relaxed) {
        return Err("the store is damaged, although no bit was flipped".into());
    }
    let (source, machine) = try_open(node, &FaultyFiles::default())?;
    machine.apply(node.history.committed())?;
    let (mut reader, mut writer) = (source.snapshot()?, directory.begin_install()?);
    while let Some(chunk) = reader.next_chunk(1 << 20)? {
        writer.chunk(&chunk)?;
    }
    writer.finish()?;
    let index = directory.view().applied_index();
    node.history.note(node.number, format_args!("is repaired up to {index}"));
    node.repairs.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

/// Opens the node's directory, and replaces a store that is too damaged to open.
pub fn open(node: &Arc<SimNode>, disk: &FaultyFiles) -> Result<(Directory, DirectoryMachine), AnyError> {
    match try_open(node, disk) {
        Err(error) if error.is_damage() => {
            // The product empties its work folder at each start.
            let work = format!("/fetched-{}", node.boots.load(Ordering::Relaxed));
            let fetched = open_directory(disk, &work)?;
            copy_into(node, &fetched)?;
            fetched.replace_store_in(Path::new(STORE_FOLDER))?;
            disk.sync_dir(Path::new(&work))?;
            Ok(try_open(node, disk)?)
        }
        opened => Ok(opened?),
    }
}

/// Repairs the store when a read or the scrub finds damage. Ends once the store is intact.
pub async fn run(node: Arc<SimNode>, directory: Directory, machine: Arc<DirectoryMachine>) {
    let began = tokio::time::Instant::now();
    while began.elapsed() < SCRUB_AFTER || directory.verify_store().is_err() {
        tokio::time::sleep(POLL_INTERVAL).await;
        machine.repair();
    }
    node.intact.store(true, Ordering::Relaxed);
}
