//! Step 1 of a bulk load: validates and encodes entries, sorts their DNs and collects their
//! postings.

use super::entries::Entries;
use super::later::Later;
use super::postings::{Postings, SORTERS};
use super::unique::{SortedValues, UniqueValues};
use super::{Problem, SortSpace, damaged, take_number};
use crate::access::Identity;
use crate::change::context::Context;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::operational::{Maker, Operational};
use crate::command::LoadTerms;
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::index::definition::{Index, Indexes};
use crate::index::keys::{self, KeyMaker};
use crate::index::types::IndexTypes;
use crate::index::varint::push_varint;
use crate::state::view::ReadView;
use crate::tree::name::{Name, Names};
use crate::tree::stored::{self, Encoded};
use crate::tree::tables;
use crate::whole::uuids::UUID;
use bindery_model::dn::NormDn;
use bindery_model::entry::{Attribute, Entry};
use bindery_model::ldif::AttributeLine;
use bindery_model::schema::{AttrId, Schema};
use bindery_store::{Sorted, Sorter};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Returns the maintained indexes and their types, ordered by tree. Postings identify an index by
/// its position in this list, called its *place*.
pub(super) fn by_tree(indexes: &Indexes) -> Vec<(Index, IndexTypes)> {
    let mut all: Vec<(Index, IndexTypes)> = keys::maintained(indexes).map(|(index, types)| (*index, types)).collect();
    all.sort_by_key(|(index, _)| index.tree);
    all
}

/// The line that a [`Problem`] with an entry of the skeleton has.
pub const SKELETON_LINE: u64 = 0;

/// The refusal of an input entry that the directory already has.
pub(crate) const EXISTS: &str = "the entry exists already; use --existing skip to keep it, --existing replace to overwrite it, \
                        or --mirror to also delete what the input lacks";

fn skeleton(view: &ReadView) -> Result<BTreeMap<Vec<u8>, (u64, String)>, DirectoryError> {
    let (mut all, mut cursor) = (BTreeMap::new(), view.store.cursor(tables::ID2ENTRY).keys_only());
    let mut found = cursor.seek_first()?;
    while found {
        let id = tables::parse_u64(cursor.key()).ok_or_else(damaged)?;
        let dn = view.dn_of(id)?.unwrap_or_default();
        all.insert(Name::parse(&dn, view.schema()).map_err(unfit)?.norm.key(), (id, dn));
        found = cursor.next()?;
    }
    Ok(all)
}

fn unfit(error: OpError) -> DirectoryError {
    DirectoryError::inconsistent(format!("an existing entry cannot be kept: {error}"))
}

/// Validates entries on one thread. The caller must add them in input order.
pub struct Checker {
    rules: Rules,
    collected: Collected,
    last_names: Names,
    spelled: Spelled,
    key: Vec<u8>,
    value: Vec<u8>,
}

/// What a checker has collected from its entries.
struct Collected {
    terms: LoadTerms,
    names: Sorter,
    postings: Postings,
    values: Sorter,
    unique: Option<UniqueValues>,
    /// One key maker per index, by place.
    makers: Vec<KeyMaker>,
    /// For each attribute id, the places of the indexes that cover the attribute.
    places: Vec<Vec<usize>>,
}

/// The read-only state needed to validate and complete an entry.
struct Rules {
    view: ReadView,
    context: Context,
    operational: Operational,
    maker: Maker,
    /// The id and DN of each entry of the skeleton, by its key in the DN sorter.
    skeleton: BTreeMap<Vec<u8>, (u64, String)>,
}

/// The sorted output of one [`Checker`].
pub struct Checked {
    /// Normalised DN (root first) -> [`NameRecord`].
    pub(super) names: Sorted,
    /// (place, index key) -> ids, with one `Sorted` per sorter. See [`Postings`].
    pub(super) postings: Vec<Later<Sorted>>,
    /// Records of the `VALUES` tree.
    pub(super) values: Sorted,
    /// Values of unique attributes. `None` if no attribute is unique.
    pub(super) unique: Option<SortedValues>,
}

/// The value stored with a DN in the sorter: the entry's ordinal and line in the input, the length
/// of the parent's prefix of the sort key, and the DN as it was spelled.
pub(crate) struct NameRecord<'a> {
    pub(crate) ordinal: u64,
    pub(crate) line: u64,
    pub(crate) parent_bytes: usize,
    pub(crate) dn: &'a [u8],
}

impl<'a> NameRecord<'a> {
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.clear();
        // The ordinal comes first and is big-endian, so that equal DNs merge in input order.
        out.extend_from_slice(&self.ordinal.to_be_bytes());
        push_varint(self.line, out);
        push_varint(self.parent_bytes as u64, out);
        out.extend_from_slice(self.dn);
    }

    pub(crate) fn read(bytes: &'a [u8]) -> Result<NameRecord<'a>, DirectoryError> {
        let (ordinal, rest) = bytes.split_at_checked(8).ok_or_else(damaged)?;
        let ordinal = tables::parse_u64(ordinal).ok_or_else(damaged)?;
        let mut dn = rest;
        let (line, parent_bytes) = (take_number(&mut dn)?, take_number(&mut dn)? as usize);
        Ok(NameRecord { ordinal, line, parent_bytes, dn })
    }
}

