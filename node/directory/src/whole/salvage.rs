//! Reads the entries that a damaged store still has, and names those that it has lost.
//!
//! An entry holds its own RDN and its parent's id, so it needs no other tree. The `PARENT` and
//! `DN` trees only serve to name the lost entries, which the DNs of their descendants need too.

use super::uuids::UUID;
use crate::error::DirectoryError;
use crate::groups::Link;
use crate::state::view::ReadView;
use crate::tree::dit::{self, DEPTH_MAX, Resolved};
use crate::tree::naming_context::suffix_rdn_key;
use crate::tree::records::Records;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables::{self, DN, FIRST_ENTRY_ID, ID2ENTRY, ROOT_ID};
use bindery_model::dn::{Dn, NormDn, Rdn};
use bindery_model::entry::AttributeDescription;
use bindery_model::matching::MatchingRule;
use std::collections::{BTreeMap, BTreeSet};

/// About so many entries show whether a backup is from the same directory.
const SAMPLES: u64 = 1000;

/// An attribute description, with its values.
pub type NamedValues = (String, Vec<Vec<u8>>);

/// What is left of one entry.
#[derive(Debug, Default)]
pub struct Salvaged {
    /// `None` if the name of the entry, or of an ancestor, is lost. The RDN of a damaged entry has
    /// its normalised spelling.
    pub dn: Option<String>,
    /// Empty if the entry is lost.
    pub attributes: Vec<NamedValues>,
    /// The whole entry comes from the backup.
    pub is_old: bool,
    /// The damaged attributes that come from the backup.
    pub old: Vec<String>,
    /// The damaged attributes that the backup lacks too.
    pub lacks: Vec<String>,
}

/// The parent and the RDN of each damaged entry, if they can be read.
type Damaged = BTreeMap<u64, Option<(u64, String)>>;

/// Calls `visit` for each entry with an id below `next_id`, in the order of their creation.
pub(crate) fn salvage<E: From<DirectoryError>>(
    view: &ReadView,
    next_id: u64,
    backup: Option<&ReadView>,
    mut visit: impl FnMut(Salvaged) -> Result<(), E>,
) -> Result<(), E> {
    let mut damaged = find_damaged(view, next_id)?;
    if let Some(backup) = backup {
        name_as_in(backup, view, &mut damaged)?;
    }
    for id in FIRST_ENTRY_ID..next_id {
        let loaded = intact(load(view, id))?.flatten();
        if loaded.is_none() && !damaged.contains_key(&id) {
            continue;
        }
        let Some(dn) = dn_of(view, &damaged, id)? else {
            visit(Salvaged::default())?;
            continue;
        };
        let mut found = Salvaged::default();
        match loaded {
            Some(loaded) => (found.attributes, found.lacks) = read(view, id, loaded)?,
            None => found.is_old = true,
        }
        if let Some(backup) = backup.filter(|_| found.is_old || !found.lacks.is_empty()) {
            let mut older = backed_up(backup, id, &dn)?;
            for (_, values) in older.iter_mut().filter(|(name, _)| is_reference(view, name)) {
                *values = follow(view, &damaged, backup, values)?;
            }
            found.fill(older);
        }
        visit(Salvaged { dn: Some(dn), ..found })?;
    }
    Ok(())
}

impl Salvaged {
    fn fill(&mut self, mut older: Vec<NamedValues>) {
        if !self.is_old {
            older.retain(|(name, _)| self.lacks.contains(name));
            self.old = older.iter().map(|(name, _)| name.clone()).collect();
            self.lacks.retain(|name| !self.old.contains(name));
        }
        self.attributes.extend(older.into_iter().filter(|(_, values)| !values.is_empty()));
    }
}

