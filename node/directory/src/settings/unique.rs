//! Parses and validates the setting `unique`, which `change::unique` enforces.
//!
//! The setting lists domains. Each is either a list of attributes or an LDAP URL (RFC 4516), as in
//! OpenLDAP's `unique_uri`.

use super::known::UNIQUE;
use super::replicated::Settings;
use crate::error::{OpError, OpErrorKind};
use crate::index::definition::{Index, Indexes};
use crate::index::keys;
use crate::index::types::IndexTypes;
use crate::tree::scope::Scope;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::Entry;
use bindery_model::filter::Assertion;
use bindery_model::filter::{Filter, ResolvedFilter, Tri};
use bindery_model::schema::{AttrId, AttributeType, Schema};
use bindery_store::TreeId;
use percent_encoding::percent_decode_str;

/// The maximum number of unique attributes across all domains. Every write checks each of them.
const ATTRIBUTES_MAX: usize = 64;

/// These cannot be unique. Entries share object classes, and equal passwords have different
/// hashes.
const NEVER_UNIQUE: [&str; 2] = ["objectClass", "userPassword"];

/// A set of entries within which some attributes must be unique.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Domain {
    /// The empty DN stands for the whole directory.
    pub(crate) base: NormDn,
    /// [`Scope::Subtree`] or [`Scope::OneLevel`].
    pub(crate) scope: Scope,
    /// Restricts the domain to matching entries.
    pub(crate) filter: Option<ResolvedFilter>,
    /// Each attribute is checked independently of the others, but together with its subtypes.
    pub(crate) attributes: Vec<AttrId>,
}

/// All uniqueness constraints of a directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Unique {
    pub(crate) domains: Vec<Domain>,
}

fn refuse<T>(what: impl Into<String>) -> Result<T, OpError> {
    Err(OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("{UNIQUE}: {}", what.into())))
}

/// Validates a value of the setting, as far as that needs no directory.
///
/// # Errors
/// Describes the first invalid domain.
pub fn check_unique(text: &str, schema: &Schema) -> Result<(), OpError> {
    Unique::parse(text, schema).map(drop)
}

/// Returns each URL in the setting `unique` with its base, unless that is the whole directory.
pub fn unique_bases<'a>(settings: &'a Settings, schema: &Schema) -> Vec<(&'a str, NormDn)> {
    let words = settings.value(UNIQUE).unwrap_or_default().split_ascii_whitespace();
    let bases = words.filter_map(|word| Some((word, Unique::parse(word, schema).ok()?.domains.pop()?.base)));
    bases.filter(|(_, base)| !base.is_root()).collect()
}

impl Unique {
    /// Parses the setting and checks that it can be enforced. Call this before changing the
    /// settings or the schema.
    ///
    /// # Errors
    /// Fails if the value is malformed, a base is outside the directory, or an attribute has no
    /// ready equality index.
    pub(crate) fn checked(settings: &Settings, schema: &Schema, indexes: &Indexes) -> Result<Unique, OpError> {
        let unique = Unique::parse(settings.value(UNIQUE).unwrap_or_default(), schema)?;
        let is_outside = |base: &NormDn| !base.is_root() && settings.naming_context_of(base).is_none();
        if unique.domains.iter().any(|domain| is_outside(&domain.base)) {
            return refuse("the base of a domain is in none of the naming contexts");
        }
        for attribute in unique.attributes() {
            unique_index(attribute, schema, indexes)?;
        }
        Ok(unique)
    }

    /// Parses a stored setting, which was validated when it was changed.
    pub(crate) fn of(settings: &Settings, schema: &Schema) -> Unique {
        Unique::parse(settings.value(UNIQUE).unwrap_or_default(), schema).unwrap_or_default()
    }

    fn parse(text: &str, schema: &Schema) -> Result<Unique, OpError> {
        let mut unique = Unique::default();
        for word in text.split_ascii_whitespace() {
            match word.to_ascii_lowercase().as_str() {
                // Writes are always serialised here, so this slapd keyword has no effect.
                "serialize" => {}
                "strict" | "ignore" => {
                    return refuse(format!("\"{word}\" is not supported: name the attributes that are to be unique"));
                }
                lower if lower.starts_with("ldap:") => unique.domains.push(domain(word, schema)?),
                lower if lower.contains("://") => return refuse(format!("{word}: a URL begins with ldap:///")),
                _ => unique.domains.push(Domain {
                    base: NormDn::default(),
                    scope: Scope::Subtree,
                    filter: None,
                    attributes: attributes(word, schema)?,
                }),
            }
        }
        if unique.attributes().count() > ATTRIBUTES_MAX {
            return refuse(format!("at most {ATTRIBUTES_MAX} attributes can be unique"));
        }
        Ok(unique)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.domains.is_empty()
    }

