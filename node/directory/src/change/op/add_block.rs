//! Adds a block of up to 1,000 entries atomically. A single add is a block of one.

use crate::access::{self, Asker, Identity, Rights, Subject, Table};
use crate::change::batch::{Batch, require_children};
use crate::change::context::Context;
use crate::change::new_entry::{Origin, Spelled, checked, given, naming_context, stored_rdn};
use crate::change::operational::{Maker, Operational};
use crate::change::password;
use crate::change::recording::Changed;
use crate::change::relax;
use crate::change::unique::{Claims, Judged};
use crate::command::{Add, AddBlock, Command, Done, ENTRIES_MAX, ExistingMode, Operation, PROTOCOL_LEVEL};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::pace::yield_cpu_at;
use crate::settings::{BOUNDS_LEVEL, Configuration};
use crate::tree::description::attribute_type;
use crate::tree::dit;
use crate::tree::name::Name;
use crate::tree::naming_context::suffix_rdn_key;
use crate::tree::stored::{self, Encoded, Loaded};
use crate::tree::tables::{self, DN, PARENT, ParentRecord, ROOT_ID};
use bindery_model::dn::NormDn;
use bindery_model::entry::{Attribute, Entry};
use bindery_model::schema::{AttributeType, Schema};
use bindery_model::syntax::Syntax;
use bindery_store::WriteTxn;
use std::collections::BTreeMap;

/// The number of entries to check or write before yielding the CPU, about half a millisecond of
/// work.
const ENTRIES_PER_YIELD: usize = 8;

/// Builds the command that adds `entries`. Parents must precede their children.
pub fn prepare(identity: &Identity, entries: Vec<Add>, mode: ExistingMode) -> Result<Command, OpError> {
    identity.require_admin("load entries")?;
    check_count(entries.len())?;
    Ok(Command::new(identity, Operation::AddBlock(AddBlock { entries, mode: mode as i32 })))
}

fn check_count(entries: usize) -> Result<(), OpError> {
    if entries == 0 || entries > ENTRIES_MAX {
        return Err(OpError::new(
            OpErrorKind::AdminLimitExceeded,
            format!("a block has 1 to {ENTRIES_MAX} entries, not {entries}"),
        ));
    }
    Ok(())
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, block: AddBlock) -> Result<Done, Stop> {
    access::require_known(&batch.txn, &context.identity)?;
    context.require_admin("load entries")?;
    check_count(block.entries.len())?;
    let mode = ExistingMode::try_from(block.mode)
        .map_err(|_| OpError::new(OpErrorKind::Protocol, "unknown mode for existing entries"))?;
    let mut plan = Plan::new(batch, context, mode, Origin::Load);
    for (at, add) in block.entries.into_iter().enumerate() {
        yield_cpu_at(at, ENTRIES_PER_YIELD);
        plan.decide(batch, add).map_err(|stop| match stop {
            Stop::Refused { error, .. } => Stop::Refused { error, entry: Some(at as u32) },
            failed => failed,
        })?;
    }
    plan.write(batch).map_err(Stop::Failed)
}

/// Refuses an entry with a value that the requester may not add, like slapd's `add_content_acl`.
pub(super) fn require_content(
    rights: &Table,
    entry: &Entry,
    schema: &Schema,
    is_checked: impl Fn(&AttributeType) -> bool,
) -> Result<(), OpError> {
    for Attribute { description, values } in &entry.attributes {
        let attribute = attribute_type(description, schema)?;
        if is_checked(attribute)
            && !attribute.no_user_modification
            && !rights.allows(Rights::ADD, description, values, schema)
        {
            return Err(access::no_access(&format!("add an entry with {}", attribute.name())));
        }
    }
    Ok(())
}

struct Write {
    id: u64,
    parent: u64,
    encoded: Encoded,
    entry: Entry,
    /// The entry being replaced, including its out-of-line values.
    old: Option<Loaded>,
}

/// Everything that a block will write, decided before the first write.
pub(crate) struct Plan<'a> {
    context: &'a Context,
    mode: ExistingMode,
    origin: Origin,
    maker: Maker,
    operational: Operational,
    spelled: Spelled,
    next_id: u64,
    ordinal: usize,
    writes: Vec<Write>,
    /// The ids of the new entries, by their keys in the `DN` tree.
    names: BTreeMap<Vec<u8>, u64>,
    claims: Claims,
    skipped: u64,
    replaced: u64,
}

enum Slot {
    New { parent: u64, key: Vec<u8> },
    Existing { id: u64 },
}

enum Target {
    New { parent: u64, key: Vec<u8> },
    Replace { id: u64, loaded: Loaded },
}

