//! Keeps the newest records of the history in parsed form, because every follower reads each one.
//!
//! Records never change, and apply only appends them. So what follows a position in one version
//! follows it in every version that has this record.

use crate::history::{ChangeRecord, Difference, Position};
use crate::index::recent::BYTES_MAX;
use bindery_model::dn::NormDn;
use bindery_model::entry::AttributeDescription;
use bindery_model::schema::{AttrId, Schema};
use parking_lot::RwLock;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Every change sets these, so no record lists them.
pub(crate) const STAMPS: [&str; 3] = ["modifyTimestamp", "modifiersName", "entryCSN"];
/// The memory of a value or an RDN besides its bytes, with spare capacity.
const PIECE_BYTES: usize = 64;

/// A record of the history, resolved against a schema.
#[derive(Debug)]
pub struct ParsedChange {
    /// The position to continue from.
    pub at: Position,
    pub record: ChangeRecord,
    /// The DNs before and after the change. `None` if the schema has lost one of their attributes,
    /// or if moves have made one too long.
    pub(crate) names: Option<[NormDn; 2]>,
    /// The attributes that have changed.
    pub(crate) attributes: Vec<AttrId>,
    schema: Weak<Schema>,
}

impl ParsedChange {
    pub(crate) fn new(at: Position, record: ChangeRecord, schema: &Arc<Schema>) -> ParsedChange {
        let parse = |dn: &str| NormDn::parse(dn, schema);
        let names = parse(&record.dn)
            .and_then(|new| Some([record.old_dn.as_deref().map_or_else(|| Some(new.clone()), parse)?, new]));
        let changed = record.differences.iter().map(|own| own.attribute.as_str()).chain(STAMPS);
        let attributes =
            changed.flat_map(|name| AttributeDescription::parse(name.as_bytes(), schema)).map(|own| own.id).collect();
        ParsedChange { at, record, names, attributes, schema: Arc::downgrade(schema) }
    }

    fn bytes(&self) -> usize {
        let differences = self.record.differences.iter().chain(&self.record.content);
        let lists =
            differences.map(|own| 2 * size_of::<Difference>() + (own.removed.len() + own.added.len()) * PIECE_BYTES);
        let rdns = self.names.iter().flatten().flat_map(NormDn::rdns).map(|rdn| rdn.as_bytes().len() + PIECE_BYTES);
        size_of::<ParsedChange>() + self.record.encoded_len() + lists.chain(rdns).sum::<usize>()
    }
}

#[derive(Debug, Default)]
pub(crate) struct ChangeCache(RwLock<Kept>);

#[derive(Debug, Default)]
struct Kept {
    /// Each change with its size, by the position that it follows.
    changes: BTreeMap<Position, (Arc<ParsedChange>, usize)>,
    bytes: usize,
}

impl ChangeCache {
    pub(crate) fn find(&self, after: Position, schema: &Arc<Schema>) -> Option<Arc<ParsedChange>> {
        let kept = self.0.read();
        kept.changes.get(&after).map(|(own, _)| own).filter(|own| own.schema.as_ptr() == Arc::as_ptr(schema)).cloned()
    }

    /// Drops the earliest changes, so that a client with an old cookie displaces nothing.
    pub(crate) fn keep(&self, after: Position, change: &Arc<ParsedChange>) {
        let bytes = change.bytes();
        if bytes > BYTES_MAX {
            return;
        }
        let kept = &mut *self.0.write();
        kept.bytes += bytes;
        kept.bytes -= kept.changes.insert(after, (change.clone(), bytes)).map_or(0, |(_, bytes)| bytes);
        while kept.bytes > BYTES_MAX
            && let Some((_, (_, bytes))) = kept.changes.pop_first()
        {
            kept.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Mark;

    #[test]
    fn the_latest_changes_that_fit_are_kept_for_their_schema() {
        let (cache, schema) = (ChangeCache::default(), Arc::new(Schema::shipped()));
        let end = |index| Mark { index, time_us: 0 }.end();
        for (index, thirds) in [(2, 1), (3, 1), (4, 1), (4, 1), (1, 1), (5, 3)] {
            let record = ChangeRecord { by: "x".repeat(thirds * BYTES_MAX / 3), ..ChangeRecord::default() };
            cache.keep(end(index), &Arc::new(ParsedChange::new(end(index + 1), record, &schema)));
        }
        assert_eq!(Vec::from_iter((1..=5).filter(|index| cache.find(end(*index), &schema).is_some())), [3, 4]);
        assert!(cache.find(end(4), &Arc::new(Schema::shipped())).is_none());
    }
}
