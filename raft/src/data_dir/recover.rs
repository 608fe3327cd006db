//! Offline recovery from a node's own log, after the other members are lost.
//!
//! It is no longer possible to tell which of the last entries were committed, so all of them are
//! applied. This keeps every acknowledged write in the log. An unacknowledged write may also take
//! effect, which the client's "outcome unknown" allows.

use std::io;
use std::sync::Arc;

use super::identity::{self, IdentityStore, Membership};
use super::log::{log_remains, open_log, reconcile_log, salvage_log};
use crate::clock::Randomness;
use crate::codec::hex;
use crate::core::apply::committed;
use crate::error::StartError;
use crate::files::is_unreadable;
use crate::log::{LogIdentity, Remains, Salvaged};
use crate::machine::{Machine, MachineError};
use crate::options::Options;
use crate::types::{Entry, log_id};

/// The amount of log to read and apply per batch.
const BATCH_BYTES: usize = 1 << 20;

/// Returns the last purged index of a stopped member. A replacement for its state must include it.
///
/// # Errors
/// Fails if the data directory does not belong to a member, or its log is corrupt.
pub async fn log_origin(options: &Options, randomness: &dyn Randomness) -> Result<u64, StartError> {
    let (mut identity, member) = open_member(options, randomness)?;
    let log = open_log(options, &mut identity, member)?;
    let (purged, _) = log.range();
    log.close().await.map_err(|error| StartError::Core(error.to_string()))?;
    Ok(purged.map_or(0, |purged| purged.index))
}

/// Returns the cluster id in hex, if the data directory belongs to a member. Changes nothing, and
/// leaves it to [`crate::Cluster::start`] to report a damaged identity.
///
/// # Errors
/// Fails if the identity cannot be read for another reason than a bad sector.
pub fn stored_cluster_id(options: &Options) -> Result<Option<String>, StartError> {
    let member = identity::peek(&*options.files, &options.data_dir);
    let member = member.map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    Ok(member.map(|member| hex(&member.cluster_id)))
}

fn open_member(options: &Options, randomness: &dyn Randomness) -> Result<(IdentityStore, Membership), StartError> {
    let identity = IdentityStore::open(options.files.clone(), &options.data_dir, &options.name, randomness)?;
    let member = identity.get().member.ok_or_else(|| StartError::NotMember { dir: options.data_dir.clone() })?;
    Ok((identity, member))
}

/// The log entries that a machine lacks after [`apply_whole_log`].
#[derive(Debug)]
pub enum Loss {
    Nothing,
    /// The log has lost its end.
    End,
    /// The next entry is damaged, so it and its successors could not be applied.
    Damage {
        /// The log seems to have had at least so many entries beyond the machine's state.
        entries: u64,
        /// Why the log could not be opened. That names its first fault, which may be another one.
        cause: StartError,
    },
}

/// Applies all log entries that `machine` has not applied yet, as far as they are intact. The
/// identity file and the rest of the log may be damaged.
///
/// # Errors
/// Fails if the data directory does not belong to a member, nothing is left of its log, the log
/// starts after the machine's state, or the machine cannot apply an entry. It then has the entries
/// before that one.
pub async fn apply_whole_log(
    options: &Options,
    machine: Arc<dyn Machine>,
    randomness: &dyn Randomness,
) -> Result<Loss, StartError> {
    let member = match open_member(options, randomness) {
        Ok((identity, _)) if !identity.get().log_in_use => return Ok(Loss::Nothing),
        Ok((_, member)) => Some(member),
        Err(StartError::Damaged { .. }) => None,
        Err(error) => return Err(error),
    };
    let check_owner = |owner: Option<LogIdentity>| match member.zip(owner) {
        Some((member, owner)) if (member.cluster_id, member.node_id) != (owner.cluster_id, owner.node_id) => {
            let why = "the log belongs to another identity".to_owned();
            Err(StartError::Damaged { path: options.data_dir.clone(), why })
        }
        _ => Ok(()),
    };
    let failed = StartError::Core;
    let cause = match salvage_log(options) {
        Ok(salvaged) => {
            check_owner(Some(salvaged.identity))?;
            return apply_log(options, machine, salvaged).await;
        }
        Err(cause @ StartError::Damaged { .. }) => cause,
        Err(StartError::Io { path, source }) if is_unreadable(&source) => StartError::Io { path, source },
        Err(error) => return Err(error),
    };
    let Some(remains) = log_remains(options)? else { return Err(cause) };
    check_owner(remains.identity())?;
    let first = machine.applied().next_index();
    if remains.first_index() > first {
        return Err(StartError::Gap { first, last: remains.first_index() - 1 });
    }
    let applied = tokio::task::spawn_blocking(move || apply_remains(&remains, &*machine)).await;
    match applied.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))? {
        0 => Ok(Loss::Nothing),
        entries => Ok(Loss::Damage { entries, cause }),
    }
}

async fn apply_log(options: &Options, machine: Arc<dyn Machine>, salvaged: Salvaged) -> Result<Loss, StartError> {
    let Salvaged { log, identity, marked } = salvaged;
    reconcile_log(options, &log, &*machine, identity.node_id).await?;
    let failed = StartError::Core;
    let mut next = machine.applied().next_index();
    loop {
        let entries = log.read_some(next, u64::MAX, BATCH_BYTES).await.map_err(|error| failed(error.to_string()))?;
        let Some(last) = entries.last().map(|entry| entry.log_id.index) else { break };
        let machine = machine.clone();
        let applied = tokio::task::spawn_blocking(move || apply(&*machine, entries)).await;
        applied.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))?;
        next = last + 1;
    }
    log.close().await.map_err(|error| failed(error.to_string()))?;
    Ok(if next < marked { Loss::End } else { Loss::Nothing })
}

/// Returns how many entries are known to be lost.
fn apply_remains(remains: &Remains, machine: &dyn Machine) -> io::Result<u64> {
    let applied = machine.applied().position.as_ref().map(log_id);
    let known = remains.read(applied, BATCH_BYTES, |batch| apply(machine, batch).map_err(io::Error::other))?;
    Ok(known.saturating_sub(machine.applied().next_index()))
}

/// Applies all entries before the first one that fails, although a batch fails as a whole.
fn apply(machine: &dyn Machine, batch: Vec<Entry>) -> Result<(), MachineError> {
    let batch: Vec<_> = batch.into_iter().map(committed).collect();
    if machine.apply(batch.clone()).is_ok() {
        return Ok(());
    }
    batch.into_iter().try_for_each(|entry| machine.apply(vec![entry]).map(drop))
}
