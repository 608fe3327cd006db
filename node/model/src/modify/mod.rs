//! Applies the modifications of a Modify request to an entry (RFC 4511 4.6).
//!
//! `increment` has the arithmetic for the increment extension (RFC 4525).

mod increment;

use std::collections::{BTreeSet, HashSet};

use crate::entry::{Attribute, AttributeDescription, Entry};
use crate::error::InvalidValue;
use crate::matching::MatchingRule;
use crate::schema::{AttributeType, Schema};
use crate::syntax::Syntax;

/// Lists up to this length are searched linearly. Longer ones use a hash table.
const LINEAR_VALUES: usize = 8;

/// Maximum number of values that one request may rescan. That takes about 200 ms, during which all
/// other writes wait.
const MAX_RESCANNED_VALUES: usize = 4_000_000;

/// The cost of comparing a value, besides that of its bytes.
const VALUE_COST_BYTES: usize = 64;

/// Normalising text takes about so many times longer if it is not ASCII.
const UNICODE_COST: usize = 16;

/// The operation of a modification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModOp {
    /// Adds values. Fails if one already exists.
    Add,
    /// Removes the listed values, or the attribute if none are listed. Fails if any is missing.
    Delete,
    /// Replaces all values. An empty list removes the attribute, if it exists.
    Replace,
    /// Adds a number to each value (RFC 4525).
    Increment,
}

/// One change in a Modify request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Modification {
    pub op: ModOp,
    /// The attribute to change. Its subtypes are not affected.
    pub description: AttributeDescription,
    pub values: Vec<Vec<u8>>,
}

/// A modification was rejected. `attribute` is its attribute description, and `index` is 1-based.
/// Each variant notes the corresponding LDAP result code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ModifyError {
    /// noSuchAttribute (16).
    #[error("{attribute}: no such attribute")]
    NoSuchAttribute { attribute: String },
    /// noSuchAttribute (16).
    #[error("{attribute}: no such value (value {index} of the modification)")]
    NoSuchValue { attribute: String, index: usize },
    /// attributeOrValueExists (20).
    #[error("{attribute}: value {index} of the modification exists already or is given twice")]
    ValueExists { attribute: String, index: usize },
    /// invalidAttributeSyntax (21).
    #[error("{attribute}: value {index} of the modification: {source}")]
    InvalidValue { attribute: String, index: usize, source: InvalidValue },
    /// constraintViolation (19).
    #[error("{attribute}: no user modification allowed")]
    NoUserModification { attribute: String },
    /// constraintViolation (19).
    #[error("{attribute}: not of integer syntax, cannot be incremented")]
    NotInteger { attribute: String },
    /// constraintViolation (19).
    #[error("{attribute}: the result would have more than {limit} digits")]
    TooManyDigits { attribute: String, limit: usize },
    /// protocolError (2).
    #[error("{attribute}: an add needs at least one value")]
    NoValues { attribute: String },
    /// protocolError (2).
    #[error("{attribute}: an increment needs exactly one value")]
    NotOneIncrement { attribute: String },
    /// undefinedAttributeType (17).
    #[error("attribute number {0} is not in the schema")]
    UnknownAttribute(u32),
    /// adminLimitExceeded (11).
    #[error(
        "so many modifications of an attribute with so many values take too long: give the values of one in one modification"
    )]
    TooCostly,
    /// adminLimitExceeded (11).
    #[error("comparing the stored values takes too long: split the request or the transaction up")]
    OverBudget,
}

/// Applies a client's modifications in order. The caller must check the result with
/// [`Schema::check_entry`]. Intermediate states may violate the schema (RFC 4511 4.6).
///
/// # Errors
/// On error, `entry` may be partly modified. Pass a copy to make the request atomic.
pub fn apply_modifications(
    entry: &mut Entry,
    modifications: impl Into<Vec<Modification>>,
    schema: &Schema,
) -> Result<(), ModifyError> {
    apply_leniently(entry, modifications.into(), schema, Leniency::default(), None)
}

/// The checks that a control has turned off.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leniency {
    /// Adding a value that exists, or deleting one that does not, has no effect.
    pub permissive: bool,
    /// NO-USER-MODIFICATION does not apply.
    pub relaxed: bool,
}

