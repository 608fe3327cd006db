//! Variable-length integers (LEB128) and length-prefixed fields.

/// At seven bits per byte, ten bytes hold any 64-bit number.
const MAX_BYTES: usize = 10;

/// Returns the encoded size of `number`.
#[inline]
pub(super) fn varint_bytes(number: u64) -> usize {
    ((number | 1).bit_width() as usize).div_ceil(7)
}

/// Returns the size of a field of `content` bytes, including its length prefix.
#[inline]
pub(super) fn counted_bytes(content: usize) -> usize {
    varint_bytes(content as u64) + content
}

#[inline]
pub(super) fn put_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(super) fn put_counted(content: &[u8], out: &mut Vec<u8>) {
    put_varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

/// Splits a varint off `input`. Returns `None` if it is truncated, overflows or is not minimal.
#[inline(always)]
pub(super) fn take_varint(input: &[u8]) -> Option<(u64, &[u8])> {
    match input {
        [first @ 0..0x80, rest @ ..] => Some((u64::from(*first), rest)),
        [first, second @ 1..0x80, rest @ ..] => Some((u64::from(first & 0x7f) | u64::from(*second) << 7, rest)),
        _ => take_long(input),
    }
}

#[cold]
fn take_long(input: &[u8]) -> Option<(u64, &[u8])> {
    let mut number = 0;
    for (at, &byte) in input.iter().take(MAX_BYTES).enumerate() {
        let digit = u64::from(byte & 0x7f);
        if at == MAX_BYTES - 1 && digit > 1 {
            return None;
        }
        number |= digit << (7 * at);
        if byte < 0x80 {
            return (byte != 0).then(|| (number, &input[at + 1..]));
        }
    }
    None
}

/// Splits a length-prefixed field off `input`.
#[inline(always)]
pub(super) fn take_counted(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let (bytes, rest) = take_varint(input)?;
    rest.split_at_checked(usize::try_from(bytes).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn long_forms_and_overflow_are_refused() {
        assert_eq!(take_varint(&[0x80, 0]), None);
        assert_eq!(take_varint(&[0x80]), None);
        assert_eq!(take_varint(&[0xff; 10]), None);
        let mut most = [0xff; 10];
        most[9] = 1;
        assert_eq!(take_varint(&most), Some((u64::MAX, &[][..])));
        most[9] = 2;
        assert_eq!(take_varint(&most), None);
        assert_eq!(take_counted(&[2, b'a']), None);
    }

    proptest! {
        #[test]
        fn round_trip(number in any::<u64>(), shift in 0u32..64) {
            let number = number >> shift;
            let mut out = Vec::new();
            put_varint(number, &mut out);
            prop_assert_eq!(out.len(), varint_bytes(number));
            out.push(7);
            prop_assert_eq!(take_varint(&out), Some((number, &[7][..])));
        }
    }
}
