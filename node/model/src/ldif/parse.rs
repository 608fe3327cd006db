//! Parses the logical lines of one record.

use std::borrow::Cow;
use std::collections::HashMap;

use base64::Engine;
use base64::alphabet;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};

use super::error::{LdifError, LdifErrorKind};
use super::raw::{LineText, RawRecord};
use super::record::{AttributeLine, Change, Content, Control, ModSpec, Record};
use crate::modify::ModOp;

/// Standard base64. Like other servers, it ignores leftover bits in the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// Records with more attributes than this are grouped with a hash table instead of a linear scan.
const LINEAR_GROUPS: usize = 48;

/// Input quoted in an error message is truncated to this length.
const QUOTED_BYTES: usize = 80;

/// A logical line, split at its colon.
struct Line<'a> {
    number: u64,
    description: &'a str,
    value: Cow<'a, [u8]>,
}

impl RawRecord {
    /// Parses the lines into a record that borrows from `self`.
    ///
    /// # Errors
    /// Any [`LdifErrorKind`] except `Io`, `RecordTooLarge` and `UnknownVersion`.
    pub fn parse(&self) -> Result<Record<'_>, LdifError> {
        if let Some(line) = self.stray_continuation {
            return Err(LdifError::new(line, LdifErrorKind::StrayContinuation));
        }
        record(self)
    }
}

fn record(raw: &RawRecord) -> Result<Record<'_>, LdifError> {
    let mut lines = raw.lines();
    let Some((number, text)) = lines.next() else {
        return Err(LdifError::new(raw.line(), LdifErrorKind::MissingDn(String::new())));
    };
    let first = split(number, text)?;
    if !first.description.eq_ignore_ascii_case("dn") {
        return Err(LdifError::new(number, LdifErrorKind::MissingDn(quoted(text.bytes))));
    }
    let dn = utf8(first.value).ok_or_else(|| LdifError::new(number, LdifErrorKind::DnNotUtf8))?;
    match content(number, lines) {
        Ok(content) => Ok(Record { line: number, dn, content }),
        Err(error) => Err(LdifError { dn: Some(dn.into_owned()), ..error }),
    }
}

fn content<'a>(dn_line: u64, mut lines: impl Iterator<Item = (u64, LineText<'a>)>) -> Result<Content<'a>, LdifError> {
    let mut controls = Vec::new();
    loop {
        let Some((number, text)) = lines.next() else {
            let kind =
                if controls.is_empty() { LdifErrorKind::NoAttributes } else { LdifErrorKind::ControlWithoutChange };
            return Err(LdifError::new(dn_line, kind));
        };
        if let Some(value) = keyword(text.bytes, b"control") {
            controls.push(control(number, value)?);
            continue;
        }
        let line = split(number, text)?;
        if line.description.eq_ignore_ascii_case("changetype") {
            let change = change(&line, lines)?;
            return Ok(Content::Change { line: number, controls, change });
        }
        if !controls.is_empty() {
            return Err(LdifError::new(number, LdifErrorKind::ControlWithoutChange));
        }
        return attributes(Some(line), lines).map(Content::Entry);
    }
}

/// Parses attribute lines and groups them by description, in order of first appearance.
fn attributes<'a>(
    first: Option<Line<'a>>,
    lines: impl Iterator<Item = (u64, LineText<'a>)>,
) -> Result<Vec<AttributeLine<'a>>, LdifError> {
    let mut gathered: Vec<AttributeLine<'a>> = Vec::with_capacity(lines.size_hint().0.max(32));
    let mut known = GroupIndex { few: Vec::with_capacity(LINEAR_GROUPS), ..GroupIndex::default() };
    let mut in_order = true;
    for line in first.map(Ok).into_iter().chain(lines.map(|(number, text)| split(number, text))) {
        let line = line?;
        let group = match gathered.last() {
            Some(last) if last.description.eq_ignore_ascii_case(line.description) => last.group,
            _ => {
                let group = known.group(line.description);
                in_order &= gathered.last().is_none_or(|last| last.group < group);
                group
            }
        };
        gathered.push(AttributeLine { line: line.number, group, description: line.description, value: line.value });
    }
    if let Some(line) = gathered.iter().find(|line| line.description.eq_ignore_ascii_case("dn")) {
        return Err(LdifError::new(line.line, LdifErrorKind::DnRepeated));
    }
    if !in_order {
        // A stable sort preserves the order of each attribute's values.
        gathered.sort_by_key(|line| line.group);
    }
    Ok(gathered)
}

