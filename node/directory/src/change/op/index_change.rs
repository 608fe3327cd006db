//! Defines and drops indexes. `index_build` fills a new index incrementally.

use crate::access::Identity;
use crate::change::batch::{Batch, require_bootstrapped};
use crate::change::context::Context;
use crate::command::{Command, Done, IndexChange, Operation};
use crate::error::{self, OpError, OpErrorKind, Stop};
use crate::index::definition::{Index, Indexes};
use crate::index::keys;
use crate::index::types::IndexTypes;
use crate::state::meta;
use crate::state::view::ReadView;
use crate::tree::tables::{self, FIRST_ENTRY_ID, ID2ENTRY, META};
use bindery_model::schema::{AttributeType, Schema};
use bindery_store::TreeId;
use std::sync::Arc;

/// The maximum number of indexed attributes. Every change to an entry has to consider each of
/// them.
pub const INDEXES_MAX: usize = 1_000;

/// Builds the command that adds the index `types` on `attribute`.
///
/// # Errors
/// Fails if access is denied, if the attribute is undefined or computed, or if its matching rules
/// support none of `types`.
pub fn prepare_add(
    view: &ReadView,
    identity: &Identity,
    attribute: &str,
    types: IndexTypes,
) -> Result<Command, OpError> {
    let change = prepare(view, identity, attribute, types)?;
    let attribute = wanted(view.schema(), &change)?.0;
    if view.config.virtuals.get(attribute.id).is_some() {
        let what = format!("{} is computed when it is asked for and cannot have an index", attribute.name());
        return Err(OpError::new(OpErrorKind::UnwillingToPerform, what));
    }
    Ok(Command::new(identity, Operation::IndexAdd(change)))
}

/// Returns those of `types` that `attribute` supports and does not have yet.
///
/// # Errors
/// Fails if the attribute is undefined, or if its matching rules support none of `types`.
pub fn missing(view: &ReadView, attribute: &str, types: IndexTypes) -> Result<IndexTypes, OpError> {
    let (attribute, supported) = wanted(view.schema(), &prepare(view, &Identity::Admin, attribute, types)?)?;
    Ok(supported.without(view.indexes().find(attribute.id).map(|index| index.maintained()).unwrap_or_default()))
}

/// Builds the command that drops the index `types` on `attribute`.
///
/// # Errors
/// Fails if access is denied, if the attribute is undefined or unique, or if its matching rules
/// support none of `types`.
pub fn prepare_drop(
    view: &ReadView,
    identity: &Identity,
    attribute: &str,
    types: IndexTypes,
) -> Result<Command, OpError> {
    let change = prepare(view, identity, attribute, types)?;
    view.config.unique.refuse_drop(wanted(view.schema(), &change)?.0)?;
    Ok(Command::new(identity, Operation::IndexDrop(change)))
}

fn prepare(view: &ReadView, identity: &Identity, attribute: &str, types: IndexTypes) -> Result<IndexChange, OpError> {
    identity.require_admin("change indexes")?;
    let change = IndexChange { attribute: attribute.to_owned(), types: u32::from(types.bits()) };
    wanted(view.schema(), &change)?;
    Ok(change)
}

/// Returns the attribute of `change` and the requested types that its matching rules support.
pub(crate) fn wanted<'a>(schema: &'a Schema, change: &IndexChange) -> Result<(&'a AttributeType, IndexTypes), OpError> {
    let attribute = schema.attribute(&change.attribute).ok_or_else(|| {
        OpError::new(OpErrorKind::UndefinedAttributeType, format!("attribute type {} is not defined", change.attribute))
    })?;
    let types = u8::try_from(change.types).ok().and_then(IndexTypes::from_bits).unwrap_or_default();
    let supported = keys::supported(attribute, types);
    if supported.is_empty() {
        return Err(OpError::new(
            OpErrorKind::InappropriateMatching,
            format!("the matching rules of {} allow none of these indexes", attribute.name()),
        ));
    }
    Ok((attribute, supported))
}

