//! The transaction that applies a batch of commands, and the helpers that the operations share.

use super::context::Context;
use super::operational::Operational;
use crate::access::{Asker, Granted, Identity, Peer, Rights, no_access};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::index::maintain::Deltas;
use crate::settings::{Configuration, IdRange};
use crate::state::counters::State;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::naming_context;
use crate::tree::out_of_line;
use crate::tree::stored::{Encoded, Loaded};
use crate::tree::tables::{self, ID2ENTRY, ROOT_ID, VALUES};
use bindery_model::dn::NormDn;
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_store::WriteTxn;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The old records that a savepoint may keep in memory, checked after each entry.
pub(super) const UNDO_BYTES_MAX: usize = 32 << 20;

/// A batch in progress.
pub(crate) struct Batch {
    pub(crate) txn: WriteTxn,
    pub(crate) config: Arc<Configuration>,
    /// The ids of the operational attributes in `config.schema`.
    pub(crate) operational: Operational,

    pub(crate) state: State,
    pub(crate) deltas: Deltas,

    /// Set by a command that wants the digests recorded once it has been applied.
    pub(crate) digest_wanted: bool,
    /// Whether a bulk load has begun in this batch.
    pub(crate) began_load: bool,
    /// The work on references that the current command may still do.
    pub(super) repair_budget: usize,
    /// The work on stored values that the modifies of the current log entry may still do.
    pub(super) compare_budget_bytes: usize,
    /// The connection of the current command's client.
    pub(super) peer: Option<Box<Peer>>,
    /// The numbers that a deferred search for a free one has passed. They must survive a rollback,
    /// or every attempt would stop at the same place.
    pub(super) passed: Option<(IdRange, RangeInclusive<u64>)>,
}

/// Returns the id of the entry `name`. An entry hidden from the requester is reported as missing.
pub(crate) fn find(batch: &Batch, context: &Context, name: &Name) -> Result<u64, Stop> {
    find_with_rights(batch, context, &batch.asker(&context.identity), name).map(|(id, _)| id)
}

/// Works like [`find`], and also returns the requester's rights on the entry.
pub(crate) fn find_with_rights<'a>(
    batch: &Batch,
    context: &Context,
    asker: &Asker<'a, WriteTxn>,
    name: &Name,
) -> Result<(u64, Granted<'a>), Stop> {
    let (nearest, missing) = match dit::resolve(&batch.txn, batch.config.settings.naming_contexts(), &name.norm)? {
        Resolved::Found { id } => match asker.on_id(id)? {
            rights if rights.discloses_entry() => return Ok((id, rights)),
            _ => (Some(id), 0),
        },
        Resolved::Missing { nearest, missing } => (nearest, missing),
        Resolved::Root => {
            let what = "the root DSE is made by the server and cannot be changed";
            return Err(OpError::new(OpErrorKind::UnwillingToPerform, what).into());
        }
    };
    let matched = batch.nearest_known(context, name, nearest, missing)?;
    Err(OpError::no_such_object(matched, format!("{} does not exist", name.dn)).into())
}

/// Requires the rights `wanted` on the `children` pseudo-attribute of `parent`. Only the
/// administrator may add or delete directly below the root.
pub(crate) fn require_children(
    context: &Context,
    asker: &Asker<'_, WriteTxn>,
    parent: u64,
    wanted: Rights,
) -> Result<(), Stop> {
    if context.identity == Identity::Admin {
        return Ok(());
    }
    if parent == ROOT_ID {
        return context.require_admin("add or delete the entry of a naming context").map_err(Stop::from);
    }
    let rights = asker.on_id(parent)?;
    if rights.children.has(wanted) { Ok(()) } else { Err(no_access("change what is below the entry above").into()) }
}

