//! Tracks login attempts on accounts that have a password policy.
//!
//! Attempts go through the log and are judged in log order, so failures on different nodes add up.
//! A successful login that changes no state writes nothing. This leaves one gap: while the first
//! failure is in flight, an attacker can try one more password on each other node.
//!
//! An attempt that counts waits for an election. If there is still no quorum, logins continue.
//! Each node then tracks attempts in memory, and discards that state when the quorum returns.
//! During the outage, an attacker gets the full number of attempts on each node. The same holds
//! while a clock jump blocks writes.

use std::collections::HashMap;
use std::sync::Arc;

use bindery_directory::command::{BindVerdict, Command, PasswordEvent};
use bindery_directory::op::account;
use bindery_directory::password_policy::{Account, AccountState};
use bindery_directory::{OpError, OpErrorKind};
use bindery_raft::Clock;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Duration, Instant};

use crate::password::LogLimit;
use crate::replica::read::Reads;
use crate::replica::write::{WriteError, Writes};

/// How long local state stays valid if its write failed even though there was a quorum.
const LOCAL_STATE_TTL: Duration = Duration::from_secs(30);
/// The maximum number of accounts with local state. At a few hundred bytes each, they take a few
/// MiB at most. At the limit, all local state is discarded.
const LOCAL_STATES_MAX: usize = 10_000;
/// The number of hashes that are being replaced at once. More would queue ahead of logins.
const REHASHES_MAX: usize = 2;
/// A write that takes longer than this has met an outage, and is not typical.
const FAILURE_TIME_MAX: Duration = Duration::from_millis(100);

/// Judges login attempts, and holds the account state that is not in the log.
pub struct Accounts {
    reads: Reads,
    writes: Writes,
    clock: Arc<dyn Clock>,
    /// The number of failed attempts that are being replicated, by entry id.
    in_flight: Mutex<HashMap<u64, u32>>,
    /// State that could not be replicated, by entry id.
    local: Mutex<HashMap<u64, LocalState>>,
    /// How long it took to replicate the last failure.
    failure_time: Mutex<Duration>,
    rehashes: Arc<Semaphore>,
}

/// Account state that only this node knows.
struct LocalState {
    state: AccountState,
    /// The stored state that it began with. A later lock, unlock or reset takes precedence.
    stored: AccountState,
    at: Instant,
    /// The start of the outage, if any, during which the state was recorded.
    outage: Option<Instant>,
}

/// Counts a failed attempt as in flight until dropped.
struct InFlight<'a> {
    accounts: &'a Accounts,
    id: u64,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let mut in_flight = self.accounts.in_flight.lock();
        if let Some(count) = in_flight.get_mut(&self.id) {
            *count -= 1;
            if *count == 0 {
                in_flight.remove(&self.id);
            }
        }
    }
}

/// The outcome of a login attempt.
pub struct Judged {
    /// Whether the client is admitted, with any warnings for it.
    pub verdict: BindVerdict,
    /// The log index of the write that recorded the attempt, if there was one.
    pub written: Option<u64>,
}

impl From<BindVerdict> for Judged {
    fn from(verdict: BindVerdict) -> Judged {
        Judged { verdict, written: None }
    }
}

impl Accounts {
    pub fn new(reads: Reads, writes: Writes, clock: Arc<dyn Clock>) -> Accounts {
        Accounts {
            reads,
            writes,
            clock,
            in_flight: Mutex::default(),
            local: Mutex::default(),
            failure_time: Mutex::default(),
            rehashes: Arc::new(Semaphore::new(REHASHES_MAX)),
        }
    }

    /// Takes about as long as recording a failure, which unknown and locked accounts skip.
    pub async fn imitate_failure(&self) {
        if self.reads.quorum_lost_at().is_some() {
            self.reads.outlast_election().await;
        }
        let time = *self.failure_time.lock();
        if !time.is_zero() {
            tokio::time::sleep(time).await;
        }
    }

    /// Returns the permit to replace an outdated hash, unless enough are being replaced.
    pub fn rehash_place(&self) -> Option<OwnedSemaphorePermit> {
        self.rehashes.clone().try_acquire_owned().ok()
    }

    /// Waits for the hashes that this node is replacing. A password change deletes the hash that
    /// it has verified, and usually follows the very login that has begun to replace it.
    pub async fn outlast_rehashes(&self) {
        drop(self.rehashes.acquire_many(REHASHES_MAX as u32).await);
    }

    /// Returns the time for lockouts and password expiry. This is the local time, corrected if it
    /// disagrees with the other nodes.
    pub fn now_us(&self) -> i64 {
        let own_us = i64::try_from(self.clock.now_us()).unwrap_or(i64::MAX);
        own_us.saturating_add(self.reads.clock_behind_us())
    }

