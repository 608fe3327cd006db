//! The syntax tree of an access rule, `access to WHAT by WHO RIGHTS …` (`slapd.access(5)`).

use super::rights::Grant;
use std::fmt;

/// An access rule. The first rule whose target matches decides, unless its clause says `break`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    pub to: Target,
    /// The first clause that matches the client decides, unless it says `continue`. If none
    /// matches, access is denied.
    pub by: Vec<Clause>,
}

/// The entries and attributes that a rule covers. The default covers everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Target {
    /// Selects entries by DN.
    pub dn: Option<Pattern>,
    /// Selects entries by an RFC 4515 filter.
    pub filter: Option<String>,
    /// Each item is an attribute description (including its subtypes), `entry`, `children`,
    /// `@class` or `!class`. An empty list selects everything.
    pub attributes: Vec<String>,
    /// Selects values of the only attribute.
    pub value: Option<ValuePattern>,
}

/// `val/RULE.STYLE=TEXT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValuePattern {
    /// A matching rule that replaces the attribute's own.
    pub rule: Option<String>,
    pub style: Style,
    pub text: String,
}

/// `KEY.STYLE=VALUE`, where the key is `peername`, `ssf` or the like.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PeerCondition {
    /// In lower case, like `style`.
    pub key: String,
    pub style: String,
    pub value: String,
}

/// The way in which a pattern matches DNs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Style {
    /// The entry itself.
    Base,
    /// Its children.
    OneLevel,
    /// The entry and its descendants.
    Subtree,
    /// Only its descendants.
    Children,
    /// Every DN that matches a regular expression.
    Regex,
    /// The DNs that are this many levels below it.
    Level(u8),
}

impl Style {
    /// All accepted spellings. Formatting uses the first one of each style.
    const NAMES: [(&'static str, Style); 9] = [
        ("base", Style::Base),
        ("one", Style::OneLevel),
        ("subtree", Style::Subtree),
        ("children", Style::Children),
        ("regex", Style::Regex),
        ("exact", Style::Base),
        ("baseobject", Style::Base),
        ("onelevel", Style::OneLevel),
        ("sub", Style::Subtree),
    ];

    /// Looks up a style by name.
    pub fn find(name: &str) -> Option<Style> {
        if let Some(levels) = levels(name) {
            return Some(Style::Level(levels));
        }
        Style::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, style)| *style)
    }

    fn name(self) -> String {
        if let Style::Level(levels) = self {
            return format!("level{{{levels}}}");
        }
        Style::NAMES.iter().find(|(_, style)| *style == self).expect("every style has a name").0.to_owned()
    }
}

/// Parses `level{N}`.
pub(super) fn levels<T: std::str::FromStr>(style: &str) -> Option<T> {
    style.to_ascii_lowercase().strip_circumfix("level{", '}')?.parse().ok()
}

/// A pattern that matches DNs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pattern {
    pub style: Style,
    /// A DN, or a regular expression.
    pub text: String,
    /// Whether `$1` and so on in `text` refer to the captures of the target's regular expression.
    pub expand: bool,
}

/// `by WHO RIGHTS CONTROL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clause {
    /// The conditions, all of which must hold. An empty list matches everyone.
    pub who: Vec<Who>,
    /// The clause applies only to a value that is the client's DN, as in `selfwrite`.
    pub own_value: bool,
    pub grant: Grant,
    pub then: Then,
}

/// A condition on the client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Who {
    /// The client has not bound.
    Anonymous,
    /// The client has bound.
    Users,
    /// The client has bound as the target entry (`self`).
    Own,
    /// The client's DN matches the pattern.
    Dn(Pattern),
    /// This attribute of the target entry contains the client's DN.
    DnAttribute(String),
    /// The client is a member of a group.
    Group {
        /// The group's object class.
        class: String,
        /// The attribute that lists the members.
        attribute: String,
        /// The group's DN.
        dn: Pattern,
    },
    /// The target entry is this many levels above the client's, or below if that is negative.
    OwnLevel(i16),
    /// A condition on the connection.
    Peer(PeerCondition),
    /// The set is not empty. With `expand`, it can refer to the captures of the target.
    Set { text: String, expand: bool },
    /// The condition holds for the identity that has authenticated, whoever it acts as.
    Real(Box<Who>),
}

impl Rule {
    /// Returns whether the rule uses syntax that only nodes of feature level 4 can read.
    pub fn is_extended(&self) -> bool {
        self.to.value.is_some()
            || self.by.iter().any(|clause| clause.own_value || clause.who.iter().any(Who::is_extended))
    }

    /// Removes the spaces between the RDNs of regular expressions. slapd ignores them, and no DN
    /// would match them.
    pub(crate) fn join_rdns(&mut self) {
        self.to.dn.iter_mut().for_each(Pattern::join_rdns);
        self.by.iter_mut().flat_map(|clause| &mut clause.who).for_each(Who::join_rdns);
    }
}

