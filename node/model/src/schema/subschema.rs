//! Publishes the schema in the subschema subentry (RFC 4512, 4.2).

use super::compile::WHEN_ALONE;
use super::{ObjectClass, ObjectClassId, ObjectClassKind, Schema, parse};
use crate::matching_rule::{DN_RELATION_RULES, IN_CHAIN_RULE, MatchingRule, RuleKind};
use crate::syntax::Syntax;

impl Schema {
    /// Returns the names and values of the attributes that describe the schema. The classes in
    /// `structural` appear with that kind, if they can have it.
    pub fn subschema_attributes(&self, structural: &[ObjectClassId]) -> Vec<(&'static str, Vec<String>)> {
        vec![
            ("objectClasses", self.object_classes().map(|class| describe_class(class, structural)).collect()),
            ("attributeTypes", self.attributes().map(|attribute| attribute.text.clone()).collect()),
            ("ldapSyntaxes", Syntax::all().map(describe_syntax).collect()),
            ("matchingRules", MatchingRule::all().map(describe_rule).chain(describe_filter_rules()).collect()),
            ("matchingRuleUse", MatchingRule::all().filter_map(|rule| self.describe_use(rule)).collect()),
        ]
    }

    /// Formats the matchingRuleUse value for a rule (RFC 4512, 4.1.4). It lists the attribute
    /// types that support the rule in an extensible match. Returns `None` if there are none.
    fn describe_use(&self, rule: MatchingRule) -> Option<String> {
        let names: Vec<&str> = self
            .attributes()
            .filter(|attribute| {
                if rule.kind() == RuleKind::Substring {
                    attribute.substring == Some(rule)
                } else {
                    attribute.equality == Some(rule)
                        || attribute.ordering == Some(rule)
                        || attribute.syntax == rule.syntax()
                }
            })
            .map(|attribute| attribute.name())
            .collect();
        let applies = match names.as_slice() {
            [] => return None,
            [one] => (*one).to_owned(),
            several => format!("( {} )", several.join(" $ ")),
        };
        Some(format!("( {} NAME '{}' APPLIES {applies} )", rule.oid(), rule.name()))
    }
}

fn describe_class(class: &ObjectClass, structural: &[ObjectClassId]) -> String {
    if class.structural_when_alone
        && structural.contains(&class.id)
        && let Ok(mut def) = parse::object_class(&class.text)
    {
        def.kind = ObjectClassKind::Structural;
        def.extensions.retain(|(keyword, _)| !keyword.eq_ignore_ascii_case(WHEN_ALONE));
        return def.to_text();
    }
    class.text.clone()
}

fn describe_syntax(syntax: Syntax) -> String {
    let binary = if syntax.is_binary() { " X-NOT-HUMAN-READABLE 'TRUE'" } else { "" };
    format!("( {} DESC '{}'{binary} )", syntax.oid(), syntax.description())
}

fn describe_rule(rule: MatchingRule) -> String {
    format!("( {} NAME '{}' SYNTAX {} )", rule.oid(), rule.name(), rule.syntax().oid())
}

/// Describes the rules that only extensible matches on DNs can name.
fn describe_filter_rules() -> impl Iterator<Item = String> {
    let syntax = MatchingRule::DistinguishedNameMatch.syntax().oid();
    let named =
        DN_RELATION_RULES.into_iter().map(move |(name, oid)| format!("( {oid} NAME '{name}' SYNTAX {syntax} )"));
    named.chain([format!("( {IN_CHAIN_RULE} DESC 'In chain' SYNTAX {syntax} )")])
}
