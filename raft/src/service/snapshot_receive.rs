//! Receives a snapshot and passes each chunk directly to the state machine.

use bindery_proto::raft as wire;
use bindery_proto::raft::snapshot_frame::Frame;
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use tonic::{Status, Streaming};

use super::validate;
use crate::codec::{snapshot_head_from_wire, vote_to_wire};
use crate::core::snapshot::{Snapshot, SnapshotData};
use crate::machine::MachineError;
use crate::rpc::snapshot_send::{CHUNK_BYTES, IDLE_TIMEOUT, chain, checksum};
use crate::state::running::Running;

async fn next(stream: &mut Streaming<wire::SnapshotFrame>) -> Result<Frame, Status> {
    match tokio::time::timeout(IDLE_TIMEOUT, stream.message()).await {
        Err(_) => Err(Status::deadline_exceeded("timed out waiting for the next snapshot frame")),
        Ok(frame) => frame?.and_then(|f| f.frame).ok_or_else(|| Status::invalid_argument("the snapshot ended early")),
    }
}

fn refused(error: MachineError) -> Status {
    tracing::warn!(%error, "a snapshot could not be received");
    Status::internal(error.to_string())
}

/// The totals of the chunks so far.
#[derive(Default)]
struct Received {
    chunks: u64,
    bytes: u64,
    digest: u64,
}

impl Received {
    /// Verifies a frame after the head, and returns its data. Returns `None` at the end.
    fn take(&mut self, frame: Frame) -> Result<Option<Bytes>, Status> {
        match frame {
            Frame::Head(_) => Err(Status::invalid_argument("the snapshot has a second head frame")),
            Frame::Chunk(chunk) => {
                let sum = checksum(self.chunks, &chunk.data);
                if chunk.sequence != self.chunks || chunk.checksum != sum || chunk.data.len() > CHUNK_BYTES {
                    return Err(Status::data_loss("a chunk of the snapshot is damaged"));
                }
                self.chunks += 1;
                self.bytes += chunk.data.len() as u64;
                self.digest = chain(self.digest, sum);
                Ok(Some(chunk.data))
            }
            Frame::End(end) if (end.chunks, end.bytes, end.digest) == (self.chunks, self.bytes, self.digest) => {
                Ok(None)
            }
            Frame::End(_) => Err(Status::data_loss("the snapshot is incomplete")),
        }
    }
}

/// Must run to its end, or the caller's thread has to delete the partial snapshot.
pub(super) async fn receive(
    running: &Running,
    from: u64,
    mut stream: Streaming<wire::SnapshotFrame>,
) -> Result<wire::SnapshotResponse, Status> {
    // The machine can only install one snapshot at a time.
    let _guard = running.receiving.try_lock().map_err(|_| Status::unavailable("another snapshot is being received"))?;
    let Frame::Head(head) = next(&mut stream).await? else {
        return Err(Status::invalid_argument("the snapshot does not begin with a head frame"));
    };
    let (vote, meta) = snapshot_head_from_wire(head)?;
    let (committed, own_vote) = {
        let metrics = running.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.local_committed, metrics.vote)
    };
    validate::snapshot(&vote, &meta, committed, from, running.id)?;
    if own_vote > vote {
        // The sender has been deposed. openraft would reject the snapshot too, but only after the
        // transfer.
        return Ok(wire::SnapshotResponse { vote: Some(vote_to_wire(&own_vote)) });
    }
    let blocking = &running.blocking;
    let machine = running.apply.machine.clone();
    tracing::info!(last = ?meta.last_log_id, "receiving a snapshot");
    let mut sink = blocking.run(move || machine.begin_install()).await.map_err(refused)?;
    let mut received = Received::default();
    let failure = loop {
        let data = match next(&mut stream).await.and_then(|frame| received.take(frame)) {
            Ok(Some(data)) => data,
            Ok(None) => break None,
            Err(status) => break Some(status),
        };
        let result;
        (result, sink) = blocking.run(move || (sink.chunk(&data), sink)).await;
        if let Err(error) = result {
            break Some(refused(error));
        }
    };
    if let Some(status) = failure {
        // This deletes gigabytes, perhaps just when an election needs this node.
        blocking.run(move || drop(sink)).await;
        return Err(status);
    }
    tracing::info!(bytes = received.bytes, "snapshot received, installing");
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Incoming(sink) };
    let response = running
        .raft
        .install_full_snapshot(vote, snapshot)
        .await
        .map_err(|fatal| Status::unavailable(fatal.to_string()))?;
    Ok(wire::SnapshotResponse { vote: Some(vote_to_wire(&response.vote)) })
}
