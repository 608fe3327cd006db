//! Loads entries from the store and encodes them for writing. Encoding decides which attributes
//! move out of line.

use super::out_of_line::{self, Large, Layout, WORKING_COPIES};
use super::records::Records;
use super::tables::{self, ID2ENTRY};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::entry_codec;
use bindery_model::entry_codec::{StoredEntry, Undecoded};
use bindery_model::schema::{AttrId, Schema};
use bindery_store::Loan;
use std::collections::BTreeSet;

/// An entry that has been read from the store.
pub(crate) struct Loaded {
    pub(crate) parent: u64,
    pub(crate) rdn: String,
    /// All attributes except those in `undecoded` and `large`.
    pub(crate) entry: Entry,
    /// The attributes that [`load_partly`] has skipped. `entry` has only placeholders for them.
    pub(crate) undecoded: Undecoded,
    /// The out-of-line attributes whose values have not been read.
    pub(crate) large: Vec<Large>,
    /// The out-of-line attributes whose values have been read into `entry`.
    pub(crate) taken_in: Vec<AttributeDescription>,
    /// The memory for those values.
    pub(crate) loans: Vec<Loan>,
}

/// Reads entry `id`, which must exist, without its out-of-line values.
pub(crate) fn load(records: &impl Records, id: u64) -> Result<Loaded, DirectoryError> {
    load_with(records, id, Loaded::decode)
}

/// Works like [`load`], for an id from an index. The index can outlast an entry, if a value could
/// no longer be normalised when the entry was deleted.
pub(crate) fn load_listed(records: &impl Records, id: u64) -> Result<Option<Loaded>, DirectoryError> {
    find_with(records, id, Loaded::decode)
}

/// Works like [`load`], but may skip the types for which `is_read` is false.
pub(crate) fn load_partly(
    records: &impl Records,
    id: u64,
    layout: Layout<'_>,
    is_read: impl Fn(AttrId) -> bool,
) -> Result<Loaded, DirectoryError> {
    load_with(records, id, |stored| match stored.has_out_of_line() && !layout.separates_photos {
        // At low feature levels, a modify checks all values of such an entry.
        true => Loaded::decode(stored),
        false => {
            let parts = stored.to_entry_partly(layout.schema, |own| !is_read(own.id()) && out_of_line::is_small(own));
            Loaded::new(stored, parts)
        }
    })
}