impl Pattern {
    fn join_rdns(&mut self) {
        if self.style != Style::Regex {
            return;
        }
        let (mut joined, mut opened, mut closed) = (String::new(), 0, 0);
        for part in self.text.split_inclusive(',') {
            // The spaces in `[^, ]` and `, *` do no harm, and have a meaning.
            let rest = part.trim_start_matches(' ');
            let is_kept = joined.is_empty() || opened > closed || rest.starts_with(['*', '?', '+', '{']);
            joined.push_str(if is_kept { part } else { rest });
            opened += part.matches('[').count();
            closed += part.matches(']').count();
        }
        self.text = joined;
    }
}

impl Who {
    fn join_rdns(&mut self) {
        match self {
            Who::Dn(pattern) => pattern.join_rdns(),
            Who::Real(inner) => inner.join_rdns(),
            _ => {}
        }
    }

    fn is_extended(&self) -> bool {
        match self {
            Who::Dn(pattern) => matches!(pattern.style, Style::Level(_)),
            Who::Anonymous | Who::Users | Who::Own | Who::DnAttribute(_) | Who::Group { .. } => false,
            Who::OwnLevel(_) | Who::Peer(_) | Who::Set { .. } | Who::Real(_) => true,
        }
    }
}

/// The default object class and member attribute of `group=`.
pub(crate) const GROUP_DEFAULT: (&str, &str) = ("groupOfNames", "member");

/// Controls how evaluation proceeds after a clause has matched.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Then {
    /// The rights are final.
    #[default]
    Stop,
    /// Evaluation continues with the next clause.
    Continue,
    /// Evaluation continues with the next rule.
    Break,
}

impl Then {
    const NAMES: [(&'static str, Then); 3] =
        [("stop", Then::Stop), ("continue", Then::Continue), ("break", Then::Break)];

    /// Looks up a control by name.
    pub fn find(name: &str) -> Option<Then> {
        Then::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, then)| *then)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "access to {}", self.to)?;
        self.by.iter().try_for_each(|clause| write!(out, " {clause}"))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if let Some(dn) = &self.dn {
            parts.push(dn.to_string());
        }
        if let Some(filter) = &self.filter {
            parts.push(format!("filter={}", quoted(filter)));
        }
        if !self.attributes.is_empty() {
            parts.push(format!("attrs={}", self.attributes.join(",")));
        }
        if let Some(ValuePattern { rule, style, text }) = &self.value {
            let rule = rule.as_ref().map(|rule| format!("/{rule}")).unwrap_or_default();
            parts.push(format!("val{rule}.{}={}", style.name(), quoted(text)));
        }
        out.write_str(if parts.is_empty() { "*" } else { "" })?;
        out.write_str(&parts.join(" "))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Regular expressions are expanded implicitly.
        let expand = if self.expand && self.style != Style::Regex { ",expand" } else { "" };
        write!(out, "dn.{}{expand}={}", self.style.name(), quoted(&self.text))
    }
}

impl fmt::Display for Clause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("by ")?;
        if self.who.is_empty() {
            out.write_str("* ")?;
        }
        self.who.iter().try_for_each(|who| write!(out, "{who} "))?;
        write!(out, "{}{}", if self.own_value { "self" } else { "" }, self.grant)?;
        match self.then {
            Then::Stop => Ok(()),
            Then::Continue => out.write_str(" continue"),
            Then::Break => out.write_str(" break"),
        }
    }
}

impl fmt::Display for Who {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Who::Anonymous => out.write_str("anonymous"),
            Who::Users => out.write_str("users"),
            Who::Own => out.write_str("self"),
            Who::OwnLevel(levels) => write!(out, "self.level{{{levels}}}"),
            Who::Real(inner) => write!(out, "real{inner}"),
            Who::Set { text, expand } => write!(out, "set{}={}", if *expand { ".expand" } else { "" }, quoted(text)),
            Who::Peer(PeerCondition { key, style, value })
                if value.bytes().all(|byte| byte.is_ascii_digit()) && style.is_empty() =>
            {
                write!(out, "{key}={value}")
            }
            Who::Peer(PeerCondition { key, style, value }) => {
                write!(out, "{key}{}{style}={}", if style.is_empty() { "" } else { "." }, quoted(value))
            }
            Who::Dn(pattern) => pattern.fmt(out),
            Who::DnAttribute(name) => write!(out, "dnattr={name}"),
            Who::Group { class, attribute, dn } => {
                out.write_str("group")?;
                if (class.as_str(), attribute.as_str()) != GROUP_DEFAULT {
                    write!(out, "/{class}/{attribute}")?;
                }
                write!(out, ".{}={}", if dn.expand { "expand" } else { "exact" }, quoted(&dn.text))
            }
        }
    }
}

/// Quotes `text`, escaping backslashes and quotation marks.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
