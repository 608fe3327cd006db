//! Describes each change for the history.

use super::batch::Batch;
use super::context::Context;
use super::modify_large::LargeChange;
use crate::command::OPTIONS_LEVEL;
use crate::error::DirectoryError;
use crate::history::{Cause, ChangeRecord, Difference, RecordKind};
use crate::settings::{Configuration, PHOTOS_LEVEL, SECRETS_LEVEL};
use crate::tree::stored::Loaded;
use crate::tree::{dit, out_of_line};
use bindery_model::dn::MAX_DN_BYTES;
use bindery_model::entry::{AttributeDescription, Entry};
use std::collections::BTreeSet;

/// The values of one record: enough for a photograph or 20,000 members. Larger changes would push
/// everything else out of the history, and double the memory that they need.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// A change of one entry.
#[derive(Default)]
pub(super) struct Changed<'a> {
    pub(super) id: u64,
    pub(super) old: Option<&'a Loaded>,
    pub(super) new: Option<&'a Entry>,
    pub(super) large: &'a [LargeChange],
    /// Set for a rename.
    pub(super) old_dn: Option<String>,
    pub(super) cause: Cause,
    pub(super) caused_by: u64,
}

/// Collects the differences of one record.
struct Differences<'a> {
    config: &'a Configuration,
    list: Vec<Difference>,
    bytes_left: usize,
    /// Returns whether an empty list of values proves that the entry has none of this secret.
    shows_absence: &'a dyn Fn(&AttributeDescription) -> bool,
}

/// Returns the values that only `old` has, and those that only `new` has, each in their order.
fn removed_and_added<'a>(old: &'a [Vec<u8>], new: &'a [Vec<u8>]) -> [Vec<&'a Vec<u8>>; 2] {
    if old.len() <= 1 || new.len() <= 1 {
        return [(old, new), (new, old)]
            .map(|(own, other)| own.iter().filter(|value| !other.contains(value)).collect());
    }
    // Few values differ, so it is faster to look each one up among those.
    let [before, after] = [old, new].map(BTreeSet::from_iter);
    let differing: Vec<_> = before.symmetric_difference(&after).copied().collect();
    [old, new].map(|own| own.iter().filter(|value| differing.binary_search(value).is_ok()).collect())
}

impl Differences<'_> {
    fn push(&mut self, description: &AttributeDescription, old: &[Vec<u8>], new: &[Vec<u8>]) {
        if old == new {
            return;
        }
        let [removed, added] = removed_and_added(old, new);
        if removed.is_empty() && added.is_empty() {
            return;
        }
        let Configuration { schema, secrets, .. } = self.config;
        let mut difference =
            Difference { attribute: description.to_text(schema).unwrap_or_default(), ..Difference::default() };
        match self.bytes_left.checked_sub(removed.iter().chain(&added).map(|value| value.len() + 2).sum()) {
            _ if secrets.contains(&description.id) => {
                difference.secret = true;
                if (self.shows_absence)(description) {
                    (difference.was_absent, difference.is_absent) = (old.is_empty(), new.is_empty());
                }
            }
            None => difference.too_large = true,
            Some(left) => {
                self.bytes_left = left;
                difference.removed = removed.into_iter().cloned().collect();
                difference.added = added.into_iter().cloned().collect();
            }
        }
        self.list.push(difference);
    }

    fn compare(&mut self, old: &Entry, new: &Entry, skip: impl Fn(&AttributeDescription) -> bool) {
        let (mut kept, mut next) = (0, 0);
        for attribute in &new.attributes {
            let before = old.get_from(&attribute.description, &mut next);
            kept += usize::from(before.is_some());
            if !skip(&attribute.description) {
                self.push(&attribute.description, before.map_or(&[], |own| &own.values), &attribute.values);
            }
        }
        if kept < old.attributes.len() {
            for gone in old.attributes.iter().filter(|own| new.get_from(&own.description, &mut next).is_none()) {
                self.push(&gone.description, &gone.values, &[]);
            }
        }
    }
}

