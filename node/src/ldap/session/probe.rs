//! Begins a response before its outcome is known, to learn whether the client still reads.

use bindery_wire::frame;

/// The tag of a SEQUENCE, and the start of a length in four bytes (X.690 8.1.3.5). Any response to
/// a bind can begin like this, so it reveals nothing about the outcome.
pub(super) const PROBES: [u8; 3] = [0x30, 0x84, 0];

/// Why a skipped login is repeated.
pub(super) enum Retry {
    RequestsFollow,
    /// The client has accepted the [`PROBES`].
    ClientReads,
}

/// Rewrites the header of one `response`, so that it continues the [`PROBES`].
#[cold]
pub(super) fn continue_probes(response: &mut Vec<u8>) {
    let Some(header_bytes) = frame::header_size(response) else { return };
    let [_, length @ ..] = ((response.len() - header_bytes) as u32).to_be_bytes();
    response.splice(..header_bytes, length);
}

#[cfg(test)]
mod tests {
    use bindery_wire::client::ResponseMessage;
    use bindery_wire::{Limits, ResponseTag};

    use super::*;
    use crate::ldap::respond::{self, Answer};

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
