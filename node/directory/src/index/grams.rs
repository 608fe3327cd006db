//! The keys of a substring index.
//!
//! Values are first prepared for substring matching, which puts a space at each end of a text (RFC
//! 4518 2.6.1). A prepared value with the characters `c1 … cn` has these keys:
//!
//! ```text
//! ^ c1 c2 c3 c4        up to four initial characters, after skipping the leading space
//! $ cn cn-1 cn-2 cn-3  up to four final characters, reversed
//! = ci ci+1 ci+2       every trigram
//! ```
//!
//! A shorter initial or final substring can thus be found with a prefix scan.
//!
//! A value of more than [`LONG_VALUE`] characters gets only the key `~`, which every substring
//! search also reads. Otherwise one huge value could produce a hundred thousand keys.

use super::record::{Kind, write_record_key};

/// A value with more characters than this is not split into grams.
pub const LONG_VALUE: usize = 2048;

/// Characters in an initial key. People type about this many before they look at the results.
const INITIAL: usize = 4;
/// Characters in a final key, including the trailing space.
const FINAL: usize = 4;
/// Characters in an inner key.
const GRAM: usize = 3;

/// The maximum number of trigrams looked up per substring. Each costs a read, and more would
/// hardly narrow the result.
const LOOKUPS_MAX: usize = 12;

/// The key of all values that are too long to split.
pub const LONG_KEY: &[u8] = b"~";

/// A condition on the keys of every matching value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Piece {
    /// The value has this key.
    Key(Vec<u8>),
    /// The value has a key that starts with one of these prefixes.
    Prefixes(Vec<Vec<u8>>),
}

/// The index lookups for one substring assertion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Demand {
    /// A matching value satisfies all of these. Empty if the assertion is too short for the index.
    pub pieces: Vec<Piece>,
    /// Whether the lookups yield no false positives, apart from the values under [`LONG_KEY`].
    pub exact: bool,
}

fn begins_character(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

/// Splits normalised text before each byte that is not a UTF-8 continuation byte. This also works
/// on invalid UTF-8, and splits a value and its substrings consistently.
fn characters(text: &[u8]) -> Vec<&[u8]> {
    let mut out = Vec::with_capacity(text.len());
    let mut start = 0;
    for at in 1..text.len() {
        if begins_character(text[at]) {
            out.push(&text[start..at]);
            start = at;
        }
    }
    if !text.is_empty() {
        out.push(&text[start..]);
    }
    out
}

fn tagged<'a>(tag: u8, characters: impl Iterator<Item = &'a &'a [u8]>) -> Vec<u8> {
    let mut key = Vec::new();
    tag_into(&mut key, tag, characters);
    key
}

fn tag_into<'a>(key: &mut Vec<u8>, tag: u8, characters: impl Iterator<Item = &'a &'a [u8]>) {
    key.clear();
    key.push(tag);
    characters.for_each(|character| key.extend_from_slice(character));
}

/// Strips the leading space. Every text has one, so it would not help to select.
fn beginning<'a, 'b>(characters: &'b [&'a [u8]]) -> &'b [&'a [u8]] {
    match characters.split_first() {
        Some((first, rest)) if *first == b" " => rest,
        _ => characters,
    }
}

/// Calls `emit` with each record key of a prepared value. Keys may repeat.
pub fn value_keys(normalised: &[u8], mut emit: impl FnMut(&[u8])) {
    // Take the fast path for ASCII without NUL, which needs no escaping in a record key.
    let plain = normalised.iter().fold(true, |plain, byte| plain & (1..0x80).contains(byte));
    if plain && !normalised.is_empty() && normalised.len() <= LONG_VALUE {
        return plain_keys(normalised, emit);
    }
    let mut record = Vec::with_capacity(16);
    let mut emit = |piece: &[u8]| {
        write_record_key(Kind::Substring, piece, &mut record);
        emit(&record);
    };
    // Count first, because the list of characters takes 16 bytes for each.
    if normalised.iter().skip(1).filter(|byte| begins_character(**byte)).nth(LONG_VALUE - 1).is_some() {
        return emit(LONG_KEY);
    }
    let characters = characters(normalised);
    if characters.is_empty() {
        return;
    }
    let mut key = Vec::with_capacity(16);
    tag_into(&mut key, b'^', beginning(&characters).iter().take(INITIAL));
    emit(&key);
    tag_into(&mut key, b'$', characters.iter().rev().take(FINAL));
    emit(&key);
    for window in characters.windows(GRAM) {
        tag_into(&mut key, b'=', window.iter());
        emit(&key);
    }
}

/// Implements [`value_keys`] for single-byte characters. An entry can have a hundred grams. Unless
/// the value is very short, their lengths are constant here, so `emit` compiles to a few
/// instructions.
fn plain_keys(text: &[u8], mut emit: impl FnMut(&[u8])) {
    const KIND: u8 = Kind::Substring as u8;
    match text.trim_prefix(b" ") {
        [a, b, c, d, ..] => emit(&[KIND, b'^', *a, *b, *c, *d]),
        short => emit(&[&[KIND, b'^'][..], short].concat()),
    }
    match text {
        [.., d, c, b, a] => emit(&[KIND, b'$', *a, *b, *c, *d]),
        short => emit(&[KIND, b'$'].into_iter().chain(short.iter().rev().copied()).collect::<Vec<u8>>()),
    }
    for window in text.windows(GRAM) {
        emit(&[KIND, b'=', window[0], window[1], window[2]]);
    }
}

