//! Decides from a connection's recent work whether it belongs on a reactor.
//!
//! Each quick poll earns a point. A connection enters a reactor with all points, and leaves it
//! when it has lost half of them, so a rare disk read does not move it back and forth.

use std::time::{Duration, Instant};

use crate::limits;

/// A move costs about as much as two requests, so a short-lived connection should not move.
const POINTS_MAX: u32 = 32;
/// The points that a poll loses if it reads from the disk, which takes as long as ten requests.
const DISK_POINTS: u32 = 8;
/// A longer poll delays the reactor's other connections noticeably.
pub const QUICK_POLL: Duration = Duration::from_millis(1);
/// After a longer poll, a connection stays in the pool for this many times as long. It can thus
/// stall a reactor for at most 1 % of the time.
const BAN_FACTOR: u32 = 100;
/// A connection that pauses for longer gains nothing from a reactor, and must not count as load.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// The same for a connection on a reactor. Under overload, the wait for its turn looks like a
/// pause, and the pool would serve it more slowly still.
const REACTOR_PAUSE_MAX: Duration = Duration::from_millis(800);
// The tick of an idle session is the poll that moves it.
const _: () = assert!(REACTOR_PAUSE_MAX.as_millis() < limits::REACTOR_ACTIVITY_TICK.as_millis());

/// What a task did during one poll.
#[derive(Debug, Clone, Copy)]
pub enum Work {
    Memory,
    Disk,
    /// It has announced long work.
    Long,
}

/// The cost of one poll.
#[derive(Debug, Clone, Copy)]
pub struct Cost {
    pub began: Instant,
    pub ended: Instant,
    /// How long the task has computed or waited for the disk.
    pub busy: Duration,
    pub work: Work,
}

pub struct Placement {
    points: u32,
    suits_reactor: bool,
    last_ended: Instant,
    banned_until: Instant,
}

impl Placement {
    pub fn new(now: Instant) -> Placement {
        Placement { points: 0, suits_reactor: false, last_ended: now, banned_until: now }
    }

    /// Returns how long the connection has waited since its last poll.
    pub fn waited(&self, now: Instant) -> Duration {
        now - self.last_ended
    }

    /// Records a poll, and returns whether the next one should run on a reactor.
    pub fn record(&mut self, Cost { began, ended, busy, work }: Cost) -> bool {
        if busy > QUICK_POLL {
            self.banned_until = self.banned_until.max(ended + busy * BAN_FACTOR);
        }
        let pause_max = if self.suits_reactor { REACTOR_PAUSE_MAX } else { PAUSE_MAX };
        self.points = match work {
            _ if ended < self.banned_until || self.waited(began) > pause_max => 0,
            Work::Long => 0,
            Work::Disk => self.points.saturating_sub(DISK_POINTS),
            Work::Memory => POINTS_MAX.min(self.points + 1),
        };
        self.last_ended = ended;
        self.suits_reactor = self.points >= if self.suits_reactor { POINTS_MAX / 2 } else { POINTS_MAX };
        self.suits_reactor
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_micros(10);

    /// Records `count` polls without pauses, and returns the last decision.
    fn polls(placement: &mut Placement, count: u32, busy: Duration, work: Work) -> bool {
        (0..count).fold(false, |_, _| {
            let began = placement.last_ended;
            placement.record(Cost { began, ended: began + busy, busy, work })
        })
    }

    fn poll_after(placement: &mut Placement, pause: Duration) -> bool {
        let began = placement.last_ended + pause;
        placement.record(Cost { began, ended: began + QUICK, busy: QUICK, work: Work::Memory })
    }

    fn on_reactor() -> Placement {
        let mut placement = Placement::new(Instant::now());
        assert!(!polls(&mut placement, POINTS_MAX - 1, QUICK, Work::Memory));
        assert!(polls(&mut placement, 1, QUICK, Work::Memory));
        placement
    }

    #[test]
    fn frequent_disk_reads_leave_the_reactor_and_rare_ones_stay() {
        let mut placement = on_reactor();
        for _ in 0..100 {
            assert!(polls(&mut placement, 1, QUICK, Work::Disk));
            assert!(polls(&mut placement, DISK_POINTS, QUICK, Work::Memory));
        }
        assert!(!polls(&mut placement, 3, QUICK, Work::Disk));
        for _ in 0..100 {
            assert!(!polls(&mut placement, DISK_POINTS, QUICK, Work::Memory));
            assert!(!polls(&mut placement, 1, QUICK, Work::Disk));
        }
    }

    #[test]
    fn long_work_and_pauses_leave_at_once() {
        assert!(!polls(&mut on_reactor(), 1, QUICK, Work::Long));
        assert!(!poll_after(&mut on_reactor(), limits::REACTOR_ACTIVITY_TICK));
    }

    #[test]
    fn long_waits_for_a_turn_keep_a_reactor_but_earn_none() {
        let (mut seated, mut new) = (on_reactor(), Placement::new(Instant::now()));
        for _ in 0..2 * POINTS_MAX {
            assert!(poll_after(&mut seated, 2 * PAUSE_MAX));
            assert!(!poll_after(&mut new, 2 * PAUSE_MAX));
        }
    }

    #[test]
    fn a_client_that_hides_slow_requests_among_quick_ones_hardly_stalls_a_reactor() {
        let mut placement = on_reactor();
        let (start, slow) = (placement.last_ended, 5 * QUICK_POLL);
        for _ in 0..10 {
            assert!(!polls(&mut placement, 1, slow, Work::Memory));
            while !polls(&mut placement, 1, QUICK, Work::Memory) {}
        }
        let per_stall = (placement.last_ended - start) / 10;
        assert!((100 * slow..102 * slow).contains(&per_stall), "{per_stall:?}");
    }
}
