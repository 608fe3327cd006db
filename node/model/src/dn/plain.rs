//! Splits the usual DN without copying it. A group has hundreds of them, and parsing one takes a
//! dozen allocations.

use super::MAX_RDNS;

/// Splits `text` at its commas, and yields the type and the value of each RDN, leaf first.
///
/// Yields `None` for a part that needs the parser. From there on, a comma may not be a separator.
/// If no part does, the parser accepts `text` and finds the same RDNs.
pub(crate) fn plain_rdns(text: &[u8]) -> impl DoubleEndedIterator<Item = Option<(&str, &[u8])>> {
    // A DN this short exceeds none of the parser's limits.
    let is_short = text.len() <= MAX_RDNS;
    text.split(|byte| *byte == b',').map(move |rdn| plain_rdn(rdn).filter(|_| is_short))
}

fn plain_rdn(text: &[u8]) -> Option<(&str, &[u8])> {
    let (name, rest) = text.split_at(text.iter().position(|byte| !byte.is_ascii_alphabetic())?);
    let value = rest.strip_prefix(b"=")?;
    // Without `=`, no value is a DN. A caller that falls back to the parser would otherwise double
    // its work at each level of nesting.
    let is_special = |byte: &u8| matches!(byte, ..b' ' | b'"' | b'#' | b'+' | b';' | b'<' | b'=' | b'>' | b'\\');
    if name.is_empty() || matches!(value, [] | [b' ', ..] | [.., b' ']) || value.iter().any(is_special) {
        return None;
    }
    Some((std::str::from_utf8(name).ok()?, value))
}

/// The bytes that need neither an escape in a DN nor a mapping in a key.
static IS_SIMPLE: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0_u8);
    while byte < 0x80 {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b' ' | b'-' | b'.' | b'@' | b'_');
        byte += 1;
    }
    table
};

/// Returns the type and the value of the first RDN, if both are ASCII words and a comma follows.
pub(crate) fn simple_leaf(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = text.split_at(text.iter().position(|byte| !byte.is_ascii_alphabetic())?);
    let rest = rest.strip_prefix(b"=")?;
    let (value, rest) = rest.split_at(rest.iter().position(|byte| !IS_SIMPLE[usize::from(*byte)])?);
    rest.starts_with(b",").then_some((name, value))
}