/// Returns the attributes that the entry has in `backup`, unless they belong to another RDN. The
/// id finds it. By its DN, a person could get the password of an earlier one with the same name.
fn backed_up(backup: &ReadView, id: u64, dn: &str) -> Result<Vec<NamedValues>, DirectoryError> {
    let rdn = |dn: &str| Dn::parse(dn).ok()?.rdn()?.normalize(backup.schema()).ok();
    let Some(loaded) = load(backup, id)?.filter(|old| rdn(&old.rdn) == rdn(dn)) else { return Ok(Vec::new()) };
    Ok(read(backup, id, loaded)?.0)
}

/// Returns whether renames and deletions update the DNs in the attribute `name`.
fn is_reference(view: &ReadView, name: &str) -> bool {
    let schema = view.schema();
    let id = name.split(';').next().and_then(|name| schema.attribute_id(name.as_bytes()));
    let mut references = view.config.references.iter().filter(|own| own.link == Link::Dn);
    id.is_some_and(|id| references.any(|own| schema.subtypes(own.attribute).contains(&id)))
}

/// Applies the renames and deletions since `backup` to DNs from it. Otherwise a renamed member
/// would drop out of its group, and the next holder of its name would join.
fn follow(
    view: &ReadView,
    damaged: &Damaged,
    backup: &ReadView,
    values: &[Vec<u8>],
) -> Result<Vec<Vec<u8>>, DirectoryError> {
    let key = |dn: &[u8]| MatchingRule::DistinguishedNameMatch.normalize(dn, backup.schema()).ok();
    let (mut current, mut seen) = (Vec::new(), BTreeSet::new());
    for value in values {
        let old_key = key(value);
        let name = old_key.as_deref().and_then(NormDn::from_key).unwrap_or_default();
        let mut renamed = None;
        if let Resolved::Found { id } = dit::resolve(&backup.store, backup.settings().naming_contexts(), &name)? {
            if !damaged.contains_key(&id) && intact(load(view, id))?.flatten().is_none() {
                continue;
            }
            renamed = dn_of(view, damaged, id)?.map(String::into_bytes).filter(|dn| key(dn) != old_key);
        }
        let value = renamed.unwrap_or_else(|| value.clone());
        // A new name may be one that the attribute already had, without such an entry.
        if key(&value).is_none_or(|key| seen.insert(key)) {
            current.push(value);
        }
    }
    Ok(current)
}

/// Gives the entries whose name is damaged too the one that they have in `backup`.
fn name_as_in(backup: &ReadView, view: &ReadView, damaged: &mut Damaged) -> Result<(), DirectoryError> {
    for (id, name) in damaged.iter_mut().filter(|(_, name)| name.is_none()) {
        let mut rdn = String::new();
        let Some(old_parent) = dit::append_rdn(&backup.store, *id, &mut rdn)? else { continue };
        let record = intact(dit::parent_record(&view.store, *id))?.flatten();
        *name = Some((record.map_or(old_parent, |record| record.parent), rdn));
    }
    Ok(())
}

/// Returns whether most of the ids that both have stand for the same entry. A few may differ,
/// because a client can replace an `entryUUID`.
pub(crate) fn shares_ids(view: &ReadView, backup: &ReadView, next_id: u64) -> Result<bool, DirectoryError> {
    let uuid = |view: &ReadView, id| -> Result<_, DirectoryError> {
        let (attribute, loaded) = (view.schema().attribute_id(UUID.as_bytes()), intact(load(view, id))?.flatten());
        let mut attributes = loaded.into_iter().flat_map(|loaded| loaded.entry.attributes);
        Ok(attributes.find(|own| Some(own.description.id) == attribute).map(|own| own.values))
    };
    let (mut same, mut different) = (0, 0);
    for id in (FIRST_ENTRY_ID..next_id).step_by((next_id / SAMPLES).max(1) as usize) {
        if let (Some(own), Some(old)) = (uuid(view, id)?, uuid(backup, id)?) {
            *(if own == old { &mut same } else { &mut different }) += 1;
        }
    }
    Ok(same >= different)
}

