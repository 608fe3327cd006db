//! Reads a stored entry without copying it.

use std::ops::Range;

use super::ber::{put_attribute, put_attribute_head, take_value};
use super::varint::{put_varint, take_counted, take_varint};
use super::{CodecError, OutOfLine, VERSION};
use crate::entry::{Attribute, AttributeDescription, Entry, covers_options};
use crate::schema::{AttrId, Schema};

/// Spare capacity for attributes that a modification adds to a decoded entry.
const SPARE_ATTRIBUTES: usize = 2;
/// Capacities that suffice when a modify changes a few attributes of a person.
const USUAL_DECODED: usize = 16;
const USUAL_SKIPPED: usize = 48;

/// A view of a stored entry. Parsing validates the row boundaries. Values are decoded on demand,
/// with bounds checks.
#[derive(Debug, Clone, Copy)]
pub struct StoredEntry<'a> {
    parent: u64,
    rdn: &'a str,
    rows: &'a [u8],
    user_bytes: usize,
    has_out_of_line: bool,
}

/// One attribute of a stored entry.
#[derive(Debug, Clone, Copy)]
pub struct StoredAttribute<'a> {
    pub(super) id: AttrId,
    pub(super) options: &'a [u8],
    pub(super) values: &'a [u8],
    /// Set if `values` is empty.
    pub(super) out_of_line: Option<OutOfLine>,
}

/// The rows that [`StoredEntry::to_entry_partly`] has skipped.
#[derive(Debug, Clone, Default)]
pub struct Undecoded {
    rows: Vec<u8>,
    ids: Vec<AttrId>,
    /// The type of each placeholder, and the part of `rows` that it stands for.
    runs: Vec<(AttrId, Range<usize>)>,
}

impl Undecoded {
    /// Returns the types of all skipped attributes.
    pub fn ids(&self) -> &[AttrId] {
        &self.ids
    }

    /// Returns the rows that `description` stands for, if it is that of a placeholder.
    pub(super) fn run(&self, description: &AttributeDescription) -> Option<&[u8]> {
        let (_, part) = self.runs.iter().find(|(id, _)| *id == description.id && description.options.is_empty())?;
        Some(&self.rows[part.clone()])
    }
}

/// The values of one attribute, in stored order.
#[derive(Debug, Clone)]
pub struct Values<'a> {
    rest: &'a [u8],
}

/// An iterator over attribute rows. It stops at a malformed row, which [`StoredEntry::parse`]
/// rules out.
#[derive(Debug, Clone)]
pub struct Rows<'a> {
    pub(super) rest: &'a [u8],
}

