//! Writes a single backup.

use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, Instant};

use bindery_proto::admin::{BackupReply, BackupRequest, BackupSummary, ConfirmBackupRequest, backup_reply};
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
    let sink = Sink::open(Some(path))?;
    let stream = sink.stream();
    let mut received = source.receive(replies, sink, part).await;
    if let (Ok(_), Some(stream)) = (&received, stream)
        && is_abandoned(stream).await
    {
        received = Err(CtlError::OutputClosed);
    }
    let summary = received.map_err(|error| match error {
        // Unlike the start of a dump, the start of a backup is of no use.
        CtlError::OutputClosed => {
            CtlError::Local("the backup is incomplete: the reader of its pipe has left".to_owned())
        }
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

/// Returns whether `pipe` is a pipe whose reader leaves without taking everything. No write
/// shows that if the rest fits into the pipe, as the whole backup of a small directory does.
async fn is_abandoned(pipe: impl AsFd) -> bool {
    let is_pipe = fstat(&pipe).is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::Fifo);
    let began = Instant::now();
    while is_pipe && began.elapsed() < READER_WAIT {
        // In the other order, the reader could take the rest and leave between the two questions.
        let has_left = output::has_no_reader(&pipe);
        match rustix::io::ioctl_fionread(&pipe) {
            Ok(1..) if has_left => return true,
            Ok(1..) => tokio::time::sleep(READER_TICK).await,
            _ => break,
        }
    }
    false
}