fn inner(characters: &[&[u8]], out: &mut Vec<Piece>) {
    let windows = characters.len().saturating_sub(GRAM - 1);
    // Sample trigrams evenly across the substring, since neighbours select almost the same
    // entries.
    let step = windows.div_ceil(LOOKUPS_MAX).max(1);
    for window in characters.windows(GRAM).step_by(step) {
        out.push(Piece::Key(tagged(b'=', window.iter())));
    }
}

/// Returns the index lookups for a substring assertion whose parts are normalised.
pub fn demand(initial: Option<&[u8]>, any: &[&[u8]], last: Option<&[u8]>) -> Demand {
    let mut pieces = Vec::new();
    let parts = usize::from(initial.is_some()) + any.len() + usize::from(last.is_some());
    let mut exact = parts == 1;
    if let Some(part) = initial.map(characters).filter(|part| !part.is_empty()) {
        let known = beginning(&part);
        let key = tagged(b'^', known.iter().take(INITIAL));
        pieces.push(match known.len() {
            n if n < INITIAL => Piece::Prefixes(vec![key]),
            _ => Piece::Key(key),
        });
        if known.len() > INITIAL {
            exact = false;
            inner(&part, &mut pieces);
        }
    }
    for part in any.iter().map(|part| characters(part)) {
        match part.len() {
            0 | 1 => exact = false,
            2 => pieces.push(Piece::Prefixes(vec![tagged(b'=', part.iter()), tagged(b'$', part.iter().rev())])),
            n => {
                exact &= n == GRAM;
                inner(&part, &mut pieces);
            }
        }
    }
    if let Some(part) = last.map(characters).filter(|part| !part.is_empty()) {
        let key = tagged(b'$', part.iter().rev().take(FINAL));
        pieces.push(match part.len() {
            n if n < FINAL => Piece::Prefixes(vec![key]),
            _ => Piece::Key(key),
        });
        if part.len() > FINAL {
            exact = false;
            inner(&part, &mut pieces);
        }
    }
    pieces.sort();
    pieces.dedup();
    Demand { exact: exact && !pieces.is_empty(), pieces }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_model::matching::substrings_match;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn keys(value: &str) -> BTreeSet<Vec<u8>> {
        let mut out = BTreeSet::new();
        value_keys(value.as_bytes(), |key| {
            assert_eq!(key[0], Kind::Substring as u8);
            out.insert(key[1..].to_vec());
        });
        out
    }

    fn has(keys: &BTreeSet<Vec<u8>>, demand: &Demand) -> bool {
        keys.contains(LONG_KEY)
            || demand.pieces.iter().all(|piece| match piece {
                Piece::Key(key) => keys.contains(key),
                Piece::Prefixes(prefixes) => {
                    keys.iter().any(|key| prefixes.iter().any(|prefix| key.starts_with(prefix)))
                }
            })
    }

    fn matches(value: &str, initial: Option<&str>, any: &[&str], last: Option<&str>) -> bool {
        substrings_match(value.as_bytes(), initial.map(str::as_bytes), any, last.map(str::as_bytes))
    }

    #[test]
    fn keys_of_a_short_value() {
        let shown: Vec<String> = keys(" größe ").into_iter().map(|key| String::from_utf8(key).unwrap()).collect();
        assert_eq!(shown, ["$ eßö", "= gr", "=grö", "=röß", "=ße ", "=öße", "^größ"]);
        assert_eq!(keys("a").len(), 2);
        assert!(keys("").is_empty());
        for letter in ["x", "ö"] {
            assert_eq!(keys(&letter.repeat(LONG_VALUE)).len(), 3);
            assert_eq!(keys(&letter.repeat(LONG_VALUE + 1)), [LONG_KEY.to_vec()].into());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn no_match_is_missed_and_exact_means_exact(
            value in "[abé ]{0,8}",
            initial in proptest::option::of("[abé ]{1,6}"),
            any in proptest::collection::vec("[abé ]{1,4}", 0..3),
            last in proptest::option::of("[abé ]{1,5}"),
        ) {
            prop_assume!(initial.is_some() || last.is_some() || !any.is_empty());
            let any: Vec<&str> = any.iter().map(String::as_str).collect();
            // Add the leading and trailing spaces of RFC 4518 2.6.1.
            let value = format!(" {value} ");
            let initial = initial.map(|part| format!(" {part}"));
            let last = last.map(|part| format!("{part} "));
            let bytes: Vec<&[u8]> = any.iter().map(|part| part.as_bytes()).collect();
            let demand = demand(
                initial.as_deref().map(str::as_bytes), &bytes, last.as_deref().map(str::as_bytes));
            let found = has(&keys(&value), &demand);
            let matched = matches(&value, initial.as_deref(), &any, last.as_deref());
            prop_assert!(found || !matched);
            if demand.exact {
                prop_assert_eq!(found, matched);
            }
        }
    }
}
