//! Hashes and verifies passwords.
//!
//! Cheap schemes are verified inline. All other work runs on blocking threads and needs one of a
//! limited number of slots, so that a burst of logins can neither exhaust memory nor block the
//! threads that serve connections.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_directory::Directory;
use bindery_model::password::{self, Scheme, ScramSecret, Verdict, Workspace};
use bindery_raft::Randomness;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::flood::{Attempt, Flood, Turn};
use super::log_limit::LogLimit;
use super::throttle::{Throttle, Throttled, source_of};
use super::workspaces::Workspaces;
use crate::host::queue::{Queue, Taken};

/// Bounded password hashing and verification. Cheap to clone.
#[derive(Clone)]
pub struct Passwords {
    pool: Arc<Pool>,
    /// The client on whose behalf this handle queues.
    source: Option<u64>,
}

/// Supplies the memory that a hash needs beyond one slot. Otherwise a single guess at such a hash
/// could take all slots, and every other login would wait for it.
pub struct Lender {
    pub directory: Directory,
    /// The most that all hashes together may borrow from its page cache.
    pub bytes_max: u64,
}

struct Pool {
    lender: Option<Lender>,
    queue: Queue,
    slots_max: u32,
    workspaces: Arc<Workspaces>,
    /// Limits how many requests from one address may queue for slots. A host that guesses
    /// passwords thus delays other hosts by only one round of hashes, or a few under overload.
    buckets: Vec<Arc<Semaphore>>,
    randomness: Arc<dyn Randomness>,
    throttle: Throttle,
    flood: Flood,
    log_limit: LogLimit,
    /// When a correct password last needed a slot, outside the slow lane.
    needed: Mutex<Option<Instant>>,
    /// When the use of the slow lane was last logged.
    reported: Mutex<Option<Instant>>,
}

/// What a hash holds while it runs.
struct Permits {
    taken: Taken,
    workspaces: Arc<Workspaces>,
    /// The memory to borrow, and from where.
    loan: Option<(usize, Directory)>,
}

/// The password was not hashed or verified because the node is stopping.
#[derive(Debug, thiserror::Error)]
#[error("password work was cut off: the node is stopping")]
pub struct PasswordsStopped;

