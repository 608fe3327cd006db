//! Rewrites the spelling of a DN without changing which entry it names.

use crate::dn::{Ava, Dn, NormRdn, Rdn, is_within_limits, split_literal, split_type};
use crate::schema::{AttrId, Schema};

/// How a DN spells special characters. RFC 4514 allows both ways.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Escape {
    /// `cn=Smith\, John`
    #[default]
    Character,
    /// `cn=Smith\2C John`, with the parts of each RDN sorted by type. This is slapd's spelling.
    /// Like slapadd, it keeps a space after the commas of an otherwise plain DN.
    Hex,
}

impl Dn {
    /// Spells `text` with primary names, no optional spaces and `escape`. Returns `None`
    /// if that changes nothing, or if `text` is not a DN.
    pub fn respelled(text: &[u8], escape: Escape, schema: &Schema) -> Option<String> {
        if is_plain(text, &[], escape, schema) {
            return None;
        }
        let spelled = transcribed(text, escape, schema).or_else(|| reprinted(text, escape, schema))?;
        (spelled.as_bytes() != text).then_some(spelled)
    }

    /// Returns those of `texts` that [`Dn::respelled`] may change. The members of a group share
    /// their last RDNs, which this checks only once.
    pub fn unusual<'t>(
        texts: impl Iterator<Item = &'t [u8]>,
        escape: Escape,
        schema: &Schema,
    ) -> impl Iterator<Item = &'t [u8]> {
        let mut known: &[u8] = &[];
        texts.filter(move |text| {
            let is_usual = is_plain(text, known, escape, schema);
            if is_usual {
                known = text;
            }
            !is_usual
        })
    }

    /// Passes each of `texts` to `visit`, as [`Dn::respelled`] leaves it. Siblings that follow
    /// each other share the work on their parent's DN.
    pub fn spell_each<'t>(
        texts: impl Iterator<Item = &'t [u8]>,
        escape: Escape,
        schema: &Schema,
        mut visit: impl FnMut(&[u8]),
    ) {
        let (mut plain, mut last_parent): (&[u8], &[u8]) = (&[], &[]);
        let (mut spelled, mut spelled_parent) = (Vec::new(), None);
        for text in texts {
            if is_plain(text, plain, escape, schema) {
                plain = text;
                visit(text);
                continue;
            }
            spelled.clear();
            if is_within_limits(text)
                && let Some(parent) = transcribe_rdn(text, escape, schema, &mut spelled)
                && (spelled.is_ascii() || str::from_utf8(&spelled).is_ok())
            {
                if parent != last_parent {
                    (last_parent, spelled_parent) = (parent, transcribed(parent, escape, schema));
                }
                if let Some(parent) = &spelled_parent {
                    spelled.extend_from_slice(parent.as_bytes());
                    visit(&spelled);
                    continue;
                }
            }
            visit(Dn::respelled(text, escape, schema).as_ref().map_or(text, String::as_bytes));
        }
    }

    /// Replaces each attribute type with its primary name, which clients display and compare.
    /// Values and unknown types are left unchanged.
    pub fn with_primary_names(&self, schema: &Schema) -> Dn {
        Dn { rdns: self.rdns.iter().map(|rdn| rdn.with_primary_names(schema)).collect() }
    }

    /// Returns a canonical spelling, for callers that match on the DN string.
    ///
    /// Types get their primary names and are sorted alphabetically within each RDN. Text values
    /// are normalised. Unknown types and invalid values are left unchanged.
    pub fn uniform(&self, schema: &Schema) -> Dn {
        let rdns = self.rdns.iter().map(|rdn| {
            let mut avas: Vec<Ava> = rdn.avas.iter().map(|ava| ava.uniform(schema)).collect();
            avas.sort_by_cached_key(|ava| ava.attribute.to_ascii_lowercase());
            Rdn { avas }
        });
        Dn { rdns: rdns.collect() }
    }
}

impl Rdn {
    /// See [`Dn::with_primary_names`].
    pub fn with_primary_names(&self, schema: &Schema) -> Rdn {
        let name = |ava: &Ava| {
            let attribute = schema.attribute(&ava.attribute).map_or(&*ava.attribute, |attribute| attribute.name());
            Ava { attribute: attribute.to_owned(), value: ava.value.clone() }
        };
        Rdn { avas: self.avas.iter().map(name).collect() }
    }
}

