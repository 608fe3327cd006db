//! Reads the requests of one connection and writes the responses in the same order.
//!
//! The session serves all complete requests in its buffer before it reads again, and sends their
//! responses together. A long search runs in slices. Between slices, the session flushes results,
//! checks for Abandon and Unbind, and yields to other tasks.

mod departure;
mod followers;
mod input;
mod probe;
mod search;
mod stop;

use std::io::ErrorKind;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_wire::frame;
use bindery_wire::oid::extended::START_TLS;
use futures_util::FutureExt;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;
use tokio::time::Sleep;

use self::probe::Retry;
use super::chain;
use super::connection::Connection;
use super::dispatch::{self, Step};
use super::handshake;
use super::large::LargePermit;
use super::link::Link;
use super::op::follow::Follower;
use super::op::search::Started;
use super::respond::{self, Answer};
use super::server::Server;
use crate::host::client_threads;
use crate::host::prefetch::prefetch;
use crate::limits;
use crate::net::transport::Transport;
use crate::observe::activity::operations::Operation;

/// The limits on the buffers of a session.
struct Buffers {
    /// Whether the connection has a share of the memory for buffers: see `ldap::slots`.
    has_share: bool,
    /// The largest request that the session receives without a permit.
    free_bytes: usize,
    /// How much input the session buffers during a search. The rest stays in the socket.
    lookahead_bytes: usize,
    /// The largest buffers that it keeps between requests.
    kept_input_bytes: usize,
    kept_output_bytes: usize,
}

const AMPLE: Buffers = Buffers {
    has_share: true,
    free_bytes: limits::MESSAGE_BYTES_FREE,
    lookahead_bytes: 32 << 10,
    kept_input_bytes: 16 * limits::READ_BUFFER_BYTES,
    kept_output_bytes: 2 * limits::WRITE_BUFFER_BYTES,
};

const LEAN: Buffers = Buffers {
    has_share: false,
    free_bytes: limits::READ_BUFFER_BYTES,
    lookahead_bytes: limits::READ_BUFFER_BYTES / 2,
    kept_input_bytes: limits::READ_BUFFER_BYTES,
    kept_output_bytes: limits::READ_BUFFER_BYTES,
};

/// The reason why a session ends without a further response.
enum End {
    /// The client closed the connection or sent Unbind.
    Closed,
    /// A read or write did not complete, or the connection was evicted.
    Stalled,
    /// The socket has failed for good, so no later response can reach the client.
    Broken,
}

/// The session's next step after it has served the buffered requests.
enum Next {
    /// Read more requests.
    Read,
    /// Serve more requests, which have been received already.
    Serve,
    /// Perform the TLS handshake.
    Handshake,
    /// Close the connection.
    Close,
}

/// One client's connection.
pub struct Session {
    stream: Transport,
    /// Received bytes. Those from `start` onwards have not been served yet.
    input: Vec<u8>,
    start: usize,
    /// The memory reserved for the current large request, and the time at which it was granted.
    incoming: Option<(LargePermit, Instant)>,
    connection: Connection,
    /// The searches that wait for changes.
    followers: Vec<Follower>,
    /// When the followers last saw a change or checked the quorum.
    checked: Instant,
    /// Their last wait for a change was shorter than [`limits::FOLLOW_PAUSE`].
    changes_are_frequent: bool,
    buffers: &'static Buffers,
    /// Runs while the client is active, so that a request arms no timer of its own.
    tick: Option<Pin<Box<Sleep>>>,
    /// Input has arrived since the tick was set.
    is_active: bool,
    /// The reactor that watches the socket, if the pool does not.
    reactor: Option<usize>,
    /// The last request was a long search. The next is probably one too, so other long searches
    /// do not pause for it.
    was_long: bool,
}

impl Session {
    /// Creates an anonymous session.
    pub fn new(server: Arc<Server>, stream: Transport, link: Link, is_lean: bool) -> Session {
        Session::over(stream, Connection::new(server, link), if is_lean { &LEAN } else { &AMPLE })
    }

