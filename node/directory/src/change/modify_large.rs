//! Modifies out-of-line attributes value by value, without reading or writing the other values.

use super::batch::Batch;
use super::validate::modify_error;
use crate::command::LOCKS_LEVEL;
use crate::error::{DirectoryError, Stop};
use crate::index::definition::Index;
use crate::index::keys;
use crate::index::types::IndexTypes;
use crate::settings::PHOTOS_LEVEL;
use crate::tree::description::attribute_type;
use crate::tree::out_of_line::{self, Large};
use crate::tree::records::Records;
use crate::tree::stored::Loaded;
use crate::tree::tables::VALUES;
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::entry_codec::OutOfLine;
use bindery_model::modify::{Leniency, ModOp, Modification, ModifyError};
use bindery_model::schema::{AttrId, AttributeType, Schema};
use std::collections::BTreeMap;

/// The value under one key before and after the modify. `None` means absent.
struct Slot {
    stored: Option<Vec<u8>>,
    now: Option<Vec<u8>>,
}

/// The changes of one attribute that stays out of line.
pub(crate) struct LargeChange {
    pub(super) description: AttributeDescription,
    slots: BTreeMap<Vec<u8>, Slot>,
    size: OutOfLine,
}

/// Validates the steps on out-of-line attributes and returns the changes to those that stay out of
/// line.
///
/// If a step needs all values, or the attribute shrinks enough to move back inline, the attribute
/// is read into `loaded` instead. The caller then applies its steps there.
///
/// # Errors
/// Returns the usual refusals of a modify. Nothing has been written at that point.
pub(crate) fn decide(
    batch: &Batch,
    id: u64,
    loaded: &mut Loaded,
    steps: &[Modification],
    leniency: Leniency,
) -> Result<Vec<LargeChange>, Stop> {
    let mut changes = Vec::new();
    for (description, size) in loaded.large.clone() {
        let steps: Vec<&Modification> = steps.iter().filter(|step| step.description == description).collect();
        if steps.is_empty() {
            continue;
        }
        let attribute = attribute_type(&description, &batch.config.schema)?;
        let by_value = |step: &&Modification| matches!(step.op, ModOp::Add | ModOp::Delete) && !step.values.is_empty();
        if !attribute.single_value && !batch.config.layout().reads_whole(size) && steps.iter().all(by_value) {
            let mut change = LargeChange { description: description.clone(), slots: BTreeMap::new(), size };
            for step in steps {
                change.apply(batch, id, attribute, step, leniency)?;
            }
            if !out_of_line::comes_back(change.size) {
                changes.push(change);
                continue;
            }
        }
        loaded.take_in(&batch.txn, id, |own| *own == description)?;
    }
    Ok(changes)
}

impl LargeChange {
    fn apply(
        &mut self,
        batch: &Batch,
        id: u64,
        attribute: &AttributeType,
        step: &Modification,
        leniency: Leniency,
    ) -> Result<(), Stop> {
        let schema = &*batch.config.schema;
        let prefix = out_of_line::prefix(id, &self.description);
        let name = || self.description.to_text(schema).unwrap_or_else(|| attribute.name().to_owned());
        for (at, value) in step.values.iter().enumerate() {
            let index = at + 1;
            if let Some(Err(source)) = attribute.equality.map(|rule| rule.normalize(value, schema)) {
                return Err(modify_error(ModifyError::InvalidValue { attribute: name(), index, source }).into());
            }
            let key = out_of_line::key(&prefix, attribute, value, schema);
            let slot = match self.slots.entry(key) {
                std::collections::btree_map::Entry::Occupied(slot) => slot.into_mut(),
                std::collections::btree_map::Entry::Vacant(place) => {
                    let stored = batch.txn.record(VALUES, place.key(), <[u8]>::to_vec)?;
                    place.insert(Slot { now: stored.clone(), stored })
                }
            };
            match (step.op, slot.now.take()) {
                (ModOp::Add, None) => {
                    self.size.count += 1;
                    self.size.bytes += out_of_line::value_bytes(value);
                    slot.now = Some(value.clone());
                }
                (ModOp::Add, present @ Some(_)) if leniency.permissive => slot.now = present,
                (_, None) if leniency.permissive => {}
                (ModOp::Add, Some(_)) => {
                    return Err(modify_error(ModifyError::ValueExists { attribute: name(), index }).into());
                }
                (_, Some(gone)) => {
                    let (count, bytes) = (self.size.count, self.size.bytes);
                    let bytes = bytes.checked_sub(out_of_line::value_bytes(&gone));
                    let (Some(count), Some(bytes)) = (count.checked_sub(1), bytes) else {
                        let what = format!("entry {id}: fewer values of {} than there are", attribute.name());
                        return Err(DirectoryError::inconsistent(what).into());
                    };
                    self.size = OutOfLine { count, bytes };
                }
                (_, None) => {
                    return Err(modify_error(ModifyError::NoSuchValue { attribute: name(), index }).into());
                }
            }
        }
        Ok(())
    }

