//! Normalises values, assertions and DNs into keys.
//!
//! Values and DNs are mutually recursive: a DN contains values, and a value can be a DN.

use super::MatchingRule;
use crate::dn::{Ava, Dn, NormDn, NormRdn, Rdn, leaf_tail, plain_rdns, put_varint};
use crate::error::{DnError, InvalidValue};
use crate::oid::{is_descr, is_numeric_oid};
use crate::prep::{self, Fold};
use crate::schema::{AttrId, Schema};
use crate::syntax::time::Instant;
use crate::syntax::validate::{MAX_INTEGER_DIGITS, name_and_uid};

/// Separates the lines of a postal address. String preparation removes this byte from the lines.
pub(super) const LINE_SEPARATOR: u8 = 0;

/// Levels of DNs within a DN. Each level is a recursive call, and real names have at most one.
const MAX_DN_NESTING: usize = 8;

impl MatchingRule {
    /// Splits a value of `uniqueMemberMatch` into its DN and the rest, which is `#` and a bit
    /// string or empty. The values of other rules have no rest.
    pub fn split_optional_uid(self, value: &[u8]) -> (&[u8], &[u8]) {
        let has_uid = self == MatchingRule::UniqueMemberMatch && value.ends_with(b"'B");
        let bits = has_uid.then(|| name_and_uid(value).ok()?.1).flatten();
        value.split_at(value.len() - bits.map_or(0, |bits| bits.len() + 1))
    }

    /// Returns the key of a stored value. Two values match exactly when their keys are equal.
    ///
    /// The keys of an ordering rule sort like the values. A substrings rule has the same keys as
    /// the corresponding equality rule.
    pub fn normalize(self, value: &[u8], schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
        let mut out = Vec::with_capacity(value.len() + 8);
        self.normalize_into(value, schema, &mut out)?;
        Ok(out)
    }

    /// Appends the result of [`Self::normalize`] to `out`. May leave a partial key on error.
    pub fn normalize_into(self, value: &[u8], schema: &Schema, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
        value_key(self, value, schema, out)
    }

    /// Returns whether a stored value has `key`. An invalid value has none. Overwrites `scratch`.
    pub fn has_key(self, value: &[u8], key: &[u8], schema: &Schema, scratch: &mut Vec<u8>) -> bool {
        self.may_have_key(value, &[key], schema, scratch)
            && self.normalize_into(value, schema, scratch).is_ok()
            && scratch == key
    }

    /// Returns false if a glance shows that a stored value has none of `keys`. Otherwise leaves
    /// `scratch` empty.
    pub(crate) fn may_have_key(
        self,
        value: &[u8],
        keys: &[impl AsRef<[u8]>],
        schema: &Schema,
        scratch: &mut Vec<u8>,
    ) -> bool {
        scratch.clear();
        // Members differ in their first RDN, which ends the key unless a bit string follows.
        if matches!(self, MatchingRule::DistinguishedNameMatch | MatchingRule::UniqueMemberMatch)
            && !value.ends_with(b"'B")
        {
            if ends_differently(value, keys, schema) {
                return false;
            }
            let leaf = plain_rdns(value).next().flatten();
            if plain_rdn_key(leaf, schema, scratch) && !keys.iter().any(|key| key.as_ref().ends_with(scratch)) {
                return false;
            }
            scratch.clear();
        }
        true
    }

    /// Returns the key of an assertion value, for comparison with keys from [`Self::normalize`].
    ///
    /// It differs in two ways. The first-component rules expect only the component. Text rules
    /// also validate the syntax, because an invalid assertion makes both the filter item and its
    /// negation Undefined (RFC 4511 4.5.1.7).
    pub fn normalize_assertion(self, assertion: &[u8], schema: &Schema) -> Result<Vec<u8>, InvalidValue> {
        let mut out = Vec::with_capacity(assertion.len() + 8);
        self.normalize_assertion_into(assertion, schema, &mut out)?;
        Ok(out)
    }

    /// Appends the result of [`Self::normalize_assertion`] to `out`.
    pub(crate) fn normalize_assertion_into(
        self,
        assertion: &[u8],
        schema: &Schema,
        out: &mut Vec<u8>,
    ) -> Result<(), InvalidValue> {
        if self.is_text() {
            self.syntax().validate(assertion)?;
        }
        assertion_key(self, assertion, schema, out)
    }
}

