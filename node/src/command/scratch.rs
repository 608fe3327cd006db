//! A private temporary folder for an unpacked backup or the copy of a store.
//!
//! A killed command leaves its folder behind, which is as large as the store. The next command
//! removes it. To tell it from one in use, each command holds a lock while its data exists.

use std::fs::{File, OpenOptions, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::error::AnyError;

/// Random characters follow. A process id would not do, because it is 1 in every container.
const PREFIX: &str = "bindery-unpacked-backup.";
const LOCK: &str = "lock";
const DATA: &str = "store";

/// The folder is removed on drop.
pub struct Scratch {
    // This closes first, because NFS cannot remove a folder that has an open file.
    _lock: File,
    folder: TempDir,
}

impl Scratch {
    /// Creates a folder in `parent`, and removes the abandoned ones there.
    pub fn new(parent: &Path) -> Result<Scratch, AnyError> {
        remove_abandoned(parent);
        let failed = |error| format!("cannot create a temporary folder: {error} (set TMPDIR to use another location)");
        let folder =
            tempfile::Builder::new().prefix(PREFIX).permissions(Permissions::from_mode(0o700)).tempdir_in(parent);
        let folder = folder.map_err(failed)?;
        let lock = File::create(folder.path().join(LOCK)).map_err(failed)?;
        // On a file system without locks, nobody can take the folder for abandoned either.
        let _ = lock.lock();
        std::fs::create_dir(folder.path().join(DATA)).map_err(failed)?;
        Ok(Scratch { _lock: lock, folder })
    }

    /// Returns where the data goes.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join(DATA)
    }
}

/// Ignores errors: what stays uses disk space, but only its owner can read it.
fn remove_abandoned(parent: &Path) {
    let user = rustix::process::geteuid().as_raw();
    for entry in std::fs::read_dir(parent).into_iter().flatten().flatten() {
        let folder = entry.path();
        // Look at the data before the lock, which its owner takes first.
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == user)
            && folder.join(DATA).exists()
            && OpenOptions::new().write(true).open(folder.join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok())
        {
            let _ = std::fs::remove_dir_all(folder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_folders_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let in_use = Scratch::new(parent.path()).unwrap();
        let [abandoned, foreign] = [&format!("{PREFIX}killed"), "bindery-node"].map(|name| parent.path().join(name));
        for folder in [&abandoned, &foreign] {
            std::fs::create_dir_all(folder.join(DATA)).unwrap();
            std::fs::write(folder.join(LOCK), "").unwrap();
        }
        let next = Scratch::new(parent.path()).unwrap();
        assert!(in_use.path().exists() && foreign.exists() && !abandoned.exists());
        assert_eq!(next.folder.path().metadata().unwrap().mode() & 0o777, 0o700);
        drop((in_use, next));
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}
