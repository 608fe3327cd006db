//! Rebuilds the entry that a record of the history is about.

use super::candidate::Parent;
use crate::error::{DirectoryError, OpError};
use crate::history::{ChangeRecord, Difference, RecordKind};
use crate::state::change_cache::STAMPS;
use crate::state::view::ReadView;
use crate::tree::name::Name;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::entry_codec;
use bindery_model::schema::{AttrId, Schema};
use std::collections::BTreeSet;

/// The origin of the values in an image.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The store, and no later change has touched the entry.
    Current,
    /// The store, after later changes.
    Later,
    /// As `Later`, but a naming attribute has its former values.
    Mixed,
    /// The record. That of a modify has too little, so its image is empty.
    Record,
}

pub(super) struct Image {
    pub(super) bytes: Vec<u8>,
    pub(super) source: Source,
    /// The DN that the entry has now, unless it has been deleted.
    pub(super) current_dn: Option<String>,
    /// The attributes whose values are missing or wrong.
    pub(super) gaps: Vec<AttrId>,
}

fn described<'a>(
    list: &'a [Difference],
    schema: &Schema,
) -> impl Iterator<Item = (AttributeDescription, &'a Difference)> {
    list.iter().filter_map(|own| Some((AttributeDescription::parse(own.attribute.as_bytes(), schema).ok()?, own)))
}

/// A load can give a renamed entry its former CSN again, so only the name shows the later change.
fn has_same_rdn(now: &str, then: &str, schema: &Schema) -> bool {
    let rdn = |dn| Name::parse(dn, schema).ok().map(|name| name.norm.rdns().first().cloned());
    now == then || rdn(now).zip(rdn(then)).is_none_or(|(now, then)| now == then)
}

/// Returns the entry as far as `record` has its values, and the attributes that it lacks.
fn recorded_entry(schema: &Schema, record: &ChangeRecord) -> (Entry, Vec<AttrId>) {
    let is_whole = matches!(record.kind(), RecordKind::Add | RecordKind::Delete);
    let (mut entry, mut gaps) = (Entry::new(), Vec::new());
    for (description, own) in described(if is_whole { &record.differences } else { &record.content }, schema) {
        match own.secret || own.too_large {
            true => gaps.push(description.id),
            false => entry.attributes.push(Attribute::new(description, [&own.removed[..], &own.added].concat())),
        }
    }
    (entry, gaps)
}

fn encode(mut loaded: Loaded, schema: &Schema, id: u64) -> Result<Vec<u8>, DirectoryError> {
    loaded.entry.arrange(schema);
    entry_codec::encode(loaded.parent, &loaded.rdn, &loaded.entry, &loaded.large, schema)
        .map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
}

impl Image {
    /// Uses the stored values if the entry still exists.
    pub(super) fn latest(view: &ReadView, record: &ChangeRecord) -> Result<Image, OpError> {
        let (schema, id) = (&*view.config.schema, record.entry_id);
        let Some(mut bytes) = view.store.get_vec(ID2ENTRY, &tables::id_key(id)).map_err(DirectoryError::from)? else {
            return Image::recorded(schema, record, None);
        };
        let (entry, csn) = (stored::parse(id, &bytes)?, schema.attribute_id(b"entryCSN"));
        let current_dn = Parent::new(view, &entry).dn_of_child(entry.rdn())?;
        let is_current = csn.is_some_and(|csn| entry.values_of(csn).next() == Some(&record.csn))
            && has_same_rdn(&current_dn, &record.dn, schema);
        let mut source = if is_current { Source::Current } else { Source::Later };
        if !is_current && record.kind() != RecordKind::Modify {
            // The values must fit the name of that time, and the later changes must look newer.
            let ((then, _), name) = (recorded_entry(schema, record), Name::parse(&record.dn, schema)?);
            let avas = name.dn.rdn().into_iter().flat_map(|rdn| rdn.avas());
            let naming = avas.filter_map(|ava| schema.attribute_id(ava.attribute().as_bytes()));
            let mut loaded = Loaded::decode(&entry);
            for attribute in naming.chain(csn).filter(|own| then.has(*own)) {
                if Some(attribute) != csn && loaded.entry.plain_values(attribute) != then.plain_values(attribute) {
                    source = Source::Mixed;
                }
                loaded.large.retain(|(own, _)| own.id != attribute);
                loaded.entry.set(AttributeDescription::plain(attribute), then.plain_values(attribute).to_vec());
            }
            bytes = encode(loaded, schema, id)?;
        }
        Ok(Image { bytes, source, current_dn: Some(current_dn), gaps: Vec::new() })
    }

    /// Uses only the values in the record.
    pub(super) fn recorded(
        schema: &Schema,
        record: &ChangeRecord,
        current_dn: Option<String>,
    ) -> Result<Image, OpError> {
        let ((entry, gaps), (rdn, undecoded, large, taken_in)) = (recorded_entry(schema, record), Default::default());
        let loaded = Loaded { parent: record.entry_id, entry, undecoded, rdn, large, taken_in, loans: Vec::new() };
        Ok(Image { bytes: encode(loaded, schema, record.entry_id)?, source: Source::Record, current_dn, gaps })
    }

    /// Takes the change back. After later changes, the result is only an estimate.
    pub(super) fn undone(&self, view: &ReadView, record: &ChangeRecord) -> Result<Image, OpError> {
        let (schema, layout) = (view.schema(), view.config.layout());
        let (mut loaded, mut gaps) = (Loaded::decode(&stored::parse(record.entry_id, &self.bytes)?), self.gaps.clone());
        gaps.extend(STAMPS.iter().filter_map(|name| schema.attribute_id(name.as_bytes())));
        for (description, difference) in described(&record.differences, schema) {
            if loaded.large.iter().any(|(own, size)| *own == description && layout.reads_whole(*size)) {
                loaded.take_in(&view.store, record.entry_id, |own| *own == description)?;
            }
            // One change of a large group must not make every follower read all its members.
            if difference.secret || difference.too_large || loaded.large.iter().any(|(own, _)| *own == description) {
                gaps.push(description.id);
                continue;
            }
            let added: BTreeSet<_> = difference.added.iter().collect();
            let mut values = loaded.entry.remove(&description).map(|own| own.values).unwrap_or_default();
            values.retain(|value| !added.contains(value));
            values.extend_from_slice(&difference.removed);
            loaded.entry.set(description, values);
        }
        let bytes = encode(loaded, schema, record.entry_id)?;
        Ok(Image { bytes, source: self.source, current_dn: self.current_dn.clone(), gaps })
    }
}
