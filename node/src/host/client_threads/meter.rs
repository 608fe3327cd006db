//! Measures what one poll of a task costs its thread.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use super::placement::{Cost, QUICK_POLL, Work};

/// Reading a thread's CPU time takes a system call, so polls share a reading of up to this age.
const READING_AGE_MAX: Duration = Duration::from_micros(250);
/// A thread is crowded once it has received input this often without sleeping.
const CROWD_MIN: u32 = 16;

thread_local! {
    /// The thread's last reading of its CPU time, and when it took it.
    static READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
    static IS_LONG: Cell<bool> = const { Cell::new(false) };
    /// How often the thread's connections have had input since it last slept.
    static INPUTS: Cell<u32> = const { Cell::new(0) };
}

/// Records that the client has caused the current poll, and not a timer.
pub fn note_input() {
    INPUTS.set(INPUTS.get().wrapping_add(1));
}

/// Records that the calling thread of the pool has run out of work.
pub fn note_sleep() {
    INPUTS.set(0);
}

/// Moves the calling connection to the pool when it next waits, or keeps it there.
pub fn expect_long_work() {
    IS_LONG.set(true);
}

/// Runs `poll` with the current time, and returns its result with its cost.
pub fn measure<T>(poll: impl FnOnce(Instant) -> T) -> (T, Cost) {
    let (began, reads) = (Instant::now(), bindery_store::reads_by_this_thread());
    let recent = READING.get().filter(|(taken, _)| began - *taken <= READING_AGE_MAX);
    let reading = recent.unwrap_or_else(|| (began, cpu_time()));
    READING.set(Some(reading));
    let inputs_before = INPUTS.get();
    let result = poll(began);
    let (ended, has_read) = (Instant::now(), bindery_store::reads_by_this_thread() != reads);
    let mut busy = ended - began;
    // On a busy machine, most slow polls have only been preempted.
    if busy > QUICK_POLL && !has_read {
        busy = busy.min(cpu_time().saturating_sub(reading.1));
    }
    let work = match IS_LONG.take() {
        true => Work::Long,
        false if has_read => Work::Disk,
        false => Work::Memory,
    };
    let (has_input, is_crowded) = (INPUTS.get() != inputs_before, inputs_before >= CROWD_MIN);
    (result, Cost { began, ended, busy, work, has_input, is_crowded })
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_input_without_sleep_makes_a_crowd() {
        for _ in 0..2 {
            for _ in 0..CROWD_MIN {
                let (((), tick), ((), request)) = (measure(|_| ()), measure(|_| note_input()));
                assert!(!tick.has_input && request.has_input && !request.is_crowded);
            }
            assert!(measure(|_| note_input()).1.is_crowded);
            note_sleep();
        }
    }

    #[test]
    fn a_poll_pays_for_its_own_work_only() {
        let time = 20 * QUICK_POLL;
        let ((), worked) = measure(|_| {
            let until = cpu_time() + time;
            while cpu_time() < until {}
        });
        let ((), waited) = measure(|_| std::thread::sleep(time));
        assert!(worked.busy > time / 2 && waited.busy < time / 2, "{worked:?} {waited:?}");
    }
}
