//! Reads which entries are groups of which kind, and the values that they list.

use super::repair::Repair;
use super::rules::{GroupKind, GroupRules, Link};
use super::url_index::LastUrls;
use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::index::record::{Kind, record_key};
use crate::index::{IndexTypes, Indexes, posting};
use crate::tree::naming_context::NamingContext;
use crate::tree::records::Records;
use crate::tree::tables::{self, ID2ENTRY};
use crate::tree::{full_entry, stored};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::schema::Schema;
use bindery_store::TreeId;

/// If more entries list a member, the index is the faster way to tell which are groups.
const CLASSES_READ_MAX: u64 = 4;

/// The parts of a version that membership depends on.
pub(crate) struct GroupSource<'a, R> {
    /// In a transaction, the index changes of earlier commands must have been written. During a
    /// tree delete, the indexes still list the groups that it has removed.
    pub(crate) records: &'a R,
    pub(crate) schema: &'a Schema,
    pub(crate) contexts: &'a [NamingContext],
    pub(crate) indexes: &'a Indexes,
    pub(crate) rules: &'a GroupRules,
    pub(crate) repairs: &'a [Repair],
    pub(crate) last_urls: &'a LastUrls,
}

impl<R> Clone for GroupSource<'_, R> {
    fn clone(&self) -> Self {
        GroupSource { ..*self }
    }
}

impl<R: Records> GroupSource<'_, R> {
    /// Returns whether `group` is of a kind that names its members by `link`.
    pub(crate) fn is_linked_by(&self, group: u64, link: Link) -> Result<bool, DirectoryError> {
        let mut kinds = self.rules.kinds.iter().filter(|kind| kind.link == link);
        kinds.try_fold(false, |found, kind| Ok(found || self.is_of_kind(group, kind)?))
    }

    /// Returns those of `ids` that are groups of any kind.
    pub(crate) fn groups_among(&self, ids: &IdSet) -> Result<IdSet, DirectoryError> {
        self.rules.kinds.iter().try_fold(IdSet::Empty, |found, kind| {
            Ok(found.or(&self.those_of_kind(ids, kind, |id| self.is_of_kind(id, kind))?))
        })
    }

    /// Returns the index and the key that list all groups of this kind.
    pub(super) fn class_list(&self, kind: &GroupKind) -> Option<(TreeId, Vec<u8>)> {
        let GroupSource { schema, indexes, rules, .. } = *self;
        let tree = indexes.ready(rules.object_class, IndexTypes::EQUALITY)?;
        Some((tree, record_key(Kind::Equality, schema.object_class_by_id(kind.class)?.oid.as_bytes())))
    }

    /// Returns those of `ids` that are groups of this kind. Asks `is_of_kind` if they are few.
    pub(super) fn those_of_kind(
        &self,
        ids: &IdSet,
        kind: &GroupKind,
        is_of_kind: impl Fn(u64) -> Result<bool, DirectoryError>,
    ) -> Result<IdSet, DirectoryError> {
        if ids.len() > CLASSES_READ_MAX
            && let Some((tree, key)) = self.class_list(kind)
        {
            return Ok(posting::read_within(self.records, tree, &key, ids)?);
        }
        let mut groups = Vec::new();
        for id in ids.iter_from(0) {
            groups.extend(is_of_kind(id)?.then_some(id));
        }
        Ok(IdSet::from_sorted(groups))
    }

    pub(super) fn all_of_kind(&self, kind: &GroupKind) -> Result<IdSet, DirectoryError> {
        let records = self.records;
        if let Some((tree, key)) = self.class_list(kind) {
            return Ok(posting::read(records, tree, &key, 0)?);
        }
        let (mut groups, mut cursor) = (Vec::new(), records.scan(ID2ENTRY));
        let mut found = cursor.seek_first()?;
        while found {
            let id = tables::parse_u64(cursor.key()).unwrap_or_default();
            groups.extend(self.has_class(&stored::parse(id, cursor.value())?, kind).then_some(id));
            found = cursor.next()?;
        }
        Ok(IdSet::from_sorted(groups))
    }

    pub(super) fn is_of_kind(&self, id: u64, kind: &GroupKind) -> Result<bool, DirectoryError> {
        let read = |bytes: &[u8]| Ok(self.has_class(&stored::parse(id, bytes)?, kind));
        self.records.record(ID2ENTRY, &tables::id_key(id), read)?.unwrap_or(Ok(false))
    }

    fn has_class(&self, entry: &StoredEntry<'_>, kind: &GroupKind) -> bool {
        let GroupSource { schema, rules, .. } = *self;
        let mut classes = entry.values_of(rules.object_class).filter_map(|name| schema.object_class_id(name));
        classes.any(|class| schema.is_subclass(class, kind.class))
    }

    pub(super) fn any_listed(
        &self,
        group: u64,
        kind: &GroupKind,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> Result<bool, DirectoryError> {
        let GroupSource { records, schema, .. } = *self;
        let test = AttributeTest::of(kind.attribute, schema);
        let listed = full_entry::read_if_present(records, schema, group, |entry| {
            Ok(entry.any_value(&test, &mut |_, value| visit(value)))
        })?;
        Ok(listed == Some(true))
    }
}
