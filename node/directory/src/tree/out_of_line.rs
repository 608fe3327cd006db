//! Stores large attributes outside their entries. Each value gets its own record in the [`VALUES`]
//! tree, and the entry keeps only their count and total size.
//!
//! Adding a member to a group of 100,000 therefore adds one record instead of rewriting all
//! members, and a membership test is a single lookup. Likewise, a login does not read the person's
//! photo.

use super::records::Records;
use super::tables::{self, VALUES};
use crate::error::DirectoryError;
use bindery_model::dn::Dn;
use bindery_model::entry::{Attribute, AttributeDescription};
use bindery_model::entry_codec::{OutOfLine, StoredAttribute, element_bytes, put_value, put_value_head};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttributeType, Schema};
use bindery_model::syntax::Syntax;
use bindery_store::Cursor;
use std::collections::BTreeSet;

/// An attribute with more values than this moves out of line.
const COUNT_MAX: usize = 256;
/// An attribute larger than this moves out of line, which keeps entries within a few pages.
const BYTES_MAX: usize = 64 << 10;
/// An attribute moves back inline once it has shrunk to this count and to [`REINLINE_BYTES`]. Both
/// are half the upper limits, so that an attribute near a limit does not keep moving.
const REINLINE_COUNT: u64 = 128;
const REINLINE_BYTES: u64 = 32 << 10;
/// A longer value has pages of its own in the store. So has an entry that contains it.
const LONG_VALUE_BYTES: usize = 4 << 10;

/// The memory that a change needs, as a multiple of the size of its values. Short values need the
/// most, for their allocations, normal forms and index keys.
pub(crate) const WORKING_COPIES: usize = 8;

/// These attributes have few values, and are read with every entry or before the client is
/// authenticated.
const ALWAYS_IN_LINE: [&str; 3] = ["objectClass", "ref", "userPassword"];

/// Photos, sounds and key files. Few requests read them, and hardly any filter compares them.
const BINARY: [Syntax; 5] = [Syntax::Jpeg, Syntax::Fax, Syntax::Audio, Syntax::Binary, Syntax::OctetString];

/// What decides which attributes move out of line.
#[derive(Clone, Copy)]
pub(crate) struct Layout<'a> {
    pub(crate) schema: &'a Schema,
    /// An attribute also moves if its only value is long and [`BINARY`]. Several values would lose
    /// their order.
    pub(crate) separates_photos: bool,
}

