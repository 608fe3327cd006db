//! Checks and hashes new passwords (draft-behera-ldap-password-policy 8.2).

use bindery_directory::command::{Add, ChangeKind, PasswordEvent};
use bindery_directory::op::{account, add, modify};
use bindery_directory::password_policy::{Account, PASSWORDS_MAX, PasswordPolicy, PasswordRefusal, QualityCheck};
use bindery_directory::{BindTarget, DirectoryError, Identity, OpError, OpErrorKind, ReadView, Screen};
use bindery_model::dn::{Dn, Rdn};
use bindery_model::password;
use bindery_wire::oid::extended::{PASSWORD_MODIFY, START_TLS};
use bindery_wire::request::{Request, Scope};

use super::login::{Proof, try_password};
use super::request::description_text;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::transaction::Earlier;
use crate::limits;

/// Returns whether the request is allowed while the client must change its password (section
/// 8.1.2.2 of the draft). Some libraries read the root DSE and the schema after every bind.
pub fn is_allowed_after_reset(view: &ReadView, request: &Request<'_>) -> bool {
    match request {
        Request::Bind(_) | Request::Unbind | Request::Abandon(_) => true,
        Request::Extended(request) => [PASSWORD_MODIFY, START_TLS].map(str::as_bytes).contains(&request.name),
        Request::Search(request) => {
            request.scope == Scope::BaseObject && str::from_utf8(request.base).is_ok_and(|dn| view.is_server_entry(dn))
        }
        Request::Modify(request) => {
            let mut names = request.changes.iter().map(|change| description_text(change.modification.description));
            !request.changes.is_empty() && names.all(|name| is_password(view, &name))
        }
        _ => false,
    }
}

/// Refuses values that are so costly or numerous that verifying them would delay other logins.
/// `count` is the resulting number of values. The administrator is exempt.
fn check_stored(connection: &Connection, new: &[Vec<u8>], count: usize) -> Result<(), Answer> {
    if connection.identity == Identity::Admin {
        return Ok(());
    }
    if new.iter().any(|value| password::is_costly(value)) {
        return Err(Answer::unwilling("this hash takes too long to verify: send the password itself"));
    }
    if !new.is_empty() && count > PASSWORDS_MAX {
        return Err(Answer::unwilling(format!("an entry has at most {PASSWORDS_MAX} passwords")));
    }
    Ok(())
}

/// Refuses a new name whose RDN has a password. The entry would get that value unhashed, and
/// unseen by the policy. The administrator is exempt.
pub(super) fn check_name(connection: &Connection, view: &ReadView, name: &str) -> Result<(), Answer> {
    if connection.identity == Identity::Admin {
        return Ok(());
    }
    // A malformed name is reported later.
    match Rdn::parse_first(name, None) {
        Ok((rdn, _)) if rdn.avas().iter().any(|ava| is_password(view, ava.attribute())) => {
            Err(Answer::unwilling("a password cannot be part of a name: use another attribute in the RDN"))
        }
        _ => Ok(()),
    }
}

/// Checks the passwords of a new entry against the policy that will govern it.
pub(super) fn judge_added(connection: &Connection, view: &ReadView, request: &add::AddRequest) -> Result<(), Answer> {
    if connection.identity == Identity::Admin {
        return Ok(());
    }
    let passwords = request.attributes.iter().filter(|(name, _)| is_password(view, name));
    let new: Vec<Vec<u8>> = passwords.flat_map(|(_, values)| values).cloned().collect();
    check_stored(connection, &new, new.len())?;
    // A faulty entry is reported later, after the check of access.
    if account::manages_new_password(view, &connection.identity, request).unwrap_or(false) {
        return Ok(());
    }
    let mut given = request.attributes.iter();
    let own =
        given.find(|(name, _)| view.schema().attribute(name).is_some_and(|own| own.name() == "pwdPolicySubentry"));
    let own = own.and_then(|(_, values)| values.first());
    let policy = view.password_policy(own.map(Vec::as_slice))?;
    new.iter().try_for_each(|value| check_quality(view, policy.as_ref(), value))?;
    check_content(view, view.password_policy_id(own.map(Vec::as_slice))?, &request.dn, &new, |wanted| {
        let id = |name: &str| view.schema().attribute_id(name.as_bytes());
        let given = request.attributes.iter().filter(|(name, _)| id(name).is_some() && id(name) == id(wanted));
        Ok(given.flat_map(|(_, values)| values).cloned().collect())
    })
}

