//! Replaces a simulated node's store if it is damaged, or lacks a bulk load.
//!
//! The product's fetch blocks a thread while it talks to a peer, which a simulation cannot do. The
//! copy therefore arrives at once. It has the state of the node that has applied most.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bindery_directory::{Directory, DirectoryError};
use bindery_raft::{Committed, Machine, MachineError};
use bindery_store::FileSystem;
use bytes::Bytes;

use super::machine::{DirectoryMachine, Fetch, Sources};
use super::{STORE_FOLDER, SimNode, open_directory};
use crate::faulty_file::FaultyFiles;
use crate::sim::history::Event;

/// Until the scrub, reads, writes and snapshots have the chance to meet the damage first.
const SCRUB_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

type AnyError = Box<dyn std::error::Error + Send + Sync>;

struct Fetcher(Arc<SimNode>);

impl Fetch for Fetcher {
    /// Apply calls this only if the node lacks a bulk load.
    fn fetch(&self, directory: &Directory, _: u64, _: Sources<'_>) -> Result<(), MachineError> {
        let (node, load) = (&self.0, directory.load_under_way().expect("only a load is missing"));
        node.history.see(&Event::LacksLoad { node: node.number, load });
        copy_into(node, directory).map_err(failed)?;
        node.fetches.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn try_fetch(&self, directory: &Directory, _: u64, _: Sources<'_>) -> Result<bool, MachineError> {
        repair(&self.0, directory).map(|()| true).map_err(failed)
    }
}

/// Gives the source of a copy the bulk load that its log commits.
struct Stager(Arc<SimNode>);

impl Fetch for Stager {
    fn fetch(&self, directory: &Directory, _: u64, _: Sources<'_>) -> Result<(), MachineError> {
        let (loads, load) = self.0.loads.as_ref().zip(directory.load_under_way()).expect("only a load is missing");
        loads.stage(directory, load).map_err(|error| failed(error.into()))
    }
}

fn failed(error: AnyError) -> MachineError {
    MachineError::new(format!("fetch: {error}"))
}

fn try_open(
    disk: &FaultyFiles,
    fetcher: impl Fetch + 'static,
) -> Result<(Directory, DirectoryMachine), DirectoryError> {
    let directory = open_directory(disk, STORE_FOLDER)?;
    Ok((directory.clone(), DirectoryMachine::new(directory, Arc::new(fetcher))?))
}

/// Applies `log` to a new directory. Returns it and the replies.
fn replay(node: &Arc<SimNode>, log: Vec<Committed>) -> Result<(Directory, Vec<Bytes>), AnyError> {
    let (directory, machine) = try_open(&FaultyFiles::default(), Stager(node.clone()))?;
    Ok((directory, machine.apply(log)?))
}

/// Records a batch with a new commit of a bulk load before the node applies it, with the replies
/// of a replay. The node may need a copy that has the commit before any other has applied it. Or
/// its disk may fail when the install is already durable, and then it reports no replies.
pub fn foresee_load(node: &Arc<SimNode>, entries: &[Committed]) -> Result<(), MachineError> {
    let (history, Some(first)) = (&node.history, entries.first()) else { return Ok(()) };
    if node.loads.is_none() || !entries.iter().any(|entry| history.commits_load(entry) && !history.has(entry)) {
        return Ok(());
    }
    let earlier = history.committed().into_iter().filter(|entry| entry.position.index < first.position.index);
    let (_, replies) = replay(node, earlier.chain(entries.iter().cloned()).collect()).map_err(failed)?;
    for (entry, reply) in entries.iter().zip(&replies[replies.len() - entries.len()..]) {
        history.applied(node.number, entry, reply);
    }
    // The node's own replies follow, and must be the same.
    history.see(&match first.position.index.checked_sub(1) {
        Some(index) => Event::Installed { node: node.number, index },
        None => Event::Boot { node: node.number },
    });
    Ok(())
}

fn copy_into(node: &Arc<SimNode>, directory: &Directory) -> Result<(), AnyError> {
    let (source, _) = replay(node, node.history.committed())?;
    let (mut reader, mut writer) = (source.snapshot()?, directory.begin_install()?);
    while let Some(chunk) = reader.next_chunk(1 << 20)? {
        writer.chunk(&chunk)?;
    }
    writer.finish()?;
    let index = directory.view().applied_index();
    node.history.note(node.number, format_args!("has fetched a copy up to {index}"));
    Ok(())
}

fn repair(node: &Arc<SimNode>, directory: &Directory) -> Result<(), AnyError> {
    if !node.rotten.load(Ordering::Relaxed) {
        return Err("the store is damaged, although no bit was flipped".into());
    }
    copy_into(node, directory)?;
    node.repairs.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

/// Opens the node's directory, and replaces a store that is too damaged to open.
pub fn open(node: &Arc<SimNode>, disk: &FaultyFiles) -> Result<(Directory, DirectoryMachine), AnyError> {
    match try_open(disk, Fetcher(node.clone())) {
        Err(error) if error.is_damage() => {
            // The product empties its work folder at each start.
            let work = format!("/fetched-{}", node.boots.load(Ordering::Relaxed));
            let fetched = open_directory(disk, &work)?;
            repair(node, &fetched)?;
            fetched.replace_store_in(Path::new(STORE_FOLDER))?;
            disk.sync_dir(Path::new(&work))?;
            Ok(try_open(disk, Fetcher(node.clone()))?)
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
