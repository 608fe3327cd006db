//! Decides which values of an entry a modify decodes.
//!
//! Most modifies change one attribute of dozens. The others stay in their stored form. Both the
//! old and the new entry have only placeholders for them, so every comparison finds them
//! unchanged. A check that reads an unchanged attribute must therefore list it here. One that
//! needs only the types can ask `Loaded::undecoded`.

use super::batch::Batch;
use super::context::Context;
use super::password;
use crate::error::DirectoryError;
use crate::index::keys;
use crate::tree::name::Name;
use crate::tree::stored::{self, Loaded};
use bindery_model::modify::Modification;
use bindery_model::schema::AttrId;
use smallvec::SmallVec;

/// A modify with more steps gains little, and would make the list of its attributes slow.
pub(crate) const STEPS_MAX: usize = 16;

/// Loads an entry with the values that `steps` and their checks need.
pub(super) fn load(
    batch: &Batch,
    context: &Context,
    (id, name): (u64, &Name),
    steps: &[Modification],
) -> Result<Loaded, DirectoryError> {
    let (config, schema) = (&*batch.config, &*batch.config.schema);
    let mut needed: SmallVec<AttrId, { 2 * STEPS_MAX }> = steps.iter().map(|step| step.description.id).collect();
    if steps.len() > STEPS_MAX || context.leniency.relaxed || password::is_concerned(schema, &needed) {
        return stored::load(&batch.txn, id);
    }
    needed.extend(batch.operational.always_changed());
    // An index keeps a key as long as any subtype has a value with it.
    for (index, _) in keys::concerned(&config.indexes, &needed, schema) {
        needed.extend_from_slice_copy(schema.subtypes(index.attribute));
    }
    needed.extend(batch.operational.always_read().chain(schema.object_class_attribute()));
    let naming = name.dn.rdn().into_iter().flat_map(|rdn| rdn.avas());
    needed.extend(naming.filter_map(|ava| schema.attribute_id(ava.attribute().as_bytes())));
    // An entry that enters a domain must claim all its unique values.
    needed.extend(config.unique.attributes().flat_map(|own| schema.subtypes(own)).copied());
    let is_filtered = |id| config.unique.domains.iter().any(|domain| domain.looks_at(id));
    stored::load_partly(&batch.txn, id, config.layout(), |id| needed.contains(&id) || is_filtered(id))
}
