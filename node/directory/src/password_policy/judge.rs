//! The policy decision points (7) and the resulting state changes (8). They depend only on the
//! policy, the account's state and the time that the caller passes.

use super::account::AccountState;
use super::policy::{PasswordPolicy, QualityCheck};
use super::{HISTORY_MAX, TIMES_MAX};
use crate::command::{BindVerdict, PasswordEvent};
use crate::error::{OpError, OpErrorKind};
use bindery_model::password;

const SECOND_US: i64 = 1_000_000;

/// The start of the year 0. As `pwdAccountLockedTime`, it means that only an administrator can
/// unlock the account (5.3.3).
const PERMANENT_LOCK_US: i64 = -719_528 * 86_400 * SECOND_US;

/// The number of failures to record if only `pwdMinDelay` needs them.
const FAILURES_FOR_DELAY: u32 = 5;

/// A lock that prevents all binds to an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lock {
    /// The time at which the lock expires, in microseconds since 1970. `None` if it does not
    /// expire.
    pub until_us: Option<i64>,
}

/// The reason why a password change was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PasswordRefusal {
    /// `pwdAllowUserChange` (8.2.3).
    #[error("the password policy does not let users change their passwords")]
    NotAllowed,
    /// `pwdSafeModify` (8.2.1).
    #[error("the old password must be given together with the new one")]
    OldPasswordMissing,
    /// `pwdMinAge` (8.2.4).
    #[error("the password was changed only now: it is too early to change it again")]
    TooYoung,
    /// `pwdMinLength` (8.2.5).
    #[error("the password is too short")]
    TooShort,
    /// `pwdCheckQuality`, or the setting `password.screen`.
    #[error("this password is too common: choose one that is harder to guess")]
    Common,
    /// `pwdMaxLength`.
    #[error("the password is too long")]
    TooLong,
    /// `pwdCheckQuality` of 2 (8.2.5).
    #[error("the password is hashed already, and its quality cannot be checked: send it as it is, over TLS")]
    Hashed,
    /// `pwdInHistory` (8.2.6).
    #[error("this password was used before")]
    InHistory,
    /// An entry under a policy can have only one password (8).
    #[error("the password policy allows one password: replace the old one")]
    MoreThanOne,
}

impl From<PasswordRefusal> for OpError {
    fn from(refusal: PasswordRefusal) -> OpError {
        let kind = match refusal {
            PasswordRefusal::NotAllowed | PasswordRefusal::OldPasswordMissing => OpErrorKind::InsufficientAccess,
            PasswordRefusal::TooYoung
            | PasswordRefusal::TooShort
            | PasswordRefusal::TooLong
            | PasswordRefusal::Common
            | PasswordRefusal::Hashed
            | PasswordRefusal::InHistory
            | PasswordRefusal::MoreThanOne => OpErrorKind::ConstraintViolation,
        };
        OpError::new(kind, refusal.to_string())
    }
}

fn seconds(count: u32) -> i64 {
    i64::from(count) * SECOND_US
}

/// Rounds down to a whole second, since other programs expect times without a fraction.
fn whole_second(time_us: i64) -> i64 {
    time_us - time_us.rem_euclid(SECOND_US)
}

/// Appends `time_us`, increased if necessary to follow the last of `times`. The values of an
/// attribute must be distinct (8.1.3.1).
fn push_distinct(times: &mut Vec<i64>, time_us: i64) {
    times.push(times.last().map_or(time_us, |last| time_us.max(last + 1)));
}

impl AccountState {
    /// Returns the time from which the account's open connections have no rights. Only deliberate
    /// locks count. Otherwise anybody could cut off a service by guessing its password.
    pub fn access_ends_us(&self) -> Option<i64> {
        if self.disabled || self.locked_us == Some(PERMANENT_LOCK_US) { Some(i64::MIN) } else { self.ends_us }
    }
}

