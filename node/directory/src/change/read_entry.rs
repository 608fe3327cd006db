//! The copies of an entry that the pre-read and post-read controls return (RFC 4527).
//!
//! Apply takes them, so that no other write can come between a copy and its change.

use super::batch::Batch;
use super::context::Context;
use crate::access::{self, Rights};
use crate::command::{AttributeValues, ReadEntry, ReadWanted};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::groups::{GroupCache, Groups};
use crate::search::selection::Selection;
use crate::tree::{dit, stored};
use bindery_model::entry::AttributeDescription;
use prost::Message;

/// The size of a copy. Every node stores it with the reply until the client has its answer.
pub(super) const READ_BYTES_MAX: usize = 1 << 20;

/// Copies entry `id`. Returns `None` if that is impossible and the client can do without.
pub(super) fn copy(
    batch: &mut Batch,
    context: &Context,
    id: u64,
    wanted: &ReadWanted,
    is_after: bool,
) -> Result<Option<ReadEntry>, Stop> {
    // Membership is read from the indexes.
    batch.deltas.write(&mut batch.txn)?;
    match read(batch, context, id, wanted) {
        Ok(entry) => Ok(Some(ReadEntry { is_after, ..entry })),
        Err(Stop::Refused { .. }) if !wanted.critical => Ok(None),
        Err(stop) => Err(stop),
    }
}

fn read(batch: &Batch, context: &Context, id: u64, wanted: &ReadWanted) -> Result<ReadEntry, Stop> {
    let (schema, asker) = (&*batch.config.schema, batch.asker(&context.identity));
    let rights = asker.on_id(id)?;
    if !rights.entry.has(Rights::READ) {
        return Err(access::no_access("read this entry").into());
    }
    let too_large = || {
        let why = format!("the copy of the entry exceeds {} MiB: ask for fewer attributes", READ_BYTES_MAX >> 20);
        Stop::from(OpError::new(OpErrorKind::AdminLimitExceeded, why))
    };
    let selection = Selection::parse(wanted.attributes.iter().map(Vec::as_slice), schema);
    let is_wanted = |own: &AttributeDescription| {
        selection.selects(own, schema) && rights.bounds(own.id, &own.options).ever.has(Rights::READ)
    };
    let mut loaded = stored::load(&batch.txn, id)?;
    if loaded.large.iter().filter(|(own, _)| is_wanted(own)).map(|(_, size)| size.bytes).sum::<u64>()
        > READ_BYTES_MAX as u64
    {
        return Err(too_large());
    }
    loaded.take_in(&batch.txn, id, is_wanted)?;
    let (mut entry, dn) = (loaded.entry, dit::dn_text(&batch.txn, id)?.unwrap_or_default());
    for (kind, attribute) in batch.config.virtuals.all() {
        entry.set(AttributeDescription::plain(attribute), vec![kind.value(&batch.txn, id, &dn)?]);
    }
    if let Some(source) = batch.config.group_source(&batch.txn, &batch.state.repairs)
        && let member_of = AttributeDescription::plain(source.rules.member_of)
        && is_wanted(&member_of)
    {
        let cache = GroupCache::default();
        let groups = Groups::new(source, &cache, Some(&asker));
        let names: Result<_, _> = groups.of_id(id)?.iter().map(|group| groups.dn(*group).map(Vec::from)).collect();
        entry.set(member_of, names?);
    }
    entry.attributes.retain(|own| is_wanted(&own.description));
    rights.restrict(&mut entry, Rights::READ, schema);
    let attributes = entry.attributes.into_iter();
    let named = attributes
        .filter_map(|own| Some(AttributeValues { description: own.description.to_text(schema)?, values: own.values }));
    let copy = ReadEntry { dn, attributes: named.collect(), ..ReadEntry::default() };
    if copy.encoded_len() > READ_BYTES_MAX { Err(too_large()) } else { Ok(copy) }
}