impl NormRdn {
    /// Returns the type and the value that [`Dn::uniform`] gives this RDN, if it has one text.
    pub fn uniform<'a>(&'a self, schema: &'a Schema) -> Option<(&'a str, &'a str)> {
        let (id, value) = self.single()?;
        let attribute = schema.attribute_by_id(AttrId(id.try_into().ok()?))?;
        attribute.equality.filter(|rule| rule.has_text_keys())?;
        Some((attribute.name(), std::str::from_utf8(value).ok()?))
    }
}

impl Ava {
    fn uniform(&self, schema: &Schema) -> Ava {
        let Some(attribute) = schema.attribute(&self.attribute) else { return self.clone() };
        let rule = attribute.equality.filter(|rule| rule.has_text_keys());
        let value = rule.and_then(|rule| rule.normalize(&self.value, schema).ok());
        Ava { attribute: attribute.name().to_owned(), value: value.unwrap_or_else(|| self.value.clone()) }
    }
}

/// The bytes that end a plain value.
static IS_SPECIAL: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0_u8);
    while byte < 0x80 {
        table[byte as usize] = byte.is_ascii_control() || matches!(byte, b',' | b'+' | b';' | b'=' | b'"' | b'\\');
        byte += 1;
    }
    table
};

/// Recognises the usual DN, which needs no other spelling. Every DN in an answer passes
/// through here, so this makes one pass and does not allocate. `known` is empty or a plain DN, in
/// which every comma is a separator.
// Left to itself, the compiler makes a call for each member of a group.
#[inline(always)]
fn is_plain(mut text: &[u8], known: &[u8], escape: Escape, schema: &Schema) -> bool {
    loop {
        text = match text {
            [b'd', b'c', b'=', rest @ ..]
            | [b'o', b'u', b'=', rest @ ..]
            | [b'c', b'n', b'=', rest @ ..]
            | [b'u', b'i', b'd', b'=', rest @ ..] => rest,
            _ => {
                let Some(end) = text.iter().position(|byte| *byte == b'=') else { return false };
                let name = &text[..end];
                if schema.attribute(name).is_none_or(|known| known.name().as_bytes() != name) {
                    return false;
                }
                &text[end + 1..]
            }
        };
        let end = text.iter().position(|byte| IS_SPECIAL[usize::from(*byte)]).unwrap_or(text.len());
        text = match text.split_at(end) {
            ([b' ' | b'#', ..] | [.., b' '], _) => return false,
            (_, rest @ [b',', ..]) if known.ends_with(rest) => return true,
            (_, [b',', b' ', rest @ ..]) if escape == Escape::Hex => rest,
            (_, [b',', rest @ ..]) => rest,
            (_, rest) => return rest.is_empty(),
        };
    }
}

/// Returns `None` if `text` is not a DN.
fn reprinted(text: &[u8], escape: Escape, schema: &Schema) -> Option<String> {
    let mut dn = Dn::parse(text).ok()?.with_primary_names(schema);
    Some(match escape {
        Escape::Character => dn.to_string(),
        Escape::Hex => {
            dn.rdns.iter_mut().for_each(|rdn| rdn.avas.sort_by(|a, b| a.attribute.cmp(&b.attribute)));
            format!("{dn:#}")
        }
    })
}

/// Works like [`reprinted`] in one pass, for the DNs that other directories export: with types in
/// capitals, spaces between RDNs and commas in values. Returns `None` if `text` needs the parser.
fn transcribed(mut text: &[u8], escape: Escape, schema: &Schema) -> Option<String> {
    if !is_within_limits(text) {
        return None;
    }
    let mut out = Vec::with_capacity(text.len());
    loop {
        text = transcribe_rdn(text, escape, schema, &mut out)?;
        if text.is_empty() {
            return String::from_utf8(out).ok();
        }
    }
}

