//! `History` and `Watch`: stream the recorded changes.
//!
//! `scan` reads the history in slices, `select` decides which changes the caller wants, and
//! `message` and `ldif` describe them. `references` tells an LDIF what the server does by itself,
//! and `successors` where a name now belongs to another entry.

mod ldif;
mod message;
mod references;
mod scan;
mod select;
mod successors;

use std::sync::Arc;

use bindery_directory::history::{Mark, Position};
use bindery_directory::{ReadLevel, ReadView};
use bindery_proto::admin::{HistoryLdif, HistoryReply, HistoryRequest, WatchRequest};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{health, status};
use crate::admin::shared::Shared;
use crate::admin::stream::IDLE_TIMEOUT;
use crate::limits;
use scan::{Progress, Scan};
use select::Selector;

/// The most LDIF in one reply. A record with many short values can exceed the limit of a message.
const LDIF_BYTES_MAX: usize = 256 << 10;

const COOKIE_OUT_OF_REACH: &str = "the history no longer reaches this cookie, or the cookie is from another \
    directory; start again without --after, and raise history.days or history.mib to keep more";
const BACKUP_OUT_OF_REACH: &str = "the history no longer reaches this backup, or the backup is from another \
    directory or newer than this node's data; try another node or backup, or select the changes with --since";

pub type Replies = ReceiverStream<Result<HistoryReply, Status>>;
type Sender = mpsc::Sender<Result<HistoryReply, Status>>;

/// Streams the selected changes up to the last one in `view`.
pub fn list(shared: &Arc<Shared>, view: &ReadView, request: HistoryRequest) -> Result<Replies, Status> {
    let ldif = HistoryLdif::try_from(request.ldif)
        .map_err(|_| Status::invalid_argument("this node does not know that kind of LDIF; upgrade it"))?;
    let head = scan::extent(view)?.head;
    let resumed = request.after.as_deref().map(|cookie| resume(view, cookie, BACKUP_OUT_OF_REACH)).transpose()?;
    let start = Position { mark: Mark { index: request.index.unwrap_or(0), time_us: 0 }, ordinal: 0 };
    let is_by_time = request.until_us.or(request.filter.as_ref().and_then(|filter| filter.since_us)).is_some();
    let selector = Selector::new(view, request)?;
    let mut scan = match resumed {
        Some(after) => Scan::resume(selector, after, head, ldif),
        None => Scan::list(selector, start, head, ldif),
    };
    scan.warning = status::time_ahead(shared).filter(|_| is_by_time).map(|ahead| {
        format!(
            "the directory's time stands {} ahead of the clocks, so --since and --until cannot tell the latest changes \
             apart; check the selection, or use --change",
            health::age_text(ahead)
        )
    });
    Ok(spawn(shared, scan, take_slot(&shared.histories, "history")?))
}

/// Streams the selected changes until the caller leaves or the node cannot follow the cluster.
pub async fn watch(shared: &Arc<Shared>, request: WatchRequest) -> Result<Replies, Status> {
    let slot = take_slot(&shared.watches, "watch")?;
    // A node that lags would not recognise a cookie from another node.
    let read = shared.parts.reads.read(ReadLevel::Strict, 0).await;
    let view = read.map_err(|error| Status::unavailable(error.to_string()))?.view;
    let WatchRequest { filter, after } = request;
    let prepare = move || {
        let head = scan::extent(&view)?.head;
        let start = match after {
            Some(cookie) => Some(resume(&view, &cookie, COOKIE_OUT_OF_REACH)?),
            None if filter.as_ref().is_some_and(|filter| filter.since_us.is_some()) => None,
            None => Some(head.end()),
        };
        Ok(Scan::watch(Selector::new(&view, HistoryRequest { filter, ..HistoryRequest::default() })?, start, head))
    };
    Ok(spawn(shared, in_turn(shared, prepare).await?, slot))
}

fn resume(view: &ReadView, cookie: &str, out_of_reach: &str) -> Result<Position, Status> {
    let position = message::parse_cookie(cookie)
        .ok_or_else(|| Status::invalid_argument("--after needs a cookie from \"bindery watch -o json\""))?;
    if !view.history_continues(position.mark).map_err(scan::failed)? {
        return Err(Status::out_of_range(out_of_reach));
    }
    Ok(position)
}

fn take_slot(slots: &Arc<Semaphore>, command: &str) -> Result<OwnedSemaphorePermit, Status> {
    slots.clone().try_acquire_owned().map_err(|_| {
        Status::unavailable(format!(
            "too many \"bindery {command}\" commands use this node; end one or use another node"
        ))
    })
}

/// Runs `work` on a blocking thread, after the other readers of the history have had their turn.
async fn in_turn<T: Send + 'static>(
    shared: &Shared,
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let _turn = shared.history_turn.lock().await;
    tokio::task::spawn_blocking(work).await.map_err(|_| Status::unavailable("this node is stopping"))?
}

fn spawn(shared: &Arc<Shared>, scan: Scan, slot: OwnedSemaphorePermit) -> Replies {
    let (shared, (replies, stream)) = (shared.clone(), mpsc::channel(1));
    tokio::spawn(async move {
        if let Err(status) = run(&shared, scan, &replies).await {
            // If nobody reads the error, the end of the stream says enough.
            let _ = replies.send_timeout(Err(status), IDLE_TIMEOUT).await;
        }
        drop(slot);
    });
    ReceiverStream::new(stream)
}

/// Replies after each slice, which also shows the caller that the node is alive. While it waits
/// for the caller or for changes, it holds neither a view nor a thread.
async fn run(shared: &Shared, mut scan: Scan, replies: &Sender) -> Result<(), Status> {
    loop {
        let (reads, reply, progress);
        reads = shared.parts.reads.clone();
        ((reply, progress), scan) = in_turn(shared, move || Ok((scan.slice(&reads.latest())?, scan))).await?;
        if send(replies, reply).await.is_none() {
            return Ok(());
        }
        match progress {
            Progress::More => {}
            Progress::Complete => return Ok(()),
            Progress::CaughtUp { applied } => {
                let changed = shared.parts.reads.wait_for_change(applied, Some(limits::FOLLOW_PAUSE)).await;
                changed.map_err(|error| Status::unavailable(error.to_string()))?;
            }
        }
    }
}

/// Returns `None` if the caller has left or stopped reading.
async fn send(replies: &Sender, mut reply: HistoryReply) -> Option<()> {
    while reply.ldif.len() > LDIF_BYTES_MAX {
        // A client takes a reply without a cookie for that of an older node.
        let (ldif, cookie) = (reply.ldif.split_to(LDIF_BYTES_MAX), reply.cookie.clone());
        let piece = HistoryReply { ldif, cookie, ..HistoryReply::default() };
        replies.send_timeout(Ok(piece), IDLE_TIMEOUT).await.ok()?;
    }
    replies.send_timeout(Ok(reply), IDLE_TIMEOUT).await.ok()
}
