//! Start Transaction and End Transaction (RFC 5805).

use bindery_directory::command::{self, Command, Operation, Reply};
use bindery_directory::{Identity, PROTOCOL_LEVEL};
use bindery_wire::Control;
use bindery_wire::extended::{TransactionEnd, write_transaction_end_response};
use bindery_wire::list::Element;
use tokio::time::Instant;

use super::proxied;
use super::write::{read_control, settle, sign};
use crate::ldap::connection::Connection;
use crate::ldap::respond::Answer;
use crate::ldap::transaction::{Failure, Transaction};
use crate::replica::write::{WRITE_DEADLINE, WriteError};

/// Opens a transaction, which is named after the message `id`.
pub(super) fn start(connection: &mut Connection, id: i32, value: Option<&[u8]>) -> Result<Answer, Answer> {
    if value.is_some_and(|value| !value.is_empty()) {
        return Err(Answer::protocol("Start Transaction takes no value"));
    }
    if connection.latest().feature_level() < PROTOCOL_LEVEL {
        return Err(Answer::unwilling("transactions need feature level 4: run \"bindery feature raise\""));
    }
    if connection.identity == Identity::Anonymous {
        return Err(Answer::insufficient_access("bind first: no access to change entries"));
    }
    if connection.transaction.is_some() {
        return Err(Answer::busy("this connection has a transaction already: end it first"));
    }
    let identifier = id.to_string().into_bytes();
    connection.transaction = Some(Box::new(Transaction::new(identifier.clone(), connection.server.held.share())));
    Ok(Answer::success().with_value(identifier))
}

/// Commits or aborts the transaction.
pub(super) async fn end(connection: &mut Connection, value: Option<&[u8]>) -> Result<Answer, Answer> {
    let end = TransactionEnd::decode(value.unwrap_or_default())
        .map_err(|error| Answer::protocol(format!("End Transaction: {error}")))?;
    let open = connection.transaction.take_if(|open| open.identifier == end.identifier);
    let open = open.ok_or_else(|| Answer::unwilling("there is no such transaction on this connection"))?;
    if !end.commit {
        return Ok(Answer::success());
    }
    let (answer, failed, controls) = match commit(connection, *open).await {
        Ok(controls) => (Answer::success(), None, controls),
        Err((failed, answer)) => (answer, failed, Vec::new()),
    };
    if failed.is_none() && controls.is_empty() {
        return Ok(answer);
    }
    let mut value = Vec::new();
    write_transaction_end_response(&mut value, failed, &controls);
    Ok(answer.with_value(value))
}

/// Returns the message ids and the encoded response controls of the updates that have any.
async fn commit(connection: &mut Connection, open: Transaction) -> Result<Vec<(i32, Vec<u8>)>, Failure> {
    let vacated = open.vacated().map(Box::new);
    let collected = open.end()?;
    if !collected.proxied.is_empty() || connection.must_confirm_account() {
        let view = connection.catch_up().await.map_err(|answer| (None, answer))?;
        proxied::confirm(connection, &view, &collected.proxied).await?;
    }
    let (ids, updates): (Vec<i32>, Vec<Command>) = collected.commands.into_iter().unzip();
    let command = Command::new(&connection.identity, Operation::Transaction(command::Transaction { updates }));
    let (reply, index) =
        replicate(connection, Command { level: PROTOCOL_LEVEL, ..command }).await.map_err(|answer| (None, answer))?;
    let id_of = |update: u32| ids.get(update as usize).copied();
    let done = match reply {
        Reply::Done(done) => done,
        Reply::Refused { error, entry } => return Err((entry.and_then(id_of), error.into())),
    };
    connection.vacated = vacated.or(connection.vacated.take());
    settle(connection, index, done.repair).await;
    let view = connection.latest();
    let controls = done.reads.chunk_by(|a, b| a.update == b.update).filter_map(|reads| {
        let mut encoded = Vec::new();
        for (oid, value) in reads.iter().map(|read| read_control(&view, read)) {
            Control::new(oid).with_value(&value).write(&mut encoded);
        }
        Some((id_of(reads[0].update)?, encoded))
    });
    Ok(controls.collect())
}

/// Returns the whole reply, which also says which update was refused, and its log index.
async fn replicate(connection: &mut Connection, command: Command) -> Result<(Reply, u64), Answer> {
    let command = sign(connection, command)?;
    // Later requests must see whatever makes apply refuse this one.
    connection.forget_view();
    let writes = &connection.server.writes;
    writes.require_free_space(&command)?;
    let encoded = command.to_unnumbered()?;
    drop(command);
    Ok(writes.write_encoded(encoded, Instant::now() + WRITE_DEADLINE).await.map_err(WriteError::from)?)
}
