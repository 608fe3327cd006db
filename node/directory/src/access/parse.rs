//! Parses OpenLDAP access rules, as they appear in `slapd.conf` or in `olcAccess` values.

use super::rights::{Grant, Rights};
use super::rule::{
    Clause, GROUP_DEFAULT, Pattern, PeerCondition, Rule, Style, Target, Then, ValuePattern, Who, levels,
};

/// The maximum number of rules. Every change of a setting compiles all of them.
pub(super) const RULES_MAX: usize = 1_000;
/// The maximum number of errors in one message. gRPC sends the message in a header, which is
/// limited to a few KiB.
pub(super) const ERRORS_MAX: usize = 20;

/// slapd's conditions on the connection, except `domain`.
const CONNECTION_CONDITIONS: [&str; 7] =
    ["peername", "sockname", "sockurl", "ssf", "transport_ssf", "tls_ssf", "sasl_ssf"];

/// A syntax error in access rules.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("access rules, line {line}: {message}")]
pub struct ParseError {
    /// Line number, starting at 1.
    pub line: usize,
    pub message: String,
}

/// Parses a sequence of rules.
///
/// # Errors
/// The error has the line of the first invalid rule. Its message also lists the later ones.
pub fn parse(text: &str) -> Result<Vec<Rule>, ParseError> {
    let tokens = tokens(text)?;
    let mut parser = Parser { tokens: &tokens, at: 0 };
    let mut rules = Vec::new();
    let mut errors = Vec::new();
    while parser.at < tokens.len() && errors.len() < ERRORS_MAX {
        let start = parser.at;
        match parser.rule() {
            Ok(rule) => rules.push(rule),
            Err(message) => {
                // At the end of the text there is no token left to blame.
                let blamed = tokens.get(parser.at).or(tokens.last());
                errors.push(ParseError { line: blamed.map_or(1, |token| token.line), message });
                parser.at = parser.at.max(start + 1);
                while !parser.begins_rule() {
                    parser.at += 1;
                }
            }
        }
        if rules.len() > RULES_MAX {
            let message = format!(
                "there are more than {RULES_MAX} rules; combine similar ones with dn.regex, or grant rights to groups"
            );
            return Err(ParseError { line: tokens[start].line, message });
        }
    }
    let join = |first: ParseError, next| ParseError { message: format!("{}\n{next}", first.message), ..first };
    errors.into_iter().reduce(join).map_or(Ok(rules), Err)
}

/// Returns the line on which each rule of a valid text begins.
pub(super) fn rule_lines(text: &str) -> Vec<usize> {
    tokens(text).unwrap_or_default().iter().filter(|token| is_to(&token.text)).map(|token| token.line).collect()
}

struct Token {
    line: usize,
    text: String,
}

/// Splits the text into words, skipping lines that start with `#`.
fn tokens(text: &str) -> Result<Vec<Token>, ParseError> {
    let mut out = Vec::new();
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| !content.starts_with('#')) {
        let unclosed = || ParseError { line, message: "a quotation mark is not closed on its line".to_owned() };
        out.extend(words(content).ok_or_else(unclosed)?.into_iter().map(|text| Token { line, text }));
    }
    Ok(out)
}

/// Splits a configuration line into words, as slapd does. Unquoted white space separates words,
/// and a backslash escapes the next character. Returns `None` if a quote is not closed.
pub fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut in_quotes = false;
    let mut characters = line.chars();
    while let Some(next) = characters.next() {
        match next {
            '"' => {
                in_quotes = !in_quotes;
                word.get_or_insert_default();
            }
            '\\' => word.get_or_insert_default().push(characters.next().unwrap_or('\\')),
            space if space.is_ascii_whitespace() && !in_quotes => words.extend(word.take()),
            _ => word.get_or_insert_default().push(next),
        }
    }
    words.extend(word);
    (!in_quotes).then_some(words)
}

