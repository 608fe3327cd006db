//! Answers `(memberOf=GROUP)` for many entries from the ids of the group's members.
//!
//! Otherwise each entry's DN is built, normalised and looked up in an index.

use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use std::cell::{OnceCell, RefCell};

/// The groups that one search asks about this way. Each test compares their names.
const GROUPS_MAX: usize = 32;

/// A cache of members.
pub(crate) trait MemberSource {
    /// Returns exactly the entries that `group` lists, if that takes no reading of its values.
    fn known_members(&self, group: u64) -> Result<Option<IdSet>, DirectoryError>;
}

/// A group's normalised DN, and its members if they are known.
type Named = (Vec<u8>, Option<IdSet>);

/// The members of the groups that a filter names, in one version.
pub(super) struct KnownMembers<'a> {
    source: &'a dyn MemberSource,
    /// The entry that was tested first. A login tests no other, and needs no list of members.
    first: OnceCell<u64>,
    groups: RefCell<Vec<Named>>,
}

impl<'a> KnownMembers<'a> {
    pub(super) fn new(source: &'a dyn MemberSource) -> Self {
        KnownMembers { source, first: OnceCell::new(), groups: RefCell::default() }
    }

    /// Returns whether the group named `key` lists the entry `id`, or `None` if that is not known.
    /// `find` returns the group, unless it has members that it does not list.
    pub(super) fn lists(
        &self,
        key: &[u8],
        id: u64,
        find: impl FnOnce() -> Result<Option<u64>, DirectoryError>,
    ) -> Result<Option<bool>, DirectoryError> {
        if *self.first.get_or_init(|| id) == id {
            return Ok(None);
        }
        let mut groups = self.groups.borrow_mut();
        let at = groups.iter().position(|(own, _)| own == key).unwrap_or(groups.len());
        if at == groups.len() && at < GROUPS_MAX {
            groups.push((key.to_vec(), find()?.map_or(Ok(None), |group| self.source.known_members(group))?));
        }
        Ok(groups.get(at).and_then(|(_, members)| members.as_ref()).map(|members| members.contains(id)))
    }
}
