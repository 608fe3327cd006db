//! Finds the differences between the input and the directory.
//!
//! Entries are paired by name if their UUIDs agree, or if the whole input has none. The rest are
//! paired by UUID, which finds the renames, and then by name alone.

use super::replay::{Item, Replay, sorter};
use super::target::{Difference, Doubt, MirrorError, Tally, Target};
use super::wanted::{Wanted, find_dn, holders, other_spelling, uid_in, uuid};
use crate::change::{new_entry, unique};
use crate::error::{OpError, OpErrorKind};
use crate::search::walk::Walk;
use crate::state::view::ReadView;
use crate::tree::name::Name;
use crate::tree::stored::Loaded;
use crate::tree::{dit, stored};
use crate::whole::bulk::{Ordinals, Problem, SortSpace};
use crate::whole::incoming::Placed;
use bindery_model::schema::AttrId;
use bindery_store::{Sorted, Sorter};
use prost::Message;

/// The last byte of a key in the list of unpaired entries. For each UUID, the stored entry sorts
/// first.
const STORED: u8 = 0;
const GIVEN: u8 = 1;

/// The input of a mirror, and its differences from the directory.
pub struct Mirror {
    pub(super) space: SortSpace,
    /// The input by normalised DN, parents first, with the entries that were paired at once.
    pub(super) input: Replay,
    /// The tops of the subtrees that the input covers.
    pub(super) tops: Replay,
    /// The ids of the entries in those subtrees, and of those among them that stay.
    pub(super) covered: Ordinals,
    pub(super) staying: Ordinals,
    /// Those that stay, unless their rename replaces a `uid`.
    pub(super) keeping_uid: Ordinals,
    /// The other pairs: normalised DN in the input -> id of the stored entry.
    pub(super) pairs: Sorter,
    /// The entries among those that are paired by name alone.
    pub(super) namesakes: Ordinals,
    pub(super) tally: Tally,
}

impl Mirror {
    /// Compares the validated `entries` with the directory, and reports to `target`.
    ///
    /// # Errors
    /// Fails on an I/O error, or if `target` does.
    pub fn survey(mut entries: Placed, space: &SortSpace, target: &dyn Target) -> Result<Mirror, MirrorError> {
        let (mut by_name, mut has_uuids) = (sorter(space, ".by-name"), false);
        while let Some((line, add)) = entries.next()? {
            let key = Name::parse(&add.dn, target.view()?.schema())?.norm.key();
            has_uuids |= add.attributes.iter().any(|own| own.description.eq_ignore_ascii_case("entryUUID"));
            by_name.push(&key, &Item { add, line, ..Item::default() }.encode_to_vec())?;
        }
        drop(entries);
        let mut mirror = Mirror {
            space: space.clone(),
            input: Replay::new(space, ".input")?,
            tops: Replay::new(space, ".tops")?,
            covered: Ordinals::default(),
            staying: Ordinals::default(),
            keeping_uid: Ordinals::default(),
            pairs: sorter(space, ".pairs"),
            namesakes: Ordinals::default(),
            tally: Tally::default(),
        };
        let (mut unpaired, mut rivals) = (sorter(space, ".unpaired"), Replay::new(space, ".rivals")?);
        mirror.pair_by_name((by_name.finish()?, has_uuids), &mut unpaired, &mut rivals, target)?;
        let mut leaving = Replay::new(space, ".leaving")?;
        each_below(&mut mirror.tops, target, |view, id, dn| {
            mirror.covered.insert(id);
            mirror.tally.covered += 1;
            if !mirror.staying.contains(id) {
                let item = Item::named(dn, Some(id));
                if let Some(mut key) = uuid(&stored::load(view.store(), id)?.entry, view.schema()) {
                    key.push(STORED);
                    unpaired.push(&key, &item.encode_to_vec())?;
                }
                leaving.push(&id.to_be_bytes(), &item)?;
            }
            Ok(())
        })?;
        mirror.pair_by_uuid(unpaired.finish()?, target)?;
        leaving.retain(|_, item| {
            if item.id.is_some_and(|id| !mirror.staying.contains(id)) {
                mirror.count(Difference::Delete(&item.add.dn), target);
            }
            Ok(false)
        })?;
        // Only an entry outside the covered subtrees keeps a value that the input assigns.
        rivals.retain(|_, Item { add, line, id, attribute }| {
            if let Some(id) = id.filter(|id| !mirror.covered.contains(*id)) {
                let view = target.view()?;
                let mut error = unique::taken(AttrId(attribute), view.schema());
                // Only the administrator runs a mirror, so no entry is hidden.
                if let Some(holder) = dit::dn_text(view.store(), id)? {
                    error.diagnostic += &format!(": {holder}, which is outside the mirrored subtrees");
                }
                target.reject(Problem { line, dn: add.dn, error })?;
            }
            Ok(false)
        })?;
        Ok(mirror)
    }

