//! A stored entry together with its out-of-line values, for filters to evaluate.

use super::out_of_line;
use super::records::Records;
use super::stored;
use super::tables::{self, ID2ENTRY};
use crate::error::DirectoryError;
use bindery_model::entry::AttributeDescription;
use bindery_model::entry_codec::{StoredAttribute, StoredEntry};
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};
use std::cell::RefCell;

/// A stored entry that reads its out-of-line values on demand.
pub(crate) struct FullEntry<'a, R> {
    pub(crate) records: &'a R,
    pub(crate) schema: &'a Schema,
    pub(crate) id: u64,
    entry: &'a StoredEntry<'a>,
    /// Whether [`EntryValues::any_equal`] hides the values that it scans in vain from the visitor,
    /// and so from the filter's budget. Assertions do that below feature level 10.
    pub(crate) scans_for_free: bool,
    /// Holds a store error, which the methods of [`EntryValues`] cannot return.
    failed: RefCell<Option<DirectoryError>>,
}

impl<'a, R: Records> FullEntry<'a, R> {
    pub(crate) fn new(records: &'a R, schema: &'a Schema, id: u64, entry: &'a StoredEntry<'a>) -> FullEntry<'a, R> {
        FullEntry { records, schema, id, entry, scans_for_free: false, failed: RefCell::new(None) }
    }

    /// Returns the store error, if one occurred. The caller must then discard the filter's result.
    pub(crate) fn failure(self) -> Option<DirectoryError> {
        self.failed.into_inner()
    }

    /// Converts `result` to an option, and saves its error for [`Self::failure`].
    pub(crate) fn kept<T>(&self, result: Result<T, DirectoryError>) -> Option<T> {
        result.map_err(|error| *self.failed.borrow_mut() = Some(error)).ok()
    }

    /// Like `any_value`, but may skip values whose normalised form does not begin with `start`.
    pub(crate) fn any_starting(
        &self,
        test: &AttributeTest,
        start: &[u8],
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> bool {
        self.entry.any_value(test, &mut |_, value| visit(value))
            || self.any_out_of_line(test, |attribute| {
                let prefix = tables::value_key_prefix(&out_of_line::prefix_of(self.id, &attribute), start);
                out_of_line::any_value(self.records, &prefix, &mut visit)
            })
    }

    /// Like `any_value`, but skips the values that `is_visible` rejects.
    pub(crate) fn any_visible(
        &self,
        test: &AttributeTest,
        is_visible: impl Fn(&AttributeDescription, &[u8]) -> bool,
        visit: &mut dyn FnMut(AttrId, &[u8]) -> bool,
    ) -> bool {
        self.entry.attributes().filter(|own| test.looks_at(own)).any(|own| {
            let description = own.description();
            let visit = |value: &[u8]| is_visible(&description, value) && visit(own.id(), value);
            match own.out_of_line() {
                None => own.values().any(visit),
                Some(_) => self.kept(out_of_line::any_of(self.records, self.id, &own, visit)).unwrap_or(false),
            }
        })
    }

    /// Calls `any` with each out-of-line attribute that `test` covers, until it returns true.
    fn any_out_of_line(
        &self,
        test: &AttributeTest,
        mut any: impl FnMut(StoredAttribute<'_>) -> Result<bool, DirectoryError>,
    ) -> bool {
        if !self.entry.has_out_of_line() {
            return false;
        }
        let mut tested = self.entry.out_of_line().map(|(attribute, _)| attribute);
        tested.any(|attribute| test.looks_at(&attribute) && self.kept(any(attribute)).unwrap_or(false))
    }
}

impl<R: Records> EntryValues for FullEntry<'_, R> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.entry.any_value(test, visit)
            || self.any_out_of_line(test, |attribute| {
                out_of_line::any_of(self.records, self.id, &attribute, |value| visit(attribute.id(), value))
            })
    }

    fn any_length(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, usize) -> bool) -> bool {
        self.entry.any_length(test, visit)
            || self.any_out_of_line(test, |attribute| {
                let prefix = out_of_line::prefix_of(self.id, &attribute);
                out_of_line::any_record(self.records, &prefix, |cursor| {
                    Ok(visit(attribute.id(), cursor.value_bytes()?))
                })
            })
    }

    fn any_equal(
        &self,
        test: &AttributeTest,
        rule: MatchingRule,
        key: &[u8],
        visit: &mut dyn FnMut(AttrId, &[u8]) -> bool,
    ) -> bool {
        self.entry.any_value(test, visit)
            || self.any_out_of_line(test, |attribute| {
                let visit = |value: &[u8]| visit(attribute.id(), value);
                let own = self.schema.attribute_by_id(attribute.id()).and_then(|own| own.equality);
                if own != Some(rule) && !self.scans_for_free {
                    return out_of_line::any_of(self.records, self.id, &attribute, visit);
                }
                out_of_line::any_equal(self.records, self.id, &attribute, (rule, key), self.schema, visit)
            })
    }
}

/// Calls `visit` with the entry `id`, which must exist.
pub(crate) fn read<R: Records, T>(
    records: &R,
    schema: &Schema,
    id: u64,
    visit: impl FnOnce(&FullEntry<'_, R>) -> Result<T, DirectoryError>,
) -> Result<T, DirectoryError> {
    let read = read_if_present(records, schema, id, visit)?;
    read.ok_or_else(|| DirectoryError::inconsistent(format!("entry {id} is missing")))
}

/// Calls `visit` with the entry `id`, if it exists.
pub(crate) fn read_if_present<R: Records, T>(
    records: &R,
    schema: &Schema,
    id: u64,
    visit: impl FnOnce(&FullEntry<'_, R>) -> Result<T, DirectoryError>,
) -> Result<Option<T>, DirectoryError> {
    // A copy, because `visit` reads other pages.
    let Some(bytes) = records.record(ID2ENTRY, &tables::id_key(id), <[u8]>::to_vec)? else { return Ok(None) };
    let entry = stored::parse(id, &bytes)?;
    let values = FullEntry::new(records, schema, id, &entry);
    let result = visit(&values)?;
    values.failure().map_or(Ok(Some(result)), Err)
}
