//! The traits through which the store accesses files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The I/O mode of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Access {
    /// I/O goes through the OS page cache.
    #[default]
    Buffered,
    /// I/O bypasses the OS page cache, so pages use no memory outside the store.
    Direct,
}

/// The file system operations that the store and its users need. Production code uses
/// [`crate::OsFiles`], and tests use implementations that inject faults.
pub trait FileSystem: Send + Sync {
    /// Opens a file for reading and writing. With `create`, creates it if missing. Never
    /// truncates.
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn File>>;
    /// Opens an existing file, bypassing the OS page cache if possible. The caller does its own
    /// caching and must use offsets and lengths that are multiples of the block size.
    fn open_pages(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path, false)
    }
    /// Renames a file, replacing the target. This is durable only after `sync_dir` on the parent.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Returns whether the path exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Makes names created, renamed or removed in this directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Creates a directory and its missing parents.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Returns the paths of a directory's entries, sorted by name.
    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>>;
}

/// An open file. Offsets are in bytes.
#[allow(clippy::len_without_is_empty)] // A store file is never empty; nothing would call it.
pub trait File: Send + Sync {
    /// Fills the whole buffer, or fails (`UnexpectedEof` past the end).
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Writes the whole buffer, or fails. Durable only after `sync`.
    fn write_at(&self, offset: u64, buffer: &[u8]) -> io::Result<()>;
    /// Makes all completed writes and the length durable. After an error, the state of earlier
    /// writes is unknown.
    fn sync(&self) -> io::Result<()>;
    /// Returns the length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Sets the length. New bytes read as zeros. On a full disk it fails with
    /// `StorageFull` or `QuotaExceeded` and changes nothing.
    fn set_len(&self, bytes: u64) -> io::Result<()>;
    /// Returns the I/O mode.
    fn access(&self) -> Access {
        Access::Buffered
    }
}

/// Returns whether `error` means that there is no space, on the disk or in the user's quota.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
