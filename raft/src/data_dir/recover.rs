//! Offline recovery from a node's own log, after the other members are lost.
//!
//! It is no longer possible to tell which of the last entries were committed, so all of them are
//! applied. This keeps every acknowledged write in the log. An unacknowledged write may also take
//! effect, which the client's "outcome unknown" allows.

use std::sync::Arc;

use super::identity::{self, IdentityStore, Membership};
use super::log::{open_log, reconcile_log, salvage_log};
use crate::clock::Randomness;
use crate::codec::hex;
use crate::core::apply::committed;
use crate::error::StartError;
use crate::log::Salvaged;
use crate::machine::Machine;
use crate::options::Options;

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
/// leaves it to [`crate::Cluster::start`] to report an unreadable identity.
pub fn stored_cluster_id(options: &Options) -> Option<String> {
    identity::peek(&*options.files, &options.data_dir).map(|member| hex(&member.cluster_id))
}

fn open_member(options: &Options, randomness: &dyn Randomness) -> Result<(IdentityStore, Membership), StartError> {
    let identity = IdentityStore::open(options.files.clone(), &options.data_dir, &options.name, randomness)?;
    let member = identity.get().member.ok_or_else(|| StartError::NotMember { dir: options.data_dir.clone() })?;
    Ok((identity, member))
}

/// Applies all log entries that `machine` has not applied yet, even if the identity file is
/// damaged or the log has lost its end. Returns whether the machine lacks entries of that end.
///
/// # Errors
/// Fails if the data directory does not belong to a member, its log is otherwise corrupt or starts
/// after the machine's state, or the machine cannot apply an entry.
pub async fn apply_whole_log(
    options: &Options,
    machine: Arc<dyn Machine>,
    randomness: &dyn Randomness,
) -> Result<bool, StartError> {
    let member = match open_member(options, randomness) {
        Ok((identity, _)) if !identity.get().log_in_use => return Ok(false),
        Ok((_, member)) => Some(member),
        Err(StartError::Damaged { .. }) => None,
        Err(error) => return Err(error),
    };
    let Salvaged { log, identity, marked } = salvage_log(options)?;
    if member.is_some_and(|member| (member.cluster_id, member.node_id) != (identity.cluster_id, identity.node_id)) {
        let why = "the log belongs to another identity".to_owned();
        return Err(StartError::Damaged { path: options.data_dir.clone(), why });
    }
    reconcile_log(options, &log, &*machine, identity.node_id).await?;
    let failed = StartError::Core;
    let mut next = machine.applied().position.map_or(0, |position| position.index + 1);
    loop {
        let entries = log.read_some(next, u64::MAX, BATCH_BYTES).await.map_err(|error| failed(error.to_string()))?;
        let Some(last) = entries.last().map(|entry| entry.log_id.index) else { break };
        let (machine, entries) = (machine.clone(), entries.into_iter().map(committed).collect::<Vec<_>>());
        let applied = tokio::task::spawn_blocking(move || machine.apply(entries)).await;
        applied.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))?;
        next = last + 1;
    }
    log.close().await.map_err(|error| failed(error.to_string()))?;
    Ok(next < marked)
}
