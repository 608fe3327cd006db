//! Waits for a client's input, and sizes the buffer that receives it.

use std::time::{Duration, Instant};

use bindery_wire::frame;
use tokio::io::AsyncReadExt;
use tokio::time::sleep;

use super::{End, Session, large_message_time};
use crate::host::client_threads;
use crate::ldap::large::{LargePermit, RECEIVED_COPIES};
use crate::limits;

impl Session {
    /// Drops the requests that have been served from the buffer.
    pub(super) fn forget_served(&mut self) {
        self.input.drain(..self.start);
        self.start = 0;
    }

    /// Releases the buffer of a large request that has been decoded, and returns its permit.
    pub(super) fn forget_large_request(&mut self) -> Option<LargePermit> {
        let (permit, _) = self.incoming.take()?;
        self.forget_served();
        self.input.shrink_to(limits::READ_BUFFER_BYTES);
        Some(permit)
    }

    /// Waits for more input. The buffer grows to hold at most one message of the maximum size.
    pub(super) async fn read_more(&mut self) -> Result<(), End> {
        let was_full = !self.input.is_empty() && self.input.len() == self.input.capacity();
        self.forget_served();
        if self.input.is_empty() && self.input.capacity() > self.buffers.kept_input_bytes {
            self.input = Vec::new();
        }
        let timeout = self.reserve_input(was_full).await?;
        let read = match self.read_while_active().await {
            Some(read) => Some(read),
            // A connection with followers is not idle, and must not be evicted.
            None if self.can_follow() => Some(self.stream.read_buf(&mut self.input).await),
            None => {
                let read = self.stream.read_buf(&mut self.input);
                self.connection.wait_for_client(true, timeout, read).await
            }
        };
        match read {
            Some(Ok(0)) => Err(End::Closed),
            Some(Ok(_)) => {
                self.is_active = true;
                client_threads::note_input();
                Ok(())
            }
            Some(Err(_)) => Err(End::Broken),
            None => Err(End::Stalled),
        }
    }

    /// If the task has changed runtimes, moves the socket and the tick there too. Otherwise each
    /// request would wake two threads.
    fn follow_task(&mut self) {
        let reactor = client_threads::current_reactor();
        if reactor != self.reactor && self.stream.watch_here().is_ok() {
            (self.reactor, self.tick) = (reactor, None);
        }
    }

    /// Waits for input until a whole tick has passed without any. Then frees the buffers, because
    /// idle connections are too numerous to keep large ones. Returns `None` if the caller still
    /// has to read.
    async fn read_while_active(&mut self) -> Option<std::io::Result<usize>> {
        if self.incoming.is_some() {
            return None;
        }
        loop {
            self.follow_task();
            if let Some(tick) = &mut self.tick {
                tokio::select! {
                    biased;
                    read = self.stream.read_buf(&mut self.input) => return Some(read),
                    () = tick => {}
                }
            }
            let interval = if self.reactor.is_some() { limits::REACTOR_ACTIVITY_TICK } else { limits::ACTIVITY_TICK };
            self.tick = std::mem::take(&mut self.is_active).then(|| Box::pin(sleep(interval)));
            if self.tick.is_none() {
                break;
            }
        }
        // After such a pause, any wait moves the task to the pool.
        client_threads::keep_step().await;
        self.follow_task();
        (self.connection.output, self.connection.last_bind) = Default::default();
        if self.input.is_empty() {
            self.input = Vec::with_capacity(limits::SHORT_BUFFER_BYTES);
        }
        None
    }

    /// Grows the input buffer and returns the timeout for the next read. For a large message,
    /// waits for a permit and then allocates the full size. If the buffer `was_full` after the
    /// last read, the socket probably holds more.
    async fn reserve_input(&mut self, was_full: bool) -> Result<Duration, End> {
        // Ignore framing errors here, because `serve_received` reports them.
        let max = self.connection.message_bytes_max();
        let size = frame::message_size(&self.input, max).ok().flatten().unwrap_or(0);
        if size <= self.buffers.free_bytes {
            self.incoming = None;
            if self.input.is_empty() && !was_full {
                self.input.reserve_exact(limits::SHORT_BUFFER_BYTES);
            } else if !self.buffers.has_share {
                // The incomplete request is all that the buffer holds, and it fits.
                self.input.reserve_exact(limits::READ_BUFFER_BYTES.saturating_sub(self.input.len()));
            } else if self.input.capacity() - self.input.len() < limits::READ_BUFFER_BYTES {
                self.input.reserve(self.input.len().max(limits::READ_BUFFER_BYTES));
            }
            return Ok(self.connection.idle_limit());
        }
        // Never wait for a permit while holding another, or connections could deadlock.
        let (permit, began) = match self.incoming.take().filter(|(permit, _)| permit.bytes() == size) {
            Some(held) => held,
            None => {
                let anonymous = self.connection.is_anonymous();
                let permit = self.connection.server.large.take(anonymous, size, RECEIVED_COPIES).await;
                (permit.borrowing(&self.connection.server.reads.latest()), Instant::now())
            }
        };
        self.incoming = Some((permit, began));
        let missing = size.saturating_sub(self.input.len()).max(limits::READ_BUFFER_BYTES);
        self.input.reserve_exact(missing);
        // Base the deadline on the bytes received, not on the announced size, because other
        // clients may be waiting for the memory.
        let left = large_message_time(self.input.len()).saturating_sub(began.elapsed());
        if left.is_zero() { Err(End::Stalled) } else { Ok(left.min(limits::LARGE_MESSAGE_STALL)) }
    }
}
