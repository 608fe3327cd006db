//! Step 4 of a bulk load: emits all records that the joiner has not emitted.

use super::ahead::Ahead;
use super::checker::by_tree;
use super::entries::Joined;
use super::later::Later;
use super::merge::{Merged, SortedRecords};
use super::postings::{self, SORTERS};
use super::{Ordinals, SortSpace, damaged};
use crate::error::DirectoryError;
use crate::state::view::ReadView;
use crate::tree::tables::{self, DN, ID2ENTRY, PARENT, ParentRecord, ROOT_ID, VALUES};
use bindery_model::entry_codec::StoredEntry;
use bindery_store::{Sorted, Spool, Spooled, TreeId};
use std::sync::Arc;

/// The sorted postings and out-of-line values, with one element per checker.
#[derive(Default)]
pub(super) struct Source {
    pub(super) postings: Vec<Vec<Later<Sorted>>>,
    pub(super) values: Vec<Sorted>,
}

/// The sorted contents of the trees, ready to be emitted.
pub struct Trees {
    pub(super) source: Source,
    pub(super) parents: Sorted,
    pub(super) names: Sorted,
    pub(super) rejected: Ordinals,
    pub(super) first_id: u64,
    pub(super) end_id: u64,
    pub(super) entries: u64,
    pub(super) sort_space: SortSpace,
}

impl Trees {
    /// Returns the first entry id that is free after the load.
    pub fn next_id(&self) -> u64 {
        self.end_id
    }

    /// Returns the number of accepted entries.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Returns the number of trees that a load builds: one per index, plus `ID2ENTRY`, `DN`,
    /// `PARENT` and `VALUES`.
    pub fn count(view: &ReadView) -> usize {
        by_tree(view.indexes()).len() + 4
    }

    /// Splits the trees into [`PARTS_MAX`](crate::bundle::PARTS_MAX) parts that can be emitted in
    /// parallel. The first part continues the joiner's output.
    pub fn parts(self, joined: Joined) -> Vec<Part> {
        let Trees { source: Source { postings, values }, parents, names, first_id, end_id, sort_space, .. } = self;
        let (ids, rejected) = ((first_id, end_id), Arc::new(self.rejected));
        let named = Named { joined, parents, names, values, first_id, rejected: rejected.clone(), sort_space };
        let mut parts = vec![Part(Content::Named(Box::new(named)))];
        let mut postings: Vec<_> = postings.into_iter().map(Vec::into_iter).collect();
        for _ in 0..SORTERS {
            let postings = postings.iter_mut().filter_map(Iterator::next).collect();
            parts.push(Part(Content::Postings { postings, ids, rejected: rejected.clone() }));
        }
        parts
    }
}

/// The trees that make up one part of the bundle.
pub struct Part(Content);

enum Content {
    Named(Box<Named>),
    /// The index trees of one posting sorter.
    Postings {
        postings: Vec<Later<Sorted>>,
        ids: (u64, u64),
        rejected: Arc<Ordinals>,
    },
}

/// The trees other than indexes: the rest of `ID2ENTRY`, then `DN`, `PARENT` and `VALUES`.
struct Named {
    joined: Joined,
    parents: Sorted,
    names: Sorted,
    values: Vec<Sorted>,
    first_id: u64,
    rejected: Arc<Ordinals>,
    sort_space: SortSpace,
}

impl Part {
    /// Calls `emit` with every record, tree by tree and in key order. `view` must be the view that
    /// the checkers used.
    ///
    /// # Errors
    /// Fails if `emit` fails, or on an I/O error in a temporary file.
    pub fn run<E: From<DirectoryError>>(
        self,
        view: &ReadView,
        mut emit: impl FnMut(TreeId, &[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        match self.0 {
            Content::Named(named) => named.run(emit),
            Content::Postings { postings, ids, rejected } => {
                let indexes = by_tree(view.indexes());
                postings::emit_all(postings, ids, &rejected, |place, key, value| {
                    let (index, _) = indexes.get(place).ok_or_else(damaged)?;
                    emit(index.tree, key, value)
                })
            }
        }
    }
}

impl Named {
    fn run<E: From<DirectoryError>>(
        mut self,
        mut emit: impl FnMut(TreeId, &[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        match self.joined.rest.take() {
            None => {
                emit_records(DN, self.names, &mut emit)?;
                emit_parents(self.parents, self.joined, &mut emit)?;
            }
            Some(rest) => {
                let parents = emit_rest(rest, self.joined.end_id, self.parents, &self.sort_space, &mut emit)?;
                emit_records(DN, self.names, &mut emit)?;
                emit_parents(parents, self.joined, &mut emit)?;
            }
        }
        let mut values = Merged::new(self.values)?;
        while let Some((key, value)) = values.next()? {
            let id = key.get(..8).and_then(tables::parse_u64).ok_or_else(damaged)?;
            if !self.rejected.contains(id - self.first_id) {
                emit(VALUES, key, value)?;
            }
        }
        Ok(())
    }
}

fn emit_records<E: From<DirectoryError>>(
    tree: TreeId,
    mut records: impl SortedRecords,
    emit: &mut impl FnMut(TreeId, &[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    while records.advance().map_err(DirectoryError::from)? {
        let (key, value) = records.record();
        emit(tree, key, value)?;
    }
    Ok(())
}

/// Emits the `PARENT` tree, and verifies the parents that the joiner assigned.
fn emit_parents<E: From<DirectoryError>>(
    mut parents: impl SortedRecords,
    mut joined: Joined,
    emit: &mut impl FnMut(TreeId, &[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    while parents.advance().map_err(DirectoryError::from)? {
        let (key, value) = parents.record();
        let id = tables::parse_u64(key).ok_or_else(damaged)?;
        joined.confirm(id, &ParentRecord::parse(value).ok_or_else(damaged)?);
        emit(PARENT, key, value)?;
    }
    if joined.is_confirmed() { Ok(()) } else { Err(damaged().into()) }
}

/// Emits the spooled entries, starting at `first_id`, with their parent ids filled in. An entry
/// without a parent record was rejected and is skipped. Returns a copy of `parents` for a second
/// pass.
fn emit_rest<E: From<DirectoryError>>(
    rest: Spooled,
    first_id: u64,
    mut parents: Sorted,
    sort_space: &SortSpace,
    emit: &mut impl FnMut(TreeId, &[u8], &[u8]) -> Result<(), E>,
) -> Result<Spooled, E> {
    let failed = DirectoryError::from;
    let mut again = Spool::new(sort_space.files.clone(), sort_space.path(".again")).map_err(failed)?;
    let mut rest = Ahead::new(rest).map_err(failed)?;
    let mut joined = Vec::new();
    while let Some((id, record)) = parents.next().map_err(failed)? {
        again.push(id, record).map_err(failed)?;
        if tables::parse_u64(id).is_none_or(|id| id == ROOT_ID || id < first_id) {
            continue;
        }
        let parent = ParentRecord::parse(record).ok_or_else(damaged)?.parent;
        let entry = loop {
            if !rest.advance().map_err(failed)? {
                return Err(damaged().into());
            }
            match rest.record() {
                (own, entry) if own == id => break entry,
                (own, _) if own < id => {}
                _ => return Err(damaged().into()),
            }
        };
        StoredEntry::moved(entry, parent, &mut joined).map_err(|_| damaged())?;
        emit(ID2ENTRY, id, &joined)?;
    }
    Ok(again.finish().map_err(failed)?)
}
