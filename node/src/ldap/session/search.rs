//! Runs a search slice by slice, and watches its connection in between.

use std::pin::pin;
use std::time::{Duration, Instant};

use bindery_wire::{ResponseTag, frame};
use futures_util::FutureExt;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::{End, Session, large_message_time};
use crate::host::client_threads;
use crate::ldap::dispatch::{self, Interruption};
use crate::ldap::large::{LargePermit, SENT_COPIES};
use crate::ldap::op::query::{Slice, Sliced};
use crate::ldap::respond::{self, Answer};
use crate::limits;

impl Session {
    /// Runs a search. Requests that arrive in the meantime are served afterwards, but an Abandon
    /// or a Cancel of this search, an Unbind or the end of the connection stops it.
    pub(super) async fn run_search(&mut self, search: &mut impl Sliced) -> Result<Slice, End> {
        let slice = search.slice(&mut self.connection);
        if self.connection.turn.take().is_none() && matches!(slice, Slice::Done | Slice::Waiting) {
            return Ok(slice);
        }
        Box::pin(self.run_costly(search, slice)).await
    }

    /// Passes on the outcome of sending what `slice` has found. A search whose client has gone
    /// must still appear in the access log, with the entries that it was sent.
    fn sent(&mut self, search: &mut impl Sliced, slice: &Slice, outcome: Result<(), End>) -> Result<(), End> {
        if outcome.is_err() && matches!(slice, Slice::More | Slice::Large(_)) {
            search.query().account(&mut self.connection, &Answer::canceled());
        }
        outcome
    }

    /// Continues after a first `slice` that took a turn or did not finish the search.
    async fn run_costly(&mut self, search: &mut impl Sliced, mut slice: Slice) -> Result<Slice, End> {
        let server = self.connection.server.clone();
        let (mut scanned, mut slices, mut pause) = (self.start, 1_u32, Duration::ZERO);
        // The search renews its view regularly. The cached view must not pin the old version, or
        // serve the requests that arrive from now on.
        self.connection.forget_view();
        loop {
            let outcome = search.wait(self.flush()).await;
            self.sent(search, &slice, outcome)?;
            // Every connection may be waiting for a turn, and no budget covers their buffers.
            self.connection.output = Vec::new();
            client_threads::expect_long_work();
            // Let the runtime poll the sockets, also between searches that were sent together.
            tokio::task::yield_now().await;
            let mut outgoing = None;
            match slice {
                Slice::Done | Slice::Waiting => return Ok(slice),
                Slice::Large(bytes) => {
                    let permit =
                        search.wait(server.large.take(self.connection.is_anonymous(), bytes, SENT_COPIES)).await;
                    outgoing = Some(permit.borrowing(&server.reads.latest()));
                    search.query().allow_large(bytes);
                }
                Slice::More => {
                    if !pause.is_zero() {
                        server.activity.operations.paused();
                    }
                    let turn = search.wait(server.lane.turn(self.connection.client(), pause)).await;
                    let open = self.read_ahead();
                    let id = search.query().message_id;
                    let interruption = self.interruption(id, &mut scanned);
                    if open.is_err() || interruption.is_some() {
                        if interruption == Some(Interruption::Cancel(id)) {
                            respond::result(
                                &mut self.connection.output,
                                id,
                                ResponseTag::SearchDone,
                                &Answer::canceled(),
                            );
                            self.connection.canceled.push(id);
                        }
                        search.query().account(&mut self.connection, &Answer::canceled());
                        return open.map(|()| Slice::Done);
                    }
                    self.connection.turn = Some(turn);
                }
            }
            let (began, mark) = (Instant::now(), server.lane.watch());
            slice = search.slice(&mut self.connection);
            self.connection.turn = None;
            slices = slices.saturating_add(1);
            self.was_long = slices >= limits::SHORT_SEARCH_SLICES;
            if self.was_long {
                pause = server.lane.pause(began.elapsed(), mark);
            }
            // The large entry is now in the output buffer. Send it before releasing its permit.
            if let Some(permit) = outgoing {
                let outcome = search.wait(self.send_large(permit)).await;
                self.sent(search, &slice, outcome)?;
                search.query().allow_large(0);
            }
        }
    }

    /// Sends the output, for which `permit` has reserved memory. Parks it if the client is slow.
    async fn send_large(&mut self, mut permit: LargePermit) -> Result<(), End> {
        let (server, output) = (self.connection.server.clone(), &self.connection.output);
        // Anonymous clients wait only for each other, and must not shrink the page cache.
        let (mut may_park, held_bytes) = (!self.connection.is_anonymous(), output.capacity());
        // Enforce the minimum rate, because other clients may be waiting for the memory.
        let mut sending = pin!(self.flush_within(large_message_time(output.len())));
        let mut patience = limits::PARK_AFTER;
        while may_park {
            if let Ok(outcome) = timeout(patience, &mut sending).await {
                return outcome;
            }
            // Even a failed attempt may evict pages.
            patience = limits::LARGE_MESSAGE_STALL.min(2 * patience);
            may_park = !server.large.park(&mut permit, held_bytes, &server.reads.latest());
        }
        sending.await
    }

    /// Reads any available input without blocking.
    fn read_ahead(&mut self) -> Result<(), End> {
        if self.input.len() - self.start >= self.buffers.lookahead_bytes {
            return if self.stream.is_closed() { Err(End::Closed) } else { Ok(()) };
        }
        self.input.reserve(limits::READ_BUFFER_BYTES);
        match self.stream.read_buf(&mut self.input).now_or_never() {
            Some(Ok(0)) => Err(End::Closed),
            Some(Err(_)) => Err(End::Broken),
            None | Some(Ok(_)) => Ok(()),
        }
    }

    /// Returns the first complete request at or after `scanned` that ends the search (RFC 4511
    /// 4.11, RFC 3909). Advances `scanned`.
    fn interruption(&self, message_id: i32, scanned: &mut usize) -> Option<Interruption> {
        let endings = [Interruption::Abandon(message_id), Interruption::Cancel(message_id), Interruption::Unbind];
        while let Ok(Some(length)) = frame::next_message(&self.input[*scanned..], self.connection.message_bytes_max()) {
            let message = &self.input[*scanned..*scanned + length];
            *scanned += length;
            if let Some(ending) = dispatch::interruption(message).filter(|own| endings.contains(own)) {
                return Some(ending);
            }
        }
        None
    }
}
