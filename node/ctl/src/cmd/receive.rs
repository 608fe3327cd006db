//! Copies a streamed dump or backup into a [`Sink`].

use std::time::Duration;

use bytes::Bytes;
use tonic::Streaming;

use super::sink::Sink;
use crate::error::CtlError;

/// The content of one message.
pub enum Part<S> {
    Data(Bytes),
    /// The summary, which ends the stream.
    Last(S),
    /// A message type from a later version. It is ignored.
    Unknown,
}

/// The sender of a stream.
pub struct Source<'a> {
    /// "dump" or "backup", for error messages.
    pub what: &'a str,
    /// The node's address or socket path, for error messages.
    pub target: &'a str,
    /// Applies to each message. The stream as a whole has no deadline.
    pub timeout: Duration,
}

impl Source<'_> {
    /// Writes the stream to `sink` and returns its summary.
    ///
    /// # Errors
    /// The node refuses, times out or ends the stream early, or writing to the sink fails.
    pub async fn receive<R, S>(
        &self,
        mut replies: Streaming<R>,
        mut sink: Sink,
        part: impl Fn(R) -> Part<S>,
    ) -> Result<S, CtlError> {
        let last = loop {
            let reply = match tokio::time::timeout(self.timeout, replies.message()).await {
                Err(_) => return Err(self.timed_out()),
                Ok(Err(status)) => return Err(CtlError::of_read(&status)),
                Ok(Ok(None)) => {
                    let text = format!(
                        "the node ended the {} early; it is incomplete, and the node's log says why",
                        self.what
                    );
                    return Err(CtlError::Unreachable(text));
                }
                Ok(Ok(Some(reply))) => reply,
            };
            match part(reply) {
                Part::Data(data) => sink.put(&data)?,
                Part::Last(last) => break last,
                Part::Unknown => {}
            }
        };
        sink.finish()?;
        Ok(last)
    }

    fn timed_out(&self) -> CtlError {
        let Source { what, target, .. } = self;
        CtlError::Unreachable(format!("{target} timed out; the {what} is incomplete (see --timeout)"))
    }
}