/// Numbers the attribute descriptions of a record in order of first appearance.
#[derive(Default)]
struct GroupIndex<'a> {
    few: Vec<&'a str>,
    /// A Bloom filter over `few`. Most descriptions are new, so it usually saves the scan.
    bloom: u64,
    many: HashMap<String, u32>,
}

/// Hashes a description to one of 64 bits, ignoring case.
fn bloom_bit(description: &str) -> u64 {
    let ends = [description.as_bytes().first(), description.as_bytes().last()];
    let sum = ends.into_iter().flatten().fold(description.len(), |sum, byte| sum * 5 + usize::from(byte | 0x20));
    1 << (sum % 64)
}

impl<'a> GroupIndex<'a> {
    fn group(&mut self, description: &'a str) -> u32 {
        if self.many.is_empty() {
            let bloom_bit = bloom_bit(description);
            if self.bloom & bloom_bit != 0
                && let Some(group) = self.few.iter().position(|known| known.eq_ignore_ascii_case(description))
            {
                return ordinal(group);
            }
            if self.few.len() < LINEAR_GROUPS {
                self.bloom |= bloom_bit;
                self.few.push(description);
                return ordinal(self.few.len() - 1);
            }
            self.many = self
                .few
                .iter()
                .enumerate()
                .map(|(group, known)| (known.to_ascii_lowercase(), ordinal(group)))
                .collect();
        }
        let next = ordinal(self.many.len());
        *self.many.entry(description.to_ascii_lowercase()).or_insert(next)
    }
}

fn ordinal(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

fn change<'a>(
    change_type: &Line<'a>,
    mut lines: impl Iterator<Item = (u64, LineText<'a>)>,
) -> Result<Change<'a>, LdifError> {
    let value: &[u8] = change_type.value.trim_ascii();
    if value.eq_ignore_ascii_case(b"add") {
        let lines = attributes(None, lines)?;
        if lines.is_empty() {
            return Err(LdifError::new(change_type.number, LdifErrorKind::NoAttributes));
        }
        Ok(Change::Add(lines))
    } else if value.eq_ignore_ascii_case(b"delete") {
        match lines.next() {
            None => Ok(Change::Delete),
            Some((number, _)) => {
                Err(LdifError::new(number, LdifErrorKind::InvalidChange("\"delete\" takes no more lines")))
            }
        }
    } else if value.eq_ignore_ascii_case(b"modify") {
        modify(lines).map(Change::Modify)
    } else if value.eq_ignore_ascii_case(b"modrdn") || value.eq_ignore_ascii_case(b"moddn") {
        mod_dn(change_type.number, lines)
    } else {
        Err(LdifError::new(change_type.number, LdifErrorKind::UnknownChangeType(quoted(value))))
    }
}

fn modify<'a>(mut lines: impl Iterator<Item = (u64, LineText<'a>)>) -> Result<Vec<ModSpec<'a>>, LdifError> {
    let mut specs = Vec::new();
    while let Some((number, text)) = lines.next() {
        let head = split(number, text)?;
        let op = match head.description {
            name if name.eq_ignore_ascii_case("add") => ModOp::Add,
            name if name.eq_ignore_ascii_case("delete") => ModOp::Delete,
            name if name.eq_ignore_ascii_case("replace") => ModOp::Replace,
            name if name.eq_ignore_ascii_case("increment") => ModOp::Increment,
            _ => {
                let kind =
                    LdifErrorKind::InvalidChange("\"add:\", \"delete:\", \"replace:\" or \"increment:\" expected");
                return Err(LdifError::new(number, kind));
            }
        };
        let Cow::Borrowed(described) = head.value else {
            return Err(LdifError::new(number, LdifErrorKind::InvalidChange("the attribute must not be base64")));
        };
        let described = description(number, described.trim_ascii())?;
        let mut values = Vec::new();
        // RFC 2849 ends each mod-spec with "-". As in ldapmodify, the last "-" is optional.
        for (number, text) in lines.by_ref() {
            if text.bytes == b"-" {
                break;
            }
            let line = split(number, text)?;
            if !line.description.eq_ignore_ascii_case(described) {
                let kind = LdifErrorKind::InvalidChange("the value is not for the attribute being changed");
                return Err(LdifError::new(number, kind));
            }
            values.push(line.value);
        }
        specs.push(ModSpec { line: number, op, description: described, values });
    }
    Ok(specs)
}