fn load_with(
    records: &impl Records,
    id: u64,
    decode: impl Fn(&StoredEntry<'_>) -> Loaded,
) -> Result<Loaded, DirectoryError> {
    let loaded = find_with(records, id, decode)?;
    loaded.ok_or_else(|| DirectoryError::inconsistent(format!("entry {id} has a name but no content")))
}

fn find_with(
    records: &impl Records,
    id: u64,
    decode: impl Fn(&StoredEntry<'_>) -> Loaded,
) -> Result<Option<Loaded>, DirectoryError> {
    let loaded = records.record(ID2ENTRY, &tables::id_key(id), |bytes| {
        let stored = StoredEntry::parse(bytes).map_err(|error| error.to_string())?;
        Ok::<_, String>(decode(&stored))
    })?;
    loaded.transpose().map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
}

/// Reads entry `id` together with its out-of-line values.
pub(crate) fn load_whole(records: &impl Records, id: u64) -> Result<Loaded, DirectoryError> {
    let mut loaded = load(records, id)?;
    loaded.take_in(records, id, |_| true)?;
    Ok(loaded)
}

impl Loaded {
    fn new(stored: &StoredEntry<'_>, (entry, undecoded): (Entry, Undecoded)) -> Loaded {
        Loaded {
            parent: stored.parent(),
            rdn: stored.rdn().to_owned(),
            entry,
            undecoded,
            large: stored.out_of_line().map(|(attribute, size)| (attribute.description(), size)).collect(),
            taken_in: Vec::new(),
            loans: Vec::new(),
        }
    }

    /// Works like [`load`], for a record that has already been read.
    pub(crate) fn decode(stored: &StoredEntry<'_>) -> Loaded {
        Loaded::new(stored, (stored.to_entry(), Undecoded::default()))
    }

    /// Reads the out-of-line attributes that `wanted` selects into the entry.
    pub(crate) fn take_in(
        &mut self,
        records: &impl Records,
        id: u64,
        wanted: impl Fn(&AttributeDescription) -> bool,
    ) -> Result<(), DirectoryError> {
        let (taken, left) =
            std::mem::take(&mut self.large).into_iter().partition(|(description, _)| wanted(description));
        self.large = left;
        let taken: Vec<Large> = taken;
        for (description, size) in taken {
            self.loans.extend(records.loan((size.bytes as usize).saturating_mul(WORKING_COPIES)));
            let values = out_of_line::read(records, &out_of_line::prefix(id, &description), usize::MAX)?;
            self.entry.attributes.push(Attribute::new(description.clone(), values));
            self.taken_in.push(description);
        }
        Ok(())
    }
}

/// An entry ready to be written.
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    /// The attributes that move out of line. Their order spares a bulk load from sorting.
    outward: BTreeSet<AttributeDescription>,
}

/// Encodes an entry, or refuses it if it is too large. `kept` lists the attributes that are
/// already out of line and stay there. Since this can refuse, a command must call it before its
/// first write.
pub(crate) fn encode_entry<V: AsRef<[u8]> + Clone>(
    layout: Layout<'_>,
    parent: u64,
    rdn: &str,
    entry: &Entry<V>,
    kept: &[Large],
) -> Result<Encoded, OpError> {
    encode_partly(layout, parent, rdn, (entry, &Undecoded::default()), kept)
}

/// Works like [`encode_entry`] for an entry that comes from [`load_partly`].
pub(crate) fn encode_partly<V: AsRef<[u8]> + Clone>(
    layout: Layout<'_>,
    parent: u64,
    rdn: &str,
    (entry, undecoded): (&Entry<V>, &Undecoded),
    kept: &[Large],
) -> Result<Encoded, OpError> {
    let refuse = |error: entry_codec::CodecError| OpError::new(OpErrorKind::AdminLimitExceeded, error.to_string());
    let (schema, chosen) = (layout.schema, out_of_line::choose(&entry.attributes, rdn, layout));
    if chosen.is_empty() {
        let bytes = entry_codec::encode_partly(parent, rdn, (entry, undecoded), kept, schema).map_err(refuse)?;
        return Ok(Encoded { bytes, outward: BTreeSet::new() });
    }
    let goes = |attribute: &&Attribute<V>| !chosen.iter().any(|(description, _)| *description == attribute.description);
    let rest = Entry { attributes: entry.attributes.iter().filter(goes).cloned().collect() };
    let large: Vec<Large> = kept.iter().chain(&chosen).cloned().collect();
    let bytes = entry_codec::encode_partly(parent, rdn, (&rest, undecoded), &large, schema).map_err(refuse)?;
    Ok(Encoded { bytes, outward: chosen.into_iter().map(|(description, _)| description).collect() })
}

impl Encoded {
    /// Returns the record of each value that moves out of line. The records of each attribute come
    /// in key order.
    pub(crate) fn outward<'a, V: AsRef<[u8]>>(
        &self,
        id: u64,
        entry: &'a Entry<V>,
        schema: &Schema,
    ) -> impl Iterator<Item = (Vec<u8>, &'a [u8])> {
        self.outward.iter().flat_map(move |description| {
            let attribute = entry.get(description).expect("only attributes of the entry go out of line");
            let attribute_type =
                schema.attribute_by_id(description.id).expect("encoding refuses an attribute without a type");
            let prefix = out_of_line::prefix(id, description);
            let keyed = |value: &[u8]| out_of_line::key(&prefix, attribute_type, value, schema);
            let mut values: Vec<(Vec<u8>, &[u8])> =
                attribute.values.iter().map(AsRef::as_ref).map(|value| (keyed(value), value)).collect();
            values.sort_unstable();
            values
        })
    }
}

/// Parses the stored form of the entry `id`.
pub(crate) fn parse(id: u64, bytes: &[u8]) -> Result<StoredEntry<'_>, DirectoryError> {
    StoredEntry::parse(bytes).map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
}
