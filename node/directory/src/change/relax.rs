//! The relax control (draft-zeilenga-ldap-relax), with which a requester that has `manage` sets
//! attributes that the server maintains.

use super::batch::Batch;
use super::password::ACCOUNT_ATTRIBUTES;
use super::validate;
use crate::access::{self, Rights, Table};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::index::posting;
use crate::index::record::{Kind, record_key};
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::schema::{AttributeType, Schema};

/// Every entry has these. `entryCSN` is not listed, because replicas rely on its order.
const STAMPS: [&str; 5] = ["createTimestamp", "creatorsName", "modifyTimestamp", "modifiersName", "entryUUID"];

/// Refuses an attribute that only the server sets, except those that a relaxed request may set.
pub(super) fn refuse_unmodifiable(attribute: &AttributeType, is_relaxed: bool) -> Result<(), OpError> {
    if is_relaxed && STAMPS.iter().chain(&ACCOUNT_ATTRIBUTES).any(|name| attribute.name() == *name) {
        return Ok(());
    }
    validate::refuse_unmodifiable(attribute)
}

/// Returns those of the `given` attributes that the server maintains, as `entry` has them. They
/// must [`prevail`] over the server's own values.
pub(super) fn overrides<'a>(
    given: impl Iterator<Item = &'a AttributeDescription>,
    entry: &Entry,
    rights: &Table,
    schema: &Schema,
) -> Result<Vec<Attribute>, OpError> {
    let mut found = Vec::new();
    for description in given {
        let Some(attribute) = schema.attribute_by_id(description.id).filter(|own| own.no_user_modification) else {
            continue;
        };
        if !rights.on(description).has(Rights::MANAGE) {
            return Err(access::no_access(&format!("manage {}", attribute.name())));
        }
        let values = entry.plain_values(attribute.id).to_vec();
        if !description.options.is_empty() || values.is_empty() && STAMPS.contains(&attribute.name()) {
            let why = format!("every entry needs a value of {}, without options", attribute.name());
            return Err(OpError::new(OpErrorKind::ConstraintViolation, why));
        }
        found.push(Attribute::new(description.clone(), values));
    }
    Ok(found)
}

pub(super) fn prevail(overrides: Vec<Attribute>, entry: &mut Entry) {
    overrides.into_iter().for_each(|own| entry.set(own.description, own.values));
}

impl Batch {
    /// Refuses `uuids` if an entry other than `id` has one of them. It takes an index to tell.
    pub(super) fn require_free_uuids<'a>(
        &mut self,
        uuids: impl Iterator<Item = &'a Vec<u8>>,
        id: Option<u64>,
    ) -> Result<(), Stop> {
        let schema = self.config.schema.clone();
        let Some((attribute, rule)) = schema.attribute("entryUUID").and_then(|own| Some((own.id, own.equality?)))
        else {
            return Ok(());
        };
        for key in uuids.flat_map(|value| rule.normalize(value, &schema)) {
            let Some(tree) = self.current_index(attribute)? else { break };
            let holders = posting::read(&self.txn, tree, &record_key(Kind::Equality, &key), 0)
                .map_err(crate::error::DirectoryError::from)?;
            if holders.iter_from(0).any(|holder| Some(holder) != id) {
                return Err(OpError::new(OpErrorKind::ConstraintViolation, "another entry has this entryUUID").into());
            }
        }
        Ok(())
    }
}