fn mod_dn<'a>(change_line: u64, mut lines: impl Iterator<Item = (u64, LineText<'a>)>) -> Result<Change<'a>, LdifError> {
    let invalid = |line, why| LdifError::new(line, LdifErrorKind::InvalidChange(why));
    let mut next = |name: &str, why| -> Result<Option<Line<'a>>, LdifError> {
        let Some((number, text)) = lines.next() else { return Ok(None) };
        let line = split(number, text)?;
        if line.description.eq_ignore_ascii_case(name) { Ok(Some(line)) } else { Err(invalid(number, why)) }
    };
    let new_rdn =
        next("newrdn", "\"newrdn:\" expected")?.ok_or_else(|| invalid(change_line, "\"newrdn:\" is missing"))?;
    let delete_old = next("deleteoldrdn", "\"deleteoldrdn:\" expected")?
        .ok_or_else(|| invalid(change_line, "\"deleteoldrdn:\" is missing"))?;
    let delete_old_rdn = match &*delete_old.value {
        b"0" => false,
        b"1" => true,
        _ => return Err(invalid(delete_old.number, "\"deleteoldrdn\" must be 0 or 1")),
    };
    let new_superior = next("newsuperior", "\"newsuperior:\" or the end of the record expected")?;
    if let Some((number, _)) = lines.next() {
        return Err(invalid(number, "expected the end of the record"));
    }
    let dn = |line: Line<'a>| utf8(line.value).ok_or_else(|| LdifError::new(line.number, LdifErrorKind::DnNotUtf8));
    Ok(Change::ModDn { new_rdn: dn(new_rdn)?, delete_old_rdn, new_superior: new_superior.map(dn).transpose()? })
}

/// Parses `ldap-oid [1*SPACE ("true" / "false")] [value-spec]`.
fn control(number: u64, text: &[u8]) -> Result<Control<'_>, LdifError> {
    let invalid = |why| LdifError::new(number, LdifErrorKind::InvalidControl(why));
    let text = text.trim_ascii_start();
    let oid_end = text.iter().position(|byte| !matches!(byte, b'0'..=b'9' | b'.')).unwrap_or(text.len());
    let (oid, rest) = text.split_at(oid_end);
    let oid = std::str::from_utf8(oid).ok().filter(|oid| !oid.is_empty()).ok_or_else(|| invalid("no OID"))?;
    let rest = rest.trim_ascii_start();
    let (critical, rest) = if let Some(rest) = rest.strip_prefix(b"true") {
        (true, rest)
    } else if let Some(rest) = rest.strip_prefix(b"false") {
        (false, rest)
    } else {
        (false, rest)
    };
    let value = match rest {
        [] => None,
        [b':', spec @ ..] => Some(value(number, spec)?),
        _ => return Err(invalid("\"true\", \"false\" or a value expected after the OID")),
    };
    Ok(Control { oid, critical, value })
}

/// Returns the rest of the line if it starts with `name:`, ignoring case.
fn keyword<'a>(text: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    if text.len() > name.len() && text[name.len()] == b':' && text[..name.len()].eq_ignore_ascii_case(name) {
        Some(&text[name.len() + 1..])
    } else {
        None
    }
}

