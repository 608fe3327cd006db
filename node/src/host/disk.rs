//! Measures disk usage and free space, and syncs folders.

use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags};

/// Makes the names in `folder` durable.
pub fn sync_folder(folder: &Path) -> std::io::Result<()> {
    std::fs::File::open(folder)?.sync_all()
}

/// Lists a folder. A freshly formatted file system has lost+found, but counts as empty.
pub fn contents(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    paths.filter(|path| !path.as_ref().is_ok_and(|path| path.ends_with("lost+found"))).collect()
}

/// Returns whether a file system is mounted at `path`.
pub fn is_mount_point(path: &Path) -> bool {
    match rustix::fs::statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty()) {
        Ok(status) if status.stx_attributes_mask.contains(StatxAttributes::MOUNT_ROOT) => {
            status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)
        }
        // Kernels before 5.8 do not tell.
        _ => is_listed_as_mount(path),
    }
}

fn is_listed_as_mount(path: &Path) -> bool {
    let (Ok(real), Ok(table)) = (path.canonicalize(), std::fs::read("/proc/self/mountinfo")) else { return false };
    let escaped = ['\\', ' ', '\t', '\n'].into_iter().fold(real.to_string_lossy().into_owned(), |text, special| {
        text.replace(special, &format!("\\{:03o}", u32::from(special)))
    });
    !path.is_symlink() && String::from_utf8_lossy(&table).lines().any(|line| line.split(' ').nth(4) == Some(&escaped))
}

/// The free space and total size of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// The space available to an unprivileged user.
    pub free_bytes: u64,
    pub size_bytes: u64,
}

/// Measures the file system that holds `folder`. Returns `None` if `statvfs` fails.
pub fn space(folder: &Path) -> Option<DiskSpace> {
    let stat = rustix::fs::statvfs(folder).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Some(DiskSpace { free_bytes: bytes(stat.f_bavail), size_bytes: bytes(stat.f_blocks) })
}

/// A twentieth of the disk, up to 1 GiB, is reserved for deletions, checkpoints and the log.
const RESERVE_SHARE: u64 = 20;
const RESERVE_BYTES_MAX: u64 = 1 << 30;
/// The reserve also covers this many log files, because they are preallocated at full size.
const RESERVE_LOG_FILES: u64 = 2;

/// Returns how much space old versions may take before the store asks for a checkpoint. Deletions
/// on a full disk need that much, so it is a small part of the reserve.
pub fn deferred_bytes(space: Option<DiskSpace>) -> u64 {
    (space.map_or(0, |space| space.size_bytes) / RESERVE_SHARE / 4).clamp(64 << 20, RESERVE_BYTES_MAX / 4)
}

/// Returns whether free space is below the reserve. `log_file_bytes` is the size of one log file.
pub fn is_low_on_space(space: DiskSpace, log_file_bytes: u64) -> bool {
    space.free_bytes < reserve_bytes(space.size_bytes, log_file_bytes)
}

/// The store file grows in steps. The last accepted write may take one, and the reserve for
/// deletions must still be there afterwards.
fn reserve_bytes(disk_bytes: u64, log_file_bytes: u64) -> u64 {
    (disk_bytes / RESERVE_SHARE).min(RESERVE_BYTES_MAX)
        + RESERVE_LOG_FILES * log_file_bytes
        + bindery_store::growth_bytes(disk_bytes)
}

/// Returns the disk usage of all files below `folder`. Skips files that vanish during the scan.
pub fn taken_bytes(folder: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => taken_bytes(&entry.path()),
            // `st_blocks` counts units of 512 bytes, regardless of the block size.
            Ok(metadata) => metadata.blocks() * 512,
            Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_mounts_agrees_with_a_newer_kernel() {
        let folder = tempfile::tempdir().unwrap();
        let link = folder.path().join("link");
        std::os::unix::fs::symlink("/proc", &link).unwrap();
        let paths = [Path::new("/proc"), folder.path(), &link, &folder.path().join("missing")];
        assert_eq!([paths.map(is_listed_as_mount), paths.map(is_mount_point)], [[true, false, false, false]; 2]);
    }

    #[test]
    fn files_in_folders_are_counted() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("inner")).unwrap();
        for name in ["a", "inner/b"] {
            std::fs::write(folder.path().join(name), vec![1; 100_000]).unwrap();
        }
        assert!(taken_bytes(folder.path()) >= 200_000);
        assert_eq!(taken_bytes(&folder.path().join("none")), 0);
        let space = space(folder.path()).unwrap();
        assert!(space.free_bytes <= space.size_bytes && space.size_bytes > 0);
        assert!(is_low_on_space(space, space.size_bytes));
    }
}
