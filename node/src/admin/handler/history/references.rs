//! Relates the changes in an LDIF to the references that the server updates by itself.

use std::collections::BTreeSet;

use bindery_directory::history::{ChangeRecord, Difference, RecordKind};
use bindery_directory::{DirectoryError, ReadView};
use bindery_model::dn::NormDn;
use bindery_model::matching::MatchingRule;
use bindery_model::schema::Schema;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

fn uid_key(value: &[u8], schema: &Schema) -> Option<Vec<u8>> {
    MatchingRule::CaseIgnoreMatch.normalize(value, schema).ok()
}

fn uid_differences(record: &ChangeRecord) -> impl Iterator<Item = &Difference> {
    record.differences.iter().filter(|own| own.attribute.split(';').next() == Some("uid"))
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
    indexes: BTreeSet<u64>,
    /// Hashes of the DNs and uids whose references the server would not give back, seeded with the
    /// log index. The index alone is not enough, because one log entry can delete entries that are
    /// not selected.
    lost: BTreeSet<u64>,
    /// Likewise for the other uids that a rename has taken away. The server gives those back only
    /// where it has put the new uid in their place.
    renamed: BTreeSet<u64>,
}

impl Causes {
    pub fn count(&self) -> usize {
        self.indexes.len() + self.lost.len() + self.renamed.len()
    }

    pub fn note(&mut self, index: u64, record: &ChangeRecord, view: &ReadView) -> Result<(), DirectoryError> {
        let (schema, hash) = (view.schema(), |key: Vec<u8>| xxh3_64_with_seed(&key, index));
        match record.kind() {
            RecordKind::Delete => self.lost.extend(entry_keys(record, schema).into_iter().map(hash)),
            RecordKind::Rename => {
                // The groups would stay with another entry that has the new uid.
                let mut is_shared = false;
                for uid in uid_differences(record).flat_map(|own| &own.added) {
                    is_shared |= view.has_other_holder("uid", uid, record.entry_id)?;
                }
                let old = uid_differences(record).flat_map(|own| &own.removed).filter_map(|uid| uid_key(uid, schema));
                if is_shared { &mut self.lost } else { &mut self.renamed }.extend(old.map(hash));
            }
            _ => return Ok(()),
        }
        self.indexes.insert(index);
        Ok(())
    }

    /// Returns whether a selected log entry caused `reference`.
    pub fn explain(&self, reference: &ChangeRecord) -> bool {
        self.indexes.contains(&reference.caused_by)
    }

    /// Returns whether `reference` removed a value because of a selected change, and the revert of
    /// that change would not give it back.
    pub fn have_lost(&self, reference: &ChangeRecord, schema: &Schema) -> bool {
        let is_lost = |Difference { removed, added, .. }: &Difference| {
            let keys = removed.iter().flat_map(|value| reference_keys(value, schema));
            keys.map(|key| xxh3_64_with_seed(&key, reference.caused_by))
                .any(|hash| self.lost.contains(&hash) || added.len() < removed.len() && self.renamed.contains(&hash))
        };
        self.explain(reference) && reference.differences.iter().any(is_lost)
    }
}
