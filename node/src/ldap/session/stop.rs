//! Lets a session notice that the node stops, without slowing its requests.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};

use tokio::sync::watch;

/// Waits until `stop` is true or its sender is gone.
///
/// Polling a receiver locks a list that all sessions share, and a session polls for every request.
/// So this polls it only when the task or the value has changed.
pub(super) async fn stopped(mut stop: watch::Receiver<bool>) {
    let (probe, mut registered) = (stop.clone(), None::<Waker>);
    // A task that has used up its budget would otherwise wait without registering.
    let mut waiting = pin!(tokio::task::unconstrained(stop.wait_for(|stop| *stop)));
    poll_fn(|context| {
        let is_registered = registered.as_ref().is_some_and(|waker| waker.will_wake(context.waker()));
        if is_registered && matches!(probe.has_changed(), Ok(false)) {
            return Poll::Pending;
        }
        registered = Some(context.waker().clone());
        waiting.as_mut().poll(context).map(drop)
    })
    .await;
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_task_that_polled_last_is_woken() {
        for sends in [true, false] {
            let (sender, receiver) = watch::channel(false);
            let mut waiting = Box::pin(stopped(receiver));
            assert!(waiting.as_mut().now_or_never().is_none());
            let task = tokio::spawn(waiting);
            tokio::task::yield_now().await;
            assert!(!task.is_finished());
            let _kept = sends.then_some(sender).inspect(|sender| sender.send(true).unwrap());
            tokio::time::timeout(std::time::Duration::from_secs(60), task).await.unwrap().unwrap();
        }
    }
}