struct Parser<'a> {
    tokens: &'a [Token],
    at: usize,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> Option<&'a str> {
        self.tokens.get(self.at).map(|token| token.text.as_str())
    }

    /// Consumes the next word if `wanted` accepts it.
    fn take<T>(&mut self, wanted: impl FnOnce(&'a str) -> Option<T>) -> Option<T> {
        let taken = wanted(self.peek()?)?;
        self.at += 1;
        Some(taken)
    }

    fn word(&mut self, wanted: &str) -> bool {
        self.take(|word| word.eq_ignore_ascii_case(wanted).then_some(())).is_some()
    }

    fn begins_rule(&self) -> bool {
        self.peek().is_none_or(begins_rule)
    }

    fn rule(&mut self) -> Result<Rule, String> {
        let _ = self.word("access") || self.word("olcAccess:");
        if self.take(|word| is_to(word).then_some(())).is_none() {
            return Err(match self.peek() {
                Some(word) => format!("\"access to\" is expected, not {word:?}"),
                None => "a rule ends after \"access\"".to_owned(),
            });
        }
        let to = self.target()?;
        let mut by = Vec::new();
        while self.word("by") {
            by.push(self.clause()?);
        }
        if !self.begins_rule() {
            return Err(format!("\"by\" is expected, not {:?}", self.peek().unwrap_or_default()));
        }
        if by.is_empty() {
            return Err("the rule grants nobody anything: \"by WHO LEVEL\" is missing".to_owned());
        }
        Ok(Rule { to, by })
    }

    fn target(&mut self) -> Result<Target, String> {
        let mut target = Target::default();
        let mut anything = false;
        while let Some(word) = self.peek().filter(|word| !word.eq_ignore_ascii_case("by") && !self.begins_rule()) {
            let (key, value) = word.split_once('=').unwrap_or((word, ""));
            let (name, style) = key.split_once('.').unwrap_or((key, ""));
            match name.to_ascii_lowercase().as_str() {
                "*" => {}
                "dn" if levels::<u8>(style).is_some() => return Err("dn.level names only clients".to_owned()),
                "dn" if target.dn.is_none() => target.dn = pattern(style, value)?,
                "filter" if target.filter.is_none() => target.filter = Some(value.to_owned()),
                "attr" | "attrs" if target.attributes.is_empty() && !value.is_empty() => {
                    target.attributes = value.split(',').map(|name| name.trim().to_owned()).collect();
                }
                name if (name == "val" || name.starts_with("val/")) && target.value.is_none() => {
                    target.value = Some(value_pattern(key, value)?);
                }
                _ => return Err(format!("{word:?} is no target, or the second of its kind")),
            }
            anything = true;
            self.at += 1;
        }
        if anything { Ok(target) } else { Err("\"access to\" needs a target, as *".to_owned()) }
    }

    fn clause(&mut self) -> Result<Clause, String> {
        let mut who = Vec::new();
        let mut anybody = false;
        while let Some(word) = self.peek().filter(|word| !ends_who(word)) {
            who.extend(read_who(word)?);
            anybody = true;
            self.at += 1;
        }
        if !anybody {
            return Err("\"by\" needs to know whom: *, users, anonymous, self, dn=, group=, dnattr=".to_owned());
        }
        let own_grant = self.take(own_grant);
        let grant = own_grant.or_else(|| self.take(Grant::parse));
        let then = self.take(Then::find).unwrap_or_default();
        // A clause without a level, such as "by * break", leaves the rights unchanged.
        Ok(Clause { who, own_value: own_grant.is_some(), grant: grant.unwrap_or(Grant::Add(Rights::NONE)), then })
    }
}

/// Returns whether `word` is "to", ignoring the `{N}` prefix of an `olcAccess` value.
fn is_to(word: &str) -> bool {
    let rest = word.strip_prefix('{').and_then(|rest| rest.split_once('}')).map_or(word, |(_, rest)| rest);
    rest.eq_ignore_ascii_case("to")
}

fn begins_rule(word: &str) -> bool {
    is_to(word) || ["access", "olcAccess:"].iter().any(|start| word.eq_ignore_ascii_case(start))
}

/// Returns whether `word` ends the WHO part of a clause.
fn ends_who(word: &str) -> bool {
    word.eq_ignore_ascii_case("by")
        || begins_rule(word)
        || own_grant(word).or_else(|| Grant::parse(word)).is_some()
        || Then::find(word).is_some()
}

/// Parses rights with the prefix `self`, as in `selfwrite`.
fn own_grant(word: &str) -> Option<Grant> {
    Grant::parse(word.to_ascii_lowercase().strip_prefix("self")?)
}

/// Parses `val[/RULE][.STYLE]`. A rule can be an OID, so an unknown style is taken as part of it.
fn value_pattern(key: &str, text: &str) -> Result<ValuePattern, String> {
    let styled = key.rsplit_once('.').and_then(|(key, style)| Some((key, Style::find(style)?)));
    let (key, style) = styled.unwrap_or((key, Style::Base));
    let rule = key.split_once('/').map(|(_, rule)| rule.to_owned());
    if rule.is_none() && key.contains('.') {
        return Err(format!("{key:?}: values are compared as exact, regex, one, subtree or children"));
    }
    Ok(ValuePattern { rule, style, text: text.to_owned() })
}

