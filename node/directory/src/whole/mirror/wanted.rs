//! Compares one entry of the input with the directory.

use super::target::MirrorError;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::operational::Operational;
use crate::change::password::ACCOUNT_ATTRIBUTES;
use crate::command::Add;
use crate::command::LOCK_ATTRIBUTES;
use crate::error::DirectoryError;
use crate::index::record::{Kind, record_key};
use crate::index::{IndexTypes, posting};
use crate::password_policy::DISABLED;
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::name::Name;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables::ROOT_ID;
use bindery_model::dn::{Ava, Dn};
use bindery_model::entry::Entry;
use bindery_model::schema::{AttrId, Schema};
use std::collections::BTreeSet;

/// Every stored entry has these, so their absence from the input is no difference.
const GENERATED: [&str; 6] =
    ["entryUUID", "entryCSN", "creatorsName", "createTimestamp", "modifiersName", "modifyTimestamp"];

/// An entry's id plus this number stands in for a name or a required value. Digits suit nearly
/// every syntax, and systems do not assign user or group ids this high.
const STAND_IN_BASE: u64 = 4_000_000_000;

/// An entry of the input, as it would be stored.
pub(super) struct Wanted {
    pub name: Name,
    pub entry: Entry,
    /// The entry that has this name now.
    pub occupant: Option<u64>,
    is_dumped: bool,
}

impl Wanted {
    pub(super) fn new(view: &ReadView, add: &Add) -> Result<Wanted, MirrorError> {
        let schema = view.schema();
        let (name, operational) = (Name::parse(&add.dn, schema)?, Operational::find(schema));
        let given = new_entry::given(add.clone());
        let entry = new_entry::checked(Origin::Load, schema, &operational, &mut Spelled::default(), &name, given)?;
        Ok(Wanted { occupant: view.id_of(&name.norm)?, is_dumped: operational.is_dumped(&entry), name, entry })
    }

    /// Returns whether replacing `stored` with this entry would change none of its values.
    pub(super) fn equals(&self, stored: &Entry, schema: &Schema) -> bool {
        let same = |left: &[Vec<u8>], right: &[Vec<u8>]| {
            left == right || left.iter().collect::<BTreeSet<_>>() == right.iter().collect::<BTreeSet<_>>()
        };
        let survives = |id| {
            let name = schema.attribute_by_id(id).map_or("", |attribute| attribute.name());
            GENERATED.contains(&name) || (!self.is_dumped && ACCOUNT_ATTRIBUTES.contains(&name))
        };
        let (mut new, mut old) = (self.entry.attributes.iter(), stored.attributes.iter());
        self.lifted(stored, schema).is_empty()
            && new.all(|new| stored.get(&new.description).is_some_and(|old| same(&new.values, &old.values)))
            && old.all(|old| self.entry.get(&old.description).is_some() || survives(old.description.id))
    }

    /// Returns the attributes that `stored` must lose, although replacing it would keep them. An
    /// export of 389 Directory Server has no `entryCSN`, but shows all locks and own policies.
    pub(super) fn lifted(&self, stored: &Entry, schema: &Schema) -> Vec<&'static str> {
        let has = |entry: &Entry, name: &str| schema.attribute_id(name.as_bytes()).is_some_and(|id| entry.has(id));
        let is_lifted = |name: &&str| has(stored, name) && !has(&self.entry, name);
        if self.is_dumped || !has(&self.entry, "nsUniqueId") {
            return Vec::new();
        }
        let lock = LOCK_ATTRIBUTES.into_iter().filter(|_| is_lifted(&DISABLED));
        lock.chain(["pwdPolicySubentry"]).filter(is_lifted).collect()
    }

    /// Returns the other entries that hold one of this entry's unique values, with the attribute.
    pub(super) fn rivals(&self, view: &ReadView) -> Result<BTreeSet<(u64, AttrId)>, MirrorError> {
        let mut holders = Vec::new();
        view.config.unique.each_key(
            &self.name.norm,
            &self.entry,
            view.schema(),
            view.indexes(),
            |at, attribute, key| {
                holders.push((view.unique_holder(at, attribute, key), attribute));
            },
        )?;
        let mut rivals = BTreeSet::new();
        for (holder, attribute) in holders {
            rivals.extend(holder?.filter(|id| Some(*id) != self.occupant).map(|id| (id, attribute)));
        }
        Ok(rivals)
    }
}

pub(super) fn find_dn(view: &ReadView, dn: &str) -> Result<Option<u64>, MirrorError> {
    Ok(view.id_of(&Name::parse(dn, view.schema())?.norm)?)
}

/// Returns whether the entry `id` has not been deleted.
pub(super) fn exists(view: &ReadView, id: u64) -> Result<bool, DirectoryError> {
    Ok(dit::parent_record(view.store(), id)?.is_some())
}

/// Returns the number that stands in for a name or a value of the entry `id`.
pub(super) fn stand_in(id: u64) -> String {
    STAND_IN_BASE.saturating_add(id).to_string()
}

/// Returns the `uid` in the RDN of `name`.
pub(super) fn uid_in<'a>(name: &'a Dn, schema: &Schema) -> Option<&'a Ava> {
    name.rdn()?.avas().iter().find(|ava| schema.attribute(ava.attribute()).is_some_and(|own| own.name() == "uid"))
}

/// Returns the entries that have the `uid` in the RDN of `name`, if an index can tell.
pub(super) fn holders(view: &ReadView, name: &Dn) -> Result<Vec<u64>, DirectoryError> {
    let schema = view.schema();
    let list = || {
        let uid = schema.attribute("uid")?;
        let key = uid.equality?.normalize(uid_in(name, schema)?.value(), schema).ok()?;
        Some((view.indexes().ready(uid.id, IndexTypes::EQUALITY)?, record_key(Kind::Equality, &key)))
    };
    let Some((tree, key)) = list() else { return Ok(Vec::new()) };
    Ok(posting::read(view.store(), tree, &key, 0)?.iter_from(0).collect())
}

/// Returns the RDN of `name` if `old` spells it differently. A suffix cannot be renamed.
pub(super) fn other_spelling(name: &Dn, old: &Loaded) -> Option<String> {
    name.rdn().map(ToString::to_string).filter(|rdn| old.parent != ROOT_ID && *rdn != old.rdn)
}

pub(super) fn uuid(entry: &Entry, schema: &Schema) -> Option<Vec<u8>> {
    entry.plain_values(schema.attribute_id(b"entryUUID")?).first().map(|uuid| uuid.to_ascii_lowercase())
}

impl ReadView {
    /// Returns the `userPassword` values of the entry `dn`, or none if there is no such entry.
    pub fn password_hashes_at(&self, dn: &str) -> Result<Vec<Vec<u8>>, DirectoryError> {
        let Ok(name) = Name::parse(dn, self.schema()) else { return Ok(Vec::new()) };
        Ok(match self.id_of(&name.norm)?.zip(self.schema().attribute_id(b"userPassword")) {
            Some((id, password)) => stored::load(self.store(), id)?.entry.plain_values(password).to_vec(),
            None => Vec::new(),
        })
    }
}
