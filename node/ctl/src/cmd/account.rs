//! `bindery account`: shows an account's password policy state, and locks and unlocks accounts.

use bindery_proto::admin::{
    AccountState, GetAccountReply, GetAccountRequest, LockAccountRequest, UnlockAccountRequest,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs, NOTHING};

/// Show whether a user can log in, or lock or unlock an account
///
/// Lockout and expiry depend on the account's password policy. That is the pwdPolicy entry named
/// in the account's pwdPolicySubentry or, by default, in the setting password.policy.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery account show uid=ada,ou=people,dc=example,dc=com\n  \
                        bindery account unlock uid=ada,ou=people,dc=example,dc=com")]
pub struct AccountArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: AccountAction,
}

#[derive(Debug, Subcommand)]
enum AccountAction {
    /// Show the state of an account and its password policy
    #[command(after_help = "Example:\n  bindery account show uid=ada,ou=people,dc=example,dc=com -o json")]
    Show {
        /// DN of the account
        #[arg(value_name = "DN")]
        dn: String,
    },
    /// Lock an account until it is unlocked
    ///
    /// Logins fail, and the account's open connections lose their rights. This needs no password
    /// policy, and a new password does not lift the lock.
    #[command(after_help = "Examples:\n  bindery account lock uid=ada,ou=people,dc=example,dc=com\n  \
                            bindery account unlock uid=ada,ou=people,dc=example,dc=com")]
    Lock {
        /// DN of the account
        #[arg(value_name = "DN")]
        dn: String,
    },
    /// Unlock an account and reset its count of failed logins
    #[command(after_help = "Example:\n  bindery account unlock uid=ada,ou=people,dc=example,dc=com")]
    Unlock {
        /// DN of the account
        #[arg(value_name = "DN")]
        dn: String,
    },
}

/// The output of `account show`. Field names are stable, and times follow RFC 3339.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    dn: &'a str,
    policy: Option<&'a str>,
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    locked_since: Option<String>,
    locked_until: Option<String>,
    failures: u32,
    failures_max: Option<u32>,
    changed: Option<String>,
    expires: Option<String>,
    grace_logins_left: Option<u32>,
    last_success: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(crate) async fn run(args: AccountArgs) -> Result<(), CtlError> {
    let mut connection = args.connect.connect().await?;
    match args.action {
        AccountAction::Show { dn } => {
            let reply = connection.read(GetAccountRequest { dn }, Client::get_account).await?;
            let printed = printed(&reply);
            if args.format.output == Format::Json { output::json(&printed) } else { print(&printed) }
        }
        AccountAction::Lock { dn } => {
            let changed = connection.change(LockAccountRequest { dn: dn.clone() }, Client::lock_account).await?.changed;
            // The lock has succeeded, even if this fails.
            if let Ok(after) = connection.read(GetAccountRequest { dn: dn.clone() }, Client::get_account).await
                && after.state() == AccountState::NoPassword
            {
                output::note(&format!(
                    "warning: {dn} has no password; a lock does not extend to members of a group, or to entries below it"
                ));
            }
            match args.format.output {
                Format::Json => output::json(&serde_json::json!({ "changed": changed })),
                Format::Table if changed => output::line(&format!("{dn} is locked")),
                Format::Table => output::line(&format!("{dn} was already locked")),
            }
        }
        AccountAction::Unlock { dn } => {
            let request = UnlockAccountRequest { dn: dn.clone() };
            let changed = connection.change(request, Client::unlock_account).await?.changed;
            // The unlock has succeeded, even if this fails.
            if let Ok(after) = connection.read(GetAccountRequest { dn: dn.clone() }, Client::get_account).await
                && after.state() == AccountState::Locked
                && !after.reason.is_empty()
            {
                output::note(&format!("warning: {dn} still cannot log in: {}", after.reason));
            }
            match args.format.output {
                Format::Json => output::json(&serde_json::json!({ "changed": changed })),
                Format::Table if changed => output::line(&format!("{dn} is unlocked, and its failed logins are reset")),
                Format::Table => output::line(&format!("{dn} was not locked and had no failed logins")),
            }
        }
    }
}

