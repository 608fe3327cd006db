//! The runtime of consensus, gRPC and background tasks, which two threads take turns to drive.
//!
//! With one driver, a message passes from task to task without waking another thread. Compared
//! with sharing the client threads, three nodes on 2 cores handle 7 to 17% more writes per second
//! for 1 to 64 clients, and heartbeats never wait for a search.
//!
//! Between tasks, the driver leaves the runtime to run *errands*: blocking calls that usually take
//! less time than two handovers. If one takes long, the other thread takes over the runtime, so a
//! hung disk stops neither timers nor administration. Other slow work must use `spawn_blocking`.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread::JoinHandle;
use std::time::Duration;

use bindery_raft::{Errand, Errands};
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::{Builder, Handle, Runtime};

use super::runtime;
use crate::limits;

/// How often the other thread looks at the driver while there are errands. It takes over after one
/// to two of these, which is far below a heartbeat interval.
const WATCH_INTERVAL: Duration = Duration::from_millis(5);
/// With this many cores or fewer, clients leave none to sync and to apply side by side.
const FEW_CORES: usize = 2;
/// The largest batch that is an errand with few cores. Otherwise only a single entry is.
const ENTRIES_MAX: usize = 16;

#[derive(Default)]
struct State {
    /// At most one each from the log and from apply.
    waiting: Vec<Errand>,
    /// Wakes the driver.
    waker: Option<Waker>,
    has_driver: bool,
    /// The number of errands that the two threads have begun.
    begun: u64,
    /// One of them is in an errand.
    is_on_errand: bool,
    /// The other thread has stopped watching, and must be told of the next errand.
    is_dozing: bool,
    is_stopping: bool,
}

impl State {
    /// An errand may wait for a task, so the runtime must outlast it.
    fn has_ended(&self) -> bool {
        self.is_stopping && !self.is_on_errand
    }

    fn wake_driver(&mut self) {
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Wakes the thread that watches.
    changed: Condvar,
}

impl Shared {
    fn serve(&self, runtime: &Runtime) {
        let _context = runtime.enter();
        let mut state = self.state.lock();
        let mut is_driver = !std::mem::replace(&mut state.has_driver, true);
        while is_driver || self.watch(&mut state) {
            let next = std::future::poll_fn(|context| self.poll_errand(context));
            let Some(errand) = MutexGuard::unlocked(&mut state, || runtime.block_on(next)) else { break };
            MutexGuard::unlocked(&mut state, || run(errand));
            state.is_on_errand = false;
            is_driver = !std::mem::replace(&mut state.has_driver, true);
            if !is_driver {
                state.wake_driver();
            }
        }
        self.changed.notify_one();
    }

