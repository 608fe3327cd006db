//! Streams a snapshot of the directory, either to another node or to a client as a backup.

use bindery_directory::{Directory, DirectoryError};
use bindery_proto::admin::BackupSummary;
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::stream;

/// The size of a message, and the number of messages buffered for a slow receiver.
const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_QUEUE_LEN: usize = 2;

/// Constructors for the data messages and the final message of a stream.
pub struct Messages<R> {
    pub data: fn(Bytes) -> R,
    pub last: fn(BackupSummary) -> R,
}

/// Starts streaming a snapshot. It pins its version and that version's disk blocks until it
/// finishes or the receiver stops reading. A backup holds its `turn` as long.
pub fn start<R: Send + 'static>(
    directory: Directory,
    messages: Messages<R>,
    turn: Option<OwnedSemaphorePermit>,
) -> ReceiverStream<Result<R, Status>> {
    let (replies, stream) = mpsc::channel(CHUNK_QUEUE_LEN);
    tokio::task::spawn_blocking(move || {
        let _turn = turn;
        if let Err(error) = run(&directory, &messages, &replies) {
            tracing::error!("sending a snapshot: {error}");
            stream::send(&replies, Err(Status::internal(error.to_string())));
        }
    });
    ReceiverStream::new(stream)
}

/// Sends the snapshot and a summary. Returns `Ok` early if the receiver stops reading.
fn run<R>(
    directory: &Directory,
    messages: &Messages<R>,
    replies: &mpsc::Sender<Result<R, Status>>,
) -> Result<(), DirectoryError> {
    let mut reader = directory.snapshot()?;
    let applied = reader.applied().position.map_or(0, |position| position.index);
    let mut bytes = 0;
    while let Some(data) = reader.next_chunk(CHUNK_BYTES)? {
        bytes += data.len() as u64;
        if !stream::send(replies, Ok((messages.data)(data.into()))) {
            return Ok(());
        }
    }
    stream::send(replies, Ok((messages.last)(BackupSummary { applied, bytes })));
    Ok(())
}
