//! The file operations used by the segmented log and the identity file. Tests replace them to drop
//! unsynced writes and inject failures.

use std::fmt::Debug;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// A file system.
pub trait LogFiles: Debug + Send + Sync {
    /// Opens a file for reading and writing. With `create`, the file must not exist yet.
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn LogFile>>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Renames a file, replacing `to` if it exists.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Returns the names of the files in a directory, in any order.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    /// Creates a directory and its parents.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;
    /// Makes creations, removals and renames in a directory durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
}

/// A file. Writes are durable only after `sync`.
pub trait LogFile: Debug + Send + Sync {
    /// Returns the file size in bytes.
    fn length(&self) -> io::Result<u64>;
    /// Extends the file with zeros to `length` bytes, reserving the space if possible.
    fn allocate(&self, length: u64) -> io::Result<()>;
    /// Fills the buffer from `offset`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all bytes at `offset`.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Makes all writes so far durable.
    fn sync(&self) -> io::Result<()>;
}

/// Returns whether the disk could not read a sector, or the file system's checksum failed.
pub fn is_unreadable(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    error.raw_os_error() == Some(EIO)
}

/// Opens a file, and creates it empty if it is missing.
pub(crate) fn open_or_create(files: &dyn LogFiles, path: &Path) -> io::Result<Arc<dyn LogFile>> {
    match files.open(path, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => files.open(path, true),
        opened => opened,
    }
}

/// Rewrites the bytes in `from..to` so that the next sync covers them. After a failed sync, the
/// kernel may keep serving cached pages that never reached the disk and treat them as clean.
pub(crate) fn rewrite(file: &dyn LogFile, from: u64, to: u64) -> io::Result<()> {
    const PART_BYTES: usize = 1 << 20;
    let mut buffer = vec![0; usize::try_from(to - from).map_or(PART_BYTES, |length| length.min(PART_BYTES))];
    let mut at = from;
    while at < to {
        let length = usize::try_from(to - at).map_or(buffer.len(), |left| left.min(buffer.len()));
        file.read_at(&mut buffer[..length], at)?;
        file.write_at(&buffer[..length], at)?;
        at += length as u64;
    }
    Ok(())
}

/// The operating system's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsFiles;

#[derive(Debug)]
struct OsFile(File);

impl LogFiles for OsFiles {
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn LogFile>> {
        let file = OpenOptions::new().read(true).write(true).create_new(create).open(path)?;
        Ok(Arc::new(OsFile(file)))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(directory)? {
            // This crate only creates UTF-8 names.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        std::fs::create_dir_all(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        File::open(directory)?.sync_all()
    }
}

impl LogFile for OsFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        // Fall back to a sparse file if the file system cannot preallocate.
        match rustix::fs::fallocate(&self.0, rustix::fs::FallocateFlags::empty(), 0, length) {
            Ok(()) => Ok(()),
            Err(full @ (rustix::io::Errno::NOSPC | rustix::io::Errno::DQUOT)) => Err(full.into()),
            Err(_) => self.0.set_len(length),
        }
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
