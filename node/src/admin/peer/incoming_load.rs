//! Receives the bundle of a bulk load that another node runs. The received data outlives a broken
//! stream, so the next stream resumes at the same point.

use std::sync::Arc;
use std::time::Duration;

use bindery_directory::Directory;
use bindery_directory::command::Digest;
use bindery_proto::admin::{TakeLoadReply, TakeLoadRequest, take_load_request};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tonic::{Status, Streaming};

use crate::host::process;

/// The loading node is presumed dead after this long without a message. It sends nothing while it
/// sorts, so this is longer than the timeout of a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// The number of pieces buffered for the builder, 512 KiB each.
const PIECE_QUEUE_LEN: usize = 4;
/// How often to check whether the load has ended.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Holds the load that this node is receiving, if any.
#[derive(Default)]
pub struct IncomingLoads(Mutex<Option<Arc<IncomingLoad>>>);

/// The state of one incoming load, shared by its successive streams.
pub struct IncomingLoad {
    load: u64,
    pieces: tokio::sync::Mutex<Pieces>,
    /// Set when the builder has finished.
    built: watch::Receiver<Option<Result<Digest, String>>>,
    /// The CPU time of this process at the start of the load.
    cpu_ms: u64,
}

struct Pieces {
    taken: u64,
    /// Feeds the builder. `None` once all pieces have arrived.
    sender: Option<mpsc::Sender<Bytes>>,
}

impl IncomingLoads {
    /// Returns the state of the load that began at log index `load`, creating it if necessary. The
    /// load must be in progress.
    pub fn of(self: &Arc<Self>, directory: &Directory, load: u64) -> Arc<IncomingLoad> {
        let mut present = self.0.lock();
        if let Some(incoming) = present.as_ref().filter(|incoming| incoming.load == load) {
            return incoming.clone();
        }
        let incoming = Arc::new(IncomingLoad::begin(directory.clone(), load));
        *present = Some(incoming.clone());
        tokio::spawn(self.clone().forget(directory.clone(), load));
        incoming
    }

    /// Waits for a load to end, and then drops its state.
    async fn forget(self: Arc<Self>, directory: Directory, load: u64) {
        while directory.awaits_load(load) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.0.lock().take_if(|incoming| incoming.load == load);
    }
}

impl IncomingLoad {
    fn begin(directory: Directory, load: u64) -> IncomingLoad {
        let (sender, pieces) = mpsc::channel(PIECE_QUEUE_LEN);
        let (outcome, built) = watch::channel(None);
        tokio::task::spawn_blocking(move || outcome.send_replace(Some(build(&directory, load, pieces))));
        let pieces = tokio::sync::Mutex::new(Pieces { taken: 0, sender: Some(sender) });
        IncomingLoad { load, pieces, built, cpu_ms: process::cpu_ms() }
    }

    /// Serves one stream until it breaks, or until the whole bundle has arrived and is durable.
    pub async fn serve(
        &self,
        mut requests: Streaming<TakeLoadRequest>,
        replies: mpsc::Sender<Result<TakeLoadReply, Status>>,
    ) {
        let mut taken = self.pieces.lock().await.taken;
        loop {
            // If the loading node has disconnected, the read below detects it.
            let _ = replies.send(Ok(TakeLoadReply { taken, ..TakeLoadReply::default() })).await;
            let request = match tokio::time::timeout(IDLE_TIMEOUT, requests.message()).await {
                Ok(Ok(Some(request))) => request,
                Ok(Ok(None) | Err(_)) | Err(_) => return,
            };
            let took = match request.message {
                Some(take_load_request::Message::Data(data)) => self.take(request.number, data).await,
                Some(take_load_request::Message::End(_)) => {
                    let _ = replies.send(self.end().await).await;
                    return;
                }
                Some(take_load_request::Message::Load(_)) | None => Err(Status::invalid_argument("unexpected message")),
            };
            match took {
                Ok(now) => taken = now,
                Err(status) => {
                    let _ = replies.send(Err(status)).await;
                    return;
                }
            }
        }
    }

    /// Passes a piece to the builder, unless an earlier stream delivered it. Returns the number of
    /// pieces received so far.
    async fn take(&self, number: u64, data: Bytes) -> Result<u64, Status> {
        let mut pieces = self.pieces.lock().await;
        if number > pieces.taken {
            return Err(Status::invalid_argument("a piece of the bundle is missing"));
        }
        if number == pieces.taken {
            let sent = match &pieces.sender {
                Some(sender) => sender.send(data).await.is_ok(),
                None => false,
            };
            if !sent {
                return Err(self
                    .built()
                    .await
                    .err()
                    .unwrap_or_else(|| Status::invalid_argument("data after the end of the bundle")));
            }
            pieces.taken += 1;
        }
        Ok(pieces.taken)
    }

    /// Finishes the build after the last piece, and returns the final reply.
    async fn end(&self) -> Result<TakeLoadReply, Status> {
        let taken = {
            let mut pieces = self.pieces.lock().await;
            pieces.sender = None;
            pieces.taken
        };
        let digest = self.built().await?;
        let cpu_ms = process::cpu_ms().saturating_sub(self.cpu_ms);
        tracing::info!(load = self.load, cpu_ms, "received a bulk load");
        Ok(TakeLoadReply { digest: digest.to_be_bytes().to_vec().into(), cpu_ms, taken })
    }

    /// Waits for the builder to finish.
    async fn built(&self) -> Result<Digest, Status> {
        let mut built = self.built.clone();
        let outcome = built.wait_for(Option::is_some).await.map(|outcome| outcome.clone());
        match outcome {
            Ok(Some(Ok(digest))) => Ok(digest),
            Ok(Some(Err(why))) => {
                tracing::warn!(
                    load = self.load,
                    "discarded a bulk load that its sender gave up or that failed here: {why}"
                );
                Err(Status::aborted(why))
            }
            Ok(None) | Err(_) => Err(Status::internal("the store builder of a bulk load exited without a result")),
        }
    }
}

/// Builds a store from the pieces of a bundle.
fn build(directory: &Directory, load: u64, mut pieces: mpsc::Receiver<Bytes>) -> Result<Digest, String> {
    // A newer load may already be building its store in the same place.
    if !directory.awaits_load(load) {
        return Err("the load has ended".to_owned());
    }
    let mut writer = directory.begin_load(load).map_err(|error| error.to_string())?;
    while let Some(piece) = pieces.blocking_recv() {
        writer.chunk(&piece).map_err(|error| error.to_string())?;
    }
    writer.finish().map_err(|error| error.to_string())
}
