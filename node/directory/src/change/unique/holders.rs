//! Finds the entries of a domain that hold a value.
//!
//! The equality index supplies the candidates. Unless the domain is the whole directory, each
//! candidate is then tested for membership.

use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::index::idset::IdSet;
use crate::index::maintain::Deltas;
use crate::index::posting;
use crate::index::record::{Kind, record_key};
use crate::index::types::IndexTypes;
use crate::settings::Configuration;
use crate::settings::{Domain, unique_index};
use crate::tree::dit::{self, Resolved};
use crate::tree::records::Records;
use crate::tree::scope::{self, SUBTREE_LISTED, Scope};
use crate::tree::stored;
use crate::tree::tables::ROOT_ID;
use bindery_model::filter::{Assertion, ResolvedFilter};
use bindery_model::schema::{AttrId, ObjectClassId};
use std::collections::BTreeMap;

/// A candidate list up to this length is tested directly, without narrowing it first.
const DIRECT_TEST_MAX: u64 = 64;

/// The state in which holders are looked up.
pub(super) struct Holders<'a, R> {
    /// A view, or a transaction whose buffered index changes are in `deltas`.
    pub(super) records: &'a R,
    pub(super) config: &'a Configuration,
    pub(super) deltas: Option<&'a Deltas>,
    /// The maximum number of candidates to test for one value.
    pub(super) tested_max: usize,
}

impl<R: Records> Holders<'_, R> {
    /// Returns up to `most` entries of `domain` that have `key` in the equality index of
    /// `attribute`. Skips the ids for which `except` returns true.
    pub(super) fn find(
        &self,
        domain: &Domain,
        attribute: AttrId,
        key: &[u8],
        most: usize,
        except: impl Fn(u64) -> bool,
    ) -> Result<Vec<u64>, Stop> {
        let tree = unique_index(attribute, &self.config.schema, &self.config.indexes)?.tree;
        let ids = posting::read(self.records, tree, key, 0)?;
        let mut found = Vec::new();
        if ids.is_empty() {
            return Ok(found);
        }
        let base = match dit::resolve(self.records, self.config.settings.naming_contexts(), &domain.base)? {
            Resolved::Root => ROOT_ID,
            Resolved::Found { id } => id,
            Resolved::Missing { .. } => return Ok(found),
        };
        let ids = self.narrowed(domain, base, ids)?;
        let mut parents = BTreeMap::new();
        for (at, id) in ids.iter_from(0).filter(|id| !except(*id)).enumerate() {
            if at == self.tested_max {
                let name =
                    self.config.schema.attribute_by_id(attribute).map_or("an attribute", |attribute| attribute.name());
                let what = format!(
                    "{name} is unique in a part of the directory, and more than {} entries elsewhere have this value: too many to look \
                     through",
                    self.tested_max
                );
                return Err(OpError::new(OpErrorKind::AdminLimitExceeded, what).into());
            }
            if self.is_member(domain, base, id, &mut parents)? {
                found.push(id);
                if found.len() == most {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Narrows a long candidate list by the domain's object class and base, without reading
    /// entries. For example, all members of a large group have its `gidNumber`, but a domain of
    /// groups contains only the group.
    fn narrowed(&self, domain: &Domain, base: u64, mut ids: IdSet) -> Result<IdSet, DirectoryError> {
        if ids.len() > DIRECT_TEST_MAX
            && let Some(class) = domain.filter.as_ref().and_then(class_of)
            && let Some(class) = self.config.schema.object_class_by_id(class)
            && let Some(tree) = self
                .config
                .schema
                .object_class_attribute()
                .and_then(|id| self.config.indexes.ready(id, IndexTypes::EQUALITY))
        {
            let key = record_key(Kind::Equality, class.oid.as_bytes());
            let written = posting::read_within(self.records, tree, &key, &ids)?;
            let pending = self.deltas.map(|deltas| deltas.pending(tree, &key)).unwrap_or_default();
            ids = posting::changed(written, &pending).and(&ids);
        }
        if ids.len() > DIRECT_TEST_MAX
            && base != ROOT_ID
            && let Some(mut below) = scope::descendants(self.records, base, SUBTREE_LISTED)?
        {
            below.push(base);
            ids = ids.and(&IdSet::from_unsorted(below));
        }
        Ok(ids)
    }

    /// Returns whether entry `id` is in `domain`, whose base entry is `base`. `parents` caches
    /// which parents are at or below the base.
    fn is_member(
        &self,
        domain: &Domain,
        base: u64,
        id: u64,
        parents: &mut BTreeMap<u64, bool>,
    ) -> Result<bool, DirectoryError> {
        if base != ROOT_ID {
            let Some(record) = dit::parent_record(self.records, id)? else { return Ok(false) };
            let in_scope = match domain.scope {
                Scope::OneLevel => record.parent == base,
                _ if id == base => true,
                _ => match parents.get(&record.parent) {
                    Some(known) => *known,
                    None => {
                        let within = dit::is_within(self.records, record.parent, base)?;
                        parents.insert(record.parent, within);
                        within
                    }
                },
            };
            if !in_scope {
                return Ok(false);
            }
        }
        if domain.filter.is_none() {
            return Ok(true);
        }
        let Some(mut loaded) = stored::load_listed(self.records, id)? else { return Ok(false) };
        loaded.take_in(self.records, id, |own| domain.looks_at(own.id))?;
        Ok(domain.admits(&loaded.entry, &self.config.schema))
    }
}

/// Returns an object class that every entry matching `filter` must have.
fn class_of(filter: &ResolvedFilter) -> Option<ObjectClassId> {
    match filter {
        ResolvedFilter::And(members) => members.iter().find_map(class_of),
        ResolvedFilter::Item { assertion: Assertion::ObjectClass { class }, .. } => Some(*class),
        _ => None,
    }
}
