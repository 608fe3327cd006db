//! Encodes a PartialAttribute in BER with definite lengths (RFC 4511 4.1.7 and 5.1).

pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
pub(super) const OCTET_STRING: u8 = 0x04;

/// Returns the size of the tag and length for an element with `content` bytes of content.
#[inline]
fn header_bytes(content: usize) -> usize {
    match content {
        0..0x80 => 2,
        0x80..0x100 => 3,
        0x100..0x1_0000 => 4,
        0x1_0000..0x100_0000 => 5,
        _ => 6,
    }
}

/// Returns the total size of an element with `content` bytes of content (less than 4 GiB).
#[inline]
pub fn element_bytes(content: usize) -> usize {
    header_bytes(content) + content
}

/// Appends a tag and a length. [`super::MAX_ENTRY_BYTES`] keeps `content` below 4 GiB.
#[inline]
fn put_header(tag: u8, content: usize, out: &mut Vec<u8>) {
    let bytes = (content as u64).to_be_bytes();
    match header_bytes(content) {
        2 => out.extend_from_slice(&[tag, bytes[7]]),
        3 => out.extend_from_slice(&[tag, 0x81, bytes[7]]),
        4 => out.extend_from_slice(&[tag, 0x82, bytes[6], bytes[7]]),
        5 => out.extend_from_slice(&[tag, 0x83, bytes[5], bytes[6], bytes[7]]),
        _ => out.extend_from_slice(&[tag, 0x84, bytes[4], bytes[5], bytes[6], bytes[7]]),
    }
}

/// Appends `value` as one member of a SET OF AttributeValue.
// This runs for each member of a group, and the compiler would make it a call.
#[inline(always)]
pub fn put_value(value: &[u8], out: &mut Vec<u8>) {
    match u8::try_from(value.len()) {
        Ok(length @ ..0x80) => out.extend_from_slice(&[OCTET_STRING, length]),
        _ => put_header(OCTET_STRING, value.len(), out),
    }
    out.extend_from_slice(value);
}

/// Works like [`put_value`], but the caller appends the value's `bytes` itself.
pub fn put_value_head(bytes: usize, out: &mut Vec<u8>) {
    put_header(OCTET_STRING, bytes, out);
}

/// Splits the first value off `input`.
#[inline]
pub(super) fn take_value(input: &[u8]) -> Option<(&[u8], &[u8])> {
    match input {
        [OCTET_STRING, length @ 0..=0x7f, rest @ ..] => rest.split_at_checked(usize::from(*length)),
        [OCTET_STRING, first @ 0x81..=0x84, rest @ ..] => {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            let length = digits.iter().fold(0u64, |length, digit| length << 8 | u64::from(*digit));
            rest.split_at_checked(usize::try_from(length).ok()?)
        }
        // 0x80 means an indefinite length, and no entry needs more than four length bytes.
        _ => None,
    }
}

/// Appends a PartialAttribute. `options` is `;a;b` or empty, and `set` holds the encoded values.
#[inline]
pub(super) fn put_attribute(name: &str, options: &str, set: &[u8], out: &mut Vec<u8>) {
    put_attribute_head(name.as_bytes(), options, set.len(), out);
    out.extend_from_slice(set);
}

/// Appends a PartialAttribute up to its values, and reserves `set_bytes` for them.
pub(super) fn put_attribute_head(name: &[u8], options: &str, set_bytes: usize, out: &mut Vec<u8>) {
    let description = name.len() + options.len();
    let content = element_bytes(description) + element_bytes(set_bytes);
    out.reserve(element_bytes(content));
    put_header(SEQUENCE, content, out);
    put_header(OCTET_STRING, description, out);
    out.extend_from_slice(name);
    out.extend_from_slice(options.as_bytes());
    put_header(SET, set_bytes, out);
}

/// Appends a PartialAttribute for values that do not come from a stored entry.
pub fn put_partial_attribute(name: &str, values: &[&[u8]], out: &mut Vec<u8>) {
    let mut set = Vec::with_capacity(values.iter().map(|value| element_bytes(value.len())).sum());
    values.iter().for_each(|value| put_value(value, &mut set));
    put_attribute(name, "", &set, out);
}
