//! String preparation (RFC 4518), which decides when two strings are the same text.
//!
//! It is more lenient than the RFC in two ways, because OpenLDAP stores such values and users
//! expect to find them:
//!
//! * Code points newer than Unicode 3.2 get NFKC and, up to Unicode 17, case folding.
//! * Code points that section 2.4 prohibits (private use, U+FFFD) are compared as they are,
//!   instead of making the filter Undefined.

mod alphabet;
mod letters;
mod unicode;

use unicode_normalization::char::is_combining_mark;

use crate::error::InvalidValue;
pub(crate) use alphabet::is_letter_or_digit;
pub(crate) use letters::may_end_alike;
pub use unicode::Fold;
use unicode::transcode;

/// Room for the spaces that the substring form adds to most values.
pub(crate) const SPARE_BYTES: usize = 8;

/// The role of a string in a substring match, which decides how spaces are handled (section
/// 2.6.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The whole value being searched.
    Value,
    /// A prefix to match.
    Initial,
    /// An inner part to match.
    Any,
    /// A suffix to match.
    Final,
}

/// Appends the form used for equality and ordering: mapped, folded, normalised and trimmed, with
/// each inner run of spaces collapsed to one. A blank value becomes a single space.
///
/// The RFC also doubles inner spaces and adds outer ones, but that only matters for substrings.
pub fn prepare_into(value: &[u8], fold: Fold, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    if is_plain(value) {
        let start = out.len();
        out.extend_from_slice(value);
        if fold == Fold::Ignore {
            out[start..].make_ascii_lowercase();
        }
        return Ok(());
    }
    let start = out.len();
    if letters::append(value, fold, " ", out).is_some() {
        return Ok(());
    }
    out.truncate(start);
    let text = transcode(value, fold)?;
    for word in Words(&text) {
        if out.len() > start {
            out.push(b' ');
        }
        out.extend_from_slice(word.as_bytes());
    }
    if out.len() == start {
        out.push(b' ');
    }
    Ok(())
}

/// Returns whether the value is printable ASCII without outer or repeated spaces. Such a value
/// only needs case folding.
fn is_plain(value: &[u8]) -> bool {
    let (mut unusual, mut last) = (value.is_empty(), b' ');
    for &byte in value {
        unusual |= !(b' '..0x7f).contains(&byte) | ((byte == b' ') & (last == b' '));
        last = byte;
    }
    !unusual && last != b' '
}

/// Appends the form used for substring matching, with spaces handled exactly as in section 2.6.1.
pub fn prepare_part_into(part: &[u8], fold: Fold, role: Part, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    let start = out.len();
    out.reserve(part.len() + SPARE_BYTES);
    if matches!(role, Part::Value | Part::Initial) {
        out.push(b' ');
    }
    let is_plain = is_plain(part);
    if is_plain {
        for (at, word) in part.split(|byte| *byte == b' ').enumerate() {
            if at > 0 {
                out.extend_from_slice(b"  ");
            }
            out.extend_from_slice(word);
        }
        if fold == Fold::Ignore {
            out[start..].make_ascii_lowercase();
        }
    }
    if is_plain || letters::append(part, fold, "  ", out).is_some() {
        if matches!(role, Part::Value | Part::Final) {
            out.push(b' ');
        }
        return Ok(());
    }
    out.truncate(start);
    let text = transcode(part, fold)?;
    let mut words = Words(&text);
    let Some(first) = words.next() else {
        out.extend_from_slice(if role == Part::Value { b"  " } else { b" " });
        return Ok(());
    };
    if matches!(role, Part::Value | Part::Initial) || starts_with_space(&text) {
        out.push(b' ');
    }
    out.extend_from_slice(first.as_bytes());
    for word in words {
        out.extend_from_slice(b"  ");
        out.extend_from_slice(word.as_bytes());
    }
    if matches!(role, Part::Value | Part::Final) || text.ends_with(' ') {
        out.push(b' ');
    }
    Ok(())
}

/// Appends a numeric string without its spaces (section 2.6.2).
pub fn prepare_numeric_into(value: &[u8], out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    let text = transcode(value, Fold::Exact)?;
    out.extend(text.bytes().filter(|&byte| byte != b' '));
    Ok(())
}

