//! Queues the entries that are committed while the machine is busy, and applies them in batches.
//!
//! openraft delivers each advance of the commit index separately, and waits before delivering the
//! next. If it waited for the machine, a lagging node would apply entries in the small steps in
//! which they were committed, and would never catch up.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::EntryPayload;
use openraft::storage::EntryResponder;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use super::apply::{ApplyState, committed};
use crate::answers;
use crate::blocking::BlockingCalls;
use crate::errands::Shortcut;
use crate::machine::MachineError;
use crate::options::FatalHandler;
use crate::types::{Reply, TC};

/// The payload size at which a batch is full. A large entry may exceed it.
const MAX_BATCH_BYTES: usize = 4 << 20;
/// The minimum size charged per entry. It limits a batch to 1,024 entries, enough to amortise a
/// transaction and few enough to keep latency low.
const MIN_ENTRY_BYTES: usize = 4 << 10;
/// Allows for the batch being applied and the next one.
const MAX_WAITING_BYTES: u32 = 2 * MAX_BATCH_BYTES as u32;

/// Committed entries in log order, with their responders.
#[derive(Default)]
pub(crate) struct Batch {
    entries: Vec<EntryResponder<TC>>,
    bytes: usize,
    /// Queue capacity, released once the batch has been applied.
    capacity: Option<OwnedSemaphorePermit>,
}

impl Batch {
    pub fn push(&mut self, item: EntryResponder<TC>) {
        self.bytes += match &item.0.payload {
            EntryPayload::Normal(command) => command.payload.len().max(MIN_ENTRY_BYTES),
            _ => MIN_ENTRY_BYTES,
        };
        self.entries.push(item);
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= MAX_BATCH_BYTES
    }

    fn last_index(&self) -> Option<u64> {
        self.entries.last().map(|(entry, _)| entry.log_id.index)
    }

    /// Appends `next`, or returns it if the combined batch would be too large.
    fn join(&mut self, mut next: Batch) -> Result<(), Batch> {
        if self.bytes + next.bytes > MAX_BATCH_BYTES {
            return Err(next);
        }
        self.entries.append(&mut next.entries);
        self.bytes += next.bytes;
        match (&mut self.capacity, next.capacity) {
            (Some(capacity), Some(more)) => capacity.merge(more),
            (capacity, more) => *capacity = capacity.take().or(more),
        }
        Ok(())
    }
}

/// The queue of committed entries. Its task exits when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Applier {
    batches: mpsc::UnboundedSender<Batch>,
    /// Free queue capacity in bytes. Closed when the machine fails.
    capacity: Arc<Semaphore>,
    state: Arc<ApplyState>,
    durable_log: watch::Receiver<Option<u64>>,
    fatal: FatalHandler,
    shortcut: Shortcut,
}

/// Lets no further entry into the queue.
fn fail(capacity: &Semaphore, fatal: &FatalHandler, error: &MachineError) {
    capacity.close();
    (fatal.0)(&format!("a log entry could not be applied: {error}"));
}

fn ended() -> io::Error {
    io::Error::other("the machine could not apply an entry")
}

impl Applier {
    /// Spawns the task that drives the machine. `durable_log` tracks the last durable index of the
    /// local log.
    pub fn start(
        state: Arc<ApplyState>,
        blocking: BlockingCalls,
        durable_log: watch::Receiver<Option<u64>>,
        fatal: FatalHandler,
    ) -> Applier {
        let (batches, waiting) = mpsc::unbounded_channel();
        let capacity = Arc::new(Semaphore::new(MAX_WAITING_BYTES as usize));
        let durable = Durable { waiting, durable_log: durable_log.clone(), left_over: None };
        let (served, closing, report) = (serve(state.clone(), blocking, durable), capacity.clone(), fatal.clone());
        tokio::spawn(async move { served.await.unwrap_or_else(|error| fail(&closing, &report, &error)) });
        Applier { batches, capacity, state, durable_log, fatal, shortcut: Shortcut::default() }
    }

    pub fn with_shortcut(self, shortcut: Shortcut) -> Applier {
        Applier { shortcut, ..self }
    }

    /// Queues `batch` as soon as there is capacity, without waiting for it to be applied.
    pub async fn enqueue(&self, mut batch: Batch) -> io::Result<()> {
        // An errand takes the whole capacity, so it neither overtakes a batch nor is overtaken.
        if let Some(run) = self.shortcut.for_batch(batch.entries.len(), batch.bytes)
            && *self.durable_log.borrow() >= batch.last_index()
            && let Ok(whole) = self.capacity.clone().try_acquire_many_owned(MAX_WAITING_BYTES)
        {
            let (state, fatal) = (self.state.clone(), self.fatal.clone());
            run(Box::new(move || state.apply(batch).unwrap_or_else(|error| fail(whole.semaphore(), &fatal, &error))));
            return Ok(());
        }
        let bytes = u32::try_from(batch.bytes).map_or(MAX_WAITING_BYTES, |bytes| bytes.min(MAX_WAITING_BYTES));
        batch.capacity = Some(self.capacity.clone().acquire_many_owned(bytes).await.map_err(|_| ended())?);
        self.batches.send(batch).map_err(|_| ended())
    }

