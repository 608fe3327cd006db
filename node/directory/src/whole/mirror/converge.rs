//! Removes the differences that a survey has found.
//!
//! Deletions come first, because they free names and unique values. Renames follow. Contents come
//! last and are compared anew, because the earlier steps also change the groups.
//!
//! A rename can be refused, for example if its new value is unique and still taken. The later
//! steps go by name alone, so they still write such an entry in the right place, with its UUID.
//!
//! Clients keep writing meanwhile. If one renames an entry, a name of the plan can come to mean
//! another entry. Each step therefore checks the id behind its name, and gives up if that differs.

use super::rename::Renamer;
use super::replay::{Item, Replay, sorter};
use super::survey::{Mirror, each_below};
use super::target::{MirrorError, Refusal, Target, attempt};
use super::wanted::{Wanted, exists, find_dn, other_spelling, stand_in};
use crate::access::Identity;
use crate::change::validate::has_value;
use crate::command::{
    Add, AddBlock, AttributeValues, Change, ChangeKind, Delete, ExistingMode, Modify, ModifyDn, Operation,
};
use crate::error::OpErrorKind;
use crate::tree::{dit, stored};
use crate::whole::bulk::{Ordinals, SortSpace, damaged};
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::schema::AttrId;
use prost::Message;

impl Mirror {
    /// Makes the directory equal to the input, writing blocks of about `block_bytes`.
    ///
    /// # Errors
    /// Fails on an I/O error, if a change is refused, or if `target` fails. Earlier changes stay.
    pub fn converge(self, block_bytes: usize, target: &dyn Target) -> Result<(), MirrorError> {
        let Mirror { space, mut input, mut tops, mut covered, staying, keeping_uid, pairs, namesakes, tally } = self;
        if tally.deleted > 0 {
            let goes = |id, _: &str| Ok(covered.contains(id) && !staying.contains(id));
            delete(&mut tops, &space, goes, tally.renamed > 0, target)?;
        }
        if tally.renamed > 0 {
            let is_complete =
                Renamer { covered: &mut covered, keeping_uid, target }.run(&mut input, pairs.finish()?)?;
            let (mut named, mut placed) = (Ordinals::default(), Replay::new(&space, ".placed")?);
            input.retain(|key, item| {
                let id = find_dn(&target.view()?, &item.add.dn)?;
                id.into_iter().for_each(|id| named.insert(id));
                placed.push(key, &Item { id, ..item }).map(|()| false)
            })?;
            input = placed;
            let goes = |id, dn: &str| match covered.contains(id) && !named.contains(id) {
                true if is_complete && staying.contains(id) => Err(MirrorError::Disturbed(dn.to_owned())),
                goes => Ok(goes),
            };
            delete(&mut tops, &space, goes, false, target)?;
        }
        if tally.added + tally.replaced + tally.renamed + tally.deleted == 0 {
            return Ok(());
        }
        let mut block = Block { target, entries: Vec::new(), bytes: 0, bytes_max: block_bytes };
        put_uncontested(&mut input, |id| covered.contains(id) && !namesakes.contains(id), &mut block)?;
        put_contested(&mut input, &covered, &mut block)
    }
}

/// Deletes the entries that `goes` selects, children first. With `spare_parents`, skips those that
/// still have children.
fn delete(
    tops: &mut Replay,
    space: &SortSpace,
    goes: impl Fn(u64, &str) -> Result<bool, MirrorError>,
    spare_parents: bool,
    target: &dyn Target,
) -> Result<(), MirrorError> {
    let (mut reversed, mut rank) = (sorter(space, ".deletions"), u64::MAX);
    each_below(tops, target, |_, id, dn| {
        if goes(id, dn)? {
            rank -= 1;
            reversed.push(&rank.to_be_bytes(), &[&id.to_be_bytes(), dn.as_bytes()].concat())?;
        }
        Ok(())
    })?;
    let mut reversed = reversed.finish()?;
    while let Some((_, record)) = reversed.next()? {
        let (id, dn) = record.split_first_chunk().ok_or_else(damaged)?;
        delete_one(u64::from_be_bytes(*id), String::from_utf8_lossy(dn).into_owned(), spare_parents, target)?;
    }
    Ok(())
}

