//! The load generator's LDAP client.

use std::io;
use std::time::Duration;

use bindery_wire::client::{Response, ResponseMessage, write_request};
use bindery_wire::request::{Authentication, BindRequest, Request};
use bindery_wire::{Limits, next_message};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The maximum size of a response.
const MESSAGE_BYTES: usize = 16 << 20;
/// The buffer space for a read. It grows while reads fill it, so that a thousand connections with
/// short answers share few pages of memory.
const READ_BYTES_MIN: usize = 2 << 10;
const READ_BYTES_MAX: usize = 64 << 10;
/// A server at its connection limit may leave new connections waiting indefinitely.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);
/// A server that makes no progress for this long has hung. Even a full queue of writes is faster.
pub const STALL_MAX: Duration = Duration::from_secs(60);

/// An error that aborts a measurement.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    #[error("{server}: {source}; is a server running there? (--url)")]
    Connect {
        server: String,
        #[source]
        source: io::Error,
    },
    #[error("the connection was lost: {0}; the server may have stopped or reached its connection limit, see its log")]
    Io(#[from] io::Error),
    #[error("bind as {user} failed with result {code} {diagnostic}; check --user and --password-file")]
    Bind {
        user: String,
        /// The LDAP result code.
        code: u32,
        diagnostic: String,
    },
    #[error("bind timed out after {} s; the server may have reached its connection limit", BIND_TIMEOUT.as_secs())]
    BindTimeout,
    #[error("requests have been unanswered for {} s; check the server's log", STALL_MAX.as_secs())]
    Stalled,
    #[error("cannot create the timer for --rate: {0}")]
    Timer(#[source] io::Error),
    #[error("cannot install signal handlers: {0}")]
    Signals(#[source] io::Error),
    #[error("interrupted")]
    Interrupted,
    #[error("interrupted, and the server does not answer; entries named uid=bench.* may remain")]
    Abandoned,
    /// The directory lacks the benchmark data, or a connection's task panicked.
    #[error("{0}")]
    Data(String),
}

/// A connection that can pipeline requests.
pub struct Client {
    stream: TcpStream,
    input: Vec<u8>,
    consumed: usize,
    /// Encoded requests that have not been sent yet.
    pub output: Vec<u8>,
}

impl Client {
    pub async fn connect(server: &str) -> Result<Client, BenchError> {
        let failed = |source| BenchError::Connect { server: server.to_owned(), source };
        let stream = TcpStream::connect(server).await.map_err(failed)?;
        stream.set_nodelay(true)?;
        Ok(Client { stream, input: Vec::new(), consumed: 0, output: Vec::new() })
    }

    /// Queues a request.
    pub fn push(&mut self, id: i32, request: &Request<'_>) {
        write_request(&mut self.output, id, request, &[]);
    }

    /// Sends the queued requests.
    pub async fn send(&mut self) -> io::Result<()> {
        self.stream.write_all(&self.output).await?;
        self.output.clear();
        Ok(())
    }

    /// Waits for at least one response and passes each complete response to `visit`. Entries come
    /// without their attributes, because decoding those would count as the server's time.
    pub async fn receive(&mut self, mut visit: impl FnMut(&ResponseMessage<'_>)) -> io::Result<()> {
        loop {
            let mut any = false;
            while let Some(length) =
                next_message(&self.input[self.consumed..], MESSAGE_BYTES).map_err(io::Error::other)?
            {
                let bytes = &self.input[self.consumed..self.consumed + length];
                visit(&ResponseMessage::decode_without_attributes(bytes, &Limits::DEFAULT).map_err(io::Error::other)?);
                self.consumed += length;
                any = true;
            }
            self.input.drain(..self.consumed);
            self.consumed = 0;
            if any {
                return Ok(());
            }
            self.input.reserve(READ_BYTES_MIN);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if self.input.len() == self.input.capacity() {
                self.input.reserve(self.input.len().min(READ_BYTES_MAX));
            }
        }
    }

    /// Binds and waits up to [`BIND_TIMEOUT`] for the response.
    pub async fn bind(&mut self, user: &str, password: &[u8]) -> Result<(), BenchError> {
        tokio::time::timeout(BIND_TIMEOUT, self.bind_without_timeout(user, password))
            .await
            .unwrap_or(Err(BenchError::BindTimeout))
    }

    async fn bind_without_timeout(&mut self, user: &str, password: &[u8]) -> Result<(), BenchError> {
        let authentication = Authentication::Simple(password);
        self.push(1, &Request::Bind(BindRequest { version: 3, name: user.as_bytes(), authentication }));
        self.send().await?;
        let mut answer = None;
        while answer.is_none() {
            self.receive(|message| {
                if let Response::Bind(bind) = &message.response {
                    let diagnostic = String::from_utf8_lossy(bind.result.diagnostic).into_owned();
                    answer = Some((bind.result.code.0, diagnostic));
                }
            })
            .await?;
        }
        match answer {
            Some((0, _)) | None => Ok(()),
            Some((code, diagnostic)) => Err(BenchError::Bind { user: user.to_owned(), code, diagnostic }),
        }
    }
}
