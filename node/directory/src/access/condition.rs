//! The conditions that follow `by`, compiled against a schema.

use super::name::NameTest;
use super::peer::PeerTest;
use super::rule::{Pattern, Style, Who};
use super::set::Set;
use super::template::Template;
use crate::groups::Link;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::schema::Schema;

/// A condition on the client. `Own` and the variants after it can also depend on the entry.
#[derive(Debug, Clone)]
pub(super) enum WhoTest {
    Anonymous,
    Users,
    Name(NameTest),
    /// The entry `dn` has the object class `class` and lists the client in `attribute`.
    Group {
        dn: NormDn,
        class: String,
        attribute: String,
    },
    Peer(PeerTest),
    Own,
    /// The entry is this many levels above the client's, or below it if the number is negative.
    OwnLevel(i16),
    Attribute(String),
    /// The client's DN matches the pattern, expanded with the captures from the rule's target.
    Made(Pattern),
    MadeRegex(Template),
    MadeGroup {
        class: String,
        attribute: String,
        dn: String,
    },
    Set {
        set: Set,
        expand: bool,
    },
    /// The condition holds for the identity that has authenticated, whoever it acts as.
    Real(Box<WhoTest>),
}

impl WhoTest {
    pub(super) const NOBODY: WhoTest = WhoTest::Name(NameTest::Nothing);

    pub(super) fn is_of_entry(&self) -> bool {
        match self {
            WhoTest::Anonymous | WhoTest::Users | WhoTest::Name(_) | WhoTest::Group { .. } | WhoTest::Peer(_) => false,
            WhoTest::Set { set, expand } => *expand || set.is_of_entry(),
            WhoTest::Real(inner) => inner.is_of_entry(),
            _ => true,
        }
    }

    /// Returns false if the condition never holds for clients that have bound, or that have not.
    pub(super) fn is_possible(&self, is_bound: bool) -> bool {
        match self {
            WhoTest::Anonymous => !is_bound,
            WhoTest::Peer(_) | WhoTest::Set { .. } | WhoTest::Real(_) => true,
            _ => is_bound,
        }
    }

    /// Returns the condition without the prefix `real`.
    pub(super) fn bare(&self) -> &WhoTest {
        if let WhoTest::Real(inner) = self { inner } else { self }
    }

    /// Compiles a condition. `has_matched` says whether the rule's target is a regular expression,
    /// and so provides captures to expand.
    pub(super) fn new(who: &Who, has_matched: bool, schema: &Schema) -> Result<WhoTest, String> {
        if let Who::Dn(Pattern { text, expand, .. })
        | Who::Group { dn: Pattern { text, expand, .. }, .. }
        | Who::Set { text, expand } = who
            && *expand
            && !has_matched
        {
            return Err(format!("{text:?}: there is nothing to expand, since the target has no \"dn.regex=\""));
        }
        Ok(match who {
            Who::Anonymous => WhoTest::Anonymous,
            Who::Users => WhoTest::Users,
            Who::Own => WhoTest::Own,
            Who::OwnLevel(levels) => WhoTest::OwnLevel(*levels),
            Who::Peer(condition) => WhoTest::Peer(PeerTest::new(condition)?),
            Who::Real(inner) => WhoTest::Real(Box::new(WhoTest::new(inner, has_matched, schema)?)),
            Who::Set { text, expand } => WhoTest::Set { set: Set::parse(text, schema)?, expand: *expand },
            Who::Dn(Pattern { style: Style::Regex, text, expand: true }) => WhoTest::MadeRegex(Template::new(text)),
            Who::Dn(pattern) if pattern.expand => WhoTest::Made(pattern.clone()),
            Who::Dn(pattern) => WhoTest::Name(NameTest::new(pattern.style, &pattern.text, schema)?),
            Who::DnAttribute(name) => {
                schema.attribute(name).ok_or_else(|| format!("there is no attribute type {name:?}"))?;
                WhoTest::Attribute(name.clone())
            }
            Who::Group { class, attribute, dn } => {
                schema.object_class(class).ok_or_else(|| format!("there is no object class {class:?}"))?;
                let named = schema.attribute(attribute);
                let named = named.ok_or_else(|| format!("there is no attribute type {attribute:?}"))?;
                if !named.syntax.is_dn_valued() && !lists_urls(attribute, schema) {
                    return Err(format!("{attribute} does not list members by their names"));
                }
                let (class, attribute) = (class.clone(), attribute.clone());
                if dn.expand {
                    return Ok(WhoTest::MadeGroup { class, attribute, dn: dn.text.clone() });
                }
                let norm = Dn::parse(&dn.text).and_then(|dn| dn.normalize(schema));
                WhoTest::Group { dn: norm.map_err(|error| format!("{:?}: {error}", dn.text))?, class, attribute }
            }
        })
    }
}

pub(super) fn lists_urls(attribute: &str, schema: &Schema) -> bool {
    schema.attribute(attribute).is_some_and(|own| Link::of(own, schema) == Some(Link::Url))
}