/// A validated entry whose values still borrow from the input.
struct Ready<'a> {
    ordinal: u64,
    name: &'a NormDn,
    /// Length of the parent's prefix of the sort key.
    parent_bytes: usize,
    entry: Entry<Cow<'a, [u8]>>,
    encoded: Encoded,
}

/// Number of values whose index keys are generated in one batch. This bounds memory, because a
/// single value can have thousands of keys.
const VALUES_PER_BATCH: usize = 16;

impl Checker {
    /// Creates a checker for the schema, settings and indexes of `view`.
    ///
    /// # Errors
    /// Fails if an index refers to an attribute that is not in the schema.
    pub fn new(view: ReadView, terms: &LoadTerms, sort_space: &SortSpace) -> Result<Checker, DirectoryError> {
        let context = Context::new(Identity::Admin, terms.position, terms.time_us, terms.random);
        let schema = view.schema();
        let indexes = by_tree(view.indexes());
        let maker = |(index, types): &(Index, IndexTypes)| {
            KeyMaker::new(index, *types, schema)
                .ok_or_else(|| DirectoryError::inconsistent("an index of an attribute that the schema does not have"))
        };
        let mut places = Vec::new();
        for (place, (index, _)) in indexes.iter().enumerate() {
            for AttrId(id) in schema.subtypes(index.attribute) {
                let id = *id as usize;
                places.resize(places.len().max(id + 1), Vec::new());
                places[id].push(place);
            }
        }
        // The posting sorters get the largest share, because postings with distinct keys outweigh
        // all other data. Out-of-line values need little, because they arrive in order.
        let share = sort_space.budget_bytes / 16;
        let postings_shares = if view.config.unique.is_empty() { 7 } else { 6 };
        let sorter = |name: &str, bytes: usize| Sorter::new(sort_space.files.clone(), sort_space.path(name), bytes);
        let collected = Collected {
            terms: *terms,
            names: sorter(".names", share * 2),
            postings: Postings::new(
                indexes.len(),
                std::array::from_fn(|at| sorter(&format!(".postings-{at}"), share * postings_shares / SORTERS)),
                share * 4,
                share * 2 / indexes.len().max(1),
            ),
            values: sorter(".values", share),
            unique: UniqueValues::new(&view, || sorter(".unique", share)),
            makers: indexes.iter().map(maker).collect::<Result<_, _>>()?,
            places,
        };
        Ok(Checker {
            collected,
            last_names: Names::default(),
            spelled: Spelled::default(),
            key: Vec::new(),
            value: Vec::new(),
            rules: Rules {
                operational: Operational::find(schema),
                maker: Maker::new(&context, view.settings()),
                skeleton: if terms.first_ordinal > 0 { skeleton(&view)? } else { BTreeMap::new() },
                context,
                view,
            },
        })
    }

    /// Validates the entry `dn` with the attributes in `lines`, and appends it to `entries`.
    /// Returns a problem instead if the entry is invalid, or `EntryAlreadyExists` if it is part of
    /// the skeleton.
    ///
    /// `line` is the first line of the entry's LDIF record. `ordinal` is the entry's position in
    /// the input, counted from [`LoadTerms::first_ordinal`], and must increase with each call.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be written.
    pub fn add(
        &mut self,
        line: u64,
        ordinal: u64,
        dn: &str,
        lines: &[AttributeLine<'_>],
        entries: &mut Entries,
    ) -> Result<Option<Problem>, DirectoryError> {
        let Checker { rules, collected, last_names, spelled, key, value } = self;
        match rules.prepare(line, ordinal, dn, lines, (last_names, spelled), (&mut *key, &mut *value)) {
            Ok(ready) => collected.add(rules.view.schema(), &ready, (key, value), entries).map(|()| None),
            Err(error) => Ok(Some(Problem { line, dn: dn.to_owned(), error })),
        }
    }

    /// Removes the `entryUUID` from the `lines` of a new entry if an entry of the skeleton has it.
    /// Returns whether it did.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn drop_taken_uuid(&self, dn: &str, lines: &mut Vec<AttributeLine<'_>>) -> Result<bool, DirectoryError> {
        let Rules { view, skeleton, .. } = &self.rules;
        if skeleton.is_empty() {
            return Ok(false);
        }
        let is_uuid = |line: &AttributeLine<'_>| line.description.eq_ignore_ascii_case(UUID);
        let Some(given) = lines.iter().find(|line| is_uuid(line)) else { return Ok(false) };
        let is_taken = !view.indexed_under(UUID, &given.value)?.is_empty()
            && Name::parse(dn, view.schema()).is_ok_and(|name| !skeleton.contains_key(&name.norm.key()));
        if is_taken {
            lines.retain(|line| !is_uuid(line));
        }
        Ok(is_taken)
    }