impl PasswordPolicy {
    /// Returns the account's current lock, if any (7.1). As in OpenLDAP, the delay after a failure
    /// (7.7) is a short lock, so that no connection has to wait.
    pub fn lock(&self, state: &AccountState, now_us: i64) -> Option<Lock> {
        let for_good = Some(Lock { until_us: None });
        let has_ended = state.ends_us.is_some_and(|end| now_us >= end);
        if state.disabled || has_ended || state.locked_us == Some(PERMANENT_LOCK_US) || self.is_idle(state, now_us) {
            return for_good;
        }
        let mut until_us = state.begins_us;
        if self.lockout {
            match state.locked_us {
                Some(_) if self.lockout_duration_s == 0 => return for_good,
                Some(since) => until_us = until_us.max(Some(since + seconds(self.lockout_duration_s))),
                None => {}
            }
            until_us = until_us.max(state.delayed_until_us);
        }
        until_us.filter(|until| now_us < *until).map(|_| Lock { until_us })
    }

    /// Returns whether the account has exceeded `pwdMaxIdle`. Without a recorded login, the time
    /// counts from its creation or its last new password.
    pub fn is_idle(&self, state: &AccountState, now_us: i64) -> bool {
        // The last login can be up to `note_success_s` later than the recorded one.
        let idle_us = seconds(self.max_idle_s) + seconds(self.note_success_s);
        let notes = self.max_idle_s > 0 && self.note_success_s > 0;
        let unused_since = state.created_us.max(state.changed_us).filter(|_| self.idles_from_creation);
        notes && state.last_success_us.or(unused_since).is_some_and(|last| now_us > last + idle_us)
    }

    /// Returns the number of failures that count towards a lockout (7.6).
    pub fn failures(&self, state: &AccountState, now_us: i64) -> usize {
        let counts = |at: &&i64| self.failure_interval_s == 0 || now_us <= **at + seconds(self.failure_interval_s);
        state.failures_us.iter().filter(counts).count()
    }

    /// Returns when the password expires (7.3) in microseconds since 1970, or `None` if it never
    /// does.
    pub fn expires_us(&self, state: &AccountState) -> Option<i64> {
        state.changed_us.filter(|_| self.max_age_s > 0).map(|changed| changed + seconds(self.max_age_s))
    }

    /// Returns the number of binds that remain for an expired password (7.4).
    pub fn grace_logins_left(&self, state: &AccountState, now_us: i64) -> u32 {
        let end_us = self.expires_us(state).filter(|_| self.grace_expiry_s > 0);
        if end_us.is_some_and(|expired| now_us > expired + seconds(self.grace_expiry_s)) {
            return 0;
        }
        let used = u32::try_from(state.grace_logins_us.len()).unwrap_or(u32::MAX);
        self.grace_logins.saturating_sub(used)
    }

    /// Returns whether the user must change the password now (7.2).
    pub fn must_change(&self, state: &AccountState) -> bool {
        self.must_change && state.reset
    }

    /// Decides a password attempt and updates `state` (8.1). Attempts on a locked account are not
    /// recorded.
    pub fn judge(&self, state: &mut AccountState, event: PasswordEvent, now_us: i64) -> BindVerdict {
        if self.lock(state, now_us).is_some() {
            return BindVerdict { locked: true, ..BindVerdict::default() };
        }
        if event == PasswordEvent::Wrong {
            return BindVerdict { locked: self.fail(state, now_us), ..BindVerdict::default() };
        }
        state.unlock();
        let admitted = BindVerdict { admitted: true, ..BindVerdict::default() };
        if event == PasswordEvent::Confirmed {
            return admitted;
        }
        let verdict = self.log_in(state, admitted, now_us);
        let noted = state.last_success_us.is_some_and(|last| now_us < last + seconds(self.note_success_s));
        if verdict.admitted && self.note_success_s > 0 && !noted {
            state.last_success_us = Some(whole_second(now_us));
        }
        verdict
    }