impl Dn {
    /// Normalises each value with the equality rule of its attribute type. Fails if a type is
    /// unknown or has no equality rule, or if a value is invalid.
    pub fn normalize(&self, schema: &Schema) -> Result<NormDn, DnError> {
        self.rdns.iter().map(|rdn| rdn.normalize(schema)).collect::<Result<_, _>>().map(NormDn)
    }
}

impl NormDn {
    /// Works like [`Dn::parse`] followed by [`Dn::normalize`], with far fewer allocations.
    pub fn parse(text: impl AsRef<[u8]>, schema: &Schema) -> Option<NormDn> {
        NormDn::from_key(&MatchingRule::DistinguishedNameMatch.normalize(text.as_ref(), schema).ok()?)
    }
}

impl Rdn {
    /// Returns an RDN that normalises to `key`. That fails if a normalised value is not a valid
    /// value itself.
    pub fn from_key(key: &[u8], schema: &Schema) -> Option<Rdn> {
        let ava = |(id, value)| Some(Ava::new(schema.attribute_by_id(AttrId(u32::try_from(id).ok()?))?.name(), value));
        let rdn = Rdn::new(NormRdn::avas(key).map(ava).collect::<Option<_>>()?).ok()?;
        (rdn.normalize(schema).ok()?.as_bytes() == key).then_some(rdn)
    }

    /// Normalises the RDN. See [`Dn::normalize`].
    pub fn normalize(&self, schema: &Schema) -> Result<NormRdn, DnError> {
        self.normalize_reusing(schema, None)
    }

    /// Works like [`Rdn::normalize`], and reuses the buffer of `spare`.
    pub fn normalize_reusing(&self, schema: &Schema, spare: Option<NormRdn>) -> Result<NormRdn, DnError> {
        let mut key = spare.map_or_else(|| Vec::with_capacity(24), NormRdn::into_bytes);
        key.clear();
        if let [ava] = self.avas.as_slice() {
            ava_key(&ava.attribute, &ava.value, schema, &mut key)?;
        } else {
            // Sort by attribute ID, which is the same for all names of a type.
            let mut parts = Vec::with_capacity(self.avas.len());
            for ava in &self.avas {
                let mut part = Vec::new();
                let id = ava_key(&ava.attribute, &ava.value, schema, &mut part)?;
                parts.push((id, part));
            }
            parts.sort_unstable();
            if let Some(at) = (1..parts.len()).find(|&at| parts[at - 1].0 == parts[at].0) {
                let name = schema.attribute_by_id(parts[at].0).map_or_else(String::new, |at| at.name().to_owned());
                return Err(DnError::DuplicateType(name));
            }
            for (_, part) in &parts {
                key.extend_from_slice(part);
            }
        }
        key.push(0);
        Ok(NormRdn(key))
    }
}

/// Returns whether the first RDN of `dn` has a last word with which none of `keys` ends.
fn ends_differently(dn: &[u8], keys: &[impl AsRef<[u8]>], schema: &Schema) -> bool {
    use MatchingRule as R;
    let Some((name, tail)) = leaf_tail(dn) else { return false };
    // A zero follows the value in the key.
    let differs = |key: &[u8]| key.split_last().is_some_and(|(_, key)| !prep::may_end_alike(tail, key));
    keys.iter().all(|key| differs(key.as_ref()))
        && matches!(
            schema.attribute(name).and_then(|attribute| attribute.equality),
            Some(R::CaseIgnoreMatch | R::CaseIgnoreIa5Match | R::CaseExactMatch | R::CaseExactIa5Match)
        )
}

/// Appends the attribute ID, the length of the normalised value, and that value.
fn ava_key(name: &str, value: &[u8], schema: &Schema, key: &mut Vec<u8>) -> Result<AttrId, DnError> {
    let Some(attribute) = schema.attribute(name) else {
        return Err(DnError::UnknownType(name.to_owned()));
    };
    let Some(rule) = attribute.equality else {
        return Err(DnError::NoEqualityRule(attribute.name().to_owned()));
    };
    put_varint(key, attribute.id.0 as usize);
    // The length is not known yet. Reserve one byte, which is enough for nearly every value.
    let length_at = key.len();
    key.push(0);
    let refused = |source| DnError::Value { attribute: name.to_owned(), source };
    attribute.syntax.validate(value).map_err(refused)?;
    limit_nesting(value, rule, schema, MAX_DN_NESTING)?;
    rule.normalize_into(value, schema, key).map_err(refused)?;
    match key.len() - length_at - 1 {
        short @ 0..=0x7f => key[length_at] = short as u8,
        long => {
            let mut length = Vec::with_capacity(4);
            put_varint(&mut length, long);
            key.splice(length_at..=length_at, length);
        }
    }
    Ok(attribute.id)
}

