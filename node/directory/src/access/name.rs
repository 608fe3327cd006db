//! Matches DNs against the patterns of access rules.

use super::rule::Style;
use bindery_model::dn::{Ava, Dn, NormDn, NormRdn};
use bindery_model::matching::MatchingRule;
use bindery_model::prep::{self, Fold};
use bindery_model::schema::{AttributeType, Schema};
use regex::{Captures, Regex, RegexBuilder};

/// The memory limit for a compiled regular expression. It is ample for DN patterns, and bounds
/// hostile ones.
const REGEX_BYTES_MAX: usize = 256 << 10;

/// A compiled DN pattern.
#[derive(Debug, Clone)]
pub(super) enum NameTest {
    Base(NormDn),
    OneLevel(NormDn),
    Subtree(NormDn),
    Children(NormDn),
    /// The DNs that are this many levels below.
    Level(NormDn, usize),
    Regex(Regex),
    /// Matches no DN. It replaces a pattern that could not be compiled.
    Nothing,
}

/// A DN that has been prepared for matching against rules.
#[derive(Debug, Default)]
pub(super) struct TestedName {
    pub(super) norm: NormDn,
    /// The text that regular expressions match, or empty if the rules have none. It is the
    /// [`matched_text`] of [`Dn::uniform`], so that an entry named `commonName=x` or `2.5.4.3=x`
    /// cannot evade a rule about `cn=x`.
    pub(super) text: String,
}

/// Formats a DN for regular expressions, as slapd does. Separators inside values are hex-escaped,
/// since `cn=x\,uid\=ada,dc=y` could otherwise pass for `uid=ada,dc=y`.
fn matched_text(dn: &Dn) -> String {
    escaped_text(dn, |ava| String::from_utf8_lossy(ava.value()).into_owned())
}

/// Replaces `text` with [`TestedName::text`] for the DN with these `rdns`. Returns false if that
/// takes more than their normal form.
pub(super) fn write_matched_text<'r>(
    rdns: impl IntoIterator<Item = &'r NormRdn>,
    schema: &Schema,
    text: &mut String,
) -> bool {
    text.clear();
    for rdn in rdns {
        let Some((name, value)) = rdn.uniform(schema) else { return false };
        text.push_str(name);
        text.push('=');
        push_escaped(value, text);
        text.push(',');
    }
    text.pop();
    true
}

/// Returns the text of a DN that sets and identity mappings compare, which is slapd's normal form.
pub(crate) fn normal_name(dn: &Dn, schema: &Schema) -> String {
    escaped_text(&dn.uniform(schema), |ava| match schema.attribute(ava.attribute()) {
        Some(attribute) if !attribute.syntax.is_dn_valued() => normal_text(attribute, ava.value(), schema),
        _ => String::from_utf8_lossy(ava.value()).into_owned(),
    })
}

/// Returns the text of a value that sets and `val.regex` compare. It is in lower case if the
/// attribute ignores case.
pub(super) fn normal_text(attribute: &AttributeType, value: &[u8], schema: &Schema) -> String {
    if attribute.syntax.is_dn_valued()
        && let Ok(dn) = Dn::parse(MatchingRule::UniqueMemberMatch.split_optional_uid(value).0)
    {
        return normal_name(&dn, schema);
    }
    let text = String::from_utf8_lossy(value);
    match attribute.equality {
        Some(MatchingRule::CaseIgnoreMatch | MatchingRule::CaseIgnoreIa5Match) => {
            text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase()
        }
        _ => text.into_owned(),
    }
}

/// Compiles a regular expression that ignores case, as all of slapd's do.
pub(super) fn regex(text: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(text).case_insensitive(true).size_limit(REGEX_BYTES_MAX).build();
    built.map_err(|error| format!("{text:?}: {error}"))
}

/// Returns whether a regular expression matches the DN of an anonymous client.
pub fn matches_empty_dn(pattern: &str) -> bool {
    regex(pattern).is_ok_and(|regex| regex.is_match(""))
}