/// Finds the entry that an update means by `dn`. In a transaction, the checks of a password must
/// not take it for the entry that has this name now.
pub(super) fn earlier(connection: &Connection, view: &ReadView, dn: &str, controls: &RequestControls) -> Earlier {
    match connection.transaction.as_ref().filter(|_| controls.rare().transaction.is_some()) {
        Some(transaction) => transaction.earlier(dn, view.schema()),
        None => Earlier::Stored(dn.to_owned()),
    }
}

/// Checks the `new` passwords of an entry that the same transaction adds.
pub(super) fn judge_in_added(
    connection: &Connection,
    view: &ReadView,
    add: Add,
    new: Vec<Vec<u8>>,
) -> Result<(), Answer> {
    let others = add.attributes.into_iter().filter(|own| !is_password(view, &own.description));
    let attributes =
        others.map(|own| (own.description, own.values)).chain([("userPassword".to_owned(), new)]).collect();
    judge_added(connection, view, &add::AddRequest { dn: add.dn, attributes })
}

/// Checks the password changes in a modify request, wherever its entry comes from.
pub(super) async fn judge_modify(
    connection: &mut Connection,
    view: &ReadView,
    request: &mut modify::ModifyRequest,
    controls: &RequestControls,
) -> Result<(), Answer> {
    let add = match earlier(connection, view, &request.dn, controls) {
        Earlier::Added(add) => add,
        Earlier::Stored(dn) => {
            let given = std::mem::replace(&mut request.dn, dn);
            let judged = judge_steps(connection, view, request).await;
            request.dn = given;
            return judged;
        }
    };
    let mut new = Vec::new();
    for (kind, _, values) in request.changes.iter().filter(|(_, name, _)| is_password(view, name)) {
        match kind {
            // It would match no hash, and must not enter the log.
            ChangeKind::Delete if values.iter().any(|value| password::is_clear(value)) => {
                return Err(Answer::unwilling("this transaction adds the entry: replace its password instead"));
            }
            ChangeKind::Delete => {}
            _ => new.extend(values.iter().cloned()),
        }
    }
    judge_in_added(connection, view, add, new)
}

/// Checks new passwords against the content rules of a policy. `values` reads an attribute of the
/// account `dn`.
fn check_content(
    view: &ReadView,
    policy_id: Option<u64>,
    dn: &str,
    new: &[Vec<u8>],
    values: impl Fn(&str) -> Result<Vec<Vec<u8>>, DirectoryError>,
) -> Result<(), Answer> {
    let Some(policy_id) = policy_id else { return Ok(()) };
    let Some(rules) = view.password_checker(policy_id)?.rules else { return Ok(()) };
    let mut personal = Vec::new();
    if rules.checks_rdn
        && let Some(rdn) = Dn::parse(dn).map_err(Answer::invalid_dn)?.rdn()
    {
        personal.extend(rdn.avas().iter().map(|ava| ava.value().to_vec()));
    }
    for attribute in &rules.attributes {
        personal.extend(values(attribute)?);
    }
    Ok(new.iter().filter_map(|value| password::clear_of(value)).try_for_each(|clear| rules.check(clear, &personal))?)
}

/// Checks a new password against the account's policy, if any, and the setting `password.screen`.
fn check_quality(view: &ReadView, policy: Option<&PasswordPolicy>, value: &[u8]) -> Result<(), PasswordRefusal> {
    policy.map_or(Ok(()), |policy| policy.accepts(value))?;
    let Some(clear) = password::clear_of(value) else { return Ok(()) };
    let screens = match view.settings().in_force().screen {
        Screen::Always if clear.len() < password::MIN_LENGTH_ADVISED => return Err(PasswordRefusal::TooShort),
        Screen::Always => true,
        Screen::Policy => policy.is_some_and(|policy| policy.quality != QualityCheck::Never),
        Screen::Off => false,
    };
    if screens && password::is_common(clear) { Err(PasswordRefusal::Common) } else { Ok(()) }
}