impl Batch {
    /// Begins a batch on top of `view`. It writes its index changes early when they exceed
    /// `index_changes_bytes`.
    pub(crate) fn new(txn: WriteTxn, view: &ReadView, state: State, index_changes_bytes: usize) -> Batch {
        let config = view.config.clone();
        let deltas = Deltas::new(view.store.backlog.clone(), index_changes_bytes, config.unique.trees(&config.indexes));
        Batch {
            txn,
            operational: Operational::find(&config.schema),
            config,
            state,
            deltas,
            digest_wanted: false,
            began_load: false,
            repair_budget: 0,
            compare_budget_bytes: 0,
            peer: None,
            passed: None,
        }
    }

    /// Puts `config` in force for the commands that follow.
    pub(crate) fn set_configuration(&mut self, config: Configuration) {
        self.operational = Operational::find(&config.schema);
        self.deltas.set_prompt_trees(config.unique.trees(&config.indexes));
        self.config = Arc::new(config);
    }

    /// Runs `work` under a savepoint. Takes its changes back if it is refused, or unless `keep` is
    /// set.
    pub(super) fn atomically<T>(
        &mut self,
        keep: bool,
        work: impl FnOnce(&mut Batch) -> Result<T, Stop>,
    ) -> Result<T, Stop> {
        self.deltas.write(&mut self.txn)?;
        let (state, config) = (self.state.clone(), self.config.clone());
        self.passed = None;
        self.txn.save_point();
        let result = work(self);
        match result {
            Ok(_) if keep => self.txn.release_point(),
            // The whole batch is dropped.
            Err(Stop::Failed(_)) => {}
            _ => {
                self.deltas.discard();
                self.txn.roll_back()?;
                (self.state, self.config) = (state, config);
                self.passed.take().map_or(Ok(()), |(range, run)| self.pass(&range, run))?;
            }
        }
        result
    }

    /// Returns the access rules as they apply to `identity`.
    pub(crate) fn asker<'a>(&'a self, identity: &'a Identity) -> Asker<'a, WriteTxn> {
        self.config.asker(&self.txn, &self.state.repairs, identity, self.peer.as_deref())
    }

    /// Returns the `matchedDN` (RFC 4511 4.1.9), the nearest ancestor that the requester may see.
    ///
    /// Starts at entry `nearest`, whose DN is `name` without its first `missing` RDNs.
    pub(crate) fn nearest_known(
        &self,
        context: &Context,
        name: &Name,
        mut nearest: Option<u64>,
        mut missing: usize,
    ) -> Result<Option<String>, DirectoryError> {
        let asker = self.asker(&context.identity);
        while let Some(id) = nearest {
            if asker.on_id(id)?.discloses_entry() {
                return Ok(name.above(missing));
            }
            nearest = dit::parent_record(&self.txn, id)?.map(|record| record.parent).filter(|id| *id != ROOT_ID);
            missing += 1;
        }
        Ok(None)
    }

    /// Buffers the index changes of one entry. `old` is `None` for an add, `new` for a delete.
    pub(crate) fn change_indexes(&mut self, id: u64, old: Option<&Entry>, new: Option<&Entry>) {
        self.deltas.change(&self.config.indexes, &self.config.schema, id, old, new);
    }

    /// Adds `by` to the number of children of `parent`.
    pub(crate) fn add_children(&mut self, parent: u64, by: i64) -> Result<(), DirectoryError> {
        let mut record = match dit::parent_record(&self.txn, parent)? {
            Some(record) => record,
            None if parent == ROOT_ID => tables::ParentRecord { parent: ROOT_ID, children: 0 },
            None => return Err(DirectoryError::inconsistent(format!("entry {parent} has no parent record"))),
        };
        record.children = record
            .children
            .checked_add_signed(by)
            .ok_or_else(|| DirectoryError::inconsistent(format!("number of children of entry {parent}")))?;
        self.txn.put(tables::PARENT, &tables::id_key(parent), &record.encode())?;
        Ok(())
    }

