//! The order of a sorted search, as keys that sort bytewise.
//!
//! A key has one part for each sort key of the request, and ends with the entry's id. A part is
//! [`PRESENT`], the least value with each 00 escaped as 00 ff, and 00 00. Without a value it is
//! [`ABSENT`]. A reversed part has all its bits inverted. No part or key is a prefix of another.

use crate::access::{Rights, Table};
use crate::error::{OpError, OpErrorKind};
use crate::index::IndexTypes;
use crate::index::keys::{has_same_keys, ordering_kind};
use crate::index::record::{Kind, ORDERED_MAX};
use crate::state::view::ReadView;
use bindery_model::entry::AttributeDescription;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};
use bindery_store::TreeId;

const PRESENT: u8 = 1;
/// A missing value is larger than all others (RFC 2891 2.2).
const ABSENT: u8 = 2;
/// Keeps a key, and so a cookie, within a few KiB. slapd allows five.
const KEYS_MAX: usize = 8;

/// One sort key of a request (RFC 2891 1.1).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SortKey {
    pub attribute: Vec<u8>,
    /// Replaces the attribute's own rule.
    pub rule: Option<Vec<u8>>,
    pub reverse: bool,
}

#[derive(Debug)]
struct Part {
    test: AttributeTest,
    rule: MatchingRule,
    reverse: bool,
}

impl Part {
    fn new(key: &SortKey, schema: &Schema) -> Result<Part, OpError> {
        let name = key.attribute.escape_ascii();
        let description = AttributeDescription::parse(&key.attribute, schema).ok();
        let Some((attribute, options)) =
            description.and_then(|own| Some((schema.attribute_by_id(own.id)?, own.options)))
        else {
            return Err(OpError::new(
                OpErrorKind::NoSuchAttribute,
                format!("cannot sort by {name}: there is no such attribute type"),
            ));
        };
        let rule = match &key.rule {
            Some(rule) => MatchingRule::from_name_or_oid(rule),
            // Names have no ordering rule, but address books sort by them without giving one.
            None => attribute.ordering.or(attribute.equality),
        };
        let rule = rule.filter(|rule| rule.has_order()).ok_or_else(|| {
            let why = format!("cannot sort by {name}: name an ordering rule, such as caseIgnoreOrderingMatch");
            OpError::new(OpErrorKind::InappropriateMatching, why)
        })?;
        Ok(Part {
            test: AttributeTest { options, ..AttributeTest::of(attribute.id, schema) },
            rule,
            reverse: key.reverse,
        })
    }

    fn write(&self, value: Option<&[u8]>, out: &mut Vec<u8>) {
        let start = out.len();
        match value {
            None => out.push(ABSENT),
            Some(value) => {
                out.push(PRESENT);
                // An index orders values only by this many bytes.
                for &byte in value.iter().take(ORDERED_MAX) {
                    out.push(byte);
                    out.extend((byte == 0).then_some(0xff));
                }
                out.extend([0, 0]);
            }
        }
        if self.reverse {
            out[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

/// The sort keys of a request, resolved against a schema. There is at least one.
#[derive(Debug)]
pub(crate) struct Order(Vec<Part>);

impl Order {
    /// An error comes with the index of the key that has caused it.
    pub(super) fn new(keys: &[SortKey], schema: &Schema) -> Result<Order, (OpError, usize)> {
        if !(1..=KEYS_MAX).contains(&keys.len()) {
            let why = format!("a search can be sorted by 1 to {KEYS_MAX} keys");
            return Err((OpError::new(OpErrorKind::UnwillingToPerform, why), KEYS_MAX));
        }
        let parts = keys.iter().enumerate().map(|(at, key)| Part::new(key, schema).map_err(|error| (error, at)));
        parts.collect::<Result<_, _>>().map(Order)
    }

    /// Replaces `key` with that of entry `id`, and returns the number of values examined. Only
    /// values that the client may both search and read count, since cookies contain keys.
    pub(crate) fn write_key(
        &self,
        id: u64,
        values: &dyn EntryValues,
        rights: &Table,
        schema: &Schema,
        key: &mut Vec<u8>,
    ) -> u64 {
        key.clear();
        let (mut form, mut looks) = (Vec::new(), 0);
        for part in &self.0 {
            let mut least: Option<Vec<u8>> = None;
            values.any_value(&part.test, &mut |attribute, value| {
                looks += 1;
                form.clear();
                let is_readable = values.is_readable(attribute, &part.test.options)
                    && rights.variants(attribute).all(|own| own.has(Rights::READ) || !own.has(Rights::SEARCH));
                if is_readable
                    && part.rule.ordering_key_into(value, schema, &mut form).is_ok()
                    && least.as_ref().is_none_or(|least| form < *least)
                {
                    least = Some(std::mem::take(&mut form));
                }
                false
            });
            part.write(least.as_deref(), key);
        }
        key.extend(id.to_be_bytes());
        looks
    }

    pub(super) fn mentions(&self, id: AttrId) -> bool {
        self.0.iter().any(|part| part.test.has_id(id))
    }

    pub(super) fn is_reversed(&self) -> bool {
        self.0[0].reverse
    }

    /// Returns the first part of the keys of entries whose least value has this normal form.
    pub(super) fn first_part(&self, form: &[u8]) -> Vec<u8> {
        let mut part = Vec::new();
        self.0[0].write(Some(form), &mut part);
        part
    }

    /// Works like [`Self::first_part`] for a value from a request.
    pub(super) fn first_part_of(&self, value: &[u8], schema: &Schema) -> Option<Vec<u8>> {
        // An address book that starts at the top asks for the empty string.
        let form = if value.is_empty() { Vec::new() } else { self.0[0].rule.ordering_key(value, schema).ok()? };
        Some(self.first_part(&form))
    }

    /// Returns a prefix that all keys with a value in their first part have.
    pub(super) fn with_value(&self) -> Vec<u8> {
        vec![if self.is_reversed() { !PRESENT } else { PRESENT }]
    }

    /// Returns the normal form in the first part of `key`, if it has a whole one.
    pub(super) fn first_value(&self, key: &[u8]) -> Option<Vec<u8>> {
        let mut bytes = key.iter().map(|byte| if self.is_reversed() { !byte } else { *byte });
        bytes.next().filter(|mark| *mark == PRESENT)?;
        let mut value = Vec::new();
        loop {
            match bytes.next()? {
                0 if bytes.next()? == 0 => return Some(value),
                byte => value.push(byte),
            }
        }
    }

    /// Returns the index that lists every entry under the value of its first part.
    pub(super) fn index(&self, view: &ReadView) -> Option<(TreeId, Kind)> {
        let Part { test, rule, .. } = &self.0[0];
        let attribute = view.schema().attribute_by_id(test.named?)?;
        let ready = |types| view.indexes().ready(attribute.id, types);
        if view.config.virtuals.get(attribute.id).is_some() {
            return None;
        }
        let ordered = ready(IndexTypes::ORDERING).filter(|_| attribute.ordering == Some(*rule));
        let equal =
            || ready(IndexTypes::EQUALITY).filter(|_| attribute.equality.is_some_and(|own| has_same_keys(own, *rule)));
        ordered.map(|tree| (tree, ordering_kind(attribute))).or_else(|| Some((equal()?, Kind::Equality)))
    }
}
