//! Decides what becomes of a login that was skipped because its client has stopped sending.
//!
//! Most such clients have given up. But a script may close its side and still read, or may have
//! sent writes that rely on the bind. Its login queues again, and is not skipped twice.

use bindery_wire::frame;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::{End, Session};
use crate::ldap::dispatch::{self, Interruption};
use crate::ldap::respond::Answer;
use crate::limits;
use crate::observe::activity::operations::Operation;

/// The tag of a SEQUENCE, and the start of a length in four bytes (X.690 8.1.3.5). Any response to
/// a bind can begin like this, so it reveals nothing about the outcome.
const PROBES: [u8; 3] = [0x30, 0x84, 0];

/// Why a skipped login is repeated.
pub(super) enum Retry {
    RequestsFollow,
    /// The client has accepted the [`PROBES`].
    ClientReads,
}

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

/// Rewrites the header of one `response`, so that it continues the [`PROBES`].
#[cold]
pub(super) fn continue_probes(response: &mut Vec<u8>) {
    let Some(first) = response.get(1) else { return };
    let header_bytes = 2 + usize::from(first.saturating_sub(0x80));
    let [_, length @ ..] = ((response.len() - header_bytes) as u32).to_be_bytes();
    response.splice(..header_bytes, length);
}

#[cfg(test)]
mod tests {
    use bindery_wire::client::ResponseMessage;
    use bindery_wire::{Limits, ResponseTag};

    use super::*;
    use crate::ldap::respond;

    #[test]
    fn the_probes_and_the_rest_form_the_same_response() {
        for length in 0..300 {
            let mut whole = Vec::new();
            respond::result(&mut whole, 7, ResponseTag::Bind, &Answer::unwilling("x".repeat(length)));
            let mut rest = whole.clone();
            continue_probes(&mut rest);
            let received = [&PROBES[..], &rest].concat();
            let decode = |bytes| ResponseMessage::decode(bytes, &Limits::DEFAULT).unwrap();
            assert_eq!(decode(&received), decode(&whole));
        }
    }
}