    /// Returns since when a clock jump or the lack of a quorum has blocked writes.
    fn outage(&self) -> Option<Instant> {
        self.writes.clock_refused_at().or_else(|| self.reads.quorum_lost_at())
    }

    /// Returns the account's effective state on this node.
    fn state(&self, id: u64, stored: &AccountState) -> AccountState {
        effective_state(&self.local.lock(), self.outage(), id, stored)
    }

    /// Returns whether the account with this entry id is locked, so that even the correct password
    /// fails.
    pub fn is_locked(&self, id: u64, account: &Account) -> bool {
        account.policy.lock(&self.state(id, &account.state), self.now_us()).is_some()
    }

    /// Applies the password policy to an attempt on account `id`, and records any change of state.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    pub async fn judge(
        &self,
        id: u64,
        event: PasswordEvent,
        client: String,
        log: &LogLimit,
    ) -> Result<Judged, OpError> {
        let _in_flight = (event == PasswordEvent::Wrong).then(|| {
            *self.in_flight.lock().entry(id).or_default() += 1;
            InFlight { accounts: self, id }
        });
        // Check this before taking the view, so that every failure is either in flight or in the
        // view. A correct guess among many concurrent ones then cannot overtake the wrong ones,
        // because it has to go through the log too.
        let contended = event != PasswordEvent::Wrong && self.in_flight.lock().contains_key(&id);
        let Some(account) = self.reads.latest().account(id)? else {
            let admitted = event != PasswordEvent::Wrong;
            return Ok(BindVerdict { admitted, ..BindVerdict::default() }.into());
        };
        let before = self.state(id, &account.state);
        let mut state = before.clone();
        let verdict = account.policy.judge(&mut state, event, self.now_us());
        if state == before && !contended {
            return Ok(verdict.into());
        }
        let began = Instant::now();
        // The time of a login is not worth a wait, because the next login records it.
        let counts = contended || AccountState { last_success_us: before.last_success_us, ..state } != before;
        let has_quorum =
            if counts { self.reads.outlast_election().await } else { self.reads.reach_quorum().await.is_ok() };
        if has_quorum {
            match self.writes.write(Command { client, ..account::prepare_tried(id, event) }).await {
                Ok(written) => {
                    self.local.lock().remove(&id);
                    if event == PasswordEvent::Wrong {
                        *self.failure_time.lock() = began.elapsed().min(FAILURE_TIME_MAX);
                    }
                    let verdict = written.done.bind.unwrap_or_default();
                    return Ok(Judged { verdict, written: Some(written.index) });
                }
                Err(WriteError::Refused(error)) if error.kind == OpErrorKind::NoSuchObject => {
                    return Ok(BindVerdict::default().into());
                }
                Err(_) if !log.allows() => {}
                Err(error) => {
                    tracing::warn!(%error, "a login attempt could not be replicated and counts on this node only")
                }
            }
        }
        Ok(self.judge_locally(id, &account, event).into())
    }

    /// Judges an attempt without the log. The lock serialises concurrent attempts.
    fn judge_locally(&self, id: u64, account: &Account, event: PasswordEvent) -> BindVerdict {
        let outage = self.outage();
        let mut local = self.local.lock();
        let mut state = effective_state(&local, outage, id, &account.state);
        let verdict = account.policy.judge(&mut state, event, self.now_us());
        if local.len() >= LOCAL_STATES_MAX {
            local.clear();
        }
        local.insert(id, LocalState { state, stored: account.state.clone(), at: Instant::now(), outage });
        verdict
    }
}

/// Returns the local state of account `id` if it is still valid, and otherwise `stored`.
fn effective_state(
    local: &HashMap<u64, LocalState>,
    outage: Option<Instant>,
    id: u64,
    stored: &AccountState,
) -> AccountState {
    let is_valid = |local: &&LocalState| match local.outage {
        Some(_) => local.outage == outage,
        None => local.at.elapsed() < LOCAL_STATE_TTL,
    };
    local.get(&id).filter(is_valid).filter(|local| local.stored == *stored).map_or(stored, |local| &local.state).clone()
}

#[test]
fn local_state_yields_to_a_change_of_the_stored_state() {
    let stored = AccountState::default();
    let state = AccountState { last_success_us: Some(1), ..stored.clone() };
    let own = LocalState { state: state.clone(), stored: stored.clone(), at: Instant::now(), outage: None };
    let local = HashMap::from([(7, own)]);
    assert_eq!(effective_state(&local, None, 7, &stored), state);
    let disabled = AccountState { disabled: true, ..stored };
    assert_eq!(effective_state(&local, None, 7, &disabled), disabled);
}