/// Respells the words of a DN pattern that could never match. Patterns see folded DNs, in which
/// `ß` is `ss` and accents are composed. Brackets stay as they are.
pub fn folded_pattern(pattern: &str) -> String {
    const REPEATS: [char; 4] = ['?', '*', '+', '{'];
    let is_letter = |own: char| !own.is_ascii() || own.is_ascii_alphanumeric();
    let (mut out, mut rest, mut depth) = (String::new(), pattern, 0_usize);
    while let Some(first) = rest.chars().next() {
        let is_word = depth == 0 && is_letter(first);
        let length = match first {
            '\\' => rest.char_indices().nth(2).map_or(rest.len(), |(at, _)| at),
            _ if is_word => {
                let (word, after) = rest.split_at(rest.find(|own| !is_letter(own)).unwrap_or(rest.len()));
                // A repetition concerns only the last letter, so that is a word of its own.
                let last = word.char_indices().last().filter(|(at, _)| *at > 0 && after.starts_with(REPEATS));
                last.map_or(word.len(), |(at, _)| at)
            }
            _ => first.len_utf8(),
        };
        depth = (depth + usize::from(first == '[')).saturating_sub(usize::from(first == ']'));
        let part;
        (part, rest) = rest.split_at(length);
        match is_word.then(|| respelled(part)).flatten() {
            Some(word) if rest.starts_with(REPEATS) => out.extend(["(?:", &word, ")"]),
            Some(word) => out.push_str(&word),
            None => out.push_str(part),
        }
    }
    out
}

/// Returns a pattern for the folded form of `word`, unless the word itself matches that.
fn respelled(word: &str) -> Option<String> {
    let mut folded = Vec::new();
    prep::prepare_into(Some(word).filter(|word| !word.is_ascii())?.as_bytes(), Fold::Ignore, &mut folded).ok()?;
    let folded = String::from_utf8(folded).ok()?;
    (!regex(&format!("^{word}$")).ok()?.is_match(&folded)).then(|| regex::escape(&folded))
}

fn escaped_text(dn: &Dn, value_of: impl Fn(&Ava) -> String) -> String {
    let mut out = String::new();
    for (at, rdn) in dn.rdns().iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        for (at, ava) in rdn.avas().iter().enumerate() {
            out.push_str(if at > 0 { "+" } else { "" });
            out.extend([ava.attribute(), "="]);
            push_escaped(&value_of(ava), &mut out);
        }
    }
    out
}

fn push_escaped(value: &str, out: &mut String) {
    let mut written = 0;
    for (at, byte) in value.bytes().enumerate() {
        let is_escaped = match byte {
            b',' | b'+' | b'"' | b'\\' | b'<' | b'>' | b';' | b'=' => true,
            b'#' => at == 0,
            b' ' => at == 0 || at + 1 == value.len(),
            _ => byte.is_ascii_control(),
        };
        if is_escaped {
            out.extend([&value[written..at], &format!("\\{byte:02X}")]);
            written = at + 1;
        }
    }
    out.push_str(&value[written..]);
}

impl NameTest {
    pub(super) fn new(style: Style, text: &str, schema: &Schema) -> Result<NameTest, String> {
        if style == Style::Regex {
            return regex(text).map(NameTest::Regex);
        }
        let norm = Dn::parse(text).and_then(|dn| dn.normalize(schema)).map_err(|error| format!("{text:?}: {error}"))?;
        Ok(match style {
            Style::Base | Style::Regex => NameTest::Base(norm),
            Style::OneLevel => NameTest::OneLevel(norm),
            Style::Subtree => NameTest::Subtree(norm),
            Style::Children => NameTest::Children(norm),
            Style::Level(levels) => NameTest::Level(norm, levels.into()),
        })
    }

    pub(super) fn matches(&self, TestedName { norm, text }: &TestedName) -> bool {
        match self {
            NameTest::Base(own) => norm == own,
            NameTest::OneLevel(parent) => is_below(norm, parent, 1),
            NameTest::Level(ancestor, levels) => is_below(norm, ancestor, *levels),
            NameTest::Subtree(top) => norm.is_under(top),
            NameTest::Children(top) => norm != top && norm.is_under(top),
            NameTest::Regex(regex) => regex.is_match(text),
            NameTest::Nothing => false,
        }
    }
}

