//! Step 3 of a bulk load: walks the sorted DNs to find each entry's parent.

use super::ahead::Ahead;
use super::checker::{Checked, NameRecord};
use super::merge::Merged;
use super::trees::{Source, Trees};
use super::unique::Duplicates;
use super::{Ordinals, Problem, SortSpace, damaged};
use crate::command::LoadTerms;
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::tree::naming_context;
use crate::tree::tables::{self, ParentRecord, ROOT_ID};
use bindery_model::dn::NormDn;
use bindery_store::Sorter;

/// An entry on the ancestor stack. More of its descendants may follow.
struct Above {
    /// Length of its sort key, which is a prefix of `Tree::name`.
    name_bytes: usize,
    id: u64,
    parent: u64,
    children: u64,
}

/// Finds the parent of each entry, and rejects duplicates and orphans.
pub struct Resolver {
    names: Merged<Ahead>,
    first_id: u64,
    source: Source,
    tree: Tree,
}

/// The hierarchy derived from the DNs so far.
struct Tree {
    /// Records of the `PARENT` tree.
    parents: Sorter,
    /// Records of the `DN` tree.
    names: Sorter,
    /// The ancestor stack, topmost entry first.
    above: Vec<Above>,
    /// The sort key of the last accepted entry.
    name: Vec<u8>,
    naming_contexts: u64,
    entries: u64,
    end_id: u64,
    rejected: Ordinals,
    /// Entries that violate a uniqueness constraint.
    duplicates: Duplicates,
}

impl Resolver {
    /// Creates a resolver from the output of all checkers.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be read or a thread cannot be started.
    pub fn new(terms: &LoadTerms, all: Vec<Checked>, sort_space: &SortSpace) -> Result<Resolver, DirectoryError> {
        let (mut names, mut unique, mut source) = (Vec::new(), Vec::new(), Source::default());
        for checked in all {
            names.push(checked.names);
            unique.extend(checked.unique);
            source.postings.push(checked.postings);
            source.values.push(checked.values);
        }
        let sorter =
            |name: &str| Sorter::new(sort_space.files.clone(), sort_space.path(name), sort_space.budget_bytes / 2);
        let tree = Tree {
            parents: sorter(".parents"),
            names: sorter(".tree"),
            above: Vec::new(),
            name: Vec::new(),
            naming_contexts: 0,
            entries: 0,
            end_id: terms.first_id + terms.first_ordinal,
            rejected: Ordinals::default(),
            // All entries come through the sorter, so no other one can have a value.
            duplicates: Duplicates::find(unique, |_, _, _| Ok(false))?,
        };
        Ok(Resolver { names: Merged::ahead(names)?, first_id: terms.first_id, source, tree })
    }

    /// Walks all DNs. Calls `taken` for each accepted entry and `refuse` for each rejected one.
    /// `refuse` can abort the walk by returning an error.
    ///
    /// # Errors
    /// Fails if `refuse` fails, or on an I/O error in a temporary file.
    pub fn run<E: From<DirectoryError>>(
        mut self,
        sort_space: &SortSpace,
        mut refuse: impl FnMut(Problem) -> Result<(), E>,
        mut taken: impl FnMut(),
    ) -> Result<Trees, E> {
        while let Some((name, value)) = self.names.next()? {
            let record = NameRecord::read(value)?;
            // The id range must cover rejected entries, because they have postings too.
            self.tree.end_id = self.tree.end_id.max(self.first_id + record.ordinal + 1);
            match self.tree.take(name, &record, self.first_id)? {
                None => taken(),
                Some(error) => {
                    let dn = String::from_utf8_lossy(record.dn).into_owned();
                    refuse(Problem { line: record.line, dn, error })?;
                    self.tree.rejected.insert(record.ordinal);
                }
            }
        }
        let mut tree = self.tree;
        tree.leave(0)?;
        let root = ParentRecord { parent: ROOT_ID, children: tree.naming_contexts };
        let failed = DirectoryError::from;
        tree.parents.push(&tables::id_key(ROOT_ID), &root.encode()).map_err(failed)?;
        Ok(Trees {
            source: self.source,
            parents: tree.parents.finish().map_err(failed)?,
            names: tree.names.finish().map_err(failed)?,
            rejected: tree.rejected,
            first_id: self.first_id,
            end_id: tree.end_id,
            entries: tree.entries,
            sort_space: sort_space.clone(),
        })
    }
}

impl Tree {
    /// Adds an entry to the hierarchy, or returns the reason for rejecting it.
    fn take(&mut self, name: &[u8], record: &NameRecord<'_>, first_id: u64) -> Result<Option<OpError>, DirectoryError> {
        let common = self.above.iter().take_while(|above| name.starts_with(&self.name[..above.name_bytes])).count();
        if common > 0 && self.above[common - 1].name_bytes == name.len() {
            return Ok(Some(OpError::new(OpErrorKind::EntryAlreadyExists, "the entry stands twice in the input")));
        }
        if let Some(refused) = self.duplicates.refusal(record.ordinal) {
            return Ok(Some(refused));
        }
        self.leave(common)?;
        let (parent, leaf) = match self.above.last_mut() {
            None if record.parent_bytes == 0 => {
                self.naming_contexts += 1;
                let norm = NormDn::from_key(name).ok_or_else(damaged)?;
                (ROOT_ID, tables::dn_key(ROOT_ID, &naming_context::suffix_rdn_key(&norm)))
            }
            Some(above) if record.parent_bytes == above.name_bytes => {
                above.children += 1;
                (above.id, tables::dn_key(above.id, &name[above.name_bytes..]))
            }
            _ => {
                let what = "the parent of the entry does not exist";
                return Ok(Some(OpError::new(OpErrorKind::NoSuchObject, what)));
            }
        };
        let id = first_id + record.ordinal;
        self.names.push(&leaf, &tables::id_key(id))?;
        self.entries += 1;
        self.name.clear();
        self.name.extend_from_slice(name);
        self.above.push(Above { name_bytes: name.len(), id, parent, children: 0 });
        Ok(None)
    }

    /// Pops all but the first `common` ancestors and writes their parent records. Their child
    /// counts are now final.
    fn leave(&mut self, common: usize) -> Result<(), DirectoryError> {
        for Above { id, parent, children, .. } in self.above.drain(common..) {
            self.parents.push(&tables::id_key(id), &ParentRecord { parent, children }.encode())?;
        }
        Ok(())
    }
}
