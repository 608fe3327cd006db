//! The staging store of a bulk load. Every node builds one next to its live store, and a log entry
//! installs it.
//!
//! A node builds `store.loading` from a bundle, marks it as complete with the load's log index and
//! digest, and makes it durable before acknowledging it. The file survives restarts until the log
//! decides its fate. Applying [`LoadCommit`] copies the current `META` records into it and
//! installs it. If the load ends in any other way, the file is removed. A node that reaches the
//! commit without the file fetches a snapshot from another node instead.
//!
//! [`LoadCommit`]: crate::command::LoadCommit

use super::bundle::{Assembled, Assembler, Framer};
use super::install::{self, Source};
use crate::change::apply::Switch;
use crate::command::Digest;
use crate::error::{BundleError, DirectoryError};
use crate::history::{ChangeRecord, Mark, RecordKind};
use crate::state::applied::label;
use crate::state::counters::{LoadUnderWay, State};
use crate::state::meta;
use crate::tree::records::Published;
use crate::tree::tables::HISTORY;
use crate::tree::tables::{self, META, META_LOADED};
use bindery_store::{FileSystem, Store, StoreError, StoreOptions};
use std::path::Path;
use std::sync::Arc;

/// The start of a load bundle's description. The log index at which the load began follows.
const ABOUT: &[u8] = b"load";
/// The error number of a sector that the disk cannot read.
const EIO: i32 = 5;

fn about(load: u64) -> Vec<u8> {
    [ABOUT, &load.to_be_bytes()].concat()
}

/// Returns a framer for one bundle part of the load that began at log index `load`.
pub fn framer(load: u64) -> Framer {
    Framer::new(&about(load))
}

/// Builds the staging store of a bulk load. If it is dropped before [`LoadWriter::finish`], it
/// leaves an incomplete file that is never installed and is removed later.
pub struct LoadWriter {
    load: u64,
    store: Store,
    assembler: Assembler,
}

impl LoadWriter {
    /// Starts building in `store`, which must be empty.
    pub(crate) fn new(load: u64, store: Store) -> LoadWriter {
        let assembler = Assembler::new(&store);
        LoadWriter { load, store, assembler }
    }

    /// Consumes the next bytes of the bundle. Chunks may be split anywhere.
    ///
    /// # Errors
    /// Fails if the bundle is malformed or the store cannot be written.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), DirectoryError> {
        self.assembler.chunk(bytes)
    }

    /// Consumes the next uncompressed block of `part`, and returns a buffer for reuse. The node
    /// that produces the bundle calls this instead of [`LoadWriter::chunk`].
    ///
    /// # Errors
    /// Fails if the items are malformed or the store cannot be written.
    pub fn block(&mut self, part: usize, items: Vec<u8>) -> Result<Vec<u8>, DirectoryError> {
        self.assembler.block(part, items)
    }

    /// Marks the store as complete, makes it durable, and returns the bundle's digest. The node
    /// may then acknowledge the load.
    ///
    /// # Errors
    /// Fails if the bundle is incomplete, belongs to another load or contains `META`, or if the
    /// store cannot be written.
    pub fn finish(self) -> Result<Digest, DirectoryError> {
        let LoadWriter { load, store, assembler } = self;
        let Assembled { mut txn, about: said, digest } = assembler.finish()?;
        if said != about(load) {
            return Err(BundleError("the data does not belong to this bulk load".to_owned()).into());
        }
        if txn.trees().contains(&META) {
            return Err(BundleError("a bulk load must not contain directory metadata".to_owned()).into());
        }
        txn.put(META, META_LOADED, &[&load.to_be_bytes()[..], &digest.to_be_bytes()].concat())?;
        txn.commit(&[])?;
        store.checkpoint()?;
        Ok(digest)
    }
}

