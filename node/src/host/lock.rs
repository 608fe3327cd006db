//! Ensures that only one process uses a data directory.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, Mode, flock};

use super::disk::sync_folder;

/// The data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds the lock.
    #[error("{path}: another bindery process uses this data directory: stop it first, or give this node its own (--data)", path = .0.display())]
    InUse(PathBuf),
    /// The directory or its lock file cannot be created, opened or locked.
    #[error("data directory {path}: {source}; check its owner and its mount, or choose one that this user can write to (--data)", path = path.display())]
    Io {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

/// The subdirectories that hold password hashes, and that other users must therefore not read.
const PRIVATE: [&str; 3] = ["store", "raft", "load"];

/// Creates the data directory (mode 0700) and locks it until the returned file is dropped.
///
/// An existing directory keeps its mode, but the [`PRIVATE`] subdirectories are restricted to
/// their owner. Also sets the umask, so that every file that this process creates is private.
pub fn data_directory(path: &Path) -> Result<File, LockError> {
    use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let failed = |source| LockError::Io { path: path.to_owned(), source };
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
    // The directory may be new. This user need not be allowed to open its ancestors.
    for ancestor in std::path::absolute(path).map_err(failed)?.ancestors().skip(1) {
        let _ = sync_folder(ancestor);
    }
    let file = OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(path.join("lock"));
    let file = file.map_err(failed)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(rustix::io::Errno::WOULDBLOCK) => return Err(LockError::InUse(path.to_owned())),
        Err(error) => return Err(failed(error.into())),
    }
    for part in PRIVATE.map(|part| path.join(part)) {
        let closed = std::fs::set_permissions(&part, std::fs::Permissions::from_mode(0o700));
        // Only warn, because the folder may belong to another user, who alone can change its mode.
        if let Err(error) = closed
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "others may be able to read {}", part.display());
        }
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_second_process_is_refused() {
        let folder = tempfile::tempdir().expect("temporary directory");
        let held = data_directory(folder.path()).expect("free");
        assert_matches!(data_directory(folder.path()), Err(LockError::InUse(_)));
        drop(held);
        data_directory(folder.path()).expect("free again");
    }

    #[test]
    fn the_contents_of_an_existing_data_directory_become_private() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().expect("temporary directory");
        let set =
            |path: &Path, mode| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("ours");
        let mode = |path: &Path| std::fs::metadata(path).expect("there").permissions().mode() & 0o777;
        set(folder.path(), 0o755);
        let old = folder.path().join("store");
        std::fs::create_dir(&old).expect("a folder");
        set(&old, 0o755);
        let _held = data_directory(folder.path()).expect("free");
        assert_eq!(mode(&old), 0o700);
        let new = folder.path().join("raft");
        std::fs::create_dir(&new).expect("a folder");
        std::fs::write(new.join("file"), "").expect("a file");
        assert_eq!((mode(&new), mode(&new.join("file"))), (0o700, 0o600));
    }
}