/// Deletes the entry `id`, which must still have the name `dn`.
fn delete_one(id: u64, dn: String, spare_parents: bool, target: &dyn Target) -> Result<(), MirrorError> {
    let view = target.view()?;
    if find_dn(&view, &dn)? == Some(id) {
        let assertion = view.identifying_assertion(&dn, &Identity::Admin);
        drop(view);
        let delete = Operation::Delete(Delete { dn: dn.clone(), subtree: false });
        let Err(Refusal { error, .. }) = target.write_if(delete, assertion.as_ref())? else { return Ok(()) };
        match error.kind {
            OpErrorKind::NoSuchObject | OpErrorKind::AssertionFailed => {}
            OpErrorKind::NotAllowedOnNonLeaf if spare_parents => return Ok(()),
            _ => return Err(MirrorError::Refused { dn, error }),
        }
    }
    if exists(&target.view()?, id)? { Err(MirrorError::Disturbed(dn)) } else { Ok(()) }
}

/// Writes the entries that differ. Leaves those in `input` that wait for a unique value. An
/// entry that `is_bound` belongs only to the record that has its id.
fn put_uncontested(
    input: &mut Replay,
    is_bound: impl Fn(u64) -> bool,
    block: &mut Block<'_>,
) -> Result<(), MirrorError> {
    let mut missing_parent: Option<Vec<u8>> = None;
    input.retain(|key, Item { add, id: planned, .. }| {
        block.target.advance();
        if missing_parent.as_ref().is_some_and(|parent| key.starts_with(parent)) {
            return Ok(true);
        }
        let view = block.target.view()?;
        let wanted = Wanted::new(&view, &add)?;
        // An entry that a client has added or deleted is only one more difference.
        if wanted.occupant != planned
            && (wanted.occupant.is_some_and(&is_bound) || planned.map_or(Ok(false), |id| exists(&view, id))?)
        {
            return Err(MirrorError::Disturbed(add.dn));
        }
        let mut lifted = Vec::new();
        if let Some(id) = wanted.occupant {
            let old = stored::load_whole(view.store(), id)?;
            // Replacing an entry keeps the spelling of its name.
            if let Some(new_rdn) = other_spelling(&wanted.name.dn, &old) {
                let request = ModifyDn { dn: add.dn.clone(), new_rdn, delete_old_rdn: false, new_superior: None };
                let renamed = block.target.write(Operation::ModifyDn(request))?;
                renamed.map_err(|Refusal { error, .. }| MirrorError::Refused { dn: add.dn.clone(), error })?;
            } else if wanted.equals(&old.entry, view.schema()) {
                return Ok(false);
            }
            lifted = wanted.lifted(&old.entry, view.schema());
        }
        if !wanted.rivals(&view)?.is_empty() {
            missing_parent = wanted.occupant.is_none().then(|| key.to_vec());
            return Ok(true);
        }
        lift(&add, &lifted, block)?;
        block.push(add).map(|()| false)
    })?;
    block.flush()
}

/// Removes `attributes` from an entry, but only after `add` has replaced it: a lock must outlast
/// the old password. The caller writes `add` again, because this changes the timestamps.
fn lift(add: &Add, attributes: &[&str], block: &mut Block<'_>) -> Result<(), MirrorError> {
    if attributes.is_empty() {
        return Ok(());
    }
    block.push(add.clone())?;
    block.flush()?;
    let (dn, target) = (&add.dn, block.target);
    let remove = |name: &&str| Change {
        kind: ChangeKind::Replace as i32,
        attribute: Some(AttributeValues { description: (*name).to_owned(), values: Vec::new() }),
    };
    let modify = Modify { dn: dn.to_owned(), changes: attributes.iter().map(remove).collect() };
    let written = target.write(Operation::Modify(modify))?;
    written.map(drop).map_err(|Refusal { error, .. }| MirrorError::Refused { dn: dn.to_owned(), error })
}

