//! Loads into a directory that already has entries.
//!
//! `gather` validates the whole input and sorts parents before children. Only then does `block`
//! group the entries into commands, which `apply` sends through the log alongside other writes.
//! `mirror` takes their place if the directory is to become equal to the input. Either way,
//! `length` keeps the commands short enough for those writes.

mod apply;
mod block;
mod gather;
mod length;
mod mirror;

pub use block::size as block_size;

use std::sync::Arc;

use bindery_directory::bulk::SortSpace;
use bindery_directory::command::ExistingMode;
use bindery_proto::admin::LoadPhase;
use bindery_store::OsFiles;
use tokio::sync::{mpsc, watch};
use tonic::Status;

use super::job::Job;
use super::progress::{Counters, End};
use super::receive;
use crate::host::background;
use crate::host::work_folder::WorkFolder;

/// The number of blocks to read ahead.
const BLOCK_QUEUE_LEN: usize = 1;

/// Runs an incremental load.
pub async fn run(job: &Job, input: receive::Chunks) -> Result<End, Status> {
    let folder = match WorkFolder::make(job.shared.parts.config.load_folder()) {
        Ok(folder) => folder,
        Err(why) => return Ok(End::stopped(why)),
    };
    let ended = run_in(&folder, job, input).await;
    discard(folder).await;
    ended
}

/// Drops temporary files on another thread. Deleting gigabytes would stall consensus.
async fn discard(files: impl Send + 'static) {
    // This fails only if the node is stopping.
    let _ = tokio::task::spawn_blocking(move || drop(files)).await;
}

async fn run_in(folder: &WorkFolder, job: &Job, input: receive::Chunks) -> Result<End, Status> {
    let config = &job.shared.parts.config;
    let sort_space = SortSpace {
        files: Arc::new(OsFiles),
        prefix: folder.path().join("incoming"),
        budget_bytes: usize::try_from(config.budget.load_sort_bytes()).unwrap_or(usize::MAX),
    };
    let (working, runtime) = (job.clone(), tokio::runtime::Handle::current());
    let mirror_space = sort_space.clone();
    let gathering = background::start("load", move || {
        gather::run(&working, receive::Input::new(input, &working.counters), &sort_space, &runtime)
    });
    let gathering = match gathering {
        Ok(gathering) => gathering,
        Err(error) => return Ok(End::stopped(error.to_string())),
    };
    let placed = match gathering.await {
        Ok(Ok(placed)) => placed,
        Ok(Err(gather::Stopped(why))) => return Ok(End::stopped(why)),
        Err(_) => return Err(Status::internal("not applied: checking the input failed; see the node's log")),
    };
    // An invalid entry would be listed as a deletion.
    if job.options.mirror && Counters::get(&job.counters.errors) == 0 {
        let (job, runtime) = (job.clone(), tokio::runtime::Handle::current());
        return match background::start("load", move || mirror::run(&job, placed, &mirror_space, &runtime)) {
            Ok(running) => running.await.map_err(|_| Status::internal("the mirror failed; see the node's log"))?,
            Err(error) => Ok(End::stopped(error.to_string())),
        };
    }
    if job.options.dry_run {
        discard(placed).await;
        return Ok(End::default());
    }
    job.counters.begin_phase(LoadPhase::Applying, Counters::get(&job.counters.phase_done));
    let (blocks, taken) = mpsc::channel(BLOCK_QUEUE_LEN);
    let (length, wanted) = watch::channel(length::Length::default());
    let block_bytes = job.options.block_bytes;
    let stage = apply::Stage::new(
        &job.shared.parts,
        job.client.clone(),
        job.options,
        job.counters.clone(),
        job.replies.clone(),
    );
    let runtime = tokio::runtime::Handle::current();
    let replaced_in = (job.options.existing == ExistingMode::Replace).then(|| job.shared.parts.directory.clone());
    let replaced_bytes = move |dn: &str| replaced_in.as_ref().map_or(0, |directory| directory.view().entry_bytes(dn));
    // Allocating, encoding and freeing thousands of values would stall the threads that serve
    // clients.
    let reading = background::start("load", move || block::read(placed, replaced_bytes, block_bytes, &wanted, &blocks));
    let adding = background::start("load", move || runtime.block_on(stage.run(taken, &length)));
    let (reading, adding) = match (reading, adding) {
        (Ok(reading), Ok(adding)) => (reading, adding),
        (Err(error), _) | (_, Err(error)) => return Ok(End::stopped(error.to_string())),
    };
    let ended = adding.await.map_err(|_| Status::internal("adding the entries failed; see the node's log"))?;
    // The work folder must outlive the reader.
    let _ = reading.await;
    ended
}
