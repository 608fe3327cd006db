//! Writes a single backup.

use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, Instant};

use bindery_proto::admin::{BackupReply, BackupRequest, BackupSummary, ConfirmBackupRequest, backup_reply};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use tonic::Streaming;

use crate::cmd::receive::{Part, Source};
use crate::cmd::sink::Sink;
use crate::connect::{Client, Connection};
use crate::error::CtlError;
use crate::output::{self, grouped};

/// The longest wait for the reader of a pipe. It may read only after this process has ended.
const READER_WAIT: Duration = Duration::from_secs(10);
/// A pipe has no event for becoming empty.
const READER_TICK: Duration = Duration::from_millis(10);

/// Requests a backup and saves it.
pub(super) async fn write(mut connection: Connection, path: &Path, local: bool) -> Result<(), CtlError> {
    let replies = connection.open(BackupRequest { local }, Client::backup).await?;
    save(connection, replies, path).await
}

/// Writes a backup to `path` and asks the cluster to record its time.
pub(super) async fn save(
    mut connection: Connection,
    replies: Streaming<BackupReply>,
    path: &Path,
) -> Result<(), CtlError> {
    let source = Source { what: "backup", target: &connection.target, timeout: connection.timeout };
    let part = |reply: BackupReply| match reply.message {
        Some(backup_reply::Message::Data(data)) => Part::Data(data),
        Some(backup_reply::Message::Summary(summary)) => Part::Last(summary),
        None => Part::Unknown,
    };
    let mut received = source.receive(replies, Sink::open(Some(path))?, part).await;
    if received.is_ok() && path.as_os_str() == "-" && is_abandoned(std::io::stdout()).await {
        received = Err(CtlError::OutputClosed);
    }
    let summary = received.map_err(|error| match error {
        // Unlike the start of a dump, the start of a backup is of no use.
        CtlError::OutputClosed => CtlError::Local(format!("the backup is incomplete: {error}")),
        error => error,
    })?;
    let request = connection.request(ConfirmBackupRequest {});
    if let Err(status) = connection.client.confirm_backup(request).await {
        let why = CtlError::of_change(&status);
        output::note(&format!("the backup is complete, but \"bindery status\" will not show it: {why}"));
    }
    if path.as_os_str() != "-" {
        let BackupSummary { applied, bytes } = summary;
        output::note(&format!(
            "backup at log index {}: {} written to {}",
            grouped(applied),
            output::bytes(bytes),
            path.display()
        ));
    }
    Ok(())
}

/// Returns whether `output` is a pipe whose reader leaves without taking everything. No write
/// shows that if the rest fits into the pipe, as the whole backup of a small directory does.
async fn is_abandoned(output: impl AsFd) -> bool {
    let is_pipe = fstat(&output).is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::Fifo);
    let began = Instant::now();
    while is_pipe && began.elapsed() < READER_WAIT {
        // In the other order, the reader could take the rest and leave between the two questions.
        let mut state = [PollFd::new(&output, PollFlags::empty())];
        let has_left = poll(&mut state, Some(&Timespec::default())).is_ok_and(|ready| ready > 0);
        match rustix::io::ioctl_fionread(&output) {
            Ok(1..) if has_left => return true,
            Ok(1..) => tokio::time::sleep(READER_TICK).await,
            _ => break,
        }
    }
    false
}