    /// Waits until all queued entries are applied. The machine stays idle while the permit is
    /// held.
    pub async fn idle(&self) -> io::Result<OwnedSemaphorePermit> {
        self.capacity.clone().acquire_many_owned(MAX_WAITING_BYTES).await.map_err(|_| ended())
    }
}

/// The receiving end of the queue. It releases entries once they are durable in the local log,
/// because a checkpoint must never contain an entry that a crash could remove from there.
struct Durable {
    waiting: mpsc::UnboundedReceiver<Batch>,
    durable_log: watch::Receiver<Option<u64>>,
    left_over: Option<Batch>,
}

impl Durable {
    /// Returns the next batch, or `None` once the queue or the log is gone.
    async fn next(&mut self) -> Option<Batch> {
        let mut batch = match self.left_over.take() {
            Some(batch) => batch,
            None => self.waiting.recv().await?,
        };
        let durable = *self.durable_log.wait_for(|index| *index >= batch.last_index()).await.ok()?;
        while self.left_over.is_none()
            && let Ok(next) = self.waiting.try_recv()
        {
            self.left_over = if next.last_index() <= durable { batch.join(next).err() } else { Some(next) };
        }
        Some(batch)
    }
}

async fn serve(state: Arc<ApplyState>, blocking: BlockingCalls, mut batches: Durable) -> Result<(), MachineError> {
    if blocking.is_inline() {
        while let Some(batch) = batches.next().await {
            let state = state.clone();
            blocking.run(move || state.apply(batch)).await?;
        }
        return Ok(());
    }
    // One thread waits for all batches, so that it need not wake this task after each. A runtime
    // that shuts down drops `_alive`, and then waits for that thread.
    let (runtime, (_alive, mut dropped)) = (Handle::current(), oneshot::channel::<()>());
    let apply_all = move || loop {
        let next = runtime.block_on(async {
            tokio::select! {
                biased;
                _ = &mut dropped => None,
                batch = batches.next() => batch,
            }
        });
        let Some(batch) = next else { return Ok(()) };
        state.apply(batch)?;
    };
    blocking.run(apply_all).await
}

