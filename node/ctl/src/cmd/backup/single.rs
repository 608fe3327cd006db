//! Writes a single backup.

use std::path::Path;

use bindery_proto::admin::{BackupReply, BackupRequest, BackupSummary, ConfirmBackupRequest, backup_reply};
use tonic::Streaming;

use crate::cmd::receive::{Part, Source};
use crate::cmd::sink::Sink;
use crate::connect::{Client, Connection};
use crate::error::CtlError;
use crate::output::{self, grouped};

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
    let summary = source.receive(replies, Sink::open(Some(path))?, part).await.map_err(|error| match error {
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
