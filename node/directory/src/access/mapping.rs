//! Maps the names of SASL clients to entries, like slapd's directive `authz-regexp`:
//!
//! ```text
//! authz-regexp ^uid=([^,]+),cn=plain,cn=auth$ uid=$1,ou=people,dc=example,dc=com
//! authz-regexp ^cn=([^,]+),o=example$ ldap:///dc=example,dc=com??sub?(mail=$1)
//! ```

use super::name::{expanded, regex};
use super::parse::{RULES_MAX, words};
use super::rule::quoted;
use crate::groups::LocalUrl;
use bindery_model::dn::Dn;
use bindery_model::filter::Filter;
use regex::Regex;

/// The word that begins each rule.
const DIRECTIVE: &str = "authz-regexp";

/// Where a rule finds an entry.
#[derive(Debug, Clone)]
pub(crate) enum Mapped {
    Dn(String),
    /// The only entry that this search finds.
    Search(LocalUrl),
}

impl Mapped {
    /// Refuses a target that no name can turn into a valid one. The pattern has `groups` groups.
    fn check(&self, groups: usize) -> Result<(), String> {
        let reference = Regex::new(r"\$(\d)|\$\{(\d+)\}").expect("a valid expression");
        let (dn, filter) = match self {
            Mapped::Dn(dn) => (dn, "(&)"),
            Mapped::Search(url) => (&url.base, &*url.filter),
        };
        for found in reference.captures_iter(dn).chain(reference.captures_iter(filter)) {
            let (text, [number]) = found.extract();
            if !number.parse().is_ok_and(|number: usize| number < groups) {
                return Err(format!("the pattern has no group for {text}"));
            }
        }
        // A group can stand for a value, or for whole RDNs.
        let samples = |text| ["x", "x=x"].map(|sample| reference.replace_all(text, sample).into_owned());
        if samples(dn).iter().all(|dn| Dn::parse(dn).is_err()) {
            return Err("this is no DN".to_owned());
        }
        if samples(filter).iter().all(|filter| Filter::parse(filter).is_err()) {
            return Err("its filter is malformed".to_owned());
        }
        Ok(())
    }
}

/// Returns the filters in a value of `authz.regexp`.
pub fn mapping_filters(text: &str) -> Vec<Filter> {
    let rules = Mapping::parse(text).unwrap_or_default().0.0;
    let filter = |(_, mapped)| match mapped {
        Mapped::Dn(_) => None,
        Mapped::Search(url) => Filter::parse(&url.filter).ok(),
    };
    rules.into_iter().filter_map(filter).collect()
}

/// The rules of the setting `authz.regexp`. The first one that matches applies.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mapping(Vec<(Regex, Mapped)>);

impl Mapping {
    /// Returns the rules, and their stored form, which is a single line.
    pub(crate) fn parse(text: &str) -> Result<(Mapping, String), String> {
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
        let words = words(&lines.join(" ")).ok_or("a quotation mark is not closed")?;
        let (mut rules, mut stored) = (Vec::new(), Vec::new());
        for rule in words.chunks(3) {
            let (pattern, target) = match rule {
                [name, pattern, target] if name.eq_ignore_ascii_case(DIRECTIVE) => (pattern, target),
                _ => {
                    return Err(format!(
                        "each rule is \"{DIRECTIVE} PATTERN DN\", or has an LDAP URL instead of the DN"
                    ));
                }
            };
            let mapped = match target.contains("://") {
                true => Mapped::Search(LocalUrl::parse(target).map_err(|why| format!("{target:?}: {why}"))?),
                false => Mapped::Dn(target.trim_prefix("dn:").to_owned()),
            };
            let compiled = regex(pattern)?;
            mapped.check(compiled.captures_len()).map_err(|why| format!("{target:?}: {why}"))?;
            rules.push((compiled, mapped));
            stored.push(format!("{DIRECTIVE} {} {}", quoted(pattern), quoted(target)));
        }
        if rules.len() > RULES_MAX {
            return Err(format!("there are more than {RULES_MAX} rules"));
        }
        Ok((Mapping(rules), stored.join(" ")))
    }

    /// Returns whether the rule for `name` builds a DN from parts of that name.
    pub(crate) fn builds_dn(&self, name: &str) -> bool {
        let rule = self.0.iter().find(|(pattern, _)| pattern.is_match(name));
        matches!(rule, Some((_, Mapped::Dn(dn))) if dn.contains('$'))
    }

    /// Applies the rules to a DN in normal form. Its values have their special characters escaped
    /// in hex, which a DN and a filter both understand.
    pub(crate) fn map(&self, name: &str) -> Option<Mapped> {
        let (captures, mapped) = self.0.iter().find_map(|(pattern, mapped)| Some((pattern.captures(name)?, mapped)))?;
        let in_filter = |text: &str| text.replace('*', "\\2a").replace('(', "\\28").replace(')', "\\29");
        Some(match mapped {
            Mapped::Dn(dn) => Mapped::Dn(expanded(dn, &captures, str::to_owned)),
            Mapped::Search(url) => Mapped::Search(LocalUrl {
                base: expanded(&url.base, &captures, str::to_owned),
                filter: expanded(&url.filter, &captures, in_filter),
                ..url.clone()
            }),
        })
    }
}