impl ApplyState {
    /// Applies `batch` and sends the replies.
    fn apply(&self, batch: Batch) -> Result<(), MachineError> {
        let Some(last) = batch.last_index() else { return Ok(()) };
        let count = batch.entries.len();
        let (mut entries, mut responders) = (Vec::with_capacity(count), Vec::with_capacity(count));
        let mut bytes = 0u64;
        for (entry, responder) in batch.entries {
            if let EntryPayload::Normal(command) = &entry.payload {
                bytes += command.payload.len() as u64;
            }
            entries.push(committed(entry));
            responders.push(responder);
        }
        let replies = self.machine.apply(entries)?;
        if replies.len() != responders.len() {
            return Err(MachineError::new("the state machine returned the wrong number of replies"));
        }
        self.applied_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.applied.advance(last);
        answers::together(|| {
            for (responder, reply) in responders.into_iter().zip(replies) {
                if let Some(responder) = responder {
                    responder.send(Reply(reply));
                }
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;
    use parking_lot::Mutex;

    use super::*;
    use crate::machine::{Applied, Committed, Machine, SnapshotSink, SnapshotSource};
    use crate::test_machine::MemoryMachine;
    use crate::types::{Command, Entry, make_log_id};

    fn batch(index: u64, bytes: usize) -> Batch {
        let command = Command { time_us: index, random: [0; 16], payload: vec![b'x'; bytes].into() };
        let mut batch = Batch::default();
        batch.push((Entry { log_id: make_log_id(1, 1, index), payload: EntryPayload::Normal(command) }, None));
        batch
    }

    struct Fixture {
        state: Arc<ApplyState>,
        applier: Applier,
        durable: watch::Sender<Option<u64>>,
        ended: Arc<Mutex<Option<String>>>,
    }

    fn start(machine: impl Machine) -> Fixture {
        start_with(machine, BlockingCalls::Here(Arc::new(|| Duration::ZERO)))
    }

    fn start_with(machine: impl Machine, calls: BlockingCalls) -> Fixture {
        let state = Arc::new(ApplyState::new(Arc::new(machine), calls.clone()));
        let (durable, durable_log) = watch::channel(None);
        let ended = Arc::new(Mutex::new(None));
        let why = ended.clone();
        let fatal = FatalHandler(Arc::new(move |text| *why.lock() = Some(text.to_owned())));
        let applier = Applier::start(state.clone(), calls, durable_log, fatal);
        Fixture { state, applier, durable, ended }
    }

    #[tokio::test]
    async fn queued_entries_are_applied_as_one_batch() {
        let machine = MemoryMachine::sparse();
        let Fixture { state, applier, durable, .. } = start(machine.clone());
        for index in 1..=100 {
            applier.enqueue(batch(index, 10)).await.unwrap();
        }
        durable.send_replace(Some(100));
        drop(applier.idle().await.unwrap());
        assert_eq!((state.applied.applied(), machine.content().commands, machine.batches()), (Some(100), 100, 1));
    }

    #[tokio::test]
    async fn entries_are_applied_only_once_durable() {
        let machine = MemoryMachine::sparse();
        let Fixture { state, applier, durable, .. } = start(machine.clone());
        durable.send_replace(Some(2));
        for index in 1..=5 {
            applier.enqueue(batch(index, 10)).await.unwrap();
        }
        assert!(state.applied.wait(2).await);
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        assert_eq!(machine.content().commands, 2);
        durable.send_replace(Some(5));
        drop(applier.idle().await.unwrap());
        assert_eq!((state.applied.applied(), machine.batches()), (Some(5), 2));
    }

    #[test]
    fn the_thread_ends_with_its_runtime_while_an_entry_is_not_durable() {
        let (machine, runtime) = (MemoryMachine::sparse(), tokio::runtime::Runtime::new().unwrap());
        let _outlives_the_runtime = runtime.block_on(async {
            let fixture = start_with(machine.clone(), BlockingCalls::Threads);
            fixture.durable.send_replace(Some(1));
            for index in 1..=2 {
                fixture.applier.enqueue(batch(index, 10)).await.unwrap();
            }
            assert!(fixture.state.applied.wait(1).await);
            fixture
        });
        let (limit, began) = (Duration::from_secs(30), std::time::Instant::now());
        runtime.shutdown_timeout(limit);
        assert!(began.elapsed() < limit);
        assert_eq!(machine.content().commands, 1);
    }

    #[tokio::test]
    async fn a_full_queue_applies_backpressure() {
        let machine = MemoryMachine::sparse();
        let Fixture { applier, durable, .. } = start(machine.clone());
        for index in 1..=8 {
            assert!(applier.enqueue(batch(index, 1 << 20)).now_or_never().is_some());
        }
        let mut ninth = std::pin::pin!(applier.enqueue(batch(9, 1 << 20)));
        assert!(ninth.as_mut().now_or_never().is_none());
        durable.send_replace(Some(9));
        ninth.await.unwrap();
        // A batch larger than the queue takes its whole capacity.
        applier.enqueue(batch(9, 9 << 20)).await.unwrap();
        drop(applier.idle().await.unwrap());
        assert_eq!((machine.content().commands, machine.batches()), (10, 4));
    }

    #[tokio::test]
    async fn errands_keep_the_order_of_the_log_and_wait_for_its_sync() {
        let machine = MemoryMachine::sparse();
        let (Fixture { applier, durable, .. }, (shortcut, errands)) = (start(machine.clone()), Shortcut::held());
        let applier = applier.with_shortcut(shortcut);
        applier.enqueue(batch(1, 10)).await.unwrap();
        assert!(errands.try_recv().is_err(), "the entry is not durable");
        durable.send_replace(Some(9));
        applier.enqueue(batch(2, 10)).await.unwrap();
        assert!(errands.try_recv().is_err(), "the first entry is still queued");
        drop(applier.idle().await.unwrap());
        applier.enqueue(batch(3, 10)).await.unwrap();
        let mut next = std::pin::pin!(applier.enqueue(batch(4, 10)));
        assert!(next.as_mut().now_or_never().is_none() && applier.idle().now_or_never().is_none());
        errands.try_recv().unwrap()();
        assert_eq!(machine.content().commands, 3);
        next.await.unwrap();
        drop(applier.idle().await.unwrap());
        assert_eq!(machine.content().commands, 4);
    }

    struct Broken;

    impl Machine for Broken {
        fn applied(&self) -> Applied {
            Applied::default()
        }

        fn apply(&self, _: Vec<Committed>) -> Result<Vec<bytes::Bytes>, MachineError> {
            Err(MachineError::new("the disk is gone"))
        }

        fn durable(&self) -> Applied {
            Applied::default()
        }

        fn checkpoint(&self) -> Result<(), MachineError> {
            unreachable!("not called in this test")
        }

        fn needs_checkpoint(&self) -> bool {
            false
        }

        fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError> {
            unreachable!("not called in this test")
        }

        fn begin_install(&self) -> Result<Box<dyn SnapshotSink>, MachineError> {
            unreachable!("not called in this test")
        }
    }

    #[tokio::test]
    async fn an_apply_error_is_fatal() {
        for is_errand in [false, true] {
            let (Fixture { state, applier, durable, ended }, (shortcut, errands)) = (start(Broken), Shortcut::held());
            let applier = if is_errand { applier.with_shortcut(shortcut) } else { applier };
            durable.send_replace(Some(1));
            applier.enqueue(batch(1, 10)).await.unwrap();
            assert_eq!(errands.try_recv().map(|errand| errand()).is_ok(), is_errand);
            assert!(applier.idle().await.is_err());
            assert!(applier.enqueue(batch(2, 10)).await.is_err());
            assert_eq!(state.applied.applied(), None);
            assert!(ended.lock().as_ref().is_some_and(|why| why.contains("the disk is gone")));
        }
    }
}
