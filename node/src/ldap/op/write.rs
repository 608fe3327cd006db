//! The last step of every write operation: replicates the command and returns the outcome.

use bindery_directory::command::{Command, Operation, ReadEntry, WriteControls};
use bindery_directory::{OpError, OpErrorKind, PROTOCOL_LEVEL, ReadView, Vacated};
use bindery_model::entry_codec::put_partial_attribute;
use bindery_wire::ResultCode;
use bindery_wire::control::read_entry;
use bindery_wire::oid::control;

use super::policy_notice;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Adds what apply must know about the client.
pub(super) fn sign(connection: &mut Connection, command: Command) -> Result<Command, Answer> {
    let view = connection.server.reads.latest();
    connection.require_active(&view)?;
    let (peer, session) = (connection.peer(&view).map(Box::new), connection.session.clone());
    Ok(Command { client: connection.link.address(), peer, session, ..command })
}

/// Adds the client and the request's controls to a prepared command.
pub fn complete(connection: &mut Connection, command: Command, controls: &RequestControls) -> Result<Command, Answer> {
    let rare = controls.rare();
    let mut command = sign(connection, command.asserting(rare.assertion.as_ref()))?;
    if rare.write != WriteControls::default() {
        let permissive = rare.write.permissive || command.controls.is_some_and(|own| own.permissive);
        let controls = WriteControls { permissive, ..rare.write.clone() };
        (command.level, command.controls) = (PROTOCOL_LEVEL, Some(Box::new(controls)));
    }
    Ok(command)
}

/// Returns whether [`submit`] would propose a single command, and answer with a bare result.
pub fn is_plain(command: &Command, controls: &RequestControls) -> bool {
    let rare = controls.rare();
    !controls.has_special_write()
        && rare.transaction.is_none()
        && !rare.tree_delete
        && policy_notice::subject(command).is_none()
}

/// Waits until the references are updated after the write at log `index`, and makes this
/// connection's later reads see both.
pub async fn settle(connection: &mut Connection, index: u64, repair: u64) {
    connection.wrote(index);
    if repair != 0 {
        let index = connection.server.reads.wait_for_repair(repair).await;
        connection.wrote(index);
    }
}

/// Performs the prepared command of the message `id`, or adds it to the open transaction.
pub async fn submit(connection: &mut Connection, id: i32, command: Command, controls: &RequestControls) -> Answer {
    perform(connection, id, command, controls).await.unwrap_or_else(|refusal| refusal)
}

async fn perform(
    connection: &mut Connection,
    id: i32,
    command: Command,
    controls: &RequestControls,
) -> Result<Answer, Answer> {
    let rare = controls.rare();
    let command = complete(connection, command, controls)?;
    if matches!(command.operation, Some(Operation::SetAdmin(_))) && (rare.write.no_op || rare.transaction.is_some()) {
        return Err(Answer::unwilling("change the administrator's password in a request without these controls"));
    }
    if let Some(identifier) = &rare.transaction {
        let acts_as = (connection.identity != *connection.bound_as()).then(|| connection.identity.clone());
        let open = connection.transaction.as_mut().filter(|open| open.identifier == *identifier);
        let open = open.ok_or_else(|| Answer::unwilling("there is no such transaction on this connection"))?;
        if rare.write.no_op {
            return Err(Answer::unwilling("the no-op control does not work in a transaction: abort it instead"));
        }
        return open.push(id, command, acts_as).map(|()| Answer::success());
    }
    let policy = policy_notice::subject(&command);
    // The assertion and the copy are about the entry as the first step finds it.
    let rest = rare.tree_delete.then(|| Command { assertion: None, controls: None, ..command.clone() });
    let vacated = Vacated::by(&command).filter(|_| !rare.write.no_op).map(Box::new);
    // Later requests must see whatever makes apply refuse this one.
    connection.forget_view();
    let written = connection.server.writes.write(command).await?;
    connection.vacated = vacated.or(connection.vacated.take());
    settle(connection, written.index, written.done.repair).await;
    if let Some(step) = rest.filter(|_| written.done.more && !rare.write.no_op) {
        let deleted = delete_rest(connection, step, written.done.entry_id).await;
        deleted.map_err(|answer| answer.advising("a part of the subtree has been deleted"))?;
    }
    let answer = match policy {
        _ if rare.write.no_op => Answer::no_operation(),
        Some(dn) => policy_notice::success(connection, &dn),
        None => Answer::success(),
    };
    let copies = written.done.reads.iter().map(|read| read_control(&connection.latest(), read));
    Ok(copies.fold(answer, |answer, (oid, value)| answer.with_control(oid, value)))
}

/// Repeats the `step` of a tree delete until the entry `top` is gone.
async fn delete_rest(connection: &mut Connection, step: Command, top: u64) -> Result<(), Answer> {
    let replaced = || Answer::from(OpError::new(OpErrorKind::NoSuchObject, "the entry has been renamed or deleted"));
    // Between two steps, another entry can take the name.
    let view = connection.catch_up().await?;
    let dn = view.dn_of(top)?.ok_or_else(replaced)?;
    let step = step.asserting(view.identifying_assertion(&dn, &connection.identity).as_ref());
    drop(view);
    loop {
        let step = sign(connection, step.clone())?;
        let written = connection.server.writes.write(step).await.map_err(Answer::from);
        let written =
            written.map_err(|own| if own.code() == ResultCode::ASSERTION_FAILED { replaced() } else { own })?;
        settle(connection, written.index, written.done.repair).await;
        if !written.done.more {
            return Ok(());
        }
        if written.done.entries == 0 {
            return Err(Answer::admin_limit(
                "this subtree is too deep: move its lower part elsewhere first".to_owned(),
            ));
        }
    }
}

/// Makes the open transaction fail if the message `id` was meant for it, and has been refused.
pub fn note_outcome(connection: &mut Connection, id: i32, controls: &RequestControls, answer: &Answer) {
    if let Some(open) = &mut connection.transaction
        && controls.rare().transaction.as_ref() == Some(&open.identifier)
        && answer.code() != ResultCode::SUCCESS
    {
        open.fail(Some(id), answer);
    }
}

/// Returns the OID and the value of a pre-read or post-read response.
pub(super) fn read_control(view: &ReadView, read: &ReadEntry) -> (&'static str, Vec<u8>) {
    let mut attributes = Vec::new();
    for own in &read.attributes {
        let attribute = view.schema().attribute(own.description.split(';').next().unwrap_or_default());
        let spelled: Vec<_> = own.values.iter().map(|value| view.respelled(attribute?, value)).collect();
        let values = own.values.iter().zip(&spelled).map(|(value, spelled)| &spelled.as_ref().unwrap_or(value)[..]);
        put_partial_attribute(&own.description, &values.collect::<Vec<_>>(), &mut attributes);
    }
    let mut value = Vec::new();
    read_entry::write_response_encoded(&mut value, view.spelled(&read.dn).as_bytes(), &[&attributes]);
    (if read.is_after { control::POST_READ } else { control::PRE_READ }, value)
}
