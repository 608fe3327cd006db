//! Detects whether the data directory is still the one that the last process left behind.
//!
//! A node that has caught up writes `raft/seal`. It holds the kernel's boot id, and the inode and
//! ctime of the empty file `raft/seal.mark`. A copy cannot preserve the inode and ctime, and a
//! machine that boots from a disk snapshot has a new boot id. The file has a second name in
//! `raft/log`, so that replacing only that folder shows too.

use std::fs::{self, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bindery_raft::DiskHistory;

use crate::host::disk::sync_folder;

const SEAL: &str = "raft/seal";
const MARK: &str = "raft/seal.mark";
const MARK_IN_LOG: &str = "raft/log/seal.mark";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

fn changed_at(file: &Metadata) -> (i64, i64) {
    (file.ctime(), file.ctime_nsec())
}

fn fingerprint(mark: &Metadata) -> String {
    format!("{} {}.{:09}", mark.ino(), mark.ctime(), mark.ctime_nsec())
}

/// Returns whether, after `since`, the directory was moved into place or a log segment was
/// restored with its old mtime. `mv` and `rsync` leave a ctime that is later than the mtime,
/// whereas the node's own writes set both together.
fn is_touched(data: &Path, since: (i64, i64)) -> io::Result<bool> {
    let mut paths = vec![data.to_owned()];
    for entry in if_found(fs::read_dir(data.join("raft/log")))?.into_iter().flatten() {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b"seg-") {
            paths.push(if entry.path().is_dir() { entry.path().join("db") } else { entry.path() });
        }
    }
    let files: Vec<_> = paths.iter().map(|path| if_found(fs::metadata(path))).collect::<Result<_, _>>()?;
    Ok(files.iter().flatten().any(|file| changed_at(file) > since.max((file.mtime(), file.mtime_nsec()))))
}

/// Any other error must stop the start, because it could hide a rollback.
fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Checks the seal. This must run before the process changes anything in `data`. A broken seal
/// stays broken across restarts, until [`renew`] is called.
pub fn inspect(data: &Path) -> io::Result<DiskHistory> {
    let seal = match if_found(fs::read(data.join(SEAL)))? {
        Some(seal) => String::from_utf8_lossy_owned(seal),
        // The first release wrote no seal. If such a directory was copied, record that by writing
        // a seal without a mark.
        None if data.join("raft/log").try_exists()? && is_touched(data, (0, 0))? => {
            fs::write(data.join(SEAL), "\n")?;
            return Ok(DiskHistory::Copied);
        }
        None => return Ok(DiskHistory::Untouched),
    };
    let Some((sealed_mark, sealed_boot)) = seal.split_once('\n') else { return Ok(DiskHistory::Rebooted) };
    let Ok(mark) = fs::metadata(data.join(MARK)) else { return Ok(DiskHistory::Copied) };
    // Deleting or overwriting the second name changes the ctime, but moving its folder does not.
    let in_log = if_found(fs::metadata(data.join(MARK_IN_LOG)))?;
    let has_other_log = mark.nlink() > 1 && in_log.is_none_or(|link| link.ino() != mark.ino());
    if fingerprint(&mark) != sealed_mark || has_other_log || is_touched(data, changed_at(&mark))? {
        fs::remove_file(data.join(MARK))?;
        return Ok(DiskHistory::Copied);
    }
    let same_boot = fs::read_to_string(BOOT_ID).is_ok_and(|boot| boot == sealed_boot);
    Ok(if same_boot { DiskHistory::Untouched } else { DiskHistory::Rebooted })
}

/// Records that the directory holds everything that this node has acknowledged.
pub fn renew(data: &Path) -> io::Result<()> {
    // Leave an existing mark untouched, so that a crash in this function does not look like a
    // copy. Giving it a second name would touch it.
    let is_new = !data.join(MARK).try_exists()?;
    let mark = fs::OpenOptions::new().create(true).append(true).open(data.join(MARK))?;
    if is_new {
        if_found(fs::remove_file(data.join(MARK_IN_LOG)))?;
        // Some file systems have no links, and the log may be on another one.
        if fs::hard_link(data.join(MARK), data.join(MARK_IN_LOG)).is_ok() {
            sync_folder(&data.join("raft/log"))?;
        }
    }
    let seal = format!("{}\n{}", fingerprint(&mark.metadata()?), fs::read_to_string(BOOT_ID).unwrap_or_default());
    if fs::read(data.join(SEAL)).is_ok_and(|present| present == seal.as_bytes()) {
        return Ok(());
    }
    let mut file = fs::File::create(data.join(SEAL))?;
    file.write_all(seal.as_bytes())?;
    file.sync_all()?;
    sync_folder(&data.join("raft"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_that_cannot_be_examined_does_not_count_as_untouched() {
        let folder = tempfile::tempdir().unwrap();
        let (data, segment) = (folder.path(), folder.path().join("raft/log/seg-0.log"));
        fs::create_dir_all(data.join("raft/log")).unwrap();
        renew(data).unwrap();
        std::os::unix::fs::symlink(&segment, &segment).unwrap();
        assert!(inspect(data).is_err());
        fs::remove_file(segment).unwrap();
        assert_eq!(inspect(data).unwrap(), DiskHistory::Untouched);
    }

    #[test]
    fn u70_every_way_to_bring_old_files_back_is_noticed_until_the_seal_is_renewed() {
        for (script, expected) in [
            ("echo more >> data/raft/log/seg-0.log; touch data/other", DiskHistory::Untouched),
            ("cp -a data copy; rm -r data; mv copy data", DiskHistory::Copied),
            ("cp -r data copy; cp -r copy/. data", DiskHistory::Copied),
            ("cp -r data/raft/log log; rm -r data/raft/log; cp -r log data/raft", DiskHistory::Copied),
            ("cp -r data/raft/log log; cp -r log data/raft", DiskHistory::Copied),
            ("mv data/raft/log log; cp -r log data/raft", DiskHistory::Copied),
            ("mv data aside; mv aside data", DiskHistory::Copied),
            ("touch -d yesterday data/raft/log/seg-0.log", DiskHistory::Copied),
            ("sed -i '2s/.*/another boot/' data/raft/seal", DiskHistory::Rebooted),
            (": > data/raft/seal", DiskHistory::Rebooted),
            ("rm data/raft/seal*", DiskHistory::Untouched),
            ("rm data/raft/seal*; cp -a data copy; rm -r data; mv copy data", DiskHistory::Copied),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path().join("data");
            fs::create_dir_all(data.join("raft/log")).unwrap();
            fs::write(data.join("raft/log/seg-0.log"), "entries").unwrap();
            renew(&data).unwrap();
            let mut shell = std::process::Command::new("sh");
            shell.args(["-ec", &format!("sleep 0.03; {script}; sleep 0.03")]).current_dir(folder.path());
            assert!(shell.status().unwrap().success());
            assert_eq!(inspect(&data).unwrap(), expected, "{script}");
            fs::write(data.join("raft/log/seg-0.log"), "written by the node").unwrap();
            fs::write(data.join("admin.sock"), "").unwrap();
            assert_eq!(inspect(&data).unwrap(), expected, "{script}, after a crash");
            renew(&data).unwrap();
            assert_eq!(inspect(&data).unwrap(), DiskHistory::Untouched, "{script}, renewed");
        }
    }
}