/// Fails if `value` holds DNs more than `levels` deep, as in `owner=owner=cn=a`.
fn limit_nesting(value: &[u8], rule: MatchingRule, schema: &Schema, levels: usize) -> Result<(), DnError> {
    let inner = match rule {
        MatchingRule::DistinguishedNameMatch => Dn::parse(value).ok(),
        MatchingRule::UniqueMemberMatch => name_and_uid(value).ok().map(|(dn, _)| dn),
        _ => return Ok(()),
    };
    let levels = levels.checked_sub(1).ok_or(DnError::TooLarge { limit: MAX_DN_NESTING, unit: "nested DNs" })?;
    for ava in inner.iter().flat_map(Dn::rdns).flat_map(Rdn::avas) {
        if let Some(rule) = schema.attribute(&ava.attribute).and_then(|attribute| attribute.equality) {
            limit_nesting(&ava.value, rule, schema, levels)?;
        }
    }
    Ok(())
}

/// Appends the key of a DN whose RDNs are all plain and valid. Otherwise returns false, and leaves
/// `out` as it was.
fn plain_dn_key(text: &[u8], schema: &Schema, out: &mut Vec<u8>) -> bool {
    let start = out.len();
    let is_done = plain_rdns(text).rev().all(|rdn| plain_rdn_key(rdn, schema, out));
    if !is_done {
        out.truncate(start);
    }
    is_done
}

fn plain_rdn_key(rdn: Option<(&str, &[u8])>, schema: &Schema, out: &mut Vec<u8>) -> bool {
    let is_done = rdn.is_some_and(|(name, value)| ava_key(name, value, schema, out).is_ok());
    out.push(0);
    is_done
}

/// Appends the key of a stored value.
fn value_key(rule: MatchingRule, value: &[u8], schema: &Schema, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    use MatchingRule as R;
    match rule {
        R::IntegerFirstComponentMatch => integer_key(rule, first_component(rule, value)?, out),
        R::ObjectIdentifierFirstComponentMatch => oid_key(rule, first_component(rule, value)?, schema, out),
        R::DirectoryStringFirstComponentMatch => prep::prepare_into(first_component(rule, value)?, Fold::Ignore, out),
        _ => assertion_key(rule, value, schema, out),
    }
}

