//! Notices that an LDIF would revert a change on another entry, which has since taken the name.

use std::collections::BTreeSet;

use bindery_directory::history::{ChangeRecord, RecordKind};
use bindery_directory::{DirectoryError, ReadView};
use bindery_model::dn::NormDn;

use super::references::uid_differences;

/// The entries that an LDIF has moved away from their present names so far, or deleted.
#[derive(Default)]
pub struct Displaced(BTreeSet<u64>);

impl Displaced {
    /// Warns if the revert of `record` would find another entry under one of its DNs. It must see
    /// the records in the order of the LDIF.
    pub fn warning(&mut self, record: &ChangeRecord, view: &ReadView) -> Result<Option<&'static str>, DirectoryError> {
        let warning = match (self.is_taken(&record.dn, record, view)?, record.kind(), &record.old_dn) {
            (true, RecordKind::Delete, _) => Some(
                "an entry with another entryUUID has this name now, so the add fails, but that entry gets the references",
            ),
            (true, ..) => Some("an entry with another entryUUID has this name now, and the LDIF changes that one"),
            (_, _, Some(old)) if self.is_taken(old, record, view)? => Some(
                "an entry with another entryUUID has its former name now, so the rename fails, and groups may go to it",
            ),
            (_, RecordKind::Delete | RecordKind::Rename, _) if self.is_uid_taken(record, view)? => {
                Some("an entry with another entryUUID has its former uid now, so the two will share their POSIX groups")
            }
            _ => None,
        };
        if matches!(record.kind(), RecordKind::Add | RecordKind::Rename) {
            self.0.insert(record.entry_id);
        }
        Ok(warning)
    }

    fn is_taken(&self, dn: &str, record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
        let Some(name) = NormDn::parse(dn, view.schema()) else { return Ok(false) };
        let Some(id) = view.id_of(&name)?.filter(|id| *id != record.entry_id) else { return Ok(false) };
        if is_restored(id, record, view)? {
            return Ok(false);
        }
        for name in std::iter::successors(Some(name), NormDn::parent) {
            if view.id_of(&name)?.is_some_and(|id| self.0.contains(&id)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_uid_taken(&self, record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
        for uid in uid_differences(record).flat_map(|own| &own.removed) {
            if let Some(id) = view.find_holder("uid", uid, |id| id != record.entry_id && !self.0.contains(&id))?
                && !is_restored(id, record, view)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// An entry from a backup is the same one under a new id.
fn is_restored(id: u64, record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
    Ok(view.stored_values(id, "entryUUID")?.contains(&record.uuid))
}
