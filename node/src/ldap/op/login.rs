//! Verifies a password that a client presents (draft-behera-ldap-password-policy 8.1).

use bindery_directory::command::{BindVerdict, PasswordEvent};
use bindery_directory::{BindTarget, DirectoryError, Identity, ReadView};
use bindery_model::dn::Dn;
use bindery_model::password;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::rehash;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::server::Server;
use crate::limits;
use crate::net::transport::Transport;
use crate::password::throttle::{Account, source_of};
use crate::password::{Attempt, LastLogin, LoginError};

/// Each round can take a slow hash, and no ordinary account changes more often during one login.
const CONFIRMATIONS_MAX: usize = 3;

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

/// What a client has presented.
#[derive(Clone, Copy)]
pub(super) enum Proof<'a> {
    /// If the stream closes while the password waits for its hash, the login may be skipped.
    Password(&'a [u8], Option<&'a Transport>),
    /// It has shown that it knows the password behind this stored value, or has failed to.
    Knows(Option<&'a [u8]>),
    /// No stored value suits its mechanism. Its password may be right, so it must lock nobody out.
    Unverifiable,
}

/// Binds the connection as `name`, if the proof and the password policy allow it.
pub(super) async fn log_in(
    connection: &mut Connection,
    name: &str,
    proof: Proof<'_>,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    if matches!(proof, Proof::Password(password, _) if password.len() > limits::PASSWORD_BYTES) {
        return Err(Answer::invalid_credentials());
    }
    let (mut target, rehashes, index) = {
        let view = connection.view(controls).await?;
        (
            view.bind_target_reusing(name, std::mem::take(&mut connection.last_bind))?,
            view.settings().in_force().rehashes,
            view.applied_index(),
        )
    };
    connection.release_view();
    let mut verdict = try_password(connection, name, target.as_ref(), proof, PasswordEvent::Login).await?;
    if verdict.admitted && connection.server.reads.inspect(ReadView::applied_index) != index {
        verdict = Box::pin(confirm(connection, name, &mut target, proof, verdict)).await?;
    }
    if let (Some(target), Proof::Password(password, _)) =
        (target.as_ref().filter(|_| rehashes && verdict.admitted), proof)
    {
        rehash::start(connection, target, password);
    }
    let latest = || connection.server.reads.latest();
    // A refusal must look the same whether or not the name exists.
    let governed = controls.password_policy
        && (target.as_ref().and_then(|target| target.account.as_ref()?.policy_id).is_some()
            || (!verdict.admitted && latest().password_policy(None).is_ok_and(|policy| policy.is_some())));
    let answer = Answer::bound(&verdict, || latest().settings().in_force().reveals_lockout).governed(governed);
    connection.identity = Identity::Anonymous;
    if let Some(BindTarget { identity, passwords, .. }) = target.filter(|_| verdict.admitted) {
        connection.identity = identity;
        if matches!(&passwords[..], [only] if only.capacity() <= limits::REUSED_BYTES) {
            connection.last_bind.passwords = passwords;
        }
    }
    connection.must_change = verdict.must_change;
    Ok(answer)
}

/// A login can wait for seconds, and the account may get a new password or a lock meanwhile. The
/// proof is then tried again, because a new hash may be one of the same password.
async fn confirm(
    connection: &mut Connection,
    name: &str,
    target: &mut Option<BindTarget>,
    proof: Proof<'_>,
    mut verdict: BindVerdict,
) -> Result<BindVerdict, Answer> {
    for _ in 0..CONFIRMATIONS_MAX {
        let now = connection.latest().bind_target(name)?;
        // If there was an account already, its policy has judged the state after the wait.
        let is_same = target.as_ref().zip(now.as_ref()).is_some_and(|(then, now)| {
            (&then.identity, &then.passwords) == (&now.identity, &now.passwords)
                && (then.account.is_some() || now.account.is_none())
        });
        if is_same || !verdict.admitted {
            return Ok(verdict);
        }
        *target = now;
        verdict = try_password(connection, name, target.as_ref(), proof, PasswordEvent::Login).await?;
    }
    Err(Answer::busy("this account keeps changing; try again"))
}

/// Decides a proof that needs no hash, or that another server may verify.
async fn decide_elsewhere(server: &Server, stored: &[Vec<u8>], proof: Proof<'_>) -> Option<bool> {
    let clear = match proof {
        Proof::Knows(value) => return Some(stored.iter().any(|own| Some(&own[..]) == value)),
        Proof::Unverifiable => return Some(false),
        Proof::Password(clear, _) => clear,
    };
    let mut is_right = server.passwords.verify(stored, clear).await.ok();
    for (name, remote) in
        stored.iter().filter_map(|value| password::remote_name(value).zip(server.pass_through.as_ref()))
    {
        if is_right != Some(true) {
            is_right = remote.verify(name, clear, &server.activity.pass_through).await;
            server.activity.pass_through.count(is_right.is_some());
        }
    }
    is_right
}

/// Verifies a password against `target`, the account that `name` resolved to. Applies the throttle
/// and the password policy. `right` is the event to record if the password is correct.
pub(super) async fn try_password(
    connection: &mut Connection,
    name: &str,
    target: Option<&BindTarget>,
    proof: Proof<'_>,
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
    let is_verifiable = match proof {
        // A rehash may have replaced the value since the challenge.
        Proof::Knows(Some(value)) => stored.iter().any(|own| own == value),
        Proof::Unverifiable => false,
        _ => true,
    };
    let is_open = !locked && !matches!(tried, Account::Unknown(_)) && is_verifiable;
    let from = connection.link.peer.map(|peer| peer.ip());
    let attempt = Attempt { account: tried, source: from.map_or(0, source_of), last };
    let throttles = || server.reads.latest().settings().in_force().throttles_guessing;
    let is_remote =
        || server.pass_through.is_some() && stored.iter().any(|value| password::remote_name(value).is_some());
    let is_right = match proof {
        Proof::Password(clear, stream) if !is_open || !is_remote() => {
            let has_left = || stream.is_some_and(Transport::is_closed);
            let is_right = server.passwords.verify_login(attempt, stored, clear, is_open, &throttles, &has_left).await;
            if let Err(LoginError::Left) = is_right {
                connection.last_login = last;
            }
            is_right?
        }
        _ => {
            let decide = async { Some(is_open && decide_elsewhere(server, stored, proof).await?) };
            let Some(is_right) = Box::pin(server.passwords.pace_login(attempt, &throttles, decide)).await? else {
                // The client still learns that it has not guessed a local password.
                if stored.iter().any(|value| password::remote_name(value).is_none()) && throttles() {
                    Box::pin(server.passwords.throttle().pace(tried, name, from, false)).await?;
                }
                return Err(Answer::unavailable("the server that verifies this password gave no usable answer"));
            };
            is_right
        }
    };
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
        tracing::warn!(
            dn,
            peer = connection.link.peer.map(tracing::field::display),
            "account locked: too many wrong passwords"
        );
    }
    if let Some(index) = judged.written {
        connection.wrote(index);
    }
    Ok(judged.verdict)
}
