//! Reads and writes the state of an account (5.3), which is kept in operational attributes of its
//! entry, and finds the account's policy.

use super::policy::PasswordPolicy;
use crate::access::{Identity, require_known};
use crate::command::{OPTIONS_LEVEL, PROTOCOL_LEVEL};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::groups::Repair;
use crate::settings::{BOUNDS_LEVEL, Configuration};
use crate::tree::dit::{self, Resolved};
use crate::tree::records::Records;
use crate::tree::stamp;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::Schema;
use bindery_model::syntax::generalized_time_us;

/// The attribute that disables an account. Any client with write access to it can set it.
pub(crate) const DISABLED: &str = "nsAccountLock";
/// The `pwdAccountLockedTime` of a lock that does not end.
pub const LOCKED_FOREVER: &str = "000001010000Z";
/// The passwords that anybody but the administrator can give to an entry. Every login verifies all
/// of them.
pub const PASSWORDS_MAX: usize = 16;

/// The state of an account. Times are in microseconds since 1970, and lists are sorted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountState {
    /// `createTimestamp`.
    pub created_us: Option<i64>,
    /// `pwdChangedTime`.
    pub changed_us: Option<i64>,
    /// `pwdAccountLockedTime`.
    pub locked_us: Option<i64>,
    /// `pwdAccountTmpLockoutEnd`.
    pub delayed_until_us: Option<i64>,
    /// `pwdFailureTime`.
    pub failures_us: Vec<i64>,
    /// `pwdGraceUseTime`.
    pub grace_logins_us: Vec<i64>,
    /// `pwdLastSuccess`: the last recorded login. Logins that follow it closely are not recorded.
    pub last_success_us: Option<i64>,
    /// `pwdReset`: someone other than the owner set the password.
    pub reset: bool,
    /// `pwdStartTime`: binds fail before this time.
    pub begins_us: Option<i64>,
    /// `pwdEndTime`: binds fail from this time onwards.
    pub ends_us: Option<i64>,
    /// `nsAccountLock`, which 389 Directory Server and FreeIPA use to disable accounts. It applies
    /// even without a policy.
    pub disabled: bool,
}

impl AccountState {
    /// Reads the state through `values`, which looks up an attribute by name. Ignores invalid
    /// times.
    fn read<'a>(values: impl Fn(&str) -> Vec<&'a [u8]>) -> AccountState {
        let times = |name: &str| {
            let mut times: Vec<i64> = values(name).into_iter().flat_map(generalized_time_us).collect();
            times.sort_unstable();
            times
        };
        let time = |name: &str| times(name).first().copied();
        AccountState {
            created_us: time("createTimestamp"),
            changed_us: time("pwdChangedTime"),
            locked_us: time("pwdAccountLockedTime"),
            delayed_until_us: time("pwdAccountTmpLockoutEnd"),
            failures_us: times("pwdFailureTime"),
            grace_logins_us: times("pwdGraceUseTime"),
            last_success_us: time("pwdLastSuccess"),
            reset: values("pwdReset").first().is_some_and(|value| value.eq_ignore_ascii_case(b"TRUE")),
            begins_us: time("pwdStartTime"),
            ends_us: time("pwdEndTime"),
            disabled: values(DISABLED).first().is_some_and(|value| value.eq_ignore_ascii_case(b"TRUE")),
        }
    }

    /// Reads the state from a decoded entry.
    pub(crate) fn of(entry: &Entry, schema: &Schema) -> AccountState {
        AccountState::read(|name| match schema.attribute_id(name.as_bytes()) {
            Some(id) => entry.plain_values(id).iter().map(Vec::as_slice).collect(),
            None => Vec::new(),
        })
    }

    /// Reads the state from a stored entry.
    fn of_stored(entry: &StoredEntry<'_>, config: &Configuration) -> AccountState {
        AccountState::read(|name| governing_values(entry, name, config))
    }

    /// Clears the failed attempts and the resulting lock.
    pub(crate) fn unlock(&mut self) {
        self.locked_us = None;
        self.delayed_until_us = None;
        self.failures_us.clear();
    }

    /// Writes the fields that differ from `before`, which must be the current state of `entry`.
    /// Skips `pwdStartTime` and `pwdEndTime`, which only clients set.
    pub(crate) fn write(&self, before: &AccountState, entry: &mut Entry, schema: &Schema) {
        let mut put = |name: &str, values: Vec<String>| {
            if let Some(id) = schema.attribute_id(name.as_bytes()) {
                entry.set(AttributeDescription::plain(id), values.into_iter().map(String::into_bytes).collect());
            }
        };
        let second = |time: Option<i64>| time.map(|time| stamp::generalized_time(time.max(0) as u64));
        for (name, old, new) in [
            ("pwdChangedTime", before.changed_us, self.changed_us),
            ("pwdAccountLockedTime", before.locked_us, self.locked_us),
            ("pwdAccountTmpLockoutEnd", before.delayed_until_us, self.delayed_until_us),
            ("pwdLastSuccess", before.last_success_us, self.last_success_us),
        ] {
            if old != new {
                put(name, second(new).into_iter().collect());
            }
        }
        for (name, old, new) in [
            ("pwdFailureTime", &before.failures_us, &self.failures_us),
            ("pwdGraceUseTime", &before.grace_logins_us, &self.grace_logins_us),
        ] {
            if old != new {
                put(name, new.iter().map(|time| stamp::generalized_time_exact((*time).max(0) as u64)).collect());
            }
        }
        for (name, old, new) in [("pwdReset", before.reset, self.reset), (DISABLED, before.disabled, self.disabled)] {
            if old != new {
                put(name, if new { vec!["TRUE".to_owned()] } else { Vec::new() });
            }
        }
    }
}

