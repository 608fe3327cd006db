//! Streams a snapshot of the directory, and restores a new directory from such a stream.
//!
//! A snapshot is a [`bundle`] of all trees. Its description is "snapshot" followed by the applied
//! position: the byte 1 and 24 bytes, or the byte 0 if nothing was applied. Chunks may be split
//! anywhere.
//!
//! To install a snapshot into an open directory, see [`SnapshotWriter`](crate::SnapshotWriter).

use super::bundle::{self, Assembled, Assembler, Framer};
use super::install;
use crate::error::{BundleError, DirectoryError};
use crate::state::applied::{Applied, label};
use crate::state::counters::{LoadUnderWay, State};
use crate::tree::position::LogPosition;
use crate::tree::tables::{self, META};
use bindery_store::{FileSystem, Loan, Store, StoreOptions, TreeId, View};
use std::path::Path;
use std::sync::Arc;

const ABOUT: &[u8] = b"snapshot";

/// Returns the bundle description of a snapshot taken at `applied`.
pub(crate) fn about(applied: Option<LogPosition>) -> Vec<u8> {
    let mut about = ABOUT.to_vec();
    about.push(u8::from(applied.is_some()));
    about.extend(applied.iter().flat_map(|position| position.encode()));
    about
}

/// Returns the position in the description that [`about`] has made.
pub(crate) fn position_in(about: &[u8]) -> Option<LogPosition> {
    LogPosition::parse(about.strip_prefix(ABOUT)?.strip_prefix(&[1])?)
}

/// Streams one version of the directory as a bundle.
pub struct SnapshotReader {
    view: View,
    applied: Applied,
    /// The remaining trees, in reverse order.
    trees: Vec<TreeId>,
    /// The current tree and the last key read from it.
    at: Option<(TreeId, Vec<u8>)>,
    /// Encoded bytes. Those from `returned` onwards have not been returned yet.
    pending: Vec<u8>,
    returned: usize,
    /// Makes room for a large value, for as long as it is pending.
    loan: Option<Loan>,
    /// `None` once the whole bundle has been encoded.
    framer: Option<Framer>,
}

impl SnapshotReader {
    pub(crate) fn new(view: View, applied: Applied) -> Result<SnapshotReader, DirectoryError> {
        let mut trees = view.trees()?;
        trees.sort_by_key(|tree| std::cmp::Reverse(tree.0));
        let framer = Some(Framer::new(&about(applied.position)));
        Ok(SnapshotReader { view, applied, trees, at: None, pending: bundle::head(1), returned: 0, loan: None, framer })
    }

    /// Returns the log position and membership of the snapshot.
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Returns the next 1 to `max_bytes` bytes, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn next_chunk(&mut self, max_bytes: usize) -> Result<Option<Vec<u8>>, DirectoryError> {
        let max_bytes = max_bytes.max(1);
        if self.pending.len() - self.returned < max_bytes {
            self.pending = self.pending.split_off(std::mem::take(&mut self.returned));
            self.loan = None;
            while self.pending.len() < max_bytes && self.framer.is_some() {
                self.fill(max_bytes)?;
            }
        }
        let rest = &self.pending[self.returned..];
        let chunk = rest[..max_bytes.min(rest.len())].to_vec();
        self.returned += chunk.len();
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }

    /// Encodes records until `max_bytes` are pending or the current tree ends. Ends the bundle if
    /// no tree is left.
    fn fill(&mut self, max_bytes: usize) -> Result<(), DirectoryError> {
        let SnapshotReader { view, trees, at, pending, loan, framer, .. } = self;
        let (tree, after) = match at.take() {
            Some((tree, last)) => (tree, Some(last)),
            None => match trees.pop() {
                Some(tree) => (tree, None),
                None => {
                    if let Some(framer) = framer.take() {
                        let Ok(_) = framer.end(|items| seal_into(pending, items));
                        pending.extend_from_slice(&bundle::tail());
                    }
                    return Ok(());
                }
            },
        };
        let Some(framer) = framer else { return Ok(()) };
        let mut cursor = view.cursor(tree).keys_only();
        let mut found = match &after {
            None => cursor.seek_first()?,
            Some(last) => cursor.seek(last)? && (cursor.key() != last.as_slice() || cursor.next()?),
        };
        while found {
            let value_bytes = cursor.value_bytes()?;
            if value_bytes >= Loan::UNIT_BYTES {
                // The cursor has one copy, and `pending` gets another.
                *loan = view.lend(2 * value_bytes);
                pending.reserve(value_bytes + Loan::UNIT_BYTES);
            }
            cursor.load_value()?;
            let Ok(()) = framer.push(tree, cursor.key(), cursor.value(), |items| seal_into(pending, items));
            if pending.len() >= max_bytes {
                *at = Some((tree, cursor.key().to_vec()));
                break;
            }
            found = cursor.next()?;
        }
        Ok(())
    }
}

/// Creates a new directory from a snapshot. It keeps the entries, schema, settings and indexes,
/// but not the old cluster's log position, membership or sessions.
pub struct Restore {
    store: Store,
    assembler: Assembler,
}

impl Restore {
    /// Starts a restore in `folder`, which must be empty or absent. An interrupted restore cannot
    /// be resumed.
    ///
    /// # Errors
    /// Fails if the folder or the store cannot be created.
    pub fn begin(files: Arc<dyn FileSystem>, folder: &Path, options: StoreOptions) -> Result<Restore, DirectoryError> {
        let failed = |source| DirectoryError::File { what: format!("creating {}", folder.display()), source };
        files.create_dir_all(folder).map_err(failed)?;
        let store = Store::open(files, &install::store_path(folder), options)?;
        let assembler = Assembler::new(&store);
        Ok(Restore { store, assembler })
    }

    /// Consumes the next bytes of the snapshot.
    ///
    /// # Errors
    /// Fails if the snapshot is malformed or the store cannot be written.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), DirectoryError> {
        self.assembler.chunk(bytes)
    }

    /// Makes the new directory durable and returns the snapshot's log index. `applied` receives
    /// that index and returns the position and membership that the new directory starts with.
    ///
    /// # Errors
    /// Fails if the input is not a complete snapshot of a bootstrapped directory, or if the store
    /// cannot be written.
    pub fn finish(self, applied: impl FnOnce(u64) -> Applied) -> Result<u64, DirectoryError> {
        let Assembled { mut txn, about: said, .. } = self.assembler.finish()?;
        let mut state = State::load(&txn)?;
        if said != about(state.applied) || !state.founded {
            return Err(BundleError("this is not a backup of a complete directory".to_owned()).into());
        }
        let index = state.applied.map_or(0, |position| position.index);
        for key in tables::keys_with_prefix(&txn, META, tables::membership_prefix())? {
            txn.delete(META, &key)?;
        }
        let Applied { position, membership } = applied(index);
        if let Some((position, bytes)) = membership {
            txn.put(META, &tables::membership_key(position.index), &[&position.encode()[..], &bytes].concat())?;
        }
        state.sessions.close_all();
        State { applied: position, load: None, ..state }.save(&mut txn)?;
        LoadUnderWay::save(None, &mut txn)?;
        txn.commit(&label(position))?;
        install::make_durable(self.store, position)?;
        Ok(index)
    }
}

fn seal_into(pending: &mut Vec<u8>, items: &[u8]) -> Result<(), !> {
    pending.extend_from_slice(&bundle::seal(0, items));
    Ok(())
}