    /// Checks a login for a required password change and for expiry (8.1.2).
    fn log_in(&self, state: &mut AccountState, admitted: BindVerdict, now_us: i64) -> BindVerdict {
        let left_us = self.expires_us(state).map(|end| end - now_us);
        let expires_in_s = left_us
            .filter(|left| (0..=seconds(self.expire_warning_s)).contains(left) && self.expire_warning_s > 0)
            .map(|left| u32::try_from(left / SECOND_US).unwrap_or(u32::MAX));
        if self.must_change(state) {
            return BindVerdict { must_change: true, expires_in_s, ..admitted };
        }
        if left_us.is_none_or(|left| left >= 0) {
            return BindVerdict { expires_in_s, ..admitted };
        }
        match self.grace_logins_left(state, now_us).checked_sub(1) {
            None => BindVerdict { expired: true, ..BindVerdict::default() },
            Some(left) => {
                push_distinct(&mut state.grace_logins_us, now_us);
                BindVerdict { grace_logins_left: Some(left), ..admitted }
            }
        }
    }

    /// Records a failed attempt, and returns whether it locks the account (8.1.3).
    fn fail(&self, state: &mut AccountState, now_us: i64) -> bool {
        let kept = match self.recorded_failures.max(self.max_failures) {
            0 if self.min_delay_s > 0 => FAILURES_FOR_DELAY,
            kept => kept.min(TIMES_MAX),
        };
        if kept == 0 {
            return false;
        }
        push_distinct(&mut state.failures_us, now_us);
        state.failures_us.drain(..state.failures_us.len().saturating_sub(kept as usize));
        // Any earlier lock has expired, or `judge` would have returned early.
        state.locked_us = None;
        state.delayed_until_us = None;
        let failures = self.failures(state, now_us);
        if !self.lockout {
            return false;
        }
        if self.max_failures > 0 && failures >= self.max_failures as usize {
            state.locked_us = Some(whole_second(now_us));
            return true;
        }
        if self.min_delay_s > 0 {
            let doublings = failures.saturating_sub(1).min(32);
            let delay_s = (u64::from(self.min_delay_s) << doublings).min(self.max_delay_s.max(self.min_delay_s).into());
            state.delayed_until_us = Some(whole_second(now_us) + delay_s as i64 * SECOND_US);
        }
        false
    }

    /// Checks that the owner may change the password now (8.2.3, 8.2.4).
    ///
    /// # Errors
    /// Fails if `pwdAllowUserChange` or `pwdMinAge` forbids it.
    pub fn owner_may_change(&self, state: &AccountState, now_us: i64) -> Result<(), PasswordRefusal> {
        if !self.user_may_change {
            return Err(PasswordRefusal::NotAllowed);
        }
        let young = state.changed_us.is_some_and(|changed| now_us < changed + seconds(self.min_age_s));
        // The minimum age does not apply to a password that must be changed (7.8).
        if young && self.min_age_s > 0 && !self.must_change(state) {
            return Err(PasswordRefusal::TooYoung);
        }
        Ok(())
    }

    /// Checks the quality of a new password, as the client sent it (8.2.5).
    ///
    /// # Errors
    /// Fails if it is too short or too long, or if it is hashed and the policy insists on a check.
    pub fn accepts(&self, value: &[u8]) -> Result<(), PasswordRefusal> {
        if self.quality == QualityCheck::Never {
            return Ok(());
        }
        match password::clear_of(value) {
            None if self.quality == QualityCheck::Always => Err(PasswordRefusal::Hashed),
            None => Ok(()),
            Some(clear) if clear.len() < self.min_length as usize => Err(PasswordRefusal::TooShort),
            Some(clear) if self.max_length > 0 && clear.len() > self.max_length as usize => {
                Err(PasswordRefusal::TooLong)
            }
            Some(_) => Ok(()),
        }
    }

    /// Updates `state` after a password change (8.2.7).
    pub fn changed(&self, state: &mut AccountState, by_owner: bool, now_us: i64) {
        if self.is_idle(state, now_us) {
            state.last_success_us = None;
        }
        state.unlock();
        state.grace_logins_us.clear();
        state.changed_us = Some(whole_second(now_us));
        state.reset = self.must_change && !by_owner;
    }

    /// Returns whether a user must ever replace a password that an administrator has set.
    pub(crate) fn ends_given_passwords(&self) -> bool {
        self.must_change || self.max_age_s > 0
    }

    /// Returns the number of old passwords to keep.
    pub(crate) fn history(&self) -> usize {
        self.in_history.min(HISTORY_MAX) as usize
    }
}
