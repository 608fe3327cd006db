//! Encodes an entry for storage.

use super::ber::{element_bytes, put_value};
use super::stored::Undecoded;
use super::varint::{counted_bytes, put_counted, put_varint, varint_bytes};
use super::{CodecError, MAX_ENTRY_BYTES, OutOfLine, VERSION};
use crate::entry::{Attribute, AttributeDescription, Entry};
use crate::schema::{AttributeGroup, Schema};

/// The values of one attribute to write.
enum RowValues<'a, V> {
    Inline(&'a [V]),
    /// The complete rows that a placeholder stands for.
    Run(&'a [u8]),
    OutOfLine(OutOfLine),
}

/// One attribute to write, with its length prefixes precomputed.
struct Row<'a, V> {
    place: AttributeGroup,
    description: &'a AttributeDescription,
    values: RowValues<'a, V>,
    options_bytes: usize,
    /// Encoded size of the inline values.
    values_bytes: usize,
}

impl<'a, V: AsRef<[u8]>> Row<'a, V> {
    fn new(place: AttributeGroup, description: &'a AttributeDescription, values: RowValues<'a, V>) -> Self {
        let options_bytes = description.options.iter().map(|option| 1 + option.len()).sum();
        let values_bytes = match values {
            RowValues::Inline(values) => values.iter().map(|value| element_bytes(value.as_ref().len())).sum(),
            RowValues::Run(_) | RowValues::OutOfLine(_) => 0,
        };
        Self { place, description, values, options_bytes, values_bytes }
    }

    /// Packs the attribute ID with a bit that says whether options follow.
    fn tag(&self) -> u64 {
        u64::from(self.description.id.0) << 1 | u64::from(self.options_bytes > 0)
    }

    fn bytes(&self) -> usize {
        let options = if self.options_bytes > 0 { counted_bytes(self.options_bytes) } else { 0 };
        let out_of_line = match self.values {
            RowValues::Run(rows) => return rows.len(),
            RowValues::Inline(_) => 0,
            RowValues::OutOfLine(OutOfLine { count, bytes }) => varint_bytes(count) + varint_bytes(bytes),
        };
        varint_bytes(self.tag()) + options + counted_bytes(self.values_bytes) + out_of_line
    }

    fn put_head(&self, out: &mut Vec<u8>) {
        put_varint(self.tag(), out);
        if self.options_bytes > 0 {
            put_varint(self.options_bytes as u64, out);
            for option in &self.description.options {
                out.push(b';');
                out.extend_from_slice(option.as_bytes());
            }
        }
        put_varint(self.values_bytes as u64, out);
    }

    fn put(&self, out: &mut Vec<u8>) {
        match self.values {
            RowValues::Run(rows) => out.extend_from_slice(rows),
            RowValues::Inline(values) => {
                self.put_head(out);
                values.iter().for_each(|value| put_value(value.as_ref(), out));
            }
            RowValues::OutOfLine(OutOfLine { count, bytes }) => {
                self.put_head(out);
                put_varint(count, out);
                put_varint(bytes, out);
            }
        }
    }
}

/// Encodes an entry with its parent's ID and its RDN, omitting attributes without values.
///
/// `out_of_line` lists the attributes whose values are stored separately. They must not also be in
/// `entry`.
///
/// # Errors
/// `TooLarge`, `UnknownAttribute`.
pub fn encode<V: AsRef<[u8]>>(
    parent: u64,
    rdn: &str,
    entry: &Entry<V>,
    out_of_line: &[(AttributeDescription, OutOfLine)],
    schema: &Schema,
) -> Result<Vec<u8>, CodecError> {
    encode_partly(parent, rdn, (entry, &Undecoded::default()), out_of_line, schema)
}

/// Works like [`encode`], but replaces each placeholder with its rows in `undecoded`.
///
/// # Errors
/// See [`encode`].
pub fn encode_partly<V: AsRef<[u8]>>(
    parent: u64,
    rdn: &str,
    (entry, undecoded): (&Entry<V>, &Undecoded),
    out_of_line: &[(AttributeDescription, OutOfLine)],
    schema: &Schema,
) -> Result<Vec<u8>, CodecError> {
    let inline = entry.attributes.iter().filter_map(|Attribute { description, values }| {
        let values =
            if values.is_empty() { RowValues::Run(undecoded.run(description)?) } else { RowValues::Inline(values) };
        Some((description, values))
    });
    let parts =
        inline.chain(out_of_line.iter().map(|(description, large)| (description, RowValues::OutOfLine(*large))));
    let mut rows = Vec::with_capacity(entry.attributes.len() + out_of_line.len());
    let (mut user_bytes, mut operational_bytes) = (0, 0);
    for (description, values) in parts {
        let place = schema.attribute_group(description.id).ok_or(CodecError::UnknownAttribute(description.id))?;
        let row = Row::new(place, description, values);
        let bytes = if place == AttributeGroup::Operational { &mut operational_bytes } else { &mut user_bytes };
        *bytes += row.bytes();
        rows.push(row);
    }
    let mut out = head(parent, rdn, user_bytes, operational_bytes)?;
    let bytes = out.len() + user_bytes + operational_bytes;
    // Most entries are already in this order.
    if !rows.is_sorted_by_key(|row| row.place) {
        rows.sort_by_key(|row| row.place);
    }
    rows.iter().for_each(|row| row.put(&mut out));
    assert_eq!(out.len(), bytes, "the lengths computed are those written");
    Ok(out)
}

/// Returns a buffer that holds the entry header and has capacity for the rows.
///
/// # Errors
/// `TooLarge`.
fn head(parent: u64, rdn: &str, user_bytes: usize, operational_bytes: usize) -> Result<Vec<u8>, CodecError> {
    let lengths = varint_bytes(user_bytes as u64) + varint_bytes(operational_bytes as u64);
    let fields = 1 + varint_bytes(parent) + counted_bytes(rdn.len()) + lengths;
    let bytes = fields + user_bytes + operational_bytes;
    if bytes > MAX_ENTRY_BYTES {
        return Err(CodecError::TooLarge { bytes });
    }
    let mut out = Vec::with_capacity(bytes);
    out.push(VERSION);
    put_varint(parent, &mut out);
    put_counted(rdn.as_bytes(), &mut out);
    put_varint(user_bytes as u64, &mut out);
    put_varint(operational_bytes as u64, &mut out);
    Ok(out)
}
