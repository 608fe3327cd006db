//! Writes batches on a background thread while the caller fills the next one.

use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;

use crate::error::StoreError;

struct Thread<B> {
    full: SyncSender<B>,
    handle: JoinHandle<Result<(), StoreError>>,
}

impl<B> Thread<B> {
    /// Waits for all queued batches and returns the first error.
    fn end(self) -> Result<(), StoreError> {
        drop(self.full);
        self.handle.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Writes batches in order. At most one batch is queued while another is being written.
pub struct WriteBehind<B> {
    /// `None` after finishing, or once an error has been reported.
    thread: Option<Thread<B>>,
    /// Written batches, returned so that their memory can be reused.
    empty: Receiver<B>,
}

impl<B: Send + 'static> WriteBehind<B> {
    /// Starts the thread. `write` writes a batch and empties it.
    pub fn start(
        mut write: impl FnMut(&mut B) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<WriteBehind<B>, StoreError> {
        let (full, batches) = sync_channel::<B>(1);
        let (give_back, empty) = channel();
        let write_all = move || {
            while let Ok(mut batch) = batches.recv() {
                write(&mut batch)?;
                // The receiver may be gone after the last batch.
                let _ = give_back.send(batch);
            }
            Ok(())
        };
        let handle = std::thread::Builder::new().name("write-behind".into()).spawn(write_all);
        let handle = handle.map_err(|source| StoreError::Io { what: "start a thread that writes", source })?;
        Ok(WriteBehind { thread: Some(Thread { full, handle }), empty })
    }

    /// Queues a batch and returns an empty one for reuse, if available. An error refers to an
    /// earlier batch.
    pub fn push(&mut self, batch: B) -> Result<Option<B>, StoreError> {
        let Some(thread) = &self.thread else { return Err(StoreError::Poisoned) };
        if thread.full.send(batch).is_err() {
            // The thread exits early only after an error.
            self.end()?;
        }
        Ok(self.empty.try_recv().ok())
    }

    fn end(&mut self) -> Result<(), StoreError> {
        self.thread.take().map_or(Err(StoreError::Poisoned), Thread::end)
    }

    /// Waits until everything is written.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.end()
    }
}

impl<B> Drop for WriteBehind<B> {
    /// Waits for the writes in flight, because their blocks may be reused afterwards.
    fn drop(&mut self) {
        // A caller that skips `finish` is aborting or already has an error to report.
        let _ = self.thread.take().map(Thread::end);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn batches_are_written_in_order_and_their_memory_comes_back() {
        let written = Arc::new(Mutex::new(Vec::new()));
        let own = Arc::clone(&written);
        let mut behind = WriteBehind::start(move |batch: &mut Vec<u32>| {
            own.lock().append(batch);
            Ok(())
        })
        .unwrap();
        let mut given_back = 0;
        for number in 0..100 {
            given_back += usize::from(behind.push(vec![number]).unwrap().is_some_and(|batch| batch.is_empty()));
        }
        behind.finish().unwrap();
        assert_eq!(*written.lock(), (0..100).collect::<Vec<u32>>());
        assert!(given_back > 90, "{given_back} of 100");
    }

    #[test]
    fn the_first_error_is_reported_and_later_batches_are_rejected() {
        let mut behind = WriteBehind::start(|batch| if *batch < 3 { Ok(()) } else { Err(StoreError::Full) }).unwrap();
        let error = (0..10).find_map(|number| behind.push(number).err());
        assert_matches!(error, Some(StoreError::Full));
        assert_matches!(behind.push(0), Err(StoreError::Poisoned));
        assert!(behind.finish().is_err());
        let mut last = WriteBehind::start(|_| Err(StoreError::Full)).unwrap();
        last.push(0).unwrap();
        assert_matches!(last.finish(), Err(StoreError::Full));
    }
}
