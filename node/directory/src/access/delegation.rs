//! The values of `authzTo` and `authzFrom`, in slapd's syntax.

use super::parse::read_who;
use super::rule::{Pattern, Style, Who};
use crate::error::{OpError, OpErrorKind};
use crate::groups::LocalUrl;
use bindery_model::dn::Dn;
use bindery_model::filter::Filter;
use bindery_model::schema::{AttributeType, Schema};
use bindery_model::syntax::Syntax;

/// The identities that one value covers.
pub(crate) enum Delegation<'a> {
    Who(Who),
    User { name: &'a str, mechanism: &'a str },
    Search(LocalUrl),
}

impl<'a> Delegation<'a> {
    pub(crate) fn parse(value: &'a str, schema: &Schema) -> Result<Delegation<'a>, String> {
        let value = unnumbered(value);
        let (kind, rest) = value.split_once(':').filter(|(kind, _)| !kind.contains('=')).unwrap_or(("dn", value));
        let unknown = || "write dn:DN, dn.STYLE:DN, group:DN, u:NAME or ldap:///BASE??SCOPE?FILTER".to_owned();
        match kind.to_ascii_lowercase().split(['.', '/']).next() {
            // Without a filter, slapd lets a URL cover nobody.
            Some("ldap") if value.split('?').nth(3).is_some_and(|filter| !filter.is_empty()) => {
                let url = LocalUrl::parse(value).map_err(|why| why.to_string())?;
                Filter::parse(&url.filter).map_err(|error| error.to_string())?;
                Ok(Delegation::Search(url))
            }
            Some("dn") if rest.trim() == "*" => {
                Ok(Delegation::Who(Who::Dn(Pattern { style: Style::Regex, text: ".".to_owned(), expand: false })))
            }
            Some("u") => {
                Ok(Delegation::User { name: rest, mechanism: kind.split_once('.').map_or("simple", |own| own.1) })
            }
            Some("dn" | "group") => {
                let who = read_who(&format!("{kind}={}", rest.trim_start())).ok().flatten().ok_or_else(unknown)?;
                match &who {
                    Who::Dn(pattern) if pattern.style == Style::Regex => drop(super::name::regex(&pattern.text)?),
                    // The pattern matches every DN.
                    Who::Users => {}
                    // slapd lets such a value cover nobody.
                    Who::Dn(pattern) if pattern.style != Style::Base && pattern.text.is_empty() => {
                        return Err(unknown());
                    }
                    _ => drop(
                        Dn::parse(rest.trim_start())
                            .and_then(|dn| dn.normalize(schema))
                            .map_err(|error| error.to_string())?,
                    ),
                }
                Ok(Delegation::Who(who))
            }
            _ => Err(unknown()),
        }
    }
}

/// slapd numbers the values, as in "{0}dn:...".
fn unnumbered(value: &str) -> &str {
    value.strip_prefix('{').and_then(|rest| rest.split_once('}')).map_or(value, |(_, rest)| rest).trim()
}

/// Returns whether parsing `value` may compile a regular expression or a filter.
pub(crate) fn is_costly_delegation(value: &[u8]) -> bool {
    let value = String::from_utf8_lossy(value);
    let kind = unnumbered(&value).split_once(':').map(|(kind, _)| kind.to_ascii_lowercase());
    kind.is_some_and(|kind| kind.starts_with("ldap") || kind.contains("regex"))
}

/// Refuses a value that would silently cover nobody. Apply does not call it, because the logs of
/// earlier releases may hold such values.
pub(crate) fn check_delegations(attribute: &AttributeType, values: &[Vec<u8>], schema: &Schema) -> Result<(), OpError> {
    let mut values = values.iter().filter(|_| attribute.syntax == Syntax::Authz);
    values.try_for_each(|value| match Delegation::parse(&String::from_utf8_lossy(value), schema) {
        Ok(_) => Ok(()),
        Err(why) => Err(OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("{}: {why}", attribute.name()))),
    })
}