/// Appends a telephone number, case-folded and without spaces or hyphens (section 2.6.3).
pub fn prepare_telephone_into(value: &[u8], out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    if value.is_ascii() {
        // Avoid an unpredictable branch: write every byte, but advance only past significant ones.
        let mut end = out.len();
        out.resize(end + value.len(), 0);
        for byte in value {
            out[end] = byte.to_ascii_lowercase();
            end += usize::from((*byte > b' ') & (*byte < 0x7f) & (*byte != b'-'));
        }
        out.truncate(end);
        return Ok(());
    }
    let text = transcode(value, Fold::Ignore)?;
    let mut buffer = [0; 4];
    for character in text.chars() {
        // NFKC has turned U+2011, U+FE63 and U+FF0D into these.
        if !matches!(character, ' ' | '-' | '\u{58a}' | '\u{2010}' | '\u{2212}') {
            out.extend_from_slice(character.encode_utf8(&mut buffer).as_bytes());
        }
    }
    Ok(())
}

/// Returns whether `at` holds a space that no combining mark follows (section 2.6.1).
fn is_space_at(text: &str, at: usize) -> bool {
    text.as_bytes().get(at) == Some(&b' ') && !text[at + 1..].chars().next().is_some_and(is_combining_mark)
}

fn starts_with_space(text: &str) -> bool {
    is_space_at(text, 0)
}

/// An iterator over space-separated words.
struct Words<'a>(&'a str);

