//! Lets tasks wait for an index to be applied, without waking all of them after every batch.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

#[derive(Default)]
struct State {
    /// The last applied index plus one.
    applied: u64,
    next_id: u64,
    waiting: BTreeMap<(u64, u64), oneshot::Sender<()>>,
    closed: bool,
}

/// The applied index and the tasks waiting on it.
#[derive(Default)]
pub(crate) struct AppliedWaiters {
    state: Mutex<State>,
}

/// Removes a wait that is given up. In a quiet directory, a sync client does that every second.
struct Waiting<'a> {
    state: &'a Mutex<State>,
    key: (u64, u64),
    receiver: oneshot::Receiver<()>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.receiver.is_terminated() {
            self.state.lock().waiting.remove(&self.key);
        }
    }
}

impl AppliedWaiters {
    pub fn applied(&self) -> Option<u64> {
        self.state.lock().applied.checked_sub(1)
    }

    /// Advances the applied index and wakes the tasks that it satisfies.
    pub fn advance(&self, index: u64) {
        let ready = {
            let mut state = self.state.lock();
            state.applied = state.applied.max(index + 1);
            let later = state.waiting.split_off(&(index + 1, 0));
            std::mem::replace(&mut state.waiting, later)
        };
        for waiter in ready.into_values() {
            // The waiter may have timed out.
            let _ = waiter.send(());
        }
    }

    /// Fails all current and future waits for unapplied entries.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.waiting.clear();
    }

    /// Waits until `index` is applied. Returns `false` if the node stops first.
    pub async fn wait(&self, index: u64) -> bool {
        let mut waiting = {
            let mut state = self.state.lock();
            if state.applied > index {
                return true;
            }
            if state.closed {
                return false;
            }
            let (sender, receiver) = oneshot::channel();
            let key = (index, state.next_id);
            state.next_id += 1;
            state.waiting.insert(key, sender);
            Waiting { state: &self.state, key, receiver }
        };
        (&mut waiting.receiver).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_that_times_out_removes_only_itself() {
        let waiters = AppliedWaiters::default();
        let impatient = async {
            for _ in 0..3 {
                assert!(tokio::time::timeout(Duration::from_secs(1), waiters.wait(7)).await.is_err());
            }
            assert_eq!(waiters.state.lock().waiting.len(), 1);
            waiters.advance(7);
        };
        assert!(tokio::join!(waiters.wait(7), impatient).0);
    }
}