/// Opens the staging store. Also returns its load's log index and digest, if it is complete.
fn open(
    files: &Arc<dyn FileSystem>,
    folder: &Path,
    options: StoreOptions,
) -> Result<(Store, Option<(u64, Digest)>), StoreError> {
    let store = Store::open(files.clone(), &Source::Load.path(folder), options)?;
    let parse = |bytes: &[u8]| {
        let (load, digest) = bytes.split_at_checked(8)?;
        Some((tables::parse_u64(load)?, Digest::from_be_bytes(digest.try_into().ok()?)))
    };
    let mark = store.view().get(META, META_LOADED, parse)?.flatten();
    Ok((store, mark))
}

/// Brings the staging store up to the log position of `switch` and makes it durable, ready to be
/// installed. Returns false if this node has no complete, readable store for that load.
pub(crate) fn prepare_switch(
    files: &Arc<dyn FileSystem>,
    folder: &Path,
    options: StoreOptions,
    (present, state): (&Published, &State),
    switch: &Switch,
) -> Result<bool, DirectoryError> {
    if !install::exists(&**files, folder, Source::Load)? {
        return Ok(false);
    }
    let store = match open(files, folder, options) {
        Ok((store, mark)) if mark == Some((switch.load, switch.digest)) => store,
        Ok((store, None)) => {
            // The snapshot that replaces it needs the space.
            drop(store);
            return install::remove(&**files, folder, Source::Load).map(|()| false);
        }
        Ok(_) => return Ok(false),
        // A bad sector would stop every replay here, whereas another node may have a copy.
        Err(StoreError::Io { source, .. }) if source.raw_os_error() == Some(EIO) => return Ok(false),
        Err(error) => return Err(error.into()),
    };
    let mut txn = store.begin();
    let mut cursor = present.cursor(META);
    let mut found = cursor.seek_first()?;
    while found {
        // Keep the staging store's own mark. With the mark of an earlier load, recovery after a
        // crash would consider it stale and remove it.
        if cursor.key() != META_LOADED {
            txn.put(META, cursor.key(), cursor.value())?;
        }
        found = cursor.next()?;
    }
    let mut state = State { applied: Some(switch.position), next_id: switch.next_id, load: None, ..state.clone() };
    if let Some(history) = &mut state.history {
        // The directory was nearly empty, but its history may say how it became so.
        let mut cursor = present.cursor(HISTORY);
        let mut found = cursor.seek_first()?;
        while found {
            txn.put(HISTORY, cursor.key(), cursor.value())?;
            found = cursor.next()?;
        }
        let node = switch.once.and_then(|once| state.sessions.member(&once)).unwrap_or_default().to_owned();
        let by = meta::load_configuration(present, state.feature_level)?
            .settings
            .admin_dn()
            .map(ToString::to_string)
            .unwrap_or_default();
        let record = ChangeRecord { kind: RecordKind::BulkLoad as i32, by, node, ..ChangeRecord::default() };
        history.append(&mut txn, Mark { index: switch.position.index, time_us: state.time_us }, &record)?;
    }
    if let Some(once) = &switch.once {
        state.sessions.keep(once, switch.position.index, &switch.reply());
    }
    state.save(&mut txn)?;
    LoadUnderWay::save(None, &mut txn)?;
    txn.commit(&label(state.applied))?;
    install::make_durable(store, state.applied)?;
    Ok(true)
}

/// Removes the staging store if it is incomplete or damaged, or if `state` shows that its load has
/// ended.
pub(crate) fn forget(
    files: &Arc<dyn FileSystem>,
    folder: &Path,
    options: StoreOptions,
    state: &State,
) -> Result<(), DirectoryError> {
    if !install::exists(&**files, folder, Source::Load)? {
        return Ok(());
    }
    let of = match open(files, folder, options) {
        Ok((_, of)) => of,
        Err(StoreError::Corrupt { .. } | StoreError::Format(_)) => None,
        // The error may pass, and this may be the only copy of a load that the log commits.
        Err(_) => return Ok(()),
    };
    let awaited = of.is_some_and(|(load, _)| {
        let begun = state.applied.is_some_and(|applied| applied.index >= load);
        !begun || state.load.as_ref().is_some_and(|present| present.index == load)
    });
    if awaited { Ok(()) } else { install::remove(&**files, folder, Source::Load) }
}
