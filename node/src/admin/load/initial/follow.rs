//! Streams the bundle of a bulk load to each of the other nodes, and resumes broken streams. The
//! load waits for a slow node, but continues without an unreachable one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bindery_directory::command::Digest;
use bindery_proto::admin::peer_client::PeerClient;
use bindery_proto::admin::take_load_request::Message;
use bindery_proto::admin::{LoadEnd, TakeLoadRequest};
use bindery_raft::{ClusterStatus, Network};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::SendTimeoutError;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::admin::load::progress::FollowerProgress;
use crate::tls::NodeNetwork;

/// The maximum number of unacknowledged pieces per node. This window overlaps the transfer with
/// building. The pieces are kept in case they have to be resent.
const PIECES_UNACKNOWLEDGED: usize = 8;
/// How long the load waits for an unreachable node.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A node that accepts no data for this long probably has a hung disk. The load continues without
/// it, because all other writes are blocked in the meantime.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a blocked sender checks whether the load was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before reconnecting.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Sends the bundle to one node. Dropping it marks the end of the bundle.
pub struct Follower {
    state: Arc<FollowerProgress>,
    sender: mpsc::Sender<Bytes>,
    runtime: Handle,
}

impl Follower {
    /// Sends `bytes`, blocking while the queue is full. Returns `false` if the node has failed or
    /// stalled, or if `is_over` returns true during the wait.
    pub fn send(&self, mut bytes: Bytes, is_over: impl Fn() -> bool) -> bool {
        let (length, began) = (bytes.len() as u64, Instant::now());
        loop {
            bytes = match self.runtime.block_on(self.sender.send_timeout(bytes, POLL_INTERVAL)) {
                Ok(()) => {
                    self.state.bytes.fetch_add(length, Ordering::Relaxed);
                    return true;
                }
                Err(SendTimeoutError::Timeout(bytes)) if began.elapsed() < STALL_TIMEOUT && !is_over() => bytes,
                Err(_) => return false,
            }
        }
    }
}

/// Resolves to the digest of the store that a node built, or to the reason why it failed.
pub type Outcome = JoinHandle<Result<Digest, String>>;

/// Opens a stream to every other member.
pub fn start(
    network: &NodeNetwork,
    status: &ClusterStatus,
    load: u64,
) -> (Vec<Follower>, Vec<(Arc<FollowerProgress>, Outcome)>) {
    let others = status.members.iter().filter(|member| Some(member.id) != status.node_id);
    let started = others.map(|member| {
        let state = Arc::new(FollowerProgress {
            name: member.name.clone(),
            voter: member.voter,
            bytes: AtomicU64::new(0),
            complete: AtomicBool::new(false),
            cpu_ms: AtomicU64::new(0),
            trouble: Mutex::new(String::new()),
        });
        let (sender, blocks) = mpsc::channel(1);
        let (channel, following) = (network.connect_for_bulk(&member.address), state.clone());
        let outcome = tokio::spawn(async move {
            let ended = match channel {
                Ok(channel) => stream(channel, load, blocks, &following).await,
                Err(error) => Err(error.to_string()),
            };
            match &ended {
                Ok(_) => following.complete.store(true, Ordering::Relaxed),
                Err(why) => following.trouble.lock().clone_from(why),
            }
            ended
        });
        (Follower { state: state.clone(), sender, runtime: Handle::current() }, (state, outcome))
    });
    started.unzip()
}

/// The pieces that a node has not acknowledged yet.
#[derive(Default)]
struct SendWindow {
    /// The sequence number of the first piece in `pieces`.
    first: u64,
    pieces: VecDeque<Bytes>,
    /// Whether the end of the bundle has been reached.
    ended: bool,
}

