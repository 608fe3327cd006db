//! The folders of the data directory, and the intermediate states in which `bindery recover` and
//! `bindery restore` can leave them. At startup, a node completes an interrupted recovery, and
//! refuses to run after an interrupted restore.

use std::io;
use std::path::{Path, PathBuf};

use crate::host::disk::{self, DiskSpace, sync_folder};

/// The subdirectories that hold a node's state.
pub const PARTS: [&str; 2] = ["raft", "store"];
/// Subdirectories of the data directory. A recovery builds the new cluster in the first, renames
/// it to the second when it is complete, and moves the old data to the third.
pub const RECOVERING: &str = "recovering";
pub const RECOVERED: &str = "recovered";
pub const BEFORE_RECOVERY: &str = "before-recovery";
/// The folder in which a node builds the successor of a store that it cannot open. It lies within
/// `store`, because a file cannot be renamed to another disk.
pub const REPLACEMENT: &str = "store/replacement";

/// Creates the [`PARTS`] durably. A sync of the log would be in vain if a power failure could
/// remove its folder.
pub fn create_parts(data: &Path) -> io::Result<()> {
    for part in PARTS.map(|part| data.join(part)) {
        check_link(&part)?;
        std::fs::create_dir_all(part)?;
    }
    sync_folder(data)
}

/// Returns the path of the store's file.
pub fn store_file(data: &Path) -> PathBuf {
    data.join("store/store")
}

/// Measures the disk of `data`, which holds temporary files, and those of the [`PARTS`].
pub fn disks(data: &Path) -> impl Iterator<Item = DiskSpace> {
    PARTS.into_iter().filter_map(|part| disk::space(&data.join(part))).chain(disk::space(data))
}

/// Measures the disk that holds the store, or that will hold it once it has been created.
pub fn store_disk(data: &Path) -> Option<DiskSpace> {
    disk::space(&data.join("store")).or_else(|| disk::space(data))
}

/// Returns the disk with the smallest share of free space, which is what the warnings are about.
pub fn fullest_disk(data: &Path) -> Option<DiskSpace> {
    let free_share = |disk: &DiskSpace| disk.free_bytes as f64 / disk.size_bytes.max(1) as f64;
    disks(data).min_by(|a, b| free_share(a).total_cmp(&free_share(b)))
}

/// Fails unless `data` has a store. Opening a missing one would create it.
pub fn require_store(data: &Path) -> Result<(), String> {
    match store_file(data).is_file() {
        true => Ok(()),
        false => Err(format!(
            "{} is missing; if that is the right data directory, see docs/recovery.md",
            store_file(data).display()
        )),
    }
}

/// Fails if `part` is a link to nothing.
pub fn check_link(part: &Path) -> io::Result<()> {
    if part.is_symlink() && !part.exists() {
        return Err(io::Error::other(format!("the target of {} is missing: is its disk mounted?", part.display())));
    }
    Ok(())
}

/// Decides that the complete data in [`RECOVERING`] replaces the old.
pub fn commit_recovery(data: &Path) -> io::Result<()> {
    sync_folder(&data.join(RECOVERING))?;
    std::fs::rename(data.join(RECOVERING), data.join(RECOVERED))?;
    sync_folder(data)
}

/// Moves the recovered data into place, if there is any. It is safe to repeat after a crash at any
/// step, because each step is durable before the next begins.
pub fn finish_recovery(data: &Path) -> io::Result<()> {
    let (made, before) = (data.join(RECOVERED), data.join(BEFORE_RECOVERY));
    if !made.try_exists()? {
        return Ok(());
    }
    std::fs::create_dir_all(&before)?;
    let sync = || [&before, data, &made].into_iter().try_for_each(sync_folder);
    sync()?;
    for part in PARTS {
        if !made.join(part).try_exists()? {
            continue;
        }
        if data.join(part).try_exists()? {
            std::fs::rename(data.join(part), before.join(part))?;
            sync()?;
        }
        std::fs::rename(made.join(part), data.join(part))?;
        sync()?;
    }
    std::fs::remove_dir(&made)?;
    sync_folder(data)
}

/// Returns the path of the marker that exists while a restore is incomplete.
pub fn restore_marker(data: &Path) -> PathBuf {
    data.join("restoring")
}

pub fn restore_was_interrupted(data: &Path) -> io::Result<bool> {
    restore_marker(data).try_exists()
}

/// Fails if a restore into `data` has not ended. Its store then looks intact, but is empty.
pub fn require_complete_restore(data: &Path) -> Result<(), String> {
    match restore_was_interrupted(data).map_err(|error| format!("{}: {error}", data.display()))? {
        true => Err(RestoreCutOff(data.to_owned()).to_string()),
        false => Ok(()),
    }
}

/// The data directory holds only a part of a backup.
#[derive(Debug, thiserror::Error)]
#[error("a restore into {data} was interrupted: run \"bindery restore\" again", data = .0.display())]
pub struct RestoreCutOff(pub PathBuf);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_that_cannot_be_examined_does_not_count_as_absent() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        assert!(finish_recovery(data).is_ok() && !restore_was_interrupted(data).unwrap());
        for path in [data.join(RECOVERED), restore_marker(data)] {
            std::os::unix::fs::symlink(&path, &path).unwrap();
        }
        assert!(finish_recovery(data).is_err() && restore_was_interrupted(data).is_err());
    }

    #[test]
    fn a_recovery_resumes_after_a_crash_at_any_step() {
        for steps_done in 0..4 {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path();
            for (dir, content) in
                [("raft", "old"), ("store", "old"), ("recovered/raft", "new"), ("recovered/store", "new")]
            {
                std::fs::create_dir_all(data.join(dir)).unwrap();
                std::fs::write(data.join(dir).join("content"), content).unwrap();
            }
            std::fs::create_dir(data.join(BEFORE_RECOVERY)).unwrap();
            let steps = [
                ("raft", "before-recovery/raft"),
                ("recovered/raft", "raft"),
                ("store", "before-recovery/store"),
                ("recovered/store", "store"),
            ];
            for (from, to) in &steps[..steps_done] {
                std::fs::rename(data.join(from), data.join(to)).unwrap();
            }
            finish_recovery(data).unwrap();
            finish_recovery(data).unwrap();
            let content = |path: &str| std::fs::read_to_string(data.join(path).join("content")).unwrap();
            assert_eq!([content("raft"), content("store")], ["new", "new"], "{steps_done}");
            assert_eq!([content("before-recovery/raft"), content("before-recovery/store")], ["old", "old"]);
            assert!(!data.join(RECOVERED).exists());
        }
    }
}
