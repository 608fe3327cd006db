//! Traverses a subtree for an export, parents before children.
//!
//! Siblings are ordered by normalised RDN, so the order depends only on the directory's content.
//! Memory use grows with the depth of the tree, not with its size.

use crate::error::{DirectoryError, OpError};
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::out_of_line;
use crate::tree::tables::{self, DN, ID2ENTRY, ROOT_ID};
use bindery_model::entry_codec::{StoredAttribute, StoredEntry};
use std::collections::VecDeque;

/// The number of children to fetch with one seek in the `DN` tree.
const CHILDREN_PER_SEEK: usize = 256;

/// The unvisited children of one entry.
struct Level {
    parent: u64,
    /// DN of the parent; empty for the root.
    dn: String,
    listed: VecDeque<u64>,
    /// The key at which listing resumes, or `None` once all children have been listed.
    next_key: Option<Vec<u8>>,
}

/// The entry that a walk is visiting.
pub struct WalkedEntry<'a> {
    view: &'a ReadView,
    pub(crate) id: u64,
    entry: StoredEntry<'a>,
}

impl<'a> WalkedEntry<'a> {
    /// Returns the entry's attributes. Read their values with [`WalkedEntry::values`], which
    /// includes out-of-line values.
    pub fn attributes(&self) -> impl Iterator<Item = StoredAttribute<'a>> + use<'a> {
        self.entry.attributes()
    }

    /// Calls `visit` with each value of `attribute`.
    ///
    /// # Errors
    /// Stops at the first error from the store or from `visit`.
    pub fn values<E: From<DirectoryError>>(
        &self,
        attribute: &StoredAttribute<'_>,
        mut visit: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(size) = attribute.out_of_line() else {
            return attribute.values().try_for_each(visit);
        };
        // The values pass through memory one at a time.
        let _loan = self.view.store.lend(size.bytes as usize / (size.count as usize).max(1));
        let mut count = 0;
        let mut failed = None;
        out_of_line::any_of(&self.view.store, self.id, attribute, |value| {
            count += 1;
            failed = visit(value).err();
            failed.is_some()
        })?;
        match failed {
            Some(error) => Err(error),
            None if count != size.count => {
                let what = format!("entry {}: {count} values out of line, not {}", self.id, size.count);
                Err(DirectoryError::inconsistent(what).into())
            }
            None => Ok(()),
        }
    }
}

/// A walk through one version of the directory.
pub struct Walk {
    view: ReadView,
    /// The id and DN of the base, until it has been visited.
    base: Option<(u64, String)>,
    levels: Vec<Level>,
}

impl Walk {
    /// Starts a walk at the entry `base`. An empty `base` covers the whole directory.
    ///
    /// # Errors
    /// Returns `NoSuchObject`, `InvalidDnSyntax` or a store error.
    pub fn new(view: ReadView, base: &str) -> Result<Walk, OpError> {
        let name = Name::parse(base, &view.config.schema)?;
        let mut walk = Walk { view, base: None, levels: Vec::new() };
        match dit::resolve(&walk.view.store, walk.view.config.settings.naming_contexts(), &name.norm)? {
            Resolved::Root => walk.descend(ROOT_ID, String::new()),
            Resolved::Found { id } => {
                let dn = dit::dn_text(&walk.view.store, id)?.unwrap_or_default();
                walk.base = Some((id, dn));
            }
            Resolved::Missing { .. } => {
                return Err(OpError::no_such_object(None, format!("{} does not exist", name.dn)));
            }
        }
        Ok(walk)
    }

    /// Calls `visit` with the next entry and its DN. Returns false at the end of the walk.
    pub fn step(&mut self, visit: &mut dyn FnMut(&str, &WalkedEntry<'_>)) -> Result<bool, DirectoryError> {
        let id = match self.base.take() {
            Some((id, dn)) => {
                self.visit(id, Some(dn), visit)?;
                return Ok(true);
            }
            None => self.next_id()?,
        };
        match id {
            Some(id) => self.visit(id, None, visit)?,
            None => return Ok(false),
        }
        Ok(true)
    }

    fn visit(
        &mut self,
        id: u64,
        dn: Option<String>,
        visit: &mut dyn FnMut(&str, &WalkedEntry<'_>),
    ) -> Result<(), DirectoryError> {
        let missing = || DirectoryError::inconsistent(format!("entry {id} has a name but no content"));
        let bytes = self.view.store.get_vec(ID2ENTRY, &tables::id_key(id))?.ok_or_else(missing)?;
        let entry =
            StoredEntry::parse(&bytes).map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))?;
        let dn = dn.unwrap_or_else(|| match self.levels.last() {
            Some(level) if !level.dn.is_empty() => format!("{},{}", entry.rdn(), level.dn),
            _ => entry.rdn().to_owned(),
        });
        visit(&dn, &WalkedEntry { view: &self.view, id, entry });
        if dit::parent_record(&self.view.store, id)?.is_some_and(|record| record.children > 0) {
            self.descend(id, dn);
        }
        Ok(())
    }

    fn descend(&mut self, parent: u64, dn: String) {
        let next_key = Some(tables::dn_prefix(parent).to_vec());
        self.levels.push(Level { parent, dn, listed: VecDeque::new(), next_key });
    }

    fn next_id(&mut self) -> Result<Option<u64>, DirectoryError> {
        while let Some(level) = self.levels.last_mut() {
            if level.listed.is_empty() {
                list(&self.view, level)?;
            }
            match level.listed.pop_front() {
                Some(id) => return Ok(Some(id)),
                None => {
                    self.levels.pop();
                }
            }
        }
        Ok(None)
    }
}

fn list(view: &ReadView, level: &mut Level) -> Result<(), DirectoryError> {
    let Some(from) = level.next_key.take() else { return Ok(()) };
    let prefix = tables::dn_prefix(level.parent);
    let mut cursor = view.store.cursor(DN);
    let mut valid = cursor.seek(&from)?;
    while valid && cursor.key().starts_with(&prefix) {
        if level.listed.len() == CHILDREN_PER_SEEK {
            level.next_key = Some(cursor.key().to_vec());
            return Ok(());
        }
        let id = tables::parse_u64(cursor.value())
            .ok_or_else(|| DirectoryError::inconsistent("a value of the name tree is no id"))?;
        level.listed.push_back(id);
        valid = cursor.next()?;
    }
    Ok(())
}
