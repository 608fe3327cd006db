//! The [`Directory`] handle, which opens the store, applies log entries and hands out read views.

use crate::change::apply::Switch;
use crate::change::batch::Batch;
use crate::command::LogEntry;
use crate::error::DirectoryError;
use crate::index::maintain;
use crate::state::applied::{Applied, applied_at, label};
use crate::state::counters::State;
use crate::state::meta;
use crate::state::view::ReadView;
use crate::tree::backlog::Backlog;
use crate::tree::position::LogPosition;
use crate::tree::records::Published;
use crate::whole::consistency::{self, CheckReport};
use crate::whole::install::{self, Source};
use crate::whole::load_store::{self, LoadWriter};
use crate::whole::salvage::{self, Salvaged};
use crate::whole::snapshot::SnapshotReader;
use arc_swap::ArcSwap;
use bindery_store::{
    CheckpointInfo, Damage, FileSystem, Store, StoreError, StoreOptions, StoreStats, TreeId, VerifyReport, WriteTxn,
};
use bytes::Bytes;
use parking_lot::{FairMutex, FairMutexGuard, Mutex};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The options for [`Directory::open`].
#[derive(Debug, Clone)]
pub struct DirectoryOptions {
    pub store: StoreOptions,
    /// The page cache size of a store that is being built from a snapshot or a bulk load. Until
    /// the switch, this memory is needed in addition to the current store's.
    pub install_arena_bytes: usize,
    /// The size of the buffer for index changes. A single command may exceed it.
    pub index_changes_bytes: usize,
}

impl Default for DirectoryOptions {
    fn default() -> DirectoryOptions {
        DirectoryOptions { store: StoreOptions::default(), install_arena_bytes: 8 << 20, index_changes_bytes: 32 << 20 }
    }
}

impl DirectoryOptions {
    /// Returns the options for a store that is built next to the current one.
    fn install_store(&self) -> StoreOptions {
        StoreOptions { arena_bytes: self.install_arena_bytes, ..self.store.clone() }
    }
}

/// A handle to an open directory. Clones refer to the same directory.
#[derive(Clone)]
pub struct Directory(Arc<Shared>);

struct Shared {
    files: Arc<dyn FileSystem>,
    folder: PathBuf,
    options: DirectoryOptions,
    /// The writer lock, held during apply, compaction and a store switch. The value is false after
    /// a switch has failed halfway, when the open store may no longer be the one in the folder.
    ///
    /// It must be fair. Apply and compaction take it again at once, and would starve each other.
    usable: FairMutex<bool>,
    /// True while a snapshot writer exists. A sender may time out and retry while the first writer
    /// is still finishing, and both writers would use the same file.
    installing: Mutex<bool>,
    /// The last bulk load whose commit found no store here.
    missed_load: Mutex<Option<u64>>,
    current: ArcSwap<Version>,
}

/// The number of pages that one compaction step moves. A step blocks apply for a few milliseconds.
const COMPACTION_STEP_PAGES: usize = 256;
/// The number of compaction steps per checkpoint, about 64 MiB in total.
const COMPACTION_STEPS: usize = 32;

/// The newest version and the store that holds it.
pub(crate) struct Version {
    store: Store,
    view: ReadView,
    state: State,
}

impl Version {
    /// Opens the store in `path` and reads its configuration.
    pub(crate) fn open(
        files: Arc<dyn FileSystem>,
        path: &Path,
        options: StoreOptions,
    ) -> Result<Version, DirectoryError> {
        let store = Store::open(files, path, options)?;
        let view = Published::settled(store.view());
        let state = State::load(&view)?;
        let config = Arc::new(meta::load_configuration(&view, state.feature_level)?);
        let view = ReadView::new(view, config, Arc::default(), &state);
        Ok(Version { store, view, state })
    }
}

impl Directory {
    /// Opens the directory in `folder`, creating it if necessary. Completes or rolls back an
    /// install that a crash interrupted.
    ///
    /// # Errors
    /// Fails on a store or file error, or if the store has an unknown format.
    pub fn open(
        files: Arc<dyn FileSystem>,
        folder: &Path,
        options: DirectoryOptions,
    ) -> Result<Directory, DirectoryError> {
        let failed = |source| DirectoryError::File { what: format!("creating {}", folder.display()), source };
        files.create_dir_all(folder).map_err(failed)?;
        install::recover(&*files, folder)?;
        let version = Version::open(files.clone(), &install::store_path(folder), options.store.clone())?;
        load_store::forget(&files, folder, options.install_store(), &version.state)?;
        Ok(Directory(Arc::new(Shared {
            files,
            folder: folder.to_owned(),
            options,
            usable: FairMutex::new(true),
            installing: Mutex::default(),
            missed_load: Mutex::default(),
            current: ArcSwap::from_pointee(version),
        })))
    }