    /// Returns what the survey has found.
    pub fn tally(&self) -> Tally {
        self.tally
    }

    fn count(&mut self, difference: Difference<'_>, target: &dyn Target) {
        match difference {
            Difference::Add(_) => self.tally.added += 1,
            Difference::Replace(_) => self.tally.replaced += 1,
            Difference::Rename { .. } => self.tally.renamed += 1,
            Difference::Delete(_) => self.tally.deleted += 1,
        }
        target.announce(difference);
    }

    fn pair_by_name(
        &mut self,
        (mut input, has_uuids): (Sorted, bool),
        unpaired: &mut Sorter,
        rivals: &mut Replay,
        target: &dyn Target,
    ) -> Result<(), MirrorError> {
        let mut ancestors: Vec<Vec<u8>> = Vec::new();
        while let Some((key, record)) = input.next()? {
            let (item, view) = (Item::read(record)?, target.view()?);
            let (wanted, dn, line) = (Wanted::new(&view, &item.add)?, &item.add.dn, item.line);
            target.advance();

            let suffix_bytes = new_entry::naming_context(view.settings(), &wanted.name)?.norm.key().len();
            ancestors.retain(|above| key.starts_with(above));
            match ancestors.last().filter(|above| above.len() >= suffix_bytes) {
                None => self.tops.push(key, &Item::named(dn, None))?,
                Some(above) if wanted.name.norm.parent().is_some_and(|parent| parent.key() == *above) => {}
                Some(_) => {
                    let what = "the parent of the entry is not in the input, so it would be deleted; add it";
                    target.reject(Problem {
                        line,
                        dn: dn.clone(),
                        error: OpError::new(OpErrorKind::NoSuchObject, what),
                    })?;
                }
            }
            ancestors.push(key.to_vec());

            for (id, attribute) in wanted.rivals(&view)? {
                rivals.push(key, &Item { line, attribute: attribute.0, ..Item::named(dn, Some(id)) })?;
            }
            let given = uuid(&wanted.entry, view.schema());
            let old = wanted.occupant.map(|id| stored::load_whole(view.store(), id)).transpose()?;
            // A record without a UUID must wait, because another may have that of its occupant.
            let old =
                old.filter(|old| if given.is_some() { given == uuid(&old.entry, view.schema()) } else { !has_uuids });
            let pair = wanted.occupant.zip(old);
            if let Some((id, old)) = &pair {
                self.compare(&view, (&wanted, dn), (*id, old), target)?;
            } else {
                let waiting = match wanted.occupant {
                    Some(id) => Item { id: Some(id), ..item.clone() },
                    None => Item { line, ..Item::named(dn, None) },
                };
                unpaired.push(&[&given.unwrap_or_default()[..], &[GIVEN]].concat(), &waiting.encode_to_vec())?;
            }
            self.input.push(key, &Item { id: pair.map(|(id, _)| id), ..item })?;
        }
        Ok(())
    }