impl<'a> StoredEntry<'a> {
    /// Validates the header and the row boundaries. Never panics, even on corrupt input.
    ///
    /// # Errors
    /// `Version`, `Malformed`.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, CodecError> {
        let malformed = CodecError::Malformed;
        let (parent, rdn, rest) = split_name(bytes)?;
        let lengths = malformed("the lengths of the attributes are cut off");
        let (user_bytes, rest) = take_varint(rest).ok_or(lengths.clone())?;
        let (operational_bytes, rows) = take_varint(rest).ok_or(lengths)?;
        if user_bytes.checked_add(operational_bytes) != Some(rows.len() as u64) {
            return Err(malformed("attributes of another length than the head says"));
        }
        // The cast is lossless, because the value is at most `rows.len()`.
        let user_bytes = user_bytes as usize;
        let mut has_out_of_line = false;
        for mut half in [Rows { rest: &rows[..user_bytes] }, Rows { rest: &rows[user_bytes..] }] {
            half.by_ref().for_each(|attribute| has_out_of_line |= attribute.out_of_line.is_some());
            if !half.rest.is_empty() {
                return Err(malformed("attributes do not fill their part"));
            }
        }
        Ok(Self { parent, rdn, rows, user_bytes, has_out_of_line })
    }

    /// Returns the parent's ID and the RDN of an encoded entry, without looking at its attributes.
    ///
    /// # Errors
    /// `Version`, `Malformed`.
    pub fn name(bytes: &'a [u8]) -> Result<(u64, &'a str), CodecError> {
        split_name(bytes).map(|(parent, rdn, _)| (parent, rdn))
    }

    /// Returns the ID of the parent entry.
    pub fn parent(&self) -> u64 {
        self.parent
    }

    /// Returns the RDN as written.
    pub fn rdn(&self) -> &'a str {
        self.rdn
    }

    /// Returns objectClass, then the other user attributes, then the operational attributes.
    pub fn attributes(&self) -> impl Iterator<Item = StoredAttribute<'a>> + Clone + use<'a> {
        Rows { rest: self.rows }
    }

    /// Returns objectClass and the other user attributes.
    pub fn user_attributes(&self) -> Rows<'a> {
        Rows { rest: &self.rows[..self.user_bytes] }
    }

    pub fn operational_attributes(&self) -> Rows<'a> {
        Rows { rest: &self.rows[self.user_bytes..] }
    }

    /// Returns the attributes of exactly this type, one for each set of options.
    pub fn attribute(&self, id: AttrId) -> impl Iterator<Item = StoredAttribute<'a>> + Clone + use<'a> {
        self.attributes().filter(move |attribute| attribute.id == id)
    }

    /// Returns the values of all attributes of exactly this type, whatever their options.
    pub fn values_of(&self, id: AttrId) -> impl Iterator<Item = &'a [u8]> + Clone + use<'a> {
        self.attribute(id).flat_map(|attribute| attribute.values())
    }

    /// Returns the values of the attribute of exactly this type that has no options.
    pub fn plain_values(&self, id: AttrId) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.attribute(id).filter(|attribute| attribute.options.is_empty()).flat_map(|attribute| attribute.values())
    }

    /// Returns whether the entry has an attribute of exactly this type.
    pub fn has(&self, id: AttrId) -> bool {
        self.attribute(id).next().is_some()
    }

    /// Decodes the entry, omitting out-of-line attributes.
    pub fn to_entry(&self) -> Entry {
        // Counting first is cheaper than growing the vector.
        let mut attributes = Vec::with_capacity(self.attributes().count() + SPARE_ATTRIBUTES);
        attributes.extend(self.attributes().filter(|own| own.out_of_line.is_none()).map(|own| own.decode()));
        Entry { attributes }
    }

    /// Works like [`StoredEntry::to_entry`], but leaves the attributes that `skips` selects in
    /// their stored form. Those with options, or of an unknown type, are always decoded.
    ///
    /// Each run of skipped attributes in one group becomes a *placeholder*: its first attribute,
    /// without values. It keeps the run's position while the attributes around it change.
    pub fn to_entry_partly(&self, schema: &Schema, skips: impl Fn(&StoredAttribute<'a>) -> bool) -> (Entry, Undecoded) {
        let mut attributes = Vec::with_capacity(USUAL_DECODED);
        let mut undecoded = Undecoded { ids: Vec::with_capacity(USUAL_SKIPPED), ..Undecoded::default() };
        let (mut rows, mut run_group) = (Rows { rest: self.rows }, None);
        while let (rest, Some(attribute)) = (rows.rest, rows.next()) {
            if attribute.out_of_line.is_some() {
                continue;
            }
            let group = schema.attribute_group(attribute.id);
            if group.is_none() || !attribute.options.is_empty() || !skips(&attribute) {
                attributes.push(attribute.decode());
                run_group = None;
                continue;
            }
            let start = undecoded.rows.len();
            undecoded.rows.reserve(rest.len());
            undecoded.rows.extend_from_slice(&rest[..rest.len() - rows.rest.len()]);
            undecoded.ids.push(attribute.id);
            match undecoded.runs.last_mut().filter(|_| group == run_group) {
                Some((_, part)) => part.end = undecoded.rows.len(),
                None => {
                    undecoded.runs.push((attribute.id, start..undecoded.rows.len()));
                    attributes.push(Attribute::new(AttributeDescription::plain(attribute.id), Vec::new()));
                    run_group = group;
                }
            }
        }
        (Entry { attributes }, undecoded)
    }

    /// Returns whether any attribute has its values stored separately.
    pub fn has_out_of_line(&self) -> bool {
        self.has_out_of_line
    }

    /// Returns the attributes whose values are stored separately.
    pub fn out_of_line(&self) -> impl Iterator<Item = (StoredAttribute<'a>, OutOfLine)> + Clone + use<'a> {
        let rows = Rows { rest: if self.has_out_of_line { self.rows } else { &[] } };
        rows.filter_map(|attribute| Some((attribute, attribute.out_of_line?)))
    }

    /// Overwrites `out` with a copy of an encoded entry that has a new parent. The RDN and the
    /// attributes are copied without being parsed.
    ///
    /// # Errors
    /// `Malformed`, `Version`.
    pub fn moved(bytes: &[u8], parent: u64, out: &mut Vec<u8>) -> Result<(), CodecError> {
        let (&version, rest) = bytes.split_first().ok_or(CodecError::Malformed("it is empty"))?;
        if version != VERSION {
            return Err(CodecError::Version(version));
        }
        let (_, rest) = take_varint(rest).ok_or(CodecError::Malformed("the parent is cut off"))?;
        out.clear();
        out.push(VERSION);
        put_varint(parent, out);
        out.extend_from_slice(rest);
        Ok(())
    }

    /// Validates the encoding of all options and values, which [`StoredEntry::parse`] skips.
    ///
    /// # Errors
    /// `Malformed`.
    pub fn check(&self) -> Result<(), CodecError> {
        for attribute in self.attributes() {
            if std::str::from_utf8(attribute.options).is_err() {
                return Err(CodecError::Malformed("the options of an attribute are not UTF-8"));
            }
            if !matches!(attribute.options, [] | [b';', _, ..]) {
                return Err(CodecError::Malformed("the options of an attribute do not begin with a semicolon"));
            }
            if attribute.values.is_empty() && attribute.out_of_line.is_none_or(|large| large.count == 0) {
                return Err(CodecError::Malformed("an attribute has no value"));
            }
            let mut values = attribute.values();
            values.by_ref().for_each(drop);
            if !values.rest.is_empty() {
                return Err(CodecError::Malformed("values do not fill their attribute"));
            }
        }
        Ok(())
    }
}

/// Splits the parent's ID and the RDN off an encoded entry.
#[inline]
fn split_name(bytes: &[u8]) -> Result<(u64, &str, &[u8]), CodecError> {
    let malformed = CodecError::Malformed;
    let (&version, rest) = bytes.split_first().ok_or(malformed("it is empty"))?;
    if version != VERSION {
        return Err(CodecError::Version(version));
    }
    let (parent, rest) = take_varint(rest).ok_or(malformed("the parent is cut off"))?;
    let (rdn, rest) = take_counted(rest).ok_or(malformed("the RDN is cut off"))?;
    Ok((parent, std::str::from_utf8(rdn).map_err(|_| malformed("the RDN is not UTF-8"))?, rest))
}

impl<'a> Iterator for Rows<'a> {
    type Item = StoredAttribute<'a>;

    // As a call, this takes twice as many instructions, and runs twice for each attribute sent.
    #[inline(always)]
    fn next(&mut self) -> Option<StoredAttribute<'a>> {
        let (tag, rest) = take_varint(self.rest)?;
        let id = AttrId(u32::try_from(tag >> 1).ok()?);
        let (options, rest) = if tag & 1 == 1 { take_counted(rest)? } else { (&[][..], rest) };
        let (values, rest) = take_counted(rest)?;
        let (out_of_line, rest) = if values.is_empty() {
            let (count, rest) = take_varint(rest)?;
            let (bytes, rest) = take_varint(rest)?;
            (Some(OutOfLine { count, bytes }), rest)
        } else {
            (None, rest)
        };
        self.rest = rest;
        Some(StoredAttribute { id, options, values, out_of_line })
    }
}