/// The reason why the password of a login was not verified.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error(transparent)]
    Stopped(#[from] PasswordsStopped),
    #[error(transparent)]
    Throttled(#[from] Throttled),
    #[error("the connection was closed while the login waited for others")]
    Left,
}

/// The number of buckets that client addresses are hashed into.
const BUCKETS: usize = 256;
/// The longest salt that any scheme needs.
const SALT_BYTES: usize = 16;
/// For this long after an honest login, the pool expects more of them.
const NEEDED_FOR: Duration = Duration::from_secs(10);
/// One line a minute is enough to name a guesser.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

impl Passwords {
    /// Creates a pool that runs at most `slots` slow hashes concurrently. Each argon2id hash takes
    /// about 19 MiB of the memory budget.
    pub fn new(slots: usize, lender: Option<Lender>, randomness: Arc<dyn Randomness>) -> Passwords {
        let slots = slots.clamp(1, 1 << 16);
        let mut seed = [0; 8];
        randomness.fill(&mut seed);
        let pool = Pool {
            lender,
            queue: Queue::new(slots),
            slots_max: u32::try_from(slots).expect("at most 2^16"),
            workspaces: Arc::default(),
            buckets: (0..BUCKETS).map(|_| Arc::new(Semaphore::new(slots))).collect(),
            randomness,
            throttle: Throttle::default(),
            flood: Flood::new(u64::from_ne_bytes(seed)),
            log_limit: LogLimit::default(),
            needed: Mutex::default(),
            reported: Mutex::default(),
        };
        Passwords { pool: Arc::new(pool), source: None }
    }

    /// Returns a handle to the same pool that queues on behalf of the client at `address`.
    pub fn of(&self, address: Option<IpAddr>) -> Passwords {
        Passwords { pool: self.pool.clone(), source: address.map(source_of) }
    }

    /// Returns whether `clear` matches any of the stored values.
    pub async fn verify(&self, stored: &[Vec<u8>], clear: &[u8]) -> Result<bool, PasswordsStopped> {
        if !is_slow(stored) {
            return Ok(any_matches(stored, clear, &mut Workspace::default()));
        }
        let permits = self.pool.reserve(self.source, slots_for(stored).max(1)).await;
        let (stored, clear) = (stored.to_vec(), clear.to_vec());
        run(permits, move |workspace| any_matches(&stored, &clear, workspace)).await
    }

    /// Works like [`Passwords::verify`] for a client that may be guessing. Unless the account
    /// `is_open`, every password is wrong. `throttles` tells whether the slow lane is turned on.
    /// A client that `has_left` is skipped only before its hash, so no failure goes uncounted.
    pub async fn verify_login(
        &self,
        attempt: Attempt,
        stored: &[Vec<u8>],
        clear: &[u8],
        is_open: bool,
        throttles: &(impl Fn() -> bool + Sync),
        has_left: &(impl Fn() -> bool + Sync),
    ) -> Result<bool, LoginError> {
        let is_suspect = || self.pool.flood.suspects(&attempt) && throttles();
        if !is_suspect() {
            if !is_slow(stored) {
                let is_right = any_matches(stored, clear, &mut Workspace::default()) && is_open;
                if !is_right {
                    self.pool.flood.failed(&attempt, Duration::ZERO);
                }
                return Ok(is_right);
            }
            let check = || if has_left() { Err(LoginError::Left) } else { Ok(()) };
            let permits =
                Box::pin(self.pool.reserve_while(Some(attempt.source), slots_for(stored).max(1), check)).await?;
            // A flood fills the queue before its first password has failed.
            if !is_suspect() {
                let (pool, stored, clear) = (self.pool.clone(), stored.to_vec(), clear.to_vec());
                let work = move |workspace: &mut Workspace| {
                    let began = Instant::now();
                    let is_right = any_matches(&stored, &clear, workspace) && is_open;
                    match is_right {
                        true => *pool.needed.lock() = Some(began),
                        false => pool.flood.failed(&attempt, began.elapsed()),
                    }
                    is_right
                };
                return Ok(run(permits, work).await?);
            }
        }
        Box::pin(self.verify_in_lane(attempt, stored.to_vec(), clear.to_vec(), is_open)).await
    }

    async fn verify_in_lane(
        &self,
        attempt: Attempt,
        stored: Vec<Vec<u8>>,
        clear: Vec<u8>,
        is_open: bool,
    ) -> Result<bool, LoginError> {
        let pool = self.pool.clone();
        pool.report(attempt.source);
        let turn = pool.flood.turn(&attempt).await?;
        // The lane limits the processor time, so a hash needs slots only for its memory.
        let slots = slots_for(&stored);
        let permits = pool.reserve(None, slots).await;
        let work = move |workspace: &mut Workspace| {
            let began = Instant::now();
            let is_right = any_matches(&stored, &clear, workspace) && is_open;
            let is_needed = pool.needed.lock().is_some_and(|at| at.elapsed() < NEEDED_FOR);
            let blocked = if is_needed && slots >= pool.slots_max { slots } else { 0 };
            pool.end_turn(turn, &attempt, is_right, (began.elapsed(), blocked));
            is_right
        };
        Ok(run(permits, work).await?)
    }

    /// Works like [`Passwords::verify_login`] where `is_right` decides without a hash of this
    /// node's. `None` means that it could not.
    pub async fn pace_login(
        &self,
        attempt: Attempt,
        throttles: &(impl Fn() -> bool + Sync),
        is_right: impl Future<Output = Option<bool>>,
    ) -> Result<Option<bool>, LoginError> {
        let mut turn = None;
        if self.pool.flood.suspects(&attempt) && throttles() {
            self.pool.report(attempt.source);
            turn = Some(self.pool.flood.turn(&attempt).await?);
        }
        let is_right = is_right.await;
        match (turn, is_right) {
            (Some(turn), Some(is_right)) => self.pool.end_turn(turn, &attempt, is_right, (Duration::ZERO, 0)),
            (None, Some(false)) => self.pool.flood.failed(&attempt, Duration::ZERO),
            _ => {}
        }
        Ok(is_right)
    }

    /// Derives the SCRAM secret of a password that is stored in clear text.
    pub async fn derive(
        &self,
        clear: Vec<u8>,
        salt: Vec<u8>,
        iterations: u32,
    ) -> Result<ScramSecret, PasswordsStopped> {
        run(self.pool.reserve(self.source, 1).await, move |_| ScramSecret::derive(&clear, &salt, iterations)).await
    }

    /// Records a successful login, so that the next one like it bypasses the slow lane.
    pub fn admitted(&self, attempt: &Attempt) {
        self.pool.flood.admitted(attempt);
    }

    /// Hashes a cleartext password with `scheme` and a random salt.
    pub async fn hash(&self, scheme: Scheme, clear: Vec<u8>) -> Result<Vec<u8>, PasswordsStopped> {
        let mut random = [0; SALT_BYTES];
        self.pool.randomness.fill(&mut random);
        let work = move |workspace: &mut Workspace| {
            // The new hash brings its own memory.
            *workspace = Workspace::default();
            scheme.hash(&clear, random)
        };
        run(self.pool.reserve(self.source, 1).await, work).await
    }

    /// Returns the throttle, which LDAP and the admin API share.
    pub fn throttle(&self) -> &Throttle {
        &self.pool.throttle
    }

    /// Returns the limit on log lines about failed logins.
    pub fn log_limit(&self) -> &LogLimit {
        &self.pool.log_limit
    }

    /// See [`generate`].
    pub fn generate(&self) -> String {
        generate(&*self.pool.randomness)
    }
}

impl Pool {
    async fn reserve(&self, source: Option<u64>, slots: u32) -> Permits {
        let Ok(permits) = self.reserve_while::<!>(source, slots, || Ok(())).await;
        permits
    }

    /// See [`Queue::take`] for `check`.
    async fn reserve_while<E>(
        &self,
        source: Option<u64>,
        slots: u32,
        check: impl Fn() -> Result<(), E>,
    ) -> Result<Permits, E> {
        let bucket = source.map(|source| self.buckets[self.flood.scatter(source) % BUCKETS].clone());
        let beyond_bytes = u64::from(slots.saturating_sub(1)) * u64::from(Scheme::Argon2id.cost_kib()) * 1024;
        let can_lend = |lender: &&Lender| (1..=lender.bytes_max / u64::from(self.slots_max)).contains(&beyond_bytes);
        let loan =
            self.lender.as_ref().filter(can_lend).map(|lender| (beyond_bytes as usize, lender.directory.clone()));
        let taken = self.queue.take(if loan.is_some() { 1 } else { slots.min(self.slots_max) }, bucket, check).await?;
        Ok(Permits { taken, workspaces: self.workspaces.clone(), loan })
    }

    /// See [`Flood::rest`] for `took` and `blocked`.
    fn end_turn(&self, turn: Turn, attempt: &Attempt, is_right: bool, (took, blocked): (Duration, u32)) {
        // The pace of the lane must not reveal an outcome that the throttle holds back.
        if is_right && !self.throttle.delays(attempt.account, attempt.source) {
            self.flood.pass(turn);
        } else {
            self.flood.rest(turn, attempt, took, blocked);
        }
    }

    fn report(&self, source: u64) {
        let mut reported = self.reported.lock();
        if reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) && self.log_limit.allows() {
            *reported = Some(Instant::now());
            let from = match u32::try_from(source) {
                Ok(0) => "this machine".to_owned(),
                Ok(bits) => Ipv4Addr::from_bits(bits).to_string(),
                Err(_) => format!("{}/64", Ipv6Addr::from_bits(u128::from(source) << 64)),
            };
            tracing::warn!(from, "a flood of failed logins: logins from this address are slowed down");
        }
    }
}

