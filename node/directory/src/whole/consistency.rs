//! The consistency check: verifies that the trees agree with each other and that the indexes match
//! the entries.
//!
//! To keep memory independent of the directory's size, it compares two sums of hashes per index:
//! one over the (key, id) pairs derived from the entries, and one over the stored pairs. It
//! compares individual pairs only if the sums differ.

use super::pair_sum::PairSum;
use crate::error::DirectoryError;
use crate::index::definition::Index;
use crate::index::keys;
use crate::index::posting;
use crate::index::record;
use crate::state::digest::content_digest;
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::naming_context;
use crate::tree::out_of_line;
use crate::tree::stored;
use crate::tree::tables::{self, DN, ID2ENTRY, PARENT, ROOT_ID, VALUES};
use bindery_model::dn::NormDn;
use bindery_model::entry::Entry;
use bindery_model::entry_codec::StoredEntry;
use bindery_store::Store;
use bindery_store::{TreeId, VerifyReport};
use std::collections::BTreeMap;

/// Maximum number of problems listed. Further problems are only counted.
const PROBLEMS_MAX: usize = 100;
/// Number of entries between progress reports.
const PROGRESS_EVERY: u64 = 4_096;
/// Number of stored pairs that are compared together, in about 15 MB. An entry is read once for
/// all its pairs among them, or a large group would be read once for each of its members.
const COMPARED_PAIRS: usize = 1 << 17;

/// The result of a consistency check.
#[derive(Debug, Default)]
pub struct CheckReport {
    /// The result of verifying the store's pages and blocks.
    pub store: VerifyReport,
    /// The number of entries.
    pub entries: u64,
    /// The number of out-of-line values.
    pub values: u64,
    /// The number of (key, id) pairs in all fully built indexes.
    pub index_pairs: u64,
    /// A digest of the entries, DNs, values and indexes. Replicas with the same content have the
    /// same digest.
    pub digest: u128,
    /// The first 100 problems.
    pub problems: Vec<String>,
    /// The number of problems that are not listed.
    pub problems_more: u64,
}

impl CheckReport {
    fn problem(&mut self, what: String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(what);
        } else {
            self.problems_more += 1;
        }
    }
}

