//! Merges the access rules of several databases into one list. slapd evaluates the rules of an
//! entry's database first, and then the global rules.

use bindery_directory::access::{PASSWORD_ATTRIBUTES, folded_pattern};
use bindery_model::dn::NormDn;
use bindery_model::schema::Schema;

use super::directives::Directive;
use super::layout::Context;

/// Rules for one naming context.
pub struct ContextRules<'a> {
    pub context: &'a Context<'a>,
    pub rules: Vec<&'a Directive>,
}

/// Returns the directives that are access rules.
pub fn among<'a>(directives: &[&'a Directive]) -> Vec<&'a Directive> {
    let is_rule = |one: &&Directive| one.key() == "access" && one.first().eq_ignore_ascii_case("to");
    directives.iter().copied().filter(is_rule).collect()
}

/// Returns whether all contexts have the same rules, in which case no rule needs narrowing.
pub fn are_alike(contexts: &[ContextRules]) -> bool {
    let words = |context: &ContextRules| context.rules.iter().map(|rule| rule.words.clone()).collect::<Vec<_>>();
    contexts.windows(2).all(|pair| words(&pair[0]) == words(&pair[1]))
}

/// Returns one line per rule, in evaluation order. The list is empty if slapd had no rules.
pub fn rules(contexts: &[ContextRules], global: &[&Directive], schema: &Schema) -> Vec<String> {
    let mut lines = Vec::new();
    if are_alike(contexts) {
        lines.extend(contexts.iter().take(1).flat_map(|first| &first.rules).map(|rule| line(rule)));
    } else {
        contexts.iter().for_each(|context| put_context(context, global, schema, &mut lines));
    }
    lines.extend(global.iter().map(|rule| line(rule)));
    lines
}

/// Appends the rules of one naming context so that they do not affect the others.
fn put_context(own: &ContextRules, global: &[&Directive], schema: &Schema, lines: &mut Vec<String>) {
    let subtree = format!("dn.subtree={}", quoted(&own.context.name));
    let narrow = |rule: &&Directive| narrowed(rule, own.context, schema);
    lines.extend(own.rules.iter().filter_map(narrow));
    if own.rules.is_empty() && global.is_empty() {
        // Without any rules, slapd lets everyone read. Do the same, except for passwords.
        let passwords = PASSWORD_ATTRIBUTES.join(",");
        lines.push(format!("access to {subtree} attrs={passwords} by anonymous auth by * none"));
        lines.push(format!("access to {subtree} by * read"));
    } else if own.context.is_nested {
        // The rules of the context around this one must not apply to it.
        lines.extend(global.iter().filter_map(narrow));
        lines.push(format!("access to {subtree} by * none"));
    }
}

/// Returns whether a rule has a DN pattern, which may match entries outside its own database.
pub fn has_dn_pattern(rule: &Directive) -> bool {
    target(rule).iter().any(|word| regex_of(word).is_some())
}

pub fn regex_of(word: &str) -> Option<&str> {
    word.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case("dn.regex")).map(|(_, pattern)| pattern)
}

/// Returns whether slapd takes a word for `*`, which also matches the empty DN.
pub fn is_any_dn(word: &str) -> bool {
    regex_of(word).is_some_and(|pattern| pattern.trim_start_matches('^').trim_end_matches('$') == ".*")
}

/// Returns the words between "to" and the first "by", with slapd's special DNs spelled out.
fn target(rule: &Directive) -> Vec<String> {
    let words = rule.words.iter().skip(1).take_while(|word| !word.eq_ignore_ascii_case("by"));
    let plain = |word: &String| match word.split_once('=') {
        Some((key, "*")) if key.to_ascii_lowercase().split('.').next() == Some("dn") => "*".to_owned(),
        _ if is_any_dn(word) => "*".to_owned(),
        _ if regex_of(word) == Some("") => "dn.base=".to_owned(),
        _ => word.clone(),
    };
    words.map(plain).collect()
}

/// Formats a rule.
pub fn line(rule: &Directive) -> String {
    format_rule(rule, target(rule).iter().map(|word| rule_word(word)))
}

fn format_rule(rule: &Directive, what: impl Iterator<Item = String>) -> String {
    let clauses = rule.words.iter().skip(1 + target(rule).len()).map(|word| match regex_of(word) {
        // It would match every user here. slapd matches none.
        Some("") => "dn.regex=^$".to_owned(),
        _ if is_any_dn(word) => "*".to_owned(),
        _ => rule_word(word),
    });
    what.chain(clauses).fold("access to".to_owned(), |line, word| line + " " + &word)
}

/// Formats a rule so that it applies only to entries in `context`, unless it has a DN pattern.
/// Returns `None` if it names none of them.
pub fn narrowed(rule: &Directive, context: &Context, schema: &Schema) -> Option<String> {
    let is_dn = |word: &&String| word.to_ascii_lowercase().starts_with("dn");
    let target = target(rule);
    let style = match target.iter().find(is_dn) {
        None => "subtree",
        Some(selector) => {
            let (key, name) = selector.split_once('=').unwrap_or_default();
            let style = key.split_once('.').map_or("base", |(_, style)| style).to_ascii_lowercase();
            let Some(base) = NormDn::parse(name, schema) else { return Some(line(rule)) };
            // The root DSE and the schema belong to no database.
            let is_server = base.is_root() || name.eq_ignore_ascii_case("cn=subschema");
            match style.as_str() {
                _ if base.is_under(&context.norm) => return Some(line(rule)),
                "sub" | "subtree" | "children" if context.norm.is_under(&base) => "subtree",
                "one" | "onelevel" if context.norm.parent().as_ref() == Some(&base) => "base",
                "sub" | "subtree" | "children" | "one" | "onelevel" | "base" | "baseobject" | "exact" if !is_server => {
                    return None;
                }
                _ => return Some(line(rule)),
            }
        }
    };
    let others = target.iter().filter(|word| *word != "*" && !is_dn(word)).map(|word| written(word));
    Some(format_rule(rule, std::iter::once(format!("dn.{style}={}", quoted(&context.name))).chain(others)))
}

/// Formats a word of a rule. slapd ignores the spaces after each comma in a DN pattern.
fn rule_word(word: &str) -> String {
    let key = word.split_once('=').map(|(key, _)| key.to_ascii_lowercase()).unwrap_or_default();
    if !key.trim_start_matches("real").starts_with("dn.regex") {
        return written(word);
    }
    written(&folded_pattern(&word.split(',').map(|part| part.trim_start_matches(' ')).collect::<Vec<_>>().join(",")))
}

/// Formats a word in slapd.conf syntax. The value after the first `=` is quoted if it is a DN or
/// contains special characters.
pub fn written(word: &str) -> String {
    let is_plain = |text: &str| !text.is_empty() && !text.contains([' ', '\t', '"', '\\', '=', '(', '#']);
    match word.split_once('=') {
        Some((key, value)) if !key.is_empty() && !is_plain(value) => format!("{key}={}", quoted(value)),
        None if !is_plain(word) => quoted(word),
        _ => word.to_owned(),
    }
}

/// Quotes `text`, escaping backslashes and quotation marks.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
