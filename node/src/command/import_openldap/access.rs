//! Merges the access rules of several databases into one list. slapd evaluates the rules of an
//! entry's database first, and then the global rules.

use bindery_directory::access::PASSWORD_ATTRIBUTES;

use super::directives::Directive;

/// Rules for one naming context.
pub struct ContextRules<'a> {
    pub suffix: String,
    /// Whether this context is inside another one, whose rules must not apply to it.
    pub is_nested: bool,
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
pub fn rules(contexts: &[ContextRules], global: &[&Directive]) -> Vec<String> {
    let mut lines = Vec::new();
    if are_alike(contexts) {
        put(contexts.first().map_or(&[], |context| &context.rules), None, &mut lines);
    } else {
        contexts.iter().for_each(|context| put_context(context, global, &mut lines));
    }
    put(global, None, &mut lines);
    lines
}

/// Appends `rules`, narrowed to `scope` if given.
fn put(rules: &[&Directive], scope: Option<&str>, lines: &mut Vec<String>) {
    lines.extend(rules.iter().map(|rule| line(rule, scope)));
}

/// Appends the rules of one naming context so that they do not affect the others.
fn put_context(context: &ContextRules, global: &[&Directive], lines: &mut Vec<String>) {
    let scope = Some(context.suffix.as_str());
    let subtree = format!("dn.subtree={}", quoted(&context.suffix));
    put(&context.rules, scope, lines);
    if context.rules.is_empty() && global.is_empty() {
        // Without any rules, slapd lets everyone read. Do the same, except for passwords.
        let passwords = PASSWORD_ATTRIBUTES.join(",");
        lines.push(format!("access to {subtree} attrs={passwords} by anonymous auth by * none"));
        lines.push(format!("access to {subtree} by * read"));
    } else if context.is_nested {
        put(global, scope, lines);
        lines.push(format!("access to {subtree} by * none"));
    }
}

/// Returns a rule that lets anonymous clients do nothing but bind, in `scope` or everywhere.
pub fn closed(scope: Option<&str>) -> String {
    let what = scope.map_or_else(|| "*".to_owned(), |suffix| format!("dn.subtree={}", quoted(suffix)));
    format!("access to {what} by anonymous auth by * break")
}

/// Returns whether a directive requires authentication regardless of the access rules.
pub fn requires_bind(directive: &Directive) -> bool {
    let is_asked = |word: &String| ["authc", "strong", "sasl"].iter().any(|name| name.eq_ignore_ascii_case(word));
    matches!(&*directive.key(), "require" | "requires") && directive.words.iter().any(is_asked)
}

/// Returns whether a rule has a DN pattern, which may match entries outside its own database.
pub fn has_dn_pattern(rule: &Directive) -> bool {
    target(rule).iter().any(|word| word.to_ascii_lowercase().starts_with("dn.regex="))
}

/// Returns the words between "to" and the first "by".
fn target(rule: &Directive) -> &[String] {
    let words = rule.words.get(1..).unwrap_or_default();
    let end = words.iter().position(|word| word.eq_ignore_ascii_case("by")).unwrap_or(words.len());
    &words[..end]
}

/// Formats a rule. A rule without a DN selector is narrowed to `scope`, if given.
pub fn line(rule: &Directive, scope: Option<&str>) -> String {
    let target = target(rule);
    let is_dn_valued = target.iter().any(|word| word.to_ascii_lowercase().starts_with("dn"));
    let mut line = "access to".to_owned();
    let mut put = |word: &str| line.extend([" ", word]);
    if let Some(suffix) = scope.filter(|_| !is_dn_valued) {
        put(&format!("dn.subtree={}", quoted(suffix)));
        target.iter().filter(|word| *word != "*").for_each(|word| put(&written(word)));
    } else {
        target.iter().for_each(|word| put(&written(word)));
    }
    rule.words.iter().skip(1 + target.len()).for_each(|word| put(&written(word)));
    line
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
