//! The byte stream of an LDAP or gRPC client.

use std::io;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::server::TlsStream;

/// An accepted connection.
pub enum Transport {
    Tcp(TcpStream),
    Unix(UnixStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Transport {
    /// Returns whether the client has closed its side, even if unread input remains.
    pub fn is_closed(&self) -> bool {
        is_closed(self.ready(Interest::READABLE))
    }

    /// Waits until the socket has an error, such as a reset.
    pub async fn failed(&self) {
        let _ = self.ready(Interest::ERROR).await;
    }

    async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        match self {
            Transport::Tcp(stream) => stream.ready(interest).await,
            Transport::Unix(stream) => stream.ready(interest).await,
            Transport::Tls(stream) => stream.get_ref().0.ready(interest).await,
        }
    }

    /// Makes the calling runtime watch the socket instead of its present one. After a failure,
    /// such as a lack of file descriptors, the socket works as before.
    pub fn watch_here(&mut self) -> io::Result<()> {
        let tcp = match self {
            Transport::Tcp(stream) => stream,
            Transport::Tls(stream) => stream.get_mut().0,
            Transport::Unix(stream) => {
                *stream = UnixStream::from_std(stream.as_fd().try_clone_to_owned()?.into())?;
                return Ok(());
            }
        };
        *tcp = TcpStream::from_std(tcp.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }

    /// Returns the client's certificate, if it presented one. The handshake has verified it.
    pub fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        match self {
            Transport::Tls(stream) => stream.get_ref().1.peer_certificates().and_then(<[_]>::first),
            Transport::Tcp(_) | Transport::Unix(_) => None,
        }
    }
}

/// Waits for input, but leaves it unread. Fails with `NotConnected` if the client leaves without
/// sending any, as health checks do.
pub async fn await_input(stream: &TcpStream) -> io::Result<()> {
    match stream.peek(&mut [0]).await {
        Ok(1..) => Ok(()),
        _ => Err(io::Error::new(io::ErrorKind::NotConnected, "the client has left without sending anything")),
    }
}

/// Returns whether a socket's `readiness` for reading shows that its peer has closed it.
pub fn is_closed(readiness: impl Future<Output = io::Result<Ready>>) -> bool {
    readiness.now_or_never().is_some_and(|ready| ready.map_or(true, Ready::is_read_closed))
}

macro_rules! either {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            Transport::Tcp($stream) => $call,
            Transport::Unix($stream) => $call,
            Transport::Tls($stream) => $call,
        }
    };
}

impl AsyncRead for Transport {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_read(cx, buffer))
    }
}

impl AsyncWrite for Transport {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, stream => Pin::new(stream).poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_shutdown(cx))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use tokio::io::AsyncReadExt;
    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn runtime() -> Runtime {
        Builder::new_current_thread().enable_io().build().unwrap()
    }

    #[test]
    fn a_moved_unix_socket_keeps_its_input_and_outlives_its_first_runtime() {
        let (mut client, accepted) = std::os::unix::net::UnixStream::pair().unwrap();
        accepted.set_nonblocking(true).unwrap();
        let (first, second) = (runtime(), runtime());
        let mut transport = first.block_on(async { Transport::Unix(UnixStream::from_std(accepted).unwrap()) });
        client.write_all(b"before, ").unwrap();
        second.block_on(async { transport.watch_here().unwrap() });
        drop(first);
        client.write_all(b"after").unwrap();
        drop(client);
        let mut received = String::new();
        second.block_on(transport.read_to_string(&mut received)).unwrap();
        assert_eq!(received, "before, after");
    }
}