impl Batch {
    /// Records a change. The entry must be in the store, so a deletion is recorded before it is
    /// written, and every other change afterwards.
    pub(super) fn record_change(&mut self, context: &Context, changed: Changed<'_>) -> Result<(), DirectoryError> {
        if self.state.history.is_none() {
            return Ok(());
        }
        let Changed { id, old, new, large, old_dn, cause, caused_by } = changed;
        let kind = match (old, new) {
            (None, _) => RecordKind::Add,
            (_, None) => RecordKind::Delete,
            _ if old_dn.is_some() => RecordKind::Rename,
            _ => RecordKind::Modify,
        };
        let none = Entry::new();
        let (before, after) = (old.map_or(&none, |old| &old.entry), new.unwrap_or(&none));
        let config = &*self.config;
        // Of out-of-line values, only those that change are at hand.
        let shows_absence = &|description: &AttributeDescription| {
            kind == RecordKind::Modify
                && config.feature_level >= SECRETS_LEVEL
                && large.iter().all(|change| change.description != *description)
        };
        let mut found = Differences { config, list: Vec::new(), bytes_left: VALUE_BYTES_MAX, shows_absence };
        found.compare(before, after, |description| old.is_some() && self.operational.changes_always(description.id));
        for change in large {
            let [removed, added] =
                [change.removed(), change.added()].map(|own| own.map(|own| own.values).unwrap_or_default());
            found.push(&change.description, &removed, &added);
        }
        let differences = std::mem::take(&mut found.list);
        let mut has_children = false;
        if kind == RecordKind::Rename {
            found.compare(&none, after, |_| false);
            for (description, size) in old.iter().flat_map(|old| &old.large) {
                if self.state.feature_level >= PHOTOS_LEVEL && size.bytes <= found.bytes_left as u64 {
                    let values = out_of_line::read(&self.txn, &out_of_line::prefix(id, description), usize::MAX)?;
                    found.push(description, &[], &values);
                    continue;
                }
                let attribute = description.to_text(&config.schema).unwrap_or_default();
                found.list.push(Difference { attribute, too_large: true, ..Difference::default() });
            }
            has_children = dit::children(&self.txn, id)? > 0;
        }
        let is_group = || {
            let in_line = before.attributes.iter().chain(&after.attributes).map(|own| own.description.id);
            let large = old.iter().flat_map(|old| &old.large).map(|(description, _)| description.id);
            let mut all = in_line.chain(large).chain(old.iter().flat_map(|old| old.undecoded.ids()).copied());
            config.groups.as_ref().is_some_and(|rules| all.any(|id| rules.lists_members(id)))
        };
        let (uuid, csn) = self.operational.uuid_and_csn(new.unwrap_or(before));
        // Moves can make a DN too large for a record. No client could parse such a DN anyway.
        let dn_bytes = if self.state.feature_level >= OPTIONS_LEVEL { MAX_DN_BYTES } else { usize::MAX };
        let record = ChangeRecord {
            kind: kind as i32,
            cause: cause as i32,
            caused_by,
            entry_id: id,
            dn: dit::dn_start(&self.txn, id, dn_bytes)?.unwrap_or_default(),
            // Any attribute of a group can make it a member of a dynamic group.
            affects_groups: has_children || is_group(),
            content: found.list,
            uuid,
            csn,
            old_dn,
            differences,
            has_children,
            ..ChangeRecord::default()
        };
        self.record(context, record)
    }

    /// Appends `record` in the name of the requester.
    pub(super) fn record(&mut self, context: &Context, mut record: ChangeRecord) -> Result<(), DirectoryError> {
        let Some(history) = &mut self.state.history else { return Ok(()) };
        if record.cause() != Cause::Login {
            record.by = context.requester_dn(&self.config.settings);
        }
        (record.client, record.node) = (context.client.clone(), context.node.clone());
        record.session = context.session.clone();
        record.proxy = self.peer.as_ref().and_then(|peer| peer.proxy.clone()).unwrap_or_default();
        history.append(&mut self.txn, context.mark(), &record)
    }
}