/// Verifies `store`, and then the invariants of `view`, which is its newest version.
pub(crate) fn check(
    store: &Store,
    view: &ReadView,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<CheckReport, DirectoryError> {
    let report = CheckReport { store: store.verify()?, ..CheckReport::default() };
    let mut check = Check { view, report, expected: BTreeMap::new(), progress };
    check.entries()?;
    check.names()?;
    check.counts()?;
    check.indexes()?;
    Ok(check.report)
}

struct Check<'a> {
    view: &'a ReadView,
    report: CheckReport,
    /// The expected sum of each index tree, derived from the entries.
    expected: BTreeMap<TreeId, PairSum>,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl Check<'_> {
    /// Reports a malformed record as a problem and returns `None`. Any other error, such as an
    /// unreadable page, aborts the check.
    fn readable<T>(&mut self, result: Result<T, DirectoryError>) -> Result<Option<T>, DirectoryError> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(DirectoryError::Inconsistent(what)) => {
                self.report.problem(what);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Checks each entry's content, DN and parent, and sums up its index keys.
    fn entries(&mut self) -> Result<(), DirectoryError> {
        let total = self.view.store.records(ID2ENTRY);
        let mut cursor = self.view.store.cursor(ID2ENTRY);
        let mut found = cursor.seek_first()?;
        while found {
            match tables::parse_u64(cursor.key()) {
                Some(id) => self.entry(id, cursor.value())?,
                None => self.report.problem("a key of the entry tree is not a valid id".to_owned()),
            }
            self.report.entries += 1;
            if self.report.entries.is_multiple_of(PROGRESS_EVERY) {
                (self.progress)(self.report.entries, total);
            }
            found = cursor.next()?;
        }
        (self.progress)(total, total);
        Ok(())
    }

    fn entry(&mut self, id: u64, bytes: &[u8]) -> Result<(), DirectoryError> {
        let view = self.view;
        let parsed = StoredEntry::parse(bytes).and_then(|stored| stored.check().map(|()| stored));
        let stored = match parsed {
            Ok(stored) => stored,
            Err(error) => {
                self.report.problem(format!("entry {id}: {error}"));
                return Ok(());
            }
        };
        let name = format!("entry {id} ({})", stored.rdn());
        for (attribute, size) in stored.out_of_line() {
            self.report.values += size.count;
            let (mut count, mut bytes) = (0, 0);
            out_of_line::any_of(&view.store, id, &attribute, |value| {
                count += 1;
                bytes += out_of_line::value_bytes(value);
                false
            })?;
            if (count, bytes) != (size.count, size.bytes) {
                let number = attribute.id().0;
                let what = format!("{name}: attribute number {number} has {count} out-of-line values ({bytes} bytes)");
                self.report.problem(format!("{what}, but the entry records {} ({} bytes)", size.count, size.bytes));
            }
        }
        let record = dit::parent_record(&view.store, id);
        match self.readable(record)?.flatten() {
            None => self.report.problem(format!("{name} has no parent record")),
            Some(record) if record.parent != stored.parent() => {
                let what = format!("{name} has parent {}", stored.parent());
                self.report.problem(format!("{what}, but its parent record points to {}", record.parent));
            }
            Some(_) => {}
        }
        let place = view.ancestry(stored.parent());
        if stored.parent() != ROOT_ID && self.readable(place)?.flatten().is_none() {
            self.report.problem(format!("{name} has parent {}, which does not exist", stored.parent()));
        }
        match name_key(view, &stored) {
            Some(key) => {
                let found = dit::id_at(&view.store, &key);
                if self.readable(found)?.flatten() != Some(id) {
                    self.report.problem(format!("{name}: its DN record is missing or points to another entry"));
                }
            }
            None => self.report.problem(format!("{name}: its RDN is invalid")),
        }
        let entry =
            if stored.has_out_of_line() { stored::load_whole(&view.store, id)?.entry } else { stored.to_entry() };
        if let Err(error) = view.config.schema.check_entry(&entry) {
            self.report.problem(format!("{name} violates the schema: {error}"));
        }
        for index in complete(view) {
            for key in keys::entry_keys(index, index.ready, &entry, &view.config.schema) {
                self.expected.entry(index.tree).or_default().add(&key, id);
            }
        }
        Ok(())
    }

    /// Checks that each `DN` record points to an entry, and that each parent in that tree has the
    /// right child count.
    fn names(&mut self) -> Result<(), DirectoryError> {
        let mut cursor = self.view.store.cursor(DN);
        let mut found = cursor.seek_first()?;
        let mut siblings: Option<(u64, u64)> = None;
        while found {
            let (key, id) = (cursor.key(), tables::parse_u64(cursor.value()));
            let parent = key.first_chunk::<8>().map(|parent| u64::from_be_bytes(*parent));
            let (Some(parent), Some(id)) = (parent, id) else {
                self.report.problem("a DN record is malformed".to_owned());
                found = cursor.next()?;
                continue;
            };
            if self.view.store.get(ID2ENTRY, &tables::id_key(id), |_| ())?.is_none() {
                self.report.problem(format!("a DN record below entry {parent} points to missing entry {id}"));
            }
            siblings = match siblings {
                Some((of, count)) if of == parent => Some((of, count + 1)),
                before => {
                    self.children(before)?;
                    Some((parent, 1))
                }
            };
            found = cursor.next()?;
        }
        self.children(siblings)
    }

    fn children(&mut self, siblings: Option<(u64, u64)>) -> Result<(), DirectoryError> {
        let Some((parent, count)) = siblings else { return Ok(()) };
        let record = dit::parent_record(&self.view.store, parent);
        let said = self.readable(record)?.flatten().map(|record| record.children);
        if said != Some(count) {
            let said = said.map_or("missing".to_owned(), |said| said.to_string());
            self.report.problem(format!("entry {parent} has {count} children, but its stored count is {said}"));
        }
        Ok(())
    }

    /// Detects stray records by comparing record counts, and reports stray trees.
    fn counts(&mut self) -> Result<(), DirectoryError> {
        let store = &self.view.store;
        let entries = self.report.entries;
        // The root has a parent record as soon as there is an entry.
        let root = u64::from(store.get(PARENT, &tables::id_key(ROOT_ID), |_| ())?.is_some());
        let mut wrong = Vec::new();
        for (what, tree, expected) in [
            ("DN records", DN, entries),
            ("parent records", PARENT, entries + root),
            ("out-of-line values", VALUES, self.report.values),
        ] {
            let there = store.records(tree);
            if there != expected {
                wrong.push(format!("found {there} {what}, expected {expected}"));
            }
        }
        for tree in store.trees()? {
            let known = self.view.config.indexes.iter().any(|index| index.tree == tree || index.removed == Some(tree));
            if !known && tree.0 > tables::HISTORY.0 && store.records(tree) > 0 {
                wrong.push(format!("tree {} does not belong to any index", tree.0));
            }
        }
        wrong.into_iter().for_each(|what| self.report.problem(what));
        Ok(())
    }

    fn indexes(&mut self) -> Result<(), DirectoryError> {
        let view = self.view;
        self.report.digest = content_digest(&view.digest());
        for index in complete(view) {
            let there = PairSum::of_tree(&view.store, index.tree);
            let there = self.readable(there)?;
            self.report.index_pairs += there.map_or(0, |sum| sum.pairs);
            if there != Some(self.expected.get(&index.tree).copied().unwrap_or_default()) {
                let compared = self.compare_index(index);
                self.readable(compared)?;
            }
            let counted = self.chunk_counts(index);
            self.readable(counted)?;
        }
        Ok(())
    }

    /// Reports each difference between `index` and the entries.
    fn compare_index(&mut self, index: &Index) -> Result<(), DirectoryError> {
        let view = self.view;
        let attribute = view.config.schema.attribute_by_id(index.attribute).map_or("?", |attribute| attribute.name());
        let before = self.report.problems.len() as u64 + self.report.problems_more;
        let entry_of = |id: u64| -> Result<Option<Entry>, DirectoryError> {
            if view.store.get(ID2ENTRY, &tables::id_key(id), |_| ())?.is_none() {
                return Ok(None);
            }
            match stored::load_whole(&view.store, id) {
                Ok(loaded) => Ok(Some(loaded.entry)),
                // `entries` has already reported this.
                Err(DirectoryError::Inconsistent(_)) => Ok(None),
                Err(error) => Err(error),
            }
        };
        // Find pairs that are missing from the index.
        let mut cursor = view.store.cursor(ID2ENTRY).keys_only();
        let mut found = cursor.seek_first()?;
        while found {
            if let Some(id) = tables::parse_u64(cursor.key())
                && let Some(entry) = entry_of(id)?
            {
                for key in keys::entry_keys(index, index.ready, &entry, &view.config.schema) {
                    if !posting::contains(&view.store, index.tree, &key, id)? {
                        self.report.problem(format!("index {attribute}: key {} lacks entry {id}", key.escape_ascii()));
                    }
                }
            }
            found = cursor.next()?;
        }
        // Find pairs that should not be in the index.
        let mut cursor = view.store.cursor(index.tree);
        let mut found = cursor.seek_first()?;
        while found {
            let mut pairs = Vec::new();
            while found && pairs.len() < COMPARED_PAIRS {
                let (key, value) = (cursor.key(), cursor.value());
                posting::visit_record(index.tree, key, value, |key, id| pairs.push((id, key.to_vec())))?;
                found = cursor.next()?;
            }
            pairs.sort_unstable();
            for listed in pairs.chunk_by(|one, other| one.0 == other.0) {
                let keys_of = |entry| keys::entry_keys(index, index.ready, &entry, &view.config.schema);
                let own = entry_of(listed[0].0)?.map(keys_of).unwrap_or_default();
                for (id, key) in listed.iter().filter(|(_, key)| !own.contains(key)) {
                    let key = key.escape_ascii();
                    self.report.problem(format!("index {attribute}: key {key} wrongly lists entry {id}"));
                }
            }
        }
        if self.report.problems.len() as u64 + self.report.problems_more == before {
            self.report.problem(format!("index {attribute}: a key lists the same entry twice"));
        }
        Ok(())
    }

    /// Checks the id count in the header of each chunked posting list.
    fn chunk_counts(&mut self, index: &Index) -> Result<(), DirectoryError> {
        let mut cursor = self.view.store.cursor(index.tree);
        let mut found = cursor.seek_first()?;
        // The current list's key, stored count and actual count.
        let mut list: Option<(Vec<u8>, u64, u64)> = None;
        let mut wrong = Vec::new();
        let mut close = |list: Option<(Vec<u8>, u64, u64)>| {
            if let Some((key, said, counted)) = list
                && said != counted
            {
                wrong.push(format!(
                    "tree {}: key {} has {counted} ids, but its stored count is {said}",
                    index.tree.0,
                    key.escape_ascii()
                ));
            }
        };
        while found {
            let mut counted = 0;
            let (key, value) = (cursor.key(), cursor.value());
            posting::visit_record(index.tree, key, value, |_, _| counted += 1)?;
            match &mut list {
                Some((header, _, sum)) if key.starts_with(header) && record::is_chunk(key) => *sum += counted,
                _ => {
                    close(list.take());
                    let said = posting::header_count(index.tree, value)?;
                    list = Some((key.to_vec(), said, counted));
                }
            }
            found = cursor.next()?;
        }
        close(list);
        wrong.into_iter().for_each(|what| self.report.problem(what));
        Ok(())
    }
}

/// Returns the fully built indexes. An index that is still being built may lack postings.
fn complete(view: &ReadView) -> impl Iterator<Item = &Index> {
    view.config.indexes.iter().filter(|index| index.building.is_empty())
}

/// Returns the entry's key in the `DN` tree, or `None` if its RDN is invalid.
fn name_key(view: &ReadView, stored: &StoredEntry<'_>) -> Option<Vec<u8>> {
    let norm = NormDn::parse(stored.rdn(), &view.config.schema)?;
    let rdn = match stored.parent() {
        ROOT_ID => naming_context::suffix_rdn_key(&norm).into_vec(),
        _ => norm.rdns().first()?.as_bytes().to_vec(),
    };
    Some(tables::dn_key(stored.parent(), &rdn))
}