/// Writes the remaining entries. A rival that still holds a value is itself among them, so it can
/// give up the value now and get its final content shortly.
fn put_contested(input: &mut Replay, covered: &Ordinals, block: &mut Block<'_>) -> Result<(), MirrorError> {
    let target = block.target;
    input.retain(|_, Item { add, .. }| {
        let wanted = Wanted::new(&target.view()?, &add)?;
        if !wanted.rivals(&target.view()?)?.is_empty() {
            block.flush()?;
            for (rival, attribute) in wanted.rivals(&target.view()?)? {
                if covered.contains(rival) {
                    release(rival, attribute, &wanted, target)?;
                }
            }
        }
        let view = target.view()?;
        if let Some(id) = find_dn(&view, &add.dn)? {
            lift(&add, &wanted.lifted(&stored::load_whole(view.store(), id)?.entry, view.schema()), block)?;
        }
        block.push(add).map(|()| false)
    })?;
    block.flush()
}

/// Takes the values of the `unique` attribute that `wanted` has away from the entry `rival`.
fn release(rival: u64, unique: AttrId, wanted: &Wanted, target: &dyn Target) -> Result<(), MirrorError> {
    let view = target.view()?;
    let schema = view.schema();
    let Some((dn, kind)) = dit::dn_text(view.store(), rival)?.zip(schema.attribute_by_id(unique)) else {
        return Ok(());
    };
    // Subtypes and options share the attribute's values.
    let mut claimed: Entry = Entry::new();
    for value in schema.subtypes(unique).iter().flat_map(|id| wanted.entry.values_of(*id)) {
        claimed.push(AttributeDescription::plain(unique), value.to_vec());
    }
    let held = stored::load_whole(view.store(), rival)?.entry.attributes;
    for mut attribute in held.into_iter().filter(|own| schema.subtypes(unique).contains(&own.description.id)) {
        attribute.values.retain(|value| has_value(&claimed, kind, value, schema));
        if attribute.values.is_empty() {
            continue;
        }
        let description = attribute.description.to_text(schema).unwrap_or_default();
        let step = |kind: ChangeKind, values| Change {
            kind: kind as i32,
            attribute: Some(AttributeValues { description: description.clone(), values }),
        };
        let mut modify = Modify { dn: dn.clone(), changes: vec![step(ChangeKind::Delete, attribute.values)] };
        if !attempt(Operation::Modify(modify.clone()), target)? {
            modify.changes.push(step(ChangeKind::Add, vec![stand_in(rival).into_bytes()]));
            attempt(Operation::Modify(modify), target)?;
        }
    }
    Ok(())
}

/// Entries that will be added or replaced by one command.
struct Block<'a> {
    target: &'a dyn Target,
    entries: Vec<Add>,
    bytes: usize,
    bytes_max: usize,
}

impl Block<'_> {
    fn push(&mut self, add: Add) -> Result<(), MirrorError> {
        // Apply holds the entries that a block replaces, too.
        let bytes = add.encoded_len().max(self.target.view()?.entry_bytes(&add.dn));
        if self.entries.len() >= self.target.block_entries() || self.bytes + bytes > self.bytes_max {
            self.flush()?;
        }
        self.bytes += bytes;
        self.entries.push(add);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), MirrorError> {
        if self.entries.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let names: Vec<String> = self.entries.iter().map(|add| add.dn.clone()).collect();
        let block = AddBlock { entries: std::mem::take(&mut self.entries), mode: ExistingMode::Replace as i32 };
        self.target.write(Operation::AddBlock(block))?.map_err(|Refusal { error, entry }| MirrorError::Refused {
            dn: names.get(entry.unwrap_or(0) as usize).cloned().unwrap_or_default(),
            error,
        })
    }
}
