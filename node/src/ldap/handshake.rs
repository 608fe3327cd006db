//! Runs TLS handshakes in turns, so that a crowd of new clients leaves threads for requests.
//!
//! Only the waits for a client count against it. It neither times out nor is evicted while it
//! waits for its turn.

use std::io;

use futures_util::future::poll_immediate;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::idle::IdleConnections;
use crate::host::queue::Queue;
use crate::limits;
use crate::net::transport;

/// The error for a client that was too slow with `what`, or was evicted.
pub fn stalled(what: &str) -> io::Error {
    io::Error::other(format!("{what} timed out, or made room for another client"))
}

/// Runs the handshake that `accept` begins.
pub async fn in_turn<T, F: Future<Output = io::Result<T>>>(
    turns: &Queue,
    idle: &IdleConnections,
    is_bound: bool,
    stream: TcpStream,
    accept: impl FnOnce(TcpStream) -> F,
) -> io::Result<T> {
    let (began, stalled) = (Instant::now(), || stalled("the TLS handshake"));
    idle.wait(is_bound, limits::HANDSHAKE, transport::await_input(&stream)).await.ok_or_else(stalled)??;
    let time_left = limits::HANDSHAKE.saturating_sub(began.elapsed());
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
    idle.wait(is_bound, time_left, handshake).await.ok_or_else(stalled)?
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    async fn connect() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        (TcpStream::connect(listener.local_addr().unwrap()).await.unwrap(), listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn a_bound_client_is_not_evicted_and_its_waits_share_one_limit() {
        let (mut client, stream) = connect().await;
        tokio::time::pause();
        let (turns, idle) = (Queue::new(1), IdleConnections::default());
        let mut handshake =
            Box::pin(in_turn(&turns, &idle, true, stream, |_| std::future::pending::<io::Result<()>>()));
        for _ in 0..3 {
            assert!(timeout(limits::HANDSHAKE / 4, &mut handshake).await.is_err());
            idle.evict();
        }
        client.write_all(b"hello").await.unwrap();
        assert!(timeout(limits::HANDSHAKE / 2, handshake).await.unwrap().is_err());
    }

    #[tokio::test]
    async fn only_the_wait_for_the_client_can_end_a_handshake() {
        let (mut client, stream) = connect().await;
        client.write_all(b"hello").await.unwrap();
        stream.readable().await.unwrap();
        tokio::time::pause();
        let (turns, idle, has_begun) = (Queue::new(1), IdleConnections::default(), Cell::new(false));
        let other = turns.take(1, None, || Err(())).await.unwrap();
        let mut handshake = Box::pin(in_turn(&turns, &idle, false, stream, |_| {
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
