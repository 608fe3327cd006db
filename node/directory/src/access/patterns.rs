//! Finds the regular expressions that match a DN, without running the others.
//!
//! Nearly every expression has a piece of text that all its matches contain, such as the name of a
//! tenant. One pass finds these pieces. A `RegexSet` is no alternative: with a few hundred tenants
//! its automaton outgrows its cache, and each DN then takes up to milliseconds.

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use regex::Regex;
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, Literal};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Debug, Clone)]
pub(super) struct Patterns {
    /// Each with the number of its rule.
    all: Vec<(usize, Regex)>,
    /// `None` if they exceed the limits of the automaton. All expressions are then among `others`.
    pieces: Option<AhoCorasick>,
    /// The positions in `all` of the expressions that need each piece, and that need none.
    by_piece: Vec<Vec<usize>>,
    others: Vec<usize>,
}

impl Patterns {
    pub(super) fn new(all: Vec<(usize, Regex)>) -> Patterns {
        let required: Vec<_> = all.iter().map(|(_, regex)| required_pieces(regex.as_str())).collect();
        let mut uses = BTreeMap::<&str, usize>::new();
        required.iter().flatten().for_each(|piece| *uses.entry(piece).or_default() += 1);
        let (mut by_piece, mut others) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (at, pieces) in required.iter().enumerate() {
            match pieces.iter().min_by_key(|piece| (uses[piece.as_str()], Reverse(piece.len()))) {
                Some(rarest) => by_piece.entry(folded(rarest)).or_default().push(at),
                None => others.push(at),
            }
        }
        // A full table of transitions would take hundreds of bytes for each character.
        let kind = Some(AhoCorasickKind::ContiguousNFA);
        let pieces = AhoCorasick::builder().kind(kind).ascii_case_insensitive(true).build(by_piece.keys()).ok();
        if pieces.is_none() {
            others = (0..all.len()).collect();
        }
        Patterns { all, pieces, by_piece: by_piece.into_values().collect(), others }
    }

    /// Returns the rules whose expressions match `text`. Rarely allocates if there are none.
    pub(super) fn matching(&self, text: &str) -> Vec<usize> {
        let searched = if text.is_ascii() { Cow::Borrowed(text) } else { Cow::Owned(folded(text)) };
        let mut found = SmallVec::<usize, 8>::new();
        if let Some(pieces) = &self.pieces {
            for piece in pieces.find_overlapping_iter(&*searched).map(|own| own.pattern().as_usize()) {
                if let Err(at) = found.binary_search(&piece) {
                    found.insert(at, piece);
                }
            }
        }
        let possible = found.iter().flat_map(|piece| &self.by_piece[*piece]).chain(&self.others);
        possible.map(|at| &self.all[*at]).filter(|(_, regex)| regex.is_match(text)).map(|(rule, _)| *rule).collect()
    }
}

/// Returns the runs of literal characters that every match of `pattern` passes.
fn required_pieces(pattern: &str) -> Vec<String> {
    let (mut pieces, mut run) = (Vec::new(), String::new());
    each_required(pattern, |literal| match literal {
        Some(literal) => run.push(literal.c),
        None => pieces.push(std::mem::take(&mut run)),
    });
    pieces.push(run);
    pieces.retain(|piece| !piece.is_empty());
    pieces
}

/// Passes the parts that every match of a valid `pattern` has to `visit`, in their order. A part
/// other than a literal character is `None`.
pub(super) fn each_required(pattern: &str, mut visit: impl FnMut(Option<&Literal>)) {
    let Ok(tree) = Parser::new().parse(pattern) else { return };
    let mut pending = vec![&tree];
    while let Some(part) = pending.pop() {
        match part {
            Ast::Literal(literal) => visit(Some(literal)),
            Ast::Group(group) => pending.push(&group.ast),
            Ast::Concat(parts) => pending.extend(parts.asts.iter().rev()),
            _ => visit(None),
        }
    }
}

/// Gives all letters that a regular expression takes as equal the same form.
pub(super) fn folded(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).flat_map(char::to_uppercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::name::regex;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

    #[test]
    fn the_rules_of_tenants_are_told_apart_by_their_names() {
        let tenant = |number| (number, regex(&format!("^uid=([^,]+),o=(t{number}),.*dc=example,dc=com$")).unwrap());
        let patterns = Patterns::new((0..20).map(tenant).collect());
        assert_eq!(patterns.by_piece.len(), 20);
        assert_eq!(patterns.matching("uid=ä,o=T12,dc=example,dc=com"), [12]);
    }

    #[test]
    fn letters_that_match_each_other_are_folded_alike() {
        for letter in '\0'..='\u{1ffff}' {
            let mut equal = ClassUnicode::new([ClassUnicodeRange::new(letter, letter)]);
            equal.case_fold_simple();
            for other in equal.iter().flat_map(|range| range.start()..=range.end()) {
                assert_eq!(folded(&other.to_string()), folded(&letter.to_string()));
            }
        }
    }

    const PARTS: [&str; 16] =
        ["a", "A", "k", "ß", "ä", " ", "(ak)", "(a|k)", ".", "?", "+", "|", "^", "(?x)", "(?-i)", r"\x{212a}"];

    proptest! {
        #[test]
        fn the_result_is_that_of_running_every_expression(
            sources in vec(vec(prop::sample::select(&PARTS), 0..5), 0..8),
            texts in vec("[aAkK ]{0,6}|[aAk\u{212a}Äẞs]{0,6}", 16),
        ) {
            let all: Vec<_> = sources.iter().flat_map(|parts| regex(&parts.concat())).enumerate().collect();
            let patterns = Patterns::new(all.clone());
            for text in texts {
                let mut found = patterns.matching(&text);
                found.sort_unstable();
                prop_assert_eq!(found, Vec::from_iter((0..all.len()).filter(|at| all[*at].1.is_match(&text))));
            }
        }
    }
}
