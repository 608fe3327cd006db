//! The commands that begin, renew, abort and commit a bulk load.
//!
//! A load holds a lease that blocks conflicting changes. The loaded records never enter the log.
//!
//! The directory must be empty or a *skeleton*: a few entries, such as the suffix and some units,
//! that no user can log in to. Blocking the writes of a directory in use would break its clients.

use crate::access::Identity;
use crate::change::batch::{Batch, NOT_BOOTSTRAPPED};
use crate::change::context::Context;
use crate::command::{
    Command, Digest, Done, LoadAbort, LoadBegin, LoadBegun, LoadCommit, LoadRenew, LoadTerms, Operation,
};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::settings::{Configuration, UNIQUE};
use crate::state::counters::LoadUnderWay;
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::position::LogPosition;
use crate::tree::records::Records;
use crate::tree::stored;
use crate::tree::tables::{self, FIRST_ENTRY_ID, ID2ENTRY, ROOT_ID};

/// The longest lease. It bounds how long a crashed loader can block other writers.
const LEASE_MAX_US: u64 = 10 * 60 * 1_000_000;

/// The maximum length of the loading node's name.
const LOADER_BYTES_MAX: usize = 255;

/// The feature level from which a load can keep a skeleton.
const SKELETON_LEVEL: u32 = 5;
/// The most entries in a skeleton. The loading node holds them in memory.
const SKELETON_ENTRIES_MAX: usize = 100;
/// A load needs a few bits for every id that the skeleton has ever used.
const SKELETON_IDS_MAX: u64 = 1 << 20;

/// Builds the command that begins a load on node `loader`, with a lease of `lease_us`.
pub fn prepare_begin(loader: &str, lease_us: u64) -> Command {
    let begin = LoadBegin { lease_us, loader: loader.to_owned(), keeps_skeleton: false };
    Command::new(&Identity::Admin, Operation::LoadBegin(begin))
}

/// Works like [`prepare_begin`] for a directory that may be a skeleton.
pub fn prepare_begin_in_skeleton(loader: &str, lease_us: u64) -> Command {
    let begin = LoadBegin { lease_us, loader: loader.to_owned(), keeps_skeleton: true };
    Command { level: SKELETON_LEVEL, ..Command::new(&Identity::Admin, Operation::LoadBegin(begin)) }
}

/// Builds the command that extends the lease of `load` to `lease_us` after the command's time.
pub fn prepare_renew(load: u64, lease_us: u64) -> Command {
    Command::new(&Identity::Admin, Operation::LoadRenew(LoadRenew { load, lease_us }))
}

/// Builds the command that aborts `load`.
pub fn prepare_abort(load: u64) -> Command {
    Command::new(&Identity::Admin, Operation::LoadAbort(LoadAbort { load }))
}

/// Builds the command that commits `load`.
pub fn prepare_commit(load: u64, digest: Digest, next_id: u64, entries: u64) -> Command {
    let digest = digest.to_be_bytes().to_vec();
    Command::new(&Identity::Admin, Operation::LoadCommit(LoadCommit { load, digest, next_id, entries }))
}

/// Extracts the terms of a load from the reply to `LoadBegin`. Returns `None` for other replies.
pub fn terms(done: &Done) -> Option<LoadTerms> {
    let begun = done.load.as_ref()?;
    Some(LoadTerms {
        position: LogPosition { term: begun.term, leader: begun.leader, index: begun.index },
        time_us: begun.time_us,
        random: begun.random.as_slice().try_into().ok()?,
        first_id: begun.first_id,
        first_ordinal: begun.first_ordinal,
    })
}

impl ReadView {
    /// Returns whether the directory has any entries.
    pub fn has_entries(&self) -> Result<bool, DirectoryError> {
        has_entries(self.store())
    }

    /// Returns whether a bulk load could keep the directory's entries.
    pub fn is_skeleton(&self) -> Result<bool, DirectoryError> {
        Ok(self.repairs.is_empty() && is_skeleton(self.store(), &self.config)?)
    }
}

fn is_skeleton(records: &impl Records, config: &Configuration) -> Result<bool, DirectoryError> {
    // A bulk load does not apply a password policy to the passwords that it hashes.
    let marks = ["userPassword", "pwdAttribute"].map(|name| config.schema.attribute_id(name.as_bytes()));
    let mut cursor = records.scan(ID2ENTRY);
    let mut found = cursor.seek_first()?;
    for _ in 0..SKELETON_ENTRIES_MAX {
        let Some(id) = found.then(|| tables::parse_u64(cursor.key())).flatten() else { break };
        let entry = stored::parse(id, cursor.value())?;
        if entry.has_out_of_line() || marks.into_iter().flatten().any(|mark| entry.has(mark)) {
            return Ok(false);
        }
        found = cursor.next()?;
    }
    // The lists of a build could arrive after the load, and lack what it has changed.
    let is_building = config.indexes.iter().any(|index| !index.building.is_empty());
    Ok(!found && !is_building && config.feature_level >= SKELETON_LEVEL)
}

fn has_entries(records: &impl Records) -> Result<bool, DirectoryError> {
    Ok(dit::parent_record(records, ROOT_ID)?.is_some_and(|root| root.children > 0))
}

fn not_empty() -> OpError {
    OpError::new(OpErrorKind::UnwillingToPerform, "the directory has entries")
}

fn ended(load: u64) -> OpError {
    OpError::new(
        OpErrorKind::UnwillingToPerform,
        format!("load {load} is not under way: it was ended, or not renewed in time; load again"),
    )
}