/// Returns `None` instead of an error that a damaged page has caused.
fn intact<T>(result: Result<T, DirectoryError>) -> Result<Option<T>, DirectoryError> {
    match result {
        Err(error) if error.is_damage() => Ok(None),
        result => result.map(Some),
    }
}

fn load(view: &ReadView, id: u64) -> Result<Option<Loaded>, DirectoryError> {
    let decode = |bytes: &[u8]| stored::parse(id, bytes).map(|stored| Loaded::decode(&stored));
    view.store.record(ID2ENTRY, &tables::id_key(id), decode)?.transpose()
}

/// Returns the intact attributes of an entry, and the names of the others.
fn read(view: &ReadView, id: u64, mut loaded: Loaded) -> Result<(Vec<NamedValues>, Vec<String>), DirectoryError> {
    let name = |description: &AttributeDescription| {
        let unknown = || DirectoryError::inconsistent(format!("entry {id} has an attribute that is not in the schema"));
        description.to_text(view.schema()).ok_or_else(unknown)
    };
    let mut lacks = Vec::new();
    for (description, _) in loaded.large.clone() {
        if intact(loaded.take_in(&view.store, id, |own| *own == description))?.is_none() {
            lacks.push(name(&description)?);
        }
    }
    let named = loaded.entry.attributes.into_iter().map(|own| Ok((name(&own.description)?, own.values)));
    Ok((named.collect::<Result<_, DirectoryError>>()?, lacks))
}

fn find_damaged(view: &ReadView, next_id: u64) -> Result<Damaged, DirectoryError> {
    let (mut damaged, mut parents) = (Damaged::new(), BTreeSet::new());
    for id in FIRST_ENTRY_ID..next_id {
        if intact(dit::append_rdn(&view.store, id, &mut String::new()))?.is_some() {
            continue;
        }
        let record = intact(dit::parent_record(&view.store, id))?;
        // The id of a deleted entry may lie in the range of a damaged page.
        if record != Some(None) {
            damaged.insert(id, None);
            parents.extend(record.flatten().map(|record| record.parent));
        }
    }
    for parent in parents {
        intact(name_children(view, parent, &mut damaged))?;
    }
    Ok(damaged)
}

fn name_children(view: &ReadView, parent: u64, damaged: &mut Damaged) -> Result<(), DirectoryError> {
    let (prefix, mut cursor) = (tables::dn_prefix(parent), view.store.scan(DN));
    let mut is_valid = cursor.seek(&prefix)?;
    while is_valid && let Some(key) = cursor.key().strip_prefix(&prefix) {
        if let Some(name) = tables::parse_u64(cursor.value()).and_then(|id| damaged.get_mut(&id)) {
            *name = rdn_text(view, parent, key).map(|rdn| (parent, rdn));
        }
        is_valid = cursor.next()?;
    }
    Ok(())
}

fn rdn_text(view: &ReadView, parent: u64, key: &[u8]) -> Option<String> {
    if parent != ROOT_ID {
        return Rdn::from_key(key, view.schema()).map(|rdn| rdn.to_string());
    }
    let mut contexts = view.settings().naming_contexts().iter();
    contexts.find(|context| suffix_rdn_key(&context.norm)[..] == *key).map(|context| context.dn.to_string())
}

fn dn_of(view: &ReadView, damaged: &Damaged, mut id: u64) -> Result<Option<String>, DirectoryError> {
    let mut dn = String::new();
    for _ in 0..=DEPTH_MAX {
        let parent = match damaged.get(&id) {
            _ if id == ROOT_ID => return Ok(Some(dn)),
            None => dit::append_rdn(&view.store, id, &mut dn)?,
            Some(name) => name.as_ref().map(|(parent, rdn)| {
                dn.extend([if dn.is_empty() { "" } else { "," }, rdn]);
                *parent
            }),
        };
        let Some(parent) = parent else { break };
        id = parent;
    }
    Ok(None)
}
