//! Finds files in the data directory that a command has created as another user, usually root.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The deepest files are those of the log's databases, such as `raft/log/meta.sled/db`.
const DEPTH_MAX: usize = 4;

/// Says how to take back the files in `data` that this process may not use, if there are any.
pub fn advice(data: &Path) -> Option<String> {
    let me = rustix::process::geteuid().as_raw();
    // Another user's data directory is more likely a wrong path.
    if std::fs::metadata(data).ok()?.uid() != me {
        return None;
    }
    let (path, owner) = find_foreign(data, me, DEPTH_MAX)?;
    // chown follows a link only if it is named, and with a slash at its end.
    let links = path.ancestors().skip(usize::from(!path.is_dir())).take_while(|folder| *folder != data);
    let links = links.filter(|folder| folder.is_symlink()).map(|link| link.join(""));
    let folders: Vec<_> =
        [data.to_owned()].into_iter().chain(links).map(|folder| folder.display().to_string()).collect();
    Some(format!(
        "{} belongs to user {owner}, perhaps after a command with sudo; run this as root first: chown -R {me} {}",
        path.display(),
        folders.join(" ")
    ))
}

/// Returns such a file or folder, and its owner.
fn find_foreign(folder: &Path, me: u32, depth: usize) -> Option<(PathBuf, u32)> {
    let depth = depth.checked_sub(1)?;
    let entries = std::fs::read_dir(folder).ok()?.flatten().filter(|entry| entry.file_name() != "lost+found");
    entries.map(|entry| entry.path()).find_map(|path| {
        let owner = std::fs::metadata(&path).ok()?.uid();
        let is_foreign = owner != me && access(&path, Access::READ_OK | Access::WRITE_OK).is_err();
        if is_foreign { Some((path, owner)) } else { find_foreign(&path, me, depth) }
    })
}
