//! Phonetic keys for approximate matching.
//!
//! RFC 4511, 4.5.1.7.6 leaves the algorithm to the server. Words in Latin letters use a simplified
//! Metaphone. For any other word, the key is the case-folded word itself.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::MatchingRule;
use crate::prep::{Fold, is_letter_or_digit, prepare_into};

/// Only this many words of a value take part in approximate matching.
const MAX_WORDS: usize = 64;

/// Longer keys are truncated.
const MAX_KEY_BYTES: usize = 32;

impl MatchingRule {
    /// Returns the phonetic keys of the value's words, or none unless this is a text rule. A value
    /// matches approximately if it has all keys of the assertion.
    pub fn approx_key(self, value: &[u8]) -> Vec<Vec<u8>> {
        if self.is_text() { approx_key(value) } else { Vec::new() }
    }

    /// Calls `emit` with each phonetic key, including duplicates. Overwrites `scratch`.
    pub fn each_approx_key(self, value: &[u8], scratch: &mut Vec<u8>, emit: &mut impl FnMut(&[u8])) {
        if self.is_text() {
            for_each_key(value, scratch, emit);
        }
    }
}

/// Returns the phonetic keys of the value's words, sorted and deduplicated. Returns none if the
/// value is not UTF-8.
pub fn approx_key(value: &[u8]) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    for_each_key(value, &mut Vec::new(), &mut |sound| keys.push(sound.to_vec()));
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Calls `emit` with the phonetic key of each word, including duplicates. Overwrites `scratch`.
fn for_each_key(value: &[u8], scratch: &mut Vec<u8>, emit: &mut impl FnMut(&[u8])) {
    scratch.clear();
    if prepare_into(value, Fold::Ignore, scratch).is_err() {
        return;
    }
    let mut key = Vec::with_capacity(MAX_KEY_BYTES);
    let mut sound = |word: &[u8]| {
        key.clear();
        if word.iter().all(u8::is_ascii_alphabetic) {
            phonetic_key(word, &mut key);
        } else {
            key.extend_from_slice(word);
        }
        key.truncate(MAX_KEY_BYTES);
        emit(&key);
    };
    if scratch.is_ascii() {
        let words = scratch.split(|byte| !byte.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        return words.take(MAX_WORDS).for_each(sound);
    }
    // Prepared text is valid UTF-8. Strip accents, which barely change how a word sounds.
    let text: String = String::from_utf8_lossy(scratch).nfd().filter(|&mark| !is_combining_mark(mark)).collect();
    let words = text.split(|character| !is_letter_or_digit(character)).filter(|word| !word.is_empty());
    words.take(MAX_WORDS).for_each(|word| sound(word.as_bytes()));
}

/// Writes the phonetic key of a lower-case word to `key`, which must be empty.
fn phonetic_key(word: &[u8], key: &mut Vec<u8>) {
    let mut at = match word {
        [b'k' | b'g' | b'p', b'n', ..] | [b'w', b'r', ..] | [b'a', b'e', ..] => 1,
        _ => 0,
    };
    let start = at;
    while at < word.len() {
        let (sounds, taken) = consonant(&word[at..], at == start);
        for &sound in sounds {
            if key.last() != Some(&sound) {
                key.push(sound);
            }
        }
        at += taken;
    }
    if key.is_empty() {
        key.extend_from_slice(word);
    }
}

/// Returns the phonetic code for the start of `rest`, and the number of letters that it covers.
fn consonant(rest: &[u8], first: bool) -> (&'static [u8], usize) {
    let soft = matches!(rest.get(1), Some(b'e' | b'i' | b'y'));
    match rest {
        [b's', b'c', b'h', ..] => (b"x", 3),
        [b't', b'c', b'h', ..] => (b"x", 3),
        [b'p', b'h', ..] => (b"f", 2),
        [b'c' | b's', b'h', ..] => (b"x", 2),
        [b't', b'h', ..] => (b"0", 2),
        [b'c', b'k', ..] => (b"k", 2),
        [b'g', b'h', ..] if first => (b"k", 2),
        [b'g', b'h', ..] => (b"", 2),
        [b'd', b't', ..] => (b"t", 2),
        [b'c', ..] if soft => (b"s", 1),
        [b'g', ..] if soft => (b"j", 1),
        [b'c' | b'k' | b'q' | b'g', ..] => (b"k", 1),
        [b'x', ..] if first => (b"s", 1),
        [b'x', ..] => (b"ks", 1),
        [b's' | b'z', ..] => (b"s", 1),
        [b'd' | b't', ..] => (b"t", 1),
        [b'b' | b'p', ..] => (b"p", 1),
        [b'f' | b'v', ..] => (b"f", 1),
        [b'm', ..] => (b"m", 1),
        [b'n', ..] => (b"n", 1),
        [b'l', ..] => (b"l", 1),
        [b'r', ..] => (b"r", 1),
        [b'j', ..] => (b"j", 1),
        [b'a' | b'e' | b'i' | b'o' | b'u' | b'y', ..] if first => (b"a", 1),
        [b'h' | b'w', ..] if first => (b"h", 1),
        _ => (b"", 1),
    }
}