/// The thread holds the permits, because it keeps its memory even if the caller is cancelled.
async fn run<T: Send + 'static>(
    permits: Permits,
    work: impl FnOnce(&mut Workspace) -> T + Send + 'static,
) -> Result<T, PasswordsStopped> {
    let work = move || {
        let permits = permits;
        let _loan = permits.loan.as_ref().and_then(|(bytes, directory)| directory.view().store().lend(*bytes));
        let mut workspace = permits.workspaces.take(permits.taken.slots.num_permits());
        let result = work(&mut workspace);
        permits.workspaces.keep(workspace);
        result
    };
    tokio::task::spawn_blocking(work).await.map_err(|_| PasswordsStopped)
}

fn is_slow(stored: &[Vec<u8>]) -> bool {
    stored.iter().any(|value| password::is_slow(value))
}

/// The values are verified in turn, so the most expensive one determines the memory needed.
fn slots_for(stored: &[Vec<u8>]) -> u32 {
    stored.iter().map(|value| password::cost_kib(value)).max().unwrap_or(0).div_ceil(Scheme::Argon2id.cost_kib())
}

/// Generates a temporary password with 80 bits of entropy. It avoids characters that look alike,
/// because a person has to type it.
pub fn generate(randomness: &dyn Randomness) -> String {
    const ALPHABET: &[u8; 32] = b"abcdefghjkmnpqrstuvwxyz23456789+";
    let mut random = [0; 16];
    randomness.fill(&mut random);
    random.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect()
}

fn any_matches(stored: &[Vec<u8>], clear: &[u8], workspace: &mut Workspace) -> bool {
    // Check every value, so that the timing does not reveal which one matched.
    stored.iter().fold(false, |found, value| (password::verify_in(value, clear, workspace) == Verdict::Match) | found)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_cancelled_hash_keeps_its_slot_until_it_ends() {
        let pool = Passwords::new(1, None, Arc::new(bindery_raft::SystemRandomness)).pool;
        let (finish, finished) = std::sync::mpsc::channel::<()>();
        assert!(run(pool.reserve(None, 1).await, move |_| finished.recv()).now_or_never().is_none());
        assert!(pool.reserve(None, 1).now_or_never().is_none());
        drop(finish);
        assert_eq!(pool.reserve(None, 1).await.taken.slots.num_permits(), 1);
    }
}
