//! Checks attributes and RDNs against the schema, and converts violations into refusals.

use crate::error::{OpError, OpErrorKind};
use crate::tree::well_known::EXCLUDE_ALL;
use bindery_model::SchemaViolation;
use bindery_model::dn::{Dn, Rdn};
use bindery_model::entry::{AttributeDescription, Entry, Value};
use bindery_model::matching::Escape;
use bindery_model::modify::ModifyError;
use bindery_model::schema::{AttributeType, Schema};

/// Converts a schema violation into a refusal.
pub(crate) fn schema_error(error: SchemaViolation) -> OpError {
    let kind = match error {
        SchemaViolation::UnknownAttribute(_) => OpErrorKind::UndefinedAttributeType,
        SchemaViolation::SingleValued(_) => OpErrorKind::ConstraintViolation,
        SchemaViolation::InvalidSyntax { .. } => OpErrorKind::InvalidAttributeSyntax,
        SchemaViolation::DuplicateValue { .. } => OpErrorKind::AttributeOrValueExists,
        SchemaViolation::NoValue(_) => OpErrorKind::Protocol,
        _ => OpErrorKind::ObjectClassViolation,
    };
    OpError::new(kind, error.to_string())
}

/// Refuses an attribute that only the server sets (RFC 4512 4.1.2 NO-USER-MODIFICATION).
pub(crate) fn refuse_unmodifiable(attribute: &AttributeType) -> Result<(), OpError> {
    if attribute.no_user_modification {
        return Err(OpError::new(
            OpErrorKind::ConstraintViolation,
            format!("attribute {} is maintained by the server", attribute.name()),
        ));
    }
    Ok(())
}

/// Rewrites DN values into the form in which entry DNs are stored, because clients match group
/// members by comparing strings. Invalid DNs are left for apply to refuse.
///
/// Loads skip this step, so that loading a dump and dumping it again gives the same output.
pub(crate) fn keep_names(description: &str, values: &mut [Vec<u8>], schema: &Schema) {
    let name = description.split(';').next().unwrap_or_default();
    if name.eq_ignore_ascii_case("collectiveExclusions") {
        // No schema defines this name, so apply accepts only its OID.
        let [by_name, by_oid] = EXCLUDE_ALL;
        values.iter_mut().filter(|value| value.eq_ignore_ascii_case(by_name)).for_each(|value| *value = by_oid.into());
    }
    if !schema.attribute(name).is_some_and(|attribute| attribute.syntax.is_dn_valued()) {
        return;
    }
    for value in values {
        // A bit string may follow the DN (RFC 4517 3.3.21).
        if !value.ends_with(b"'B")
            && let Some(spelled) = Dn::respelled(value, Escape::Character, schema)
        {
            *value = spelled.into_bytes();
        }
    }
}

/// Adds the values of `rdn` that `entry` lacks, as RFC 4511 4.7 allows. Refuses types that cannot
/// name an entry.
pub(crate) fn add_rdn_values<'a, V: Value<'a>>(
    entry: &mut Entry<V>,
    rdn: &Rdn,
    schema: &Schema,
) -> Result<(), OpError> {
    for ava in rdn.avas() {
        let attribute = rdn_attribute(ava.attribute(), schema)?;
        if !has_value(entry, attribute, ava.value(), schema) {
            entry.push(AttributeDescription::plain(attribute.id), ava.value().to_vec().into());
        }
    }
    Ok(())
}

/// Refuses an entry that lacks a value of its RDN (RFC 4512 2.3.1).
pub(crate) fn require_rdn_values(entry: &Entry, rdn: &Rdn, schema: &Schema) -> Result<(), OpError> {
    for ava in rdn.avas() {
        let attribute = rdn_attribute(ava.attribute(), schema)?;
        if !has_value(entry, attribute, ava.value(), schema) {
            return Err(OpError::new(
                OpErrorKind::NotAllowedOnRdn,
                format!("the value of {} that names the entry cannot be removed", attribute.name()),
            ));
        }
    }
    Ok(())
}

/// Looks up the attribute type of an RDN. Refuses a type that cannot name an entry.
pub(crate) fn rdn_attribute<'a>(name: &str, schema: &'a Schema) -> Result<&'a AttributeType, OpError> {
    let attribute = schema
        .attribute(name)
        .ok_or_else(|| OpError::new(OpErrorKind::InvalidDnSyntax, format!("attribute type {name} is not defined")))?;
    if attribute.equality.is_none() || attribute.is_operational() {
        return Err(OpError::new(
            OpErrorKind::NamingViolation,
            format!("attribute {} cannot name an entry", attribute.name()),
        ));
    }
    Ok(attribute)
}

/// Returns whether `attribute`, without options, has `value` in `entry` under its equality rule.
pub(crate) fn has_value<V: AsRef<[u8]>>(
    entry: &Entry<V>,
    attribute: &AttributeType,
    value: &[u8],
    schema: &Schema,
) -> bool {
    let own = || entry.plain_values(attribute.id).iter().map(AsRef::as_ref);
    // The bytes are usually identical, which saves normalising them.
    if own().any(|own| own == value) {
        return true;
    }
    let Some(Ok(wanted)) = attribute.equality.map(|rule| rule.normalize(value, schema)) else {
        return false;
    };
    own().any(|own| attribute.equality.is_some_and(|rule| rule.normalize(own, schema).is_ok_and(|own| own == wanted)))
}

pub(crate) fn modify_error(error: ModifyError) -> OpError {
    let kind = match error {
        ModifyError::NoSuchAttribute { .. } | ModifyError::NoSuchValue { .. } => OpErrorKind::NoSuchAttribute,
        ModifyError::ValueExists { .. } => OpErrorKind::AttributeOrValueExists,
        ModifyError::InvalidValue { .. } => OpErrorKind::InvalidAttributeSyntax,
        ModifyError::NoUserModification { .. } | ModifyError::NotInteger { .. } | ModifyError::TooManyDigits { .. } => {
            OpErrorKind::ConstraintViolation
        }
        ModifyError::NoValues { .. } | ModifyError::NotOneIncrement { .. } => OpErrorKind::Protocol,
        ModifyError::UnknownAttribute(_) => OpErrorKind::UndefinedAttributeType,
        ModifyError::TooCostly | ModifyError::OverBudget => OpErrorKind::AdminLimitExceeded,
    };
    OpError::new(kind, error.to_string())
}
