//! The threads of the load generator.

use tokio::runtime::Builder;

/// A thread takes at most this many ready connections from the kernel, and serves them before it
/// takes more. More would overflow into the runtime's shared queue, which a busy thread rarely
/// visits. The wait there would count as the server's latency.
const GROUP_MAX: u32 = 64;

/// Configures a runtime that serves any number of connections in the order of their responses.
pub fn builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().max_io_events_per_tick(GROUP_MAX as usize).event_interval(GROUP_MAX);
    builder
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;
    use tokio::task::JoinSet;

    use super::*;

    #[test]
    fn a_crowd_of_busy_connections_takes_equal_turns() {
        const CROWD: usize = 400;
        const ROUNDS: usize = 50;
        crate::host::descriptors::raise();
        let all_turns = Arc::new(AtomicUsize::new(0));
        // Returns the most turns that others took while this connection waited for one.
        let connection = |_| {
            let all_turns = all_turns.clone();
            async move {
                let (mut server, mut client) = UnixStream::pair().unwrap();
                let (mut last, mut longest) = (0, 0);
                while last < CROWD * ROUNDS {
                    server.write_all(b"x").await.unwrap();
                    assert_eq!(client.read(&mut [0; 2]).await.unwrap(), 1);
                    let now = all_turns.fetch_add(1, Ordering::Relaxed);
                    // The start of the tasks is not in order.
                    if last > CROWD * ROUNDS / 2 {
                        longest = longest.max(now - last);
                    }
                    last = now;
                }
                longest
            }
        };
        let runtime = builder().worker_threads(1).build().unwrap();
        let waits = runtime.block_on(async { (0..CROWD).map(connection).collect::<JoinSet<_>>().join_all().await });
        let longest = waits.into_iter().max().unwrap();
        assert!((CROWD..2 * CROWD).contains(&longest), "{longest}");
    }
}
