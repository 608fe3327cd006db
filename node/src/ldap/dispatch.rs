//! Serves one LDAP message: decodes it, checks its controls, runs the operation and encodes the
//! response.

use bindery_directory::Identity;
use bindery_directory::command::Command;
use bindery_wire::Control;
use bindery_wire::limits::Limits;
use bindery_wire::message::RequestMessage;
use bindery_wire::oid::control;
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::request::Request;
use bindery_wire::tag::ResponseTag;

use super::advice;
use super::connection::Connection;
use super::controls::RequestControls;
use super::op;
use super::op::update::Update;
use super::respond::{self, Answer};
use crate::limits;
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
    /// The client has sent Unbind.
    Unbind,
    /// The session must flush the output and close the connection.
    Disconnect,
}

/// Serves one complete message.
pub async fn serve(connection: &mut Connection, bytes: &[u8]) -> Step {
    let message = match RequestMessage::decode(bytes, &Limits::DEFAULT) {
        Ok(message) => message,
        Err(error) => {
            if respond::unreadable(&mut connection.output, &error) {
                return Step::Answered;
            }
            connection.log_closing(error);
            return Step::Disconnect;
        }
    };
    let id = message.id;
    if id == 0 {
        // RFC 4511 4.1.1.1: zero is for unsolicited notifications.
        respond::disconnect(&mut connection.output, respond::Disconnect::MessageIdZero);
        return Step::Disconnect;
    }
    if let Request::Bind(_) = &message.request {
        // RFC 4513 4: a bind discards the previous identity, even if it fails.
        connection.identity = Identity::Anonymous;
        connection.must_change = false;
    }
    if let Request::Extended(request) = &message.request
        && request.name == START_TLS.as_bytes()
    {
        return match RequestControls::recognise(&message.controls, message.request.tag()) {
            Ok(_) => Step::StartTls(id),
            Err(answer) => refuse(connection, &message, &answer, false),
        };
    }
    if let Err(answer) = connection.link.check(&message.request) {
        return refuse(connection, &message, &answer, false);
    }
    let controls = match RequestControls::recognise(&message.controls, message.request.tag()) {
        Ok(controls) => controls,
        // Criticality is ignored on Unbind (RFC 4511 4.1.11).
        Err(_) if matches!(message.request, Request::Unbind) => return Step::Unbind,
        Err(answer) => return refuse(connection, &message, &answer, false),
    };
    if connection.must_change && !op::password::changes_password(&connection.server.reads.latest(), &message.request) {
        return refuse(connection, &message, &Answer::change_password_first(), controls.password_policy);
    }
    // Box the futures of rare or slow operations. Otherwise the future of every read would be as
    // large as that of the largest write.
    let (tag, answer) = match &message.request {
        Request::Search(_) if bytes.len() > limits::SEARCH_BYTES => (ResponseTag::SearchDone, Answer::long_search()),
        Request::Search(request) => match op::search::start(connection, id, request, &controls).await {
            Ok(search) => return Step::Search(search),
            Err(answer) => (ResponseTag::SearchDone, answer),
        },
        Request::Bind(request) => (ResponseTag::Bind, op::bind::bind(connection, request, &controls).await),
        Request::Unbind => return Step::Unbind,
        // Requests are served in order, so the target operation has already ended.
        Request::Abandon(_) => return Step::Answered,
        Request::Compare(request) => (ResponseTag::Compare, op::compare::compare(connection, request, &controls).await),
        Request::Add(request) => {
            let prepared = Box::pin(Update::Add(request).prepare(connection, &controls)).await;
            return PreparedWrite::step(connection, &message, ResponseTag::Add, controls, prepared);
        }
        Request::Delete(request) => {
            let prepared = Box::pin(Update::Delete(request).prepare(connection, &controls)).await;
            return PreparedWrite::step(connection, &message, ResponseTag::Delete, controls, prepared);
        }
        Request::Modify(request) => {
            let prepared = Box::pin(Update::Modify(request).prepare(connection, &controls)).await;
            return PreparedWrite::step(connection, &message, ResponseTag::Modify, controls, prepared);
        }
        Request::ModifyDn(request) => {
            let prepared = Box::pin(Update::ModifyDn(request).prepare(connection, &controls)).await;
            return PreparedWrite::step(connection, &message, ResponseTag::ModifyDn, controls, prepared);
        }
        Request::Extended(request) => {
            let (answer, value) = Box::pin(op::extended::extended(connection, request, &controls)).await;
            let policy_control = answer.password_control(controls.password_policy, ResponseTag::Extended);
            let policy_control: Vec<Control<'_>> =
                policy_control.iter().map(|(oid, value)| Control::new(oid).with_value(value)).collect();
            respond::extended(&mut connection.output, id, &answer, value.as_deref(), &policy_control);
            connection.must_change = connection.must_change && connection.password_is_reset();
            connection.answered(Operation::Extended, &answer, None, |_| activity::describe(&message.request));
            return Step::Answered;
        }
    };
    let answer = advice::for_request(connection, &message.request, answer);
    conclude(connection, id, tag, &controls, &answer, || activity::describe(&message.request));
    Step::Answered
}

/// A write after its early checks.
pub struct PreparedWrite {
    id: i32,
    tag: ResponseTag,
    controls: RequestControls,
    command: Result<Command, Answer>,
    dn: Vec<u8>,
    /// The text for the access log, if that is on.
    what: Option<String>,
}

impl PreparedWrite {
    fn step(
        connection: &Connection,
        message: &RequestMessage<'_>,
        tag: ResponseTag,
        controls: RequestControls,
        command: Result<Command, Answer>,
    ) -> Step {
        let what =
            connection.server.activity.logs(Operation::answered_by(tag)).then(|| activity::describe(&message.request));
        let dn = advice::target(&message.request).to_vec();
        Step::Write(Box::new(PreparedWrite { id: message.id, tag, controls, command, dn, what }))
    }

    /// Replicates the command and appends the response.
    pub async fn finish(self, connection: &mut Connection) {
        let answer = match self.command {
            Ok(command) => op::write::answer_write(connection, command, &self.controls).await,
            Err(answer) => answer,
        };
        let answer = advice::for_target(connection, &self.dn, answer);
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
    connection.answered(Operation::answered_by(tag), answer, None, |_| what());
}

/// Responds to a request without performing it.
fn refuse(connection: &mut Connection, message: &RequestMessage<'_>, answer: &Answer, wants_policy: bool) -> Step {
    if let Some(tag) = message.request.tag().response() {
        let policy_control = answer.password_control(wants_policy, tag);
        let policy_control: Vec<Control<'_>> =
            policy_control.iter().map(|(oid, value)| Control::new(oid).with_value(value)).collect();
        respond::result_with(&mut connection.output, message.id, tag, answer, &policy_control);
        connection.answered(Operation::answered_by(tag), answer, None, |_| activity::describe(&message.request));
    }
    Step::Answered
}

/// Returns whether the message is an Unbind, or an Abandon of `message_id`.
pub fn ends_operation(bytes: &[u8], message_id: i32) -> bool {
    match RequestMessage::decode(bytes, &Limits::DEFAULT).map(|message| message.request) {
        Ok(Request::Abandon(abandon)) => abandon.message_id == message_id,
        Ok(Request::Unbind) => true,
        _ => false,
    }
}

/// Returns whether the message is a bind.
pub fn is_bind(bytes: &[u8]) -> bool {
    RequestMessage::decode(bytes, &Limits::DEFAULT).is_ok_and(|message| matches!(message.request, Request::Bind(_)))
}
