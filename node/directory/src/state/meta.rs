//! Reads the membership, schema, settings and index definitions from the `META` tree, and writes
//! schema and index definitions to it.

use crate::command::SchemaDefinition;
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::index::definition::{Index, Indexes};
use crate::index::types::IndexTypes;
use crate::settings::Configuration;
use crate::settings::Settings;
use crate::tree::position::LogPosition;
use crate::tree::records::Records;
use crate::tree::tables::{self, META};
use bindery_model::schema::{AttrId, Definition, DefinitionKind, Schema};
use bindery_store::{TreeId, WriteTxn};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the membership in effect at log index `index`, and the position at which it was set.
pub(crate) fn membership_at(
    records: &impl Records,
    index: u64,
) -> Result<Option<(LogPosition, Bytes)>, DirectoryError> {
    let mut cursor = records.scan(META);
    let after = match index.checked_add(1) {
        Some(next) => tables::membership_key(next),
        // Sorts after every membership key.
        None => tables::schema_prefix().to_vec(),
    };
    if !cursor.seek_last_before(&after)? || !cursor.key().starts_with(tables::membership_prefix()) {
        return Ok(None);
    }
    let value = cursor.value();
    let position = value.get(..24).and_then(LogPosition::parse);
    let position = position.ok_or_else(|| DirectoryError::inconsistent("membership record"))?;
    Ok(Some((position, Bytes::copy_from_slice(&value[24..]))))
}

/// Reads the schema, settings and index definitions of a version.
pub(crate) fn load_configuration(records: &impl Records, feature_level: u32) -> Result<Configuration, DirectoryError> {
    let schema = load_schema(records)?;
    let settings = load_settings(records, &schema)?;
    Ok(Configuration::new(Arc::new(schema), Arc::new(settings), Arc::new(load_indexes(records)?), feature_level))
}

/// Reads the schema. Before bootstrap, returns the shipped schema.
fn load_schema(records: &impl Records) -> Result<Schema, DirectoryError> {
    let mut definitions = Vec::new();
    let mut cursor = records.scan(META);
    let mut found = cursor.seek(tables::schema_prefix())?;
    while found && cursor.key().starts_with(tables::schema_prefix()) {
        let definition = SchemaDefinition::decode(cursor.value())
            .map_err(|error| DirectoryError::inconsistent(format!("schema definition: {error}")))?;
        definitions.push(definition);
        found = cursor.next()?;
    }
    if definitions.is_empty() {
        return Ok(Schema::shipped());
    }
    schema_from(&definitions).map_err(|error| DirectoryError::inconsistent(error.to_string()))
}

/// The values of [`SchemaDefinition::kind`].
pub(crate) const ATTRIBUTE_TYPE: u32 = 1;
pub(crate) const OBJECT_CLASS: u32 = 2;

/// Converts a schema to the definitions that the store and the bootstrap command hold.
pub(crate) fn schema_definitions(schema: &Schema) -> Vec<SchemaDefinition> {
    let carried = |definition: Definition<'_>| SchemaDefinition {
        kind: match definition.kind {
            DefinitionKind::AttributeType => ATTRIBUTE_TYPE,
            DefinitionKind::ObjectClass => OBJECT_CLASS,
        },
        text: definition.text.to_owned(),
        number: definition.id,
    };
    schema.definitions().map(carried).collect()
}

/// Rebuilds a schema from its definitions, preserving their ids.
pub(crate) fn schema_from(definitions: &[SchemaDefinition]) -> Result<Schema, OpError> {
    let refuse = |what: String| OpError::new(OpErrorKind::ConstraintViolation, format!("schema: {what}"));
    let mut list = Vec::with_capacity(definitions.len());
    for definition in definitions {
        let kind = match definition.kind {
            ATTRIBUTE_TYPE => DefinitionKind::AttributeType,
            OBJECT_CLASS => DefinitionKind::ObjectClass,
            other => return Err(refuse(format!("definition of unknown kind {other}"))),
        };
        list.push(Definition { kind, id: definition.number, text: &definition.text });
    }
    Schema::rebuild(list).map_err(|error| refuse(error.to_string()))
}

/// Writes the definitions that differ from `old`, and deletes those that `new` lacks.
pub(crate) fn save_schema(txn: &mut WriteTxn, old: Option<&Schema>, new: &Schema) -> Result<(), DirectoryError> {
    let known = old.map(schema_definitions).unwrap_or_default();
    let mut gone: BTreeMap<(u32, u32), &str> =
        known.iter().map(|definition| ((definition.kind, definition.number), definition.text.as_str())).collect();
    for definition in schema_definitions(new) {
        let before = gone.remove(&(definition.kind, definition.number));
        if before != Some(definition.text.as_str()) {
            let key = tables::schema_key(definition.kind, definition.number);
            txn.put(META, &key, &definition.encode_to_vec())?;
        }
    }
    for (kind, number) in gone.into_keys() {
        txn.delete(META, &tables::schema_key(kind, number))?;
    }
    Ok(())
}

/// Reads the settings, which are empty before bootstrap.
fn load_settings(records: &impl Records, schema: &Schema) -> Result<Settings, DirectoryError> {
    match records.record(META, tables::META_SETTINGS, <[u8]>::to_vec)? {
        None => Ok(Settings::default()),
        Some(bytes) => Settings::parse(&bytes, schema),
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
struct IndexRecord {
    #[prost(uint32, tag = "1")]
    attribute: u32,
    #[prost(uint32, tag = "2")]
    ready: u32,
    #[prost(uint32, tag = "3")]
    building: u32,
    #[prost(uint64, tag = "4")]
    next_id: u64,
    #[prost(uint32, optional, tag = "5")]
    removed: Option<u32>,
    #[prost(uint64, tag = "6")]
    begun: u64,
}

/// Reads the index definitions.
fn load_indexes(records: &impl Records) -> Result<Indexes, DirectoryError> {
    let bad = || DirectoryError::inconsistent("index definition");
    let types = |bits: u32| u8::try_from(bits).ok().and_then(IndexTypes::from_bits).ok_or_else(bad);
    let mut list = Vec::new();
    let mut cursor = records.scan(META);
    let mut found = cursor.seek(tables::index_prefix())?;
    while found && cursor.key().starts_with(tables::index_prefix()) {
        let tree = tables::parse_u32(&cursor.key()[tables::index_prefix().len()..]).ok_or_else(bad)?;
        let record = IndexRecord::decode(cursor.value()).map_err(|_| bad())?;
        list.push(Index {
            attribute: AttrId(record.attribute),
            tree: TreeId(tree),
            ready: types(record.ready)?,
            building: types(record.building)?,
            next_id: record.next_id,
            removed: record.removed.map(TreeId),
            begun: record.begun,
        });
        found = cursor.next()?;
    }
    Ok(Indexes::new(list))
}

/// Writes one index definition.
pub(crate) fn save_index(txn: &mut WriteTxn, index: &Index) -> Result<(), DirectoryError> {
    let record = IndexRecord {
        attribute: index.attribute.0,
        ready: u32::from(index.ready.bits()),
        building: u32::from(index.building.bits()),
        next_id: index.next_id,
        removed: index.removed.map(|tree| tree.0),
        begun: index.begun,
    };
    txn.put(META, &tables::index_key(index.tree), &record.encode_to_vec())?;
    Ok(())
}
