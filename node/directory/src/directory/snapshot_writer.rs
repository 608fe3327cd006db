//! Installs a snapshot in place of the current store.

use super::handle::Directory;
use crate::error::{BundleError, DirectoryError};
use crate::state::applied::label;
use crate::state::counters::State;
use crate::whole::bundle::{Assembled, Assembler};
use crate::whole::install::{self, Source};
use crate::whole::snapshot::{about, position_in};
use bindery_store::Store;

/// Installs a snapshot. Dropping the writer before [`SnapshotWriter::finish`] leaves the directory
/// unchanged.
pub struct SnapshotWriter {
    store: Store,
    assembler: Assembler,
    /// Must be dropped last, after the store has been closed.
    guard: InstallGuard,
}

/// Prevents a second snapshot install for as long as it lives.
struct InstallGuard {
    directory: Directory,
    /// Whether the switch has begun. From then on the file must be kept, because the next open may
    /// need it to complete the switch.
    is_decided: bool,
}

impl Drop for InstallGuard {
    fn drop(&mut self) {
        self.directory.end_install(!self.is_decided);
    }
}

impl Directory {
    /// Begins to install a snapshot. The directory keeps serving its current content until
    /// [`SnapshotWriter::finish`].
    ///
    /// # Errors
    /// Returns `Installing` while another writer exists, and fails if the file cannot be created.
    pub fn begin_install(&self) -> Result<SnapshotWriter, DirectoryError> {
        let store = self.reserve_install()?;
        let assembler = Assembler::new(&store);
        Ok(SnapshotWriter { store, assembler, guard: InstallGuard { directory: self.clone(), is_decided: false } })
    }
}

impl SnapshotWriter {
    /// Consumes the next bytes of the snapshot.
    ///
    /// # Errors
    /// Fails if the stream is corrupt or the store fails.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), DirectoryError> {
        self.assembler.chunk(bytes)
    }

    /// Returns whether the whole snapshot has arrived, and includes the log entry `index`.
    pub fn has(&self, index: u64) -> bool {
        self.assembler.complete_about().and_then(position_in).is_some_and(|position| position.index >= index)
    }

    /// Replaces the directory's content with the snapshot.
    ///
    /// # Errors
    /// Fails if the stream is incomplete or the store fails. After a failure before the switch,
    /// the directory remains usable. After a failure during the switch, it must be reopened.
    pub fn finish(self) -> Result<(), DirectoryError> {
        // Bind the guard first, so that it is dropped last.
        let SnapshotWriter { mut guard, store, assembler } = self;
        let Assembled { txn, about: said, .. } = assembler.finish()?;
        let state = State::load(&txn)?;
        if said != about(state.applied) {
            return Err(BundleError("the snapshot and its content name different positions".to_owned()).into());
        }
        txn.commit(&label(state.applied))?;
        install::make_durable(store, state.applied)?;
        guard.is_decided = true;
        guard.directory.switch(Source::Snapshot)
    }
}
