//! A single-threaded runtime that is bound to one core.
//!
//! Unbound, reactors often share a core while another is idle, and are no faster than the pool.

use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

use crate::host::runtime;
use crate::limits;

thread_local! {
    static CORE: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Returns the core of the calling thread if it is a reactor.
pub fn current_reactor() -> Option<usize> {
    CORE.get()
}

/// Starts a reactor on each core that the process may use. Starts none if those are more than
/// `cores`: under a CPU quota, other processes are meant to have most of them.
pub fn start_all(cores: usize) -> io::Result<Vec<Reactor>> {
    let Some(allowed) = sched_getaffinity(None).ok().filter(|allowed| allowed.count() as usize <= cores) else {
        return Ok(Vec::new());
    };
    (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).map(|core| Reactor::start(core, allowed)).collect()
}

pub struct Reactor {
    _runtime: Arc<Runtime>,
    /// The thread ends when the sender is dropped.
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    seats: Arc<Seats>,
}

impl Reactor {
    fn start(core: usize, allowed: CpuSet) -> io::Result<Reactor> {
        let runtime = runtime::configure(Builder::new_current_thread(), "clients")
            // Another thread wakes a task after its write. By default, 30 polls could go first.
            .global_queue_interval(1)
            // A thread that hashes a password must not inherit the reactor's single core.
            .on_thread_start(move || run_on(&allowed))
            .build()
            .map(Arc::new)?;
        let ((stop, stopped), own) = (oneshot::channel(), runtime.clone());
        let thread = std::thread::Builder::new().name("reactor".into()).stack_size(limits::STACK_BYTES);
        let thread = thread.spawn(move || {
            let mut only = CpuSet::new();
            only.set(core);
            run_on(&only);
            CORE.set(Some(core));
            let _ = own.block_on(stopped);
        })?;
        let seats = Arc::new(Seats { runtime: runtime.handle().clone(), taken: AtomicUsize::new(0) });
        Ok(Reactor { _runtime: runtime, thread: Some((stop, thread)), seats })
    }

    pub fn seats(&self) -> Arc<Seats> {
        self.seats.clone()
    }

    /// Ends the thread. The tasks and timers remain until the reactor is dropped.
    pub fn stop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// Restricts the calling thread to `cores`. If a sandbox forbids that, the node is only slower.
fn run_on(cores: &CpuSet) {
    if let Err(error) = sched_setaffinity(None, cores) {
        tracing::debug!(%error, "cannot choose the cores of a thread");
    }
}

/// Counts the connections on a reactor.
pub struct Seats {
    runtime: Handle,
    taken: AtomicUsize,
}

impl Seats {
    /// Takes a seat on the reactor with the fewest connections.
    pub fn take_emptiest(all: &[Arc<Seats>]) -> Option<Seat> {
        loop {
            let counted = all.iter().map(|seats| (seats, seats.taken.load(Ordering::Relaxed)));
            let (seats, taken) = counted.min_by_key(|(_, taken)| *taken)?;
            if seats.taken.compare_exchange(taken, taken + 1, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
                return Some(Seat(seats.clone()));
            }
        }
    }
}

/// Counts one connection until dropped.
pub struct Seat(Arc<Seats>);

impl Seat {
    pub fn runtime(&self) -> &Handle {
        &self.0.runtime
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::Relaxed);
    }
}
