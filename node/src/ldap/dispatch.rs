//! Serves one LDAP message: decodes it, checks its controls, runs the operation and encodes the
//! response.

use bindery_directory::command::Command;
use bindery_wire::extended::decode_cancel;
use bindery_wire::limits::Limits;
use bindery_wire::message::RequestMessage;
use bindery_wire::oid::control;
use bindery_wire::oid::extended::{CANCEL, START_TLS};
use bindery_wire::request::Request;
use bindery_wire::tag::{RequestTag, ResponseTag};
use bindery_wire::{Control, ErrorReply, MessageError, ResultCode};

use super::advice;
use super::connection::Connection;
use super::controls::RequestControls;
use super::long_search;
use super::op;
use super::op::update::Update;
use super::respond::{self, Answer};
use crate::limits;
use crate::net::transport::Transport;
use crate::observe::activity;
use crate::observe::activity::operations::Operation;

/// What the session does after a message.
pub enum Step {
    /// The response, if the request has one, is in the output buffer.
    Answered,
    /// The session must finish this write. It no longer needs the request, which may be large.
    Write(Box<PreparedWrite>),
    /// A search has started, and the session must run it.
    Search(op::search::Started),
    /// The client has requested StartTLS with this message id, and the session must respond.
    StartTls(i32),
    /// The client stopped sending while this login waited, and nothing has happened yet. The text
    /// is for the access log.
    Skipped(Box<str>),
    /// The client has sent Unbind.
    Unbind,
    /// The session must flush the output and close the connection.
    Disconnect,
}

/// Serves one complete message. A login may be skipped if `stream` closes while it waits.
pub async fn serve(connection: &mut Connection, bytes: &[u8], stream: Option<&Transport>) -> Step {
    let mut decoded = RequestMessage::decode(bytes, &Limits::DEFAULT);
    if let Some(id) = long_search(connection, &decoded, bytes.len()) {
        decoded = match Box::pin(admit_long_search(connection, bytes)).await {
            Ok(decoded) => decoded,
            Err(answer) => {
                let what = || "a search with a very long filter".to_owned();
                conclude(connection, id, ResponseTag::SearchDone, &RequestControls::default(), &answer, what);
                return Step::Answered;
            }
        };
    }
    let message = match decoded {
        Ok(message) => message,
        Err(error) => {
            note_unreadable(connection, &error);
            if respond::unreadable(&mut connection.output, &error) {
                return Step::Answered;
            }
            connection.log_closing(error);
            return Step::Disconnect;
        }
    };
    // RFC 4511 4.1.1.1 keeps zero for notifications, but Monit's check uses it, and slapd answers.
    let id = message.id;
    if let Request::Bind(_) = &message.request {
        connection.forget_identity();
    }
    let controls = match admit(connection, &message) {
        Ok(controls) => controls,
        // Criticality is ignored on Unbind (RFC 4511 4.1.11).
        Err(_) if matches!(message.request, Request::Unbind) => return Step::Unbind,
        Err(refusal) => return refuse(connection, &message, refusal),
    };
    if let Request::Extended(request) = &message.request
        && request.name == START_TLS.as_bytes()
    {
        return match op::extended::refuse_controls(request, &controls) {
            Ok(()) => Step::StartTls(id),
            Err(answer) => refuse(connection, &message, answer.into()),
        };
    }
    connection.session.push_str(&controls.rare().session);
    if let Some(authz_id) = &controls.rare().proxied
        && let Err(answer) = Box::pin(op::proxied::assume(connection, authz_id, &message.request, &controls)).await
    {
        return refuse(connection, &message, answer.into());
    }
    // Box the futures of rare or slow operations. Otherwise the future of every read would be as
    // large as that of the largest write.
    let (tag, answer) = match &message.request {
        Request::Search(request) => match op::search::start(connection, id, request, &controls).await {
            Ok(search) => return Step::Search(search),
            Err(answer) => (ResponseTag::SearchDone, answer),
        },
        Request::Bind(request) => match op::bind::bind(connection, request, &controls, stream).await {
            answer if answer.code() == ResultCode::CANCELED => {
                return Step::Skipped(activity::describe(&message.request).into());
            }
            answer => (ResponseTag::Bind, answer),
        },
        Request::Unbind => return Step::Unbind,
        // Requests are served in order, so the target operation has already ended.
        Request::Abandon(_) => return Step::Answered,
        Request::Compare(request) => (ResponseTag::Compare, op::compare::compare(connection, request, &controls).await),
        Request::Add(request) => return prepare(connection, &message, Update::Add(request), controls).await,
        Request::Delete(request) => return prepare(connection, &message, Update::Delete(request), controls).await,
        Request::Modify(request) => return prepare(connection, &message, Update::Modify(request), controls).await,
        Request::ModifyDn(request) => return prepare(connection, &message, Update::ModifyDn(request), controls).await,
        Request::Extended(request) => {
            (ResponseTag::Extended, Box::pin(op::extended::extended(connection, id, request, &controls)).await)
        }
    };
    let answer = advice::for_request(connection, &message.request, answer);
    conclude(connection, id, tag, &controls, &answer, || activity::describe(&message.request));
    Step::Answered
}

