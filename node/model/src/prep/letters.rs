//! Prepares ordinary text in any script with one lookup per character.
//!
//! Unicode's own tables take several searches per character. Most characters neither combine with
//! their neighbours nor change in NFKC, so the result for each can be kept.

use std::sync::OnceLock;

use unicode_normalization::char::{canonical_combining_class, is_combining_mark};
use unicode_normalization::{IsNormalized, is_nfkc_quick};

use super::unicode::{Fold, fold_into, map};

const BLOCK_CHARACTERS: usize = 256;
/// The Basic Multilingual Plane. A block takes 1.5 KiB from its first use.
static BLOCKS: [OnceLock<Box<[Character; BLOCK_CHARACTERS]>>; 256] = [const { OnceLock::new() }; 256];

/// What may precede a character, so that preparation changes only its case.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    /// Anything. Digits and punctuation are letters too.
    Letter,
    /// Anything but another space.
    Space,
    /// Anything but a space, which the mark would turn into a letter.
    Mark,
    /// Anything but a space or another such mark, with which it might change places.
    OrderedMark,
    /// Nothing: the character always needs the full preparation.
    #[default]
    Other,
}

impl Kind {
    fn of(own: char) -> Kind {
        match own {
            ' ' => Kind::Space,
            _ if map(own) != Some(own) || is_nfkc_quick([own].into_iter()) != IsNormalized::Yes => Kind::Other,
            _ if canonical_combining_class(own) != 0 => Kind::OrderedMark,
            _ if is_combining_mark(own) => Kind::Mark,
            _ => Kind::Letter,
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Character {
    kind: Kind,
    /// UTF-8, padded with zeros.
    folded: [u8; 4],
    folded_bytes: u8,
}

impl Character {
    #[inline]
    fn of(own: char) -> Option<&'static Character> {
        let (block, at) = (own as usize / BLOCK_CHARACTERS, own as usize % BLOCK_CHARACTERS);
        let new = |at| Character::new(block * BLOCK_CHARACTERS + at).unwrap_or_default();
        Some(&BLOCKS.get(block)?.get_or_init(|| Box::new(std::array::from_fn(new)))[at])
    }

    fn new(code_point: usize) -> Option<Character> {
        let own = char::from_u32(code_point as u32)?;
        let (kind, mut text, mut folded) = (Kind::of(own), String::new(), [0; 4]);
        fold_into(own, &mut text);
        folded.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        // The folded text is normalised again, which must change nothing either.
        let is_stable = text.chars().eq([own]) || text.chars().chain([own]).all(|own| Kind::of(own) == Kind::Letter);
        is_stable.then_some(Character { kind, folded, folded_bytes: text.len() as u8 })
    }
}

/// Appends the prepared words of `value`, with `gap` between them. Returns `None` if the value
/// needs the full preparation, in which case the caller must remove what has been appended.
#[inline]
pub(super) fn append(value: &[u8], fold: Fold, gap: &str, out: &mut Vec<u8>) -> Option<()> {
    out.reserve(value.len() + size_of::<char>());
    let mut last = Kind::Space;
    for own in std::str::from_utf8(value).ok()?.chars() {
        let known = Character::of(own)?;
        match (std::mem::replace(&mut last, known.kind), known.kind) {
            (_, Kind::Other) | (Kind::OrderedMark, Kind::OrderedMark) => return None,
            (Kind::Space, kind) if kind != Kind::Letter => return None,
            (_, Kind::Space) => out.extend_from_slice(gap.as_bytes()),
            _ if fold == Fold::Exact => out.extend_from_slice(own.encode_utf8(&mut [0; 4]).as_bytes()),
            _ => {
                // A copy of a fixed size is a single instruction.
                let end = out.len() + usize::from(known.folded_bytes);
                out.extend_from_slice(&known.folded);
                out.truncate(end);
            }
        }
    }
    (last != Kind::Space).then_some(())
}

/// Returns false if no text that ends with `tail` is prepared to the end of `key`, with or without
/// folding. Looks only at the letters of the last word, and stops at the first difference.
#[inline]
pub(crate) fn may_end_alike(mut tail: &[u8], mut key: &[u8]) -> bool {
    loop {
        let rest = match tail {
            [before @ .., own @ b'!'..=b'~'] => {
                tail = before;
                key.split_last().filter(|(last, _)| last.eq_ignore_ascii_case(own)).map(|(_, rest)| rest)
            }
            _ => {
                let Some((before, letter)) = split_last_letter(tail) else { return true };
                let own = &std::mem::replace(&mut tail, before)[before.len()..];
                key.strip_suffix(&letter.folded[..letter.folded_bytes.into()]).or_else(|| key.strip_suffix(own))
            }
        };
        let Some(rest) = rest else { return false };
        key = rest;
    }
}

fn split_last_letter(text: &[u8]) -> Option<(&[u8], &'static Character)> {
    let is_first_byte = |byte: &u8| !(0x80..0xc0).contains(byte);
    let (before, last) = text.split_at(text.iter().rposition(is_first_byte)?);
    let known = Character::of(std::str::from_utf8(last).ok()?.chars().next()?)?;
    (known.kind == Kind::Letter).then_some((before, known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_scripts_need_only_the_table() {
        for (text, expected) in [
            ("Große Straße", "grosse strasse"),
            ("Łódź", "łódź"),
            ("Hà Nội", "hà nội"),
            ("Нижний Новгород", "нижний новгород"),
            ("Βόλος", "βόλοσ"),
            ("東京 とうきょう", "東京 とうきょう"),
            ("서울", "서울"),
            ("नई दिल्ली", "नई दिल्ली"),
            ("เชียงใหม่", "เชียงใหม่"),
        ] {
            let mut key = Vec::new();
            assert_eq!(append(text.as_bytes(), Fold::Ignore, " ", &mut key), Some(()), "{text}");
            assert_eq!(key, expected.as_bytes());
            assert!(!may_end_alike("Белгород".as_bytes(), &key), "{text}");
        }
    }
}
