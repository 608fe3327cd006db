//! Decides what becomes of a login that was skipped because its client has stopped sending.
//!
//! Most such clients have given up. But a script may close its side and still read, or may have
//! sent writes that rely on the bind. Its login queues again, and is not skipped twice.

use bindery_wire::frame;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::probe::{PROBES, Retry};
use super::{End, Session};
use crate::ldap::dispatch::{self, Interruption};
use crate::ldap::respond::Answer;
use crate::limits;
use crate::observe::activity::operations::Operation;

impl Session {
    /// Ends the session if nobody needs the skipped login `what`.
    pub(super) async fn require_client(&mut self, what: String) -> Result<Retry, End> {
        // The requests that are read now may have arrived after the view's barrier.
        self.connection.forget_view();
        if self.has_further_requests().await {
            return Ok(Retry::RequestsFollow);
        }
        // Only a write tells the two kinds of client apart: a closed socket answers with a reset.
        // A load balancer notices that at its second write, and may pass it on after the third.
        for probe in PROBES {
            self.connection.output.push(probe);
            if self.flush().await.is_err() || timeout(limits::RESET_WAIT, self.stream.failed()).await.is_ok() {
                self.connection.answered(Operation::Bind, &Answer::canceled(), None, |_| what);
                return Err(End::Closed);
            }
        }
        Ok(Retry::ClientReads)
    }

    /// The client has closed its side, so no read waits for it.
    async fn has_further_requests(&mut self) -> bool {
        while self.input.len() - self.start < limits::SHORT_BUFFER_BYTES {
            self.input.reserve_exact(limits::SHORT_BUFFER_BYTES);
            if !matches!(self.stream.read_buf(&mut self.input).await, Ok(1..)) {
                return !only_gives_up(&self.input[self.start..]);
            }
        }
        true
    }
}

/// Libraries send Abandon and Unbind when they give up.
fn only_gives_up(mut input: &[u8]) -> bool {
    while let Ok(Some(length)) = frame::next_message(input, input.len())
        && let Some(Interruption::Abandon(_) | Interruption::Unbind) = dispatch::interruption(&input[..length])
    {
        input = &input[length..];
    }
    input.is_empty()
}
