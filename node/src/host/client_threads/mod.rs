//! The threads that serve LDAP connections.
//!
//! Every connection starts in the *pool*, a work-stealing runtime in which a task may block. One
//! that sends quick requests in close succession moves to a *reactor*: a thread that is bound to
//! one core and polls only its own sockets. There, a request wakes no second thread. A reactor's
//! connections wait for each other, so `placement` sends back any that turns slow.

mod meter;
mod placement;
mod reactor;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Handle, Runtime};

pub use self::meter::{expect_long_work, note_input};
use self::placement::Placement;
pub use self::reactor::current_reactor;
use self::reactor::{Reactor, Seat, Seats};
use super::prefetch::prefetch;
use super::runtime;

/// After a longer wait, other connections may have displaced a task from the processor's cache. It
/// would then wait for one line of its state after the other.
const CACHED_FOR: Duration = Duration::from_millis(1);

/// Owns the threads. Dropping it ends them, and all their tasks.
pub struct ClientThreads {
    // A task may hold a timer of any runtime, and polling a timer whose runtime is gone panics.
    // So the reactors stop first, then the pool is dropped, and then the reactors' runtimes.
    _pool: Runtime,
    reactors: Vec<Reactor>,
    spawner: Spawner,
}

impl ClientThreads {
    /// Starts the threads.
    pub fn start() -> io::Result<ClientThreads> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let pool = runtime::configure(Builder::new_multi_thread(), "clients")
            .worker_threads(pool_threads(cores))
            .on_thread_park(meter::note_sleep)
            .build()?;
        let reactors = reactor::start_all(cores)?;
        let seats = reactors.iter().map(Reactor::seats).collect();
        let spawner = Spawner(Arc::new(Runtimes { pool: pool.handle().clone(), seats }));
        Ok(ClientThreads { _pool: pool, reactors, spawner })
    }

    pub fn spawner(&self) -> &Spawner {
        &self.spawner
    }
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        self.reactors.iter_mut().for_each(Reactor::stop);
    }
}

/// Returns the size of the pool. A search blocks its thread on a page cache miss, so it takes more
/// threads than cores to keep the cores busy and several disk reads in flight.
///
/// Searches per second with one million entries on 2 cores, and a third of them in memory:
///
/// | Threads | 2      | 4      | 6      | 8      | 16     |
/// |---------|--------|--------|--------|--------|--------|
/// | Rate    | 12,800 | 16,100 | 19,700 | 19,800 | 16,600 |
///
/// One worker per core, with a spare thread taking over during each read, was slower than 6.
fn pool_threads(cores: usize) -> usize {
    cores * 2 + 2
}

struct Runtimes {
    pool: Handle,
    seats: Vec<Arc<Seats>>,
}

/// Starts tasks on the client threads. Cheap to clone.
#[derive(Clone)]
pub struct Spawner(Arc<Runtimes>);

impl Spawner {
    /// Returns the pool, for tasks that stay there.
    pub fn pool(&self) -> &Handle {
        &self.0.pool
    }

    /// Returns the number of reactors.
    pub fn reactors(&self) -> usize {
        self.0.seats.len()
    }

    /// Runs the task of one connection, on whichever thread suits its recent work.
    pub fn spawn_connection(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Without reactors, there is no reason to measure the task.
        if self.0.seats.is_empty() {
            return drop(self.0.pool.spawn(task));
        }
        let (task, placement) = (Box::pin(task), Placement::new(Instant::now()));
        Roaming { task, placement, seat: None, runtimes: self.0.clone() }.spawn();
    }
}

/// A task that can change runtimes whenever it waits.
struct Roaming {
    task: Pin<Box<dyn Future<Output = ()> + Send>>,
    placement: Placement,
    /// `None` in the pool.
    seat: Option<Seat>,
    runtimes: Arc<Runtimes>,
}

impl Roaming {
    fn spawn(mut self) {
        let runtime = self.seat.as_ref().map_or(&self.runtimes.pool, Seat::runtime).clone();
        runtime.spawn(async move {
            // The new task polls at once, which replaces the wakers of this one.
            if std::future::poll_fn(|context| self.poll_until_move(context)).await {
                self.spawn();
            }
        });
    }

    /// Polls the task. Resolves to true if it must move, and to false if it has ended.
    fn poll_until_move(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let (poll, cost) = meter::measure(|now| {
            if self.placement.waited(now) > CACHED_FOR {
                prefetch(&*self.task);
            }
            self.task.as_mut().poll(context)
        });
        if poll.is_ready() {
            return Poll::Ready(false);
        }
        let suits_reactor = self.placement.record(cost);
        if suits_reactor == self.seat.is_some() {
            return Poll::Pending;
        }
        self.seat = if suits_reactor { Seats::take_emptiest(&self.runtimes.seats) } else { None };
        Poll::Ready(true)
    }
}

/// On a reactor, lets the other connections that are ready catch up with the caller.
///
/// They then do each step of a request in a row, while its code is in the processor's caches.
pub async fn keep_step() {
    let mut must_wait = current_reactor().is_some();
    // Unlike `yield_now`, this does not poll the sockets first.
    std::future::poll_fn(|context| {
        if !std::mem::take(&mut must_wait) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use rustix::thread::sched_getaffinity;

    use super::*;

    fn cores() -> u32 {
        sched_getaffinity(None).unwrap().count()
    }

    /// Runs `task` as a connection, unless a CPU quota leaves no reactors.
    fn run(threads: &ClientThreads, task: impl Future<Output = ()> + Send + 'static) {
        if threads.reactors.is_empty() {
            assert!(std::thread::available_parallelism().unwrap().get() < cores() as usize, "no reactor has started");
            return bindery_ctl::output::say("SKIPPED: this process has a CPU quota");
        }
        let (done, ended) = mpsc::channel();
        threads.spawner().spawn_connection(async move {
            task.await;
            done.send(()).unwrap();
        });
        ended.recv_timeout(Duration::from_secs(60)).expect("the task ends without a panic");
    }

    async fn reach_reactor() {
        while current_reactor().is_none() {
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn a_task_moves_both_ways_and_keeps_its_timer() {
        let all = cores();
        run(&ClientThreads::start().unwrap(), async move {
            assert_eq!(current_reactor(), None);
            let roaming = async {
                for _ in 0..20 {
                    reach_reactor().await;
                    assert_eq!(cores(), 1);
                    assert_eq!(tokio::task::spawn_blocking(cores).await.unwrap(), all);
                    expect_long_work();
                    tokio::task::yield_now().await;
                    assert_eq!((current_reactor(), cores()), (None, all));
                }
                reach_reactor().await;
            };
            tokio::join!(biased; tokio::time::sleep(Duration::from_millis(50)), roaming);
        });
    }

    #[test]
    fn connections_spread_evenly_and_free_their_seats() {
        let threads = ClientThreads::start().unwrap();
        let all = &threads.spawner.0.seats;
        let take_each = || all.iter().map(|_| Seats::take_emptiest(all).unwrap()).collect::<Vec<_>>();
        let runtimes = |seats: &[Seat]| seats.iter().map(|seat| seat.runtime().id()).collect::<Vec<_>>();
        let (mut first, second) = (take_each(), take_each());
        assert_eq!(runtimes(&first), runtimes(&second));
        assert!(runtimes(&first).windows(2).all(|pair| pair[0] != pair[1]));
        let freed = first.pop().map(|seat| seat.runtime().id());
        assert_eq!(Seats::take_emptiest(all).map(|seat| seat.runtime().id()), freed);
    }
}
