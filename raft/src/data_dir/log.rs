//! Opens the log that belongs to the data directory's identity.

use std::io;
use std::path::PathBuf;

use openraft::EntryPayload;
use openraft::storage::RaftLogStorageExt;

use super::identity::{IdentityStore, Membership};
use super::plan::{FIRST_FOUNDER_ID, Plan};
use crate::error::StartError;
use crate::log::{LogError, LogIdentity, LogStore, Remains, Salvaged, StoreOptions};
use crate::machine::Machine;
use crate::options::Options;
use crate::types::{Entry, log_id, make_log_id};

fn log_path(options: &Options) -> PathBuf {
    options.data_dir.join("log")
}

fn store_options(options: &Options) -> StoreOptions {
    StoreOptions {
        kind: options.log,
        inline: options.blocking.is_inline(),
        files: options.files.clone(),
        sled_cache_bytes: options.sled_cache_bytes,
        segment_bytes: options.segment_bytes,
        tail_cache_bytes: options.tail_cache_bytes,
        fatal: options.fatal.clone(),
    }
}

fn start_error(error: LogError) -> StartError {
    match error {
        LogError::Damaged { path, why } => StartError::Damaged { path, why },
        LogError::OtherKind { path, found } => {
            let kind = format!("{found:?}").to_lowercase();
            StartError::Options(format!(
                "{} is a log of another kind, and nothing is lost: set raft.log = \"{kind}\" again",
                path.display()
            ))
        }
        LogError::Io { path, source } => StartError::Io { path, source },
    }
}

/// Opens what is left of the log. See [`LogStore::salvage`].
pub(super) fn salvage_log(options: &Options) -> Result<Salvaged, StartError> {
    LogStore::salvage(&log_path(options), store_options(options)).map_err(start_error)
}

/// See [`LogStore::remains`].
pub(super) fn log_remains(options: &Options) -> Result<Option<Remains>, StartError> {
    LogStore::remains(&log_path(options), &store_options(options)).map_err(start_error)
}

/// Opens a member's log.
pub(crate) fn open_log(
    options: &Options,
    identity: &mut IdentityStore,
    member: Membership,
) -> Result<LogStore, StartError> {
    let log_identity = LogIdentity { cluster_id: member.cluster_id, node_id: member.node_id };
    let log = LogStore::open(&log_path(options), log_identity, identity.get().log_in_use, store_options(options));
    let log = log.map_err(start_error)?;
    // A vote is durable before any entry of its term. But sled, like the file with two slots,
    // falls back to an older record if a newer one is damaged.
    let ((purged, last), voted) = (log.range(), log.vote().map_or(0, |vote| vote.leader_id.term));
    if let Some(term) = last.filter(|_| last != purged).map(|last| last.leader_id.term).filter(|term| *term > voted) {
        let why = format!("the log has entries of term {term}, but has lost its votes after term {voted}");
        return Err(StartError::Damaged { path: log_path(options), why });
    }
    // This id may vote from now on, so it must never start without its log.
    identity
        .update(|i| i.log_in_use = true)
        .map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    Ok(log)
}

/// Removes what contradicts the machine's state from the log of node `me`, and checks that the log
/// continues that state. Must precede any use of the log's entries.
pub(crate) async fn reconcile_log(
    options: &Options,
    log: &LogStore,
    machine: &dyn Machine,
    me: u64,
) -> Result<(), StartError> {
    let applied = machine.applied();
    let first = applied.next_index();
    if let (Some(purged), _) = log.range()
        && purged.index >= first
    {
        return Err(StartError::Gap { first, last: purged.index });
    }
    let Some(applied) = applied.position else { return Ok(()) };
    log.reconcile(log_id(&applied), me).await.map_err(|source| StartError::Io { path: log_path(options), source })
}

/// Gives a founder's unused log its first entry, which is the same on all founders.
///
/// openraft's `initialize` would also campaign, without a pre-vote. A late founder would then
/// depose the leader that the others have elected.
pub(crate) async fn seed_log(options: &Options, log: &LogStore, plan: &Plan) -> Result<(), StartError> {
    if log.vote().is_some() || log.range().1.is_some() {
        return Ok(());
    }
    let payload = EntryPayload::Membership(plan.membership());
    let appended = log.clone().blocking_append([Entry { log_id: make_log_id(0, FIRST_FOUNDER_ID, 0), payload }]).await;
    appended.map_err(|error| StartError::Io { path: log_path(options), source: io::Error::other(error) })
}