impl std::iter::FusedIterator for Rows<'_> {}

impl<'a> StoredAttribute<'a> {
    pub fn id(&self) -> AttrId {
        self.id
    }

    /// Returns the options as `;a;b`, or an empty string if there are none.
    #[inline]
    pub fn options_text(&self) -> &'a str {
        if self.options.is_empty() { "" } else { std::str::from_utf8(self.options).unwrap_or_default() }
    }

    /// Returns the options, sorted and in lower case.
    pub fn options(&self) -> impl Iterator<Item = &'a str> + Clone + use<'a> {
        self.options_text().split(';').skip(1)
    }

    /// Returns whether the attribute has all of `options`, which are lower case and may be ranges.
    pub fn has_options(&self, options: &[String]) -> bool {
        options.is_empty() || covers_options(options, self.options())
    }

    pub fn description(&self) -> AttributeDescription {
        match self.options {
            [] => AttributeDescription::plain(self.id),
            _ => AttributeDescription { id: self.id, options: self.options().map(str::to_owned).collect() },
        }
    }

    fn decode(&self) -> Attribute {
        let mut values = Vec::with_capacity(self.values().count());
        values.extend(self.values().map(<[u8]>::to_vec));
        Attribute::new(self.description(), values)
    }

    /// Returns the size of the inline values on the wire.
    pub fn values_bytes(&self) -> usize {
        self.values.len()
    }

    /// Returns the count and size of the values if they are stored separately.
    pub fn out_of_line(&self) -> Option<OutOfLine> {
        self.out_of_line
    }

    /// Returns the values in stored order. Yields nothing for an out-of-line attribute.
    pub fn values(&self) -> Values<'a> {
        Values { rest: self.values }
    }

    /// Appends the attribute in its wire encoding. The caller looks up `name` in the schema.
    #[inline]
    pub fn put_ber(&self, name: &str, out: &mut Vec<u8>) {
        put_attribute(name, self.options_text(), self.values, out);
    }

    /// Appends the attribute up to its values. The caller must append `set_bytes` of values.
    pub fn put_ber_head(&self, name: &str, set_bytes: usize, out: &mut Vec<u8>) {
        put_attribute_head(name.as_bytes(), self.options_text(), set_bytes, out);
    }

    /// Appends the attribute without values, for typesOnly (RFC 4511 4.5.1.6).
    pub fn put_ber_type(&self, name: &str, out: &mut Vec<u8>) {
        put_attribute(name, self.options_text(), &[], out);
    }
}

impl<'a> Values<'a> {
    /// Reads values that are in their wire encoding.
    pub fn new(encoded: &'a [u8]) -> Self {
        Values { rest: encoded }
    }

    /// Returns the size of the remaining values in their wire encoding.
    pub fn encoded_bytes(&self) -> usize {
        self.rest.len()
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        let (value, rest) = take_value(self.rest)?;
        self.rest = rest;
        Some(value)
    }
}

impl std::iter::FusedIterator for Values<'_> {}