/// Why a request is not performed at all.
pub(super) struct Refusal {
    answer: Answer,
    /// Whether the response gets the password policy control.
    wants_policy: bool,
}

impl From<Answer> for Refusal {
    fn from(answer: Answer) -> Refusal {
        Refusal { answer, wants_policy: false }
    }
}

/// Makes the checks that every request must pass, alone or in a chain, and returns its controls.
#[inline]
pub(super) fn admit(connection: &Connection, message: &RequestMessage<'_>) -> Result<RequestControls, Refusal> {
    let (reads, request) = (&connection.server.reads, &message.request);
    connection.link.check(request)?;
    let controls = RequestControls::recognise(&message.controls, request.tag(), || reads.latest().feature_level())?;
    if connection.must_change && !op::password::is_allowed_after_reset(&reads.latest(), request) {
        return Err(Refusal { answer: Answer::change_password_first(), wants_policy: controls.password_policy });
    }
    Ok(controls)
}

/// Builds the command of a write, or its refusal.
async fn prepare(
    connection: &mut Connection,
    message: &RequestMessage<'_>,
    update: Update<'_>,
    controls: RequestControls,
) -> Step {
    let command = Box::pin(update.prepare(connection, &controls)).await;
    let pending = Pending::new(connection, message, update.response_tag(), controls);
    Step::Write(Box::new(PreparedWrite { command, pending }))
}

/// Gives a request that cannot be decoded the effects of any other refused one.
fn note_unreadable(connection: &mut Connection, error: &MessageError) {
    let ErrorReply::Respond { message_id, tag, code } = error.reply() else { return };
    let answer = Answer::unreadable(code, error);
    match (tag, &mut connection.transaction) {
        (ResponseTag::Bind, _) => connection.forget_identity(),
        (ResponseTag::SearchDone | ResponseTag::Compare, _) | (_, None) => {}
        // Its controls are unknown, so it may belong to the transaction.
        (_, Some(open)) => open.fail(Some(message_id), &answer),
    }
    connection.answered(Operation::answered_by(tag), &answer, None, |_| format!("unreadable: {error}"));
}

/// Returns the message id if a bound client has sent a search beyond the ordinary limits.
fn long_search(
    connection: &Connection,
    decoded: &Result<RequestMessage<'_>, MessageError>,
    bytes: usize,
) -> Option<i32> {
    match decoded {
        Ok(message) => {
            (bytes > limits::SEARCH_BYTES && matches!(message.request, Request::Search(_))).then_some(message.id)
        }
        Err(error) => match error.reply() {
            ErrorReply::Respond {
                message_id,
                tag: ResponseTag::SearchDone,
                code: ResultCode::ADMIN_LIMIT_EXCEEDED,
            } => (!connection.is_anonymous()).then_some(message_id),
            _ => None,
        },
    }
}

/// Waits for the turn of a long search, decodes it and reserves its memory.
async fn admit_long_search<'a>(
    connection: &mut Connection,
    bytes: &'a [u8],
) -> Result<Result<RequestMessage<'a>, MessageError>, Answer> {
    // The cached view must not pin its version during the wait.
    connection.forget_view();
    let mut turn = connection.server.long_searches.turn(bytes.len()).await?;
    let decoded = RequestMessage::decode(bytes, &long_search::LIMITS);
    if let Ok(RequestMessage { request: Request::Search(search), .. }) = &decoded {
        turn.reserve(&connection.latest(), search.filter.terms(), bytes.len())?;
        connection.long_search = Some(turn);
    }
    Ok(decoded)
}