    pub(crate) fn attribute(&self) -> AttrId {
        self.description.id
    }

    /// Returns the added values, or `None` if there are none.
    pub(crate) fn added(&self) -> Option<Attribute> {
        self.values(|slot| slot.now.as_ref())
    }

    /// Returns the attribute with the values that it loses, if there are any.
    pub(super) fn removed(&self) -> Option<Attribute> {
        self.values(|slot| slot.stored.as_ref())
    }

    fn changed(&self) -> impl Iterator<Item = (&Vec<u8>, &Slot)> {
        self.slots.iter().filter(|(_, slot)| slot.stored != slot.now)
    }

    /// Returns the values that `pick` selects from the changed slots, or `None` if there are none.
    fn values(&self, pick: impl Fn(&Slot) -> Option<&Vec<u8>>) -> Option<Attribute> {
        let values: Vec<Vec<u8>> = self.changed().filter_map(|(_, slot)| pick(slot).cloned()).collect();
        (!values.is_empty()).then(|| Attribute::new(self.description.clone(), values))
    }
}

/// Copies the new sizes from `changes` into `large`.
pub(crate) fn resize(large: &mut [Large], changes: &[LargeChange]) {
    for (description, size) in large {
        if let Some(change) = changes.iter().find(|change| change.description == *description) {
            *size = change.size;
        }
    }
}

/// Returns `entry` with a stand-in for each attribute in `large`, for the schema check.
///
/// A stand-in holds the added values, or else those of `unchanged`. The stored values were checked
/// when they were added.
pub(crate) fn represented(
    entry: &Entry,
    large: &[Large],
    changes: &[LargeChange],
    unchanged: impl Fn(&AttributeDescription) -> Result<Vec<Vec<u8>>, DirectoryError>,
) -> Result<Entry, DirectoryError> {
    let mut entry = entry.clone();
    for (description, _) in large {
        let change = changes.iter().find(|change| change.description == *description);
        let added = change.and_then(LargeChange::added);
        let attribute = match added {
            Some(added) => added,
            None => Attribute::new(description.clone(), unchanged(description)?),
        };
        entry.attributes.push(attribute);
    }
    Ok(entry)
}

impl Batch {
    /// Writes the changed values. The caller must store the new sizes in the entry.
    pub(crate) fn put_values(&mut self, changes: &[LargeChange]) -> Result<(), DirectoryError> {
        for (key, slot) in changes.iter().flat_map(LargeChange::changed) {
            match &slot.now {
                Some(value) => self.txn.put(VALUES, key, value)?,
                None => {
                    self.txn.delete(VALUES, key)?;
                }
            }
        }
        Ok(())
    }