/// Records which load is in progress, if any.
fn set(batch: &mut Batch, load: Option<LoadUnderWay>) -> Result<(), DirectoryError> {
    LoadUnderWay::save(load.as_ref(), &mut batch.txn)?;
    batch.state.load = load;
    Ok(())
}

/// Refuses an operation that conflicts with the load in progress. Ends a load whose lease has
/// expired.
pub(crate) fn refuse_conflict(batch: &mut Batch, operation: &Operation) -> Result<(), Stop> {
    let Some(load) = &batch.state.load else { return Ok(()) };
    if load.ends_us < batch.state.time_us {
        return Ok(set(batch, None)?);
    }
    let what = format!("a bulk load is under way on {}; try again when it has ended", load.loader);
    let busy = || Err(OpError::new(OpErrorKind::Busy, what).into());
    match operation {
        // The load checks its input against the `unique` setting that it began with.
        Operation::SetSetting(setting) if setting.name == UNIQUE => busy(),
        Operation::LoadRenew(_)
        | Operation::LoadAbort(_)
        | Operation::LoadCommit(_)
        | Operation::SetAdmin(_)
        | Operation::SetSetting(_)
        | Operation::FeatureRaise(_)
        | Operation::Verify(_)
        | Operation::Upkeep(_)
        | Operation::SessionOpen(_)
        | Operation::ClockAccept(_) => Ok(()),
        Operation::LoadBegin(begin) if begin.loader == load.loader => Ok(()),
        Operation::Add(_)
        | Operation::Delete(_)
        | Operation::Modify(_)
        | Operation::ModifyDn(_)
        | Operation::AddBlock(_)
        | Operation::Transaction(_)
        | Operation::LoadBegin(_)
        | Operation::Bootstrap(_)
        | Operation::SchemaAdd(_)
        | Operation::SchemaReplace(_)
        | Operation::SchemaDrop(_)
        | Operation::IndexAdd(_)
        | Operation::IndexDrop(_)
        | Operation::IndexBuild(_)
        | Operation::SuffixAdd(_)
        | Operation::SuffixDrop(_)
        | Operation::PasswordTried(_)
        | Operation::PasswordRehash(_)
        | Operation::AccountUnlock(_) => busy(),
    }
}

fn lease_end(batch: &Batch, lease_us: u64) -> Result<u64, OpError> {
    if lease_us > LEASE_MAX_US {
        let most = LEASE_MAX_US / 1_000_000;
        return Err(OpError::new(
            OpErrorKind::ConstraintViolation,
            format!("a load is renewed every {most} s at least"),
        ));
    }
    Ok(batch.state.time_us + lease_us)
}

pub(crate) fn begin(batch: &mut Batch, context: &Context, begin: LoadBegin) -> Result<Done, Stop> {
    context.require_admin("load entries")?;
    if !batch.state.founded {
        return Err(OpError::new(OpErrorKind::UnwillingToPerform, NOT_BOOTSTRAPPED).into());
    }
    let keeps = begin.keeps_skeleton
        && batch.state.next_id <= SKELETON_IDS_MAX
        && batch.state.repairs.is_empty()
        && is_skeleton(&batch.txn, &batch.config)?;
    if !keeps && has_entries(&batch.txn)? {
        return Err(not_empty().into());
    }
    if begin.loader.is_empty() || begin.loader.len() > LOADER_BYTES_MAX {
        return Err(OpError::new(OpErrorKind::Protocol, "the command is not whole").into());
    }
    let ends_us = lease_end(batch, begin.lease_us)?;
    set(batch, Some(LoadUnderWay { index: context.position.index, ends_us, loader: begin.loader }))?;
    batch.began_load = true;
    let first_id = if keeps { FIRST_ENTRY_ID } else { batch.state.next_id };
    let begun = LoadBegun {
        term: context.position.term,
        leader: context.position.leader,
        index: context.position.index,
        time_us: context.time_us,
        random: context.random.to_vec(),
        first_id,
        first_ordinal: batch.state.next_id - first_id,
    };
    Ok(Done { load: Some(begun), ..Done::default() })
}

pub(crate) fn renew(batch: &mut Batch, context: &Context, renew: LoadRenew) -> Result<Done, Stop> {
    context.require_admin("load entries")?;
    let ends_us = lease_end(batch, renew.lease_us)?;
    let load = batch.state.load.clone().filter(|load| load.index == renew.load).ok_or_else(|| ended(renew.load))?;
    let ends_us = load.ends_us.max(ends_us);
    set(batch, Some(LoadUnderWay { ends_us, ..load }))?;
    Ok(Done::default())
}

pub(crate) fn abort(batch: &mut Batch, context: &Context, abort: LoadAbort) -> Result<Done, Stop> {
    context.require_admin("load entries")?;
    if batch.state.load.as_ref().is_some_and(|load| load.index == abort.load) {
        set(batch, None)?;
    }
    Ok(Done::default())
}

/// Validates a commit and returns its digest. [`Directory::apply`](crate::Directory::apply) then
/// installs the store.
pub(crate) fn may_commit(batch: &Batch, context: &Context, commit: &LoadCommit) -> Result<Digest, OpError> {
    context.require_admin("load entries")?;
    if batch.state.load.as_ref().is_none_or(|load| load.index != commit.load) {
        return Err(ended(commit.load));
    }
    let digest = commit.digest.as_slice().try_into().map(Digest::from_be_bytes);
    match digest {
        Ok(digest) if commit.next_id >= batch.state.next_id => Ok(digest),
        _ => Err(OpError::new(OpErrorKind::Protocol, "the command is not whole")),
    }
}
