//! Finds the items of a filter that can never match, which are usually typing errors. LDAP does
//! not refuse them, so without a warning a dump would be empty, and a rule would hide nothing.

use bindery_directory::access::Rule;
use bindery_model::filter::{Filter, ResolvedFilter};
use bindery_model::schema::Schema;

/// Explains the first such item in the filter of a search.
pub fn in_search(filter: &Filter, schema: &Schema) -> Option<String> {
    filter.items().find_map(|item| explain(item, &item.resolve_request(schema), schema))
}

/// Explains the first such item in the filter of an access rule.
pub fn in_rule(rule: &Rule, schema: &Schema) -> Option<String> {
    let filter = Filter::parse(rule.to.filter.as_deref()?).ok()?;
    filter.items().find_map(|item| explain(item, &item.resolve(schema), schema))
}

/// Explains the first unknown attribute in a filter whose values are only placeholders.
pub fn in_template(filter: &Filter, schema: &Schema) -> Option<String> {
    filter.items().find_map(|item| unknown_attribute(item, schema))
}

fn explain(item: &Filter, resolved: &ResolvedFilter, schema: &Schema) -> Option<String> {
    if !matches!(resolved, ResolvedFilter::Undefined) {
        return None;
    }
    let why = unknown_attribute(item, schema).unwrap_or_else(|| misfit(item, schema).to_owned());
    Some(format!("neither {item} nor its negation matches any entry: {why}"))
}

/// Explains an undefined item whose attribute exists.
fn misfit(item: &Filter, schema: &Schema) -> &'static str {
    let attribute = type_name(item).and_then(|name| schema.attribute_by_id(schema.attribute_id(name)?));
    match (item, attribute) {
        (Filter::Extensible { .. }, _) | (_, None) => {
            "its matching rule is not available here, or the value does not fit"
        }
        (Filter::Substrings { .. }, Some(own)) if own.substring.is_none() => "this attribute allows no wildcards",
        (Filter::GreaterOrEqual { .. } | Filter::LessOrEqual { .. }, Some(own)) if own.ordering.is_none() => {
            "this attribute has no ordering rule"
        }
        (Filter::Equality { .. } | Filter::Approx { .. }, Some(own)) if own.equality.is_none() => {
            "this attribute has no equality rule"
        }
        (_, Some(own)) if schema.object_class_attribute() == Some(own.id) => "the schema has no such class",
        _ => "the value does not fit the attribute's syntax",
    }
}

fn unknown_attribute(item: &Filter, schema: &Schema) -> Option<String> {
    let name = type_name(item).filter(|name| schema.attribute_id(name).is_none())?;
    Some(format!("the schema has no attribute {:?}", String::from_utf8_lossy(name)))
}

/// Returns the attribute that `item` tests, without its options.
fn type_name(item: &Filter) -> Option<&[u8]> {
    let description = match item {
        Filter::And(_) | Filter::Or(_) | Filter::Not(_) => return None,
        Filter::Extensible { description, .. } => description.as_ref()?,
        Filter::Equality { description, .. }
        | Filter::Substrings { description, .. }
        | Filter::GreaterOrEqual { description, .. }
        | Filter::LessOrEqual { description, .. }
        | Filter::Approx { description, .. }
        | Filter::Present { description } => description,
    };
    description.split(|byte| *byte == b';').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(filter: &str) -> Option<String> {
        in_search(&Filter::parse(filter).unwrap(), &Schema::shipped())
    }

    #[test]
    fn each_cause_is_named() {
        for (filter, says) in [
            ("(&(cn=a)(!(uidd;x-a=b)))", "no attribute \"uidd\""),
            ("(uidd=*)", "no attribute \"uidd\""),
            ("(objectClass=persn)", "no such class"),
            ("(member=uid=a*)", "no wildcards"),
            ("(mail>=a)", "no ordering rule"),
            ("(jpegPhoto=a)", "no equality rule"),
            ("(uidNumber=ten)", "does not fit the attribute"),
            ("(cn:caseMatch:=a)", "matching rule"),
        ] {
            assert!(of(filter).is_some_and(|text| text.contains(says)), "{filter}: {:?}", of(filter));
        }
    }

    #[test]
    fn a_filter_that_can_match_gets_no_warning() {
        for filter in ["(&)", "(|(cn;lang-de=a*)(uidNumber>=5))", "(!(objectClass=person))", "(memberOf=o=a)"] {
            assert_eq!(of(filter), None, "{filter}");
        }
    }

    #[test]
    fn a_rule_knows_fewer_matching_rules_than_a_search() {
        let filter = "(entryDN:dnSubtreeMatch:=o=a)";
        let rules = bindery_directory::access::parse(&format!("access to filter={filter} by * none")).unwrap();
        assert_eq!(of(filter), None);
        assert!(in_rule(&rules[0], &Schema::shipped()).is_some());
    }
}
