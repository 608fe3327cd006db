//! Slows down password guessing, with or without a password policy. Each node keeps its own counts
//! in memory.
//!
//! After a few wrong passwords, the responses for an account are sent one by one, at growing
//! intervals. A correct password waits in the same queue, so an attacker learns nothing sooner by
//! opening more connections or disconnecting early. Each source address has its own queue, so an
//! attacker cannot lock the owner out. A second queue for the whole account limits guessing from
//! many addresses.

use std::collections::HashMap;
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// The number of failures that a queue tolerates without delay, and its longest interval.
struct Pace {
    free_failures: u32,
    interval_max: Duration,
}

/// Allows for typing errors, and then for one guess every two seconds.
const PER_SOURCE: Pace = Pace { free_failures: 10, interval_max: Duration::from_secs(2) };
/// It takes ten sources to reach this limit. They then share two guesses per second.
const PER_ACCOUNT: Pace = Pace { free_failures: 100, interval_max: Duration::from_millis(500) };
/// The first interval. It doubles with each further failure.
const INTERVAL_FIRST: Duration = Duration::from_millis(125);
/// A client that would have to wait longer than this gets "busy" instead. Clients typically time
/// out at about this point.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(5);
/// A queue expires after this long without attempts.
const QUEUE_TTL: Duration = Duration::from_secs(15 * 60);
/// The maximum number of queues, which take about 1.5 MiB.
const QUEUES_MAX: usize = 14_000;
/// One log line per minute about the administrator, and one about all other accounts.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The target of an attempt. Names without an entry are throttled too, or the delay would reveal
/// which names exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Account {
    Admin,
    Entry(u64),
    /// A hash of the normalised name.
    Unknown(u64),
}

/// The queue is too long. The client does not learn whether its password was correct.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Throttled {
    #[error("too many wrong passwords for this account: try again in a few seconds")]
    Account,
    #[error("too many wrong passwords from this address or on this node: try again in a minute")]
    Source,
}

/// Identifies a client's host. An IPv6 host usually controls a whole /64, so only that prefix
/// counts.
pub fn source_of(address: IpAddr) -> u64 {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => (address.to_bits() >> 64) as u64,
    }
}

#[derive(Clone, Copy)]
struct Queue {
    failures: u32,
    /// The earliest time for the next response.
    next: Instant,
    /// This source has given the correct password, so it bypasses the account's queue.
    is_proven: bool,
}

impl Queue {
    /// Takes the next turn and returns its time.
    fn take_turn(&mut self, pace: &Pace, now: Instant) -> Instant {
        let turn = self.next.max(now);
        self.failures = self.failures.saturating_add(1);
        self.next = turn + self.interval(pace);
        turn
    }

    fn interval(&self, pace: &Pace) -> Duration {
        let excess = self.failures.checked_sub(pace.free_failures);
        let interval = excess.map(|excess| INTERVAL_FIRST.saturating_mul(2_u32.saturating_pow(excess)));
        interval.unwrap_or_default().min(pace.interval_max)
    }
}

#[derive(Default)]
struct Queues {
    /// Keyed by account and source. The source is `None` for the queue of the whole account.
    queues: HashMap<(Account, Option<u64>), Queue>,
    logged: [Option<Instant>; 2],
}

impl Queues {
    fn get(&self, account: Account, source: Option<u64>, now: Instant) -> Queue {
        let remembered = self.queues.get(&(account, source)).filter(|queue| now < queue.next + QUEUE_TTL);
        remembered.copied().unwrap_or(Queue { failures: 0, next: now, is_proven: false })
    }

    /// Counts an attempt as a failure, which [`Queues::forgive`] can undo. Returns the earliest
    /// time for its response.
    fn enqueue(&mut self, account: Account, source: u64, now: Instant) -> Result<Instant, Throttled> {
        let (mut own, mut shared) = (self.get(account, Some(source), now), self.get(account, None, now));
        let mut turn = own.take_turn(&PER_SOURCE, now);
        if !own.is_proven {
            // Only the first failures of each source count against the account. One host with a
            // stale password must not slow down a whole fleet.
            shared.failures = shared.failures.saturating_sub(u32::from(own.failures > PER_SOURCE.free_failures));
            turn = turn.max(shared.take_turn(&PER_ACCOUNT, now));
        }
        if turn > now + WAIT_MAX {
            return Err(Throttled::Account);
        }
        self.evict_if_full(now);
        self.queues.extend([((account, Some(source)), own), ((account, None), shared)]);
        Ok(turn)
    }

    fn forgive(&mut self, account: Account, source: u64, now: Instant) {
        let Some(own) = self.queues.get_mut(&(account, Some(source))) else { return };
        let before = std::mem::replace(own, Queue { failures: 0, next: now, is_proven: true });
        if let Some(shared) = self.queues.get_mut(&(account, None)).filter(|_| !before.is_proven) {
            // A correct password does not use up a turn.
            shared.next =
                now + shared.next.saturating_duration_since(now).saturating_sub(shared.interval(&PER_ACCOUNT));
            shared.failures = shared.failures.saturating_sub(before.failures.min(PER_SOURCE.free_failures));
        }
    }

