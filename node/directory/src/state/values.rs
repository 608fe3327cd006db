//! Scans the entries that have an attribute, for health checks.

use super::view::ReadView;
use crate::error::DirectoryError;
use crate::tree::tables::ID2ENTRY;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::AttrId;

impl ReadView {
    /// Calls `visit` with each entry that has values of `attribute`, in id order, until it returns
    /// false. Skips out-of-line values, such as the members of huge groups.
    ///
    /// # Errors
    /// Fails if the store cannot be read or an entry is malformed.
    pub fn each_with_attribute(
        &self,
        attribute: AttrId,
        visit: &mut dyn FnMut(&StoredEntry<'_>) -> bool,
    ) -> Result<(), DirectoryError> {
        let mut cursor = self.store.cursor(ID2ENTRY);
        let mut valid = cursor.seek(&[])?;
        while valid {
            let entry = StoredEntry::parse(cursor.value())
                .map_err(|error| DirectoryError::inconsistent(format!("an entry: {error}")))?;
            if entry.values_of(attribute).next().is_some() && !visit(&entry) {
                return Ok(());
            }
            valid = cursor.next()?;
        }
        Ok(())
    }
}