impl<'a> Layout<'a> {
    /// Returns the layout of the first release.
    pub(crate) fn by_size(schema: &'a Schema) -> Layout<'a> {
        Layout { schema, separates_photos: false }
    }

    /// Returns whether an out-of-line attribute of this size is read for any change to it. A photo
    /// then behaves as it does inline.
    pub(crate) fn reads_whole(self, size: OutOfLine) -> bool {
        self.separates_photos && size.count == 1 && size.bytes <= BYTES_MAX as u64
    }

    fn is_photo<V: AsRef<[u8]>>(self, attribute: &Attribute<V>) -> bool {
        self.separates_photos
            && matches!(&attribute.values[..], [only] if only.as_ref().len() > LONG_VALUE_BYTES)
            && self.schema.attribute_by_id(attribute.description.id).is_some_and(|own| BINARY.contains(&own.syntax))
    }
}

/// The description and size of an out-of-line attribute.
pub(crate) type Large = (AttributeDescription, OutOfLine);

/// Returns the count and size that an entry records for `values` if they are out of line.
pub(crate) fn size_of<V: AsRef<[u8]>>(values: &[V]) -> OutOfLine {
    OutOfLine { count: values.len() as u64, bytes: values.iter().map(|value| value_bytes(value.as_ref())).sum() }
}

/// Returns the number of bytes that `value` adds to [`OutOfLine::bytes`].
pub(crate) fn value_bytes(value: &[u8]) -> u64 {
    element_bytes(value.len()) as u64
}

/// Returns whether an out-of-line attribute of this size moves back inline.
pub(crate) fn comes_back(size: OutOfLine) -> bool {
    size.count <= REINLINE_COUNT && size.bytes <= REINLINE_BYTES
}

/// Returns whether an inline attribute is so small that [`choose`] would leave it there.
pub(crate) fn is_small(attribute: &StoredAttribute<'_>) -> bool {
    let bytes = attribute.values_bytes();
    let may_be_photo = || bytes > LONG_VALUE_BYTES && attribute.values().nth(1).is_none();
    bytes <= COUNT_MAX || bytes <= BYTES_MAX && attribute.values().nth(COUNT_MAX).is_none() && !may_be_photo()
}

/// Chooses the attributes to store out of line. Attributes of the RDN always stay inline, because
/// a rename reads them.
pub(crate) fn choose<V: AsRef<[u8]>>(attributes: &[Attribute<V>], rdn: &str, layout: Layout<'_>) -> Vec<Large> {
    let schema = layout.schema;
    let exceeds = |attribute: &&Attribute<V>| {
        attribute.values.len() > COUNT_MAX
            || size_of(&attribute.values).bytes > BYTES_MAX as u64
            || layout.is_photo(attribute)
    };
    let may_go = |attribute: &&Attribute<V>| {
        let Some(attribute_type) = schema.attribute_by_id(attribute.description.id) else { return false };
        let names_entry = Dn::parse(rdn).is_ok_and(|dn| {
            let avas = dn.rdns().iter().flat_map(|rdn| rdn.avas());
            avas.into_iter().any(|ava| schema.attribute_id(ava.attribute().as_bytes()) == Some(attribute_type.id))
        });
        let stays = ALWAYS_IN_LINE.iter().any(|name| schema.attribute_id(name.as_bytes()) == Some(attribute_type.id));
        !attribute_type.is_operational() && !names_entry && !stays
    };
    let large = attributes.iter().filter(exceeds).filter(may_go);
    large.map(|attribute| (attribute.description.clone(), size_of(&attribute.values))).collect()
}

/// Returns the key prefix that all values of an attribute share.
pub(crate) fn prefix(id: u64, description: &AttributeDescription) -> Vec<u8> {
    tables::values_prefix(id, description.id.0, &description.options_text())
}

pub(crate) fn prefix_of(id: u64, attribute: &StoredAttribute<'_>) -> Vec<u8> {
    tables::values_prefix(id, attribute.id().0, attribute.options_text())
}

/// Returns the key of a value. Two values have the same key if and only if they are equal.
pub(crate) fn key(prefix: &[u8], attribute: &AttributeType, value: &[u8], schema: &Schema) -> Vec<u8> {
    match attribute.equality.map(|rule| rule.normalize(value, schema)) {
        Some(Ok(normal)) => tables::value_key(prefix, Ok(&normal)),
        // A value is compared byte for byte if there is no rule, or if the rule rejects it.
        Some(Err(_)) | None => tables::value_key(prefix, Err(value)),
    }
}

/// Calls `visit` with each key and value under `prefix`, in key order. Stops and returns true as
/// soon as `visit` returns true.
pub(crate) fn any(
    records: &impl Records,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> bool,
) -> Result<bool, DirectoryError> {
    any_record(records, prefix, |cursor| {
        cursor.load_value()?;
        Ok(visit(cursor.key(), cursor.value()))
    })
}

/// Works like [`any`], but `visit` loads the values that it needs. Each may have megabytes.
pub(crate) fn any_record(
    records: &impl Records,
    prefix: &[u8],
    visit: impl FnMut(&mut Cursor<'_>) -> Result<bool, DirectoryError>,
) -> Result<bool, DirectoryError> {
    any_record_from(records, prefix, prefix, visit)
}

/// Works like [`any_record`], but skips the keys before `from`.
pub(crate) fn any_record_from(
    records: &impl Records,
    prefix: &[u8],
    from: &[u8],
    mut visit: impl FnMut(&mut Cursor<'_>) -> Result<bool, DirectoryError>,
) -> Result<bool, DirectoryError> {
    let mut cursor = records.scan(VALUES).keys_only();
    let mut found = cursor.seek(from)?;
    while found && cursor.key().starts_with(prefix) {
        if visit(&mut cursor)? {
            return Ok(true);
        }
        found = cursor.next()?;
    }
    Ok(false)
}

/// Reads the first `count_max` values under `prefix`.
pub(crate) fn read(records: &impl Records, prefix: &[u8], count_max: usize) -> Result<Vec<Vec<u8>>, DirectoryError> {
    let mut values = Vec::new();
    any_record(records, prefix, |cursor| {
        cursor.load_value()?;
        values.push(cursor.take_value());
        Ok(values.len() == count_max)
    })?;
    Ok(values)
}

/// Works like [`any`], but passes only the values, which is faster.
pub(crate) fn any_value(
    records: &impl Records,
    prefix: &[u8],
    visit: impl FnMut(&[u8]) -> bool,
) -> Result<bool, DirectoryError> {
    Ok(records.scan(VALUES).any_value(prefix, visit)?)
}

/// Works like [`any_value`] for a stored attribute.
pub(crate) fn any_of(
    records: &impl Records,
    id: u64,
    attribute: &StoredAttribute<'_>,
    visit: impl FnMut(&[u8]) -> bool,
) -> Result<bool, DirectoryError> {
    any_value(records, &prefix_of(id, attribute), visit)
}

/// Works like [`any_of`], but reads only the values with these normal forms.
pub(crate) fn any_among(
    records: &impl Records,
    id: u64,
    attribute: &StoredAttribute<'_>,
    normals: &[&[u8]],
    mut visit: impl FnMut(&[u8]) -> bool,
) -> Result<bool, DirectoryError> {
    let prefix = prefix_of(id, attribute);
    let keys: BTreeSet<_> = normals.iter().map(|normal| tables::value_key(&prefix, Ok(normal))).collect();
    keys.iter().try_fold(false, |found, key| Ok(found || records.record(VALUES, key, &mut visit)?.unwrap_or(false)))
}

/// Returns whether the attribute has a value that `rule` normalises to `normal` and that `visit`
/// accepts. This takes a single lookup if `rule` is the attribute's equality rule.
pub(crate) fn any_equal(
    records: &impl Records,
    id: u64,
    attribute: &StoredAttribute<'_>,
    (rule, normal): (MatchingRule, &[u8]),
    schema: &Schema,
    mut visit: impl FnMut(&[u8]) -> bool,
) -> Result<bool, DirectoryError> {
    let own = schema.attribute_by_id(attribute.id()).and_then(|attribute| attribute.equality);
    if own == Some(rule) {
        let key = tables::value_key(&prefix_of(id, attribute), Ok(normal));
        return Ok(records.record(VALUES, &key, visit)?.unwrap_or(false));
    }
    any_of(records, id, attribute, |value| rule.normalize(value, schema).is_ok_and(|own| own == normal) && visit(value))
}

/// Appends the BER-encoded values of an out-of-line attribute to `out`.
///
/// # Errors
/// Fails if the store does, or with `Inconsistent` if the values do not add up to `size`.
pub(crate) fn put_ber(
    records: &impl Records,
    id: u64,
    attribute: &StoredAttribute<'_>,
    size: OutOfLine,
    out: &mut Vec<u8>,
) -> Result<(), DirectoryError> {
    let start = out.len();
    let mut count = 0;
    let mut is_too_long = |out: &[u8]| {
        count += 1;
        // Stop if the declared length is exceeded, since a client would misparse the excess.
        (out.len() - start) as u64 > size.bytes
    };
    if size.bytes / LONG_VALUE_BYTES as u64 >= size.count {
        // This saves a copy of each value, but costs more per key.
        any_record(records, &prefix_of(id, attribute), |cursor| {
            put_value_head(cursor.value_bytes()?, out);
            cursor.append_value(out)?;
            Ok(is_too_long(out))
        })?;
    } else {
        any_of(records, id, attribute, |value| {
            put_value(value, out);
            is_too_long(out)
        })?;
    }
    if count != size.count || (out.len() - start) as u64 != size.bytes {
        let number = attribute.id().0;
        return Err(DirectoryError::inconsistent(format!(
            "entry {id}: values of attribute number {number} are missing"
        )));
    }
    Ok(())
}
