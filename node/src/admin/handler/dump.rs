//! `Dump`: writes LDIF, parents before children, in an order that depends only on the content.

use std::io::Write;

use bindery_directory::{
    Check, Deref, Flow, Identity, OpError, OpErrorKind, ReadView, Scope, SearchRequest, Walk, WalkedEntry,
};
use bindery_model::filter::Filter;
use bindery_model::ldif::Writer;
use bindery_model::schema::Schema;
use bindery_proto::admin::{DumpReply, DumpRequest, DumpSummary, dump_reply};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::admin::{convert, stream, undefined};

/// The target size of a message.
const CHUNK_BYTES: usize = 64 << 10;
/// The number of messages buffered for a slow client.
const CHUNK_QUEUE_LEN: usize = 4;
/// The dump sends a message after skipping this many entries, so that the client does not time out
/// when few entries match the filter.
const KEEPALIVE_ENTRIES: u32 = 20_000;

type Replies = mpsc::Sender<Result<DumpReply, Status>>;

/// Starts a dump of `view`. The dump pins this version and its disk blocks until it finishes or
/// the client stops reading.
pub fn start(
    view: ReadView,
    request: DumpRequest,
    turn: OwnedSemaphorePermit,
) -> Result<ReceiverStream<Result<DumpReply, Status>>, Status> {
    let filter = match request.filter.as_str() {
        "" => None,
        text => Some(Filter::parse(text).map_err(|error| Status::invalid_argument(format!("{text}: {error}")))?),
    };
    let walk = Walk::new(view.clone(), &request.base).map_err(convert::of_refusal)?;
    let (replies, stream) = mpsc::channel(CHUNK_QUEUE_LEN);
    tokio::task::spawn_blocking(move || {
        let _turn = turn;
        if let Err(error) = run(&view, walk, filter.as_ref(), request.no_wrap, &replies) {
            tracing::error!("dump: {error}");
            stream::send(&replies, Err(convert::of_refusal(error)));
        }
    });
    Ok(ReceiverStream::new(stream))
}

/// Buffers LDIF and sends it in messages of about [`CHUNK_BYTES`], ignoring entry boundaries.
struct Chunks<'a> {
    data: Vec<u8>,
    replies: &'a Replies,
    /// Whether the client has stopped reading.
    gone: bool,
}

impl Chunks<'_> {
    fn send(&mut self) -> std::io::Result<()> {
        let data = std::mem::replace(&mut self.data, Vec::with_capacity(CHUNK_BYTES * 2));
        let reply = DumpReply { message: Some(dump_reply::Message::Data(data.into())) };
        self.gone = !stream::send(self.replies, Ok(reply));
        if self.gone { Err(std::io::ErrorKind::BrokenPipe.into()) } else { Ok(()) }
    }
}

impl Write for Chunks<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        // A single entry can exceed the message size limit.
        let taken = bytes.len().min(CHUNK_BYTES);
        self.data.extend_from_slice(&bytes[..taken]);
        if self.data.len() >= CHUNK_BYTES {
            self.send()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.send()
    }
}

/// Sends the entries and a summary. Returns `Ok` early if the client stops reading.
fn run(view: &ReadView, walk: Walk, filter: Option<&Filter>, no_wrap: bool, replies: &Replies) -> Result<(), OpError> {
    let mut writer =
        Writer::new(Chunks { data: Vec::with_capacity(CHUNK_BYTES * 2), replies, gone: false }).wrapping(!no_wrap);
    let entries = match write_all(view, walk, filter, &mut writer) {
        Ok(entries) => entries,
        Err(_) if writer.get_mut().gone => return Ok(()),
        Err(error) => return Err(error),
    };
    let summary =
        DumpSummary { entries, no_wrap, applied: Some(view.applied_index()), warnings: warnings(view, filter) };
    stream::send(replies, Ok(DumpReply { message: Some(dump_reply::Message::Summary(summary)) }));
    Ok(())
}

/// Returns why an export of `view` may not be what the user expects.
pub fn warnings(view: &ReadView, filter: Option<&Filter>) -> Vec<String> {
    let stale = "the references to a renamed or deleted entry were still being updated, so groups in this export \
                 may list its old name";
    let stale = (view.unfinished_repairs() > 0).then(|| stale.to_owned());
    filter.and_then(|filter| undefined::in_search(filter, view.schema())).into_iter().chain(stale).collect()
}

/// Writes the entries that match `filter`, and returns their number.
pub fn write_all(
    view: &ReadView,
    mut walk: Walk,
    filter: Option<&Filter>,
    writer: &mut Writer<impl Write>,
) -> Result<u64, OpError> {
    let mut entries = 0;
    let mut skipped = 0;
    loop {
        let mut written = Ok(());
        let more = walk.step(&mut |dn, entry| {
            written = match matches(view, dn, filter) {
                Ok(true) => {
                    entries += 1;
                    write(writer, dn, entry, view.schema())
                }
                Ok(false) => {
                    skipped += 1;
                    Ok(())
                }
                Err(error) => Err(error),
            };
        })?;
        written?;
        if skipped >= KEEPALIVE_ENTRIES || !more {
            skipped = 0;
            writer.get_mut().flush().map_err(failed)?;
        }
        if !more {
            return Ok(entries);
        }
    }
}

fn write(writer: &mut Writer<impl Write>, dn: &str, entry: &WalkedEntry<'_>, schema: &Schema) -> Result<(), OpError> {
    writer.dn(dn).map_err(failed)?;
    for attribute in entry.attributes() {
        let id = attribute.id();
        // Dumps serve as backups, so never omit an attribute silently.
        let attribute_type = schema.attribute_by_id(id).ok_or_else(|| {
            OpError::new(OpErrorKind::Internal, format!("{dn}: attribute number {} is not in the schema", id.0))
        })?;
        let description = format!("{}{}", attribute_type.name(), attribute.options_text());
        entry.values(&attribute, |value| writer.attribute(&description, value).map_err(failed))?;
    }
    writer.end_record().map_err(failed)
}

fn failed(error: std::io::Error) -> OpError {
    OpError::new(OpErrorKind::Internal, format!("writing LDIF: {error}"))
}

fn matches(view: &ReadView, dn: &str, filter: Option<&Filter>) -> Result<bool, OpError> {
    let Some(filter) = filter else { return Ok(true) };
    let request = SearchRequest {
        for_replica: false,
        memo: None,
        extras: Default::default(),
        base: dn,
        scope: Scope::Base,
        filter,
        selection: &[b"1.1"],
        types_only: true,
        manage_dsa_it: true,
        aliases: Deref::default(),
        subentries: None,
        size_limit: None,
        resume_after: None,
        page_size: None,
        large_bytes: 0,
    };
    let mut found = false;
    view.search(&request, &Identity::Admin, &mut || Check::Continue, &mut |_| {
        found = true;
        Flow::Continue
    })?;
    Ok(found)
}