    fn over(stream: Transport, connection: Connection, buffers: &'static Buffers) -> Session {
        Session {
            stream,
            input: Vec::new(),
            start: 0,
            incoming: None,
            followers: Vec::new(),
            checked: Instant::now(),
            changes_are_frequent: false,
            buffers,
            tick: None,
            is_active: false,
            reactor: None,
            was_long: false,
            connection,
        }
    }

    /// Serves the connection until either side ends it.
    #[expect(clippy::manual_async_fn, reason = "the future of an `async fn` would hold `self` twice")]
    pub fn run(mut self, stop: watch::Receiver<bool>) -> impl Future<Output = ()> {
        async move {
            let mut stopped = std::pin::pin!(stop::stopped(stop));
            loop {
                match self.serve_received().await {
                    Ok(Next::Read) => {}
                    Ok(Next::Serve) if stopped.as_mut().now_or_never().is_some() => return self.close().await,
                    Ok(Next::Serve) if !self.owes_quorum_check() => continue,
                    // `wait` then only checks the quorum.
                    Ok(Next::Serve) => {}
                    Ok(Next::Handshake) => match Box::pin(self.start_tls()).await {
                        Some(session) => self = session,
                        None => return,
                    },
                    Ok(Next::Close) => return self.close().await,
                    // Send nothing more. A failed write may have sent part of a message, and the
                    // client would read further bytes as its continuation.
                    Err(End::Closed | End::Stalled | End::Broken) => return,
                }
                let read = tokio::select! {
                    read = self.wait() => Some(read),
                    () = &mut stopped => None,
                };
                match read {
                    Some(Ok(())) => {
                        self.prefetch();
                        client_threads::keep_step().await;
                    }
                    Some(Err(End::Stalled)) if self.incoming.is_some() => {
                        return self.connection.log_closing("a large request arrives too slowly");
                    }
                    Some(Err(_)) => return,
                    // Send no Notice of Disconnection. libldap would report it as the response to
                    // the next request, and applications reconnect only after "server down".
                    None => return self.close().await,
                }
            }
        }
    }

    /// Lets the processor load what the response will need, while other connections read.
    fn prefetch(&mut self) {
        /// Enough for a person's entry.
        const RESPONSE_BYTES: usize = 1536;
        if let Some(tick) = &self.tick {
            prefetch::<Sleep>(tick);
        }
        let space = self.connection.output.spare_capacity_mut();
        prefetch(&space[..space.len().min(RESPONSE_BYTES)]);
    }

    /// Flushes the output and closes the connection.
    async fn close(&mut self) {
        if self.flush().await.is_ok() {
            // Sending `close_notify` blocks if the client has stopped reading.
            let _ = tokio::time::timeout(limits::TLS_CLOSE_TIMEOUT, self.stream.shutdown()).await;
        }
    }

    /// Upgrades the connection to TLS (RFC 4511 4.14). The client keeps its identity, a choice
    /// that RFC 4513 3.1.2 leaves to the server.
    async fn start_tls(self) -> Option<Session> {
        let Session { stream, mut connection, buffers, reactor, .. } = self;
        let (Transport::Tcp(stream), Some(tls)) = (stream, &connection.server.tls) else { return None };
        let Server { handshakes, idle, .. } = &*connection.server;
        match handshake::in_turn(handshakes, idle, !connection.is_anonymous(), stream, |stream| tls.accept(stream))
            .await
        {
            Ok((stream, channel)) => {
                connection.link.tls = Some(Box::new(channel));
                // A login must not begin outside TLS and end inside.
                connection.scram = None;
                Some(Session { reactor, ..Session::over(Transport::Tls(Box::new(stream)), connection, buffers) })
            }
            Err(error) => {
                connection.log_closing(format_args!("StartTLS: {error}"));
                None
            }
        }
    }

