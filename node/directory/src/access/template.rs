//! Regular expressions for the client's DN that refer to the captures of a rule's target, as in
//! `by dn.regex="^uid=[^,]+,o=$1$"`.
//!
//! Each entry yields another expression, and compiling one takes longer than a whole search. Most
//! can be ruled out without that, and the others recur. Neither shortcut may change a result,
//! because apply uses them too.

use super::name::{expanded, regex, substituted};
use super::patterns::{each_required, folded};
use hashbrown::HashMap;
use regex::Captures;
use regex_syntax::ast::LiteralKind;
use std::cell::RefCell;

/// Stands for a capture while a template is analysed. It is a character for private use.
const MARK: char = '\u{e000}';
/// The memory for results on each thread, enough for some hundreds.
const RESULTS_BYTES_MAX: usize = 64 << 10;

/// Whether an expression matches a DN.
#[derive(Default)]
struct Results {
    known: HashMap<(String, String), bool>,
    bytes: usize,
}

thread_local! {
    static RESULTS: RefCell<Results> = RefCell::default();
}

#[derive(Debug, Clone)]
pub(super) struct Template {
    text: String,
    /// The numbers of captures that every matching DN contains.
    required: Vec<usize>,
}

impl Template {
    pub(super) fn new(text: &str) -> Template {
        let mut required = Vec::new();
        let marked = substituted(text, |group, out| {
            required.push(group);
            out.push(MARK);
        });
        let mut literal_marks = 0;
        each_required(&marked, |part| {
            literal_marks += usize::from(part.is_some_and(|own| own.c == MARK && own.kind == LiteralKind::Verbatim));
        });
        // A capture in any other place could change the structure of the expression, for example
        // by being empty. Flags could make it ignore the spaces in a capture.
        if literal_marks != required.len() || text.contains(MARK) || text.contains("(?") {
            required.clear();
        }
        Template { text: text.to_owned(), required }
    }

    /// Returns whether the expression for these `captures` is valid and matches `dn`.
    pub(super) fn matches(&self, captures: &Captures<'_>, dn: &str) -> bool {
        if self.required.iter().filter_map(|group| captures.get(*group)).any(|own| lacks(dn, own.as_str())) {
            return false;
        }
        let key = (expanded(&self.text, captures, regex::escape), dn.to_owned());
        RESULTS.with_borrow_mut(|results| {
            if let Some(known) = results.known.get(&key) {
                return *known;
            }
            let matches = regex(&key.0).is_ok_and(|own| own.is_match(dn));
            results.bytes += size_of_val(&key) + key.0.capacity() + key.1.capacity();
            results.known.insert(key, matches);
            if results.bytes > RESULTS_BYTES_MAX {
                *results = Results::default();
            }
            matches
        })
    }
}

/// Returns whether `part` is certainly not in `text`, whatever their case.
fn lacks(text: &str, part: &str) -> bool {
    if text.is_ascii() && part.is_ascii() {
        return !part.is_empty()
            && !text.as_bytes().windows(part.len()).any(|own| own.eq_ignore_ascii_case(part.as_bytes()));
    }
    !folded(text).contains(&folded(part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    #[test]
    fn the_usual_templates_require_their_captures() {
        assert_eq!(Template::new("^uid=[^,]+,(ou=a|ou=b),(o=$2),${1}$$").required, [2, 1]);
        for text in ["a|$1", "($1)?", "$1$2*", "[$1]", "(?x)$1", r"\$1", r"\x{e000}$1?"] {
            assert!(Template::new(text).required.is_empty(), "{text}");
        }
    }

    const PARTS: [&str; 16] =
        ["$1", "$2", "${1}", "($2)", "$3", "a", ".*", "?", "|", "^", "$", "[", "]", "\\", "(?x)", "{0}"];

    proptest! {
        #[test]
        fn the_shortcuts_agree_with_compiling(
            parts in vec(prop::sample::select(&PARTS), 1..5),
            target in "[aKä .]{0,2},[Ak\u{212a}]{0,2}",
            dns in vec("[aAkÄ .]{0,5}", 8),
        ) {
            let (text, captures) = (parts.concat(), regex("(.*),(.*)").unwrap().captures(&target).unwrap());
            let (template, compiled) = (Template::new(&text), regex(&expanded(&text, &captures, regex::escape)));
            for dn in dns.iter().chain(&dns) {
                prop_assert_eq!(template.matches(&captures, dn), compiled.as_ref().is_ok_and(|own| own.is_match(dn)));
            }
        }
    }
}