impl<'a> Plan<'a> {
    pub(crate) fn new(batch: &Batch, context: &'a Context, mode: ExistingMode, origin: Origin) -> Plan<'a> {
        Plan {
            context,
            mode,
            origin,
            maker: Maker::new(context, &batch.config.settings),
            operational: batch.operational,
            spelled: Spelled::default(),
            next_id: batch.state.next_id,
            ordinal: context.ordinal,
            writes: Vec::new(),
            names: BTreeMap::new(),
            claims: Claims::default(),
            skipped: 0,
            replaced: 0,
        }
    }

    /// Checks one entry and adds it to the plan.
    pub(crate) fn decide(&mut self, batch: &Batch, add: Add) -> Result<(), Stop> {
        let schema = &*batch.config.schema;
        let name = Name::parse(&add.dn, schema)?;
        let asker = batch.asker(&self.context.identity);
        let place = self.place(batch, &asker, &name)?;
        let target = match (place, self.mode) {
            (Slot::New { parent, key }, _) => Target::New { parent, key },
            (Slot::Existing { .. }, ExistingMode::Error) => {
                return Err(OpError::new(OpErrorKind::EntryAlreadyExists, format!("{} exists", name.dn)).into());
            }
            (Slot::Existing { .. }, ExistingMode::Skip) => {
                self.skipped += 1;
                self.ordinal += 1;
                return Ok(());
            }
            (Slot::Existing { id }, ExistingMode::Replace) => {
                if self.writes.iter().any(|write| write.id == id) {
                    return Err(OpError::new(
                        OpErrorKind::EntryAlreadyExists,
                        format!("{} stands twice in the input", name.dn),
                    )
                    .into());
                }
                Target::Replace { id, loaded: stored::load_whole(&batch.txn, id)? }
            }
        };
        let mut entry = checked(self.origin, schema, &self.operational, &mut self.spelled, &name, given(add))?;
        let overrides = self.require_entry(batch, &asker, &name, &entry)?;
        if let Target::Replace { loaded, .. } = &target {
            // A dump is complete, so account state that it omits must not be carried over.
            if !self.operational.is_dumped(&entry) {
                password::replaced(schema, self.context, &mut entry, &loaded.entry);
            }
            self.operational.keep(&mut entry, &loaded.entry);
        }
        self.operational.complete(&mut entry, self.context, &self.maker, self.ordinal);
        if self.origin != Origin::Load {
            password::added(batch, self.context, &mut entry)?;
        }
        relax::prevail(overrides, &mut entry);
        entry.arrange(schema);
        let (id, old) = match &target {
            Target::New { .. } => (self.next_id, None),
            Target::Replace { id, loaded } => (*id, Some((&name.norm, loaded))),
        };
        let judged = Judged { id, old, name: &name.norm, entry: &entry, large: &[] };
        batch.require_unique(&judged, &mut self.claims)?;
        self.ordinal += 1;
        self.writes.push(match target {
            Target::Replace { id, loaded } => {
                self.replaced += 1;
                let encoded = stored::encode_entry(batch.config.layout(), loaded.parent, &loaded.rdn, &entry, &[])?;
                Write { id, parent: loaded.parent, encoded, entry, old: Some(loaded) }
            }
            Target::New { parent, key } => {
                let encoded = stored::encode_entry(
                    batch.config.layout(),
                    parent,
                    &stored_rdn(&batch.config.settings, &name),
                    &entry,
                    &[],
                )?;
                let id = self.next_id;
                self.next_id += 1;
                self.names.insert(key, id);
                Write { id, parent, encoded, entry, old: None }
            }
        });
        Ok(())
    }

    /// Refuses an entry that the requester may not add. Returns its [`relax::overrides`].
    fn require_entry(
        &self,
        batch: &Batch,
        asker: &Asker<'_, WriteTxn>,
        name: &Name,
        entry: &Entry,
    ) -> Result<Vec<Attribute>, Stop> {
        let dn = || Ok(name.dn.to_string());
        let rights = asker.on(&Subject { id: None, dn: &dn, values: entry })?;
        if !rights.entry.has(Rights::ADD) {
            return Err(access::no_access("add this entry").into());
        }
        let Configuration { schema, settings, .. } = &*batch.config;
        let is_restricted = self.context.identity != Identity::Admin && batch.state.feature_level >= BOUNDS_LEVEL;
        // A subentry gives values to its parent and its siblings, whatever the rights on those.
        if is_restricted
            && !rights.entry.has(Rights::MANAGE)
            && schema.attribute_id(b"subtreeSpecification").is_some_and(|id| entry.has(id))
        {
            return Err(access::no_access("add a subentry, which needs the right \"manage\"").into());
        }
        if settings.in_force().checks_added_content && batch.state.feature_level >= PROTOCOL_LEVEL {
            require_content(&rights, entry, schema, |_| true)?;
        } else if is_restricted {
            // Whoever may add accounts could otherwise make one that acts as anybody.
            require_content(&rights, entry, schema, |attribute| attribute.syntax == Syntax::Authz)?;
        }
        // The structural class has been derived, not given.
        let given =
            entry.attributes.iter().map(|own| &own.description).filter(|own| !self.operational.is_structural(own.id));
        Ok(if self.origin == Origin::Relaxed { relax::overrides(given, entry, &rights, schema)? } else { Vec::new() })
    }

    /// Finds the entry's place in the tree, taking earlier entries of this block into account.
    fn place(&self, batch: &Batch, asker: &Asker<'_, WriteTxn>, name: &Name) -> Result<Slot, Stop> {
        let context = naming_context(&batch.config.settings, name)?;
        if context.norm == name.norm {
            require_children(self.context, asker, ROOT_ID, Rights::ADD)?;
            let key = tables::dn_key(ROOT_ID, &suffix_rdn_key(&name.norm));
            return Ok(match self.lookup(batch, &key)? {
                Some(id) => Slot::Existing { id },
                None => Slot::New { parent: ROOT_ID, key },
            });
        }
        let parent = self.parent(batch, asker, name, &context.norm)?;
        require_children(self.context, asker, parent, Rights::ADD)?;
        let leaf = name.norm.rdns().first().map(|rdn| rdn.as_bytes()).unwrap_or_default();
        let key = tables::dn_key(parent, leaf);
        Ok(match self.lookup(batch, &key)? {
            Some(id) => Slot::Existing { id },
            None => Slot::New { parent, key },
        })
    }

    fn lookup(&self, batch: &Batch, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
        match self.names.get(key) {
            Some(id) => Ok(Some(*id)),
            None => dit::id_at(&batch.txn, key),
        }
    }

    fn parent(&self, batch: &Batch, asker: &Asker<'_, WriteTxn>, name: &Name, context: &NormDn) -> Result<u64, Stop> {
        let rdns = name.norm.rdns();
        let below = rdns.len() - context.rdns().len();
        // Earlier entries of this block are not stored yet. They need no access check, because
        // only the administrator can add several entries at once.
        let is_stored = |id: u64| id < batch.state.next_id;
        let missing = |count: usize, above: Option<u64>| {
            let matched = match above {
                Some(id) if !is_stored(id) => Ok(name.above(count)),
                above => batch.nearest_known(self.context, name, above, count),
            };
            match matched {
                Ok(matched) => {
                    let what = format!("the parent of {} does not exist", name.dn);
                    Stop::from(OpError::no_such_object(matched, what))
                }
                Err(error) => Stop::Failed(error),
            }
        };
        let key = tables::dn_key(ROOT_ID, &suffix_rdn_key(context));
        let mut id = self.lookup(batch, &key)?.ok_or_else(|| missing(below + 1, None))?;
        for at in (1..below).rev() {
            let key = tables::dn_key(id, rdns[at].as_bytes());
            id = self.lookup(batch, &key)?.ok_or_else(|| missing(at + 1, Some(id)))?;
        }
        if is_stored(id) && !asker.on_id(id)?.discloses_entry() {
            return Err(missing(1, Some(id)));
        }
        Ok(id)
    }

    /// Writes the plan, entries in id order and names in key order. Fails only if the store does.
    pub(crate) fn write(self, batch: &mut Batch) -> Result<Done, DirectoryError> {
        let added = self.names.len() as u64;
        let mut children: BTreeMap<u64, u64> = BTreeMap::new();
        let mut done = Done { skipped: self.skipped, replaced: self.replaced, ..Done::default() };
        let mut writes = self.writes;
        writes.sort_by_key(|write| write.id);
        for (at, write) in writes.iter().enumerate() {
            yield_cpu_at(at, ENTRIES_PER_YIELD);
            let old = write.old.as_ref();
            let taken_in = old.map_or(&[][..], |old| &old.taken_in);
            batch.put_entry(write.id, &write.encoded, &write.entry, taken_in)?;
            batch.change_indexes(write.id, old.map(|old| &old.entry), Some(&write.entry));
            batch.record_change(
                self.context,
                Changed { id: write.id, old, new: Some(&write.entry), ..Changed::default() },
            )?;
            done.entry_id = write.id;
            if write.old.is_none() {
                *children.entry(write.parent).or_default() += 1;
                let record = ParentRecord { parent: write.parent, children: 0 };
                batch.txn.put(PARENT, &tables::id_key(write.id), &record.encode())?;
            }
        }
        for (key, id) in &self.names {
            batch.txn.put(DN, key, &id.to_be_bytes())?;
        }
        for (parent, count) in children {
            batch.add_children(parent, count as i64)?;
        }
        batch.state.next_id = self.next_id;
        done.entries = added + self.replaced;
        Ok(done)
    }
}
