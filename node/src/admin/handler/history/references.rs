//! Relates the changes in an LDIF to the references that the server updates by itself.

use std::collections::{BTreeMap, BTreeSet};

use bindery_directory::history::{ChangeRecord, Difference, RecordKind};
use bindery_directory::{DirectoryError, ReadView};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::Schema;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::ldif::deletes_old_rdn;

fn uid_key(value: &[u8], schema: &Schema) -> Option<Vec<u8>> {
    MatchingRule::CaseIgnoreMatch.normalize(value, schema).ok()
}

pub fn uid_differences(record: &ChangeRecord) -> impl Iterator<Item = &Difference> {
    record.differences.iter().filter(|own| own.attribute.split(';').next() == Some("uid"))
}

/// Returns whether the rename that reverts `record` takes a uid from its only holder. Only then
/// does the server update the references to that uid.
fn revert_frees_uid(record: &ChangeRecord, view: &ReadView) -> Result<bool, DirectoryError> {
    let Some(uid) = uid_differences(record).flat_map(|own| &own.added).next() else { return Ok(false) };
    let added = record.differences.iter().map(|own| own.added.len()).sum();
    let names = Dn::parse(&record.dn).ok().zip(record.old_dn.as_ref().and_then(|dn| Dn::parse(dn).ok()));
    Ok(names.is_some_and(|(new, old)| deletes_old_rdn(&new, &old, added, view.schema()))
        && view.find_holder("uid", uid, |id| id != record.entry_id)?.is_none())
}

/// Returns what a reference to the added or deleted entry of `record` can hold.
fn entry_keys(record: &ChangeRecord, schema: &Schema) -> Vec<Vec<u8>> {
    let uids = uid_differences(record).flat_map(|own| own.removed.iter().chain(&own.added));
    let uids = uids.filter_map(|uid| uid_key(uid, schema));
    uids.chain(NormDn::parse(&record.dn, schema).map(|name| name.key())).collect()
}

/// Returns the ways in which `value` could refer to an entry.
fn reference_keys(value: &[u8], schema: &Schema) -> impl Iterator<Item = Vec<u8>> {
    let (dn, _) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
    NormDn::parse(dn, schema).map(|name| name.key()).into_iter().chain(uid_key(value, schema))
}

/// Hashes of the DNs and uids of the entries whose creation an LDIF has reverted so far.
#[derive(Default)]
pub struct Unmade(BTreeSet<u64>);

impl Unmade {
    pub fn note(&mut self, record: &ChangeRecord, schema: &Schema) {
        if record.kind() == RecordKind::Add {
            self.0.extend(entry_keys(record, schema).iter().map(|key| xxh3_64(key)));
        }
    }

    /// Returns whether `record` added a reference to such an entry, before that was created. The
    /// server may then have removed the value already, along with the entry.
    pub fn is_named_by(&self, record: &ChangeRecord, schema: &Schema) -> bool {
        let added = record.differences.iter().flat_map(|own| &own.added);
        !self.0.is_empty()
            && record.kind() == RecordKind::Modify
            && added.flat_map(|value| reference_keys(value, schema)).any(|key| self.0.contains(&xxh3_64(&key)))
    }
}

/// The selected renames and deletions, to recognise the updates of references that they caused.
#[derive(Default)]
pub struct Causes {
    /// The number of causes in each log entry.
    indexes: BTreeMap<u64, usize>,
    /// Hashes of the DNs and uids of deleted entries, seeded with the log index. The index alone
    /// is not enough, because one log entry can delete entries that are not selected.
    deleted: BTreeSet<u64>,
    /// Likewise for the uids that renames have taken away, each with whether the references to the
    /// new uid would stay after a revert.
    renamed: BTreeMap<u64, bool>,
}

impl Causes {
    pub fn count(&self) -> usize {
        self.indexes.len() + self.deleted.len() + self.renamed.len()
    }

    pub fn note(&mut self, index: u64, record: &ChangeRecord, view: &ReadView) -> Result<(), DirectoryError> {
        let (schema, hash) = (view.schema(), |key: Vec<u8>| xxh3_64_with_seed(&key, index));
        match record.kind() {
            RecordKind::Delete => self.deleted.extend(entry_keys(record, schema).into_iter().map(hash)),
            RecordKind::Rename => {
                let would_stay = !revert_frees_uid(record, view)?;
                let old = uid_differences(record).flat_map(|own| &own.removed).filter_map(|uid| uid_key(uid, schema));
                self.renamed.extend(old.map(|key| (hash(key), would_stay)));
            }
            _ => return Ok(()),
        }
        *self.indexes.entry(index).or_default() += 1;
        Ok(())
    }

    /// Returns whether a selected log entry caused `reference`.
    pub fn explain(&self, reference: &ChangeRecord) -> bool {
        self.indexes.contains_key(&reference.caused_by)
    }

    /// Returns whether `reference` removed the name of an entry whose deletion is selected.
    pub fn include_deletion_for(&self, reference: &ChangeRecord, schema: &Schema) -> bool {
        let removed = reference.differences.iter().flat_map(|own| &own.removed);
        let mut removed = removed.flat_map(|value| reference_keys(value, schema));
        self.explain(reference)
            && removed.any(|key| self.deleted.contains(&xxh3_64_with_seed(&key, reference.caused_by)))
    }

    /// Returns whether the rename at `index` has taken a uid out of an attribute, and its revert
    /// would not put it back. The server needs the new uid in its place, and must free that.
    pub fn have_lost_uid(&self, index: u64, Difference { removed, added, .. }: &Difference, schema: &Schema) -> bool {
        let old = removed.iter().filter_map(|value| uid_key(value, schema));
        let mut renamed = old.filter_map(|key| self.renamed.get(&xxh3_64_with_seed(&key, index)));
        // A transaction may pass a uid from one entry to the next.
        self.indexes.get(&index) == Some(&1) && renamed.any(|would_stay| *would_stay || added.len() < removed.len())
    }
}
