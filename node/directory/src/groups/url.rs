//! The LDAP URL (RFC 4516) that selects the members of a dynamic group.

use super::rules::GroupRules;
use crate::tree::scope::Scope;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::filter::{EntryValues, Filter, ResolvedFilter, Tri};
use bindery_model::schema::{AttrId, Schema};
use percent_encoding::percent_decode_str;

/// Limits the filter, which runs for every entry whose `memberOf` is read.
const URL_BYTES_MAX: usize = 8 << 10;
/// An estimate of how many filter items cost as much as normalising a DN.
const SHORT_ITEMS_MAX: usize = 8;

/// The parts of an LDAP URL that names no host.
#[derive(Debug, Clone)]
pub(crate) struct LocalUrl {
    pub(crate) base: String,
    pub(crate) lists_attributes: bool,
    pub(crate) scope: Scope,
    pub(crate) filter: String,
}

impl LocalUrl {
    pub(crate) fn parse(text: &str) -> Result<LocalUrl, String> {
        let local = text.trim().split_once(":///").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("ldap"));
        let mut parts = local.ok_or("it must start with ldap:/// and name no host")?.1.split('?');
        let mut part = || percent_decode_str(parts.next().unwrap_or_default()).decode_utf8_lossy();
        let (base, attributes, scope, filter) = (part(), part(), part(), part());
        let scope = match scope.to_ascii_lowercase().as_str() {
            "" | "base" => Scope::Base,
            "one" | "onelevel" => Scope::OneLevel,
            "sub" | "subtree" => Scope::Subtree,
            "children" | "subordinate" => Scope::Subordinates,
            other => return Err(format!("the scope must be base, one or sub, not {other:?}")),
        };
        let filter = match &*filter {
            "" => "(objectClass=*)".to_owned(),
            text if text.starts_with('(') => text.to_owned(),
            text => format!("({text})"),
        };
        Ok(LocalUrl { base: base.into_owned(), lists_attributes: !attributes.is_empty(), scope, filter })
    }
}

#[derive(Debug)]
pub(crate) struct MemberUrl {
    pub(crate) base: NormDn,
    pub(crate) scope: Scope,
    pub(crate) filter: ResolvedFilter,
    /// The attributes that the filter tests.
    pub(crate) tested: Vec<AttrId>,
    /// See [`SHORT_ITEMS_MAX`].
    pub(super) is_short: bool,
}

impl MemberUrl {
    /// Parses a value of `memberURL`. The error says why it selects nobody.
    pub(crate) fn parse(value: &[u8], rules: &GroupRules, schema: &Schema) -> Result<MemberUrl, String> {
        if value.len() > URL_BYTES_MAX {
            return Err(format!("it is longer than {URL_BYTES_MAX} bytes"));
        }
        let url = LocalUrl::parse(&String::from_utf8_lossy(value))?;
        if url.lists_attributes {
            return Err("it lists attributes, which makes it a list and not a group".to_owned());
        }
        let base = Dn::parse(&url.base).and_then(|dn| dn.normalize(schema)).map_err(|error| error.to_string())?;
        let (scope, filter) =
            (url.scope, Filter::parse(&url.filter).map_err(|error| error.to_string())?.resolve(schema));
        let (mut tested, mut items, mut is_computed) = (Vec::new(), 0, rules.are_tested_by(&filter));
        filter.for_each_item(&mut |test, _| {
            tested.extend(&test.ids);
            items += 1;
            is_computed |= test.dn_attributes || test.named == schema.attribute_id(b"entryDN");
        });
        if is_computed {
            return Err("its filter may test only stored attributes, not memberOf or the DN".to_owned());
        }
        tested.sort_unstable();
        tested.dedup();
        Ok(MemberUrl { base, scope, filter, tested, is_short: items <= SHORT_ITEMS_MAX })
    }

    pub(crate) fn selects(&self, name: &NormDn, values: &dyn EntryValues, schema: &Schema) -> bool {
        self.scope.contains(&self.base, name) && self.matches(values, schema)
    }

    /// Returns whether the filter is true, whatever the scope.
    pub(crate) fn matches(&self, values: &dyn EntryValues, schema: &Schema) -> bool {
        self.filter.evaluate(schema, values) == Tri::True
    }
}