/// Appends the key of an assertion value.
pub(super) fn assertion_key(
    rule: MatchingRule,
    value: &[u8],
    schema: &Schema,
    out: &mut Vec<u8>,
) -> Result<(), InvalidValue> {
    use MatchingRule as R;
    match rule {
        R::CaseIgnoreMatch
        | R::CaseIgnoreOrderingMatch
        | R::CaseIgnoreSubstringsMatch
        | R::CaseIgnoreIa5Match
        | R::CaseIgnoreIa5SubstringsMatch
        | R::DirectoryStringFirstComponentMatch
        | R::PresentationAddressMatch
        | R::ProtocolInformationMatch => prep::prepare_into(value, Fold::Ignore, out),
        R::CaseExactMatch
        | R::CaseExactOrderingMatch
        | R::CaseExactSubstringsMatch
        | R::CaseExactIa5Match
        | R::CaseExactIa5SubstringsMatch
        | R::AuthzMatch => prep::prepare_into(value, Fold::Exact, out),
        R::NumericStringMatch | R::NumericStringOrderingMatch | R::NumericStringSubstringsMatch => {
            prep::prepare_numeric_into(value, out)
        }
        R::TelephoneNumberMatch | R::TelephoneNumberSubstringsMatch => prep::prepare_telephone_into(value, out),
        R::CaseIgnoreListMatch | R::CaseIgnoreListSubstringsMatch => {
            for (at, line) in value.split(|&byte| byte == b'$').enumerate() {
                if at > 0 {
                    out.push(LINE_SEPARATOR);
                }
                prep::prepare_into(&unescape_line(line), Fold::Ignore, out)?;
            }
            Ok(())
        }
        R::BooleanMatch => {
            let truth = if value.eq_ignore_ascii_case(b"TRUE") {
                b"TRUE".as_slice()
            } else if value.eq_ignore_ascii_case(b"FALSE") {
                b"FALSE"
            } else {
                return Err(InvalidValue::new(rule.name(), "it must be TRUE or FALSE"));
            };
            out.extend_from_slice(truth);
            Ok(())
        }
        R::IntegerMatch | R::IntegerOrderingMatch | R::IntegerFirstComponentMatch | R::BitAnd | R::BitOr => {
            integer_key(rule, value, out)
        }
        R::BitStringMatch => {
            let bits = value.strip_circumfix(b"'", b"'B");
            match bits {
                Some(bits) if bits.iter().all(|bit| matches!(bit, b'0' | b'1')) => out.extend_from_slice(value),
                _ => return Err(InvalidValue::new(rule.name(), "it must look like '0101'B")),
            }
            Ok(())
        }
        R::OctetStringMatch
        | R::OctetStringOrderingMatch
        | R::OctetStringSubstringsMatch
        | R::PrivateKeyMatch
        | R::AuthPasswordMatch => {
            out.extend_from_slice(value);
            Ok(())
        }
        R::CertificateExactMatch
        | R::CertificateListExactMatch
        | R::AttributeCertificateExactMatch
        | R::AttributeCertificateMatch => {
            // The key is the whole value. The text form of RFC 4523, `{ serialNumber ... }`, has
            // no key: `CertificateId` matches it.
            if value.first() == Some(&b'{') {
                return Err(InvalidValue::new(rule.name(), "assert the whole DER value"));
            }
            out.extend_from_slice(value);
            Ok(())
        }
        R::GeneralizedTimeMatch | R::GeneralizedTimeOrderingMatch => {
            Instant::parse(value)?.key_into(out);
            Ok(())
        }
        R::UuidMatch | R::UuidOrderingMatch => uuid_key(rule, value, out),
        R::CsnMatch | R::CsnOrderingMatch | R::CsnSidMatch => {
            rule.syntax().validate(value)?;
            out.extend(value.iter().map(u8::to_ascii_lowercase));
            Ok(())
        }
        R::ObjectIdentifierMatch | R::ObjectIdentifierFirstComponentMatch => oid_key(rule, value, schema, out),
        R::DistinguishedNameMatch | R::UniqueMemberMatch if plain_dn_key(value, schema, out) => Ok(()),
        R::DistinguishedNameMatch => {
            let dn = Dn::parse(value).and_then(|dn| dn.normalize(schema));
            dn_key(rule, dn, out)
        }
        R::UniqueMemberMatch => {
            let (dn, bits) = name_and_uid(value)?;
            dn_key(rule, dn.normalize(schema), out)?;
            if let Some(bits) = bits {
                // No RDN key starts with zero, so the bits cannot be mistaken for part of the DN.
                out.push(0);
                out.extend_from_slice(bits);
            }
            Ok(())
        }
    }
}

/// Appends a key that sorts numerically: a tag for sign and length, then the magnitude, inverted
/// for negative numbers. A magnitude over 128 bits is written as a count and decimal digits.
fn integer_key(rule: MatchingRule, value: &[u8], out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    const ZERO_TAG: u8 = 0x80;
    const DECIMAL_STEP: u8 = 17;
    let digits = value.trim_prefix(b"-");
    let negative = digits.len() < value.len();
    if digits.is_empty() || digits.len() > MAX_INTEGER_DIGITS || !digits.iter().all(u8::is_ascii_digit) {
        return Err(InvalidValue::new(rule.name(), "it must be a decimal number"));
    }
    let zeros = digits.iter().take_while(|&&digit| digit == b'0').count();
    let digits = &digits[zeros..];
    let flip = if negative { 0xff } else { 0 };
    let magnitude =
        digits.iter().try_fold(0_u128, |sum, digit| sum.checked_mul(10)?.checked_add(u128::from(digit - b'0')));
    match magnitude {
        Some(magnitude) => {
            let octets = magnitude.to_be_bytes();
            let significant = &octets[(magnitude.leading_zeros() / 8) as usize..];
            let step = significant.len() as u8;
            out.push(if negative { ZERO_TAG - step } else { ZERO_TAG + step });
            out.extend(significant.iter().map(|octet| octet ^ flip));
        }
        None => {
            out.push(if negative { ZERO_TAG - DECIMAL_STEP } else { ZERO_TAG + DECIMAL_STEP });
            out.extend((digits.len() as u16).to_be_bytes().map(|octet| octet ^ flip));
            out.extend(digits.iter().map(|octet| octet ^ flip));
        }
    }
    Ok(())
}

