//! Replicates the writes that a client has sent without waiting for their responses.
//!
//! One by one, each would wait for a sync of its own. A chain proposes them at once, and apply
//! keeps their order. The answers must be those that a patient client gets. Any request that is
//! not a plain write therefore ends the chain, and stays in the input for `dispatch`.

use bindery_directory::command::{Command, Operation, Reply};
use bindery_directory::{CHAINS_LEVEL, Vacated};
use bindery_model::dn::Rdn;
use bindery_model::schema::Schema;
use bindery_wire::message::RequestMessage;
use bindery_wire::tag::RequestTag;
use bindery_wire::{Limits, Request, frame};
use tokio::time::Instant;

use super::connection::Connection;
use super::controls::RequestControls;
use super::dispatch::{self, Pending, PreparedWrite};
use super::op::update::Update;
use super::op::write;
use super::respond::Answer;
use crate::limits;
use crate::replica::write::{WRITE_DEADLINE, WriteError};

/// Finishes `first` and the writes at the start of `input`. Returns the bytes that it has served.
pub async fn finish(first: PreparedWrite, connection: &mut Connection, mut input: &[u8]) -> usize {
    let server = connection.server.clone();
    let head = next_write(input).and(first.command.as_ref().ok());
    let mut vacated = vec![head.and_then(Vacated::by)];
    // `first` keeps its command, in case it must be proposed alone.
    let head = head.and_then(|command| encode(connection, command.clone(), &first.pending.controls));
    let (mut commands, mut waiting, mut permits) = (Vec::from_iter(head), Vec::new(), Vec::new());
    while (1..limits::CHAIN_WRITES).contains(&commands.len())
        && let Some(length) = next_write(input)
        && let Ok(permit) = server.chained.try_acquire()
        && let Some((command, pending)) = prepare(connection, &input[..length], &mut vacated).await
    {
        commands.push(command);
        waiting.push((pending, length));
        permits.push(permit);
        input = &input[length..];
    }
    // Later requests must see whatever makes apply refuse one of these.
    connection.forget_view();
    let outcomes = server.writes.write_chain(commands, Instant::now() + WRITE_DEADLINE).await;
    if outcomes.is_empty() {
        drop((waiting, permits));
        first.finish(connection).await;
        return 0;
    }
    let (mut served, began) = (0, connection.began);
    let writes = std::iter::once((first.pending, 0)).chain(waiting).zip(vacated);
    for (((pending, length), vacated), outcome) in writes.zip(outcomes) {
        let answer = match outcome {
            Ok((Reply::Done(done), index)) => {
                connection.vacated = vacated.map(Box::new).or(connection.vacated.take());
                write::settle(connection, index, done.repair).await;
                Answer::success()
            }
            Ok((Reply::Refused { error, .. }, _)) => WriteError::from(error).into(),
            Err(error) => WriteError::from(error).into(),
        };
        // Each write has waited for the whole round.
        connection.began = began;
        pending.respond(connection, answer);
        served += length;
    }
    served
}

/// Returns the length of the first message, if it is a whole and small add, delete or modify.
fn next_write(input: &[u8]) -> Option<usize> {
    let length = frame::next_message(input, limits::CHAINED_BYTES).ok()??;
    matches!(RequestMessage::peek_tag(input)?, RequestTag::Add | RequestTag::Delete | RequestTag::Modify)
        .then_some(length)
}

/// Returns the encoded command of a message that can follow in a chain. `vacated` has the name
/// that each write of the chain gives up, if any, and gets this one's.
async fn prepare(
    connection: &mut Connection,
    bytes: &[u8],
    vacated: &mut Vec<Option<Vacated>>,
) -> Option<(Vec<u8>, Pending)> {
    let message = RequestMessage::decode(bytes, &Limits::DEFAULT).ok()?;
    let update = match &message.request {
        Request::Add(request) => Update::Add(request),
        Request::Delete(request) => Update::Delete(request),
        Request::Modify(request) => Update::Modify(request),
        _ => return None,
    };
    let controls = dispatch::admit(connection, &message).ok()?;
    let command = update.prepare_ahead(connection, &controls).await?;
    // Its answer would depend on whether an earlier deletion succeeds.
    if vacated.iter().any(Option::is_some) && Vacated::can_affect(&connection.latest(), &command) {
        return None;
    }
    let name = Vacated::by(&command);
    let encoded = encode(connection, command, &controls)?;
    vacated.push(name);
    Some((encoded, Pending::new(connection, &message, update.response_tag(), controls)))
}

/// Encodes a prepared command, if it can be part of a chain.
fn encode(connection: &mut Connection, command: Command, controls: &RequestControls) -> Option<Vec<u8>> {
    let view = connection.server.reads.latest();
    // The connection holds these for one request at a time.
    let has_own_author = controls.rare().proxied.is_some() || !controls.rare().session.is_empty();
    if view.feature_level() < CHAINS_LEVEL
        || connection.must_change
        || has_own_author
        || !write::is_plain(&command, controls)
        // Apply knows neither referrals nor aliases, so their checks must see the previous write.
        || view.may_redirect().ok()?
        || !is_ordinary(&command, view.schema())
    {
        return None;
    }
    connection.server.writes.require_free_space(&command).ok()?;
    write::complete(connection, command, controls).ok()?.to_unnumbered().ok()
}

/// Returns whether `command` is an add, a modify or a delete that makes no referral or alias.
fn is_ordinary(command: &Command, schema: &Schema) -> bool {
    let targets = [schema.attribute_id(b"ref"), schema.attribute_id(b"aliasedObjectName")];
    let is_target =
        |name: &str| targets.contains(&schema.attribute_id(name.split(';').next().unwrap_or_default().as_bytes()));
    match &command.operation {
        Some(Operation::Add(add)) => Rdn::parse_first(&add.dn, None).is_ok_and(|(rdn, _)| {
            let given = add.attributes.iter().map(|own| &own.description[..]);
            !given.chain(rdn.avas().iter().map(|ava| ava.attribute())).any(is_target)
        }),
        Some(Operation::Modify(modify)) => {
            !modify.changes.iter().flat_map(|change| &change.attribute).any(|own| is_target(&own.description))
        }
        Some(Operation::Delete(_)) => true,
        _ => false,
    }
}