/// Returns the values of `name` that count for an account. Locks and unlocks write only the
/// attribute without options, so no other may override it.
fn governing_values<'a>(entry: &StoredEntry<'a>, name: &str, config: &Configuration) -> Vec<&'a [u8]> {
    match config.schema.attribute_id(name.as_bytes()) {
        Some(id) if config.feature_level >= OPTIONS_LEVEL => entry.plain_values(id).collect(),
        Some(id) => entry.values_of(id).collect(),
        None => Vec::new(),
    }
}

/// An account whose state matters to a bind, because it has a password policy, logins are
/// recorded, or it is disabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// Id of the policy's entry, if there is one.
    pub policy_id: Option<u64>,
    pub policy: PasswordPolicy,
    pub state: AccountState,
}

/// Returns the entry id and content of the policy for an account whose `pwdPolicySubentry` is
/// `own`.
///
/// The default policy applies only if `own` is absent. If `own` does not name a policy, the
/// account has none. This is how administrators exempt an account.
pub(crate) fn governing(
    records: &impl Records,
    config: &Configuration,
    repairs: &[Repair],
    own: Option<&[u8]>,
) -> Result<Option<(u64, PasswordPolicy)>, DirectoryError> {
    let Configuration { schema, settings, .. } = config;
    let own = own.map(|own| Dn::parse(own).and_then(|dn| dn.normalize(schema)));
    let own = own.and_then(|own| own.map(|name| repaired(config, repairs, name)).transpose());
    let name = match &own {
        Some(Ok(name)) => Some(name),
        Some(Err(_)) => None,
        None => settings.password_policy(),
    };
    let Some(name) = name else { return Ok(None) };
    let Resolved::Found { id } = dit::resolve(records, settings.naming_contexts(), name)? else { return Ok(None) };
    let policy = stored(records, id, |entry| PasswordPolicy::read(&entry, config))?;
    let idles_from_creation = config.feature_level >= PROTOCOL_LEVEL;
    Ok(policy.flatten().map(|policy| (id, PasswordPolicy { idles_from_creation, ..policy })))
}

/// Returns what the `pwdPolicySubentry` that has `name` will be after the unfinished `repairs`.
/// Until then, the account would have no policy, and so no lock.
fn repaired(config: &Configuration, repairs: &[Repair], name: NormDn) -> Option<NormDn> {
    if repairs.is_empty() || config.feature_level < BOUNDS_LEVEL {
        return Some(name);
    }
    let (attribute, key) = (config.schema.attribute_id(b"pwdPolicySubentry"), name.key());
    let follows = config.references.iter().any(|own| Some(own.attribute) == attribute);
    match repairs.iter().find(|repair| follows && key.starts_with(&repair.old_key)) {
        Some(repair) => NormDn::from_key(&repair.current(&key)?),
        None => Some(name),
    }
}

/// Reads account `id`. Returns `None` if the entry does not exist, or if its state does not matter
/// (see [`Account`]).
pub(crate) fn account(
    records: &impl Records,
    config: &Configuration,
    repairs: &[Repair],
    id: u64,
) -> Result<Option<Account>, DirectoryError> {
    let found = stored(records, id, |entry| {
        let own = governing_values(&entry, "pwdPolicySubentry", config).first().map(|own| own.to_vec());
        (own, AccountState::of_stored(&entry, config))
    })?;
    let Some((own, state)) = found else { return Ok(None) };
    let governing = governing(records, config, repairs, own.as_deref())?;
    let note_success_s = config.settings.in_force().note_success_s.unwrap_or(0);
    if governing.is_none() && note_success_s == 0 && !state.disabled {
        return Ok(None);
    }
    let policy = governing.map(|(_, policy)| policy).unwrap_or_default();
    let policy = PasswordPolicy { note_success_s, ..policy };
    Ok(Some(Account { policy_id: governing.map(|(id, _)| id), policy, state }))
}

/// Refuses a client whose account has been deleted or deliberately locked. Otherwise returns
/// whether its access ends at a later time.
pub(crate) fn require_active(
    records: &impl Records,
    config: &Configuration,
    repairs: &[Repair],
    identity: &Identity,
    now_us: impl FnOnce() -> i64,
) -> Result<bool, Stop> {
    let Identity::User { id, .. } = *identity else { return Ok(false) };
    let locks =
        [DISABLED, "pwdAccountLockedTime", "pwdEndTime"].map(|name| config.schema.attribute_id(name.as_bytes()));
    let has_lock = |entry: StoredEntry<'_>| entry.operational_attributes().any(|own| locks.contains(&Some(own.id())));
    let end_us = match stored(records, id, has_lock)? {
        None => Some(i64::MIN),
        Some(false) => None,
        Some(true) => account(records, config, repairs, id)?.and_then(|account| account.state.access_ends_us()),
    };
    if end_us.is_some_and(|end_us| end_us <= now_us()) {
        require_known(records, identity)?;
        return Err(OpError::new(OpErrorKind::InsufficientAccess, "the account that you are bound as is locked").into());
    }
    Ok(end_us.is_some())
}

fn stored<R>(
    records: &impl Records,
    id: u64,
    mut read: impl FnMut(StoredEntry<'_>) -> R,
) -> Result<Option<R>, DirectoryError> {
    let found = records.record(ID2ENTRY, &tables::id_key(id), |bytes| StoredEntry::parse(bytes).map(&mut read))?;
    found.transpose().map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
}

/// Extracts the password from a `pwdHistory` value.
pub(crate) fn remembered(value: &[u8]) -> Option<&[u8]> {
    value.splitn(4, |byte| *byte == b'#').nth(3)
}
