//! The destination of a dump or backup.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::error::CtlError;

/// An incomplete file has its final name, then this, and then random characters. A process id
/// would not do, because it is 1 in every container.
pub(super) const PARTIAL: &str = ".partial.";

/// An open output. A regular file has mode 0600, and a temporary name until [`Sink::finish`].
pub enum Sink {
    Stdout,
    /// An existing device, pipe or descriptor, such as /dev/null or /dev/stdout. It must not be
    /// replaced by a rename.
    Device {
        file: File,
        path: PathBuf,
    },
    File {
        partial: NamedTempFile,
        path: PathBuf,
    },
}

impl Sink {
    /// Opens `path`, or standard output if `path` is "-" or `None`.
    pub fn open(path: Option<&Path>) -> Result<Sink, CtlError> {
        let Some(path) = path.filter(|path| path.as_os_str() != "-") else {
            protect_redirected_output(std::io::stdout());
            return Ok(Sink::Stdout);
        };
        let failed = |error| CtlError::file(path, &error);
        let present = std::fs::metadata(path).ok();
        if present.as_ref().is_some_and(|present| present.is_dir()) || path.to_string_lossy().ends_with('/') {
            return Err(failed(std::io::Error::other("this is a folder; add the name of a file")));
        }
        let is_redirected = present.as_ref().is_some_and(|present| present.is_file()) && names_descriptor(path);
        if is_redirected || present.is_some_and(|present| !present.is_file()) {
            // The shell has already emptied the file, unless it is to be appended to.
            let file = OpenOptions::new().write(true).append(is_redirected).open(path).map_err(failed)?;
            protect_redirected_output(&file);
            return Ok(Sink::Device { file, path: path.to_owned() });
        }
        let mut prefix = path.file_name().ok_or_else(|| failed(ErrorKind::NotFound.into()))?.to_owned();
        prefix.push(PARTIAL);
        // The library's own way to create the file would add the temporary name to every error.
        let create = |partial: &Path| OpenOptions::new().write(true).create_new(true).mode(0o600).open(partial);
        let partial = tempfile::Builder::new().prefix(&prefix).make_in(folder_of(path), create).map_err(failed)?;
        Ok(Sink::File { partial, path: path.to_owned() })
    }

    /// Returns another descriptor of an output that may be a pipe.
    pub(super) fn stream(&self) -> Option<OwnedFd> {
        match self {
            Sink::Stdout => std::io::stdout().as_fd().try_clone_to_owned().ok(),
            Sink::Device { file, .. } => file.as_fd().try_clone_to_owned().ok(),
            Sink::File { .. } => None,
        }
    }

    /// Writes all of `data`.
    pub fn put(&mut self, data: &[u8]) -> Result<(), CtlError> {
        self.write_all(data).map_err(|error| match self {
            Sink::Stdout => CtlError::stdout(&error),
            Sink::Device { path, .. } | Sink::File { path, .. } => CtlError::file(path, &error),
        })
    }

