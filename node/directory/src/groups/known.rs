//! Remembers how to test many entries for the groups that a filter names.
//!
//! Otherwise each entry's DN is built, normalised and looked up in an index.

use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use std::cell::{OnceCell, RefCell};

/// The groups that one search asks about this way. Each test compares their names.
const GROUPS_MAX: usize = 32;

/// Whether the members of a group's members count too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    Direct,
    Nested,
}

/// A cache of members.
pub(crate) trait MemberSource {
    /// Returns exactly the entries that `group` lists, if that takes no reading of its values.
    fn known_members(&self, group: u64, depth: Depth) -> Result<Option<IdSet>, DirectoryError>;
}

/// The members of a group.
pub(super) enum Known {
    Listed(IdSet),
    /// They are those that the URLs of this group select.
    Selected(u64),
}

/// A group's normalised DN, and its members if they are known.
type Named = (Vec<u8>, Depth, Option<Known>);

/// The members of the groups that a filter names, in one version.
pub(super) struct KnownMembers<'a> {
    pub(super) source: &'a dyn MemberSource,
    /// The entry that was tested first. A login tests no other, and needs no list of members.
    first: OnceCell<u64>,
    groups: RefCell<Vec<Named>>,
}

impl<'a> KnownMembers<'a> {
    pub(super) fn new(source: &'a dyn MemberSource) -> Self {
        KnownMembers { source, first: OnceCell::new(), groups: RefCell::default() }
    }

    /// Returns whether the group named `key` contains the entry `id`, or `None` if that is not
    /// known. Calls `learn` once per group, and `selects` for a [`Known::Selected`].
    pub(super) fn contains(
        &self,
        (key, depth): (&[u8], Depth),
        id: u64,
        learn: impl FnOnce() -> Result<Option<Known>, DirectoryError>,
        selects: impl FnOnce(u64) -> Result<bool, DirectoryError>,
    ) -> Result<Option<bool>, DirectoryError> {
        if *self.first.get_or_init(|| id) == id {
            return Ok(None);
        }
        let mut groups = self.groups.borrow_mut();
        let at = groups.iter().position(|own| own.0 == key && own.1 == depth).unwrap_or(groups.len());
        if at == groups.len() && at < GROUPS_MAX {
            groups.push((key.to_vec(), depth, learn()?));
        }
        Ok(match groups.get(at).and_then(|(.., known)| known.as_ref()) {
            Some(Known::Listed(members)) => Some(members.contains(id)),
            Some(Known::Selected(group)) => Some(selects(*group)?),
            None => None,
        })
    }
}
