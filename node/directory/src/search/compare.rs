//! Compare (RFC 4511 4.10).

use super::lookup::no_rights;
use super::root_dse::ServerAttributes;
use crate::access::{Asker, Granted, Identity, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::state::view::ReadView;
use crate::tree::description::{attribute_type, parse_description};
use crate::tree::records::Published;
use crate::tree::tables::{self, ID2ENTRY};
use crate::tree::{out_of_line, stored};
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::matching::{CertificateId, MatchingRule};
use bindery_model::schema::{AttributeType, Schema};

impl ReadView {
    /// Compares `value` with the values of `description` in the entry `name`.
    ///
    /// # Errors
    /// Returns `NoSuchAttribute` if the attribute is absent or may not be compared,
    /// `InappropriateMatching` if it has no equality rule, and `InsufficientAccess` if no rule
    /// grants `identity` anything. Also returns `UndefinedAttributeType`, `InvalidAttributeSyntax`
    /// and the errors of [`ReadView::locate`].
    pub fn compare(&self, name: &str, description: &str, value: &[u8], identity: &Identity) -> Result<bool, OpError> {
        let (asker, schema) = (self.asker(identity), &*self.config.schema);
        let description = parse_description(description, schema);
        let (id, rights) = self.compared_entry(name, description.as_ref().ok(), value, &asker)?;
        let may_compare = |id, options: &[String]| rights.on_value(id, options, value, schema).has(Rights::COMPARE);
        let description = description?;
        let attribute = attribute_type(&description, schema)?;
        // Copy the entry, because out-of-line values and groups are read from other pages.
        let bytes =
            self.store.get_vec(ID2ENTRY, &tables::id_key(id)).map_err(DirectoryError::from)?.unwrap_or_default();
        let entry = stored::parse(id, &bytes)?;
        if Some(attribute.id) == schema.object_class_attribute()
            && may_compare(attribute.id, &[])
            && let Some(class) = schema.object_class_id(value.trim_ascii())
        {
            // Superclasses are implied (RFC 4512 3.3).
            return Ok(schema.expand_object_classes(entry.values_of(attribute.id)).contains(&class));
        }
        let rule = equality(attribute)?;
        let certificate =
            (rule == MatchingRule::CertificateExactMatch).then(|| CertificateId::parse(value, schema)).flatten();
        let wanted = match certificate {
            Some(_) => Vec::new(),
            None => key(rule, value, schema)?,
        };
        let mut scratch = Vec::new();
        let mut is_equal = |own: &[u8]| match &certificate {
            Some(certificate) => certificate.matches(own),
            None => rule.has_key(own, &wanted, schema, &mut scratch),
        };
        let virtuals = self.config.virtuals;
        let groups = self.groups(&asker).filter(|_| description.options.is_empty());
        let is_compared = |id| schema.subtypes(attribute.id).contains(&id);
        let inherits = description.options.is_empty() && self.provides(is_compared)?;
        let mut inherited = if inherits { self.inherited(name, &entry, is_compared)? } else { Entry::new() };
        inherited.attributes.retain(|own| may_compare(own.description.id, &own.description.options));
        let (mut found, mut equal) = (false, false);
        for &subtype in schema.subtypes(attribute.id) {
            if !may_compare(subtype, &description.options) {
                continue;
            }
            if let Some(kind) = virtuals.get(subtype) {
                found = true;
                equal |= is_equal(&kind.value(&self.store, id, &self.dn_of(id)?.unwrap_or_default())?);
                continue;
            }
            if let Some(groups) = &groups {
                if subtype == groups.source.rules.member_of {
                    let direct = groups.of_id(id)?;
                    found |= !direct.is_empty();
                    equal |= groups.find(&wanted)?.is_some_and(|group| direct.contains(&group));
                    continue;
                }
                if subtype == groups.source.rules.member && !groups.urls(id)?.is_empty() {
                    found = true;
                    equal |= groups.find(&wanted)?.map_or(Ok(false), |member| groups.selects(id, member))?;
                }
            }
            found |= inherited.has(subtype);
            equal |= inherited.values_of(subtype).any(&mut is_equal);
            let named = entry.attribute(subtype).filter(|own| own.has_options(&description.options));
            for own in named.filter(|own| may_compare(subtype, &own.description().options)) {
                found = true;
                equal |= match own.out_of_line() {
                    None => own.values().any(&mut is_equal),
                    Some(_) if certificate.is_some() => out_of_line::any_of(&self.store, id, &own, &mut is_equal)?,
                    Some(_) => out_of_line::any_equal(&self.store, id, &own, (rule, &wanted[..]), schema, |_| true)?,
                };
            }
        }
        if found { Ok(equal) } else { Err(absent(attribute, name)) }
    }

    /// Works like [`ReadView::compare`] for a `name` that [`ReadView::is_server_entry`].
    ///
    /// # Errors
    /// Also fails if a rule denies access to the entry.
    pub fn compare_server_entry(
        &self,
        name: &str,
        description: &str,
        value: &[u8],
        server: &ServerAttributes,
        identity: &Identity,
    ) -> Result<bool, OpError> {
        let (entry, schema) = (self.server_entry(name, server, identity)?, &*self.config.schema);
        let description = parse_description(description, schema)?;
        let attribute = attribute_type(&description, schema)?;
        let rule = equality(attribute)?;
        let (wanted, mut scratch) = (key(rule, value, schema)?, Vec::new());
        let mut values = schema.subtypes(attribute.id).iter().flat_map(|id| entry.values_of(*id)).peekable();
        if !description.options.is_empty() || values.peek().is_none() {
            return Err(absent(attribute, if name.is_empty() { "\"\"" } else { name }));
        }
        Ok(values.any(|own| rule.has_key(own, &wanted, schema, &mut scratch)))
    }

    /// Finds the entry to compare. The right to compare the attribute is enough (slapd.access(5),
    /// "Operation requirements"). Without it, a hidden entry looks like a missing one.
    fn compared_entry<'a>(
        &self,
        name: &str,
        description: Option<&AttributeDescription>,
        value: &[u8],
        asker: &Asker<'a, Published>,
    ) -> Result<(u64, Granted<'a>), OpError> {
        if let (Ok(id), Some(description)) = (self.locate(name, asker.identity()), description) {
            let rights = asker.on_id(id)?;
            if rights.on_value(description.id, &description.options, value, self.schema()).has(Rights::COMPARE) {
                return Ok((id, rights));
            }
        }
        if !asker.may_anywhere(Rights::ALL) {
            return Err(no_rights(&self.config.settings, asker.identity()));
        }
        self.known(name, asker)
    }
}

fn equality(attribute: &AttributeType) -> Result<MatchingRule, OpError> {
    attribute.equality.ok_or_else(|| {
        let why = format!("attribute {} has no equality rule", attribute.name());
        OpError::new(OpErrorKind::InappropriateMatching, why)
    })
}

fn key(rule: MatchingRule, value: &[u8], schema: &Schema) -> Result<Vec<u8>, OpError> {
    rule.normalize_assertion(value, schema)
        .map_err(|error| OpError::new(OpErrorKind::InvalidAttributeSyntax, error.to_string()))
}

fn absent(attribute: &AttributeType, name: &str) -> OpError {
    OpError::new(OpErrorKind::NoSuchAttribute, format!("no attribute {} in {name}", attribute.name()))
}
