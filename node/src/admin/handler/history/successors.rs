//! Notices that an LDIF would revert a change on another entry, which has since taken the name.

use std::collections::BTreeSet;

use bindery_directory::history::{ChangeRecord, RecordKind};
use bindery_directory::{DirectoryError, ReadView};
use bindery_model::dn::NormDn;

/// The entries that an LDIF has moved away from their present names so far, or deleted.
#[derive(Default)]
pub struct Displaced(BTreeSet<u64>);

impl Displaced {
    /// Returns whether the revert of `record` would find another entry under its DN. It must see
    /// the records in the order of the LDIF.
    pub fn finds_successor(&mut self, record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
        let is_taken = self.is_taken(record, view)?;
        if matches!(record.kind(), RecordKind::Add | RecordKind::Rename) {
            self.0.insert(record.entry_id);
        }
        Ok(is_taken)
    }

    fn is_taken(&self, record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
        let Some(name) = NormDn::parse(&record.dn, view.schema()) else { return Ok(false) };
        let Some(id) = view.id_of(&name)?.filter(|id| *id != record.entry_id) else { return Ok(false) };
        // An entry from a backup is the same one under a new id.
        if view.stored_values(id, "entryUUID")?.contains(&record.uuid) {
            return Ok(false);
        }
        for name in std::iter::successors(Some(name), NormDn::parent) {
            if view.id_of(&name)?.is_some_and(|id| self.0.contains(&id)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
