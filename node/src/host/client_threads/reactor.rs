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

/// A reactor serves at most this many ready connections in step, and leaves the others in the
/// kernel's queue. With more, a session and its socket leave the processor's cache between steps.
const GROUP_MAX: usize = 32;
/// The polls after which a busy reactor takes the next group. A request needs three, and the group
/// must be done by then, or the queue would grow until it holds every connection.
const GROUP_POLLS: u32 = 4 * GROUP_MAX as u32;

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
            .max_io_events_per_tick(GROUP_MAX)
            .event_interval(GROUP_POLLS)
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

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;
    use crate::host::client_threads::keep_step;

    #[test]
    fn a_crowd_of_ready_connections_is_served_in_small_groups() {
        const CROWD: usize = 6 * GROUP_MAX;
        let allowed = sched_getaffinity(None).unwrap();
        let core = (0..CpuSet::MAX_CPU).find(|core| allowed.is_set(*core)).unwrap();
        let mut reactor = Reactor::start(core, allowed).unwrap();
        let (runtime, (sender, steps)) = (reactor.seats().runtime.clone(), mpsc::channel::<isize>());
        let connect = |_| {
            let ((client, served), sender) = (UnixStream::pair().unwrap(), sender.clone());
            served.set_nonblocking(true).unwrap();
            runtime.spawn(async move {
                tokio::net::UnixStream::from_std(served).unwrap().readable().await.unwrap();
                sender.send(1).unwrap();
                keep_step().await;
                keep_step().await;
                sender.send(-1).unwrap();
            });
            client
        };
        let clients: Vec<_> = (0..CROWD).map(connect).collect();
        // The reactor sends the requests itself, so it finds all of them at once.
        runtime.spawn(async move { clients.iter().for_each(|mut client| client.write_all(b"x").unwrap()) });
        let (mut begun, mut most) = (0, 0);
        for _ in 0..2 * CROWD {
            begun += steps.recv_timeout(Duration::from_secs(60)).unwrap();
            most = most.max(begun.unsigned_abs());
        }
        reactor.stop();
        assert!((GROUP_MAX / 2..=GROUP_MAX).contains(&most), "{most}");
    }
}