fn uuid_key(rule: MatchingRule, value: &[u8], out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    let refused = InvalidValue::new(rule.name(), "it is not a UUID");
    if value.len() != 36 && value.len() != 32 {
        return Err(refused);
    }
    let start = out.len();
    let mut high = None;
    for (at, &byte) in value.iter().enumerate() {
        if value.len() == 36 && matches!(at, 8 | 13 | 18 | 23) {
            if byte != b'-' {
                return Err(refused);
            }
            continue;
        }
        let digit = char::from(byte).to_digit(16).ok_or(refused)? as u8;
        match high.take() {
            None => high = Some(digit << 4),
            Some(high) => out.push(high | digit),
        }
    }
    if out.len() - start == 16 { Ok(()) } else { Err(refused) }
}

/// Appends the numeric OID for a name or OID. Names are looked up among object classes, attribute
/// types and matching rules, in that order. An unknown name is Undefined (RFC 4517, 4.2.26), while
/// an unknown numeric OID is its own key.
fn oid_key(rule: MatchingRule, value: &[u8], schema: &Schema, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    // The grammar forbids surrounding spaces, but real data has them.
    let value = value.trim_ascii();
    if is_numeric_oid(value) {
        out.extend_from_slice(value);
    } else if let Some(class) = schema.object_class(value) {
        out.extend_from_slice(class.oid.as_bytes());
    } else if let Some(attribute) = schema.attribute(value) {
        out.extend_from_slice(attribute.oid.as_bytes());
    } else if let Some(rule) = MatchingRule::from_name_or_oid(value) {
        out.extend_from_slice(rule.oid().as_bytes());
    } else if is_descr(value) {
        return Err(InvalidValue::new(rule.name(), "the schema does not define this name"));
    } else {
        return Err(InvalidValue::new(rule.name(), "it is neither a name nor a dotted number"));
    }
    Ok(())
}

fn dn_key(rule: MatchingRule, dn: Result<NormDn, DnError>, out: &mut Vec<u8>) -> Result<(), InvalidValue> {
    let reason = match dn {
        Ok(dn) => {
            dn.key_into(out);
            return Ok(());
        }
        Err(DnError::Syntax { .. }) => "it is not a DN",
        Err(DnError::TooLarge { .. }) => "the DN is too large",
        Err(DnError::DuplicateType(_)) => "an RDN of the DN has one type twice",
        Err(DnError::UnknownType(_)) => "the DN has an attribute type that the schema does not define",
        Err(DnError::NoEqualityRule(_)) => "the DN has an attribute type without equality rule",
        Err(DnError::Value { .. }) => "the DN has a value that does not belong to its attribute type",
    };
    Err(InvalidValue::new(rule.name(), reason))
}

/// Returns the first component of a parenthesised description.
fn first_component(rule: MatchingRule, value: &[u8]) -> Result<&[u8], InvalidValue> {
    let missing = InvalidValue::new(rule.name(), "it must be a description in parentheses");
    let inner = value.trim_ascii().strip_prefix(b"(").ok_or(missing)?.trim_ascii_start();
    if let Some(quoted) = inner.strip_prefix(b"'") {
        let end = quoted.iter().position(|&byte| byte == b'\'').ok_or(missing)?;
        return Ok(&quoted[..end]);
    }
    let end = inner.iter().position(|byte| byte.is_ascii_whitespace() || *byte == b')').ok_or(missing)?;
    if end == 0 { Err(missing) } else { Ok(&inner[..end]) }
}

/// Unescapes `\24` and `\5C` in a line of a postal address (RFC 4517, 3.3.28).
pub(super) fn unescape_line(line: &[u8]) -> Vec<u8> {
    unescape(line, b"24", b'$')
}

/// Unescapes the backslash (`\5C`) and the separator of an RFC 4517 syntax. `separator_digits` is
/// the separator in upper-case hex. `text` may use either case.
pub(super) fn unescape(text: &[u8], separator_digits: &[u8; 2], separator: u8) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((&first, after)) = rest.split_first() {
        let escaped = match after {
            [high, low, ..] if first == b'\\' => match [high.to_ascii_uppercase(), low.to_ascii_uppercase()] {
                [b'5', b'C'] => Some(b'\\'),
                digits if digits == *separator_digits => Some(separator),
                _ => None,
            },
            _ => None,
        };
        plain.push(escaped.unwrap_or(first));
        rest = if escaped.is_some() { &after[2..] } else { after };
    }
    plain
}