/// Fails unless the client may set the password of `target`. Call this before any check that could
/// reveal something about the password.
///
/// The client gets `noSuchObject` for an entry that is hidden from it, and also for the
/// administrator's DN if no entry has that name.
pub(super) fn require_access(
    connection: &Connection,
    view: &ReadView,
    name: &str,
    target: Option<&BindTarget>,
) -> Result<(), Answer> {
    if connection.must_change && !target.is_some_and(|target| is_owner(connection, target)) {
        return Err(Answer::change_password_first());
    }
    let asker = &connection.identity;
    let allowed = match (asker, target.map(|target| &target.identity)) {
        (Identity::Anonymous, _) => return Err(Answer::insufficient_access("bind first: no access to passwords")),
        (Identity::Admin, _) => true,
        (_, Some(Identity::User { id, .. })) => {
            view.require_known(name, asker)?;
            view.may_set_password(asker, *id)?
        }
        _ => {
            view.require_known(name, asker)?;
            false
        }
    };
    if allowed { Ok(()) } else { Err(Answer::insufficient_access("no access to change this password")) }
}

/// Checks the password changes in a modify request. Replaces each cleartext password to be deleted
/// with the stored values that it matches, because a client cannot reproduce a salted hash.
async fn judge_steps(
    connection: &mut Connection,
    view: &ReadView,
    request: &mut modify::ModifyRequest,
) -> Result<(), Answer> {
    let found = view.bind_target(&request.dn)?;
    require_access(connection, view, &request.dn, found.as_ref())?;
    let Some(target) = found else {
        // Fail here, because the request may hold an old cleartext password that must not enter
        // the log.
        return Ok(view.require_known(&request.dn, &connection.identity)?);
    };
    let (mut new, mut old_given) = (Vec::new(), false);
    let mut count = target.passwords.len();
    for (kind, name, values) in &mut request.changes {
        if !is_password(view, name) {
            continue;
        }
        count = match kind {
            ChangeKind::Replace => values.len(),
            ChangeKind::Delete if values.is_empty() => 0,
            ChangeKind::Delete => count.saturating_sub(values.len()),
            ChangeKind::Add | ChangeKind::Increment => count + values.len(),
        };
        if *kind != ChangeKind::Delete {
            // `count` ignores options, so only apply knows the true number.
            check_stored(connection, values, count.max(new.len() + values.len()))?;
            new.extend(values.iter().cloned());
            continue;
        }
        for value in std::mem::take(values) {
            match password::clear_of(&value) {
                Some(clear) => {
                    values.extend(stored_old(connection, &request.dn, &target, clear).await?);
                    old_given = true;
                }
                None => values.push(value),
            }
        }
    }
    judge_new(connection, view, &target, &new, old_given, false).await?;
    let has_policy = target.account.as_ref().is_some_and(|account| account.policy_id.is_some());
    if has_policy && is_owner(connection, &target) && has_password(view, &target)? {
        require_removal(view, request)?;
    }
    Ok(())
}

/// Makes a request that only adds passwords delete their present hashes first. A compare cannot
/// find a clear password, so tools add it on every run. Logins would verify all the copies.
///
/// Only the administrator can add them without a limit, and only where no policy applies. For
/// anybody else, this would be a way to try passwords.
pub(super) async fn drop_repeated(
    connection: &Connection,
    view: &ReadView,
    request: &mut modify::ModifyRequest,
) -> Result<(), Answer> {
    let steps = || request.changes.iter().filter(|(_, name, _)| is_password(view, name));
    let only_adds =
        steps().all(|(kind, name, _)| *kind == ChangeKind::Add && name.eq_ignore_ascii_case("userPassword"));
    if connection.identity != Identity::Admin || !only_adds {
        return Ok(());
    }
    let account = view.bind_target(&request.dn)?.and_then(|target| target.account);
    if account.is_some_and(|account| account.policy_id.is_some()) {
        return Ok(());
    }
    let added: Vec<&[u8]> = steps().flat_map(|(.., values)| values).filter_map(|own| password::clear_of(own)).collect();
    let mut repeated = Vec::new();
    for stored in view.password_hashes_at(&request.dn)?.into_iter().rev().take(PASSWORDS_MAX) {
        for clear in &added {
            if connection.passwords().verify(std::slice::from_ref(&stored), clear).await? {
                repeated.push(stored);
                break;
            }
        }
    }
    if !repeated.is_empty() {
        request.changes.insert(0, (ChangeKind::Delete, "userPassword".to_owned(), repeated));
    }
    Ok(())
}

