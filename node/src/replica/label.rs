//! Records in `store/cluster` which cluster a store belongs to.
//!
//! A store knows only its log position. With one from another cluster, a node would serve that
//! data, and discard the entries of its own log that seem to contradict it. The first release
//! wrote no label, so a missing or damaged one proves nothing.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use bindery_raft::{Options, StartError, is_unreadable};

use super::data_dir::store_file;
use crate::host::disk::sync_folder;

const LABEL: &str = "store/cluster";
const ID_DIGITS: usize = 32;

/// Why a store must not be used, or was not labelled.
#[derive(Debug, thiserror::Error)]
pub enum LabelError {
    /// The store and the log belong to different clusters.
    #[error(
        "in {data}, \"store\" is from cluster {store}, but \"raft\" is from cluster {log}: put the right folder \
         back, or see \"A lost or full disk\" in docs/recovery.md; to move data between clusters, use \"bindery \
         backup\" and \"bindery restore\"",
        data = data.display()
    )]
    Foreign { data: PathBuf, store: String, log: String },
    #[error("{path}: {source}", path = path.display())]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Identity(#[from] StartError),
}

fn failed(data: &Path, source: io::Error) -> LabelError {
    LabelError::File { path: data.join(LABEL), source }
}

/// Returns `None` if the label is missing or damaged. Other errors may hide a foreign store.
fn read(data: &Path) -> Result<Option<String>, LabelError> {
    let mut id = Vec::new();
    match File::open(data.join(LABEL)).and_then(|file| file.take(ID_DIGITS as u64).read_to_end(&mut id)) {
        Ok(ID_DIGITS) if id.iter().all(u8::is_ascii_hexdigit) => Ok(String::from_utf8(id).ok()),
        Err(error) if error.kind() != io::ErrorKind::NotFound && !is_unreadable(&error) => Err(failed(data, error)),
        _ => Ok(None),
    }
}

fn own_cluster(data: &Path) -> Result<Option<String>, StartError> {
    bindery_raft::stored_cluster_id(&Options { data_dir: data.join("raft"), ..Options::default() })
}

/// Fails if the store is known to be from another cluster. Must precede any use of the log.
pub fn check(data: &Path) -> Result<(), LabelError> {
    let Some(store) = read(data)? else { return Ok(()) };
    match own_cluster(data)? {
        Some(log) if store != log => Err(LabelError::Foreign { data: data.to_owned(), store, log }),
        _ => Ok(()),
    }
}

/// Returns whether the store has belonged to a cluster, but the node no longer does. Before its
/// first checkpoint, such a store looks new.
pub fn is_orphaned(data: &Path) -> Result<bool, LabelError> {
    Ok(read(data)?.is_some() && !data.join("raft/identity").exists())
}

/// Removes a label that has outlived the store's file. It says nothing about the next one.
pub fn remove_stale(data: &Path) -> io::Result<()> {
    let is_stale = data.join(LABEL).exists() && !store_file(data).try_exists()?;
    if is_stale { fs::remove_file(data.join(LABEL)) } else { Ok(()) }
}

/// Labels the store with the node's cluster, if it has joined one.
pub fn write(data: &Path) -> Result<(), LabelError> {
    let Some(id) = own_cluster(data)? else { return Ok(()) };
    if read(data)?.as_ref() == Some(&id) {
        return Ok(());
    }
    let write = || {
        let mut file = File::create(data.join(LABEL))?;
        file.write_all(format!("{id}\n").as_bytes())?;
        file.sync_all()?;
        sync_folder(&data.join("store"))
    };
    write().map_err(|source| failed(data, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_or_an_identity_that_cannot_be_examined_fails_the_check() {
        for file in [LABEL, "raft/identity"] {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path();
            crate::replica::data_dir::create_parts(data).unwrap();
            fs::write(data.join(LABEL), "a".repeat(ID_DIGITS)).unwrap();
            fs::write(data.join(file), b"\xff".repeat(ID_DIGITS)).unwrap();
            check(data).expect("damage proves nothing");
            fs::remove_file(data.join(file)).unwrap();
            check(data).expect("nor does a missing file");
            std::os::unix::fs::symlink(data.join(file), data.join(file)).unwrap();
            let error = check(data).unwrap_err().to_string();
            assert!(error.contains("symbolic links"), "{error}");
        }
    }
}
