//! Changes the attributes of an existing entry, for a client or to update a reference.

use super::batch::Batch;
use super::context::Context;
use super::modify_large::{self, LargeChange};
use super::recording::Changed;
use super::relax;
use super::validate::{self, modify_error};
use crate::access::{Rights, Table};
use crate::command::PROTOCOL_LEVEL;
use crate::error::{OpError, OpErrorKind, Stop};
use crate::history::Cause;
use crate::settings::PHOTOS_LEVEL;
use crate::tree::name;
use crate::tree::out_of_line::{self, Large};
use crate::tree::stored::{self, Loaded};
use bindery_model::SchemaViolation;
use bindery_model::dn::{Dn, Rdn};
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::modify::{Leniency, ModOp, Modification, apply_leniently};
use bindery_model::schema::{AttrId, AttributeType, ObjectClassId, Schema};

/// The size to which an account can grow an entry, about two million members. A delete reads the
/// whole entry into memory on every node, and again at each start if that has killed the node.
const GROWN_BYTES_MAX: u64 = 128 << 20;
/// The work on stored values that the modifies of an account may cause with one log entry. Other
/// writes wait for up to a second.
pub(super) const COMPARED_BYTES_MAX: usize = 256 << 20;
/// The attributes with options that an account can give to an entry. The schema limits the others.
/// Each step of a modify looks through all of them.
const TAGGED_MAX: usize = 1_000;

/// Counts the descriptions that have options.
pub(super) fn tagged<'a>(descriptions: impl IntoIterator<Item = &'a AttributeDescription>) -> usize {
    descriptions.into_iter().filter(|own| !own.options.is_empty()).count()
}

pub(super) fn require_few_tagged(count: usize) -> Result<(), OpError> {
    if count > TAGGED_MAX {
        let what = format!("only the administrator can give an entry more than {TAGGED_MAX} attributes with options");
        return Err(OpError::new(OpErrorKind::AdminLimitExceeded, what));
    }
    Ok(())
}

/// A modification that has been computed but not written.
pub(super) struct Rewrite {
    id: u64,
    pub(super) old: Loaded,
    pub(super) entry: Entry,
    /// The attributes in `entry` that a step names.
    pub(super) in_line: Vec<AttrId>,
    pub(super) large: Vec<LargeChange>,
    /// See [`relax::overrides`].
    overrides: Vec<Attribute>,
}

impl Rewrite {
    /// Applies `steps` to a copy of the entry. See [`apply_leniently`] for `budget_bytes`.
    pub(super) fn decide(
        batch: &Batch,
        id: u64,
        mut old: Loaded,
        mut steps: Vec<Modification>,
        leniency: Leniency,
        budget_bytes: Option<&mut usize>,
    ) -> Result<Rewrite, Stop> {
        let large = modify_large::decide(batch, id, &mut old, &steps, leniency)?;
        steps.retain(|step| old.large.iter().all(|(own, _)| *own != step.description));
        // Values that are about to be replaced may have megabytes.
        let copy = |own: &Attribute| match steps.iter().find(|step| step.description == own.description) {
            Some(first) if first.op == ModOp::Replace => Attribute::new(own.description.clone(), Vec::new()),
            _ => own.clone(),
        };
        let mut entry = Entry { attributes: old.entry.attributes.iter().map(copy).collect() };
        let in_line = steps.iter().map(|step| step.description.id).collect();
        apply_leniently(&mut entry, steps, &batch.config.schema, leniency, budget_bytes).map_err(modify_error)?;
        Ok(Rewrite { id, old, entry, in_line, large, overrides: Vec::new() })
    }

    /// Applies the relax control to a request that names the attributes `given`. A requester that
    /// manages the entry may also change its structural class.
    pub(super) fn relax(
        &mut self,
        batch: &mut Batch,
        given: &[AttributeDescription],
        rights: &Table,
    ) -> Result<(), Stop> {
        let (schema, operational) = (batch.config.schema.clone(), batch.operational);
        self.overrides = relax::overrides(given.iter(), &self.entry, rights, &schema)?;
        let uuids = self.overrides.iter().filter(|own| operational.is_uuid(own.description.id));
        batch.require_free_uuids(uuids.flat_map(|own| &own.values), Some(self.id))?;
        if rights.entry.has(Rights::MANAGE) {
            let class = structural_class(batch, self.id, &self.old, &self.entry, &self.large)?;
            operational.set_structural(&mut self.entry, schema.object_class_by_id(class).map_or("", |own| own.name()));
        }
        Ok(())
    }