    /// Iterates over the unique attributes, once for each domain that lists them.
    pub(crate) fn attributes(&self) -> impl Iterator<Item = AttrId> {
        self.domains.iter().flat_map(|domain| domain.attributes.iter().copied())
    }

    /// Returns the index trees of the unique attributes.
    pub(crate) fn trees(&self, indexes: &Indexes) -> Vec<TreeId> {
        self.attributes().filter_map(|attribute| indexes.find(attribute)).map(|index| index.tree).collect()
    }

    /// Calls `visit` with the domain's position, the attribute and the index key of each value of
    /// `entry` that must be unique. Keys may repeat. `entry` must include its out-of-line values.
    ///
    /// # Errors
    /// Fails if an index is not ready.
    pub(crate) fn each_key<V: AsRef<[u8]>>(
        &self,
        name: &NormDn,
        entry: &Entry<V>,
        schema: &Schema,
        indexes: &Indexes,
        mut visit: impl FnMut(usize, AttrId, &[u8]),
    ) -> Result<(), OpError> {
        for (at, domain) in self.domains.iter().enumerate() {
            if !domain.covers(name) || !domain.admits(entry, schema) {
                continue;
            }
            for attribute in &domain.attributes {
                let index = unique_index(*attribute, schema, indexes)?;
                keys::each_entry_key(index, IndexTypes::EQUALITY, entry, schema, &mut |key| visit(at, *attribute, key));
            }
        }
        Ok(())
    }

    /// Refuses to drop any index of a unique attribute. Dropping one type rebuilds the others, and
    /// duplicates could not be detected during the rebuild.
    pub(crate) fn refuse_drop(&self, attribute: &AttributeType) -> Result<(), OpError> {
        if !self.attributes().any(|id| id == attribute.id) {
            return Ok(());
        }
        let name = attribute.name();
        let what = format!(
            "{name} is unique, which needs its equality index, and dropping any of its indexes builds the others anew; \
             take {name} out of the setting first: \"bindery config set {UNIQUE} ...\" or \"bindery config unset {UNIQUE}\""
        );
        Err(OpError::new(OpErrorKind::UnwillingToPerform, what))
    }
}

impl Domain {
    /// Returns whether `name` is within the domain's base and scope.
    pub(crate) fn covers(&self, name: &NormDn) -> bool {
        match self.scope {
            Scope::OneLevel => name.rdns().len() == self.base.rdns().len() + 1 && name.is_under(&self.base),
            _ => name.is_under(&self.base),
        }
    }

    /// Returns whether `entry` passes the filter. It must include all values that the filter
    /// tests.
    pub(crate) fn admits<V: AsRef<[u8]>>(&self, entry: &Entry<V>, schema: &Schema) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.evaluate(schema, entry) == Tri::True)
    }

    /// Returns whether the filter tests `attribute`.
    pub(crate) fn looks_at(&self, attribute: AttrId) -> bool {
        self.filter.as_ref().is_some_and(|filter| filter.mentions(attribute))
    }
}

/// Returns the equality index that is used to find duplicate values of `attribute`.
///
/// # Errors
/// Fails if the index does not exist or is still being built.
pub(crate) fn unique_index<'a>(attribute: AttrId, schema: &Schema, indexes: &'a Indexes) -> Result<&'a Index, OpError> {
    let index = indexes.find(attribute);
    if let Some(index) = index.filter(|index| index.ready.has(IndexTypes::EQUALITY)) {
        return Ok(index);
    }
    let name = schema.attribute_by_id(attribute).map_or("the attribute", |attribute| attribute.name());
    let what = if index.is_some_and(|index| index.building.has(IndexTypes::EQUALITY)) {
        format!("{name} cannot be unique yet: its equality index is being built; see \"bindery index status\"")
    } else {
        format!("{name} cannot be unique without an equality index: run \"bindery index add {name} eq\" first")
    };
    Err(OpError::new(OpErrorKind::UnwillingToPerform, what))
}

