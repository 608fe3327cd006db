//! Gives the paired entries their names, so that they keep their locks and their references.
//!
//! An entry that is in the way steps aside, under a number for a name. It gets its own name later,
//! or else is deleted. Outside groups follow a `uid` through renames, but not through a modify. So
//! the number replaces a `uid` only if a rename or a deletion will take it away again.

use super::replay::{Item, Replay};
use super::target::{MirrorError, Target, attempt};
use super::wanted::{exists, find_dn, holders, other_spelling, stand_in, uid_in};
use crate::command::{Add, AddBlock, ExistingMode, ModifyDn, Operation};
use crate::tree::name::Name;
use crate::tree::{dit, stored, tables};
use crate::whole::bulk::{Ordinals, damaged};
use bindery_model::dn::{Ava, Dn, Rdn};
use bindery_store::Sorted;

pub(super) struct Renamer<'a> {
    pub(super) covered: &'a mut Ordinals,
    /// The entries whose `uid` no later rename or deletion takes away.
    pub(super) keeping_uid: Ordinals,
    pub(super) target: &'a dyn Target,
}

impl Renamer<'_> {
    /// Renames entries in the order of their new names, and adds the new parents that they need.
    /// Also moves back those that the rename of a parent has carried off. Returns whether all have
    /// got their names for good.
    pub(super) fn run(&mut self, input: &mut Replay, mut pairs: Sorted) -> Result<bool, MirrorError> {
        let (mut has_next, mut is_complete) = (pairs.advance()?, true);
        // The records above this one that may be missing, and whether each is new.
        let mut ancestors: Vec<(Vec<u8>, Add, bool)> = Vec::new();
        input.retain(|key, Item { add, mut id, .. }| {
            ancestors.retain(|(above, ..)| key.starts_with(above));
            if has_next && pairs.record().0 == key {
                id = Some(tables::parse_u64(pairs.record().1).ok_or_else(damaged)?);
                has_next = pairs.advance()?;
            }
            // If a client has deleted the entry meanwhile, its record is a new one.
            if let Some(own) = id
                && !exists(&self.target.view()?, own)?
            {
                id = None;
            }
            if let Some(id) = id {
                for (_, parent, is_new) in ancestors.drain(..) {
                    is_complete &= self.add_parent(parent, is_new)?;
                }
                if self.place(id, &add)? {
                    return Ok(true);
                }
                is_complete = false;
            }
            ancestors.push((key.to_vec(), add, id.is_none()));
            Ok(true)
        })?;
        Ok(is_complete)
    }

    /// Returns whether the entry `id` now has the name of its `record`.
    fn place(&mut self, id: u64, record: &Add) -> Result<bool, MirrorError> {
        if self.try_respell(id, &record.dn)? || self.try_move(id, record)? {
            self.keeping_uid.insert(id);
            return Ok(true);
        }
        // Otherwise a new record of its old name would replace the entry, and get its UUID.
        self.step_aside(id)?;
        Ok(false)
    }

    /// Returns whether the entry `id` has the name `dn` already, and gives it that spelling.
    /// `memberUid` tells `Kim` from `kim`, and follows only if the old value is dropped.
    fn try_respell(&self, id: u64, dn: &str) -> Result<bool, MirrorError> {
        let view = self.target.view()?;
        let name = Name::parse(dn, view.schema())?;
        let is_placed = view.id_of(&name.norm)? == Some(id);
        if is_placed && let Some(rdn) = other_spelling(&name.dn, &stored::load(view.store(), id)?) {
            self.rename(id, &rdn, None, true)?;
        }
        Ok(is_placed)
    }

    fn try_move(&self, id: u64, record: &Add) -> Result<bool, MirrorError> {
        let new = self.make_room(&record.dn, Some(id))?;
        let (rdn, parent) = (new.rdn().map(Rdn::to_string).unwrap_or_default(), new.parent());
        let rename = |drops_old| self.rename(id, &rdn, parent.as_ref(), drops_old);
        if self.only_unnames_uid(id, &new, record)? && rename(false)? || rename(true)? {
            return Ok(true);
        }
        // The class may require an attribute of the old RDN. An old uid must go anyway.
        if !self.keeping_uid.contains(id) {
            self.step_aside(id)?;
            if rename(true)? {
                return Ok(true);
            }
        }
        rename(false)
    }

    /// Returns whether the entry `id` keeps its `uid`, which merely leaves its name. If the rename
    /// dropped that value, the entry would leave its groups.
    fn only_unnames_uid(&self, id: u64, new: &Dn, record: &Add) -> Result<bool, MirrorError> {
        let view = self.target.view()?;
        let schema = view.schema();
        let Some(old) = view.dn_of(id)?.filter(|_| uid_in(new, schema).is_none()) else { return Ok(false) };
        let old = Name::parse(&old, schema)?.dn;
        let is_uid = |name: &str| schema.attribute(name).is_some_and(|own| own.name() == "uid");
        let mut uids = record.attributes.iter().filter(|own| is_uid(&own.description)).flat_map(|own| &own.values);
        Ok(uid_in(&old, schema).is_some_and(|old| uids.any(|uid| uid == old.value())))
    }

    /// Returns false if another entry keeps the name. That one may yet move with its children.
    fn add_parent(&mut self, parent: Add, is_new: bool) -> Result<bool, MirrorError> {
        let dn = parent.dn.clone();
        if is_new {
            self.make_room(&dn, None)?;
        }
        let is_free = find_dn(&self.target.view()?, &dn)?.is_none();
        if is_free {
            let block = AddBlock { entries: vec![parent], mode: ExistingMode::Skip as i32 };
            attempt(Operation::AddBlock(block), self.target)?;
            // A later rename can carry it off to a place where it must be deleted.
            if let Some(id) = find_dn(&self.target.view()?, &dn)? {
                self.covered.insert(id);
                self.keeping_uid.insert(id);
            }
        }
        Ok(is_free)
    }

    /// Frees the name `dn` for the entry `comer`, and its `uid` if the holder will give that up.
    fn make_room(&self, dn: &str, comer: Option<u64>) -> Result<Dn, MirrorError> {
        let view = self.target.view()?;
        let name = Name::parse(dn, view.schema())?.dn;
        let mut others = holders(&view, &name)?;
        others.retain(|id| Some(*id) != comer && !self.keeping_uid.contains(*id));
        others.into_iter().try_for_each(|id| self.step_aside(id))?;
        find_dn(&self.target.view()?, dn)?.map_or(Ok(()), |id| self.step_aside(id))?;
        Ok(name)
    }

    /// The top of a covered subtree stays, because no later step or run would find it again.
    fn step_aside(&self, id: u64) -> Result<(), MirrorError> {
        let view = self.target.view()?;
        if !exists(&view, id)? {
            return Ok(());
        }
        let loaded = stored::load(view.store(), id)?;
        let name = Name::parse(&loaded.rdn, view.schema())?.dn;
        let Some(rdn) = name.rdn().filter(|_| self.covered.contains(loaded.parent)) else { return Ok(()) };
        let uid = uid_in(&name, view.schema()).filter(|_| !self.keeping_uid.contains(id));
        let Some(replaced) = uid.or(rdn.avas().first()) else { return Ok(()) };
        let number = format!("{}={}", replaced.attribute(), stand_in(id));
        if uid.is_none() {
            // An attribute such as dc can have only one value.
            if !self.rename(id, &number, None, false)? {
                self.rename(id, &number, None, true)?;
            }
            return Ok(());
        }
        // The other parts keep their values, and then leave the name, so that the last rename
        // cannot fail for the sake of one of them.
        let others = rdn.avas().iter().filter(|ava| *ava != replaced).map(Ava::to_string);
        let whole = others.chain([number.clone()]).collect::<Vec<_>>().join("+");
        if self.rename(id, &whole, None, true)? && whole != number {
            self.rename(id, &number, None, false)?;
        }
        Ok(())
    }

    fn rename(&self, id: u64, rdn: &str, parent: Option<&Dn>, delete_old_rdn: bool) -> Result<bool, MirrorError> {
        let Some(dn) = dit::dn_text(self.target.view()?.store(), id)? else { return Ok(false) };
        let request = ModifyDn { dn, new_rdn: rdn.to_owned(), delete_old_rdn, new_superior: parent.map(Dn::to_string) };
        attempt(Operation::ModifyDn(request), self.target)
    }
}
