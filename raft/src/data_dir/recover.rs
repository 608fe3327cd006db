//! Offline recovery from a node's own log, after the other members are lost.
//!
//! It is no longer possible to tell which of the last entries were committed, so all of them are
//! applied. This keeps every acknowledged write in the log. An unacknowledged write may also take
//! effect, which the client's "outcome unknown" allows.

use std::sync::Arc;

use super::identity::{self, IdentityStore};
use super::log::{open_log, reconcile_log};
use crate::clock::Randomness;
use crate::codec::hex;
use crate::core::apply::committed;
use crate::error::StartError;
use crate::log::LogStore;
use crate::machine::Machine;
use crate::options::Options;

/// The amount of log to read and apply per batch.
const BATCH_BYTES: usize = 1 << 20;

/// Returns the last purged index of a stopped member. A replacement for its state must include it.
///
/// # Errors
/// Fails if the data directory does not belong to a member, or its log is corrupt.
pub async fn log_origin(options: &Options, randomness: &dyn Randomness) -> Result<u64, StartError> {
    let (log, _) = open_member_log(options, randomness)?;
    let (purged, _) = log.range();
    log.close().await.map_err(|error| StartError::Core(error.to_string()))?;
    Ok(purged.map_or(0, |purged| purged.index))
}

/// Returns the cluster id in hex, if the data directory belongs to a member. Changes nothing, and
/// leaves it to [`crate::Cluster::start`] to report an unreadable identity.
pub fn stored_cluster_id(options: &Options) -> Option<String> {
    identity::peek(&*options.files, &options.data_dir).map(|member| hex(&member.cluster_id))
}

/// Returns the log and the member's id.
fn open_member_log(options: &Options, randomness: &dyn Randomness) -> Result<(LogStore, u64), StartError> {
    let mut identity = IdentityStore::open(options.files.clone(), &options.data_dir, &options.name, randomness)?;
    let Some(member) = identity.get().member else {
        return Err(StartError::NotMember { dir: options.data_dir.clone() });
    };
    Ok((open_log(options, &mut identity, member)?, member.node_id))
}

/// Applies all log entries that `machine` has not applied yet. Returns the first index that the
/// machine lacked and the last index that it has now.
///
/// # Errors
/// Fails if the data directory does not belong to a member, its log is corrupt or starts after
/// the machine's state, or the machine cannot apply an entry.
pub async fn apply_whole_log(
    options: &Options,
    machine: Arc<dyn Machine>,
    randomness: &dyn Randomness,
) -> Result<(u64, Option<u64>), StartError> {
    let (log, me) = open_member_log(options, randomness)?;
    reconcile_log(options, &log, &*machine, me).await?;
    let failed = StartError::Core;
    let first = machine.applied().position.map_or(0, |position| position.index + 1);
    if let (Some(purged), _) = log.range()
        && purged.index >= first
    {
        log.close().await.map_err(|error| failed(error.to_string()))?;
        return Err(StartError::Gap { first, last: purged.index });
    }
    let mut next = first;
    loop {
        let entries = log.read_some(next, u64::MAX, BATCH_BYTES).await.map_err(|error| failed(error.to_string()))?;
        let Some(last) = entries.last().map(|entry| entry.log_id.index) else { break };
        let (machine, entries) = (machine.clone(), entries.into_iter().map(committed).collect::<Vec<_>>());
        let applied = tokio::task::spawn_blocking(move || machine.apply(entries)).await;
        applied.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))?;
        next = last + 1;
    }
    log.close().await.map_err(|error| failed(error.to_string()))?;
    Ok((first, next.checked_sub(1)))
}
