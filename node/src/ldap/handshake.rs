//! Runs TLS handshakes in turns, so that a crowd of new clients leaves threads for requests.
//!
//! Only the waits for a client count against it. It neither times out nor is evicted while it
//! waits for its turn.

use std::io;

use futures_util::future::poll_immediate;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::idle::IdleConnections;
use crate::host::queue::Queue;
use crate::limits;
use crate::net::transport;

/// Awaits the client's part of `what`, unless the client is too slow or is evicted.
pub async fn from_client<T>(
    idle: &IdleConnections,
    what: &str,
    input: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let stalled = || Err(io::Error::other(format!("{what} timed out, or made room for another client")));
    idle.wait(false, limits::HANDSHAKE, input).await.unwrap_or_else(stalled)
}

/// Runs the handshake that `accept` begins.
pub async fn in_turn<T, F: Future<Output = io::Result<T>>>(
    turns: &Queue,
    idle: &IdleConnections,
    stream: TcpStream,
    accept: impl FnOnce(TcpStream) -> F,
) -> io::Result<T> {
    const WHAT: &str = "the TLS handshake";
    from_client(idle, WHAT, stream.readable()).await?;
    let check = || match transport::is_closed(stream.ready(Interest::READABLE)) {
        true => Err(io::Error::other("the client gave up while its TLS handshake waited for others")),
        false => Ok(()),
    };
    let turn = turns.take(1, None, check).await?;
    // The first poll answers the client's hello, which is nearly all of the work. The box keeps
    // those small that still wait.
    let mut handshake = Box::pin(accept(stream));
    if let Some(ended) = poll_immediate(&mut handshake).await {
        return ended;
    }
    drop(turn);
    from_client(idle, WHAT, handshake).await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn only_the_wait_for_the_client_can_end_a_handshake() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(b"hello").await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        stream.readable().await.unwrap();
        tokio::time::pause();
        let (turns, idle, has_begun) = (Queue::new(1), IdleConnections::default(), Cell::new(false));
        let other = turns.take(1, None, || Err(())).await.unwrap();
        let mut handshake = Box::pin(in_turn(&turns, &idle, stream, |_| {
            has_begun.set(true);
            std::future::pending::<io::Result<()>>()
        }));
        for _ in 0..2 {
            assert!(timeout(2 * limits::HANDSHAKE, &mut handshake).await.is_err());
            idle.evict();
        }
        assert!(!has_begun.get());
        drop(other);
        assert!(timeout(2 * limits::HANDSHAKE, handshake).await.unwrap().is_err());
        assert!(has_begun.get());
    }
}
