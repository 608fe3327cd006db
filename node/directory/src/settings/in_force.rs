//! The values of the named settings, parsed.

use super::choices::{Mechanism, ReadLevel};
use super::known::{AUTO, KNOWN_SETTINGS, OFF, limit, period, switch};
use crate::access::Preset;
use bindery_model::matching::Escape;
use bindery_model::password::Scheme;
use std::collections::BTreeMap;

/// Controls when new passwords are checked against the list of common passwords.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Screen {
    /// If the account's policy checks quality.
    #[default]
    Policy,
    /// For every account. A minimum length applies too.
    Always,
    /// Never.
    Off,
}

impl Screen {
    fn find(name: &str) -> Option<Screen> {
        match name {
            "policy" => Some(Screen::Policy),
            "always" => Some(Screen::Always),
            OFF => Some(Screen::Off),
            _ => None,
        }
    }
}

/// The attributes that let one identity act as another, like slapd's `authz-policy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProxyPolicy {
    #[default]
    None,
    /// `authzTo` of the client.
    To,
    /// `authzFrom` of the other identity.
    From,
    Any,
    All,
}

impl ProxyPolicy {
    fn find(name: &str) -> Option<ProxyPolicy> {
        use ProxyPolicy as P;
        let known = [("none", P::None), ("to", P::To), ("from", P::From), ("any", P::Any), ("all", P::All)];
        known.into_iter().find(|(own, _)| *own == name).map(|(_, policy)| policy)
    }
}

/// The default limits of a search. `None` means unlimited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SearchLimits {
    /// The size limit.
    pub entries: Option<u32>,
    /// The time limit.
    pub seconds: Option<u32>,
}

/// The effective values of the known settings. They are parsed once each time the settings change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InForce {
    /// The preset that applies unless custom access rules are set.
    pub access: Preset,
    /// Limits for anonymous clients.
    pub anonymous: SearchLimits,
    /// Limits for authenticated clients.
    pub bound: SearchLimits,
    /// Every node logs every request.
    pub access_log: bool,
    /// Every node logs write requests.
    pub change_log: bool,
    /// Adding an entry needs the right to add each of its attributes.
    pub checks_added_content: bool,
    /// Logins are slowed down after many wrong passwords.
    pub throttles_guessing: bool,
    /// A load may mirror its input.
    pub allows_mirrors: bool,
    /// A login replaces a weak or fast hash.
    pub rehashes: bool,
    /// When new passwords are screened.
    pub screen: Screen,
    /// The scheme for hashing new passwords.
    pub password_scheme: Scheme,
    /// The minimum interval between updates of `pwdLastSuccess`, in seconds. `None` disables them.
    pub note_success_s: Option<u32>,
    /// The password policy control tells clients that an account is locked.
    pub reveals_lockout: bool,
    /// The level for requests that do not specify one.
    pub read_level: ReadLevel,
    /// Seconds without a quorum after which [`ReadLevel::Prefer`] refuses reads.
    pub prefer_max_age_s: Option<u32>,
    /// How answers spell DNs.
    pub escape: Escape,
    /// The age limit of the history.
    pub history_days: Option<u32>,
    /// The size limit of the history.
    pub history_mib: Option<u32>,
    pub proxy_policy: ProxyPolicy,
    /// `by users` covers clients that have a DN but no entry.
    pub unmapped_are_users: bool,
    /// One flag for each of [`Mechanism::ALL`]. `None` leaves the choice to `password_scheme`.
    mechanisms: Option<[bool; Mechanism::ALL.len()]>,
}

impl InForce {
    /// Returns whether clients may use a mechanism, if their connection suits it.
    pub fn offers(&self, mechanism: Mechanism) -> bool {
        match (self.mechanisms, mechanism) {
            (Some(listed), _) => listed[mechanism as usize],
            (None, Mechanism::External | Mechanism::Plain) => true,
            // Clients prefer SCRAM, so offering it for other hashes would make their logins fail.
            (None, Mechanism::ScramSha256 | Mechanism::ScramSha256Plus) => {
                matches!(self.password_scheme, Scheme::ScramSha256 | Scheme::ClearText)
            }
            (None, Mechanism::Anonymous) => false,
        }
    }

    pub(crate) fn of(values: &BTreeMap<String, String>) -> InForce {
        let limit = |name| understood(values, name, limit);
        InForce {
            access: understood(values, "access.preset", Preset::find),
            anonymous: SearchLimits {
                entries: limit("limits.anonymous.entries"),
                seconds: limit("limits.anonymous.seconds"),
            },
            bound: SearchLimits { entries: limit("limits.bound.entries"), seconds: limit("limits.bound.seconds") },
            access_log: understood(values, "log.access", switch),
            change_log: understood(values, "log.access", |value| Some(value == "changes")),
            checks_added_content: understood(values, "access.add_content", switch),
            allows_mirrors: understood(values, "load.mirror", switch),
            throttles_guessing: understood(values, "password.throttle", switch),
            rehashes: understood(values, "password.rehash", switch),
            screen: understood(values, "password.screen", Screen::find),
            note_success_s: understood(values, "password.last_success", period),
            reveals_lockout: understood(values, "password.policy_tells_lock", switch),
            password_scheme: understood(values, "password.scheme", |value| value.parse().ok()),
            read_level: understood(values, "reads.level", ReadLevel::find),
            prefer_max_age_s: limit("reads.prefer_max_age"),
            escape: understood(values, "names.escape", |value| {
                Some(if value == "hex" { Escape::Hex } else { Escape::Character })
            }),
            history_days: limit("history.days"),
            history_mib: limit("history.mib"),
            proxy_policy: understood(values, "authz.policy", ProxyPolicy::find),
            unmapped_are_users: understood(values, "sasl.unmapped", |value| Some(value == "users")),
            mechanisms: understood(values, "sasl.mechanisms", |value| {
                Some((value != AUTO).then(|| Mechanism::ALL.map(|own| value.split(' ').any(|name| name == own.name()))))
            }),
        }
    }
}

/// Parses a setting with `read`. Falls back to the default if it is unset or invalid.
fn understood<T>(values: &BTreeMap<String, String>, name: &str, read: impl Fn(&str) -> Option<T>) -> T {
    values.get(name).and_then(|value| read(value)).unwrap_or_else(|| {
        let known = KNOWN_SETTINGS.iter().find(|known| known.name == name).expect("it stands in the table");
        read(known.default).expect("defaults are values")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_values_apply_and_invalid_ones_are_ignored() {
        let set = |pairs: &[(&str, &str)]| {
            InForce::of(&pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
        };
        let default = set(&[]);
        assert_eq!(default.anonymous, SearchLimits { entries: Some(500), seconds: Some(60) });
        assert_eq!(default.bound, SearchLimits { entries: None, seconds: Some(3600) });
        assert!(!default.access_log);
        let changed = set(&[("limits.anonymous.entries", "7"), ("log.access", "on"), ("password.scheme", "{SSHA}")]);
        assert_eq!(changed.anonymous.entries, Some(7));
        assert!(changed.access_log);
        assert_ne!(changed.password_scheme, default.password_scheme);
        assert_eq!(set(&[("limits.anonymous.entries", "many"), ("new.in.a.later.version", "x")]), default);
    }
}
