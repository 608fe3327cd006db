//! Writes files atomically, with the right owner and permissions.

use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, chown, fchown, lchown};
use std::path::Path;

use crate::host::disk::sync_folder;

const SECRET_MODE: u32 = 0o600;
const PUBLIC_MODE: u32 = 0o644;

/// Decides who owns the files that root creates: the requested user, or otherwise the owner of the
/// parent directory.
pub struct Owner {
    asked: Option<u32>,
    root: bool,
}

impl Owner {
    pub fn new(asked: Option<u32>) -> Owner {
        Owner { asked, root: rustix::process::geteuid().is_root() }
    }

    /// Writes a file in `dir`, creating the directory if necessary.
    pub fn write_in(&self, dir: &Path, name: &str, content: &[u8], secret: bool) -> Result<(), String> {
        self.make_folder(dir)?;
        self.write(&dir.join(name), content, secret)
    }

    /// Creates `dir` if necessary, and gives it to the requested user.
    pub fn make_folder(&self, dir: &Path) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("{}: {error}", dir.display());
        std::fs::create_dir_all(dir).map_err(failed)?;
        if let Some(uid) = self.asked.filter(|_| self.root) {
            chown(dir, Some(uid), Some(uid)).map_err(failed)?;
        }
        Ok(())
    }

    /// Gives a certificate's directory and files to the requested user.
    pub fn take_over(&self, dir: &Path) -> Result<(), String> {
        let Some(uid) = self.asked.filter(|_| self.root) else { return Ok(()) };
        // The present owner could have replaced a file with a link.
        let give = |path: &Path| match lchown(path, Some(uid), Some(uid)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(format!("{}: {error}", path.display())),
            _ => Ok(()),
        };
        give(dir)?;
        ["ca.crt", "tls.crt", "tls.key", "admin-password"].iter().try_for_each(|name| give(&dir.join(name)))
    }

    /// Writes a temporary file and renames it, so that readers never see a partial file.
    pub fn write(&self, path: &Path, content: &[u8], secret: bool) -> Result<(), String> {
        let mut making = path.as_os_str().to_owned();
        making.push(".new");
        let making = Path::new(&making);
        self.write_new(making, content, secret)
            .and_then(|()| std::fs::rename(making, path))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        // A power failure must not keep a certificate but lose the CA's key. Some folders that are
        // shared with a container cannot be synced.
        let _ = sync_folder(folder_of(path));
        Ok(())
    }

    fn write_new(&self, path: &Path, content: &[u8], secret: bool) -> std::io::Result<()> {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mode = if secret { SECRET_MODE } else { PUBLIC_MODE };
        let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
        file.write_all(content)?;
        if self.root {
            let dir = std::fs::metadata(folder_of(path))?;
            // The folder's owner could have replaced `path` with a link by now.
            fchown(&file, Some(dir.uid()), Some(dir.gid()))?;
        }
        file.sync_all()
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