impl TestedName {
    /// Prepares a DN, `by_text` if regular expressions will match it. An invalid DN is treated as
    /// the empty DN.
    pub(super) fn new(name: &str, by_text: bool, schema: &Schema) -> TestedName {
        let (norm, mut text) =
            (NormDn::parse(name, schema), String::with_capacity(if by_text { name.len() + 1 } else { 0 }));
        if by_text && !norm.as_ref().is_some_and(|norm| write_matched_text(norm.rdns(), schema, &mut text)) {
            text = Dn::parse(name).map(|dn| matched_text(&dn.uniform(schema))).unwrap_or_default();
        }
        TestedName { norm: norm.unwrap_or_default(), text }
    }
}

/// Returns whether `name` lies exactly `levels` below `ancestor`.
pub(super) fn is_below(name: &NormDn, ancestor: &NormDn, levels: usize) -> bool {
    name.rdns().len() == ancestor.rdns().len() + levels && name.is_under(ancestor)
}

/// Replaces `$1`, `${1}` and so on in `text` with the captured groups. `quote` protects them from
/// the syntax of `text`.
pub(super) fn expanded(text: &str, captures: &Captures<'_>, quote: fn(&str) -> String) -> String {
    substituted(text, |group, out| out.push_str(&quote(captures.get(group).map_or("", |found| found.as_str()))))
}

/// Replaces `$1`, `${1}` and so on in `text` with what `append` writes for their numbers.
pub(super) fn substituted(text: &str, mut append: impl FnMut(usize, &mut String)) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        let number = match after.strip_prefix('{') {
            Some(inner) => inner.split_once('}'),
            None => after.split_at_checked(1),
        };
        let Some((Ok(group), after)) = number.map(|(digits, after)| (digits.parse::<usize>(), after)) else {
            out.push('$');
            rest = after;
            continue;
        };
        append(group, &mut out);
        rest = after;
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::sync::LazyLock;

    static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::shipped);

    const RDN: &str = concat!(
        r"(sn=x\+)?(CN|commonName|2\.5\.4\.3|dc|labeledURI|telephoneNumber|uidNumber|x121Address|none)=",
        r"([1aBÄß -]|\\[,+# =]|\\00|x{130}){1,3}"
    );

    #[test]
    fn separators_and_outer_spaces_are_escaped() {
        let dn = Dn::parse(r"cn=\#ä\,#\=\00 b\ ,o=\ ö").unwrap();
        assert_eq!(matched_text(&dn), r"cn=\23ä\2C#\3D\00 b\20,o=\20ö");
    }

    #[test]
    fn a_folded_pattern_matches_the_names_that_it_spells() {
        for name in ["Außendienst", "İzmir", "Bu\u{308}ro", "Pro\u{fb01}l", "A\u{a0}B", "Πωλήσεις", "（１）"]
        {
            let pattern = folded_pattern(&format!("^ou=({name}),o=x$"));
            let text = TestedName::new(&format!("ou={name},o=x"), true, &SCHEMA).text;
            assert!(regex(&pattern).unwrap().is_match(&text), "{pattern}, {text}");
            assert_eq!(folded_pattern(&pattern), pattern);
        }
        assert_eq!(folded_pattern("Maß?e|ßa+"), "Ma(?:ss)?e|ssa+");
        for kept in [r"^ou=Büro\[[[:alpha:]äß]+,OU=Πωλήσεις", "\\", "]ä["] {
            assert_eq!(folded_pattern(kept), kept);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn the_shortcuts_agree_with_the_parsed_dn(rdns in vec(RDN, 0..3)) {
            let text = rdns.join(",");
            let expected = Dn::parse(&text).map(|dn| matched_text(&dn.uniform(&SCHEMA))).unwrap_or_default();
            prop_assert_eq!(TestedName::new(&text, true, &SCHEMA).text, expected);
            prop_assert_eq!(NormDn::parse(&text, &SCHEMA), Dn::parse(&text).and_then(|dn| dn.normalize(&SCHEMA)).ok());
        }
    }
}