/// Splits a line into description and value. This runs for every line, and inlining avoids passing
/// the result through memory.
#[inline(always)]
fn split(number: u64, LineText { bytes, text }: LineText<'_>) -> Result<Line<'_>, LdifError> {
    let end = bytes.iter().position(|byte| !is_description_byte(*byte)).unwrap_or(bytes.len());
    let (described, rest) = bytes.split_at(end);
    let described = text.and_then(|text| text.get(..end)).or_else(|| std::str::from_utf8(described).ok());
    match (described, rest) {
        (Some(description), [b':', spec @ ..]) if !description.is_empty() && !description.starts_with(';') => {
            Ok(Line { number, description, value: value(number, spec)? })
        }
        _ => Err(malformed_line(number, bytes)),
    }
}

/// Builds the error for a line that does not start with a description and a colon.
fn malformed_line(number: u64, text: &[u8]) -> LdifError {
    let kind = match text.iter().position(|byte| *byte == b':') {
        _ if text.starts_with(b"\t") => LdifErrorKind::LeadingTab,
        None => LdifErrorKind::MissingColon(quoted(text)),
        Some(0) => LdifErrorKind::EmptyAttributeType,
        Some(colon) => LdifErrorKind::InvalidDescription(quoted(&text[..colon])),
    };
    LdifError::new(number, kind)
}

/// The bytes allowed in a description: those of RFC 4512 2.5, plus `_` and `=`, which other
/// servers accept in names and options.
const DESCRIPTION_BYTES: [bool; 256] = {
    let mut described = [false; 256];
    let mut byte = 0;
    while byte < 128 {
        let character = byte as u8;
        described[byte] = character.is_ascii_alphanumeric() || matches!(character, b'-' | b'.' | b';' | b'_' | b'=');
        byte += 1;
    }
    described
};

fn is_description_byte(byte: u8) -> bool {
    DESCRIPTION_BYTES[usize::from(byte)]
}

fn description(number: u64, text: &[u8]) -> Result<&str, LdifError> {
    match std::str::from_utf8(text) {
        Ok(description) if !text.is_empty() && text[0] != b';' && text.iter().copied().all(is_description_byte) => {
            Ok(description)
        }
        _ => Err(LdifError::new(number, LdifErrorKind::InvalidDescription(quoted(text)))),
    }
}

/// Parses a `value-spec` (RFC 2849), starting after its first colon.
#[inline]
fn value(number: u64, spec: &[u8]) -> Result<Cow<'_, [u8]>, LdifError> {
    match spec {
        [b':', encoded @ ..] => decode_base64(number, encoded).map(Cow::Owned),
        [b'<', url @ ..] => Err(LdifError::new(number, refused_url(url))),
        // Dumps of the first release write a value that begins with a tab this way.
        [b' ', b'\t', ..] => Ok(Cow::Borrowed(&spec[1..])),
        _ => {
            // RFC 2849 allows only spaces here, but OpenLDAP skips tabs too.
            let start = spec.iter().position(|byte| !matches!(byte, b' ' | b'\t')).unwrap_or(spec.len());
            Ok(Cow::Borrowed(&spec[start..]))
        }
    }
}

/// `bindery load` replaces the URL of a file with its content, or else with the reason.
#[cold]
fn refused_url(url: &[u8]) -> LdifErrorKind {
    /// Enough for a long path and an error of the system.
    const REASON_BYTES_MAX: usize = 1024;
    match url.strip_prefix(b" unreadable:") {
        Some(why) => {
            LdifErrorKind::UnreadableFile(String::from_utf8_lossy(&why[..why.len().min(REASON_BYTES_MAX)]).into())
        }
        None => LdifErrorKind::UrlRefused,
    }
}

fn decode_base64(number: u64, encoded: &[u8]) -> Result<Vec<u8>, LdifError> {
    let is_space = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r');
    let encoded = encoded.trim_ascii();
    let decoded = if encoded.iter().any(is_space) {
        BASE64.decode(encoded.iter().copied().filter(|byte| !is_space(byte)).collect::<Vec<u8>>())
    } else {
        BASE64.decode(encoded)
    };
    decoded.map_err(|error| LdifError::new(number, LdifErrorKind::InvalidBase64(error.to_string())))
}

fn utf8(value: Cow<'_, [u8]>) -> Option<Cow<'_, str>> {
    match value {
        Cow::Borrowed(bytes) => std::str::from_utf8(bytes).ok().map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::Owned),
    }
}

fn quoted(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(QUOTED_BYTES)]).into_owned()
}
