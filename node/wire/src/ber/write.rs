//! Encodes BER with minimal lengths.
//!
//! Frequent responses compute their sizes up front. Nested and rare structures use
//! [`put_constructed`], which fills in the length afterwards.

use super::{BOOLEAN, ENUMERATED, INTEGER, OCTET_STRING};

/// Returns the encoded size of a length.
#[inline]
pub const fn length_size(length: usize) -> usize {
    if length < 0x80 { 1 } else { 1 + significant_bytes(length) }
}

/// Returns the total size of an element with `content` bytes of content.
#[inline]
pub const fn tlv_size(content: usize) -> usize {
    1 + length_size(content) + content
}

/// Returns the size of an INTEGER's content.
#[inline]
pub const fn integer_content_size(value: i64) -> usize {
    // Magnitude bits plus one sign bit, in bytes.
    let magnitude = if value < 0 { !value } else { value };
    magnitude.cast_unsigned().bit_width() as usize / 8 + 1
}

const fn significant_bytes(length: usize) -> usize {
    (length.bit_width() as usize).div_ceil(8)
}

/// Maximum size of an element header.
const MAX_TAG_AND_LENGTH: usize = 2 + size_of::<usize>();

/// A stack buffer for headers and small elements, so they can be appended to the output at once.
#[derive(Debug, Clone, Copy)]
pub struct Gather<const N: usize> {
    bytes: [u8; N],
    used: usize,
}

impl<const N: usize> Gather<N> {
    /// Creates an empty buffer. `N` must cover the worst case, because overflowing it panics.
    #[inline]
    pub const fn new() -> Self {
        Gather { bytes: [0; N], used: 0 }
    }

    /// Appends one byte.
    #[inline]
    pub const fn byte(&mut self, byte: u8) {
        self.bytes[self.used] = byte;
        self.used += 1;
    }

    /// Appends a tag and a length.
    #[inline]
    pub const fn header(&mut self, tag: u8, length: usize) {
        self.byte(tag);
        if length < 0x80 {
            self.byte(length as u8);
        } else {
            let mut left = significant_bytes(length);
            self.byte(0x80 | left as u8);
            while left > 0 {
                left -= 1;
                self.byte((length >> (8 * left)) as u8);
            }
        }
    }

    /// Appends an integer with this tag.
    #[inline]
    pub const fn integer(&mut self, tag: u8, value: i64) {
        let mut left = integer_content_size(value);
        self.byte(tag);
        self.byte(left as u8);
        while left > 0 {
            left -= 1;
            self.byte((value >> (8 * left)) as u8);
        }
    }

    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.used]
    }
}

impl<const N: usize> Default for Gather<N> {
    fn default() -> Self {
        Self::new()
    }
}

/// Appends a tag and a length.
#[inline]
pub fn put_header(out: &mut Vec<u8>, tag: u8, length: usize) {
    let mut header = Gather::<MAX_TAG_AND_LENGTH>::new();
    header.header(tag, length);
    out.extend_from_slice(header.as_slice());
}

/// Appends an element with this tag and content.
#[inline]
pub fn put_tlv(out: &mut Vec<u8>, tag: u8, content: &[u8]) {
    put_header(out, tag, content.len());
    out.extend_from_slice(content);
}

/// Appends an element unless `content` is `None`.
#[inline]
pub fn put_optional(out: &mut Vec<u8>, tag: u8, content: Option<&[u8]>) {
    if let Some(content) = content {
        put_tlv(out, tag, content);
    }
}

/// Appends an OCTET STRING.
#[inline]
pub fn put_octets(out: &mut Vec<u8>, content: &[u8]) {
    put_tlv(out, OCTET_STRING, content);
}

/// Appends an integer with this tag.
#[inline]
pub fn put_tagged_integer(out: &mut Vec<u8>, tag: u8, value: i64) {
    let mut element = Gather::<10>::new();
    element.integer(tag, value);
    out.extend_from_slice(element.as_slice());
}

/// Appends an INTEGER.
#[inline]
pub fn put_integer(out: &mut Vec<u8>, value: i64) {
    put_tagged_integer(out, INTEGER, value);
}

/// Appends an ENUMERATED.
#[inline]
pub fn put_enumerated(out: &mut Vec<u8>, value: i64) {
    put_tagged_integer(out, ENUMERATED, value);
}

/// Appends a boolean with this tag. TRUE is 0xFF (RFC 4511 section 5.1).
#[inline]
pub fn put_tagged_boolean(out: &mut Vec<u8>, tag: u8, value: bool) {
    out.extend_from_slice(&[tag, 1, if value { 0xFF } else { 0 }]);
}

/// Appends a BOOLEAN.
#[inline]
pub fn put_boolean(out: &mut Vec<u8>, value: bool) {
    put_tagged_boolean(out, BOOLEAN, value);
}

/// Appends a constructed element. `body` appends the content, and the length is filled in after
/// it.
pub fn put_constructed(out: &mut Vec<u8>, tag: u8, body: impl FnOnce(&mut Vec<u8>)) {
    out.extend_from_slice(&[tag, 0]);
    let start = out.len();
    body(out);
    let length = out.len() - start;
    if length < 0x80 {
        out[start - 1] = length as u8;
    } else {
        let mut header = Gather::<MAX_TAG_AND_LENGTH>::new();
        header.header(tag, length);
        let header = header.as_slice();
        let extra = header.len() - 2;
        out.resize(start + length + extra, 0);
        out.copy_within(start..start + length, start + extra);
        out[start - 2..start + extra].copy_from_slice(header);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ber::Reader;
    use proptest::prelude::*;

    #[test]
    fn lengths_are_the_shortest() {
        for (length, header) in [
            (0usize, &[4, 0][..]),
            (127, &[4, 127]),
            (128, &[4, 0x81, 128]),
            (255, &[4, 0x81, 255]),
            (256, &[4, 0x82, 1, 0]),
            (65_536, &[4, 0x83, 1, 0, 0]),
            (16_777_216, &[4, 0x84, 1, 0, 0, 0]),
        ] {
            let mut out = Vec::new();
            put_header(&mut out, 4, length);
            assert_eq!(out, header);
            assert_eq!(tlv_size(length), header.len() + length);
        }
    }

    #[test]
    fn constructed_lengths_are_patched() {
        for size in [0usize, 1, 127, 128, 255, 256, 65_535, 65_536] {
            let content = vec![7u8; size];
            let mut out = vec![1, 2, 3];
            put_constructed(&mut out, 0x30, |out| out.extend_from_slice(&content));
            assert_eq!(out.len(), 3 + tlv_size(size));
            let mut reader = Reader::new(&out[3..]);
            assert_eq!(reader.expect(0x30, "x").unwrap().content, content);
            assert!(reader.is_empty());
        }
    }

    proptest! {
        #[test]
        fn integers_round_trip_in_the_fewest_bytes(value: i64, shift in 0u32..64) {
            let value = value >> shift;
            let mut out = Vec::new();
            put_integer(&mut out, value);
            prop_assert_eq!(Reader::new(&out).integer("n").unwrap(), value);
            prop_assert_eq!(out.len(), 2 + integer_content_size(value));
            if out.len() > 3 {
                let padding = (out[2] == 0 && out[3] < 0x80) || (out[2] == 0xFF && out[3] >= 0x80);
                prop_assert!(!padding);
            }
        }
    }
}