    /// Checks the result against the entry's RDN and the schema.
    pub(super) fn validate(&self, batch: &Batch) -> Result<(), Stop> {
        if let Some(rdn) = stored_leaf_rdn(&self.old.rdn)? {
            validate::require_rdn_values(&self.entry, &rdn, &batch.config.schema)?;
        }
        check_changed(batch, self.id, &self.old, &self.entry, &self.large)
    }

    /// Refuses to grow the entry beyond [`GROWN_BYTES_MAX`].
    pub(super) fn require_bounded(&self) -> Result<(), OpError> {
        // One request and the limit of the record bound any other entry.
        if self.old.large.is_empty() {
            return Ok(());
        }
        let bytes = |entry: &Entry, large: &[Large]| {
            let in_line = entry.attributes.iter().flat_map(|own| &own.values).map(|value| value.len() as u64);
            in_line.chain(large.iter().map(|(_, size)| size.bytes)).sum::<u64>()
        };
        let mut kept = self.old.large.clone();
        modify_large::resize(&mut kept, &self.large);
        if bytes(&self.entry, &kept) > GROWN_BYTES_MAX.max(bytes(&self.old.entry, &self.old.large)) {
            let what = format!("only the administrator can make an entry larger than {} MiB", GROWN_BYTES_MAX >> 20);
            return Err(OpError::new(OpErrorKind::AdminLimitExceeded, what));
        }
        Ok(())
    }

    /// Refuses to give the entry more than [`TAGGED_MAX`] attributes with options.
    pub(super) fn require_few_options(&self) -> Result<(), OpError> {
        let count = |entry: &Entry| tagged(entry.attributes.iter().map(|own| &own.description));
        let now = count(&self.entry);
        if now > count(&self.old.entry) {
            require_few_tagged(now + tagged(self.old.large.iter().map(|(description, _)| description)))?;
        }
        Ok(())
    }

    /// Writes the entry, or refuses it before the first write if it is too large. `repair` is the
    /// log index of the rename or deletion that has caused the change.
    pub(super) fn write(self, batch: &mut Batch, context: &Context, repair: Option<u64>) -> Result<(), Stop> {
        let Rewrite { id, old, mut entry, large, overrides, .. } = self;
        batch.touch(context, &mut entry);
        relax::prevail(overrides, &mut entry);
        entry.arrange(&batch.config.schema);
        let mut kept = old.large.clone();
        modify_large::resize(&mut kept, &large);
        let encoded =
            stored::encode_partly(batch.config.layout(), old.parent, &old.rdn, (&entry, &old.undecoded), &kept)?;

        batch.change_indexes_large(id, &old, &entry, &large)?;
        batch.put_entry(id, &encoded, &entry, &old.taken_in)?;
        batch.put_values(&large)?;
        let (cause, caused_by) = repair.map_or((Cause::Request, 0), |index| (Cause::Reference, index));
        let changed = Changed { id, old: Some(&old), new: Some(&entry), large: &large, old_dn: None, cause, caused_by };
        Ok(batch.record_change(context, changed)?)
    }
}

/// Parses the RDN text of a stored entry. For a suffix, which stores its whole DN, returns the
/// first RDN.
pub(crate) fn stored_leaf_rdn(rdn: &str) -> Result<Option<Rdn>, OpError> {
    let dn = Dn::parse(rdn).map_err(name::name_error)?;
    Ok(dn.rdn().cloned())
}

