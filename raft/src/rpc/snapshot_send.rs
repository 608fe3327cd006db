//! Streams a snapshot to a peer. Backpressure keeps at most two chunks waiting in memory.

use std::time::Duration;

use bindery_proto::raft as wire;
use bindery_proto::raft::raft_client::RaftClient;
use bindery_proto::raft::snapshot_frame::{Chunk, End, Frame};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::transport::Channel;

use super::envelope::Envelope;
use crate::blocking::BlockingCalls;
use crate::codec::{need, snapshot_head_to_wire, vote_from_wire};
use crate::core::snapshot::{Snapshot, SnapshotData};
use crate::machine::{MachineError, SnapshotSource};
use crate::types::Vote;

/// The maximum size of a chunk.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// Chunks read ahead of the network.
const READ_AHEAD: usize = 1;
/// Either side aborts the transfer if no frame passes for this long.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the receiver may take to sync and install a snapshot. A node with a hung disk still
/// answers pings, and would pin the leader's log forever.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(10 * 60);

pub(crate) fn checksum(sequence: u64, data: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(data, sequence)
}

/// Folds a chunk's checksum into the running digest.
pub(crate) fn chain(digest: u64, checksum: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&checksum.to_le_bytes(), digest)
}

fn frame(frame: Frame) -> wire::SnapshotFrame {
    wire::SnapshotFrame { frame: Some(frame) }
}

/// Reads one chunk, and hands the source back for the next call.
async fn next_chunk(
    blocking: &BlockingCalls,
    mut source: Box<dyn SnapshotSource>,
) -> (Box<dyn SnapshotSource>, Result<Option<bytes::Bytes>, MachineError>) {
    blocking
        .run(move || {
            let chunk = source.next_chunk(CHUNK_BYTES);
            (source, chunk)
        })
        .await
}

/// Sends all frames, then waits for the receiver's vote.
pub(super) async fn send(
    mut client: RaftClient<Channel>,
    envelope: Envelope,
    blocking: &BlockingCalls,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<Vote, Status> {
    let SnapshotData::Outgoing { mut source, pin } = snapshot.snapshot else {
        return Err(Status::internal("only a pinned state can be sent"));
    };
    let head = snapshot_head_to_wire(&vote, &snapshot.meta);
    let (sender, receiver) = mpsc::channel(READ_AHEAD);
    let feed = async move {
        let put = async |f: Frame| match tokio::time::timeout(IDLE_TIMEOUT, sender.send(frame(f))).await {
            Ok(Ok(())) => Ok(true),
            Ok(Err(_)) => Ok(false),
            Err(_) => Err(Status::deadline_exceeded("timed out sending the next snapshot frame")),
        };
        let (mut chunks, mut bytes, mut digest) = (0, 0, 0);
        if !put(Frame::Head(head)).await? {
            return Ok(());
        }
        loop {
            let chunk;
            (source, chunk) = next_chunk(blocking, source).await;
            let chunk = chunk.map_err(|e| Status::internal(format!("snapshot cannot be read: {e}")))?;
            let Some(data) = chunk else { break };
            let sum = checksum(chunks, &data);
            digest = chain(digest, sum);
            bytes += data.len() as u64;
            if !put(Frame::Chunk(Chunk { sequence: chunks, checksum: sum, data })).await? {
                return Ok(());
            }
            chunks += 1;
        }
        put(Frame::End(End { chunks, bytes, digest })).await?;
        Ok::<(), Status>(())
    };
    let call = async {
        let response = client.snapshot(envelope.wrap(ReceiverStream::new(receiver))).await?.into_inner();
        Ok::<_, Status>(vote_from_wire(need(response.vote, "vote")?))
    };
    let answer = answer_within(INSTALL_TIMEOUT, feed, call).await;
    drop(pin);
    answer
}

/// Waits for `call`, until `feed` fails or `limit` has passed since its end.
async fn answer_within<T>(
    limit: Duration,
    feed: impl Future<Output = Result<(), Status>>,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let expiry = async {
        feed.await?;
        tokio::time::sleep(limit).await;
        Err(Status::deadline_exceeded("timed out waiting for the snapshot to be installed"))
    };
    tokio::select! {
        biased;
        failure = expiry => failure,
        answer = call => answer,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tonic::Code;

    use super::*;

    #[tokio::test]
    async fn a_receiver_that_never_answers_is_given_up() {
        let sent = answer_within::<()>(Duration::from_millis(1), ready(Ok(())), pending()).await;
        assert_eq!(sent.unwrap_err().code(), Code::DeadlineExceeded);
        let stuck = answer_within::<()>(INSTALL_TIMEOUT, ready(Err(Status::aborted(""))), pending()).await;
        assert_eq!(stuck.unwrap_err().code(), Code::Aborted);
    }
}
