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

impl Peculiarity {
    pub fn of_dn(dn: &str) -> Option<Peculiarity> {
        dn.get(.."nsUniqueId=".len())?.eq_ignore_ascii_case("nsUniqueId=").then_some(Peculiarity::Conflict)
    }

    /// Takes an attribute option in lower case.
    pub fn of_option(option: &str) -> Option<Peculiarity> {
        STATE_OPTIONS.iter().any(|own| option.starts_with(own)).then_some(Peculiarity::ReplicationState)
    }

    pub fn of_line(line: &AttributeLine<'_>, now_us: i64) -> Option<Peculiarity> {
        let (is, value) = (|name: &str| line.description.eq_ignore_ascii_case(name), &*line.value);
        let has = |part: &[u8]| value.windows(part.len()).any(|own| own.eq_ignore_ascii_case(part));
        Some(match () {
            () if is("accountUnlockTime") && value == NEVER => Peculiarity::LockedOut,
            () if is("passwordExpirationTime") && generalized_time_us(value).ok()? < now_us => Peculiarity::Expired,
            () if is("nsRoleDN") && has(b"nsManagedDisabledRole") => Peculiarity::DisabledByRole,
            () if is("accountInactivityLimit") => Peculiarity::InactivityLimit,
            () if is("pwdPolicySubentry") && has(b"nsPwPolicy") => Peculiarity::OwnPolicy,
            () => return None,
        })
    }

    /// Returns what has been found, and what to do about it.
    pub fn explain(self) -> (&'static str, &'static str) {
        const LOCK: &str = "such accounts can log in here, so bar them with \"bindery account lock\"";
        match self {
            Peculiarity::ReplicationState => ("replication state", "export again without -r"),
            Peculiarity::Conflict => (
                "replication conflicts or tombstones",
                "resolve them with \"dsconf repl-conflict\", and export without -r",
            ),
            Peculiarity::LockedOut => ("permanent lockouts", LOCK),
            Peculiarity::Expired => {
                ("expired passwords", "they work here, so set new ones or use \"bindery account lock\"")
            }
            Peculiarity::DisabledByRole => ("accounts that a role disables", LOCK),
            Peculiarity::InactivityLimit => ("inactivity limits", "they have no effect; see pwdMaxIdle"),
            Peculiarity::OwnPolicy => (
                "accounts with their own password policy",
                "not even the default policy applies to them until you delete their pwdPolicySubentry",
            ),
        }
    }
}
