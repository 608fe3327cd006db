//! The destination of a dump or backup.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use crate::error::CtlError;

/// An open output. A regular file has mode 0600, and a temporary name until [`Sink::finish`].
pub enum Sink {
    Stdout,
    /// An existing device or pipe, such as /dev/null. It must not be replaced by a rename.
    Device {
        file: std::fs::File,
        path: PathBuf,
    },
    File {
        file: std::fs::File,
        partial: PathBuf,
        path: PathBuf,
    },
}

impl Sink {
    /// Opens `path`, or standard output if `path` is "-" or `None`.
    pub fn open(path: Option<&Path>) -> Result<Sink, CtlError> {
        use std::os::unix::fs::OpenOptionsExt;
        let Some(path) = path.filter(|path| path.as_os_str() != "-") else {
            protect_redirected_output();
            return Ok(Sink::Stdout);
        };
        if std::fs::metadata(path).is_ok_and(|present| !present.is_file() && !present.is_dir()) {
            let file = std::fs::OpenOptions::new().write(true).open(path);
            let file = file.map_err(|error| CtlError::file(path, &error))?;
            return Ok(Sink::Device { file, path: path.to_owned() });
        }
        let mut partial = path.as_os_str().to_owned();
        partial.push(format!(".partial.{}", std::process::id()));
        let partial = PathBuf::from(partial);
        let file = std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&partial);
        let file = file.map_err(|error| CtlError::file(&partial, &error))?;
        Ok(Sink::File { file, partial, path: path.to_owned() })
    }

    /// Writes all of `data`.
    pub fn put(&mut self, data: &[u8]) -> Result<(), CtlError> {
        self.write_all(data).map_err(|error| match self {
            Sink::Stdout => CtlError::stdout(&error),
            Sink::Device { path, .. } | Sink::File { partial: path, .. } => CtlError::file(path, &error),
        })
    }

    /// Flushes the output. A regular file is synced and then renamed to its final name.
    pub fn finish(mut self) -> Result<(), CtlError> {
        match &mut self {
            Sink::Stdout => std::io::stdout().flush().map_err(|error| CtlError::stdout(&error)),
            Sink::Device { .. } => Ok(()),
            Sink::File { file, partial, path } => {
                file.sync_all().map_err(|error| CtlError::file(partial, &error))?;
                std::fs::rename(&*partial, &*path).map_err(|error| CtlError::file(path, &error))?;
                // The new name must survive a power failure. But a complete backup does not fail
                // because its folder is unreadable or the file system cannot sync folders.
                let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
                match std::fs::File::open(folder).and_then(|folder| folder.sync_all()) {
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

/// Gives mode 0600 to a file that the shell has just created for standard output.
fn protect_redirected_output() {
    use rustix::fs::{FileType, Mode, fchmod, fstat};
    let stdout = std::io::stdout();
    if fstat(&stdout)
        .is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::RegularFile && file.st_size == 0)
    {
        // This fails for another user's file, whose owner has then chosen the mode.
        let _ = fchmod(&stdout, Mode::RUSR | Mode::WUSR);
    }
}

impl Write for Sink {
    fn write(&mut self, data: &[u8]) -> std::io::Result<usize> {
        match self {
            Sink::Stdout => std::io::stdout().write(data),
            Sink::Device { file, .. } | Sink::File { file, .. } => file.write(data),
        }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        match self {
            Sink::Stdout => std::io::stdout().flush(),
            Sink::Device { file, .. } | Sink::File { file, .. } => file.flush(),
        }
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        if let Sink::File { partial, .. } = self {
            // This fails harmlessly if `finish` has renamed the file.
            let _ = std::fs::remove_file(partial);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileTypeExt;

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
}