/// Checks `new` against the schema and returns its structural class. Skips the values of unchanged
/// attributes, because a schema change never invalidates stored values.
fn check_against(
    batch: &Batch,
    old: &Entry,
    new: &Entry,
    undecoded: &[AttrId],
) -> Result<ObjectClassId, SchemaViolation> {
    let schema = &*batch.config.schema;
    let structural = schema.check_structure(new, undecoded)?;
    let mut next = 0;
    for attribute in &new.attributes {
        let covers = |other: &Attribute| {
            if other == attribute {
                return true;
            }
            // Removing some DNs cannot make the others invalid. Other values can name a definition
            // that has been dropped, and every version must refuse those alike.
            let mut before = other.values.iter();
            !attribute.values.is_empty()
                && schema.attribute_by_id(other.description.id).is_some_and(|own| own.syntax.is_dn_valued())
                && attribute.values.iter().all(|value| before.any(|own| own == value))
        };
        let before = old.get_from(&attribute.description, &mut next);
        if before.is_some_and(covers) {
            continue;
        }
        let Some(attribute_type) = schema.attribute_by_id(attribute.description.id) else {
            return Err(SchemaViolation::UnknownAttribute(attribute.description.id.0));
        };
        let is_extended = |old| gains_one_valid_dn(schema, attribute_type, old, attribute);
        if batch.state.feature_level < PHOTOS_LEVEL || !before.is_some_and(is_extended) {
            schema.check_values(attribute_type, attribute)?;
        }
    }
    Ok(structural)
}

/// Recognises a new member of a group without normalising the others.
fn gains_one_valid_dn(schema: &Schema, kind: &AttributeType, old: &Attribute, new: &Attribute) -> bool {
    let (Some(rule), Some([added])) = (kind.equality, new.values.strip_prefix(&old.values[..])) else { return false };
    let mut scratch = Vec::new();
    let is_new = |key: Vec<u8>| !old.values.iter().any(|value| rule.has_key(value, &key, schema, &mut scratch));
    kind.syntax.is_dn_valued()
        && !kind.single_value
        && kind.syntax.validate(added).is_ok()
        && rule.normalize(added, schema).is_ok_and(is_new)
}

/// Checks the modified `entry` against the schema, together with the pending out-of-line
/// `changes`, and returns its structural class.
fn structural_class(
    batch: &Batch,
    id: u64,
    loaded: &Loaded,
    entry: &Entry,
    changes: &[LargeChange],
) -> Result<ObjectClassId, Stop> {
    let (schema, undecoded) = (&*batch.config.schema, loaded.undecoded.ids());
    let structural = if loaded.large.is_empty() {
        check_against(batch, &loaded.entry, entry, undecoded)
    } else if batch.state.feature_level >= PROTOCOL_LEVEL {
        // Both entries get the same stand-in, so its value is not checked.
        let stand_in = |_: &AttributeDescription| Ok(vec![Vec::new()]);
        let old = modify_large::represented(&loaded.entry, &loaded.large, &[], stand_in)?;
        check_against(batch, &old, &modify_large::represented(entry, &loaded.large, changes, stand_in)?, undecoded)
    } else {
        // At this level, `load_partly` has decoded every attribute of such an entry.
        let first = |own: &AttributeDescription| out_of_line::read(&batch.txn, &out_of_line::prefix(id, own), 1);
        let whole = modify_large::represented(entry, &loaded.large, changes, first)?;
        schema.check_entry(&whole).map(|checked| checked.structural)
    };
    Ok(structural.map_err(validate::schema_error)?)
}

/// Works like [`structural_class`], which must not change (RFC 4512 2.4.2).
pub(crate) fn check_changed(
    batch: &Batch,
    id: u64,
    loaded: &Loaded,
    entry: &Entry,
    changes: &[LargeChange],
) -> Result<(), Stop> {
    let schema = &*batch.config.schema;
    let class = schema.object_class_by_id(structural_class(batch, id, loaded, entry, changes)?);
    let Some(before) = batch.operational.structural(entry) else {
        return Ok(());
    };
    if schema.object_class(before).map(|class| class.id) != class.map(|class| class.id) {
        return Err(OpError::new(
            OpErrorKind::ObjectClassModsProhibited,
            format!(
                "the structural object class cannot change from {} to {}",
                String::from_utf8_lossy(before),
                class.map_or("none", |class| class.name())
            ),
        )
        .into());
    }
    Ok(())
}
