//! The client's side of a transaction (RFC 5805).

use std::io;

use bindery_wire::extended::TransactionEnd;
use bindery_wire::oid::{control, extended};

use crate::client::{Asked, Client, Outcome};

/// Sends the updates of `work` in a transaction, and returns the result of its end.
pub fn transaction(
    client: &mut Client,
    commit: bool,
    work: impl FnOnce(&mut Client) -> io::Result<()>,
) -> io::Result<Outcome> {
    transaction_with(client, &[], commit, work)
}

/// Also attaches `controls` to the updates.
pub fn transaction_with(
    client: &mut Client,
    controls: &[Asked],
    commit: bool,
    work: impl FnOnce(&mut Client) -> io::Result<()>,
) -> io::Result<Outcome> {
    let started = client.extended(extended::TRANSACTION_START, None)?;
    let identifier = started.value.ok_or_else(|| io::Error::other(started.diagnostic))?;
    let asked = Asked::new(control::TRANSACTION, |out| out.extend(&identifier));
    client.with(&[controls, &[asked]].concat(), |client| Ok(work(client)))?;
    let mut value = Vec::new();
    TransactionEnd { commit, identifier: &identifier }.write(&mut value);
    client.extended(extended::TRANSACTION_END, Some(&value))
}
