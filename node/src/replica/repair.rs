//! Finds corrupt pages before clients do, and replaces a corrupt store with another node's copy.
//!
//! Replicas hold the same records in different pages, so a repair fetches the whole directory. The
//! node keeps its log and its vote during the repair.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_directory::{Directory, DirectoryError, DirectoryOptions};
use bindery_raft::{Cluster, Options, SystemRandomness};
use bindery_store::OsFiles;
use tokio::sync::watch;

use super::data_dir;
use super::fetch::Fetcher;
use super::machine::{DirectoryMachine, Fetch, Sources};
use crate::config::Config;
use crate::error::AnyError;
use crate::host::background;
use crate::limits;

/// How often the node checks whether a read has hit a corrupt page.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay after each repair attempt. The node refuses reads during an attempt.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// Returns a message for the operator if this node's store is corrupt.
pub fn report(cluster: &Cluster, directory: &Directory) -> Option<String> {
    let damage = directory.damage()?;
    Some(match cluster.is_sole_member() {
        true => format!(
            "{damage}, and no other node has a copy: check the disk; stop the node, save the intact entries with \
             \"bindery salvage\", and then rebuild the store or restore a backup: \"No intact copy\" in \
             docs/recovery.md says which"
        ),
        false => {
            format!("{damage}: this node repairs it as soon as a node with an intact store answers; check the disk")
        }
    })
}

/// Repairs the store whenever corruption is found, until the node stops.
pub async fn run(
    machine: Arc<DirectoryMachine>,
    cluster: Cluster,
    directory: Directory,
    mut stop: watch::Receiver<bool>,
) {
    let mut logged = None;
    loop {
        let mut pause = POLL_INTERVAL;
        let found = report(&cluster, &directory);
        if let Some(report) = &found {
            if found != logged {
                tracing::error!("{report}");
            }
            if !cluster.is_sole_member() && cluster.status().leader.is_some() {
                let machine = machine.clone();
                let _ = tokio::task::spawn_blocking(move || machine.repair()).await;
                pause = RETRY_DELAY;
            }
        }
        logged = found;
        if tokio::time::timeout(pause, stop.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}

/// Periodically verifies all pages, at [`limits::SCRUB_BYTES_PER_SECOND`], until the node stops.
pub async fn scrub(directory: Directory, mut stop: watch::Receiver<bool>) {
    let mut pause = limits::SCRUB_AFTER_START;
    while tokio::time::timeout(pause, stop.wait_for(|stop| *stop)).await.is_err() {
        pause = limits::SCRUB_INTERVAL;
        let (directory, stop) = (directory.clone(), stop.clone());
        let pass = background::start("scrub", move || {
            let (began, mut read_bytes) = (Instant::now(), 0);
            directory.scrub(|bytes| {
                read_bytes += bytes;
                let due = Duration::from_secs_f64(read_bytes as f64 / limits::SCRUB_BYTES_PER_SECOND as f64);
                let lead = due.saturating_sub(began.elapsed());
                if lead >= limits::SCRUB_PAUSE_MIN {
                    std::thread::sleep(lead);
                }
                !*stop.borrow()
            });
            tracing::debug!(read_bytes, seconds = began.elapsed().as_secs(), "pages verified");
        });
        match pass {
            Ok(pass) => drop(pass.await),
            Err(error) => tracing::warn!(%error, "pages cannot be verified in the background"),
        }
    }
}

/// Replaces a store that is too corrupt to open. Waits until a configured peer sends a snapshot.
pub async fn replace_store(
    config: &Config,
    options: DirectoryOptions,
    raft: &Options,
    fetcher: Arc<Fetcher>,
) -> Result<(), AnyError> {
    let purged = bindery_raft::log_origin(raft, &SystemRandomness).await?;
    let (work, folder) = (config.data.join(data_dir::REPLACEMENT), config.data.join("store"));
    let replace = move || {
        let fetched = Directory::open(Arc::new(OsFiles), &work, options)?;
        fetcher.fetch(&fetched, purged, Sources::Any(&[]))?;
        fetched.replace_store_in(&folder)?;
        Ok(std::fs::remove_dir_all(work)?)
    };
    tokio::task::spawn_blocking(replace).await?
}

/// Says what to do about a store that cannot be opened. Without peers, it may be the only copy.
pub fn advice(error: &DirectoryError, has_peers: bool) -> &'static str {
    match error {
        DirectoryError::Format { .. } | DirectoryError::FeatureLevel { .. } => {
            "a newer version of Bindery has written this store: start that version"
        }
        _ if error.is_forbidden() => {
            "check the owner and the mode of the store, and that its disk is mounted for writing"
        }
        _ if has_peers => {
            "if the disk is damaged and the other nodes are intact, stop this node, empty its data directory and start \
             it again: the cluster replaces it"
        }
        _ => {
            "if the disk is damaged, move \"store\" out of the data directory and start again, because the log may be \
             able to rebuild it; if not, move the data directory away and use \"bindery restore\" with your latest backup"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_damaged_store_with_peers_is_to_be_emptied() {
        let newer =
            [DirectoryError::Format { found: 9, known: 3 }, DirectoryError::FeatureLevel { needed: 9, known: 3 }];
        assert!(newer.iter().all(|error| !advice(error, true).contains("empty")));
        let damaged = DirectoryError::inconsistent("applied position");
        assert_eq!([true, false].map(|has_peers| advice(&damaged, has_peers).contains("empty")), [true, false]);
    }
}