    /// Resolves when the driver must leave the runtime: with an errand, or with `None` for good.
    fn poll_errand(&self, context: &Context<'_>) -> Poll<Option<Errand>> {
        let mut state = self.state.lock();
        if state.has_ended() {
            return Poll::Ready(None);
        }
        if state.is_on_errand {
            // No thread is left to take over from this one.
            state.waiting.drain(..).for_each(|errand| drop(tokio::task::spawn_blocking(|| run(errand))));
        }
        // Last in, first out: openraft asks for the next sync before it delivers what the last one
        // has committed, and the clients of those entries should not wait for both.
        let Some(errand) = state.waiting.pop() else {
            state.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        (state.has_driver, state.is_on_errand, state.begun) = (false, true, state.begun + 1);
        if std::mem::take(&mut state.is_dozing) {
            self.changed.notify_one();
        }
        Poll::Ready(Some(errand))
    }

    /// Waits until an errand has lasted a whole interval, and makes the caller the driver. Returns
    /// false if the relay ends first.
    fn watch(&self, state: &mut MutexGuard<'_, State>) -> bool {
        while !state.has_ended() {
            let begun = state.begun;
            self.changed.wait_for(state, WATCH_INTERVAL);
            if state.begun != begun || state.has_ended() {
                continue;
            }
            if !std::mem::replace(&mut state.has_driver, true) {
                return true;
            }
            state.is_dozing = true;
            self.changed.wait(state);
        }
        false
    }
}

/// Ends the process after a panic, also in a debug build. The next errand must not follow one that
/// has been left half done.
fn run(errand: Errand) {
    if catch_unwind(AssertUnwindSafe(errand)).is_err() {
        std::process::abort();
    }
}

/// Owns the runtime and its threads. Dropping it waits for a running errand, and ends all tasks.
pub struct Relay {
    runtime: Arc<Runtime>,
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Relay {
    pub fn start() -> io::Result<Relay> {
        let runtime = Arc::new(runtime::configure(Builder::new_current_thread(), "cluster").build()?);
        let mut relay = Relay { runtime, shared: Arc::default(), threads: Vec::new() };
        for _ in 0..2 {
            let (shared, runtime) = (relay.shared.clone(), relay.runtime.clone());
            let thread = std::thread::Builder::new().name("cluster".into()).stack_size(limits::STACK_BYTES);
            relay.threads.push(thread.spawn(move || shared.serve(&runtime))?);
        }
        Ok(relay)
    }

    /// Returns the runtime's handle. Its `block_on` does not drive the runtime.
    pub fn handle(&self) -> &Handle {
        self.runtime.handle()
    }

    pub fn errands(&self) -> Errands {
        let shared = self.shared.clone();
        let run = Arc::new(move |errand| {
            let mut state = shared.state.lock();
            state.waiting.push(errand);
            state.wake_driver();
        });
        let has_few_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() <= FEW_CORES);
        Errands { run, entries_max: if has_few_cores { ENTRIES_MAX } else { 1 } }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        state.is_stopping = true;
        state.wake_driver();
        drop(state);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
        // Such an errand holds a lock that a blocking thread may wait for, and the runtime for it.
        drop(std::mem::take(&mut self.shared.state.lock().waiting));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread::{ThreadId, current};

    use tokio::sync::oneshot;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    /// Starts an errand from a task. Returns whether both have run on the same thread.
    fn errand_stays_on_the_thread(relay: &Relay) -> bool {
        let (errands, (sender, answer)) = (relay.errands(), mpsc::channel());
        relay.handle().spawn(async move {
            let own: ThreadId = current().id();
            (errands.run)(Box::new(move || sender.send(current().id() == own).unwrap()));
        });
        answer.recv_timeout(PATIENCE).unwrap()
    }

    /// Starts an errand that lasts until the returned sender is dropped.
    fn hang(relay: &Relay) -> mpsc::Sender<()> {
        let ((begin, begun), (release, released)) = (mpsc::channel(), mpsc::channel());
        (relay.errands().run)(Box::new(move || {
            begin.send(()).unwrap();
            assert!(released.recv().is_err());
        }));
        begun.recv_timeout(PATIENCE).unwrap();
        release
    }

    #[test]
    fn tasks_timers_and_errands_go_on_while_errands_hang() {
        let relay = Relay::start().unwrap();
        // The threads swap roles in each round. A pause lets the watching one doze off.
        for pause in [0, 4, 0, 4] {
            // On a busy machine, even a quick errand can last for a whole interval.
            assert!((0..1000).any(|_| errand_stays_on_the_thread(&relay)));
            // That errand answers before it ends, and until then the next ones would go elsewhere.
            while relay.shared.state.lock().is_on_errand {
                std::thread::yield_now();
            }
            std::thread::sleep(pause * WATCH_INTERVAL);
            let hanging = [hang(&relay), hang(&relay)];
            let (sender, slept) = mpsc::channel();
            relay.handle().spawn(async move {
                tokio::time::sleep(WATCH_INTERVAL).await;
                sender.send(()).unwrap();
            });
            slept.recv_timeout(PATIENCE).unwrap();
            assert!(!errand_stays_on_the_thread(&relay));
            drop(hanging);
        }
    }

    #[test]
    fn an_errand_can_wait_for_a_task_even_while_the_relay_stops() {
        let (relay, (begin, begun), (end, mut ended)) = (Relay::start().unwrap(), mpsc::channel(), oneshot::channel());
        (relay.errands().run)(Box::new(move || {
            begin.send(()).unwrap();
            let task = tokio::spawn(async { tokio::time::sleep(10 * WATCH_INTERVAL).await });
            end.send(Handle::current().block_on(task).is_ok()).unwrap();
        }));
        begun.recv_timeout(PATIENCE).unwrap();
        drop(relay);
        assert_eq!(ended.try_recv(), Ok(true));
    }
}