    /// Fails unless the connection can be upgraded to TLS now.
    fn may_start_tls(&self) -> Result<(), Answer> {
        if self.connection.server.tls.is_none() || matches!(self.stream, Transport::Unix(_)) {
            return Err(Answer::protocol("TLS is not set up here"));
        }
        if self.connection.link.tls.is_some() {
            return Err(Answer::out_of_order("this connection is under TLS already"));
        }
        if !self.followers.is_empty() {
            return Err(Answer::out_of_order("abandon the open searches before StartTLS"));
        }
        // An attacker on the network could have injected these bytes, to have them treated as if
        // they had arrived over TLS.
        if self.start < self.input.len() {
            return Err(Answer::out_of_order("nothing may follow StartTLS before its answer"));
        }
        Ok(())
    }

    /// Serves the complete requests in the buffer and flushes the responses.
    async fn serve_received(&mut self) -> Result<Next, End> {
        self.connection.begin();
        let (mut retry, mut flushed, mut next, mut first_search) = (None, self.connection.began, Next::Read, None);
        loop {
            // Searches read ahead, so discard served requests here too.
            if self.start >= self.buffers.lookahead_bytes {
                self.forget_served();
            }
            let frame = frame::next_message(&self.input[self.start..], self.connection.message_bytes_max());
            let length = match frame {
                Ok(Some(length)) => length,
                Ok(None) => break,
                Err(error) => {
                    self.refuse_frame(error);
                    return Ok(Next::Close);
                }
            };
            // The request borrows the buffer, so move the buffer out of `self` while serving it.
            let buffer = std::mem::take(&mut self.input);
            let (begin, end) = (self.start, self.start + length);
            if !std::mem::take(&mut self.was_long) {
                self.connection.server.lane.note_request();
            }
            let message = &buffer[begin..end];
            if !self.followers.is_empty() {
                self.interrupt_followers(message);
            }
            // A large request leaves the buffer, so it could not be repeated.
            let stream = (retry.is_none() && length <= self.buffers.free_bytes).then_some(&self.stream);
            let step = dispatch::serve(&mut self.connection, message, stream).await;
            if let Some(Retry::ClientReads) = retry.take() {
                probe::continue_probes(&mut self.connection.output);
            }
            self.start = end;
            self.input = buffer;
            let permit = if length > self.buffers.free_bytes { self.forget_large_request() } else { None };
            // A response may need a permit too, and waiting for one while holding another could
            // deadlock.
            let permit = permit.filter(|_| matches!(step, Step::Write(_)));
            let is_search = matches!(step, Step::Search(_));
            match step {
                Step::Answered => {}
                Step::Write(write) if length <= limits::CHAINED_BYTES && end < self.input.len() => {
                    self.start += Box::pin(chain::finish(*write, &mut self.connection, &self.input[end..])).await;
                    // A chain is only as long as one read.
                    self.input.reserve_exact(self.buffers.lookahead_bytes.saturating_sub(self.input.len()));
                }
                Step::Write(write) => {
                    Box::pin(write.finish(&mut self.connection)).await;
                    drop(permit);
                }
                Step::Search(Started::Search(mut search)) => {
                    self.run_search(&mut *search).await?;
                    search.recycle();
                }
                Step::Search(Started::Follower(follower)) => Box::pin(self.follow(*follower)).await?,
                Step::Skipped(what) => {
                    retry = Some(Box::pin(self.require_client(what.into())).await?);
                    self.start = begin;
                }
                // A client that has stopped sending may still read the earlier responses.
                Step::Unbind => return self.flush().await.and(Err(End::Closed)),
                Step::Disconnect => return Ok(Next::Close),
                Step::StartTls(id) => {
                    let allowed = self.may_start_tls();
                    let answer = allowed.as_ref().err().cloned().unwrap_or_else(Answer::success);
                    respond::start_tls(&mut self.connection.output, id, &answer);
                    self.connection.answered(Operation::Extended, &answer, None, |_| format!("{START_TLS} StartTLS"));
                    if allowed.is_ok() {
                        // The first request under TLS may come at any later time.
                        self.connection.forget_view();
                        self.flush().await?;
                        return Ok(Next::Handshake);
                    }
                }
            }
            self.connection.end_request();
            // Overlapping searches could go on for ever, but followers and a stop need a turn. The
            // time counts from the first answer, so that searches still share a slow barrier.
            if is_search && self.is_overdue(*first_search.get_or_insert(self.connection.began)) {
                next = Next::Serve;
                break;
            }
            let is_full = self.connection.output.len() >= self.flush_threshold();
            if is_full || self.is_overdue(flushed) {
                match self.flush().await {
                    Ok(()) => {}
                    // Some scripts leave without reading, and still rely on their writes.
                    Err(End::Broken) if !is_full => {}
                    Err(end) => return Err(end),
                }
                // Do not charge the wait for the client to the next request.
                self.connection.begin();
                flushed = self.connection.began;
            }
        }
        if self.can_follow() {
            Box::pin(self.serve_followers()).await?;
        }
        // The next read brings requests that may have arrived after this view's barrier.
        self.connection.forget_view();
        // No budget covers the responses that wait here, so only small ones do.
        if (1..=limits::READ_BUFFER_BYTES).contains(&self.connection.output.len()) {
            client_threads::keep_step().await;
        }
        match self.flush().await {
            // The socket may still hold the writes of a client that has left.
            Ok(()) | Err(End::Broken) => Ok(next),
            Err(end) => Err(end),
        }
    }