    /// Appends the entries of the skeleton to `entries`, unchanged and with their ids. Returns
    /// their number. One checker must do this before any other entry is added.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or a temporary file cannot be written.
    pub fn keep_skeleton(&mut self, entries: &mut Entries) -> Result<u64, DirectoryError> {
        let Checker { rules: Rules { view, skeleton, .. }, collected, key, value, .. } = self;
        let (schema, by_id) = (view.schema(), BTreeMap::from_iter(skeleton.values().cloned()));
        for (id, dn) in by_id {
            let (name, ordinal) = (Name::parse(&dn, schema).map_err(unfit)?, id - collected.terms.first_id);
            let context = new_entry::naming_context(view.settings(), &name).map_err(unfit)?;
            let parent_bytes = name.sorted_key(context, key).map_err(unfit)?;
            NameRecord { ordinal, line: SKELETON_LINE, parent_bytes, dn: dn.as_bytes() }.write(value);
            let loaded = stored::load_whole(&view.store, id)?;
            let encoded =
                stored::encode_entry(view.config.layout(), 0, &loaded.rdn, &loaded.entry, &[]).map_err(unfit)?;
            let owned =
                |own: Attribute| Attribute::new(own.description, own.values.into_iter().map(Cow::Owned).collect());
            let entry = Entry { attributes: loaded.entry.attributes.into_iter().map(owned).collect() };
            let ready = Ready { ordinal, name: &name.norm, parent_bytes, entry, encoded };
            collected.add(schema, &ready, (key, value), entries)?;
        }
        Ok(skeleton.len() as u64)
    }

    /// Finishes sorting. The postings are finished on background threads.
    ///
    /// # Errors
    /// Fails on an I/O error in a temporary file, or if a thread cannot be started.
    pub fn finish(self) -> Result<Checked, DirectoryError> {
        let Collected { names, postings, values, unique, .. } = self.collected;
        Ok(Checked {
            names: names.finish()?,
            values: values.finish()?,
            unique: unique.map(UniqueValues::finish).transpose()?,
            postings: postings.finish()?,
        })
    }
}

impl Collected {
    /// Adds an entry, with its record for the DN sorter.
    fn add(
        &mut self,
        schema: &Schema,
        Ready { ordinal, name, parent_bytes, entry, encoded }: &Ready<'_>,
        (key, value): (&[u8], &[u8]),
        entries: &mut Entries,
    ) -> Result<(), DirectoryError> {
        let Collected { terms, names, postings, values, unique, makers, places } = self;
        let id = terms.first_id + ordinal;
        names.push(key, value)?;
        entries.push(terms, id, key, *parent_bytes, &encoded.bytes);
        encoded.outward(id, entry, schema).try_for_each(|(key, value)| values.push(&key, value))?;
        if let Some(unique) = unique {
            unique.add(*ordinal, name, entry)?;
        }
        for own in &entry.attributes {
            for &place in places.get(own.description.id.0 as usize).into_iter().flatten() {
                for some in own.values.chunks(VALUES_PER_BATCH) {
                    postings.add(place, id, |postings| {
                        makers[place].each_key(some, schema, &mut |key| postings.push(key));
                    })?;
                }
            }
        }
        Ok(())
    }
}

impl Rules {
    /// Validates and encodes an entry. Writes its record for the DN sorter to `key` and `value`.
    fn prepare<'a>(
        &'a self,
        line: u64,
        ordinal: u64,
        dn: &str,
        lines: &'a [AttributeLine<'_>],
        (last_names, spelled): (&'a mut Names, &mut Spelled),
        (key, value): (&mut Vec<u8>, &mut Vec<u8>),
    ) -> Result<Ready<'a>, OpError> {
        let (schema, settings) = (self.view.schema(), self.view.settings());
        let name = last_names.parse(dn, schema)?;
        let naming_context = new_entry::naming_context(settings, name)?;
        let parent_bytes = name.sorted_key(naming_context, key)?;
        if self.skeleton.contains_key(key) {
            return Err(OpError::new(OpErrorKind::EntryAlreadyExists, EXISTS));
        }
        NameRecord { ordinal, line, parent_bytes, dn: dn.as_bytes() }.write(value);
        let given = AttributeLine::groups(lines)
            .map(|group| (group[0].description, group.iter().map(|line| Cow::Borrowed(&*line.value)).collect()));
        let mut entry = new_entry::checked(Origin::Load, schema, &self.operational, spelled, name, given)?;
        self.operational.complete(&mut entry, &self.context, &self.maker, ordinal as usize);
        let encoded =
            stored::encode_entry(self.view.config.layout(), 0, &new_entry::stored_rdn(settings, name), &entry, &[])?;
        Ok(Ready { ordinal, name: &name.norm, parent_bytes, entry, encoded })
    }
}
