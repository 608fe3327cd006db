//! Accepts connections, also while the process or the machine is out of file descriptors.

use std::io;
use std::time::Duration;

use crate::host::repeats::Repeats;

/// The connection stays in the backlog after a failure, so retrying at once would spin.
const PAUSE: Duration = Duration::from_millis(50);

/// Repeats `attempt` until it succeeds. `listener` names the listener in the log.
pub async fn patiently<T, F: Future<Output = io::Result<T>>>(listener: &str, mut attempt: impl FnMut() -> F) -> T {
    static FAILURES: Repeats = Repeats::none();
    loop {
        match attempt().await {
            Ok(accepted) => return accepted,
            // This concerns only one client.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                if let Some(times) = FAILURES.due() {
                    tracing::warn!(
                        times,
                        "{listener}: accept failed: {error}; check the limit on open files (ulimit -n)"
                    );
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}
