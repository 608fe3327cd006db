//! Splits the usual DN without copying it. A group has hundreds of them, and parsing one takes a
//! dozen allocations.

use super::MAX_RDNS;

/// Splits `text` at its commas, and yields the type and the value of each RDN, leaf first.
///
/// Yields `None` for a part that needs the parser. From there on, a comma may not be a separator.
/// If no part does, the parser accepts `text` and finds the same RDNs.
pub(crate) fn plain_rdns(text: &[u8]) -> impl DoubleEndedIterator<Item = Option<(&str, &[u8])>> {
    let is_short = is_within_limits(text);
    text.split(|byte| *byte == b',').map(move |rdn| plain_rdn(rdn).filter(|_| is_short))
}

/// Returns whether a DN is too short to exceed any of the parser's limits.
pub(crate) fn is_within_limits(text: &[u8]) -> bool {
    text.len() <= MAX_RDNS
}

/// Splits off the letters before the first `=`, and drops that sign.
#[inline]
pub(crate) fn split_type(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = text.split_at(text.iter().position(|byte| !byte.is_ascii_alphabetic())?);
    Some((name, rest.strip_prefix(b"=")?))
}

/// Splits off the bytes that stand for themselves in a value, unless they are outer spaces.
#[inline]
pub(crate) fn split_literal(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(text.iter().position(|byte| !IS_LITERAL[usize::from(*byte)]).unwrap_or(text.len()))
}

fn plain_rdn(text: &[u8]) -> Option<(&str, &[u8])> {
    let (name, value) = split_type(text)?;
    if name.is_empty() || matches!(value, [] | [b' ', ..] | [.., b' ']) || !split_literal(value).1.is_empty() {
        return None;
    }
    Some((std::str::from_utf8(name).ok()?, value))
}

/// Leaves out `=`, so that no plain value is a DN. A caller that falls back to the parser would
/// otherwise double its work at each level of nesting.
static IS_LITERAL: [bool; 256] = {
    let (mut table, mut byte) = ([true; 256], 0_u8);
    while byte < 0x80 {
        table[byte as usize] =
            !byte.is_ascii_control() && !matches!(byte, b'"' | b'#' | b'+' | b',' | b';'..=b'>' | b'\\');
        byte += 1;
    }
    table
};

/// Returns the type of the first RDN, and the part of its value after the last escape. Returns
/// `None` unless the RDN has one plain string and a comma follows. Does not validate the DN.
pub(crate) fn leaf_tail(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, mut rest) = split_type(text)?;
    loop {
        rest = match split_literal(rest) {
            (tail, [b',', ..]) => return Some((name, tail)),
            (_, [b'\\', digit, _, rest @ ..]) if digit.is_ascii_hexdigit() => rest,
            (_, [b'\\', _, rest @ ..]) => rest,
            _ => return None,
        };
    }
}
