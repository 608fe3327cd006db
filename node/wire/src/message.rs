//! Decodes the LDAPMessage envelope (RFC 4511 section 4.1.1).

use crate::ber::{Reader, Tlv, read};
use crate::control::{Control, Controls};
use crate::error::{DecodeError, DecodeErrorKind, MessageError};
use crate::limits::Limits;
use crate::list::List;
use crate::oid::control::TREE_DELETE;
use crate::request::Request;
use crate::tag::{CONTROLS, RequestTag};

/// A request with its envelope. Borrows from the bytes it was decoded from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestMessage<'a> {
    /// The message ID, from 0 to 2^31-1. Zero is reserved for unsolicited notifications, but the
    /// decoder leaves it to the server to reject it.
    pub id: i32,
    pub request: Request<'a>,
    /// All controls in the order sent, including unknown ones. Their values are not decoded.
    pub controls: Controls<'a>,
}

impl<'a> RequestMessage<'a> {
    /// Decodes one complete message, as delimited by [`crate::frame::next_message`].
    #[inline]
    pub fn decode(bytes: &'a [u8], limits: &Limits) -> Result<Self, MessageError> {
        let (id, request, controls) = decode_envelope(bytes, limits, |operation| {
            let Some(tag) = RequestTag::from_octet(operation.tag) else {
                return Err(operation.fault("protocolOp", DecodeErrorKind::UnknownOperation(operation.tag)));
            };
            Request::decode(tag, &operation, limits)
        })?;
        Ok(RequestMessage { id, request, controls })
    }

    /// Returns the type of the first request in `bytes`, which may still fail to decode.
    pub fn peek_tag(bytes: &[u8]) -> Option<RequestTag> {
        let mut message = Reader::new(bytes).sequence("LDAPMessage").ok()?;
        message.any("messageID").ok()?;
        RequestTag::from_octet(message.any("protocolOp").ok()?.tag)
    }
}

/// Finds the controls of a tree delete by Ruby's net-ldap, which sends them as a plain SEQUENCE.
/// It would delete entry by entry if the root DSE did not list the control. Any other SEQUENCE in
/// that place is an unknown extension, and is ignored.
#[cold]
fn mistagged_tree_delete<'a>(operation: u8, mut rest: Reader<'a>, limits: &Limits) -> Option<Controls<'a>> {
    let controls = List::<Control<'a>>::decode(rest.sequence("controls").ok()?, limits.controls, "controls").ok()?;
    let is_tree_delete = controls.iter().any(|control| control.oid == TREE_DELETE.as_bytes());
    (operation == RequestTag::Delete as u8 && is_tree_delete).then_some(controls)
}

/// Decodes the envelope and passes its protocolOp to `decode_operation`.
#[inline]
pub(crate) fn decode_envelope<'a, T>(
    bytes: &'a [u8],
    limits: &Limits,
    decode_operation: impl FnOnce(Tlv<'a>) -> Result<T, DecodeError>,
) -> Result<(i32, T, Controls<'a>), MessageError> {
    let (mut message_id, mut operation) = (None, None);
    let read = || {
        let mut outer = Reader::new(bytes);
        let mut message = outer.sequence("LDAPMessage")?;
        outer.finish("LDAPMessage")?;
        let id = message.expect(crate::ber::INTEGER, "messageID")?;
        let id = read::non_negative(&id, "messageID")?;
        message_id = Some(id);
        let protocol_op = message.any("protocolOp")?;
        operation = Some(protocol_op.tag);
        // Check the rest of the envelope before the operation. Otherwise a recoverable error in
        // the operation could hide a broken envelope, which must end the connection.
        let controls = match message.optional(CONTROLS, "controls")? {
            Some(controls) => List::<Control<'a>>::decode(controls.reader(), limits.controls, "controls")?,
            None if message.is_empty() => List::EMPTY,
            None => mistagged_tree_delete(protocol_op.tag, message, limits).unwrap_or(List::EMPTY),
        };
        message.skip_unknown("LDAPMessage")?;
        Ok((id, decode_operation(protocol_op)?, controls))
    };
    read().map_err(|cause| MessageError { message_id, operation, cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many controls count if a plain SEQUENCE with `content` follows `operation`.
    fn controls(operation: &[u8], content: &[u8]) -> usize {
        let message = tlv(0x30, &[b"\x02\x01\x01", operation, &tlv(0x30, content)].concat());
        RequestMessage::decode(&message, &Limits::default()).unwrap().controls.len()
    }

    fn tlv(tag: u8, content: &[u8]) -> Vec<u8> {
        [&[tag, content.len() as u8], content].concat()
    }

    #[test]
    fn only_a_tree_delete_may_send_its_controls_as_a_plain_sequence() {
        let critical = |oid: &str| tlv(0x30, &[&tlv(0x04, oid.as_bytes())[..], b"\x01\x01\xff"].concat());
        let (delete, unbind) = (tlv(0x4a, b"o=a"), tlv(0x42, b""));
        assert_eq!(controls(&delete, &critical(TREE_DELETE)), 1);
        assert_eq!(controls(&delete, &critical("1.2.3")), 0);
        assert_eq!(controls(&delete, b"\x02\x01\x07"), 0);
        assert_eq!(controls(&unbind, &critical(TREE_DELETE)), 0);
    }
}