    /// Flushes the output. A regular file is synced and then renamed to its final name.
    pub fn finish(self) -> Result<(), CtlError> {
        match self {
            Sink::Stdout => std::io::stdout().flush().map_err(|error| CtlError::stdout(&error)),
            Sink::Device { .. } => Ok(()),
            Sink::File { partial, path } => {
                partial.as_file().sync_all().map_err(|error| CtlError::file(&path, &error))?;
                partial.persist(&path).map_err(|failed| CtlError::file(&path, &failed.error))?;
                // The new name must survive a power failure. But a complete backup does not fail
                // because its folder is unreadable or the file system cannot sync folders.
                let folder = folder_of(&path);
                match File::open(folder).and_then(|folder| folder.sync_all()) {
                    Err(error)
                        if matches!(
                            error.kind(),
                            ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported
                        ) =>
                    {
                        Ok(())
                    }
                    synced => synced.map_err(|error| CtlError::file(folder, &error)),
                }
            }
        }
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns whether `path` is a descriptor of this process, or a link to one, as /dev/stdout is.
fn names_descriptor(path: &Path) -> bool {
    let is_descriptor = |path: &Path| path.starts_with("/dev/fd") || path.starts_with("/proc/self/fd");
    is_descriptor(path) || std::fs::read_link(path).is_ok_and(|target| is_descriptor(&target))
}

/// Gives mode 0600 to a file that the shell has just created for a redirection.
fn protect_redirected_output(output: impl AsFd) {
    use rustix::fs::{FileType, Mode, fchmod, fstat};
    if fstat(&output)
        .is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::RegularFile && file.st_size == 0)
    {
        // This fails for another user's file, whose owner has then chosen the mode.
        let _ = fchmod(&output, Mode::RUSR | Mode::WUSR);
    }
}

impl Write for Sink {
    fn write(&mut self, data: &[u8]) -> std::io::Result<usize> {
        match self {
            Sink::Stdout => std::io::stdout().write(data),
            Sink::Device { file, .. } => file.write(data),
            Sink::File { partial, .. } => partial.as_file_mut().write(data),
        }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        match self {
            Sink::Stdout => std::io::stdout().flush(),
            Sink::Device { .. } | Sink::File { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{FileTypeExt, PermissionsExt};

    use super::*;

    #[test]
    fn a_pipe_is_written_to_and_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        let reader = std::thread::spawn({
            let path = path.clone();
            move || std::fs::read(path).unwrap()
        });
        let mut sink = Sink::open(Some(&path)).unwrap();
        sink.put(b"dn: dc=x\n").unwrap();
        sink.finish().unwrap();
        assert_eq!(reader.join().unwrap(), b"dn: dc=x\n");
        assert!(std::fs::metadata(&path).unwrap().file_type().is_fifo());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_appears_only_when_it_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out.ldif");
        let mut sink = Sink::open(Some(&path)).unwrap();
        sink.put(b"dn: dc=x\n").unwrap();
        drop(sink);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        let mut sink = Sink::open(Some(&path)).unwrap();
        sink.put(b"dn: dc=x\n").unwrap();
        sink.finish().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"dn: dc=x\n");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_link_to_a_redirected_descriptor_is_written_through() {
        let dir = tempfile::tempdir().unwrap();
        let (path, link) = (dir.path().join("out.ldif"), dir.path().join("stdout"));
        let redirected = File::create(&path).unwrap();
        std::os::unix::fs::symlink(format!("/proc/self/fd/{}", redirected.as_raw_fd()), &link).unwrap();
        for name in [link.clone(), format!("/dev/fd/{}", redirected.as_raw_fd()).into()] {
            let mut sink = Sink::open(Some(&name)).unwrap();
            sink.put(b"dn: dc=x\n").unwrap();
            sink.finish().unwrap();
        }
        assert!(link.is_symlink());
        assert_eq!(std::fs::read(&path).unwrap(), b"dn: dc=x\ndn: dc=x\n");
        assert_eq!(redirected.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn writers_with_the_same_process_id_do_not_mix_their_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out.ldif");
        let [mut first, mut second] = [(); 2].map(|()| Sink::open(Some(&path)).unwrap());
        first.put(b"dn: dc=first\n").unwrap();
        second.put(b"dn: dc=x\n").unwrap();
        first.finish().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"dn: dc=first\n");
        second.finish().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"dn: dc=x\n");
    }

    #[test]
    fn a_folder_is_refused_before_anything_is_written() {
        let dir = tempfile::tempdir().unwrap();
        for path in [dir.path().to_owned(), dir.path().join("missing/")] {
            let refusal = Sink::open(Some(&path)).err().unwrap().to_string();
            assert_eq!(refusal, format!("{}: this is a folder; add the name of a file", path.display()));
        }
    }
}
