//! Verifies a password that a client presents (draft-behera-ldap-password-policy 8.1).

use bindery_directory::command::{BindVerdict, PasswordEvent};
use bindery_directory::{BindTarget, DirectoryError, Identity, ReadView};
use bindery_model::dn::Dn;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::ldap::connection::Connection;
use crate::ldap::respond::Answer;
use crate::password::throttle::{Account, source_of};
use crate::password::{Attempt, LastLogin};

/// Stands in for a name without a password, so that its failure takes as long as a real one.
struct Decoy {
    account: Account,
    passwords: Vec<Vec<u8>>,
    has_policy: bool,
}

impl Decoy {
    fn of(view: &ReadView, name: &str) -> Result<Decoy, DirectoryError> {
        let normal =
            Dn::parse(name).and_then(|dn| dn.normalize(view.schema())).map(|name| name.key()).unwrap_or_default();
        // The salted hash is a secret that all nodes share.
        let secret = view.settings().admin_password();
        let key = xxh3_64_with_seed(&normal, xxh3_64(secret));
        let (passwords, account) = match view.decoy(key)? {
            Some(id) => (view.stored_values(id, "userPassword")?, view.account(id)?),
            None => (vec![secret.to_vec()], None),
        };
        let has_policy = account.is_some_and(|account| account.policy_id.is_some());
        Ok(Decoy { account: Account::Unknown(key), passwords, has_policy })
    }
}

/// Verifies a password against `target`, the account that `name` resolved to. Applies the throttle
/// and the password policy. `right` is the event to record if the password is correct.
pub(super) async fn try_password(
    connection: &mut Connection,
    name: &str,
    target: Option<&BindTarget>,
    clear: &[u8],
    right: PasswordEvent,
) -> Result<BindVerdict, Answer> {
    let last = std::mem::replace(&mut connection.last_login, LastLogin::Failed);
    let server = &connection.server;
    let account = target.and_then(|target| match (&target.identity, &target.account) {
        (Identity::User { dn, id }, Some(account)) => Some((dn, *id, account)),
        _ => None,
    });
    let locked = account.is_some_and(|(_, id, account)| server.accounts.is_locked(id, account));
    let decoy;
    let has_policy = account.is_some_and(|(_, _, account)| account.policy_id.is_some());
    let (tried, stored, has_policy) = match target.filter(|target| !target.passwords.is_empty()) {
        Some(BindTarget { identity: Identity::User { id, .. }, passwords, .. }) => {
            (Account::Entry(*id), passwords, has_policy)
        }
        Some(admin) => (Account::Admin, &admin.passwords, false),
        None => {
            decoy = Decoy::of(&server.reads.latest(), name)?;
            (decoy.account, &decoy.passwords, decoy.has_policy)
        }
    };
    let is_open = !locked && !matches!(tried, Account::Unknown(_));
    let from = connection.link.peer.map(|peer| peer.ip());
    let attempt = Attempt { account: tried, source: from.map_or(0, source_of), last };
    let throttles = || server.reads.latest().settings().in_force().throttles_guessing;
    let is_right = server.passwords.verify_login(attempt, stored, clear, is_open, &throttles).await?;
    if is_right || throttles() {
        server.passwords.throttle().pace(tried, name, from, is_right).await?;
    }
    // Box the futures, because most logins need neither.
    let verdict = match account.filter(|_| is_open) {
        Some((dn, id, _)) => {
            Box::pin(judge(connection, dn, id, if is_right { right } else { PasswordEvent::Wrong })).await?
        }
        None => {
            if has_policy {
                Box::pin(server.accounts.imitate_failure()).await;
            }
            BindVerdict { admitted: is_right, locked, ..BindVerdict::default() }
        }
    };
    if verdict.admitted {
        connection.last_login = LastLogin::Succeeded;
        connection.server.passwords.admitted(&attempt);
    }
    Ok(verdict)
}

async fn judge(connection: &mut Connection, dn: &str, id: u64, event: PasswordEvent) -> Result<BindVerdict, Answer> {
    let log = connection.server.passwords.log_limit();
    let judged = connection.server.accounts.judge(id, event, connection.link.address(), log).await?;
    if event == PasswordEvent::Wrong && judged.verdict.locked && log.allows() {
        tracing::warn!(dn, peer = ?connection.link.peer, "account locked: too many wrong passwords");
    }
    if let Some(index) = judged.written {
        connection.wrote(index);
    }
    Ok(judged.verdict)
}
