//! Substring matching (RFC 4517, 4.2: the substrings rules; RFC 4511, 4.5.1.7.2).

use super::normalize::{LINE_SEPARATOR, assertion_key, unescape, unescape_line};
use super::{MatchingRule, RuleKind};
use crate::error::InvalidValue;
use crate::prep::{self, Fold, Part};
use crate::schema::Schema;

/// Maximum number of parts in a substring assertion that is given as a string.
const MAX_PARTS: usize = 64;

impl MatchingRule {
    /// Appends the substring form of a stored value. Text gets one space at each end and two for
    /// each inner run of spaces (RFC 4518, 2.6.1). Fails unless this is a substrings rule.
    pub fn substring_value_into(self, value: &[u8], schema: &Schema, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
        value_form(self, value, schema, out)
    }

    /// Normalises an `initial` part, which matches if a value's substring form starts with it.
    pub fn normalize_initial(self, part: &[u8], schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
        part_form(self, part, Part::Initial, schema)
    }

    /// Normalises an `any` part, which matches if a value's substring form contains it.
    pub fn normalize_any(self, part: &[u8], schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
        part_form(self, part, Part::Any, schema)
    }

    /// Normalises a `final` part, which matches if a value's substring form ends with it.
    pub fn normalize_final(self, part: &[u8], schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
        part_form(self, part, Part::Final, schema)
    }
}

/// Appends the substring form of a stored value.
fn value_form(rule: MatchingRule, value: &[u8], schema: &Schema, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    if rule == MatchingRule::CaseIgnoreListSubstringsMatch {
        // A prepared part never contains the separator, so it cannot match across lines.
        for (at, line) in value.split(|&byte| byte == b'$').enumerate() {
            if at > 0 {
                out.push(LINE_SEPARATOR);
            }
            prep::prepare_part_into(&unescape_line(line), Fold::Ignore, Part::Value, out)?;
        }
        return Ok(());
    }
    prepared(rule, value, Part::Value, schema, out)
}

/// Normalises one part of an assertion.
fn part_form(rule: MatchingRule, part: &[u8], role: Part, schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
    let mut out = Vec::with_capacity(part.len() + 2);
    prepared(rule, part, role, schema, &mut out)?;
    Ok(out)
}

fn prepared(
    rule: MatchingRule,
    text: &[u8],
    role: Part,
    schema: &Schema,
    out: &mut Vec<u8>,
) -> Result<(), InvalidValue> {
    use MatchingRule as R;
    match rule {
        R::CaseIgnoreSubstringsMatch | R::CaseIgnoreIa5SubstringsMatch | R::CaseIgnoreListSubstringsMatch => {
            prep::prepare_part_into(text, Fold::Ignore, role, out)
        }
        R::CaseExactSubstringsMatch | R::CaseExactIa5SubstringsMatch => {
            prep::prepare_part_into(text, Fold::Exact, role, out)
        }
        // These rules drop all spaces or compare raw bytes, so their equality keys will do.
        _ if rule.kind() == RuleKind::Substring => assertion_key(rule, text, schema, out),
        _ => Err(InvalidValue::new(rule.name(), "this rule does not match substrings")),
    }
}

/// Matches a value against `initial*any*final` with `\2A` and `\5C` escaped (RFC 4517, 3.3.30).
pub(super) fn text_assertion(
    rule: MatchingRule,
    stored: &[u8],
    asserted: &[u8],
    schema: &Schema,
) -> Result<bool, InvalidValue> {
    let parts: Vec<&[u8]> = asserted.split(|&byte| byte == b'*').collect();
    let refused = |reason| Err(InvalidValue::new(rule.name(), reason));
    if parts.len() > MAX_PARTS {
        return refused("it has too many parts");
    }
    let [first, middle @ .., last] = parts.as_slice() else { return refused("it needs an asterisk") };
    let form = |text: &[u8], role| part_form(rule, &unescape_part(text), role, schema);
    let initial = if first.is_empty() { None } else { Some(form(first, Part::Initial)?) };
    let end = if last.is_empty() { None } else { Some(form(last, Part::Final)?) };
    let any = middle
        .iter()
        .filter(|part| !part.is_empty())
        .map(|part| form(part, Part::Any))
        .collect::<Result<Vec<_>, _>>()?;
    let mut text = Vec::with_capacity(stored.len() + 8);
    value_form(rule, stored, schema, &mut text)?;
    Ok(substrings_match(&text, initial.as_deref(), &any, end.as_deref()))
}

fn unescape_part(text: &[u8]) -> Vec<u8> {
    unescape(text, b"2A", b'*')
}

/// Returns whether a value in substring form starts with `initial`, ends with `last` and contains
/// all of `any` in between, in order and without overlap (RFC 4511, 4.5.1.7.2).
pub fn substrings_match<P: AsRef<[u8]>>(value: &[u8], initial: Option<&[u8]>, any: &[P], last: Option<&[u8]>) -> bool {
    let mut rest = value;
    if let Some(initial) = initial {
        match rest.strip_prefix(initial) {
            Some(after) => rest = after,
            None => return false,
        }
    }
    if let Some(last) = last {
        match rest.strip_suffix(last) {
            Some(before) => rest = before,
            None => return false,
        }
    }
    for part in any {
        let part = part.as_ref();
        match find(rest, part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    true
}

/// Above this product of lengths, the text is searched in linear time. With the naive search, a
/// long value and a long part that repeat one letter could tie up a core.
const QUADRATIC_LIMIT: usize = 1 << 16;

fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    let Some((&first, &last)) = part.first().zip(part.last()) else { return Some(0) };
    if text.len().saturating_mul(part.len()) > QUADRATIC_LIMIT {
        return memchr::memmem::find(text, part);
    }
    // The letters of most scripts share their first byte.
    text.windows(part.len()).position(|own| (own[0] == first) & (own[part.len() - 1] == last) && own == part)
}
