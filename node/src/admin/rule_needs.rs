//! Finds the parts of access rules that need a higher feature level.

use bindery_directory::PROTOCOL_LEVEL;
use bindery_directory::access::{Rule, Who, set_reads};
use bindery_model::filter::{Assertion, Filter};
use bindery_model::schema::Schema;

/// The feature level that brought membership and dynamic groups.
const GROUPS_LEVEL: u32 = 2;

/// What a list of access rules uses.
#[derive(Debug, Default, Clone, Copy)]
pub struct RuleNeeds {
    /// A filter or a set tests `memberOf` or nested membership.
    pub member_of: bool,
    pub dynamic_group: bool,
    pub extensible_object: bool,
    /// A rule is about values, sets, levels or the connection.
    pub extended: bool,
}

impl RuleNeeds {
    pub fn of(rules: &[Rule], schema: &Schema) -> RuleNeeds {
        let mut needs = RuleNeeds::default();
        let member_of = schema.attribute_id(b"memberOf");
        for rule in rules {
            needs.extended |= rule.is_extended();
            needs.member_of |= member_of.is_some_and(|id| set_reads(rule, id, schema));
            if let Some(filter) = rule.to.filter.as_deref().and_then(|text| Filter::parse(text).ok()) {
                filter.resolve(schema).for_each_item(&mut |test, assertion| {
                    needs.member_of |= member_of.is_some_and(|id| test.named == Some(id))
                        || matches!(assertion, Assertion::InChain { .. });
                });
            }
            let mut who = rule.by.iter().flat_map(|clause| &clause.who);
            needs.dynamic_group |=
                who.any(|who| matches!(who, Who::Group { attribute, .. } if lists_urls(attribute, schema)));
            let mut classes = rule.to.attributes.iter().filter_map(|name| schema.object_class(name.strip_prefix('@')?));
            needs.extensible_object |= classes.any(|class| class.name() == "extensibleObject");
        }
        needs
    }

    /// Returns the lowest feature level that can enforce the rules.
    pub fn level(self) -> u32 {
        match self {
            _ if self.extended => PROTOCOL_LEVEL,
            _ if self.member_of || self.dynamic_group || self.extensible_object => GROUPS_LEVEL,
            _ => 1,
        }
    }

    /// Says what needs a level above 1. Returns `None` if nothing does.
    pub fn describe(self) -> Option<String> {
        let parts = [
            (self.member_of, "a test of membership"),
            (self.dynamic_group, "a dynamic group"),
            (self.extensible_object, "attrs=@extensibleObject"),
            (self.extended, "a condition on values, sets, levels or the connection"),
        ];
        let used: Vec<&str> = parts.into_iter().filter_map(|(is_used, name)| is_used.then_some(name)).collect();
        (!used.is_empty())
            .then(|| format!("the access rules need feature level {} for {}", self.level(), used.join(" and ")))
    }
}

/// Returns whether `attribute` can hold the URLs of a dynamic group.
pub fn lists_urls(attribute: &str, schema: &Schema) -> bool {
    let ids = schema.attribute_id(b"labeledURI").zip(schema.attribute_id(attribute.as_bytes()));
    ids.is_some_and(|(uri, own)| schema.subtypes(uri).contains(&own))
}