/// Parses `ldap:///BASE?ATTRIBUTES?SCOPE?FILTER`.
fn domain(url: &str, schema: &Schema) -> Result<Domain, OpError> {
    let Some(rest) = url.get(5..).and_then(|rest| rest.strip_prefix("///")) else {
        return refuse(format!("{url}: write ldap:/// without a host, since the domain is in this directory"));
    };
    let decode = |part: &str| match percent_decode_str(part).decode_utf8() {
        Ok(text) => Ok(text.into_owned()),
        Err(_) => refuse(format!("{url}: a part of it is no UTF-8")),
    };
    let mut parts = rest.split('?');
    let mut part = || decode(parts.next().unwrap_or_default());
    let (base, names, scope, filter) = (part()?, part()?, part()?, part()?);
    if parts.any(|extension| !extension.is_empty()) {
        return refuse(format!("{url}: extensions are not supported, and a \"?\" in a filter is written %3F"));
    }
    let base = match Dn::parse(&base).and_then(|dn| dn.normalize(schema)) {
        Ok(base) => base,
        Err(error) => return refuse(format!("{url}: {base:?}: {error}")),
    };
    let scope = match scope.to_ascii_lowercase().as_str() {
        "sub" | "subtree" => Scope::Subtree,
        "one" | "onelevel" if base.is_root() => return refuse(format!("{url}: the scope \"one\" needs a base")),
        "one" | "onelevel" => Scope::OneLevel,
        // The default scope is "base" (RFC 4516 2).
        "" | "base" => {
            return refuse(format!("{url}: a single entry is always unique; write the scope \"sub\" or \"one\""));
        }
        other => return refuse(format!("{url}: the scope is \"sub\" or \"one\", not {other:?}")),
    };
    if names.is_empty() {
        return refuse(format!("{url}: name the attributes that are to be unique"));
    }
    let filter = match filter.as_str() {
        "" => None,
        text => match Filter::parse(text).map_err(|error| error.to_string()) {
            Ok(filter) => Some(filter.resolve(schema)),
            Err(error) => return refuse(format!("{url}: {error}")),
        },
    };
    if let Some(Err(why)) = filter.as_ref().map(|filter| usable(filter, schema)) {
        return refuse(format!("{url}: {why}"));
    }
    Ok(Domain { base, scope, filter, attributes: attributes(&names, schema)? })
}

/// Refuses a filter that has an undefined part, or whose result could change without a client
/// modifying the entry.
fn usable(filter: &ResolvedFilter, schema: &Schema) -> Result<(), &'static str> {
    match filter {
        ResolvedFilter::And(members) | ResolvedFilter::Or(members) => {
            members.iter().try_for_each(|member| usable(member, schema))
        }
        ResolvedFilter::Not(negated) => usable(negated, schema),
        ResolvedFilter::Undefined | ResolvedFilter::Item { assertion: Assertion::InChain { .. }, .. } => {
            Err("a part of the filter matches nothing: an unknown attribute or class, or a value that does not fit")
        }
        ResolvedFilter::Item { attribute, .. } => {
            let is_operational =
                |id: &AttrId| schema.attribute_by_id(*id).is_none_or(|attribute| attribute.is_operational());
            if attribute.dn_attributes || attribute.ids.iter().any(is_operational) {
                return Err("the filter may look at user attributes only, not at names nor at what the server keeps");
            }
            Ok(())
        }
    }
}

/// Parses a comma-separated list of attribute names.
fn attributes(names: &str, schema: &Schema) -> Result<Vec<AttrId>, OpError> {
    let mut list = Vec::new();
    for name in names.split(',').map(str::trim) {
        let Some(attribute) = schema.attribute(name) else {
            return refuse(format!("attribute type {name:?} is not defined"));
        };
        let name = attribute.name();
        if attribute.equality.is_none() {
            return refuse(format!("{name} has no equality rule, by which values could be compared"));
        }
        if attribute.is_operational() || NEVER_UNIQUE.iter().any(|never| name.eq_ignore_ascii_case(never)) {
            return refuse(format!("{name} cannot be unique"));
        }
        if !list.contains(&attribute.id) {
            list.push(attribute.id);
        }
    }
    Ok(list)
}
