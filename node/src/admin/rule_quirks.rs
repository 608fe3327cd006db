//! Finds the access rules that slapd evaluates differently. Apply evaluates rules too, so their
//! meaning here cannot change without a feature level.

use bindery_directory::Virtuals;
use bindery_directory::access::{Grant, Pattern, Rights, Rule, Style, Who, folded_pattern, matches_empty_dn};
use bindery_model::filter::{Assertion, Filter};
use bindery_model::schema::Schema;

/// Explains why the filter of `rule` cannot select the entries that it describes, if so.
pub fn blind_filter(rule: &Rule, schema: &Schema) -> Option<&'static str> {
    let (virtuals, mut is_blind, mut is_for_requests) = (Virtuals::of(schema), false, false);
    Filter::parse(rule.to.filter.as_deref()?).ok()?.resolve_request(schema).for_each_item(&mut |test, assertion| {
        is_blind |= test.dn_attributes || test.named.is_some_and(|id| virtuals.get(id).is_some());
        is_for_requests |= matches!(assertion, Assertion::Related { .. } | Assertion::Certificate { .. });
    });
    if is_blind {
        return Some("its filter sees neither the DN nor attributes such as entryDN: select entries with dn.STYLE=");
    }
    is_for_requests.then_some(
        "its filter never matches, because only searches can compare certificates or use rules such as dnSubtreeMatch",
    )
}

/// Explains the first part of `rule` that may grant more or less than in slapd.
pub fn difference(rule: &Rule, schema: &Schema) -> Option<&'static str> {
    let clients = || rule.by.iter().flat_map(|clause| &clause.who).filter_map(client_pattern);
    let patterns = || rule.to.dn.iter().chain(clients()).filter(|dn| dn.style == Style::Regex);
    let halves_write =
        |grant| matches!(grant, Grant::Remove(own) if own.has_any(Rights::WRITE) && !own.has(Rights::WRITE));
    let quirks = [
        (
            clients().any(|dn| dn.style == Style::Regex && matches_empty_dn(&dn.text)),
            "dn.regex never matches anonymous clients, unlike in slapd: add a clause \"by anonymous\"",
        ),
        (
            patterns().any(|dn| folded_pattern(&dn.text) != dn.text),
            "a part of its pattern cannot match, because it sees DNs with folded letters: write ss for ß, and each \
             accented letter as one character",
        ),
        (
            patterns().any(|dn| has_other_escapes(&dn.text)),
            "\\d means a digit, and a backslash also escapes within brackets, unlike in slapd",
        ),
        (
            rule.by.iter().any(|clause| halves_write(clause.grant)),
            "-a and -z remove only their own half of write, unlike in slapd: use -w to remove both",
        ),
        (
            rule.to.attributes.iter().rev().skip(1).any(|name| name.starts_with('!')),
            "the names after !CLASS count too, unlike in slapd: remove them, or put them first",
        ),
    ];
    blind_filter(rule, schema).or(quirks.into_iter().find_map(|(applies, text)| applies.then_some(text)))
}

/// Finds a backslash in the text of rules that was probably meant for a pattern or a DN. As in
/// `slapd.conf`, it only escapes the next character, and disappears.
pub fn lost_backslash(text: &str) -> Option<String> {
    let mut letters = text.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.chars().chain(['\n']));
    while letters.any(|letter| letter == '\\') {
        if let Some(next) = letters.next().filter(|next| !matches!(next, '\\' | '"') && !next.is_whitespace()) {
            return Some(format!(
                "\\{next} is read as {next}: write \\\\{next} to give a pattern or a DN its backslash"
            ));
        }
    }
    None
}

fn client_pattern(who: &Who) -> Option<&Pattern> {
    match who {
        Who::Dn(pattern) => Some(pattern),
        Who::Real(inner) => client_pattern(inner),
        _ => None,
    }
}

/// Returns whether POSIX gives a backslash in `pattern` another meaning.
fn has_other_escapes(pattern: &str) -> bool {
    let (mut letters, mut depth) = (pattern.chars(), 0_usize);
    while let Some(letter) = letters.next() {
        match letter {
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            '\\' => match letters.next() {
                Some('d' | 'D') => return true,
                Some(escaped) if depth > 0 && escaped != '\\' => return true,
                _ => {}
            },
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(rule: &str) -> Option<&'static str> {
        difference(&bindery_directory::access::parse(&format!("access to {rule}")).unwrap()[0], &Schema::shipped())
    }

    #[test]
    fn each_difference_is_named() {
        for (rule, says) in [
            ("filter=(ou:dn:=guests) by * none", "its filter"),
            ("filter=(!(entryDN=o=a)) by * read", "its filter"),
            ("filter=(manager:dnSubtreeMatch:=o=a) by * none", "only searches"),
            ("* by realdn.regex=^(uid=a,.*)?$ none", "anonymous"),
            (r"dn.regex=^uid=\\d+, by * read", "backslash"),
            (r"* by dn.regex=^cn=[^\\,]+, read", "backslash"),
            ("* by dn.regex=,ou=Außendienst, none", "ss for ß"),
            ("* by users write continue by users -z", "-w"),
            ("attrs=!person,sn by users write", "!CLASS"),
        ] {
            assert!(of(rule).is_some_and(|text| text.contains(says)), "{rule}");
        }
    }

    #[test]
    fn a_single_backslash_is_lost() {
        assert!(lost_backslash(r"to dn.regex=a\\.b\d+").unwrap().starts_with(r"\d is read as d: write \\d"));
        assert_eq!(lost_backslash("# \\d\nto dn=cn=a\\ b\\\\2C\\\" \\\nby * read"), None);
    }

    #[test]
    fn ordinary_rules_have_none() {
        for rule in [
            "filter=(&(ou=guests)(memberOf=cn=a)) attrs=sn,!person by users -w by * -r",
            r"dn.regex=^uid=([[:alpha:]]+)\\.x\\\\2C,o=d$ by dn.regex=^uid=$1, write",
        ] {
            assert_eq!(of(rule), None, "{rule}");
        }
    }
}
