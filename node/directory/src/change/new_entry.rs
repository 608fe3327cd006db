//! Builds and checks a new entry, for adds and for loads.

use super::operational::Operational;
use super::{relax, validate};
use crate::command::Add;
use crate::error::{OpError, OpErrorKind};
use crate::settings::Settings;
use crate::tree::description::{attribute_type, parse_description};
use crate::tree::name::Name;
use crate::tree::naming_context::NamingContext;
use bindery_model::conformance::Structure;
use bindery_model::entry::{Attribute, AttributeDescription, Entry, Value};
use bindery_model::modify::Leniency;
use bindery_model::schema::{AttributeType, Schema};
use std::fmt::Write as _;

/// Returns the naming context that a new entry belongs to.
pub(crate) fn naming_context<'s>(settings: &'s Settings, name: &Name) -> Result<&'s NamingContext, OpError> {
    if name.norm.is_root() {
        return Err(OpError::new(OpErrorKind::UnwillingToPerform, "the root DSE cannot be added"));
    }
    settings.naming_context_of(&name.norm).ok_or_else(|| {
        OpError::new(OpErrorKind::NoGlobalSuperiorKnowledge, format!("no naming context holds {}", name.dn))
    })
}

/// The source of an entry, which decides whether it may contain server-maintained attributes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// An LDAP add. Server-maintained attributes are refused.
    Client,
    /// An LDAP add with the relax control, which allows some of them.
    Relaxed,
    /// A load, possibly of a dump. Server-maintained attributes are kept, except for [`DERIVED`].
    Load,
}

impl Origin {
    pub(crate) fn of(leniency: Leniency) -> Origin {
        if leniency.relaxed { Origin::Relaxed } else { Origin::Client }
    }
}

/// Derived attributes, which a load drops from its input.
///
/// `structuralObjectClass` is not listed. Its value is overwritten in place, so that loading a
/// dump and dumping it again gives the same output.
const DERIVED: [&str; 5] = ["entryDN", "hasSubordinates", "numSubordinates", "subschemaSubentry", "contextCSN"];

/// Builds an entry from the `given` attributes, checks it against the schema and sets its
/// `structuralObjectClass`.
pub(crate) fn checked<'a, V: Value<'a>>(
    origin: Origin,
    schema: &'a Schema,
    operational: &Operational,
    spelled: &mut Spelled,
    name: &Name,
    given: impl Iterator<Item = (impl AsRef<str>, Vec<V>)>,
) -> Result<Entry<V>, OpError> {
    let mut entry = build(origin, schema, spelled, name, given)?;
    let checked = schema.check_next_entry(&entry, &mut spelled.structure).map_err(validate::schema_error)?;
    let class = schema.object_class_by_id(checked.structural);
    operational.set_structural(&mut entry, class.map(|class| class.name()).unwrap_or_default());
    Ok(entry)
}

/// Returns the attribute descriptions and values of `add`.
pub(crate) fn given(add: Add) -> impl Iterator<Item = (String, Vec<Vec<u8>>)> {
    add.attributes.into_iter().map(|given| (given.description, given.values))
}

/// Enough capacity for the attributes of most entries.
const ATTRIBUTES_CAPACITY: usize = 48;

/// Builds an entry from the `given` attributes and adds any missing RDN values.
pub(crate) fn build<'a, V: Value<'a>>(
    origin: Origin,
    schema: &Schema,
    spelled: &mut Spelled,
    name: &Name,
    given: impl Iterator<Item = (impl AsRef<str>, Vec<V>)>,
) -> Result<Entry<V>, OpError> {
    let mut entry = Entry { attributes: Vec::with_capacity(ATTRIBUTES_CAPACITY) };
    // A 64-bit Bloom filter of the types seen so far. It avoids most scans for duplicates.
    let mut marks = 0_u64;
    spelled.begin();
    for (text, values) in given {
        let text = text.as_ref();
        let description = spelled.parse(text, schema)?;
        let attribute = attribute_type(&description, schema)?;
        if values.is_empty() {
            return Err(OpError::new(OpErrorKind::Protocol, format!("attribute {} has no value", attribute.name())));
        }
        match origin {
            Origin::Client | Origin::Relaxed => relax::refuse_unmodifiable(attribute, origin == Origin::Relaxed)?,
            Origin::Load if is_derived(attribute) => continue,
            Origin::Load => {}
        }
        let mark = 1 << (description.id.0 % 64);
        if marks & mark != 0 && entry.get(&description).is_some() {
            return Err(OpError::new(OpErrorKind::AttributeOrValueExists, format!("attribute {text} is given twice")));
        }
        marks |= mark;
        entry.attributes.push(Attribute::new(description, values));
    }
    if let Some(rdn) = name.dn.rdn() {
        validate::add_rdn_values(&mut entry, rdn, schema)?;
    }
    Ok(entry)
}

fn is_derived(attribute: &AttributeType) -> bool {
    attribute.is_operational() && DERIVED.iter().any(|name| attribute.name().eq_ignore_ascii_case(name))
}

/// Enough capacity for most RDNs.
const RDN_CAPACITY: usize = 48;

/// Returns the RDN text to store in an entry. A suffix entry stores its whole DN.
pub(crate) fn stored_rdn(settings: &Settings, name: &Name) -> String {
    match settings.naming_context_of(&name.norm) {
        Some(context) if context.norm == name.norm => name.dn.to_string(),
        _ => {
            let mut text = String::with_capacity(RDN_CAPACITY);
            if let Some(rdn) = name.dn.rdn() {
                let _ = write!(text, "{rdn}"); // Writing to a `String` cannot fail.
            }
            text
        }
    }
}

/// Caches the parsed attribute descriptions of the previous entry.
///
/// Consecutive entries usually list the same descriptions in the same order, and comparing the
/// text is faster than parsing it.
#[derive(Default)]
pub(crate) struct Spelled {
    known: Vec<(String, AttributeDescription)>,
    /// The position of the next description in the current entry.
    next: usize,
    /// The object classes and attribute types of the last entry that passed the schema check.
    pub(crate) structure: Structure,
}

impl Spelled {
    /// Descriptions beyond this position are not cached.
    const CACHED_MAX: usize = 128;

    /// Starts the next entry.
    pub(crate) fn begin(&mut self) {
        self.next = 0;
    }

    /// Calls [`parse_description`] on a cache miss. Every call must pass the same schema.
    pub(crate) fn parse(&mut self, text: &str, schema: &Schema) -> Result<AttributeDescription, OpError> {
        let at = self.next;
        self.next += 1;
        if let Some((known, description)) = self.known.get(at)
            && known == text
        {
            return Ok(description.clone());
        }
        let description = parse_description(text, schema)?;
        if at < Self::CACHED_MAX {
            self.known.truncate(at);
            self.known.push((text.to_owned(), description.clone()));
        }
        Ok(description)
    }
}
