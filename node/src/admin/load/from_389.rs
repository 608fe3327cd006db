//! Notices what an export of 389 Directory Server means there, but not in Bindery.

use bindery_model::ldif::AttributeLine;
use bindery_model::syntax::generalized_time_us;

/// How 389 marks a lockout that does not end.
const NEVER: &[u8] = b"19700101000000Z";
/// The options in which `db2ldif -r` keeps the state of replication.
const STATE_OPTIONS: [&str; 5] = ["vucsn-", "vdcsn-", "mdcsn-", "adcsn-", "deleted"];

/// Something in an export that needs the user's attention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peculiarity {
    ReplicationState,
    Conflict,
    LockedOut,
    Expired,
    DisabledByRole,
    InactivityLimit,
    OwnPolicy,
}

fn has(text: &[u8], part: &str) -> bool {
    text.windows(part.len()).any(|own| own.eq_ignore_ascii_case(part.as_bytes()))
}

impl Peculiarity {
    /// Takes an attribute option in lower case.
    pub fn of_option(option: &str) -> Option<Peculiarity> {
        STATE_OPTIONS.iter().any(|own| option.starts_with(own)).then_some(Peculiarity::ReplicationState)
    }

    /// Returns what may bar the account in an entry, or exempts it from the default policy.
    pub fn of_entry(dn: &str, lines: &[AttributeLine<'_>], now_us: i64) -> impl Iterator<Item = Peculiarity> {
        let any = |name: &str, holds: &dyn Fn(&[u8]) -> bool| {
            lines.iter().any(|line| line.description.eq_ignore_ascii_case(name) && holds(&line.value))
        };
        let is_past = |value: &[u8]| generalized_time_us(value).is_ok_and(|time| time < now_us);
        let is_managed = |role: &[u8]| has(role, "cn=nsManagedDisabledRole,");
        // This role always nests the managed one, and any other that has been locked.
        let lists_locked_roles = has(dn.as_bytes(), "cn=nsDisabledRole,");
        let found = [
            (Peculiarity::Conflict, has(dn.as_bytes(), "nsUniqueId=")),
            // An unlock resets only the count.
            (
                Peculiarity::LockedOut,
                any("accountUnlockTime", &|time| time == NEVER || !is_past(time))
                    && any("passwordRetryCount", &|count| count != b"0"),
            ),
            (Peculiarity::Expired, any("passwordExpirationTime", &is_past)),
            (Peculiarity::DisabledByRole, any("nsRoleDN", &|role| is_managed(role) != lists_locked_roles)),
            (Peculiarity::InactivityLimit, any("accountInactivityLimit", &|_| true)),
            (
                Peculiarity::OwnPolicy,
                any("pwdPolicySubentry", &|policy| has(policy, "nsPwPolicy")) && any("userPassword", &|_| true),
            ),
        ];
        found.into_iter().filter_map(|(peculiarity, is_found)| is_found.then_some(peculiarity))
    }

    /// Returns what has been found, and what to do about it.
    pub fn explain(self) -> (&'static str, &'static str) {
        const LOCK: &str = "these accounts can log in here; if they must not, use \"bindery account lock\"";
        match self {
            Peculiarity::ReplicationState => ("replication state", "export again without -r"),
            Peculiarity::Conflict => (
                "replication conflicts or tombstones",
                "resolve them with \"dsconf repl-conflict\", and export without -r",
            ),
            Peculiarity::LockedOut => ("possible lockouts", LOCK),
            Peculiarity::Expired => ("passwords that have expired or must be changed", LOCK),
            Peculiarity::DisabledByRole => ("locked roles or their members", LOCK),
            Peculiarity::InactivityLimit => ("inactivity limits", "they have no effect; see pwdMaxIdle"),
            Peculiarity::OwnPolicy => (
                "accounts with their own password policy",
                "not even the default policy applies to them until you delete their pwdPolicySubentry",
            ),
        }
    }
}
