//! The values that a rule covers: its `val=` selector.

use super::name::{NameTest, TestedName, normal_text, regex};
use super::rule::{Style, ValuePattern};
use bindery_model::dn::NormDn;
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};
use regex::Regex;

#[derive(Debug)]
pub(super) enum ValueTest {
    Equal {
        rule: MatchingRule,
        key: Vec<u8>,
    },
    Regex(AttrId, Regex),
    /// The value is a DN in some part of the tree.
    Name(NameTest),
}

impl ValueTest {
    /// Compiles the selector of a rule whose `attrs=` list is `attributes`.
    pub(super) fn new(pattern: &ValuePattern, attributes: &[String], schema: &Schema) -> Result<ValueTest, String> {
        let ValuePattern { rule, style, text } = pattern;
        let attribute = match attributes {
            [name] => schema.attribute(name.split(';').next().unwrap_or_default()),
            _ => None,
        };
        let attribute = attribute.ok_or("\"val=\" needs exactly one attribute in \"attrs=\"")?;
        match style {
            Style::Regex => Ok(ValueTest::Regex(attribute.id, regex(text)?)),
            Style::Base => {
                let rule = match rule {
                    Some(name) => MatchingRule::from_name_or_oid(name.as_bytes())
                        .ok_or_else(|| format!("there is no matching rule {name:?}"))?,
                    None => attribute.equality.ok_or_else(|| {
                        format!("{} has no equality rule: name one, as in val/caseIgnoreMatch=", attribute.name())
                    })?,
                };
                let key = rule.normalize_assertion(text.as_bytes(), schema);
                Ok(ValueTest::Equal { rule, key: key.map_err(|error| format!("{text:?}: {error}"))? })
            }
            _ if attribute.syntax.is_dn_valued() => NameTest::new(*style, text, schema).map(ValueTest::Name),
            _ => Err(format!("the values of {} are not DNs: use val= or val.regex=", attribute.name())),
        }
    }

    pub(super) fn matches(&self, value: &[u8], schema: &Schema) -> bool {
        match self {
            ValueTest::Equal { rule, key } => rule.normalize(value, schema).is_ok_and(|own| own == *key),
            ValueTest::Regex(id, regex) => {
                schema.attribute_by_id(*id).is_some_and(|own| regex.is_match(&normal_text(own, value, schema)))
            }
            ValueTest::Name(test) => {
                named(value, schema).is_some_and(|norm| test.matches(&TestedName { norm, text: String::new() }))
            }
        }
    }
}

/// Returns the entry that a value of `member`, `uniqueMember` or the like refers to.
pub(super) fn named(value: &[u8], schema: &Schema) -> Option<NormDn> {
    let (dn, _) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
    NormDn::parse(dn, schema)
}