fn is_owner(connection: &Connection, target: &BindTarget) -> bool {
    let Identity::User { id, .. } = &target.identity else { return false };
    matches!(&connection.identity, Identity::User { id: own, .. } if own == id)
}

/// `target` lists only the passwords with which this connection could log in.
fn has_password(view: &ReadView, target: &BindTarget) -> Result<bool, DirectoryError> {
    let Identity::User { id, .. } = target.identity else { return Ok(false) };
    Ok(!view.stored_values(id, "userPassword")?.is_empty())
}

/// Fails if the request would keep all stored passwords. Apply takes any modify of the attribute
/// for a new password, so the owner could otherwise end a reset or an expiry without choosing one.
fn require_removal(view: &ReadView, request: &modify::ModifyRequest) -> Result<(), Answer> {
    // Apply ignores subtypes.
    let id = |name: &str| view.schema().attribute_id(name.split(';').next().unwrap_or_default().as_bytes());
    let changes = || request.changes.iter().filter(|(_, name, _)| id(name) == id("userPassword"));
    let holds = |name: &str, value: &[u8]| view.compare(&request.dn, name, value, &Identity::Admin).ok();
    let removes = changes().any(|(kind, name, values)| match kind {
        ChangeKind::Delete if !values.is_empty() => values.iter().any(|value| holds(name, value) == Some(true)),
        ChangeKind::Delete | ChangeKind::Replace => holds(name, b"").is_some(),
        ChangeKind::Add | ChangeKind::Increment => false,
    });
    if removes || changes().next().is_none() {
        return Ok(());
    }
    let only_adds = changes().all(|(kind, _, values)| *kind != ChangeKind::Delete && !values.is_empty());
    Err(if only_adds { PasswordRefusal::MoreThanOne.into() } else { no_such_password().into() })
}

fn no_such_password() -> OpError {
    OpError::new(OpErrorKind::NoSuchAttribute, "the entry does not have this password")
}

/// Returns the stored values that match an old password. Fails if there are none, so that a
/// mistyped password never enters the log.
async fn stored_old(
    connection: &mut Connection,
    name: &str,
    target: &BindTarget,
    clear: &[u8],
) -> Result<Vec<Vec<u8>>, Answer> {
    if connection.identity != Identity::Admin {
        let proof = Proof::Password(clear, None);
        let verdict = try_password(connection, name, Some(target), proof, PasswordEvent::Confirmed).await?;
        if !verdict.admitted {
            let has_account = target.account.is_some();
            return Err(if has_account { Answer::wrong_old_password(&verdict) } else { no_such_password().into() });
        }
    }
    let mut matching = Vec::new();
    for value in &target.passwords {
        if connection.passwords().verify(std::slice::from_ref(value), clear).await? {
            matching.push(value.clone());
        }
    }
    if matching.is_empty() && connection.identity != Identity::Admin {
        // Another server has verified it.
        matching.extend(target.passwords.iter().filter(|value| password::remote_name(value).is_some()).cloned());
    }
    if matching.is_empty() { Err(no_such_password().into()) } else { Ok(matching) }
}