/// Appends the first RDN of `text` and its comma to `out`, without checking for UTF-8. Returns the
/// parent's DN, or `None` if `text` needs the parser.
#[inline]
fn transcribe_rdn<'t>(text: &'t [u8], escape: Escape, schema: &Schema, out: &mut Vec<u8>) -> Option<&'t [u8]> {
    let (name, mut text) = split_type(text)?;
    if matches!(text, [] | [b' ' | b',', ..]) {
        return None;
    }
    out.extend_from_slice(schema.attribute(name)?.name().as_bytes());
    out.push(b'=');
    loop {
        let (literal, rest) = split_literal(text);
        out.extend_from_slice(literal);
        text = match rest {
            [b'\\', b',', rest @ ..] | [b'\\', b'2', b'C' | b'c', rest @ ..] => rest,
            _ if literal.ends_with(b" ") => return None,
            [b',', b' ', parent @ ..] | [b',', parent @ ..] => {
                out.push(b',');
                return (!parent.is_empty()).then_some(parent);
            }
            _ => return rest.is_empty().then_some(rest),
        };
        out.extend_from_slice(if escape == Escape::Hex { br"\2C" } else { br"\," });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static SCHEMA: std::sync::LazyLock<Schema> = std::sync::LazyLock::new(Schema::shipped);

    proptest::proptest! {
        #[test]
        fn one_pass_spells_a_dn_as_the_parser_does(texts in proptest::collection::vec(
            r#"(cn|CN|commonName|x)=(a|é| a|\\,|\\2[Cc0]|2C|[ #=<+;"\\\x7f\t]){0,3}((,|,|, | ,|,  )(o|O|DC|)=(x|x\\, y|)){0,2}"#,
            40,
        )) {
            for (text, escape) in texts.iter().zip([Escape::Character, Escape::Hex].into_iter().cycle()) {
                if let Some(spelled) = transcribed(text.as_bytes(), escape, &SCHEMA) {
                    assert_eq!(Some(spelled), reprinted(text.as_bytes(), escape, &SCHEMA), "{text}");
                }
            }
        }

        #[test]
        fn earlier_dns_do_not_change_a_spelling(texts in proptest::collection::vec(
            proptest::string::bytes_regex(
                r"(cn|CN|CN|x)=(a|a|é|a\\, b|a |a\\|a\+sn=b|(?-u:\xff)|)((,|,|,|, |;)(o=x|O=x|O=x|O=y|O=#x|)){0,2}",
            ).unwrap(),
            0..50,
        )) {
            for escape in [Escape::Character, Escape::Hex] {
                let mut together = Vec::new();
                Dn::spell_each(texts.iter().map(Vec::as_slice), escape, &SCHEMA, |dn| together.push(dn.to_vec()));
                let alone = |text: &Vec<u8>| Dn::respelled(text, escape, &SCHEMA).map_or(text.clone(), Vec::from);
                assert_eq!(together, texts.iter().map(alone).collect::<Vec<_>>());
            }
        }

        #[test]
        fn earlier_dns_do_not_change_which_are_unusual(
            texts in proptest::collection::vec(r"(cn|cn|CN)=(a|a|a |a\\|)((,|,|, |;)(o|o|O)=(x|x|#x)){0,3}", 0..50),
        ) {
            let texts = texts.iter().map(String::as_bytes);
            for escape in [Escape::Character, Escape::Hex] {
                let alone = texts.clone().filter(|text| !is_plain(text, &[], escape, &SCHEMA));
                assert!(Dn::unusual(texts.clone(), escape, &SCHEMA).eq(alone));
            }
        }
    }

    #[test]
    fn exported_dns_need_only_one_pass() {
        let spelled = transcribed(br"CN=Sales\2C West, OU=Teams,DC=example", Escape::Character, &SCHEMA);
        assert_eq!(spelled.as_deref(), Some(r"cn=Sales\, West,ou=Teams,dc=example"));
    }

    #[test]
    fn text_that_ends_with_a_separator_is_left_alone() {
        for text in ["CN=a,", "CN=a, ", "CN=a,O=x,"] {
            assert_eq!(Dn::respelled(text.as_bytes(), Escape::Character, &SCHEMA), None, "{text}");
        }
    }

    #[test]
    fn respelling_changes_only_unusual_dns() {
        let schema = Schema::shipped();
        for (text, character, hex) in [
            ("cn=Ada L,o=x", None, None),
            ("no DN", None, None),
            ("cn=a, o=x", Some("cn=a,o=x"), None),
            ("commonName=a ;O=x", Some("cn=a,o=x"), Some("cn=a,o=x")),
            ("cn=a=b", None, Some(r"cn=a\3Db")),
            (r"cn=\23a\ ", Some(r"cn=\#a\ "), Some(r"cn=\23a\20")),
            ("sn=b+cn=a", None, Some("cn=a+sn=b")),
        ] {
            assert_eq!(Dn::respelled(text.as_bytes(), Escape::Character, &schema).as_deref(), character, "{text}");
            assert_eq!(Dn::respelled(text.as_bytes(), Escape::Hex, &schema).as_deref(), hex, "{text}");
        }
    }
}
