//! Sends a large append request without copying its commands.
//!
//! tonic encodes each message into one buffer, which it copies again when it grows. With a buffer
//! for each follower, a leader's memory would grow with the size of the cluster. So a large
//! request bypasses tonic, and follows tonic's own output as the end of the call's body.

use bindery_proto::raft as wire;
use bytes::{BufMut, Bytes, BytesMut};
use futures_util::{FutureExt, Stream, StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use tokio::sync::oneshot;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;
use tower::ServiceExt;
use wire::entry::Payload;

/// Batches of ordinary entries are smaller than this.
const LARGE_REQUEST_BYTES: usize = 4 << 20;

/// The field numbers in raft.proto that lead to a command's bytes.
const REQUEST_ENTRIES: u32 = 3;
const ENTRY_COMMAND: u32 = 3;
const COMMAND_PAYLOAD: u32 = 3;

/// The large request that ends a call, if there is one.
pub(super) struct Last(oneshot::Receiver<wire::AppendRequest>);

/// Ends `requests` before the first large one. openraft sends later ones in a new call, which is
/// needed anyway: the receiver's tonic keeps a buffer for the largest message until the call ends.
pub(super) fn split<S>(requests: S) -> (impl Stream<Item = wire::AppendRequest>, Last)
where
    S: Stream<Item = wire::AppendRequest> + Unpin,
{
    let (sender, receiver) = oneshot::channel();
    let small = stream::unfold((requests, sender), |(mut requests, sender)| async move {
        let request = requests.next().await?;
        if request.encoded_len() <= LARGE_REQUEST_BYTES {
            return Some((request, (requests, sender)));
        }
        // Nobody listens if the call has been abandoned.
        let _ = sender.send(request);
        None
    });
    (small, Last(receiver))
}

impl Last {
    /// Returns a channel for one call, which must send the other half of [`split`].
    pub fn appended_by(
        self,
        channel: Channel,
    ) -> impl GrpcService<Body, ResponseBody = Body, Future: Send, Error: Send> + Send {
        let mut last = Some(self);
        channel.map_request(move |request: http::Request<Body>| match last.take() {
            Some(last) => request.map(|body| last.after(body)),
            None => request,
        })
    }

    fn after(mut self, body: Body) -> Body {
        // The sender has had its last chance once `body` has ended.
        let last = async move { stream::iter(self.0.try_recv().into_iter().flat_map(pieces)) };
        let last = last.flatten_stream().map(|piece| Ok(Frame::data(piece)));
        Body::new(StreamBody::new(BodyStream::new(body).chain(last)))
    }
}

/// Returns `request` as one gRPC message, in pieces that share the bytes of its commands.
fn pieces(mut request: wire::AppendRequest) -> Vec<Bytes> {
    let length = u32::try_from(request.encoded_len()).expect("the log reader limits a batch");
    let entries = std::mem::take(&mut request.entries);
    let (mut pieces, mut head) = (Vec::new(), BytesMut::new());
    // The message is not compressed.
    head.put_u8(0);
    head.put_u32(length);
    // Fields may come in any order, so each message can end with the one that is nested in it.
    head.put_slice(&request.encode_to_vec());
    for mut entry in entries {
        open_field(REQUEST_ENTRIES, entry.encoded_len(), &mut head);
        let command = entry.payload.take_if(|payload| matches!(payload, Payload::Command(_)));
        head.put_slice(&entry.encode_to_vec());
        let Some(Payload::Command(mut command)) = command else { continue };
        open_field(ENTRY_COMMAND, command.encoded_len(), &mut head);
        let payload = std::mem::take(&mut command.payload);
        head.put_slice(&command.encode_to_vec());
        // The lengths above do not count an empty field.
        if !payload.is_empty() {
            open_field(COMMAND_PAYLOAD, payload.len(), &mut head);
            pieces.extend([head.split().freeze(), payload]);
        }
    }
    pieces.extend((!head.is_empty()).then(|| head.freeze()));
    pieces
}

fn open_field(number: u32, length: usize, out: &mut BytesMut) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;

    use super::*;

    /// `None` stands for a blank entry.
    fn request(sizes: &[Option<usize>]) -> wire::AppendRequest {
        let log_id = |index| Some(crate::codec::log_id_to_wire(&crate::types::make_log_id(7, 2, index)));
        let entries = sizes.iter().zip(1..).map(|(size, index)| {
            let command =
                |size| wire::Command { time_us: 5, random: vec![1; 16].into(), payload: vec![9; size].into() };
            let payload = size.map_or(Payload::Blank(wire::Empty {}), |size| Payload::Command(command(size)));
            wire::Entry { log_id: log_id(index), payload: Some(payload) }
        });
        wire::AppendRequest { prev: log_id(0), entries: entries.collect(), commit: log_id(0), ..Default::default() }
    }

    fn decode(message: &[u8]) -> wire::AppendRequest {
        let (prefix, rest) = message.split_at(5);
        assert_eq!(prefix, [&[0][..], &(rest.len() as u32).to_be_bytes()].concat());
        wire::AppendRequest::decode(rest).unwrap()
    }

    /// The length of a field takes another byte from 128 and from 16,384.
    fn size() -> impl Strategy<Value = usize> {
        prop_oneof![0..200_usize, 16_300..16_400_usize]
    }

    proptest! {
        #[test]
        fn the_pieces_decode_to_the_request(sizes in vec(option::of(size()), 0..6)) {
            prop_assert_eq!(decode(&pieces(request(&sizes)).concat()), request(&sizes));
        }
    }

    #[test]
    fn a_command_is_shared_instead_of_copied() {
        let request = request(&[Some(1000)]);
        let Some(Payload::Command(command)) = &request.entries[0].payload else { panic!("{request:?}") };
        assert_eq!(pieces(request.clone())[1].as_ptr(), command.payload.as_ptr());
    }

    #[tokio::test]
    async fn a_large_request_ends_the_body() {
        let requests = [10, LARGE_REQUEST_BYTES, 20].map(|size| request(&[Some(size)]));
        let (small, last) = split(stream::iter(requests.clone()));
        assert_eq!(small.collect::<Vec<_>>().await, requests[..1]);
        let body = last.after(Body::new("small".to_owned())).collect().await.unwrap().to_bytes();
        assert!(decode(body.strip_prefix(b"small").unwrap()) == requests[1]);
    }
}
