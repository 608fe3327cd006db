//! Decides from a connection's recent work whether it belongs on a reactor.
//!
//! Each quick poll earns a point. A connection enters a reactor with all points, and leaves it
//! when it has lost half of them, so a rare disk read does not move it back and forth.
//!
//! In a crowded pool, requests are slower and each waits long for its turn. Earning the points
//! would take seconds, and never succeed if those waits look like pauses. So a few turns suffice.

use std::time::{Duration, Instant};

use crate::limits;

/// A move costs about as much as two requests, so a short-lived connection should not move.
const POINTS_MAX: u32 = 32;
/// The quick turns in a crowded pool that earn all points. A client that connects for one login
/// needs only three: a bind, a search and another bind.
const CROWDED_TURNS: u32 = 4;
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
    /// The client has sent something.
    pub has_input: bool,
    /// The thread has just served many other requests in a row.
    pub is_crowded: bool,
}

pub struct Placement {
    points: u32,
    crowded_turns: u32,
    /// The points lost to the disk and not earned back, which a pause does not erase. Without it,
    /// lucky turns would move connections that need the pool's parallel reads.
    disk_debt: u32,
    suits_reactor: bool,
    last_ended: Instant,
    last_input: Instant,
    banned_until: Instant,
}

impl Placement {
    pub fn new(now: Instant) -> Placement {
        Placement {
            points: 0,
            crowded_turns: 0,
            disk_debt: 0,
            suits_reactor: false,
            last_ended: now,
            last_input: now,
            banned_until: now,
        }
    }

    /// Returns how long the connection has waited since its last poll.
    pub fn waited(&self, now: Instant) -> Duration {
        now - self.last_ended
    }

    /// Records a poll, and returns whether the next one should run on a reactor.
    pub fn record(&mut self, cost: Cost) -> bool {
        let Cost { began, ended, busy, work, .. } = cost;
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
        self.disk_debt = match work {
            Work::Disk => POINTS_MAX.min(self.disk_debt + DISK_POINTS),
            Work::Memory | Work::Long => self.disk_debt.saturating_sub(1),
        };
        if !self.suits_reactor {
            self.count_turn(cost);
        }
        if self.crowded_turns == CROWDED_TURNS {
            (self.points, self.crowded_turns) = (POINTS_MAX, 0);
        }
        self.last_ended = ended;
        self.suits_reactor = self.points >= if self.suits_reactor { POINTS_MAX / 2 } else { POINTS_MAX };
        self.suits_reactor
    }

    /// Counts a poll in the pool towards the [`CROWDED_TURNS`].
    fn count_turn(&mut self, cost: Cost) {
        let is_quick = matches!(cost.work, Work::Memory) && cost.ended >= self.banned_until;
        if !is_quick || cost.began - self.last_input > REACTOR_PAUSE_MAX {
            self.crowded_turns = 0;
        }
        // Ticks must neither count nor hide a pause, or a slow client would move back and forth.
        if cost.has_input {
            self.crowded_turns += u32::from(is_quick && cost.is_crowded && self.disk_debt == 0);
            self.last_input = cost.ended;
        }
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
            placement.record(Cost { began, ended: began + busy, busy, work, has_input: true, is_crowded: false })
        })
    }

    fn turn_after(placement: &Placement, pause: Duration) -> Cost {
        let began = placement.last_ended + pause;
        Cost { began, ended: began + QUICK, busy: QUICK, work: Work::Memory, has_input: true, is_crowded: true }
    }

    fn poll_after(placement: &mut Placement, pause: Duration) -> bool {
        placement.record(Cost { is_crowded: false, ..turn_after(placement, pause) })
    }

    /// Records `count` requests in a crowded pool, and returns the last decision.
    fn turns(placement: &mut Placement, count: u32, wait: Duration) -> bool {
        (0..count).fold(false, |_, _| placement.record(turn_after(placement, wait)))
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
    fn a_few_turns_in_a_crowd_earn_a_reactor_despite_long_waits() {
        let mut placement = Placement::new(Instant::now());
        for _ in 0..2 {
            assert!(!turns(&mut placement, CROWDED_TURNS - 1, 2 * PAUSE_MAX));
            assert!(turns(&mut placement, 1, 2 * PAUSE_MAX));
            assert!(turns(&mut placement, POINTS_MAX, 2 * PAUSE_MAX));
            assert!(!turns(&mut placement, 1, limits::REACTOR_ACTIVITY_TICK));
            assert!(!poll_after(&mut placement, limits::REACTOR_ACTIVITY_TICK));
        }
    }

    #[test]
    fn slow_work_stays_in_a_crowded_pool() {
        for (work, busy) in [(Work::Disk, QUICK), (Work::Long, QUICK), (Work::Memory, 2 * QUICK_POLL)] {
            let mut placement = Placement::new(Instant::now());
            for _ in 0..10 {
                assert!(!turns(&mut placement, CROWDED_TURNS - 1, PAUSE_MAX));
                assert!(!placement.record(Cost { work, busy, ..turn_after(&placement, QUICK) }));
            }
        }
        let mut banned = Placement::new(Instant::now());
        assert!(!polls(&mut banned, 1, 2 * QUICK_POLL, Work::Memory));
        assert!(!turns(&mut banned, 2 * CROWDED_TURNS, QUICK_POLL));
    }

    #[test]
    fn a_crowd_moves_only_after_its_disk_reads_have_become_rare() {
        let mut placement = Placement::new(Instant::now());
        for _ in 0..10 {
            assert!(!polls(&mut placement, 1, QUICK, Work::Disk));
            assert!(!turns(&mut placement, DISK_POINTS, 2 * PAUSE_MAX));
        }
        assert!(turns(&mut placement, CROWDED_TURNS, 2 * PAUSE_MAX));
    }

    #[test]
    fn rare_requests_stay_in_a_crowded_pool_although_their_ticks_are_frequent() {
        let mut placement = Placement::new(Instant::now());
        for _ in 0..2 * CROWDED_TURNS {
            assert!(!turns(&mut placement, 1, 2 * limits::ACTIVITY_TICK));
            for _ in 0..2 {
                let tick = Cost { has_input: false, ..turn_after(&placement, limits::ACTIVITY_TICK) };
                assert!(!placement.record(tick));
            }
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
