//! Periodic backups into a folder, with rotation.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use time::OffsetDateTime;

use super::single;
use crate::cmd::sink::PARTIAL;
use crate::connect::ConnectArgs;
use crate::error::CtlError;
use crate::output;

/// File names consist of this prefix, a timestamp and [`SUFFIX`], so they sort by age.
const PREFIX: &str = "directory-";
const SUFFIX: &str = ".bindery";
/// The shape of the timestamp, where 0 stands for any digit.
const TIMESTAMP_SHAPE: &str = "0000-00-00T000000Z";
/// The delay after a failed backup. It is long enough for a cluster to finish starting.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Writes backups until cancelled. A failed backup is reported and retried, and deletes nothing.
pub(super) async fn run(connect: &ConnectArgs, dir: &Path, every: Duration, keep: usize) -> Result<(), CtlError> {
    let failed = |error: std::io::Error| CtlError::file(dir, &error);
    std::fs::create_dir_all(dir).map_err(failed)?;
    remove_partial_files(dir).map_err(failed)?;
    // Count from the newest file, so that a restart does not change the schedule.
    if let Some(newest) = backups(dir).map_err(failed)?.last() {
        tokio::time::sleep(every.saturating_sub(age(newest, SystemTime::now()).map_err(failed)?)).await;
    }
    loop {
        let fresh = dir.join(name(OffsetDateTime::now_utc()));
        if let Err(error) = single::write(connect, &fresh, false).await {
            output::note(&format!("the backup failed: {error}\nretrying in {} s", RETRY_DELAY.as_secs()));
            tokio::time::sleep(RETRY_DELAY.min(every)).await;
            continue;
        }
        for old in &expired(backups(dir).map_err(failed)?, &fresh, keep) {
            std::fs::remove_file(old).map_err(|error| CtlError::file(old, &error))?;
        }
        // Files must not decide this pause. If a wrong clock made them look old, backups in quick
        // succession would rotate out all earlier ones.
        tokio::time::sleep(every).await;
    }
}

/// Prints the paths of the backups. The image has no shell that could list them.
pub(super) fn list(dir: &Path) -> Result<(), CtlError> {
    let present = backups(dir).map_err(|error| CtlError::file(dir, &error))?;
    if present.is_empty() {
        output::note(&format!("{} has no files named {PREFIX}TIME{SUFFIX}", dir.display()));
    }
    present.iter().try_for_each(|path| output::line(&path.display().to_string()))
}

/// Returns the age of a file, or zero if it is dated in the future because the clock was set back.
fn age(file: &Path, now: SystemTime) -> std::io::Result<Duration> {
    Ok(now.duration_since(file.metadata()?.modified()?).unwrap_or_default())
}

/// Removes the partial files of interrupted backups.
fn remove_partial_files(dir: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if name.split_once(PARTIAL).is_some_and(|(complete, _)| is_scheduled(complete)) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn name(at: OffsetDateTime) -> String {
    let (date, time) = (at.date(), at.time());
    let month = u8::from(date.month());
    format!(
        "{PREFIX}{}-{month:02}-{:02}T{:02}{:02}{:02}Z{SUFFIX}",
        date.year(),
        date.day(),
        time.hour(),
        time.minute(),
        time.second()
    )
}

/// Returns whether [`name`] could have made this name. Other files belong to the administrator.
fn is_scheduled(name: &str) -> bool {
    let timestamp = name.strip_prefix(PREFIX).and_then(|rest| rest.strip_suffix(SUFFIX)).unwrap_or_default();
    timestamp.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).eq(TIMESTAMP_SHAPE.chars())
}

/// Lists the complete backups, oldest first.
fn backups(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if is_scheduled(name) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Returns the backups to delete. `fresh` stays, even if a wrong clock has dated others later.
fn expired(mut present: Vec<PathBuf>, fresh: &Path, keep: usize) -> Vec<PathBuf> {
    present.retain(|path| path != fresh);
    present.truncate((present.len() + 1).saturating_sub(keep));
    present
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_dated_in_the_future_does_not_displace_the_fresh_one() {
        let [old, fresh, future] = ["2025", "2026", "2099"].map(PathBuf::from);
        assert_eq!(expired(vec![old.clone(), fresh.clone(), future.clone()], &fresh, 1), [old, future]);
    }

    #[test]
    fn future_backups_count_as_new_and_partial_files_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(name(OffsetDateTime::from_unix_timestamp(1_766_000_000).unwrap()));
        let partial = dir.path().join("directory-2025-12-17T193320Z.bindery.partial.7");
        for file in [&path, &partial] {
            std::fs::write(file, "").unwrap();
        }
        remove_partial_files(dir.path()).unwrap();
        assert!(path.exists() && !partial.exists());
        let now = SystemTime::now();
        let at = |time| std::fs::File::open(&path).unwrap().set_modified(time).unwrap();
        at(now - Duration::from_secs(60));
        assert_eq!(age(&path, now).unwrap().as_secs(), 60);
        at(now + Duration::from_secs(7200));
        assert_eq!(age(&path, now).unwrap(), Duration::ZERO);
    }

    #[test]
    fn names_sort_by_time() {
        let at = |seconds| name(OffsetDateTime::from_unix_timestamp(seconds).unwrap());
        assert_eq!(at(1_766_000_000), "directory-2025-12-17T193320Z.bindery");
        assert!(at(1_766_000_000) < at(1_766_000_001) && at(1_766_000_001) < at(1_800_000_000));
        let dir = tempfile::tempdir().unwrap();
        for file in [&at(1_800_000_000), &at(1_766_000_000), "other.bindery", "directory-x.bindery.part"] {
            std::fs::write(dir.path().join(file), "").unwrap();
        }
        let found = backups(dir.path()).unwrap();
        assert_eq!(found, [dir.path().join(at(1_766_000_000)), dir.path().join(at(1_800_000_000))]);
    }
}