impl<'a> Iterator for Words<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        while is_space_at(self.0, 0) {
            self.0 = &self.0[1..];
        }
        if self.0.is_empty() {
            return None;
        }
        let end = (0..self.0.len()).find(|&at| is_space_at(self.0, at)).unwrap_or(self.0.len());
        let (word, rest) = self.0.split_at(end);
        self.0 = rest;
        Some(word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn prepared(text: &str, fold: Fold) -> String {
        let mut out = Vec::new();
        prepare_into(text.as_bytes(), fold, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    fn part(text: &str, role: Part) -> String {
        let mut out = Vec::new();
        prepare_part_into(text.as_bytes(), Fold::Ignore, role, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn rfc4518_2_2_case_and_mapping() {
        for (input, ignore) in [
            ("Johnathan Quincy Smith", "johnathan quincy smith"),
            ("  a   b  ", "a b"),
            ("", " "),
            ("   ", " "),
            ("a\tb\nc", "a b c"),
            ("a\0b\u{7f}", "ab"),
            ("stra\u{df}e", "strasse"),
            ("STRA\u{1e9e}E", "strasse"),
            ("\u{c9}cole", "\u{e9}cole"),
            ("e\u{301}cole", "\u{e9}cole"),
            ("\u{3a3}\u{3c2}", "\u{3c3}\u{3c3}"),
            ("\u{ff21}\u{ff22}", "ab"),
            ("\u{210b}", "h"),
            ("soft\u{ad}hyphen", "softhyphen"),
            ("zero\u{200b}width\u{200d}\u{feff}", "zerowidth"),
            ("no\u{a0}\u{3000}break", "no break"),
            ("\u{1f600} X", "\u{1f600} x"),
            ("\u{131}", "\u{131}"),
        ] {
            assert_eq!(prepared(input, Fold::Ignore), ignore, "{input:?}");
        }
        assert_eq!(prepared(" Ab  C ", Fold::Exact), "Ab C");
        assert!(prepare_into(b"\xff", Fold::Ignore, &mut Vec::new()).is_err());
    }

    #[test]
    fn rfc4518_2_6_1_spaces_of_substrings() {
        assert_eq!(part("foo bar", Part::Value), " foo  bar ");
        assert_eq!(part(" ", Part::Value), "  ");
        assert_eq!(part("foo ", Part::Initial), " foo ");
        assert_eq!(part(" ", Part::Any), " ");
        assert_eq!(part("  a   b", Part::Any), " a  b");
        assert_eq!(part("a  ", Part::Any), "a ");
        assert_eq!(part(" bar", Part::Final), " bar ");
        // A space that carries a combining mark is not a space.
        assert_eq!(part("x \u{308}y", Part::Any), "x \u{308}y");
    }

    #[test]
    fn rfc4518_2_6_3_telephone_numbers() {
        let mut out = Vec::new();
        prepare_telephone_into(b"+1 555-1234 X", &mut out).unwrap();
        assert_eq!(out, b"+15551234x");
        out.clear();
        prepare_telephone_into("1\u{2010}2\u{2011}3\u{2212}4\u{ff0d}5".as_bytes(), &mut out).unwrap();
        assert_eq!(out, b"12345");
    }

    #[test]
    fn preparation_is_idempotent_for_every_character() {
        for character in '\0'..=char::MAX {
            let text = format!("{character} a{character}b {character}\u{301}");
            for fold in [Fold::Ignore, Fold::Exact] {
                let once = prepared(&text, fold);
                assert_eq!(prepared(&once, fold), once, "{character:?} U+{:04X}", u32::from(character));
            }
        }
    }

    /// Keys are stored, and replicas must agree on them, so the table of letters may change none.
    fn assert_letters_agree(text: &str) {
        // A soft hyphen is no letter, and vanishes.
        let slow = format!("\u{ad}{text}");
        for fold in [Fold::Ignore, Fold::Exact] {
            let key = prepared(&slow, fold);
            assert_eq!(prepared(text, fold), key, "{text:?}");
            assert!(may_end_alike(text.as_bytes(), key.as_bytes()), "{text:?}");
        }
        assert_eq!(part(text, Part::Value), part(&slow, Part::Value), "{text:?}");
    }

    #[test]
    fn the_table_agrees_for_every_character() {
        for own in '\0'..='\u{100ff}' {
            // These neighbours compose with some characters, or change places with them.
            for before in ["", "A", "A ", "\u{e9}", "\u{1100}", "\u{ac00}", "\u{e01}\u{e48}", "a\u{301}"] {
                assert_letters_agree(&format!("{before}{own}"));
            }
            assert_letters_agree(&format!("{own}\u{94d}{own} {own}"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]

        #[test]
        fn the_table_agrees_for_words(text in "([A-Ca-c ]|[\u{c0}-\u{17f}]|[\u{300}-\u{6ff}]|[\u{900}-\u{fff}]|[\u{1e00}-\u{1fff}]){0,6}") {
            assert_letters_agree(&text);
        }
    }

    proptest! {
        #[test]
        fn preparing_twice_changes_nothing(text in "\\PC{0,12}", ascii in "[ -~]{0,12}", any in any::<String>()) {
            for fold in [Fold::Ignore, Fold::Exact] {
                for text in [&text, &ascii, &any] {
                    let once = prepared(text, fold);
                    prop_assert_eq!(&prepared(&once, fold), &once);
                }
            }
        }

        #[test]
        fn fast_path_agrees_with_slow_path(text in "[ -~\t]{0,24}") {
            let long = transcode(text.as_bytes(), Fold::Ignore).unwrap();
            let joined = Words(&long).collect::<Vec<_>>().join(" ");
            let joined = if joined.is_empty() { " ".to_owned() } else { joined };
            prop_assert_eq!(prepared(&text, Fold::Ignore), joined);
            // A soft hyphen forces the slow path without changing the result.
            for role in [Part::Value, Part::Initial, Part::Any, Part::Final] {
                prop_assert_eq!(part(&text, role), part(&format!("{text}\u{ad}"), role));
            }
        }

        #[test]
        fn arbitrary_bytes_never_panic(octets in proptest::collection::vec(any::<u8>(), 0..40)) {
            for role in [Part::Value, Part::Initial, Part::Any, Part::Final] {
                let _ = prepare_part_into(&octets, Fold::Ignore, role, &mut Vec::new());
            }
            let _ = prepare_into(&octets, Fold::Ignore, &mut Vec::new());
            let _ = prepare_telephone_into(&octets, &mut Vec::new());
            let _ = prepare_numeric_into(&octets, &mut Vec::new());
        }
    }
}
