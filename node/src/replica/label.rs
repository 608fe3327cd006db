//! Records in `store/cluster` which cluster a store belongs to.
//!
//! A store knows only its log position. With one from another cluster, a node would serve that
//! data, and discard the entries of its own log that seem to contradict it. The first release
//! wrote no label, so a missing or damaged one proves nothing.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use bindery_raft::Options;

use super::data_dir::store_file;
use crate::host::disk::sync_folder;

const LABEL: &str = "store/cluster";
const ID_DIGITS: usize = 32;

/// The store and the log belong to different clusters.
#[derive(Debug, thiserror::Error)]
#[error(
    "in {data}, \"store\" is from cluster {store}, but \"raft\" is from cluster {log}: put the right folder back, \
     or see \"A lost or full disk\" in docs/recovery.md; to move data between clusters, use \"bindery backup\" and \
     \"bindery restore\"",
    data = data.display()
)]
pub struct ForeignStore {
    data: PathBuf,
    store: String,
    log: String,
}

fn read(data: &Path) -> Option<String> {
    let mut id = String::new();
    File::open(data.join(LABEL)).ok()?.take(ID_DIGITS as u64).read_to_string(&mut id).ok()?;
    (id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(id)
}

fn own_cluster(data: &Path) -> Option<String> {
    bindery_raft::stored_cluster_id(&Options { data_dir: data.join("raft"), ..Options::default() })
}

/// Fails if the store is known to be from another cluster. Must precede any use of the log.
pub fn check(data: &Path) -> Result<(), ForeignStore> {
    match read(data).zip(own_cluster(data)) {
        Some((store, log)) if store != log => Err(ForeignStore { data: data.to_owned(), store, log }),
        _ => Ok(()),
    }
}

/// Removes a label that has outlived the store's file. It says nothing about the next one.
pub fn remove_stale(data: &Path) -> io::Result<()> {
    let is_stale = data.join(LABEL).exists() && !store_file(data).try_exists()?;
    if is_stale { fs::remove_file(data.join(LABEL)) } else { Ok(()) }
}

/// Labels the store with the node's cluster, if it has joined one.
pub fn write(data: &Path) -> io::Result<()> {
    let Some(id) = own_cluster(data).filter(|id| read(data).as_ref() != Some(id)) else { return Ok(()) };
    let mut file = File::create(data.join(LABEL))?;
    file.write_all(format!("{id}\n").as_bytes())?;
    file.sync_all()?;
    sync_folder(&data.join("store"))
}
