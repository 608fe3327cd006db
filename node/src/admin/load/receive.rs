//! Receives chunks from the client, and presents them to the parser as a byte stream.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};
use std::sync::Arc;
use std::time::Duration;

use bindery_proto::admin::{LoadRequest, load_request};
use bytes::{Buf, Bytes};
use tokio::sync::mpsc;
use tonic::Streaming;

use super::notes::Remark;
use super::progress::Counters;

/// A load whose client is idle for this long is aborted, because it blocks other loads.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The largest chunk that the protocol allows.
const CHUNK_BYTES_MAX: usize = 1 << 20;
/// A smaller input takes less than a second in batches, which blocks no other write.
const LARGE_BYTES: usize = 4 << 20;
/// Bounds the memory for reading ahead, however small the chunks are.
const AHEAD_CHUNKS_MAX: usize = 4096;

const CUT_OFF: &str = "the input was cut off";

/// A piece of the input, its end, or the reason why it broke off.
pub enum Chunk {
    Data(Bytes),
    End,
    Broken(String),
}

/// Forwards chunks until the input ends or the receiver is dropped. With `whole_lines`, input
/// that ends in the middle of a line counts as cut off. Otherwise it only gets a remark, because
/// many editors save files that way.
pub async fn run(
    mut requests: Streaming<LoadRequest>,
    chunks: mpsc::Sender<Chunk>,
    whole_lines: bool,
    counters: Arc<Counters>,
) {
    let mut is_in_line = false;
    loop {
        let chunk = match tokio::time::timeout(IDLE_TIMEOUT, requests.message()).await {
            Err(_) => Chunk::Broken(format!("no input arrived for {} minutes", IDLE_TIMEOUT.as_secs() / 60)),
            Ok(Err(status)) => Chunk::Broken(format!("the client disconnected: {}", status.message())),
            Ok(Ok(None)) => Chunk::Broken(CUT_OFF.to_owned()),
            Ok(Ok(Some(request))) => match request.message {
                Some(load_request::Message::Data(data)) if data.len() <= CHUNK_BYTES_MAX => {
                    is_in_line = data.last().map_or(is_in_line, |last| *last != b'\n');
                    Chunk::Data(data)
                }
                Some(load_request::Message::Data(_)) => Chunk::Broken("a chunk is too large".to_owned()),
                Some(load_request::Message::End(_)) if whole_lines && is_in_line => {
                    Chunk::Broken("its last line has no line break; add one if the file is complete".to_owned())
                }
                Some(load_request::Message::End(_)) => {
                    if is_in_line {
                        counters.remarks.add(Remark::OpenLastLine, 0);
                    }
                    Chunk::End
                }
                Some(load_request::Message::Begin(_) | load_request::Message::ExtendedBegin(_)) | None => {
                    Chunk::Broken("unexpected message".to_owned())
                }
            },
        };
        let last = !matches!(chunk, Chunk::Data(_));
        if chunks.send(chunk).await.is_err() || last {
            return;
        }
    }
}

/// The chunks of one input.
pub struct Chunks {
    /// Those that [`Chunks::is_large`] has taken from the channel.
    ahead: VecDeque<Chunk>,
    rest: mpsc::Receiver<Chunk>,
}

impl Chunks {
    pub fn new(rest: mpsc::Receiver<Chunk>) -> Chunks {
        Chunks { ahead: VecDeque::new(), rest }
    }

    /// Reads ahead until it knows whether the input has at least [`LARGE_BYTES`].
    pub async fn is_large(&mut self) -> bool {
        let mut bytes = 0;
        while bytes < LARGE_BYTES && self.ahead.len() < AHEAD_CHUNKS_MAX {
            self.ahead.extend(self.rest.recv().await.or(Some(Chunk::Broken(CUT_OFF.to_owned()))));
            let Some(Chunk::Data(data)) = self.ahead.back() else { return false };
            bytes += data.len();
        }
        bytes >= LARGE_BYTES
    }
}

/// A blocking reader over the chunks. It reports truncated input as an error, never as end of
/// file.
pub struct Input<'a> {
    chunks: Chunks,
    present: Bytes,
    ended: bool,
    counters: &'a Counters,
}

impl Input<'_> {
    pub fn new(chunks: Chunks, counters: &Counters) -> Input<'_> {
        Input { chunks, present: Bytes::new(), ended: false, counters }
    }
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let available = self.fill_buf()?;
        let length = available.len().min(buffer.len());
        buffer[..length].copy_from_slice(&available[..length]);
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for Input<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.present.is_empty() && !self.ended {
            match self.chunks.ahead.pop_front().or_else(|| self.chunks.rest.blocking_recv()) {
                Some(Chunk::Data(data)) => self.present = data,
                Some(Chunk::End) => self.ended = true,
                Some(Chunk::Broken(why)) => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, why)),
                None => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, CUT_OFF)),
            }
        }
        Ok(&self.present)
    }

    fn consume(&mut self, length: usize) {
        self.present.advance(length);
        Counters::add(&self.counters.bytes_read, length as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(chunks: Vec<Chunk>) -> (io::Result<usize>, Vec<u8>, u64) {
        let (sender, receiver) = mpsc::channel(chunks.len().max(1));
        for chunk in chunks {
            assert!(sender.try_send(chunk).is_ok());
        }
        drop(sender);
        let counters = Counters::default();
        let mut bytes = Vec::new();
        let result = Input::new(Chunks::new(receiver), &counters).read_to_end(&mut bytes);
        (result, bytes, Counters::get(&counters.bytes_read))
    }

    #[test]
    fn chunks_are_joined_and_an_empty_chunk_is_not_eof() {
        let data = |text: &'static [u8]| Chunk::Data(Bytes::from_static(text));
        let (result, bytes, counted) = read(vec![data(b"dn: "), data(b""), data(b"dc=x\n"), Chunk::End]);
        assert_eq!((result.unwrap(), &bytes[..], counted), (9, &b"dn: dc=x\n"[..], 9));
    }

    #[test]
    fn truncated_input_is_an_error() {
        let (result, bytes, _) = read(vec![Chunk::Data(Bytes::from_static(b"dn: "))]);
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(bytes, b"dn: ");
        assert!(read(vec![Chunk::Broken("gone".into())]).0.is_err());
    }
}
