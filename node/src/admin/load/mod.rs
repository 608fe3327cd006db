//! Loads LDIF. Every stage is bounded, so memory use does not depend on the size of the input.
//!
//! [`start`] creates a `job` and chooses a strategy: `initial` bulk-loads an empty directory or a
//! skeleton, and `incremental` adds to any other. Both read the input with `receive` and `parse`,
//! and report to the client with `progress` and `notes`. `from_389` finds what needs a note in the
//! exports of that server.

mod from_389;
mod incremental;
mod initial;
mod job;
mod notes;
mod parse;
mod progress;
mod rebase;
mod receive;

use std::sync::Arc;
use std::time::Duration;

use bindery_directory::command::LoadTerms;
use bindery_proto::admin::{LoadReply, LoadRequest, load_reply, load_request};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::shared::Shared;
use super::stream::IDLE_TIMEOUT;
use crate::host::process;
use job::{Content, Job, Options};
use progress::{Counters, End, show_progress};
use rebase::Rebase;
use receive::Chunks;

/// How long a new load waits for the previous one, which takes a moment to stop after its client
/// disconnects.
const PREVIOUS_LOAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of replies buffered for a slow client, both before and after [`progress::relay`].
const REPLY_QUEUE_LEN: usize = 64;
/// The number of chunks buffered ahead of the parser, 24 KiB each.
const CHUNK_QUEUE_LEN: usize = 32;

/// Starts a load. The stream ends with a summary, or with an error status if the load could not
/// begin or its outcome is unknown.
pub async fn start(
    shared: &Arc<Shared>,
    client: String,
    mut requests: Streaming<LoadRequest>,
) -> Result<ReceiverStream<Result<LoadReply, Status>>, Status> {
    let running = "another load is running on this node; wait for it to finish or use another node";
    let permit = tokio::time::timeout(PREVIOUS_LOAD_TIMEOUT, shared.loads.clone().acquire_owned()).await;
    let permit = permit.map_err(|_| Status::failed_precondition(running))?;
    let permit = permit.map_err(|_| Status::unavailable("the node is stopping"))?;
    let begin = match requests.message().await?.and_then(|request| request.message) {
        Some(load_request::Message::Begin(begin) | load_request::Message::ExtendedBegin(begin)) => begin,
        _ => return Err(Status::invalid_argument("the first message of a load must contain its options")),
    };
    if begin.mirror && begin.continue_on_error {
        return Err(Status::invalid_argument(
            "a mirror cannot continue after errors: it would delete the invalid entries",
        ));
    }
    let rebase = match begin.base.as_str() {
        "" => None,
        text => Some(Rebase::parse(text, shared.parts.directory.view().schema()).ok_or_else(|| {
            Status::invalid_argument("--base takes two DNs as OLD=NEW, such as dc=old,dc=com=dc=new,dc=org")
        })?),
    };
    let scheme = shared.parts.directory.view().settings().in_force().password_scheme;
    let block_bytes = incremental::block_size(shared.parts.config.budget.commands_bytes);
    let options = Options::new(&begin, block_bytes, scheme);
    let ((replies, queued), (relayed, stream)) = (mpsc::channel(REPLY_QUEUE_LEN), mpsc::channel(REPLY_QUEUE_LEN));
    tokio::spawn(progress::relay(queued, relayed, IDLE_TIMEOUT));
    let job = Job { shared: shared.clone(), options, rebase, client, counters: Arc::default(), replies };
    tokio::spawn(run(job, requests, permit));
    Ok(ReceiverStream::new(stream))
}

/// Begins a bulk load if the directory and the input suit one.
async fn begin_bulk(job: &Job, input: &mut Chunks) -> Result<Option<LoadTerms>, Status> {
    match job.content().await? {
        Content::Entries => Ok(None),
        Content::Skeleton if !input.is_large().await => Ok(None),
        content => initial::begin(job, content).await,
    }
}

async fn run(job: Job, requests: Streaming<LoadRequest>, _permit: OwnedSemaphorePermit) {
    let started = Instant::now();
    let cpu_ms = process::cpu_ms();
    let Job { counters, replies, options, .. } = &job;
    let progress = tokio::spawn(show_progress(counters.clone(), replies.clone()));
    let (chunks, input) = mpsc::channel(CHUNK_QUEUE_LEN);
    let receiving = tokio::spawn(receive::run(requests, chunks, options.mirror, counters.clone()));
    let mut input = Chunks::new(input);
    let begun = begin_bulk(&job, &mut input).await;
    let policies_before = job.shared.parts.directory.view().expiring_password_policies().unwrap_or_default();
    let (ended, bulk) = match begun {
        Ok(Some(terms)) => (initial::run(&job, terms, input, receiving.abort_handle()).await, true),
        Ok(None) => (incremental::run(&job, input).await, false),
        Err(status) => (Err(status), false),
    };
    // Discard any input that is still in flight.
    receiving.abort();
    progress.abort();
    let last = match ended {
        Ok(mut end) => {
            if options.mirror && end.stopped.is_none() && Counters::get(&counters.entries_read) == 0 {
                end = End::stopped("the input has no entries; check that the export succeeded");
            }
            let cpu_ms = process::cpu_ms().saturating_sub(cpu_ms);
            let mut summary = counters.summary(&end, bulk, started.elapsed(), cpu_ms);
            if summary.complete && !options.dry_run {
                let view = job.shared.parts.directory.view();
                let (completed, new_accounts) = (summary.clone(), Counters::get(&counters.new_accounts));
                let advising = tokio::task::spawn_blocking(move || {
                    (notes::advice(&completed, &view), notes::late_policy(new_accounts, policies_before, &view))
                });
                let (advice, late) = advising.await.unwrap_or_default();
                summary.notes.extend(advice.into_iter().chain(late));
            }
            tracing::info!(
                complete = summary.complete,
                added = summary.added,
                replaced = summary.replaced,
                renamed = summary.renamed,
                deleted = summary.deleted,
                skipped = summary.skipped,
                errors = summary.errors,
                elapsed_ms = summary.elapsed_ms,
                cpu_ms = summary.cpu_ms,
                bulk,
                "load ended"
            );
            Ok(LoadReply { message: Some(load_reply::Message::Summary(summary)) })
        }
        Err(status) => {
            tracing::warn!("load ended: {}", status.message());
            Err(status)
        }
    };
    // Sending only fails if the client has disconnected.
    let _ = replies.send(last).await;
}