    /// Returns a view of the newest version, after writing the backlog of its indexes. Its trees
    /// then depend only on the log.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn settled(&self) -> Result<ReadView, DirectoryError> {
        Ok(self.store_and_view()?.1)
    }

    /// Works like [`Directory::settled`], and also returns the store.
    pub(crate) fn store_and_view(&self) -> Result<(Store, ReadView), DirectoryError> {
        let version = self.settled_version()?;
        Ok((version.store.clone(), version.view.clone()))
    }

    fn settled_version(&self) -> Result<Arc<Version>, DirectoryError> {
        let version = self.0.current.load_full();
        if version.view.store.backlog.is_empty() { Ok(version) } else { Ok(self.settle()?.1) }
    }

    /// Writes the whole backlog. The version stays the newest while the returned lock is held.
    fn settle(&self) -> Result<(FairMutexGuard<'_, bool>, Arc<Version>), DirectoryError> {
        // Let apply run between the trees, and so leave little for the last step.
        for tree in self.inspect(|view| view.store.backlog.trees()) {
            let usable = self.0.usable.lock();
            self.write_backlog(*usable, &[tree])?;
        }
        let usable = self.0.usable.lock();
        self.write_backlog(*usable, &self.inspect(|view| view.store.backlog.trees()))?;
        Ok((usable, self.0.current.load_full()))
    }

    /// The caller must hold the writer lock.
    fn write_backlog(&self, is_usable: bool, trees: &[TreeId]) -> Result<(), DirectoryError> {
        if trees.is_empty() {
            return Ok(());
        }
        if !is_usable {
            return Err(StoreError::Poisoned.into());
        }
        let version = self.0.current.load_full();
        let (mut txn, mut backlog) = (version.store.begin(), version.view.store.backlog.clone());
        trees.iter().try_for_each(|tree| maintain::write_backlog(&mut txn, &mut backlog, *tree))?;
        self.republish(&version, txn, backlog)
    }

    /// Replaces `version` with the result of `txn`, which has the same content.
    fn republish(&self, version: &Version, txn: WriteTxn, backlog: Backlog) -> Result<(), DirectoryError> {
        let Version { store, view, state } = version;
        let published = Published::new(txn.commit(&label(state.applied))?, backlog);
        let view = ReadView::new(published, view.config.clone(), view.caches.clone(), state);
        self.0.current.store(Arc::new(Version { store: store.clone(), view, state: state.clone() }));
        Ok(())
    }

    /// Checks the store's pages, and then that entries, names, parents, values and indexes agree.
    /// Calls `progress` with the number of entries checked and the total.
    ///
    /// # Errors
    /// Fails if the store does. A corrupt page ends the check.
    pub fn check(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<CheckReport, DirectoryError> {
        let (store, view) = self.store_and_view()?;
        consistency::check(&store, &view, progress)
    }

    /// Calls `visit` with what is left of each entry in a damaged store. What is damaged comes
    /// from `backup`, if that has it. Children may precede their parents.
    ///
    /// # Errors
    /// Stops at the first error from `visit`, or from the store unless it is a damaged page.
    pub fn salvage<E: From<DirectoryError>>(
        &self,
        backup: Option<&ReadView>,
        visit: impl FnMut(Salvaged) -> Result<(), E>,
    ) -> Result<(), E> {
        let version = self.0.current.load_full();
        salvage::salvage(&version.view, version.state.next_id, backup, visit)
    }

    /// Returns whether `backup` seems to be a state of this directory, which may be damaged.
    ///
    /// # Errors
    /// Fails if the store does, unless it is a damaged page.
    pub fn shares_ids_with(&self, backup: &Directory) -> Result<bool, DirectoryError> {
        salvage::shares_ids(&self.view(), &backup.view(), backup.0.current.load().state.next_id)
    }

    /// Returns a view of the newest version.
    pub fn view(&self) -> ReadView {
        self.0.current.load().view.clone()
    }

    /// Calls `look` with the newest version. This is cheaper than [`Directory::view`], because it
    /// writes to no memory that threads share. `look` should be brief.
    pub fn inspect<R>(&self, look: impl FnOnce(&ReadView) -> R) -> R {
        look(&self.0.current.load().view)
    }

    /// Applies log entries in order and returns an encoded [`Reply`](crate::command::Reply) for
    /// each. Blank entries and memberships get empty replies.
    ///
    /// The entries become visible atomically, except that a `LoadCommit` splits them into separate
    /// batches. If there are fewer replies than entries, the next entry commits a bulk load that
    /// this node lacks. The caller must then install a snapshot that contains the load.
    ///
    /// # Errors
    /// Fails if the store does, if an entry is out of order, or if the log raises the feature
    /// level beyond this version's. The failed batch is not published. A refused command is a
    /// reply, not an error.
    pub fn apply(&self, entries: &[LogEntry]) -> Result<Vec<Bytes>, DirectoryError> {
        let mut usable = self.0.usable.lock();
        let mut replies = Vec::with_capacity(entries.len());
        while replies.len() < entries.len() {
            if !*usable {
                return Err(StoreError::Poisoned.into());
            }
            let (applied, switch) = self.apply_batch(&entries[replies.len()..])?;
            replies.extend(applied);
            let Some(switch) = switch else { break };
            if !self.apply_switch(&switch, &mut usable)? {
                break;
            }
            replies.push(switch.reply());
        }
        Ok(replies)
    }

    /// Applies entries in one transaction, stopping before the first valid `LoadCommit`.
    fn apply_batch(&self, entries: &[LogEntry]) -> Result<(Vec<Bytes>, Option<Switch>), DirectoryError> {
        let version = self.0.current.load_full();
        let index_changes_bytes = self.0.options.index_changes_bytes;
        let mut batch = Batch::new(version.store.begin(), &version.view, version.state.clone(), index_changes_bytes);
        let damaged_reads = version.store.damaged_reads();
        let ran = batch.run(entries);
        // A failed read must never turn into a refusal: the other nodes would apply that command.
        if let Some(Damage { block, what }) = version.store.damage()
            && version.store.damaged_reads() != damaged_reads
        {
            return Err(StoreError::Corrupt { block, what }.into());
        }
        let (replies, switch) = ran?;
        let Batch { mut txn, config, state, deltas, began_load, .. } = batch;
        let backlog = deltas.finish(&mut txn)?;
        let store = Published::new(txn.commit(&label(state.applied))?, backlog);
        let view = ReadView::new(store, config, version.view.caches.clone(), &state);
        let load_of = |state: &State| state.load.as_ref().map(|load| load.index);
        // One batch of a replay can begin and end a load whose store is there already.
        let gave_up = began_load || load_of(&version.state) != load_of(&state);
        let next = Version { store: version.store.clone(), view, state };
        if gave_up {
            load_store::forget(&self.0.files, &self.0.folder, self.0.options.install_store(), &next.state)?;
        }
        self.0.current.store(Arc::new(next));
        Ok((replies, switch))
    }

    /// Installs the store of a bulk load. Returns false if this node does not have it.
    fn apply_switch(&self, switch: &Switch, usable: &mut bool) -> Result<bool, DirectoryError> {
        let version = self.0.current.load_full();
        let present = (version.view.store(), &version.state);
        let options = self.0.options.install_store();
        if !load_store::prepare_switch(&self.0.files, &self.0.folder, options, present, switch)? {
            *self.0.missed_load.lock() = Some(switch.load);
            return Ok(false);
        }
        self.switch_locked(Source::Load, usable)?;
        Ok(true)
    }

    /// Returns the position of the last applied log entry, which may not be durable yet.
    pub fn applied_position(&self) -> Option<LogPosition> {
        self.0.current.load().state.applied
    }

    /// Returns the time of the last command in microseconds since 1970, or 0 before the first.
    pub fn time_us(&self) -> u64 {
        self.0.current.load().state.time_us
    }

    /// Returns the feature level in force. Commands that need a higher one are refused.
    pub fn feature_level(&self) -> u32 {
        self.0.current.load().state.feature_level
    }

    /// Returns the applied position and membership, which may not be durable yet.
    pub fn applied(&self) -> Result<Applied, DirectoryError> {
        let version = self.0.current.load_full();
        applied_at(&version.view, version.state.applied)
    }

    /// Returns the applied position and membership of the *older* of the two durable checkpoints.
    /// The log may be purged up to there. Returns `None` if that checkpoint contains no log entry.
    ///
    /// If a crash tore the newer checkpoint, the remaining one is used. The log was never purged
    /// beyond it, so replay can start there.
    pub fn durable(&self) -> Result<Option<Applied>, DirectoryError> {
        let version = self.0.current.load_full();
        let (older, newer) = version.store.checkpoint_labels();
        match older.or(newer).as_deref().and_then(LogPosition::parse) {
            None => Ok(None),
            Some(position) => applied_at(&version.view, Some(position)).map(Some),
        }
    }

    /// Returns the log index of the *newer* checkpoint, after which a restart replays the log.
    pub fn checkpointed_index(&self) -> u64 {
        let (_, newer) = self.0.current.load_full().store.checkpoint_labels();
        newer.as_deref().and_then(LogPosition::parse).map_or(0, |position| position.index)
    }

    /// Makes the newest version durable. May run concurrently with readers and apply.
    ///
    /// # Errors
    /// Fails if the store does. Unless the cause is a corrupt page, the store then accepts no more
    /// writes.
    pub fn checkpoint(&self) -> Result<CheckpointInfo, DirectoryError> {
        // A checkpoint must lack nothing, so apply waits until the store has chosen this version.
        let (usable, store) = self.settle().map(|(usable, version)| (usable, version.store.clone()))?;
        Ok(store.checkpoint_with(|| drop(usable))?)
    }

    /// Moves a bounded number of pages from the end of the file into free space, if much of the
    /// file is free. Returns the number of pages moved. The content does not change.
    ///
    /// Apply can run between the steps. The caller should take a checkpoint afterwards.
    ///
    /// # Errors
    /// Fails if the store does. Pages that were not moved remain valid.
    pub fn compact(&self) -> Result<usize, DirectoryError> {
        let (mut moved, mut position) = (0, None);
        for _ in 0..COMPACTION_STEPS {
            let usable = self.0.usable.lock();
            let version = self.0.current.load_full();
            let Some(above) = version.store.relocation_target().filter(|_| *usable) else { break };
            let mut txn = version.store.begin();
            let step = txn.relocate(above, &mut position, COMPACTION_STEP_PAGES)?;
            if step == 0 {
                break;
            }
            self.republish(&version, txn, version.view.store.backlog.clone())?;
            moved += step;
            if position.is_none() {
                break;
            }
        }
        Ok(moved)
    }

    /// Returns whether the store has failed and can no longer be used.
    pub fn has_failed(&self) -> bool {
        self.0.current.load().store.is_poisoned()
    }

    /// Returns whether enough changes have accumulated to make a checkpoint due.
    pub fn needs_checkpoint(&self) -> bool {
        self.0.current.load().store.needs_checkpoint()
    }

    /// Returns the store's counters.
    pub fn store_stats(&self) -> StoreStats {
        self.0.current.load().store.stats()
    }

    /// Returns the size of the store's file. Unlike [`Self::store_stats`], it never blocks.
    pub fn store_bytes(&self) -> u64 {
        self.0.current.load().store.file_bytes()
    }

    /// Walks and checks the whole store.
    ///
    /// # Errors
    /// Fails if the store is corrupt or cannot be read.
    pub fn verify_store(&self) -> Result<VerifyReport, DirectoryError> {
        let store = self.0.current.load().store.clone();
        Ok(store.verify()?)
    }

    /// Reads and checks every page. [`Directory::damage`] reports the result. See
    /// [`Store::verify_paced`] for `pace`.
    pub fn scrub(&self, mut pace: impl FnMut(usize) -> bool) {
        let store = self.0.current.load().store.clone();
        // The store records corruption itself. Stop if it has been replaced, so that its memory is
        // freed promptly.
        let _ = store.verify_paced(&mut |bytes| pace(bytes) && self.0.current.load().store.is_same(&store));
    }

    /// Returns the first corrupt page found in the current store.
    pub fn damage(&self) -> Option<Damage> {
        self.0.current.load().store.damage()
    }

    /// Closes this directory and moves its store over the one in `folder`, which must not be open.
    ///
    /// # Errors
    /// Fails if the file cannot be renamed or the folder cannot be synced.
    pub fn replace_store_in(self, folder: &Path) -> Result<(), DirectoryError> {
        let (files, from) = (self.0.files.clone(), install::store_path(&self.0.folder));
        drop(self);
        let moved = files.rename(&from, &install::store_path(folder)).and_then(|()| files.sync_dir(folder));
        moved.map_err(|source| DirectoryError::File { what: format!("renaming {}", from.display()), source })
    }

    /// Returns a reader that streams the newest version as a snapshot.
    pub fn snapshot(&self) -> Result<SnapshotReader, DirectoryError> {
        let version = self.settled_version()?;
        let applied = applied_at(&version.view, version.state.applied)?;
        SnapshotReader::new(version.view.store.clone(), applied)
    }

    /// Creates the empty store for a snapshot. The caller must call [`Directory::end_install`].
    pub(super) fn reserve_install(&self) -> Result<Store, DirectoryError> {
        let mut installing = self.0.installing.lock();
        if *installing {
            return Err(DirectoryError::Installing);
        }
        let store = self.begin_store(Source::Snapshot)?;
        *installing = true;
        Ok(store)
    }

    /// Ends a snapshot install. Removes the file of an abandoned install, which may be as large as
    /// the directory.
    pub(crate) fn end_install(&self, was_in_vain: bool) {
        let mut installing = self.0.installing.lock();
        if was_in_vain {
            // If this fails, the next install or the next open removes the file.
            let _ = install::remove(&*self.0.files, &self.0.folder, Source::Snapshot);
        }
        *installing = false;
    }

    /// Creates an empty store next to the current one.
    pub(crate) fn begin_store(&self, source: Source) -> Result<Store, DirectoryError> {
        // Prevent a concurrent switch.
        let _usable = self.0.usable.lock();
        install::begin(&self.0.files, &self.0.folder, source, self.0.options.install_store())
    }

    /// Replaces the current store with that of `source`, which must be durable.
    pub(crate) fn switch(&self, source: Source) -> Result<(), DirectoryError> {
        self.switch_locked(source, &mut self.0.usable.lock())
    }

    fn switch_locked(&self, source: Source, usable: &mut bool) -> Result<(), DirectoryError> {
        install::write_intent(&*self.0.files, &self.0.folder, source)?;
        *usable = false;
        install::commit(&*self.0.files, &self.0.folder, source)?;
        let path = install::store_path(&self.0.folder);
        let version = Version::open(self.0.files.clone(), &path, self.0.options.store.clone())?;
        // The snapshot may postdate a load for which this node still has a file.
        let left = version.state.load.is_none().then(|| version.state.clone());
        self.0.current.store(Arc::new(version));
        *usable = true;
        if let Some(state) = left {
            // If this fails, the next load or the next open removes the file.
            let _ = load_store::forget(&self.0.files, &self.0.folder, self.0.options.install_store(), &state);
        }
        Ok(())
    }

    /// Returns the log index of the `LoadBegin` of the bulk load in progress, as of the applied
    /// position.
    pub fn load_under_way(&self) -> Option<u64> {
        self.0.current.load().state.load.as_ref().map(|load| load.index)
    }

    /// Returns whether a store for `load` is still of use. A node that has reached the commit
    /// without one fetches a snapshot instead.
    pub fn awaits_load(&self, load: u64) -> bool {
        self.load_under_way() == Some(load) && *self.0.missed_load.lock() != Some(load)
    }

    /// Returns whether a bulk load's store awaits its log entry. Only then can
    /// [`Directory::apply`] change what the next start finds, without a checkpoint.
    ///
    /// # Errors
    /// Fails if the folder cannot be read.
    pub fn has_staged_load(&self) -> Result<bool, DirectoryError> {
        install::exists(&*self.0.files, &self.0.folder, Source::Load)
    }

    /// Returns a writer that builds a store from the bundle of the bulk load that began at log
    /// index `load`.
    ///
    /// # Errors
    /// Fails if the store cannot be created.
    pub fn begin_load(&self, load: u64) -> Result<LoadWriter, DirectoryError> {
        Ok(LoadWriter::new(load, self.begin_store(Source::Load)?))
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::Node;
    use bytes::Bytes;
    use std::path::Path;
    use std::{fs, sync::mpsc, thread};

    #[test]
    fn a_waiting_apply_runs_between_two_steps_of_a_compaction() {
        let (mut node, mut overtaken) = (Node::new(), 0);
        for _ in 0..20 {
            let (entry, directory) = (node.entry(Bytes::new()), node.directory.clone());
            node.log.push(entry.clone());
            let (position, (sender, started)) = (entry.position, mpsc::channel());
            let step = node.directory.0.usable.lock();
            let apply = thread::spawn(move || {
                sender.send(fs::read_link("/proc/thread-self").unwrap()).unwrap();
                directory.apply(&[entry]).unwrap();
            });
            // The lock can only be handed to a thread that already sleeps on it.
            let stat = Path::new("/proc").join(started.recv().unwrap()).join("stat");
            while !fs::read_to_string(&stat).unwrap().contains(") S ") {
                thread::yield_now();
            }
            drop(step);
            let next_step = node.directory.0.usable.lock();
            overtaken += u32::from(node.directory.applied_position() != Some(position));
            drop(next_step);
            apply.join().unwrap();
        }
        // Rarely, the thread sleeps for something other than the writer lock.
        assert!(overtaken <= 2, "{overtaken} of 20 were overtaken");
    }
}
