//! Reads a password policy from a `pwdPolicy` entry (5.2).

use super::{HISTORY_MAX, TIMES_MAX};
use crate::command::OPTIONS_LEVEL;
use crate::settings::Configuration;
use bindery_model::entry_codec::StoredEntry;

/// A password policy. Durations are in seconds. An absent duration, length or count is read as 0,
/// which turns that feature or limit off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PasswordPolicy {
    /// `pwdMinAge`: how long the owner must wait between password changes.
    pub min_age_s: u32,
    /// `pwdMaxAge`: the age at which a password expires.
    pub max_age_s: u32,
    /// `pwdInHistory`: the number of old passwords that cannot be reused.
    pub in_history: u32,
    /// `pwdCheckQuality`.
    pub quality: QualityCheck,
    /// `pwdMinLength`, in bytes.
    pub min_length: u32,
    /// `pwdMaxLength`, in bytes.
    pub max_length: u32,
    /// `pwdExpireWarning`: how long before expiry a bind returns a warning.
    pub expire_warning_s: u32,
    /// `pwdGraceAuthNLimit`: the number of binds allowed with an expired password.
    pub grace_logins: u32,
    /// `pwdGraceExpiry`: how long after expiry those binds are allowed.
    pub grace_expiry_s: u32,
    /// `pwdLockout`: too many failures lock the account.
    pub lockout: bool,
    /// `pwdLockoutDuration`: how long a lock lasts. With 0, it lasts until the account is
    /// unlocked.
    pub lockout_duration_s: u32,
    /// `pwdMaxFailure`: the number of failures that locks the account.
    pub max_failures: u32,
    /// `pwdFailureCountInterval`: the age after which a failure no longer counts.
    pub failure_interval_s: u32,
    /// `pwdMaxRecordedFailure`: the number of failures to record.
    pub recorded_failures: u32,
    /// `pwdMustChange`: the owner must first change a password that someone else has set.
    pub must_change: bool,
    /// `pwdAllowUserChange`: the owner may change the password.
    pub user_may_change: bool,
    /// `pwdSafeModify`: the owner must supply the old password to change it.
    pub safe_modify: bool,
    /// `pwdMinDelay`: how long the first failure locks the account. Each further one doubles this.
    pub min_delay_s: u32,
    /// `pwdMaxDelay`: the upper limit of that delay. With 0, the delay stays at `pwdMinDelay`.
    pub max_delay_s: u32,
    /// `pwdMaxIdle`: the time without a login after which the account is locked. It applies only
    /// if logins are recorded.
    pub max_idle_s: u32,
    /// The setting `password.last_success`: the minimum interval between recorded logins.
    pub note_success_s: u32,
    /// `pwdMaxIdle` also applies to accounts that have never logged in, from feature level 4.
    pub idles_from_creation: bool,
}

/// `pwdCheckQuality`: whether new passwords are checked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum QualityCheck {
    /// 0: passwords are not checked.
    #[default]
    Never,
    /// 1: cleartext passwords are checked, and hashed ones are accepted.
    IfPossible,
    /// 2: cleartext passwords are checked, and hashed ones are refused.
    Always,
}

/// The default imposes no restrictions. It applies to accounts without a policy.
impl Default for PasswordPolicy {
    fn default() -> PasswordPolicy {
        PasswordPolicy {
            min_age_s: 0,
            max_age_s: 0,
            in_history: 0,
            quality: QualityCheck::Never,
            min_length: 0,
            max_length: 0,
            expire_warning_s: 0,
            grace_logins: 0,
            grace_expiry_s: 0,
            lockout: false,
            lockout_duration_s: 0,
            max_failures: 0,
            failure_interval_s: 0,
            recorded_failures: 0,
            must_change: false,
            user_may_change: true,
            safe_modify: false,
            min_delay_s: 0,
            max_delay_s: 0,
            max_idle_s: 0,
            note_success_s: 0,
            idles_from_creation: false,
        }
    }
}

impl PasswordPolicy {
    /// Reads the policy from `entry`. Returns `None` if the entry is not a `pwdPolicy`.
    pub(crate) fn read(entry: &StoredEntry<'_>, config: &Configuration) -> Option<PasswordPolicy> {
        let schema = &config.schema;
        let class = schema.object_class("pwdPolicy")?.id;
        let counts = |own| own == class || config.feature_level >= OPTIONS_LEVEL && schema.is_subclass(own, class);
        let is_policy = |name: &[u8]| {
            std::str::from_utf8(name).is_ok_and(|name| schema.object_class(name).is_some_and(|own| counts(own.id)))
        };
        if !entry.values_of(schema.attribute_id(b"objectClass")?).any(is_policy) {
            return None;
        }
        let value = |name: &str| entry.values_of(schema.attribute_id(name.as_bytes())?).next();
        let number = |name: &str| value(name).map_or(0, number);
        let switch = |name: &str| value(name).map(|value| value.eq_ignore_ascii_case(b"TRUE"));
        Some(PasswordPolicy {
            min_age_s: number("pwdMinAge"),
            max_age_s: number("pwdMaxAge"),
            in_history: number("pwdInHistory").min(HISTORY_MAX),
            quality: match number("pwdCheckQuality") {
                0 => QualityCheck::Never,
                1 => QualityCheck::IfPossible,
                _ => QualityCheck::Always,
            },
            min_length: number("pwdMinLength"),
            max_length: number("pwdMaxLength"),
            expire_warning_s: number("pwdExpireWarning"),
            grace_logins: number("pwdGraceAuthNLimit").min(TIMES_MAX),
            grace_expiry_s: number("pwdGraceExpiry"),
            lockout: switch("pwdLockout").unwrap_or(false),
            lockout_duration_s: number("pwdLockoutDuration"),
            max_failures: number("pwdMaxFailure").min(TIMES_MAX),
            failure_interval_s: number("pwdFailureCountInterval"),
            recorded_failures: number("pwdMaxRecordedFailure").min(TIMES_MAX),
            must_change: switch("pwdMustChange").unwrap_or(false),
            user_may_change: switch("pwdAllowUserChange").unwrap_or(true),
            safe_modify: switch("pwdSafeModify").unwrap_or(false),
            min_delay_s: number("pwdMinDelay"),
            max_delay_s: number("pwdMaxDelay"),
            max_idle_s: number("pwdMaxIdle"),
            note_success_s: 0,
            idles_from_creation: false,
        })
    }
}

/// Parses an INTEGER value and clamps it to the range of `u32`, which in seconds is 136 years.
fn number(value: &[u8]) -> u32 {
    if value.starts_with(b"-") {
        return 0;
    }
    std::str::from_utf8(value).ok().and_then(|text| text.parse().ok()).unwrap_or(u32::MAX)
}
