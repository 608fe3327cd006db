//! Builds indexes online.
//!
//! The leader reads the entries range by range and replicates their posting lists through the log.
//! The directory stores the progress, so a new leader resumes where the old one stopped.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bindery_directory::Directory;
use bindery_directory::IndexRange;
use bindery_directory::bulk::SortSpace;
use bindery_directory::command::Command;
use bindery_raft::{Cluster, Role};
use bindery_store::OsFiles;
use tokio::sync::{mpsc, watch};

use super::write::Writes;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::background;

/// How often the leader checks for an index to build.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The delay doubles with each failure in a row, because an attempt reads and sorts a whole range.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// How many commands the builder thread may queue before they are proposed.
const QUEUE_CAPACITY: usize = 1;

/// Runs until the node stops.
pub async fn run(
    config: Config,
    cluster: Cluster,
    writes: Writes,
    directory: Directory,
    mut stop: watch::Receiver<bool>,
) {
    let mut pause = Duration::ZERO;
    loop {
        let building = directory.view().indexes().iter().any(|index| !index.building.is_empty());
        // The commands would be refused, but only after the leader has read and sorted a range.
        pause = if building && cluster.status().role == Role::Leader && !cluster.is_low_on_space() {
            tokio::select! {
                built = build_range(&config, &writes, &directory) => match built {
                    Ok(()) => Duration::ZERO,
                    Err(why) => {
                        tracing::warn!("the index build failed and will be retried: {why}");
                        (pause * 2).clamp(RETRY_DELAY, RETRY_DELAY_MAX)
                    }
                },
                _ = stop.wait_for(|stop| *stop) => return,
            }
        } else {
            POLL_INTERVAL
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Reads the next range and merges its posting lists into the index on every node.
async fn build_range(config: &Config, writes: &Writes, directory: &Directory) -> Result<(), AnyError> {
    let folder = config.index_folder();
    let sort_space = SortSpace {
        files: Arc::new(OsFiles),
        prefix: folder.join("postings"),
        budget_bytes: usize::try_from(config.budget.index_build_bytes()).unwrap_or(usize::MAX),
    };
    let (commands, mut queue) = mpsc::channel(QUEUE_CAPACITY);
    let directory = directory.clone();
    let producer = background::start("index", move || produce_commands(&directory, &folder, &sort_space, &commands))?;
    while let Some(command) = queue.recv().await {
        writes.write(command).await?;
    }
    if let Some(end) = producer.await?? {
        writes.write(end).await?;
    }
    Ok(())
}

/// Sends the posting lists of the next range to `commands`. Returns the command that completes the
/// range, which the caller must propose after all others have been applied. Returns `None` if no
/// range is left or the receiver is dropped.
fn produce_commands(
    directory: &Directory,
    folder: &Path,
    sort_space: &SortSpace,
    commands: &mpsc::Sender<Command>,
) -> Result<Option<Command>, AnyError> {
    std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let Some(mut range) = IndexRange::read_next(&|| directory.view(), sort_space, || !commands.is_closed())? else {
        return Ok(None);
    };
    while let Some(command) = range.next_lists()? {
        if commands.blocking_send(command).is_err() {
            return Ok(None);
        }
    }
    Ok(Some(range.end()))
}
