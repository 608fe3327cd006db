//! The file `DATA/identity`, which ties a data directory to a node and a cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bindery_proto::raft as wire;
use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::plan::Plan;
use crate::clock::{Randomness, random_16};
use crate::codec::{CodecError, sixteen};
use crate::error::StartError;
use crate::files::{LogFiles, is_unreadable};

const FILE: &str = "identity";
/// Far larger than any valid identity file, even one with a full plan.
const MAX_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub cluster_id: [u8; 16],
    pub node_id: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub name: String,
    /// Random bytes chosen when the data directory was first used.
    pub incarnation: [u8; 16],
    /// The bootstrap plan that this node has prepared or committed.
    pub plan: Option<Plan>,
    pub member: Option<Membership>,
    /// The log has been created, so a missing log means data loss.
    pub log_in_use: bool,
    /// This node was removed from the cluster.
    pub removed: bool,
}

/// The identity file and its cached content.
pub(crate) struct IdentityStore {
    files: Arc<dyn LogFiles>,
    directory: PathBuf,
    current: Identity,
    is_new: bool,
}

/// Reads the whole file, or returns `None` if it does not exist.
fn read(files: &dyn LogFiles, path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = match files.open(path, false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let length = file.length()?;
    if length > MAX_BYTES {
        // Let decoding report the oversized file as damaged.
        return Ok(Some(Vec::new()));
    }
    let mut bytes = vec![0; length as usize];
    file.read_at(&mut bytes, 0)?;
    Ok(Some(bytes))
}

/// Returns the stored membership, without creating an identity. A damaged file has none.
pub(super) fn peek(files: &dyn LogFiles, directory: &Path) -> io::Result<Option<Membership>> {
    match read(files, &directory.join(FILE)) {
        Err(error) if is_unreadable(&error) => Ok(None),
        read => Ok(read?.and_then(|bytes| decode(&bytes).ok()?.member)),
    }
}

/// Returns whether the data directory contains any log files.
fn has_log(files: &dyn LogFiles, directory: &Path) -> io::Result<bool> {
    match files.list(&directory.join("log")) {
        Ok(names) => Ok(!names.is_empty()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

impl IdentityStore {
    /// Reads or creates the identity of `name`.
    pub fn open(
        files: Arc<dyn LogFiles>,
        directory: &Path,
        name: &str,
        randomness: &dyn Randomness,
    ) -> Result<IdentityStore, StartError> {
        let io_error = |source| StartError::Io { path: directory.to_owned(), source };
        let damaged = |why: String| StartError::Damaged { path: directory.to_owned(), why };
        files.create_directory(directory).map_err(io_error)?;
        let Some(bytes) = read(&*files, &directory.join(FILE)).map_err(io_error)? else {
            if has_log(&*files, directory).map_err(io_error)? {
                return Err(damaged("there is a log, but the identity file is lost".into()));
            }
            let current = Identity {
                name: name.to_owned(),
                incarnation: random_16(randomness),
                plan: None,
                member: None,
                log_in_use: false,
                removed: false,
            };
            let store = IdentityStore { files, directory: directory.to_owned(), current, is_new: true };
            store.write().map_err(io_error)?;
            return Ok(store);
        };
        let current = decode(&bytes).map_err(|e| damaged(format!("the identity file is damaged ({e})")))?;
        if current.name != name {
            let (found, configured) = (current.name, name.to_owned());
            return Err(StartError::OtherNode { dir: directory.to_owned(), found, configured });
        }
        if current.removed {
            return Err(StartError::Removed { dir: directory.to_owned() });
        }
        Ok(IdentityStore { files, directory: directory.to_owned(), current, is_new: false })
    }

    /// Writes the identity of a directory that has none.
    pub fn create(files: Arc<dyn LogFiles>, directory: &Path, identity: Identity) -> Result<(), StartError> {
        let store = IdentityStore { files, directory: directory.to_owned(), current: identity, is_new: true };
        let create = || {
            store.files.create_directory(directory)?;
            if read(&*store.files, &directory.join(FILE))?.is_some() || has_log(&*store.files, directory)? {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            store.write()
        };
        create().map_err(|source| StartError::Io { path: directory.to_owned(), source })
    }

    /// Returns whether this process created the identity.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    pub fn get(&self) -> &Identity {
        &self.current
    }

    /// Changes the identity durably.
    pub fn update(&mut self, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
        let before = self.current.clone();
        change(&mut self.current);
        if self.current == before {
            return Ok(());
        }
        let result = self.write();
        if result.is_err() {
            self.current = before;
        }
        result
    }

    /// Replaces the file atomically.
    fn write(&self) -> io::Result<()> {
        let new = self.directory.join("identity.new");
        match self.files.remove(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.files.open(&new, true)?;
        file.write_at(&encode(&self.current), 0)?;
        file.sync()?;
        self.files.rename(&new, &self.directory.join(FILE))?;
        self.files.sync_directory(&self.directory)
    }
}

fn encode(identity: &Identity) -> Vec<u8> {
    let mut bytes = wire::IdentityFile {
        name: identity.name.clone(),
        incarnation: Bytes::copy_from_slice(&identity.incarnation),
        plan: identity.plan.as_ref().map(Plan::to_wire),
        cluster_id: identity.member.map(|m| Bytes::copy_from_slice(&m.cluster_id)).unwrap_or_default(),
        node_id: identity.member.map_or(0, |m| m.node_id),
        log_in_use: identity.log_in_use,
        removed: identity.removed,
    }
    .encode_to_vec();
    let sum = xxh3_64(&bytes);
    bytes.extend_from_slice(&sum.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Result<Identity, CodecError> {
    let body = bytes.len().checked_sub(8).map(|at| bytes.split_at(at));
    let Some((body, sum)) = body else { return Err(CodecError::Invalid("too short".into())) };
    if xxh3_64(body).to_be_bytes() != *sum {
        return Err(CodecError::Invalid("bad checksum".into()));
    }
    let file = wire::IdentityFile::decode(body)?;
    let member = if file.cluster_id.is_empty() {
        None
    } else {
        Some(Membership { cluster_id: sixteen(&file.cluster_id, "cluster_id")?, node_id: file.node_id })
    };
    Ok(Identity {
        incarnation: sixteen(&file.incarnation, "incarnation")?,
        plan: file.plan.map(Plan::from_wire).transpose()?,
        name: file.name,
        member,
        log_in_use: file.log_in_use,
        removed: file.removed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::SystemRandomness;
    use crate::files::OsFiles;

    fn open(dir: &Path, name: &str) -> Result<IdentityStore, StartError> {
        IdentityStore::open(Arc::new(OsFiles), dir, name, &SystemRandomness)
    }

    #[test]
    fn an_identity_survives_and_belongs_to_one_name() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = open(dir.path(), "a").unwrap();
        let incarnation = store.get().incarnation;
        store.update(|i| i.member = Some(Membership { cluster_id: [7; 16], node_id: 3 })).unwrap();
        let store = open(dir.path(), "a").unwrap();
        assert_eq!(store.get().incarnation, incarnation);
        assert_eq!(store.get().member.unwrap().node_id, 3);
        assert!(matches!(open(dir.path(), "b"),
            Err(StartError::OtherNode { found, .. }) if found == "a"));
        let path = dir.path().join("identity");
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[3] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(matches!(open(dir.path(), "a"), Err(StartError::Damaged { .. })));
    }

    #[test]
    fn a_log_without_identity_is_not_taken_for_a_blank_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("log")).unwrap();
        std::fs::write(dir.path().join("log/meta"), b"").unwrap();
        assert!(matches!(open(dir.path(), "a"), Err(StartError::Damaged { .. })));
    }
}
