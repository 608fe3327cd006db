//! Maps, folds and normalises any text (RFC 4518 2.1 to 2.3).

use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfkc_quick};

use super::alphabet::is_letter_or_digit;
use crate::error::InvalidValue;

/// Case sensitivity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fold {
    /// Case is folded (section 2.2).
    Ignore,
    /// Case is significant.
    Exact,
}

const NOT_UTF8: InvalidValue = InvalidValue::new("string", "it is not UTF-8");

/// Transcodes, maps and normalises a value (sections 2.1 to 2.3).
pub(super) fn transcode(value: &[u8], fold: Fold) -> Result<String, InvalidValue> {
    let text = std::str::from_utf8(value).map_err(|_| NOT_UTF8)?;
    if text.is_ascii() {
        let mapped = text.chars().filter_map(map);
        return Ok(match fold {
            Fold::Exact => mapped.collect(),
            Fold::Ignore => mapped.map(|character| character.to_ascii_lowercase()).collect(),
        });
    }
    let normal = compose(text.chars().filter_map(map).collect());
    Ok(match fold {
        Fold::Exact => normal,
        // Normalise both before and after folding, as table B.2 of RFC 3454 does. NFKC can produce
        // capitals (U+210B is a script H), and folding can decompose a character.
        Fold::Ignore => {
            let mut folded = String::with_capacity(normal.len());
            for character in normal.chars() {
                fold_into(character, &mut folded);
            }
            compose(folded)
        }
    })
}

/// Converts text to NFKC. Most text is already normalised, and checking for that is cheaper.
fn compose(text: String) -> String {
    match is_nfkc_quick(text.chars()) {
        IsNormalized::Yes => text,
        IsNormalized::No | IsNormalized::Maybe => text.nfkc().collect(),
    }
}

/// Drops control and format characters, and maps separators to spaces (section 2.2).
pub(super) fn map(character: char) -> Option<char> {
    match character {
        ' '..='~' => Some(character),
        '\t'..='\r' | '\u{85}' => Some(' '),
        '\u{a0}'
        | '\u{1680}'
        | '\u{2000}'..='\u{200a}'
        | '\u{2028}'
        | '\u{2029}'
        | '\u{202f}'
        | '\u{205f}'
        | '\u{3000}' => Some(' '),
        '\0'..='\u{8}' | '\u{e}'..='\u{1f}' | '\u{7f}'..='\u{9f}' => None,
        '\u{ad}' | '\u{34f}' | '\u{6dd}' | '\u{70f}' | '\u{1806}' | '\u{180b}'..='\u{180e}' => None,
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2063}' | '\u{206a}'..='\u{206f}' => None,
        '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{fff9}'..='\u{fffc}' => None,
        '\u{1d173}'..='\u{1d17a}' | '\u{e0001}' | '\u{e0020}'..='\u{e007f}' => None,
        _ => Some(character),
    }
}

/// Applies full case folding. Converting to lower, upper and again lower case folds every
/// letter of Unicode 17 except the dotless i, which folds to itself.
pub(super) fn fold_into(character: char, out: &mut String) {
    if character.is_ascii() {
        out.push(character.to_ascii_lowercase());
    } else if character == 'ı' || !is_letter_or_digit(character) {
        out.push(character);
    } else {
        for lower in character.to_lowercase() {
            for upper in lower.to_uppercase() {
                out.extend(upper.to_lowercase());
            }
        }
    }
}