    fn refuse_frame(&mut self, error: frame::FrameError) {
        /// The first byte that a TLS client sends.
        const TLS_HANDSHAKE: u8 = 0x16;
        let advice = match error {
            frame::FrameError::TooLarge { .. } if self.connection.is_anonymous() => "; bind first",
            frame::FrameError::TooLarge { .. } => "; send smaller values, or fewer in each request",
            frame::FrameError::NotASequence(TLS_HANDSHAKE) => "; the client may use ldaps:// on an ldap:// port",
            _ => "",
        };
        self.connection.log_closing(format_args!("{error}{advice}"));
        respond::disconnect(&mut self.connection.output, respond::Disconnect::Frame(error));
    }

    /// Returns whether the client has waited too long for responses, and has sent more requests.
    fn is_overdue(&self, since: Instant) -> bool {
        self.start < self.input.len()
            && self.connection.began - since >= limits::RESPONSE_HOLD
            && !self.stream.is_closed()
    }

    /// Returns the output size at which the session flushes.
    fn flush_threshold(&self) -> usize {
        limits::WRITE_BUFFER_BYTES.min(self.connection.server.unsent.share())
    }

    /// Sends all buffered responses.
    async fn flush(&mut self) -> Result<(), End> {
        self.flush_within(limits::WRITE_STALL).await
    }

    async fn flush_within(&mut self, timeout: Duration) -> Result<(), End> {
        if self.connection.output.is_empty() {
            return Ok(());
        }
        let mut output = std::mem::take(&mut self.connection.output);
        // A larger response has a permit of its own.
        let is_unbudgeted = output.len() <= 2 * limits::SEARCH_SLICE_BYTES;
        let written = {
            let mut write = std::pin::pin!(async {
                self.stream.write_all(&output).await?;
                // The TLS layer has a buffer of its own.
                self.stream.flush().await
            });
            match write.as_mut().now_or_never() {
                Some(written) => Some(written),
                None if !self.buffers.has_share
                    && is_unbudgeted
                    && !self.connection.server.unsent.has_room(output.capacity()) =>
                {
                    None
                }
                None => {
                    self.connection.forget_view();
                    let _waiting = is_unbudgeted.then(|| self.connection.server.unsent.wait(output.capacity()));
                    self.connection.wait_for_client(false, timeout, write).await
                }
            }
        };
        match written {
            Some(Ok(())) => {}
            Some(Err(error)) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                return Err(End::Broken);
            }
            Some(Err(_)) => return Err(End::Stalled),
            None => {
                self.connection.log_closing("the client does not read its responses");
                return Err(End::Stalled);
            }
        }
        if output.capacity() <= self.buffers.kept_output_bytes {
            output.clear();
            self.connection.output = output;
        }
        Ok(())
    }
}

/// Returns the time allowed for sending or receiving `bytes` of a large message.
fn large_message_time(bytes: usize) -> Duration {
    limits::LARGE_MESSAGE_STALL + Duration::from_secs((bytes / limits::LARGE_MESSAGE_BYTES_PER_SECOND) as u64)
}
