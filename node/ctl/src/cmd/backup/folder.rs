//! The files in the folder of periodic backups.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::cmd::sink::PARTIAL;

/// File names consist of this prefix, a timestamp and [`SUFFIX`], so they sort by age.
pub const PREFIX: &str = "directory-";
pub const SUFFIX: &str = ".bindery";
/// Replaces [`SUFFIX`] in the last backup of another cluster, which takes it out of the rotation.
const FORMER_SUFFIX: &str = "-former-cluster.bindery";
/// The shape of the timestamp, where 0 stands for any digit.
const TIMESTAMP_SHAPE: &str = "0000-00-00T000000Z";
/// Holds the id of the cluster that the backups come from.
const CLUSTER_FILE: &str = ".cluster";

pub fn name(at: OffsetDateTime) -> String {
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

/// Returns the timestamp if [`name`] could have made this name with `suffix`. Other files belong
/// to the administrator.
fn timestamp<'a>(name: &'a str, suffix: &str) -> Option<&'a str> {
    let timestamp = name.strip_circumfix(PREFIX, suffix)?;
    let shape = timestamp.chars().map(|c| if c.is_ascii_digit() { '0' } else { c });
    shape.eq(TIMESTAMP_SHAPE.chars()).then_some(timestamp)
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Lists the files whose names are meant, sorted.
fn files(dir: &Path, is_meant: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut found = std::fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    found.retain(|path| is_meant(name_of(path)));
    found.sort();
    Ok(found)
}

/// Leaves out empty files, as a failed copy leaves them. They must not displace a backup.
fn with_suffixes(dir: &Path, suffixes: &[&str]) -> io::Result<Vec<PathBuf>> {
    let mut found = files(dir, |name| suffixes.iter().any(|suffix| timestamp(name, suffix).is_some()))?;
    found.retain(|path| !path.metadata().is_ok_and(|metadata| metadata.len() == 0));
    Ok(found)
}

/// Lists the backups that take part in the rotation, oldest first.
pub fn backups(dir: &Path) -> io::Result<Vec<PathBuf>> {
    with_suffixes(dir, &[SUFFIX])
}

/// Like [`backups`], but includes those of former clusters.
pub fn all_backups(dir: &Path) -> io::Result<Vec<PathBuf>> {
    with_suffixes(dir, &[SUFFIX, FORMER_SUFFIX])
}

/// Returns the age of the newest backup that is not dated in the future. It uses the names,
/// because a copy of the folder has new modification times.
pub fn age(backups: &[PathBuf], now: OffsetDateTime) -> Option<Duration> {
    let age = |path: &PathBuf| {
        let text = timestamp(name_of(path), SUFFIX)?;
        let time = OffsetDateTime::parse(&format!("{}:{}:{}", &text[..13], &text[13..15], &text[15..]), &Rfc3339);
        Duration::try_from(now - time.ok()?).ok()
    };
    backups.iter().filter_map(age).min()
}

/// Removes the partial files of interrupted backups.
pub fn remove_partial_files(dir: &Path) -> io::Result<()> {
    let is_partial = |name: &str| name.split_once(PARTIAL).is_some_and(|(name, _)| timestamp(name, SUFFIX).is_some());
    files(dir, is_partial)?.into_iter().try_for_each(std::fs::remove_file)
}

/// Records that the backup `next` comes from `cluster_id`. If the earlier ones came from another
/// cluster, it first takes the last of them out of the rotation, and returns its new path.
pub fn claim(dir: &Path, cluster_id: &str, next: &Path) -> io::Result<Option<PathBuf>> {
    let record = dir.join(CLUSTER_FILE);
    let last = match std::fs::read(&record) {
        Ok(known) if known == cluster_id.as_bytes() => return Ok(None),
        Ok(_) => last_of_former_cluster(dir, next)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let kept = last.as_ref().map(|last| dir.join(name_of(last).replace(SUFFIX, FORMER_SUFFIX)));
    if let Some((last, kept)) = last.zip(kept.as_ref()) {
        std::fs::rename(last, kept)?;
        std::fs::File::open(dir)?.sync_all()?;
    }
    // A torn record counts as another cluster, which only keeps one more backup.
    let mut file = std::fs::File::create(record)?;
    file.write_all(cluster_id.as_bytes())?;
    file.sync_all()?;
    Ok(kept)
}

/// Returns the last backup before `next`, unless [`claim`] has already renamed it.
fn last_of_former_cluster(dir: &Path, next: &Path) -> io::Result<Option<PathBuf>> {
    Ok(all_backups(dir)?
        .into_iter()
        .rfind(|path| path.as_path() < next)
        .filter(|last| timestamp(name_of(last), SUFFIX).is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> OffsetDateTime {
        OffsetDateTime::from_unix_timestamp(1_766_000_000 + seconds).unwrap()
    }

    fn add(dir: &Path, name: &str) -> PathBuf {
        std::fs::write(dir.join(name), "data").unwrap();
        dir.join(name)
    }

    #[test]
    fn the_age_comes_from_names_that_are_not_in_the_future() {
        let backups = [-3_600, -61, 7_200].map(|seconds| PathBuf::from(name(at(seconds))));
        assert_eq!(age(&backups, at(0)), Some(Duration::from_secs(61)));
        assert_eq!(age(&backups[2..], at(0)), None);
        assert_eq!(age(&["directory-2025-99-99T000000Z.bindery".into()], at(0)), None);
    }

    #[test]
    fn only_complete_backups_are_listed_and_they_sort_by_time() {
        assert_eq!(name(at(0)), "directory-2025-12-17T193320Z.bindery");
        let dir = tempfile::tempdir().unwrap();
        let [new, old] = [40_000_000, 0].map(|seconds| add(dir.path(), &name(at(seconds))));
        let [partial, other] =
            [&(name(at(1)) + ".partial.7"), "other.bindery.partial.7"].map(|name| add(dir.path(), name));
        std::fs::write(dir.path().join(name(at(2))), "").unwrap();
        assert_eq!(backups(dir.path()).unwrap(), [old, new]);
        remove_partial_files(dir.path()).unwrap();
        assert!(other.exists() && !partial.exists());
    }

    #[test]
    fn the_last_backup_of_each_cluster_leaves_the_rotation() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let [first, _, future] = [0, 1, 99].map(|seconds| add(dir, &name(at(seconds))));
        let claim = |dir: &Path, id| claim(dir, id, &dir.join(name(at(9))));
        (0..2).for_each(|_| assert_eq!(claim(dir, "a").unwrap(), None));
        let kept = claim(dir, "b").unwrap().unwrap();
        assert!(kept.ends_with("directory-2025-12-17T193321Z-former-cluster.bindery"), "{kept:?}");
        // Cluster b never got a backup.
        assert_eq!(claim(dir, "c").unwrap(), None);
        assert_eq!(backups(dir).unwrap(), [first.clone(), future.clone()]);
        assert_eq!(all_backups(dir).unwrap(), [first, kept, future]);
        add(dir, &name(at(2)));
        assert!(claim(dir, "d").unwrap().is_some());
    }
}
