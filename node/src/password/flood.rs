//! Limits what wrong passwords cost the node, whichever accounts they are tried on.
//!
//! Each failure adds to a debt of its source address and of the node, which time pays off. Logins
//! from a source with too much debt pass one by one through a slow lane, which rests after each
//! failure. They wait before their password is verified, so a login that is turned away costs no
//! hash and no log entry, and reveals nothing.
//!
//! Honest clients may share an address with a guesser. They bypass the lane if the last login on
//! their connection succeeded, or the last one to their account from that address.
//!
//! All tables have a fixed size, and are indexed by a secretly seeded hash.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::{Duration, Instant};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::throttle::{Account, Throttled, WAIT_MAX};

/// An honest address rarely shares its debt with a guesser's. The table takes 32 KiB.
const SOURCES: usize = 4096;
/// The remembered pairs of account and source, which take 256 KiB.
const PROOFS: usize = 32 << 10;
/// The queues in front of the lane. They take turns, so one source cannot crowd out the others.
const QUEUES: usize = 64;

/// A source may fail once per second, and spend a fiftieth of the time on failed hashes.
const SOURCE_CHARGE_MS: u64 = 1_000;
const SOURCE_CHARGE_PER_HASH_MS: u64 = 50;
/// Leaves four attempts even with the slowest hash. Every failure in the lane costs this much, so
/// that a source cannot leave the lane merely because the lane is slow.
const SOURCE_CHARGE_MAX_MS: u64 = 5_000;
/// Allows a burst of 20 failures.
const SOURCE_DEBT_FREE_MS: u64 = 20_000;
/// A source leaves the lane at most 40 s after its last failure.
const DEBT_MAX_MS: u64 = 60_000;
/// The node may fail as much as this many sources.
const NODE_SOURCES: u64 = 20;
/// Beyond this debt of the node, 100 failures, a single failure sends a source to the lane.
const NODE_DEBT_ALERT_MS: u64 = 5_000;
/// Beyond this, 200 failures, all sources use the lane. The guesser has plenty of addresses.
const NODE_DEBT_FREE_MS: u64 = 10_000;

/// The lane passes 20 failures per second, each of which may write to the log.
const REST_MIN: Duration = Duration::from_millis(50);
/// Shorter than [`WAIT_MAX`], so that the first in line gets its turn.
const REST_MAX: Duration = Duration::from_secs(4);
/// Failed hashes get a quarter of one core.
const REST_PER_HASH: u32 = 3;
/// Hashes that block the whole pool get so little time that they delay under 1% of other logins.
const REST_PER_BLOCKING_HASH: u32 = 200;
/// That long rest applies only after this many failures in a row, when no honest client seems to
/// be in the lane.
const STREAK_OF_GUESSES: u64 = 5;

/// The outcome of the previous login on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastLogin {
    Never,
    Succeeded,
    Failed,
}

/// The origin and the target of a login.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    pub account: Account,
    /// See [`super::throttle::source_of`].
    pub source: u64,
    pub last: LastLogin,
}

/// The time at which a debt is paid off, in milliseconds since the start. Initially 0.
#[derive(Default)]
struct Debt(AtomicU64);

impl Debt {
    fn exceeds(&self, limit_ms: u64, now_ms: impl Fn() -> u64) -> bool {
        let paid_ms = self.0.load(Relaxed);
        paid_ms != 0 && paid_ms > now_ms() + limit_ms
    }

    fn add(&self, charge_ms: u64, now_ms: u64) {
        let add = |paid_ms: u64| Some((paid_ms.max(now_ms) + charge_ms).min(now_ms + DEBT_MAX_MS));
        // The update cannot fail, because `add` never returns `None`.
        let _ = self.0.try_update(Relaxed, Relaxed, add);
    }
}

#[derive(Default)]
struct Queue {
    /// Connections that have failed before wait here first, so that new ones overtake them.
    repeaters: Arc<Mutex<()>>,
    all: Arc<Mutex<()>>,
}

/// The exclusive use of the slow lane.
pub(super) struct Turn {
    _held: Vec<OwnedMutexGuard<()>>,
}

pub(super) struct Flood {
    seed: u64,
    start: Instant,
    sources: Vec<Debt>,
    node: Debt,
    proofs: Vec<AtomicU64>,
    queues: Vec<Queue>,
    lane: Arc<Mutex<()>>,
    /// The failures in the lane since its last success.
    streak: AtomicU64,
}

fn table<T: Default>(length: usize) -> Vec<T> {
    std::iter::repeat_with(T::default).take(length).collect()
}

impl Flood {
    pub fn new(seed: u64) -> Flood {
        Flood {
            seed,
            start: Instant::now(),
            sources: table(SOURCES),
            node: Debt::default(),
            proofs: table(PROOFS),
            queues: table(QUEUES),
            lane: Arc::default(),
            streak: AtomicU64::new(0),
        }
    }

    fn now_ms(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }

    /// Maps a source to a number that clients cannot predict.
    pub fn scatter(&self, source: u64) -> usize {
        xxh3_64_with_seed(&source.to_be_bytes(), self.seed) as usize
    }

    fn debt(&self, attempt: &Attempt) -> &Debt {
        &self.sources[self.scatter(attempt.source) % SOURCES]
    }