    /// Returns the RDN part of the key of `name` in the `DN` tree. A suffix uses its whole DN.
    pub(crate) fn leaf_key(&self, name: &NormDn) -> Vec<u8> {
        match self.config.settings.naming_context_of(name) {
            Some(context) if context.norm == *name => naming_context::suffix_rdn_key(name).into_vec(),
            _ => name.rdns().first().map(|rdn| rdn.as_bytes().to_vec()).unwrap_or_default(),
        }
    }

    /// Sets `modifiersName`, `modifyTimestamp` and `entryCSN` (RFC 4512 3.4).
    pub(crate) fn touch(&self, context: &Context, entry: &mut Entry) {
        self.operational.touch(entry, context, &context.requester_dn(&self.config.settings), context.ordinal);
    }
}

/// The number of out-of-line values that one scan collects for deletion.
const DELETE_BATCH_KEYS: usize = 1_000;
/// A longer value is written again. Comparing it would hold one more copy in memory.
const COMPARED_BYTES_MAX: usize = 4096;

impl Batch {
    /// Writes entry `id` and the values of `entry` that move out of line.
    ///
    /// `taken_in` lists the attributes that were read from `VALUES` into the entry. Their old
    /// records are replaced. Other out-of-line values are left alone.
    pub(crate) fn put_entry(
        &mut self,
        id: u64,
        encoded: &Encoded,
        entry: &Entry,
        taken_in: &[AttributeDescription],
    ) -> Result<(), DirectoryError> {
        let mut records = BTreeMap::from_iter(encoded.outward(id, entry, &self.config.schema));
        self.remove_values(id, taken_in, &mut records)?;
        self.txn.put(ID2ENTRY, &tables::id_key(id), &encoded.bytes)?;
        Ok(records.into_iter().try_for_each(|(key, value)| self.txn.put(VALUES, &key, value))?)
    }

    /// Removes entry `id` from `ID2ENTRY` and `VALUES`. `loaded` must include all out-of-line
    /// values.
    pub(crate) fn remove_entry(&mut self, id: u64, loaded: &Loaded) -> Result<(), DirectoryError> {
        self.remove_values(id, &loaded.taken_in, &mut BTreeMap::new())?;
        self.txn.delete(ID2ENTRY, &tables::id_key(id))?;
        Ok(())
    }

    /// Deletes the values of some attributes. A record that is also in `wanted` stays, and is
    /// taken out of `wanted` instead: programs often replace a whole group to change one member.
    fn remove_values(
        &mut self,
        id: u64,
        descriptions: &[AttributeDescription],
        wanted: &mut BTreeMap<Vec<u8>, &[u8]>,
    ) -> Result<(), DirectoryError> {
        for description in descriptions {
            let prefix = out_of_line::prefix(id, description);
            let mut next = Some(prefix.clone());
            while let Some(from) = next {
                let mut keys: Vec<Vec<u8>> = Vec::new();
                let has_more = out_of_line::any_record_from(&self.txn, &prefix, &from, |cursor| {
                    if let Some(value) = wanted.get(cursor.key()).filter(|value| value.len() <= COMPARED_BYTES_MAX) {
                        cursor.load_value()?;
                        if cursor.value() == *value {
                            wanted.remove(cursor.key());
                            return Ok(false);
                        }
                    }
                    keys.push(cursor.key().to_vec());
                    Ok(keys.len() == DELETE_BATCH_KEYS)
                })?;
                for key in &keys {
                    self.txn.delete(VALUES, key)?;
                }
                next = keys.pop().filter(|_| has_more);
            }
        }
        Ok(())
    }
}

pub(crate) const NOT_BOOTSTRAPPED: &str = "the directory is not founded yet: set bootstrap.suffix and bootstrap.admin_password_file for a node, and start it again";

/// Refuses the command if the directory has not been bootstrapped.
pub(crate) fn require_bootstrapped(batch: &Batch) -> Result<(), OpError> {
    if batch.state.founded { Ok(()) } else { Err(OpError::new(OpErrorKind::UnwillingToPerform, NOT_BOOTSTRAPPED)) }
}