/// A write after its early checks.
pub struct PreparedWrite {
    pub(super) command: Result<Command, Answer>,
    pub(super) pending: Pending,
}

impl PreparedWrite {
    /// Replicates the command and appends the response.
    pub async fn finish(self, connection: &mut Connection) {
        let answer = match self.command {
            Ok(command) => op::write::submit(connection, self.pending.id, command, &self.pending.controls).await,
            Err(answer) => answer,
        };
        self.pending.respond(connection, answer);
    }
}

/// What the response to a write needs from its request.
pub(super) struct Pending {
    id: i32,
    tag: ResponseTag,
    pub(super) controls: RequestControls,
    dn: Vec<u8>,
    /// The text for the access log, if that is on.
    what: Option<String>,
}

impl Pending {
    pub(super) fn new(
        connection: &Connection,
        message: &RequestMessage<'_>,
        tag: ResponseTag,
        controls: RequestControls,
    ) -> Pending {
        let what =
            connection.server.activity.logs(Operation::answered_by(tag)).then(|| activity::describe(&message.request));
        Pending { id: message.id, tag, controls, dn: advice::target(&message.request).to_vec(), what }
    }

    pub(super) fn respond(self, connection: &mut Connection, answer: Answer) {
        let answer = advice::for_target(connection, &self.dn, answer);
        op::write::note_outcome(connection, self.id, &self.controls, &answer);
        conclude(connection, self.id, self.tag, &self.controls, &answer, || self.what.unwrap_or_default());
    }
}

/// Appends the response with its controls, and records the request.
fn conclude(
    connection: &mut Connection,
    id: i32,
    tag: ResponseTag,
    controls: &RequestControls,
    answer: &Answer,
    what: impl FnOnce() -> String,
) {
    let policy_control = answer.password_control(controls.password_policy, tag);
    let policy_control = policy_control.iter().map(|(oid, value)| Control::new(oid).with_value(value));
    let copy_control = connection.copy_used(controls).then(|| Control::new(control::COPY_USED));
    let response_controls: Vec<Control<'_>> = policy_control.chain(copy_control).collect();
    respond::result_with(&mut connection.output, id, tag, answer, &response_controls);
    connection.must_change = connection.must_change && connection.password_is_reset();
    // Only the end of a transaction tells whether its updates have happened.
    let queued = if controls.rare().transaction.is_some() { " in a transaction" } else { "" };
    connection.answered(Operation::answered_by(tag), answer, None, |_| what() + queued);
}

/// Responds to a request without performing it.
fn refuse(connection: &mut Connection, message: &RequestMessage<'_>, refusal: Refusal) -> Step {
    let Refusal { ref answer, wants_policy } = refusal;
    if let Some(transaction) = &mut connection.transaction
        && message.controls.iter().any(|own| own.oid == control::TRANSACTION.as_bytes())
    {
        transaction.fail(Some(message.id), answer);
    }
    if let Some(tag) = message.request.tag().response() {
        let policy_control = answer.password_control(wants_policy, tag);
        let policy_control: Vec<Control<'_>> =
            policy_control.iter().map(|(oid, value)| Control::new(oid).with_value(value)).collect();
        respond::result_with(&mut connection.output, message.id, tag, answer, &policy_control);
        connection.answered(Operation::answered_by(tag), answer, None, |_| activity::describe_refused(message));
    }
    Step::Answered
}

/// The effect of a request on the searches that are running.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// The search with this message id ends without a response.
    Abandon(i32),
    /// The search with this message id ends with the result `canceled`.
    Cancel(i32),
    Unbind,
    Bind,
}

/// Returns the effect of a message on running searches, if it has one.
pub fn interruption(bytes: &[u8]) -> Option<Interruption> {
    // Even a bind that cannot be decoded discards the identity.
    if RequestMessage::peek_tag(bytes) == Some(RequestTag::Bind) {
        return Some(Interruption::Bind);
    }
    let message = RequestMessage::decode(bytes, &Limits::DEFAULT).ok()?;
    match message.request {
        Request::Abandon(abandon) => Some(Interruption::Abandon(abandon.message_id)),
        Request::Extended(request) if request.name == CANCEL.as_bytes() => {
            decode_cancel(request.value?).ok().map(Interruption::Cancel)
        }
        Request::Unbind => Some(Interruption::Unbind),
        _ => None,
    }
}