    /// Buffers the index changes of an entry that may have out-of-line attributes. `old` is the
    /// entry as loaded, and `new` holds its inline attributes after the change.
    ///
    /// Call this before [`Batch::put_values`], because it may read the old values.
    pub(crate) fn change_indexes_large(
        &mut self,
        id: u64,
        old: &Loaded,
        new: &Entry,
        changes: &[LargeChange],
    ) -> Result<(), DirectoryError> {
        let has_index = |(own, _): &Large| {
            keys::maintained(&self.config.indexes).any(|(index, _)| is_indexed(index, own, &self.config.schema))
        };
        if old.large.is_empty() || self.state.feature_level >= PHOTOS_LEVEL && !old.large.iter().any(has_index) {
            self.change_indexes(id, Some(&old.entry), Some(new));
            return Ok(());
        }
        let indexes = self.config.indexes.clone();
        let schema = self.config.schema.clone();
        for (index, types) in keys::maintained(&indexes) {
            let large = old.large.iter().filter(|(description, _)| is_indexed(index, description, &schema)).count();
            let in_line = [&old.entry, new].map(|entry| only_indexed(entry, index, &schema));
            let change = changes.iter().find(|change| is_indexed(index, &change.description, &schema));
            let unchanged = in_line[0] == in_line[1];
            match change {
                None if unchanged => {}
                Some(change) if unchanged && large == 1 && self.are_by_value(index, types, change) => {
                    // The unchanged values need not be read. No two values share a key, and the
                    // attribute remains present.
                    let types = types.without(IndexTypes::PRESENCE);
                    let [old, new] =
                        [change.values(|slot| slot.stored.as_ref()), change.values(|slot| slot.now.as_ref())].map(
                            |values| Entry {
                                attributes: in_line[0].attributes.iter().cloned().chain(values).collect(),
                            },
                        );
                    self.deltas.change_index(index, types, &schema, id, &old, &new);
                }
                _ => {
                    let [mut before, mut after] = in_line;
                    // A remaining value may share a key with a deleted one, so read them all.
                    for (description, _) in old.large.iter().filter(|(own, _)| is_indexed(index, own, &schema)) {
                        let [was, is] = self.whole_values(id, description, changes)?;
                        before.attributes.push(was);
                        after.attributes.push(is);
                    }
                    self.deltas.change_index(index, types, &schema, id, &before, &after);
                }
            }
        }
        Ok(())
    }

    /// Returns whether the distinct values of the changed attribute always have distinct keys in
    /// `index`, apart from the presence key.
    fn are_by_value(&self, index: &Index, types: IndexTypes, change: &LargeChange) -> bool {
        let both = [index.attribute, change.attribute()].map(|id| self.config.schema.attribute_by_id(id));
        let [Some(indexed), Some(changed)] = both else { return false };
        let by_value = keys::supported(indexed, types).without(IndexTypes::PRESENCE);
        // A subtype can tell values apart that the index does not. Earlier levels overlook that.
        let has_same_rule = indexed.equality == changed.equality || self.state.feature_level < LOCKS_LEVEL;
        by_value.is_empty() || by_value == IndexTypes::EQUALITY && has_same_rule
    }

    /// Returns all values of an out-of-line attribute, before and after `changes`.
    pub(crate) fn whole_values(
        &self,
        id: u64,
        description: &AttributeDescription,
        changes: &[LargeChange],
    ) -> Result<[Attribute; 2], DirectoryError> {
        let change = changes.iter().find(|change| change.description == *description);
        let (mut was, mut is) = (Vec::new(), Vec::new());
        out_of_line::any(&self.txn, &out_of_line::prefix(id, description), |key, value| {
            was.push(value.to_vec());
            if change.is_none_or(|change| !change.slots.contains_key(key)) {
                is.push(value.to_vec());
            }
            false
        })?;
        is.extend(change.iter().flat_map(|change| change.slots.values()).filter_map(|slot| slot.now.clone()));
        Ok([was, is].map(|values| Attribute::new(description.clone(), values)))
    }
}

fn is_indexed(index: &Index, description: &AttributeDescription, schema: &Schema) -> bool {
    keys::concerns(index, description.id, schema)
}

fn only_indexed(entry: &Entry, index: &Index, schema: &Schema) -> Entry {
    let own = entry.attributes.iter().filter(|attribute| is_indexed(index, &attribute.description, schema));
    Entry { attributes: own.cloned().collect() }
}