/// Works like [`apply_modifications`], without the checks that `leniency` turns off. Deducts the
/// stored values that the steps compare from `budget_bytes`, if there is a budget.
///
/// # Errors
/// See [`apply_modifications`].
pub fn apply_leniently(
    entry: &mut Entry,
    modifications: Vec<Modification>,
    schema: &Schema,
    leniency: Leniency,
    mut budget_bytes: Option<&mut usize>,
) -> Result<(), ModifyError> {
    let (mut seen, mut rescanned) = (BTreeSet::new(), 0);
    for mut modification in modifications {
        // The first scan of an attribute is free, however many values it has.
        if !seen.insert(modification.description.clone()) {
            rescanned += entry.get(&modification.description).map_or(0, |attribute| attribute.values.len());
            if rescanned > MAX_RESCANNED_VALUES {
                return Err(ModifyError::TooCostly);
            }
        }
        let id = modification.description.id;
        let attribute = schema.attribute_by_id(id).ok_or(ModifyError::UnknownAttribute(id.0))?;
        if let Some(left) = budget_bytes.as_deref_mut() {
            let cost_bytes = Step { modification: &modification, attribute, schema }.cost_bytes(entry);
            *left = left.checked_sub(cost_bytes).ok_or(ModifyError::OverBudget)?;
        }
        if leniency.permissive {
            let Some(effective) = Step { modification: &modification, attribute, schema }.effective(entry)? else {
                continue;
            };
            modification = effective;
        }
        let step = Step { modification: &modification, attribute, schema };
        if attribute.no_user_modification && !leniency.relaxed {
            return Err(ModifyError::NoUserModification { attribute: step.name() });
        }
        match modification.op {
            ModOp::Add => step.add(entry)?,
            ModOp::Delete => step.delete(entry)?,
            // An empty list succeeds even if the attribute is absent (RFC 4511 4.6).
            ModOp::Replace => {
                // One value without a rule, such as a photo, is neither invalid nor a duplicate.
                if step.rule().is_some() || modification.values.len() > 1 {
                    step.distinct_keys()?;
                }
                entry.set(modification.description, modification.values);
            }
            ModOp::Increment => step.increment(entry)?,
        }
    }
    Ok(())
}

/// One modification with its attribute type resolved.
struct Step<'a> {
    modification: &'a Modification,
    attribute: &'a AttributeType,
    schema: &'a Schema,
}