    /// Counts the difference between a record and the stored entry that has its name.
    fn compare(
        &mut self,
        view: &ReadView,
        (wanted, dn): (&Wanted, &str),
        (id, old): (u64, &Loaded),
        target: &dyn Target,
    ) -> Result<(), MirrorError> {
        self.staying.insert(id);
        self.keeping_uid.insert(id);
        if other_spelling(&wanted.name.dn, old).is_some() {
            let from = dit::dn_text(view.store(), id)?.unwrap_or_default();
            self.count(Difference::Rename { from: &from, to: dn }, target);
        } else if wanted.equals(&old.entry, view.schema()) {
            self.tally.unchanged += 1;
        } else {
            self.count(Difference::Replace(dn), target);
        }
        Ok(())
    }

    fn pair_by_uuid(&mut self, mut unpaired: Sorted, target: &dyn Target) -> Result<(), MirrorError> {
        let mut rest = Replay::new(&self.space, ".rest")?;
        let mut stored: Option<(Vec<u8>, u64, String)> = None;
        while let Some((key, record)) = unpaired.next()? {
            let item = Item::read(record)?;
            if let [uuid @ .., STORED] = key {
                stored = item.id.map(|id| ([uuid, &[GIVEN]].concat(), id, item.add.dn));
            } else if let Some((_, id, from)) = stored.take().filter(|(partner, ..)| partner == key) {
                self.staying.insert(id);
                let view = target.view()?;
                let (old, new) = (Name::parse(&from, view.schema())?, Name::parse(&item.add.dn, view.schema())?);
                let uids = uid_in(&old.dn, view.schema()).zip(uid_in(&new.dn, view.schema()));
                if uids.is_none_or(|(old, new)| old.value() == new.value()) {
                    self.keeping_uid.insert(id);
                }
                self.pairs.push(&new.norm.key(), &id.to_be_bytes())?;
                self.count(Difference::Rename { from: &from, to: &item.add.dn }, target);
            } else {
                rest.push(key, &item)?;
            }
        }
        self.pair_rest(&mut rest, target)
    }

    /// Pairs the remaining records by name alone, and counts the others as new.
    fn pair_rest(&mut self, rest: &mut Replay, target: &dyn Target) -> Result<(), MirrorError> {
        rest.retain(|key, item| {
            let (view, has_uuid) = (target.view()?, key != [GIVEN]);
            let wanted = item.id.map(|_| Wanted::new(&view, &item.add)).transpose()?;
            let is_free = |id: &u64| self.is_leaving(*id);
            match wanted.as_ref().and_then(|wanted| Some((wanted, wanted.occupant.filter(is_free)?))) {
                Some((wanted, id)) => {
                    if has_uuid {
                        target.doubt(Doubt::OtherUuid, item.line);
                    }
                    self.pairs.push(&wanted.name.norm.key(), &id.to_be_bytes())?;
                    self.namesakes.insert(id);
                    self.compare(&view, (wanted, &item.add.dn), (id, &stored::load_whole(view.store(), id)?), target)?;
                    Ok(false)
                }
                None => {
                    self.count(Difference::Add(&item.add.dn), target);
                    Ok(!has_uuid)
                }
            }
        })?;
        // Only now is it known which entries leave.
        rest.retain(|_, item| {
            let view = target.view()?;
            let namesakes = holders(&view, &Name::parse(&item.add.dn, view.schema())?.dn)?;
            if namesakes.into_iter().any(|id| self.is_leaving(id)) {
                target.doubt(Doubt::UnpairedMove, item.line);
            }
            Ok(false)
        })
    }

    fn is_leaving(&self, id: u64) -> bool {
        self.covered.contains(id) && !self.staying.contains(id)
    }
}

/// Visits the id and the DN of every stored entry at or below `tops`, parents first.
pub(super) fn each_below(
    tops: &mut Replay,
    target: &dyn Target,
    mut visit: impl FnMut(&ReadView, u64, &str) -> Result<(), MirrorError>,
) -> Result<(), MirrorError> {
    tops.retain(|_, top| {
        let view = target.view()?;
        if find_dn(&view, &top.add.dn)?.is_none() {
            return Ok(true);
        }
        let (mut walk, mut visited) = (Walk::new(view.clone(), &top.add.dn)?, Ok(()));
        while visited.is_ok() && walk.step(&mut |dn, entry| visited = visit(&view, entry.id, dn))? {}
        visited.map(|()| true)
    })
}
