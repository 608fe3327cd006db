//! SASL binds (RFC 4513 5.2): EXTERNAL, PLAIN, SCRAM-SHA-256 with and without channel binding,
//! and ANONYMOUS. None has a security layer, because TLS does that job.

use bindery_directory::{Identity, Mechanism, ReadView};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::password::{self, SCRAM_ITERATIONS, Scheme, ScramSecret, hmac_sha256};
use bindery_wire::ResultCode;

use super::login::{Proof, log_in};
use super::proxied;
use crate::ldap::connection::{Connection, ScramLogin};
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::ldap::scram::{Binding, ClientFirst};
use crate::limits;
use crate::net::transport::Transport;

/// The minimum of RFC 7677. More would not protect a password that is stored in clear text, and
/// anybody can make the node compute them.
const CLEAR_TEXT_ITERATIONS: u32 = 4096;
/// As long as the salts of stored secrets.
const SALT_BYTES: usize = 16;

/// Fails unless the client can use `mechanism` on this connection.
fn require_usable(connection: &Connection, view: &ReadView, mechanism: Mechanism) -> Result<(), Answer> {
    let (link, name) = (&connection.link, mechanism.name());
    let why = match mechanism {
        Mechanism::ScramSha256 | Mechanism::ScramSha256Plus if !view.settings().in_force().offers(mechanism) => {
            "is turned off: see the settings password.scheme and sasl.mechanisms"
        }
        _ if !view.settings().in_force().offers(mechanism) => "is turned off: see the setting sasl.mechanisms",
        Mechanism::External if link.external_name().is_none() => "needs a client certificate, or ldapi://",
        Mechanism::ScramSha256Plus if link.tls.is_none() => "needs TLS",
        Mechanism::Plain => return link.check_password(connection.server.insecure),
        _ => return Ok(()),
    };
    Err(Answer::auth_method_not_supported(format!("SASL {name} {why}")))
}

/// Returns the names of the mechanisms that the client can use.
pub(super) fn offered(connection: &Connection, view: &ReadView) -> impl Iterator<Item = &'static str> {
    Mechanism::ALL.into_iter().filter(|own| require_usable(connection, view, *own).is_ok()).map(Mechanism::name)
}

/// Takes one step of a bind. `scram` is the login that this step continues.
pub(super) async fn bind(
    connection: &mut Connection,
    (name, credentials): (&[u8], Option<&[u8]>),
    scram: Option<Box<ScramLogin>>,
    controls: &RequestControls,
    stream: Option<&Transport>,
) -> Result<Answer, Answer> {
    let view = connection.view(controls).await?;
    let mechanism = Mechanism::find(name).ok_or_else(|| {
        let known = offered(connection, &view).chain(["a simple bind"]).collect::<Vec<_>>().join(" or ");
        Answer::auth_method_not_supported(format!(
            "the SASL mechanism \"{:.40}\" is not supported; use {known}",
            name.escape_ascii().to_string()
        ))
    })?;
    require_usable(connection, &view, mechanism)?;
    let message = credentials.unwrap_or_default();
    if message.len() > limits::SASL_BYTES {
        return Err(Answer::sasl_failed("the SASL message is too long"));
    }
    connection.mechanism = Some(mechanism);
    let (answer, authz_id) = match (mechanism, scram) {
        (Mechanism::Anonymous, _) => return Ok(Answer::success()),
        (Mechanism::External, _) => (external(connection, &view)?, text(message)?.to_owned()),
        // The client has left out its first message, and waits to be asked (RFC 4422 3).
        (_, None) if message.is_empty() => return Ok(Answer::challenge(Vec::new())),
        (Mechanism::Plain, _) => {
            let mut parts = message.splitn(3, |byte| *byte == 0);
            let (Some(authz_id), Some(user @ [_, ..]), Some(password @ [_, ..])) =
                (parts.next(), parts.next(), parts.next())
            else {
                return Err(Answer::sasl_failed("a PLAIN message needs a name and a password"));
            };
            let dn = account_name(&view, text(user)?, mechanism)?;
            // A wrong password may wait for a long time.
            drop(view);
            (log_in(connection, &dn, Proof::Password(password, stream), controls).await?, text(authz_id)?.to_owned())
        }
        (_, None) => return challenge(connection, view, mechanism, message).await,
        (_, Some(login)) => {
            drop(view);
            let signature = login.exchange.conclude(message).map_err(Answer::sasl_failed)?;
            let proof = match login.stored.as_deref() {
                Some(stored) => Proof::Knows(signature.is_some().then_some(stored)),
                None => Proof::Unverifiable,
            };
            let answer = log_in(connection, &login.dn, proof, controls).await?;
            match signature.filter(|_| answer.code() == ResultCode::SUCCESS) {
                Some(signature) => (answer.with_value(signature.into()), login.authz_id),
                None => return Ok(answer),
            }
        }
    };
    if answer.code() == ResultCode::SUCCESS && !authz_id.is_empty() {
        act_as(connection, &authz_id, controls).await?;
    }
    Ok(answer)
}

fn text(bytes: &[u8]) -> Result<&str, Answer> {
    std::str::from_utf8(bytes).map_err(|_| Answer::sasl_failed("a name is not UTF-8"))
}

/// Returns the DN for the user name of a login. An unusable name fails like a wrong password.
fn account_name(view: &ReadView, user: &str, mechanism: Mechanism) -> Result<String, Answer> {
    let dn = view.named_by(user, mechanism.name()).map_err(Answer::from).map_err(hide_syntax)?;
    let is_valid = NormDn::parse(&dn, view.schema()).is_some();
    if is_valid { Ok(dn) } else { Err(Answer::invalid_credentials()) }
}

