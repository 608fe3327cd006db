//! Waits for a call that may be stuck at a node that no longer answers.

use std::pin::Pin;

use tokio::time::Duration;

/// Runs `work`, and calls `check` whenever it has taken another `interval`. Gives up with the
/// first reason that `check` returns. Work that ends within one interval is never checked.
pub(crate) async fn supervise<T, Reason>(
    mut work: Pin<&mut impl Future<Output = T>>,
    interval: Duration,
    mut check: impl FnMut() -> Option<Reason>,
) -> Result<T, Reason> {
    loop {
        if let Ok(done) = tokio::time::timeout(interval, &mut work).await {
            return Ok(done);
        }
        if let Some(reason) = check() {
            return Err(reason);
        }
    }
}