/// Converts `20260102030405Z` to `2026-01-02T03:04:05Z`. Returns `None` for an empty string.
fn time(text: &str) -> Option<String> {
    let part = |from: usize, to: usize| text.get(from..to);
    let (date, clock) = ((part(0, 4)?, part(4, 6)?, part(6, 8)?), (part(8, 10)?, part(10, 12)?, part(12, 14)?));
    Some(format!("{}-{}-{}T{}:{}:{}Z", date.0, date.1, date.2, clock.0, clock.1, clock.2))
}

fn printed(reply: &GetAccountReply) -> Printed<'_> {
    Printed {
        dn: &reply.dn,
        policy: (!reply.policy.is_empty()).then_some(&reply.policy),
        state: match reply.state() {
            AccountState::Ok => "ok",
            AccountState::Locked => "locked",
            AccountState::MustChange => "must change",
            AccountState::Expired => "expired",
            AccountState::NoPassword => "no password",
            AccountState::UnusablePassword => "unusable password",
            AccountState::Unspecified => "not known",
        },
        reason: (!reply.reason.is_empty()).then_some(&reply.reason),
        locked_since: time(&reply.locked_since),
        locked_until: time(&reply.locked_until),
        failures: reply.failures,
        failures_max: (reply.failures_max > 0).then_some(reply.failures_max),
        changed: time(&reply.changed),
        expires: time(&reply.expires),
        grace_logins_left: reply.grace_logins_left,
        last_success: time(&reply.last_success),
        warnings: reply.warnings.clone(),
    }
}

fn print(account: &Printed<'_>) -> Result<(), CtlError> {
    let mut table = output::table(&["ACCOUNT", account.dn]);
    let mut row = |name: &str, value: String| {
        table.add_row(vec![name.to_owned(), value]);
    };
    row("policy", account.policy.unwrap_or("none").to_owned());
    row("state", state_text(account));
    if let Some(reason) = account.reason {
        row("reason", reason.to_owned());
    }
    if account.policy.is_some() {
        let most = account.failures_max.map_or_else(String::new, |most| format!(" of {most}"));
        row("failed logins", format!("{}{most}", account.failures));
        row("password changed", account.changed.clone().unwrap_or_else(|| NOTHING.to_owned()));
        row("password expires", account.expires.clone().unwrap_or_else(|| "never".to_owned()));
    }
    if let Some(last) = &account.last_success {
        row("last login noted", last.clone());
    }
    for warning in &account.warnings {
        row("warning", warning.clone());
    }
    output::print_table(&table)
}

fn state_text(account: &Printed<'_>) -> String {
    match account.state {
        "locked" => {
            let since = account.locked_since.as_ref().map_or_else(String::new, |since| format!(" since {since}"));
            match &account.locked_until {
                Some(until) => format!("locked{since}, until {until}"),
                None if account.reason.is_some() => format!("locked{since}"),
                None => format!("locked{since}, until it is unlocked"),
            }
        }
        "must change" => "the password must be changed at the next login".to_owned(),
        "expired" => match account.grace_logins_left {
            None | Some(0) => "the password has expired".to_owned(),
            Some(left) => format!("the password has expired; {} left", output::counted(left.into(), "login", "logins")),
        },
        other => other.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_field_names_are_stable() {
        let mut reply = GetAccountReply {
            dn: "uid=a".into(),
            policy: "cn=p".into(),
            locked_since: "20260102030405Z".into(),
            failures: 3,
            failures_max: 3,
            ..GetAccountReply::default()
        };
        reply.set_state(AccountState::Locked);
        let printed = printed(&reply);
        assert_eq!(
            serde_json::to_string(&printed).unwrap(),
            "{\"dn\":\"uid=a\",\"policy\":\"cn=p\",\"state\":\"locked\",\"locked_since\":\"2026-01-02T03:04:05Z\",\
             \"locked_until\":null,\"failures\":3,\"failures_max\":3,\"changed\":null,\"expires\":null,\
             \"grace_logins_left\":null,\"last_success\":null}"
        );
        assert_eq!(state_text(&printed), "locked since 2026-01-02T03:04:05Z, until it is unlocked");
    }
}