pub(crate) fn add(batch: &mut Batch, context: &Context, change: IndexChange) -> Result<Done, Stop> {
    context.require_admin("change indexes")?;
    require_bootstrapped(batch)?;
    let (attribute, types) = wanted(&batch.config.schema, &change)?;
    let attribute = attribute.id;
    if batch.config.indexes.find(attribute).is_none() && batch.config.indexes.iter().count() >= INDEXES_MAX {
        return Err(OpError::new(
            OpErrorKind::AdminLimitExceeded,
            format!("at most {INDEXES_MAX} attributes have indexes"),
        )
        .into());
    }
    let nothing_to_build = batch.is_without_entries()?;
    let mut next_tree = batch.state.next_tree;
    let mut new_tree = || {
        next_tree += 1;
        TreeId(next_tree - 1)
    };
    let mut index = batch.config.indexes.find(attribute).copied().unwrap_or_else(|| Index::new(attribute, new_tree()));
    let new = types.without(index.ready).without(index.building);
    if new.is_empty() {
        return Ok(Done { more: !index.building.is_empty(), ..Done::default() });
    }
    if nothing_to_build {
        index.ready = index.ready.or(new);
    } else {
        // This restarts any build in progress. Adding an existing posting again is harmless.
        index.building = index.building.or(new);
        index.removed.get_or_insert_with(new_tree);
        (index.next_id, index.begun) = (FIRST_ENTRY_ID, context.position.index);
    }
    batch.state.next_tree = next_tree;
    batch.put_index(index)?;
    Ok(Done { more: !index.building.is_empty(), ..Done::default() })
}

pub(crate) fn drop(batch: &mut Batch, context: &Context, change: IndexChange) -> Result<Done, Stop> {
    context.require_admin("change indexes")?;
    require_bootstrapped(batch)?;
    let index =
        batch.config.schema.attribute(&change.attribute).and_then(|attribute| batch.config.indexes.find(attribute.id));
    let types = u8::try_from(change.types).ok().and_then(IndexTypes::from_bits).unwrap_or_default();
    let Some(index) = index.copied().filter(|index| index.maintained().without(types) != index.maintained()) else {
        return Err(OpError::new(
            OpErrorKind::NoSuchAttribute,
            format!("there is no such index on {}", change.attribute),
        )
        .into());
    };
    if let Some(attribute) = batch.config.schema.attribute_by_id(index.attribute) {
        batch.config.unique.refuse_drop(attribute)?;
    }
    let left = index.maintained().without(types);
    batch.remove_index(index)?;
    if left.is_empty() {
        return Ok(Done::default());
    }
    // Rebuild the remaining types in a new tree. That way the old tree can be deleted whole, which
    // costs only as much as freeing its pages.
    let tree = batch.state.next_tree;
    batch.state.next_tree += 2;
    let mut index = Index::new(index.attribute, TreeId(tree));
    if batch.is_without_entries()? {
        index.ready = left;
    } else {
        index.building = left;
        index.removed = Some(TreeId(tree + 1));
        (index.next_id, index.begun) = (FIRST_ENTRY_ID, context.position.index);
    }
    batch.put_index(index)?;
    Ok(Done { more: !index.building.is_empty(), ..Done::default() })
}

impl Batch {
    fn is_without_entries(&self) -> Result<bool, error::DirectoryError> {
        Ok(!self.txn.cursor(ID2ENTRY).seek_first()?)
    }

    /// Stores an index definition, replacing the attribute's previous one.
    pub(crate) fn put_index(&mut self, index: Index) -> Result<(), error::DirectoryError> {
        meta::save_index(&mut self.txn, &index)?;
        let mut list: Vec<Index> =
            self.config.indexes.iter().filter(|other| other.attribute != index.attribute).copied().collect();
        list.push(index);
        Arc::make_mut(&mut self.config).indexes = Arc::new(Indexes::new(list));
        Ok(())
    }

    fn remove_index(&mut self, index: Index) -> Result<(), error::DirectoryError> {
        self.txn.delete(META, &tables::index_key(index.tree))?;
        for tree in std::iter::once(index.tree).chain(index.removed) {
            self.deltas.forget(tree);
            self.txn.delete_tree(tree)?;
        }
        let list = self.config.indexes.iter().filter(|other| other.attribute != index.attribute).copied().collect();
        Arc::make_mut(&mut self.config).indexes = Arc::new(Indexes::new(list));
        Ok(())
    }
}
