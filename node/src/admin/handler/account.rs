//! `GetAccount` and `LockAccount`: report the state of an account, and lock it.

use bindery_directory::command::Command;
use bindery_directory::op::account::prepare_lock;
use bindery_directory::password_policy::Account;
use bindery_directory::{BindTarget, DirectoryError, Identity, OpError, ReadView, generalized_time};
use bindery_model::password::{self, Verdict};
use bindery_proto::admin::{AccountState, GetAccountReply};
use tonic::Status;

use super::config::missing_policy;
use crate::admin::convert;

/// Returns the command that locks the account `dn`, and whether it is not disabled yet.
pub fn lock(view: &ReadView, dn: &str) -> Result<(Command, bool), OpError> {
    let command = prepare_lock(view, dn)?;
    let account = view.account(view.locate(dn, &Identity::Admin)?)?;
    Ok((command, account.is_none_or(|account| !account.state.disabled)))
}

/// Returns whether a login as `dn` is known to accept more than one password.
pub fn has_several_passwords(view: &ReadView, dn: &str) -> bool {
    view.bind_target(dn).ok().flatten().is_some_and(|target| target.passwords.len() > 1)
}

/// Returns the state of the account `dn` at the time `now_us`. `passes_through` says whether the
/// node has a server for `{SASL}` passwords.
pub fn show(view: &ReadView, dn: &str, now_us: i64, passes_through: bool) -> Result<GetAccountReply, Status> {
    let target = view.bind_target(dn).map_err(convert::of_refusal)?;
    if target.is_none() {
        // The error from `locate` names the nearest existing ancestor.
        view.locate(dn, &Identity::Admin).map_err(convert::of_refusal)?;
    }
    let Some(BindTarget { identity: Identity::User { dn, id }, mut passwords, account }) = target else {
        return Err(Status::invalid_argument(
            "no password policy governs the administrator; see \"bindery config show\"",
        ));
    };
    let mut reply = GetAccountReply { dn, ..GetAccountReply::default() };
    let failed = |error: DirectoryError| Status::internal(error.to_string());
    if let Some(account) = &account {
        if let Some(id) = account.policy_id {
            reply.policy = view.dn_of(id).map_err(failed)?.unwrap_or_default();
            reply.warnings = view.password_checker(id).map_err(failed)?.warnings;
        }
        describe(account, now_us, &mut reply);
    }
    if reply.policy.is_empty() {
        reply.warnings.extend(match view.stored_values(id, "pwdPolicySubentry").map_err(failed)?.first() {
            Some(named) => {
                let named = String::from_utf8_lossy(named);
                Some(format!("no policy applies, because pwdPolicySubentry names {named}, which is not one"))
            }
            None => missing_policy(view, view.settings()).map_err(failed)?,
        });
    }
    if passwords.is_empty() && view.rules_need_peer() {
        passwords = view.stored_values(id, "userPassword").map_err(failed)?;
        if !passwords.is_empty() {
            reply.warnings.push("the access rules allow logins at most on some connections".to_owned());
        }
    }
    let defects: Option<Vec<String>> = passwords.iter().map(|stored| defect(stored, passes_through)).collect();
    reply.reason = match &defects {
        _ if passwords.is_empty() => {
            "the entry has no userPassword, or no access rule grants \"by anonymous auth\" on it".to_owned()
        }
        Some(defects) => format!("{}; set a new one with \"bindery passwd\"", defects.join("; ")),
        None => account.as_ref().and_then(|account| lock_reason(account, now_us)).unwrap_or_default().to_owned(),
    };
    if defects.is_some() && account.as_ref().is_some_and(|account| state(account, now_us) == AccountState::Locked) {
        reply.reason.push_str("; the account is also locked");
    }
    reply.set_state(match &account {
        _ if passwords.is_empty() => AccountState::NoPassword,
        _ if defects.is_some() => AccountState::UnusablePassword,
        Some(account) => state(account, now_us),
        None => AccountState::Ok,
    });
    Ok(reply)
}

/// Returns the reason why no password can match a stored value, or `None` if it is usable.
fn defect(stored: &[u8], passes_through: bool) -> Option<String> {
    let scheme = password::scheme_of(stored).unwrap_or_default().to_ascii_uppercase();
    Some(match (password::defect(stored), scheme.as_str()) {
        (None, _) if password::clear_of(stored).is_some_and(<[u8]>::is_empty) => "the password is empty".to_owned(),
        (None, _) => return None,
        _ if passes_through && password::remote_name(stored).is_some() => return None,
        (_, "SASL") => "{SASL} passwords are verified by another server, but ldap.pass_through names none".to_owned(),
        (Some(Verdict::TooExpensive), _) => format!("the {{{scheme}}} hash takes too much time or memory to verify"),
        (_, "CRYPT") => "the {CRYPT} value is disabled, damaged, or of an unknown method".to_owned(),
        (Some(Verdict::UnknownScheme), _) => format!("the scheme {{{scheme}}} is not supported"),
        _ => format!("the {{{scheme}}} hash is damaged"),
    })
}

/// Explains a lock that comes neither from failed logins nor from `account lock`.
fn lock_reason(Account { policy, state, .. }: &Account, now_us: i64) -> Option<&'static str> {
    policy.lock(state, now_us)?;
    if state.ends_us.is_some_and(|end| now_us >= end) {
        Some("its pwdEndTime has passed; change or delete that attribute")
    } else if state.begins_us.is_some_and(|start| now_us < start) {
        Some("its pwdStartTime lies ahead; change or delete that attribute")
    } else {
        policy.is_idle(state, now_us).then_some("it has been idle for longer than pwdMaxIdle; unlock it")
    }
}

fn state(Account { policy, state, .. }: &Account, now_us: i64) -> AccountState {
    if policy.lock(state, now_us).is_some() {
        AccountState::Locked
    } else if policy.must_change(state) {
        AccountState::MustChange
    } else if policy.expires_us(state).is_some_and(|end| end < now_us) {
        AccountState::Expired
    } else {
        AccountState::Ok
    }
}

fn describe(Account { policy, state, .. }: &Account, now_us: i64, reply: &mut GetAccountReply) {
    let time =
        |time: Option<i64>| time.and_then(|time| u64::try_from(time).ok()).map(generalized_time).unwrap_or_default();
    if let Some(lock) = policy.lock(state, now_us) {
        reply.locked_since = time(state.locked_us);
        reply.locked_until = time(lock.until_us);
    }
    reply.failures = u32::try_from(policy.failures(state, now_us)).unwrap_or(u32::MAX);
    reply.failures_max = if policy.lockout { policy.max_failures } else { 0 };
    reply.changed = time(state.changed_us);
    reply.last_success = time(state.last_success_us);
    let expires_us = policy.expires_us(state);
    reply.expires = time(expires_us);
    reply.grace_logins_left = expires_us.filter(|end| *end < now_us).map(|_| policy.grace_logins_left(state, now_us));
}