/// Checks new passwords, as the client sent them, against the policy of `target`. An empty `new`
/// means that the request only deletes passwords. The administrator is exempt, and so is a client
/// that manages the password of another account. A generated password skips the content rules.
pub(super) async fn judge_new(
    connection: &Connection,
    view: &ReadView,
    target: &BindTarget,
    new: &[Vec<u8>],
    old_given: bool,
    is_generated: bool,
) -> Result<(), Answer> {
    if connection.identity == Identity::Admin {
        return Ok(());
    }
    let Identity::User { id, dn } = &target.identity else { return Ok(()) };
    let by_owner = is_owner(connection, target);
    if by_owner && new.iter().any(|own| password::remote_name(own).is_some()) {
        // The owner could then guess at the password of any account on the other server, also
        // if one is configured only later.
        return Err(Answer::insufficient_access("only an administrator can let another server verify your password"));
    }
    if !by_owner && view.manages_password(&connection.identity, *id)? {
        return Ok(());
    }
    let Some(Account { policy, state, policy_id }) = &target.account else {
        return Ok(new.iter().try_for_each(|value| check_quality(view, None, value))?);
    };
    if by_owner {
        policy.owner_may_change(state, connection.server.accounts.now_us())?;
        // This covers plain deletions too. Otherwise a client could bypass the rule by deleting
        // the password first.
        if policy.safe_modify && !old_given && has_password(view, target)? {
            return Err(PasswordRefusal::OldPasswordMissing.into());
        }
    }
    new.iter().try_for_each(|value| check_quality(view, Some(policy), value))?;
    check_content(view, policy_id.filter(|_| !is_generated), dn, new, |name| view.stored_values(*id, name))?;
    let used = view.used_passwords(*id, policy)?;
    for value in new {
        let known = match password::clear_of(value) {
            Some(clear) => connection.passwords().verify(&used, clear).await?,
            None => {
                used.contains(value) && (by_owner || !toggles_lock(&view.stored_values(*id, "userPassword")?, value))
            }
        };
        if known {
            return Err(PasswordRefusal::InHistory.into());
        }
    }
    Ok(())
}

/// Returns whether `hash` differs from a stored one only by a "!". Account managers lock and
/// unlock a password that way.
fn toggles_lock(stored: &[Vec<u8>], hash: &[u8]) -> bool {
    let is_kept = |byte: &&u8| **byte != b'!';
    stored.iter().any(|own| own != hash && own.iter().filter(is_kept).eq(hash.iter().filter(is_kept)))
}

/// Returns whether the attribute description names `userPassword` or one of its subtypes.
pub(super) fn is_password(view: &ReadView, description: &str) -> bool {
    let name = description.split(';').next().unwrap_or_default();
    let schema = view.schema();
    let Some(password) = schema.attribute("userPassword") else { return false };
    schema.attribute(name).is_some_and(|given| schema.subtypes(password.id).contains(&given.id))
}

/// The maximum number of cleartext passwords in a request. Each takes tens of milliseconds to
/// hash.
const CLEAR_VALUES_MAX: usize = 16;

/// Returns whether any value needs hashing. Fails if the cleartext passwords are too many or too
/// long.
pub(super) fn has_clear_values<'a>(
    view: &ReadView,
    attributes: impl IntoIterator<Item = (&'a str, &'a [Vec<u8>])>,
) -> Result<bool, Answer> {
    let mut count = 0;
    for (description, values) in attributes {
        if is_password(view, description) {
            for clear in values.iter().filter_map(|value| password::clear_of(value)) {
                check_length(clear)?;
                count += 1;
            }
        }
    }
    if count > CLEAR_VALUES_MAX {
        return Err(Answer::unwilling(format!("at most {CLEAR_VALUES_MAX} clear passwords in one request")));
    }
    Ok(count > 0)
}

/// Hashes the cleartext values of a password attribute, so that they never enter the log. Hashing
/// is expensive, so the caller must check access first.
pub(super) async fn hash_clear_values(
    connection: &Connection,
    view: &ReadView,
    description: &str,
    values: &mut [Vec<u8>],
) -> Result<(), Answer> {
    if !is_password(view, description) {
        return Ok(());
    }
    for value in values.iter_mut() {
        let Some(clear) = password::clear_of(value) else { continue };
        let scheme = connection.server.password_scheme();
        *value = connection.passwords().hash(scheme, clear.to_vec()).await?;
    }
    Ok(())
}

/// Limits the length of a password, because hashing time grows with it.
pub(super) fn check_length(clear: &[u8]) -> Result<(), Answer> {
    if clear.len() > limits::PASSWORD_BYTES {
        return Err(Answer::unwilling(format!("a password has at most {} bytes", limits::PASSWORD_BYTES)));
    }
    Ok(())
}
