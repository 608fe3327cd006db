//! The words of the settings for references and ID ranges.

use crate::groups::Link;
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};

/// An attribute whose values follow renames and deletions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reference {
    pub(crate) attribute: AttrId,
    pub(crate) rule: MatchingRule,
    pub(crate) link: Link,
}

impl Reference {
    pub(super) fn parse(name: &str, schema: &Schema) -> Result<Reference, String> {
        let attribute = schema.attribute(name).ok_or("the schema has no such attribute")?;
        // Any text could be a user name. A slip like "cn" must not rewrite unrelated entries.
        match Link::of(attribute, schema).zip(attribute.equality) {
            Some((link, rule)) if link == Link::Dn || attribute.name() == "memberUid" => {
                Ok(Reference { attribute: attribute.id, rule, link })
            }
            _ => Err("name memberUid, or an attribute in which clients store DNs".to_owned()),
        }
    }
}

/// A range of numbers that one or more attributes share.
#[derive(Clone, Debug)]
pub(crate) struct IdRange {
    pub(crate) attributes: Vec<AttrId>,
    pub(crate) first: u32,
    pub(crate) last: u32,
}

impl IdRange {
    pub(super) fn parse(word: &str, schema: &Schema) -> Result<IdRange, String> {
        let parts = word.split_once('=').and_then(|(names, range)| {
            let (first, last) = range.split_once('-')?;
            Some((names, first.parse().ok()?, last.parse().ok()?))
        });
        let (names, first, last) = parts
            .filter(|(_, first, last)| 0 < *first && first <= last)
            .ok_or("write ATTRIBUTE=FIRST-LAST with ascending numbers above 0, like uidNumber=10000-59999")?;
        let integer = |name: &str| {
            let attribute = schema
                .attribute(name)
                .filter(|own| own.equality == Some(MatchingRule::IntegerMatch) && !own.is_operational());
            attribute.map(|attribute| attribute.id).ok_or_else(|| format!("{name} is not an integer attribute"))
        };
        Ok(IdRange { attributes: names.split(',').map(integer).collect::<Result<_, _>>()?, first, last })
    }
}
