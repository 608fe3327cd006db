//! Periodic backups into a folder.

use std::io;
use std::path::Path;
use std::time::Duration;

use bindery_proto::admin::{BackupRequest, StatusRequest};
use time::OffsetDateTime;
use tonic::Status;

use super::{folder, single};
use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output;

/// The delay after a failed backup. It is long enough for a cluster to finish starting.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Writes backups until cancelled. A failed backup is reported and retried, and deletes nothing.
pub(super) async fn run(connect: &ConnectArgs, dir: &Path, every: Duration, keep: usize) -> Result<(), CtlError> {
    let failed = |error: io::Error| CtlError::file(dir, &error);
    std::fs::create_dir_all(dir).map_err(failed)?;
    if let Err(error) = folder::remove_partial_files(dir) {
        output::note(&format!("warning: cannot remove the partial files in {}: {error}", dir.display()));
    }
    // Count from the newest backup, so that a restart does not change the schedule.
    let age = folder::age(&folder::backups(dir).map_err(failed)?, OffsetDateTime::now_utc());
    if let Some(wait) = age.and_then(|age| every.checked_sub(age)) {
        output::note(&format!("the next backup is due in {}", indicatif::HumanDuration(wait)));
        tokio::time::sleep(wait).await;
    }
    loop {
        let fresh = dir.join(folder::name(OffsetDateTime::now_utc()));
        if let Err(error) = write(connect, dir, &fresh).await {
            output::note(&format!("the backup failed: {error}\nretrying in {} s", RETRY_DELAY.as_secs()));
            tokio::time::sleep(RETRY_DELAY.min(every)).await;
            continue;
        }
        rotate(dir, &fresh, keep, |old| std::fs::remove_file(old));
        // Files must not decide this pause. If a wrong clock made them look old, backups in quick
        // succession would rotate out all earlier ones.
        tokio::time::sleep(every).await;
    }
}

/// Removes all backups but the last `keep`, of which `fresh` is the newest. It only warns about
/// errors, because the next backups matter more than the space.
fn rotate(dir: &Path, fresh: &Path, keep: usize, mut remove: impl FnMut(&Path) -> io::Result<()>) {
    let warn = |path: &Path, error| output::note(&format!("warning: cannot rotate {}: {error}", path.display()));
    let mut present = match folder::backups(dir) {
        Ok(present) => present,
        Err(error) => return warn(dir, error),
    };
    // The clock was wrong then or is wrong now, so nobody knows how old these are.
    for later in present.split_off(present.partition_point(|path| path.as_path() <= fresh)) {
        output::note(&format!("warning: {} is dated in the future, so it is kept", later.display()));
    }
    for old in &present[..present.len().saturating_sub(keep)] {
        match remove(old) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => warn(old, error),
            _ => {}
        }
    }
}

/// Writes a backup. A node that has lost its data may have founded an empty cluster, whose backups
/// must not displace the last one with the data.
async fn write(connect: &ConnectArgs, dir: &Path, fresh: &Path) -> Result<(), CtlError> {
    // Somebody may have moved the folder away with the earlier backups.
    std::fs::create_dir_all(dir).map_err(|error| CtlError::file(dir, &error))?;
    let mut connection = connect.connect().await?;
    // Both calls fail over together, so that the id is that of the node that sends the backup.
    let start = async |client: &mut Client, request| {
        let status = client.get_status(StatusRequest { local: true, activity: false }).await?.into_inner();
        if status.cluster_id.is_empty() {
            return Err(Status::unavailable(format!("{} is looking for its cluster", status.answered_by)));
        }
        Ok(client.backup(request).await?.map(|replies| (status.cluster_id, replies)))
    };
    let (cluster_id, replies) = connection.open(BackupRequest { local: false }, start).await?;
    if let Some(kept) = folder::claim(dir, &cluster_id, fresh).map_err(|error| CtlError::file(dir, &error))? {
        output::note(&format!(
            "warning: this is not the cluster of the earlier backups, so check that it has your data; the last of \
             them stays until you delete it: {}",
            kept.display()
        ));
    }
    single::save(connection, replies, fresh).await
}

/// Prints the paths of the backups. The image has no shell that could list them.
pub(super) fn list(dir: &Path) -> Result<(), CtlError> {
    let present = folder::all_backups(dir).map_err(|error| CtlError::file(dir, &error))?;
    if present.is_empty() {
        output::note(&format!("{} has no files named {}TIME{}", dir.display(), folder::PREFIX, folder::SUFFIX));
    }
    present.iter().try_for_each(|path| output::line(&path.display().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_cannot_be_removed_does_not_stop_the_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [1, 2, 3, 4].map(|day| dir.path().join(format!("directory-2001-01-0{day}T000000Z.bindery")));
        paths.iter().for_each(|path| std::fs::write(path, "data").unwrap());
        rotate(dir.path(), &paths[3], 2, |old| match old == paths[0] {
            true => Err(io::ErrorKind::PermissionDenied.into()),
            false => std::fs::remove_file(old),
        });
        assert_eq!(paths.map(|path| path.exists()), [true, false, true, true]);
    }
}
