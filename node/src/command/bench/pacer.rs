//! Spreads the requests of a measurement evenly over time.
//!
//! The runtime's timers count whole milliseconds. With them, all connections would send at the
//! same moment, and the latency would be that of a saturated server. So this uses a kernel timer.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::sync::Semaphore;

use super::plan::End;

/// A tick costs about as much as a request, and the server may need the same cores.
const TICK_MIN: Duration = Duration::from_micros(100);
/// A measurement can overrun by one tick.
const TICK_MAX: Duration = Duration::from_millis(2);

/// Gives the connections turns, in the order in which they ask. Unused turns accumulate.
pub struct Pacer {
    turns: Semaphore,
    taken: AtomicU64,
    began: Instant,
    tick: Duration,
    turns_per_s: f64,
}

impl Pacer {
    /// Issues `turns_per_s` turns per second from now until `end`.
    pub fn start(turns_per_s: f64, end: End) -> io::Result<Arc<Pacer>> {
        let tick = Duration::from_secs_f64(turns_per_s.recip()).clamp(TICK_MIN, TICK_MAX);
        let period = tick.try_into().expect("a tick is short");
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        // The timer reads like a pipe. Registering it as an `AsyncFd` would need unsafe code.
        let mut timer = Receiver::from_owned_fd_unchecked(timerfd_create(TimerfdClockId::Monotonic, flags)?)?;
        // Any time between these two lines would be added to every latency.
        let began = Instant::now();
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &Itimerspec { it_interval: period, it_value: period })?;
        let pacer = Arc::new(Pacer { turns: Semaphore::new(0), taken: AtomicU64::new(0), began, tick, turns_per_s });
        let own = pacer.clone();
        tokio::spawn(async move {
            let mut issued = 0;
            // A tick does not fill this buffer, which tells the runtime that no more is pending.
            while timer.read(&mut [0; 2 * size_of::<u64>()]).await.is_ok() && !end.is_reached(Instant::now()) {
                let due = (began.elapsed().as_secs_f64() * turns_per_s).ceil() as usize;
                own.turns.add_permits(due - std::mem::replace(&mut issued, due));
            }
            own.turns.close();
        });
        Ok(pacer)
    }

    /// Waits for a turn, and returns the time of the tick that should have issued it. Returns
    /// `None` if the measurement is over.
    ///
    /// Latency must count from that time. Otherwise a stalled server would delay only one request
    /// per connection, and none of those that wait for a connection.
    pub async fn turn(&self) -> Option<Instant> {
        self.turns.acquire().await.ok()?.forget();
        // A late tick also issues some turns of the next one.
        Some(self.due(self.taken.fetch_add(1, Ordering::Relaxed)).min(Instant::now()))
    }

    /// Returns the turns that nobody has taken, in groups: when they were due, and how many.
    pub fn unused(&self) -> impl Iterator<Item = (Instant, u64)> {
        let first = self.taken.load(Ordering::Relaxed);
        let end = first + self.turns.available_permits() as u64;
        let per_tick = (self.turns_per_s * self.tick.as_secs_f64()).ceil() as u64;
        (first..end).step_by(per_tick as usize).map(move |turn| (self.due(turn), per_tick.min(end - turn)))
    }

    fn due(&self, turn: u64) -> Instant {
        let ticks = (turn as f64 / self.turns_per_s / self.tick.as_secs_f64()).floor() + 1.0;
        self.began + self.tick.mul_f64(ticks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn turns_come_several_times_per_millisecond() {
        const WAITS: u32 = 8;
        let pacer = Pacer::start(5_000.0, End::after(Duration::from_secs(30))).unwrap();
        // A busy machine delays ticks, so one undisturbed series is enough.
        loop {
            let began = Instant::now();
            for _ in 0..WAITS {
                pacer.turns.forget_permits(usize::MAX);
                assert!(pacer.turn().await.is_some(), "every series was too slow");
            }
            if began.elapsed() < WAITS * Duration::from_micros(500) {
                break;
            }
        }
    }

    #[tokio::test]
    async fn a_late_tick_makes_up_for_the_missed_turns() {
        let pacer = Pacer::start(50_000.0, End::after(Duration::from_secs(60))).unwrap();
        std::thread::sleep(Duration::from_millis(20));
        let mut due = vec![pacer.turn().await.unwrap() - pacer.began];
        assert!(1 + pacer.turns.available_permits() >= 1_000);
        while due.len() < 1_000 {
            due.push(pacer.turn().await.unwrap() - pacer.began);
        }
        assert_eq!([due[0], due[4], due[6], due[999]], [100, 100, 200, 20_000].map(Duration::from_micros));
    }

    #[tokio::test]
    async fn turns_keep_to_the_rate_and_stop_at_the_end() {
        for turns_per_s in [0.001, 500.0, 50_000.0] {
            let began = Instant::now();
            let (pacer, mut turns) = (Pacer::start(turns_per_s, End::after(Duration::from_millis(200))).unwrap(), 0.0);
            while pacer.turn().await.is_some() {
                turns += 1.0;
                assert!(turns <= (began.elapsed().as_secs_f64() * turns_per_s).ceil(), "{turns} at {turns_per_s}/s");
            }
            assert!((0.2..30.0).contains(&began.elapsed().as_secs_f64()));
        }
    }
}