impl SendWindow {
    /// Discards acknowledged pieces. `taken` is the total number that the node has received.
    fn acknowledge(&mut self, taken: u64) -> Result<(), Break> {
        let gone = taken.checked_sub(self.first).and_then(|gone| usize::try_from(gone).ok());
        let gone = gone.filter(|gone| *gone <= self.pieces.len());
        let gone = gone.ok_or_else(|| Break::Left("the node lost data that it had acknowledged".to_owned()))?;
        self.pieces.drain(..gone);
        self.first = taken;
        Ok(())
    }
}

/// The reason why a stream ended early.
enum Break {
    /// The node has dropped out of the load.
    Left(String),
    /// The connection failed, but the node may still be running.
    Connection(String),
}

impl From<Status> for Break {
    fn from(status: Status) -> Break {
        let why = status.message().to_owned();
        match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::Aborted | Code::Internal => Break::Left(why),
            _ => Break::Connection(why),
        }
    }
}

/// Sends the bundle to one node, reconnecting if the stream breaks.
async fn stream(
    channel: Channel,
    load: u64,
    mut blocks: mpsc::Receiver<Bytes>,
    following: &FollowerProgress,
) -> Result<Digest, String> {
    let mut window = SendWindow::default();
    let mut broken: Option<Instant> = None;
    loop {
        match connection(channel.clone(), load, &mut blocks, &mut window, &mut broken).await {
            Ok((digest, cpu_ms)) => {
                following.cpu_ms.store(cpu_ms, Ordering::Relaxed);
                return Ok(digest);
            }
            Err(Break::Left(why)) => return Err(why),
            Err(Break::Connection(why)) => {
                if broken.get_or_insert_with(Instant::now).elapsed() > RECONNECT_TIMEOUT {
                    return Err(why);
                }
                tracing::info!(node = following.name, "the stream of a bulk load broke, reconnecting: {why}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Runs one stream. `broken` is the start of the current outage, and is cleared once the node
/// replies.
async fn connection(
    channel: Channel,
    load: u64,
    blocks: &mut mpsc::Receiver<Bytes>,
    window: &mut SendWindow,
    broken: &mut Option<Instant>,
) -> Result<(Digest, u64), Break> {
    // The two extra slots are for the `Load` and `End` messages.
    let (requests, stream) = mpsc::channel(PIECES_UNACKNOWLEDGED + 2);
    let send = |number: u64, message: Message| {
        let request = TakeLoadRequest { message: Some(message), number };
        requests.try_send(request).map_err(|_| Break::Connection("the stream was closed".to_owned()))
    };
    send(0, Message::Load(load))?;
    let mut replies = PeerClient::new(channel).take_load(ReceiverStream::new(stream)).await?.into_inner();
    let first = replies.message().await?.ok_or_else(|| Break::Connection("the stream was closed".to_owned()))?;
    window.acknowledge(first.taken)?;
    *broken = None;
    for (number, piece) in (window.first..).zip(&window.pieces) {
        send(number, Message::Data(piece.clone()))?;
    }
    if window.ended {
        send(0, Message::End(LoadEnd {}))?;
    }
    loop {
        tokio::select! {
            block = blocks.recv(), if !window.ended && window.pieces.len() < PIECES_UNACKNOWLEDGED => match block {
                Some(piece) => {
                    window.pieces.push_back(piece.clone());
                    send(window.first + window.pieces.len() as u64 - 1, Message::Data(piece))?;
                }
                None => {
                    window.ended = true;
                    send(0, Message::End(LoadEnd {}))?;
                }
            },
            reply = replies.message() => {
                let reply = reply?.ok_or_else(|| Break::Connection("the stream was closed".to_owned()))?;
                window.acknowledge(reply.taken)?;
                if !reply.digest.is_empty() {
                    let digest = <[u8; 16]>::try_from(&*reply.digest);
                    let digest = digest.map_err(|_| Break::Left("the digest has the wrong length".to_owned()))?;
                    return Ok((Digest::from_be_bytes(digest), reply.cpu_ms));
                }
            }
        }
    }
}