fn hide_syntax(answer: Answer) -> Answer {
    if answer.code() == ResultCode::INVALID_DN_SYNTAX { Answer::invalid_credentials() } else { answer }
}

/// Binds as the name that the connection proves. A deliberate lock and the account's period of
/// validity apply, but its password plays no part.
fn external(connection: &mut Connection, view: &ReadView) -> Result<Answer, Answer> {
    let name = connection.link.external_name().ok_or_else(Answer::invalid_credentials)?;
    connection.identity = view.external_identity(&name).map_err(|error| match hide_syntax(error.clone().into()) {
        answer if answer.code() == ResultCode::INVALID_CREDENTIALS => Answer::sasl_failed(format!(
            "the certificate's subject is no usable DN ({error}): map it with authz.regexp"
        )),
        other => other,
    })?;
    connection.require_active(view).map_err(|_| Answer::invalid_credentials())?;
    if let Identity::User { id, .. } = connection.identity
        && view.account(id)?.and_then(|own| own.state.begins_us) > Some(connection.server.accounts.now_us())
    {
        return Err(Answer::invalid_credentials());
    }
    Ok(Answer::success())
}

/// Replaces the identity that has just authenticated with the one that it asks for.
async fn act_as(connection: &mut Connection, authz_id: &str, controls: &RequestControls) -> Result<(), Answer> {
    let view = connection.view(controls).await?;
    let has_prefix =
        authz_id.split_once(':').is_some_and(|(kind, _)| ["dn", "u"].iter().any(|own| kind.eq_ignore_ascii_case(own)));
    // Many clients repeat the bare user name here.
    let authz_id = if has_prefix { authz_id.to_owned() } else { format!("u:{authz_id}") };
    let denied = || Answer::insufficient_access(proxied::DENIED);
    let other = proxied::authorized(connection, &view, &authz_id)
        .map_err(|answer| if answer.code() == ResultCode::AUTHORIZATION_DENIED { denied() } else { answer })?;
    if other != connection.identity {
        if !has_prefix && matches!(other, Identity::External { .. }) {
            return Err(denied());
        }
        if connection.must_change {
            return Err(Answer::change_password_first());
        }
        connection.bind_as(other);
    }
    connection.require_active(&view).map_err(|_| denied())
}

/// Answers the first message of SCRAM. A missing account gets a challenge too.
async fn challenge(
    connection: &mut Connection,
    view: ReadView,
    mechanism: Mechanism,
    message: &[u8],
) -> Result<Answer, Answer> {
    let first = ClientFirst::parse(message).map_err(Answer::sasl_failed)?;
    let bindings = match (&first.binding, mechanism) {
        // Cyrus SASL binds to the channel under the name without -PLUS.
        (Binding::Named(name), _) => {
            let data = connection.link.tls.as_ref().and_then(|channel| channel.bindings(name));
            data.ok_or_else(|| {
                Answer::sasl_failed(
                    "use TLS with the channel binding tls-server-end-point, or tls-exporter with TLS 1.3",
                )
            })?
        }
        (Binding::Unsupported, Mechanism::ScramSha256) => vec![Vec::new()],
        // Otherwise somebody has removed the stronger mechanism from the list (RFC 5802 6).
        (Binding::NotOffered, Mechanism::ScramSha256)
            if require_usable(connection, &view, Mechanism::ScramSha256Plus).is_err() =>
        {
            vec![Vec::new()]
        }
        _ => return Err(Answer::sasl_failed("SCRAM-SHA-256-PLUS is on offer, and needs a channel binding")),
    };
    let dn = account_name(&view, &first.user, mechanism)?;
    let passwords = view.bind_target(&dn)?.map(|target| target.passwords).unwrap_or_default();
    // The salted hash is a secret that all nodes share, so every node makes up the same salt.
    let key = Dn::parse(&dn).and_then(|dn| dn.normalize(view.schema())).map(|name| name.key()).unwrap_or_default();
    let salt = hmac_sha256(view.settings().admin_password(), &key)[..SALT_BYTES].to_vec();
    let stored = passwords.iter().find_map(|value| Some((value, password::scram_secret(value)?)));
    let clear =
        passwords.iter().find_map(|value| Some((value, password::clear_of(value).filter(|own| !own.is_empty())?)));
    let nonce = [connection.server.passwords.generate(), connection.server.passwords.generate()].concat();
    let (stored, secret) = match (stored, clear) {
        (Some((value, secret)), _) => (Some(value.clone()), secret),
        (None, Some((value, clear))) => {
            // The hash may have to queue.
            drop(view);
            connection.release_view();
            (Some(value.clone()), connection.passwords().derive(clear.to_vec(), salt, CLEAR_TEXT_ITERATIONS).await?)
        }
        (None, None) => {
            let mut decoy = ScramSecret::derive(b"", &salt, 1);
            let is_clear = view.settings().in_force().password_scheme == Scheme::ClearText;
            decoy.iterations = if is_clear { CLEAR_TEXT_ITERATIONS } else { SCRAM_ITERATIONS };
            (None, decoy)
        }
    };
    let (challenge, exchange) = first.challenge(secret, &nonce, &bindings);
    connection.scram = Some(Box::new(ScramLogin { exchange, dn, authz_id: first.authz_id, stored }));
    Ok(Answer::challenge(challenge.into()))
}