    /// Returns the cell for this account and source, and the value that marks them as proven.
    fn proof(&self, attempt: &Attempt) -> (&AtomicU64, u64) {
        let account = match attempt.account {
            Account::Admin => 0,
            Account::Entry(number) | Account::Unknown(number) => number,
        };
        let pair = (u128::from(account) << 64) | u128::from(attempt.source);
        let mark = xxh3_64_with_seed(&pair.to_be_bytes(), self.seed);
        (&self.proofs[mark as usize % PROOFS], mark)
    }

    /// Returns whether the attempt must use the slow lane.
    pub fn suspects(&self, attempt: &Attempt) -> bool {
        let now_ms = || self.now_ms();
        let is_proven = || {
            let (cell, mark) = self.proof(attempt);
            cell.load(Relaxed) == mark
        };
        attempt.last != LastLogin::Succeeded
            && !is_proven()
            && (self.node.exceeds(NODE_DEBT_FREE_MS, now_ms) || self.debt(attempt).exceeds(SOURCE_DEBT_FREE_MS, now_ms))
    }

    /// Waits for the slow lane.
    pub async fn turn(&self, attempt: &Attempt) -> Result<Turn, Throttled> {
        let queue = &self.queues[self.scatter(attempt.source) % QUEUES];
        let wait = async {
            let mut held = Vec::new();
            if attempt.last == LastLogin::Failed {
                held.push(queue.repeaters.clone().lock_owned().await);
            }
            held.push(queue.all.clone().lock_owned().await);
            held.push(self.lane.clone().lock_owned().await);
            Turn { _held: held }
        };
        tokio::time::timeout(WAIT_MAX, wait).await.map_err(|_| {
            self.debt(attempt).add(SOURCE_CHARGE_MAX_MS, self.now_ms());
            Throttled::Source
        })
    }

    /// Records a login that the client knows to have succeeded.
    pub fn admitted(&self, attempt: &Attempt) {
        let (cell, mark) = self.proof(attempt);
        // A needless store would take the cache line away from the other cores.
        if cell.load(Relaxed) != mark {
            cell.store(mark, Relaxed);
        }
    }

    /// Records a failure outside the lane, whose hash took `took`.
    pub fn failed(&self, attempt: &Attempt, took: Duration) {
        let (cell, mark) = self.proof(attempt);
        // If the exchange fails, the cell belongs to another pair.
        let _ = cell.compare_exchange(mark, 0, Relaxed, Relaxed);
        let now_ms = self.now_ms();
        let charge_ms =
            (took.as_millis() as u64 * SOURCE_CHARGE_PER_HASH_MS).clamp(SOURCE_CHARGE_MS, SOURCE_CHARGE_MAX_MS);
        self.node.add(charge_ms / NODE_SOURCES, now_ms);
        let is_alert = self.node.exceeds(NODE_DEBT_ALERT_MS, || now_ms);
        self.debt(attempt).add(if is_alert { DEBT_MAX_MS } else { charge_ms }, now_ms);
    }

    /// Ends the turn of a correct password.
    pub fn pass(&self, _turn: Turn) {
        self.streak.store(0, Relaxed);
    }

    /// Ends the turn of a failure after a rest. If its hash kept others waiting, `blocked` is the
    /// number of slots that it asked for, and otherwise 0. Each slot extends the longest rest.
    pub fn rest(&self, turn: Turn, attempt: &Attempt, took: Duration, blocked: u32) {
        self.debt(attempt).add(SOURCE_CHARGE_MAX_MS, self.now_ms());
        let only_guesses = self.streak.fetch_add(1, Relaxed) >= STREAK_OF_GUESSES;
        let rest = match blocked > 0 && only_guesses {
            true => (took * REST_PER_BLOCKING_HASH).min(REST_MAX * blocked),
            false => (took * REST_PER_HASH).min(REST_MAX),
        };
        tokio::spawn(async move {
            tokio::time::sleep(rest.max(REST_MIN)).await;
            drop(turn);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(account: u64, source: u64) -> Attempt {
        Attempt { account: Account::Entry(account), source, last: LastLogin::Never }
    }

    #[tokio::test(start_paused = true)]
    async fn a_guessing_source_is_suspect_for_a_while_except_for_its_proven_accounts() {
        let flood = Flood::new(1);
        flood.admitted(&attempt(1, 1));
        (100..121).for_each(|account| flood.failed(&attempt(account, 1), Duration::ZERO));
        assert_eq!([attempt(2, 1), attempt(1, 1), attempt(2, 2)].map(|own| flood.suspects(&own)), [true, false, false]);
        flood.failed(&attempt(1, 1), Duration::ZERO);
        assert!(flood.suspects(&attempt(1, 1)));
        tokio::time::advance(Duration::from_secs(40)).await;
        assert!(!flood.suspects(&attempt(1, 1)));
    }

    #[tokio::test(start_paused = true)]
    async fn ever_new_sources_stay_within_the_stated_rate() {
        let (flood, end) = (Flood::new(1), Instant::now() + Duration::from_secs(60));
        let mut failures = 0;
        while Instant::now() < end {
            failures += 1;
            assert!(failures <= 202 + 40 * 60);
            let attempt = attempt(failures, failures);
            match flood.suspects(&attempt) {
                true => flood.rest(flood.turn(&attempt).await.unwrap(), &attempt, Duration::ZERO, 0),
                false => flood.failed(&attempt, Duration::ZERO),
            }
        }
    }
}