/// Parses one WHO condition. Returns `None` for `*`, which matches everyone.
pub(crate) fn read_who(word: &str) -> Result<Option<Who>, String> {
    let (key, value) = word.split_once('=').unwrap_or((word, ""));
    let (key, style) = key.split_once('.').unwrap_or((key, ""));
    let lower = key.to_ascii_lowercase();
    if value.contains("${v") {
        return Err(format!("{word:?}: only the captures of dn.regex can be expanded, not those of val.regex"));
    }
    Ok(match lower.as_str() {
        "*" => None,
        "anonymous" => Some(Who::Anonymous),
        "users" => Some(Who::Users),
        "self" if style.is_empty() => Some(Who::Own),
        "self" => Some(Who::OwnLevel(levels(style).ok_or_else(|| format!("{word:?}: write self.level{{1}}"))?)),
        "realanonymous" | "realusers" | "realself" | "realdn" | "realdnattr" => {
            read_who(&word["real".len()..])?.map(|who| Who::Real(Box::new(who)))
        }
        "dn" => pattern(style, value)?.map(Who::Dn).or(Some(Who::Users)),
        "dnattr" if !value.is_empty() => Some(Who::DnAttribute(value.to_owned())),
        group if group == "group" || group.starts_with("group/") => {
            let mut parts = key.split('/').skip(1);
            let class = parts.next().unwrap_or(GROUP_DEFAULT.0).to_owned();
            let attribute = parts.next().unwrap_or(GROUP_DEFAULT.1).to_owned();
            let expand = match style.to_ascii_lowercase().as_str() {
                "" | "exact" | "base" => false,
                "expand" => true,
                _ => return Err(format!("a group is named exactly, or with \"expand\", not by {style:?}")),
            };
            if value.is_empty() {
                return Err("\"group=\" needs a name".to_owned());
            }
            Some(Who::Group { class, attribute, dn: Pattern { style: Style::Base, text: value.to_owned(), expand } })
        }
        "set" => match style.to_ascii_lowercase().as_str() {
            "" | "exact" => set_as_group(value).or_else(|| Some(Who::Set { text: value.to_owned(), expand: false })),
            "expand" | "regex" => Some(Who::Set { text: value.to_owned(), expand: true }),
            _ => return Err(format!("a set is given exactly, or with \"expand\", not by {style:?}")),
        },
        "domain" => return Err(format!("{word:?}: nodes do not look up the names of clients; use peername.ip=")),
        key if CONNECTION_CONDITIONS.contains(&key) => {
            let (key, style, value) = (key.to_owned(), style.to_ascii_lowercase(), value.to_owned());
            Some(Who::Peer(PeerCondition { key, style, value }))
        }
        _ => return Err(format!("{word:?} names nobody: *, users, anonymous, self, dn=, group= and dnattr= do")),
    })
}

/// Converts the set `[GROUP]/member & user` to a group condition that accepts any object class.
fn set_as_group(set: &str) -> Option<Who> {
    let set = set.trim();
    let members = match set.strip_prefix("user") {
        Some(rest) => rest.trim_start().strip_prefix('&')?,
        None => set.strip_suffix("user")?.trim_end().strip_suffix('&')?,
    };
    let (group, attribute) = members.trim().strip_prefix('[')?.split_once("]/")?;
    let is_plain = !group.contains(['[', ']'])
        && !group.contains("://")
        && attribute.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let dn = Pattern { style: Style::Base, text: group.to_owned(), expand: false };
    is_plain.then(|| Who::Group { class: "top".to_owned(), attribute: attribute.to_owned(), dn })
}

/// Parses a DN pattern. Returns `None` if it matches every DN.
fn pattern(style: &str, text: &str) -> Result<Option<Pattern>, String> {
    let (style, modifier) = style.split_once(',').unwrap_or((style, ""));
    let style = match style {
        "" => Style::Base,
        name => Style::find(name).ok_or_else(|| format!("there is no way {name:?} to compare names"))?,
    };
    let expand = match modifier {
        // In a regular expression, `$` followed by a digit can only refer to a capture.
        "" => style == Style::Regex && refers(text),
        "expand" => true,
        _ => return Err(format!("{modifier:?} is not known: \"expand\" is")),
    };
    let everything = text == "*" || style == Style::Regex && matches!(text, ".*" | "");
    Ok((!everything).then(|| Pattern { style, text: text.to_owned(), expand }))
}

/// Returns whether `text` refers to a capture, as in `$1` or `${1}`.
fn refers(text: &str) -> bool {
    let mut behind = text.split('$').skip(1).map(|rest| rest.trim_prefix('{'));
    behind.any(|rest| rest.starts_with(|next: char| next.is_ascii_digit()))
}