impl Step<'_> {
    /// Estimates the work on the values that `entry` has.
    fn cost_bytes(&self, entry: &Entry) -> usize {
        let Modification { op, description, values } = self.modification;
        if *op == ModOp::Replace || values.is_empty() {
            return 0;
        }
        let is_normalised = self.rule().is_some_and(|rule| rule != MatchingRule::OctetStringMatch);
        let weight = |value: &[u8]| if is_normalised && !value.is_ascii() { UNICODE_COST } else { 1 };
        let stored = entry.get(description).into_iter().flat_map(|own| &own.values);
        stored.map(|value| VALUE_COST_BYTES + value.len() * weight(value)).sum()
    }

    /// Returns the part of the modification that changes `entry`, if there is one.
    fn effective(&self, entry: &Entry) -> Result<Option<Modification>, ModifyError> {
        let Modification { op, description, values } = self.modification;
        let existing = entry.get(description).map_or(&[][..], |attribute| &attribute.values);
        let step = |op, values| Modification { op, description: description.clone(), values };
        match op {
            ModOp::Delete if existing.is_empty() => return Ok(None),
            // A missing number counts as zero.
            ModOp::Increment
                if existing.is_empty() && values.len() == 1 && self.attribute.syntax == Syntax::Integer =>
            {
                return Ok(Some(step(ModOp::Add, values.clone())));
            }
            ModOp::Add | ModOp::Delete if !values.is_empty() => {}
            _ => return Ok(Some(self.modification.clone())),
        }
        let (keys, mut key, mut present) = (self.keys()?, Vec::new(), HashSet::new());
        for value in existing {
            present.extend(self.stored_key(value, &keys, &mut key).then(|| key.clone()));
        }
        let mut changes = |key| if *op == ModOp::Add { present.insert(key) } else { present.remove(&key) };
        let left: Vec<_> =
            keys.into_iter().zip(values).filter_map(|(key, value)| changes(key).then(|| value.clone())).collect();
        Ok((!left.is_empty()).then(|| step(*op, left)))
    }

    fn add(&self, entry: &mut Entry) -> Result<(), ModifyError> {
        let Modification { description, values, .. } = self.modification;
        if values.is_empty() {
            return Err(ModifyError::NoValues { attribute: self.name() });
        }
        let keys = self.distinct_keys()?;
        let existing = entry.get(description).map_or(&[][..], |attribute| &attribute.values);
        let hashed = (keys.len() > LINEAR_VALUES).then(|| keys.iter().collect::<HashSet<_>>());
        let mut scratch = Vec::new();
        for value in existing {
            if !self.stored_key(value, &keys, &mut scratch) {
                continue;
            }
            let given = hashed.as_ref().map_or_else(|| keys.contains(&scratch), |hashed| hashed.contains(&scratch));
            if given {
                let index = 1 + keys.iter().position(|key| *key == scratch).unwrap_or_default();
                return Err(ModifyError::ValueExists { attribute: self.name(), index });
            }
        }
        match entry.get_mut(description) {
            Some(attribute) => attribute.values.extend_from_slice(values),
            None => entry.attributes.push(Attribute::new(description.clone(), values.clone())),
        }
        Ok(())
    }

    fn delete(&self, entry: &mut Entry) -> Result<(), ModifyError> {
        let Modification { description, values, .. } = self.modification;
        let Some(attribute) = entry.get_mut(description) else {
            return Err(ModifyError::NoSuchAttribute { attribute: self.name() });
        };
        if values.is_empty() {
            entry.remove(description);
            return Ok(());
        }
        // A value that is listed twice counts as missing the second time.
        let keys = self.keys()?;
        let hashed = (keys.len() > LINEAR_VALUES).then(|| keys.iter().cloned().collect::<HashSet<_>>());
        let mut found: HashSet<Vec<u8>> = HashSet::with_capacity(keys.len());
        let mut scratch = Vec::new();
        attribute.values.retain(|value| {
            if !self.stored_key(value, &keys, &mut scratch) {
                return true;
            }
            let given = hashed.as_ref().map_or_else(|| keys.contains(&scratch), |hashed| hashed.contains(&scratch));
            // If the entry has duplicates, which the schema forbids, remove only the first.
            !(given && found.insert(scratch.clone()))
        });
        let emptied = attribute.values.is_empty();
        if let Some(index) = keys.iter().position(|key| !found.remove(key)) {
            return Err(ModifyError::NoSuchValue { attribute: self.name(), index: index + 1 });
        }
        if emptied {
            entry.remove(description);
        }
        Ok(())
    }

    /// Adds the given number to every value (RFC 4525 section 3).
    fn increment(&self, entry: &mut Entry) -> Result<(), ModifyError> {
        let Modification { description, values, .. } = self.modification;
        let not_integer = || ModifyError::NotInteger { attribute: self.name() };
        if self.attribute.syntax != Syntax::Integer {
            return Err(not_integer());
        }
        let [delta] = &**values else {
            return Err(ModifyError::NotOneIncrement { attribute: self.name() });
        };
        let Some(attribute) = entry.get_mut(description) else {
            return Err(ModifyError::NoSuchAttribute { attribute: self.name() });
        };
        for value in &mut attribute.values {
            let sum = increment::add_integers(value, delta).ok_or_else(not_integer)?;
            if sum.len() > increment::MAX_DIGITS {
                return Err(ModifyError::TooManyDigits { attribute: self.name(), limit: increment::MAX_DIGITS });
            }
            *value = sum;
        }
        Ok(())
    }

    /// Normalises the values of the modification.
    fn keys(&self) -> Result<Vec<Vec<u8>>, ModifyError> {
        let key = |(index, value): (usize, &Vec<u8>)| match self.rule() {
            None => Ok(value.clone()),
            Some(rule) => rule.normalize(value, self.schema).map_err(|source| ModifyError::InvalidValue {
                attribute: self.name(),
                index: index + 1,
                source,
            }),
        };
        self.modification.values.iter().enumerate().map(key).collect()
    }

    /// Returns [`Step::keys`], or an error if two of them are equal.
    fn distinct_keys(&self) -> Result<Vec<Vec<u8>>, ModifyError> {
        let keys = self.keys()?;
        let twice = if keys.len() <= LINEAR_VALUES {
            (1..keys.len()).find(|index| keys[..*index].contains(&keys[*index]))
        } else {
            let mut seen = HashSet::with_capacity(keys.len());
            keys.iter().position(|key| !seen.insert(key))
        };
        match twice {
            Some(index) => Err(ModifyError::ValueExists { attribute: self.name(), index: index + 1 }),
            None => Ok(keys),
        }
    }

    /// Normalises a stored value into `key`. Returns false if it is invalid and so equals nothing,
    /// or if it plainly has none of the `wanted` keys.
    fn stored_key(&self, value: &[u8], wanted: &[Vec<u8>], key: &mut Vec<u8>) -> bool {
        key.clear();
        match self.rule() {
            Some(rule) if wanted.len() <= LINEAR_VALUES && !rule.may_have_key(value, wanted, self.schema, key) => false,
            Some(rule) => rule.normalize_into(value, self.schema, key).is_ok(),
            None => {
                key.extend_from_slice(value);
                true
            }
        }
    }

    /// Returns the equality rule. Without one, values are compared as bytes.
    fn rule(&self) -> Option<MatchingRule> {
        self.attribute.equality
    }

    fn name(&self) -> String {
        self.modification.description.to_text(self.schema).unwrap_or_else(|| self.attribute.name().to_owned())
    }
}

#[cfg(test)]
mod tests;