    /// Evicts queues if the table is full. Keeps those with the most failures, so that an attacker
    /// cannot reset one by trying many other names.
    fn evict_if_full(&mut self, now: Instant) {
        if self.queues.len() < QUEUES_MAX {
            return;
        }
        let mut kept: Vec<_> = self.queues.drain().filter(|(_, queue)| now < queue.next + QUEUE_TTL).collect();
        kept.sort_unstable_by_key(|(_, queue)| std::cmp::Reverse(queue.failures));
        self.queues.extend(kept.into_iter().take(QUEUES_MAX / 2));
    }

    fn may_log(&mut self, account: Account, now: Instant) -> bool {
        let logged = &mut self.logged[usize::from(account == Account::Admin)];
        let is_due = logged.is_none_or(|at| now >= at + LOG_INTERVAL);
        if is_due {
            *logged = Some(now);
        }
        is_due
    }
}

#[derive(Default)]
pub struct Throttle(Mutex<Queues>);

impl Throttle {
    /// Returns whether [`Throttle::pace`] would hold back the outcome of an attempt now.
    pub(super) fn delays(&self, account: Account, source: u64) -> bool {
        let (queues, now) = (self.0.lock(), Instant::now());
        let own = queues.get(account, Some(source), now);
        own.next > now || (!own.is_proven && queues.get(account, None, now).next > now)
    }

    /// Waits until the client may learn whether its password for `dn` was correct.
    pub async fn pace(
        &self,
        account: Account,
        dn: &str,
        from: Option<IpAddr>,
        is_right: bool,
    ) -> Result<(), Throttled> {
        let source = from.map_or(0, source_of);
        let (turn, logs) = {
            let mut queues = self.0.lock();
            if is_right && !queues.queues.contains_key(&(account, None)) {
                return Ok(());
            }
            let now = Instant::now();
            let turn = queues.enqueue(account, source, now);
            if turn == Ok(now) {
                if is_right {
                    queues.forgive(account, source, now);
                }
                return Ok(());
            }
            (turn, queues.may_log(account, now))
        };
        if logs {
            let from = from.map_or_else(|| "this machine".to_owned(), |from| from.to_string());
            tracing::warn!(
                dn = format!("{dn:.200}"),
                from,
                "many wrong passwords: logins to this account are slowed down"
            );
        }
        // A refused client waits too, or it could keep the CPU busy with hashing.
        Box::pin(tokio::time::sleep_until(*turn.as_ref().unwrap_or(&(Instant::now() + PER_SOURCE.interval_max)))).await;
        turn?;
        if is_right {
            self.0.lock().forgive(account, source, Instant::now());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries 100 passwords a second for ten minutes. Returns the number of attempts that were
    /// answered, and the end time.
    fn storm(queues: &mut Queues, source: impl Fn(u64) -> u64) -> (usize, Instant) {
        let start = Instant::now();
        let at = |n: u64| start + Duration::from_millis(10 * n);
        ((0..60_000).filter(|n| queues.enqueue(Account::Admin, source(*n), at(*n)).is_ok()).count(), at(60_000))
    }

    #[test]
    fn one_source_gets_half_a_guess_per_second_and_does_not_lock_the_owner_out() {
        let mut queues = Queues::default();
        let (answered, end) = storm(&mut queues, |_| 1);
        assert!((300..320).contains(&answered), "{answered}");
        assert!((2..50).all(|source| queues.enqueue(Account::Admin, source, end) == Ok(end)));
        assert_eq!(queues.enqueue(Account::Entry(7), 1, end), Ok(end));
        let later = end + 2 * QUEUE_TTL;
        assert!((0..10).all(|_| queues.enqueue(Account::Admin, 1, later) == Ok(later)));
    }

    #[test]
    fn many_sources_share_two_guesses_per_second_and_do_not_delay_a_proven_one() {
        let mut queues = Queues::default();
        queues.enqueue(Account::Admin, 0, Instant::now()).unwrap();
        queues.forgive(Account::Admin, 0, Instant::now());
        let (answered, end) = storm(&mut queues, |n| n + 1);
        assert!((1200..1320).contains(&answered), "{answered}");
        assert_eq!(queues.enqueue(Account::Admin, 0, end), Ok(end));
        let calm = end + 2 * WAIT_MAX;
        for host_of_a_fleet in 100_000..101_000 {
            assert_eq!(queues.enqueue(Account::Admin, host_of_a_fleet, calm), Ok(calm));
            queues.forgive(Account::Admin, host_of_a_fleet, calm);
        }
    }

    #[test]
    fn a_flood_of_names_neither_fills_the_memory_nor_resets_a_queue() {
        let mut queues = Queues::default();
        let (_, end) = storm(&mut queues, |_| 1);
        for name in 0..3 * QUEUES_MAX as u64 {
            queues.enqueue(Account::Unknown(name), 1, end).unwrap();
            assert!(queues.queues.len() <= QUEUES_MAX + 1);
        }
        assert_ne!(queues.enqueue(Account::Admin, 1, end), Ok(end));
    }
}
