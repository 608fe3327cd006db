//! Delete (RFC 4511 4.8), and incremental deletion of subtrees.

use crate::access::{self, Asker, Identity, Rights};
use crate::change::batch::{self, Batch, UNDO_BYTES_MAX};
use crate::change::context::Context;
use crate::change::recording::Changed;
use crate::command::{Command, Delete, Done, ENTRIES_MAX, Operation, PROTOCOL_LEVEL};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::state::view::ReadView;
use crate::tree::dit::{self, DEPTH_MAX};
use crate::tree::name::Name;
use crate::tree::stored;
use crate::tree::tables::{self, DN, PARENT};
use bindery_model::dn::NormDn;
use bindery_store::WriteTxn;

pub use crate::change::admission::check_subtree;

/// A client's delete request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteRequest {
    /// DN of the entry.
    pub dn: String,
    /// Whether to delete the entry's descendants too.
    pub subtree: bool,
}

/// Runs the early checks and builds the command. With `subtree`, the caller must repeat the
/// command while the reply has `more` set.
///
/// # Errors
/// Fails if access is denied or the DN is invalid.
pub fn prepare(view: &ReadView, identity: &Identity, request: DeleteRequest) -> Result<Command, OpError> {
    access::require_tree_access(identity, &view.asker(identity), Rights::DELETE, "delete entries")?;
    Name::with(&request.dn, view.schema(), |name| name.map(drop))?;
    Ok(Command::new(identity, Operation::Delete(Delete { dn: request.dn, subtree: request.subtree })))
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, delete: Delete) -> Result<Done, Stop> {
    access::require_known(&batch.txn, &context.identity)?;
    let asker = batch.asker(&context.identity);
    access::require_tree_access(&context.identity, &asker, Rights::DELETE, "delete entries")?;
    let can_take_back = batch.state.feature_level >= PROTOCOL_LEVEL;
    if delete.subtree && !can_take_back {
        // The rules may protect any descendant, and a late refusal would leave the subtree half
        // deleted.
        context.require_admin("delete whole subtrees; delete the entries one by one, leaves first")?;
    }
    let name = Name::parse(&delete.dn, &batch.config.schema)?;
    let (id, rights) = batch::find_with_rights(batch, context, &asker, &name)?;
    let record = dit::parent_record(&batch.txn, id)?
        .ok_or_else(|| DirectoryError::inconsistent(format!("entry {id} has no parent record")))?;
    require_rights(context, asker, rights.entry, record.parent)?;
    let mut below = Done::default();
    if record.children > 0 && delete.subtree {
        below = delete_below(batch, context, id)?;
        if !can_take_back || below.repair != 0 || dit::children(&batch.txn, id)? > 0 {
            return Ok(below);
        }
    } else if record.children > 0 {
        return Err(OpError::new(
            OpErrorKind::NotAllowedOnNonLeaf,
            format!("{} has {} entries immediately below it", name.dn, record.children),
        )
        .into());
    }
    let key = tables::dn_key(record.parent, &batch.leaf_key(&name.norm));
    let repair = remove_leaf(batch, context, (id, &name.norm), record.parent, &key)?;
    Ok(Done { entry_id: id, entries: below.entries + 1, repair, ..Done::default() })
}

fn require_rights(context: &Context, asker: Asker<'_, WriteTxn>, on_entry: Rights, parent: u64) -> Result<(), Stop> {
    if !on_entry.has(Rights::DELETE) {
        return Err(access::no_access("delete this entry").into());
    }
    batch::require_children(context, &asker, parent, Rights::DELETE)
}

/// Removes an entry that has no children.
/// Returns the log index if references to it remain to be removed, and otherwise 0.
fn remove_leaf(
    batch: &mut Batch,
    context: &Context,
    (id, name): (u64, &NormDn),
    parent: u64,
    key: &[u8],
) -> Result<u64, DirectoryError> {
    let loaded = stored::load_whole(&batch.txn, id)?;
    batch.record_change(context, Changed { id, old: Some(&loaded), ..Changed::default() })?;
    batch.change_indexes(id, Some(&loaded.entry), None);
    batch.remove_entry(id, &loaded)?;
    batch.txn.delete(DN, key)?;
    batch.txn.delete(PARENT, &tables::id_key(id))?;
    batch.add_children(parent, -1)?;
    batch.repair_references(context, (name, &loaded.entry), None)
}

/// Removes up to [`ENTRIES_MAX`] entries below `top`, leaves first. Always descends to the first
/// child, so that the cost is proportional to the number of entries removed. A requester other
/// than the administrator can be refused halfway, and needs a savepoint.
fn delete_below(batch: &mut Batch, context: &Context, top: u64) -> Result<Done, Stop> {
    let mut done = Done { entry_id: top, more: true, ..Done::default() };
    // The path to the current entry, as pairs of id and key in the `DN` tree.
    let mut path: Vec<(u64, Vec<u8>)> = Vec::new();
    // Descents are not counted. The depth of the tree and the number of removals bound them.
    while done.entries < ENTRIES_MAX as u64
        && path.len() < DEPTH_MAX
        && done.repair == 0
        && batch.txn.undo_bytes() < UNDO_BYTES_MAX
    {
        let at = path.last().map_or(top, |(id, _)| *id);
        if let Some((key, child)) = dit::first_child(&batch.txn, at)? {
            path.push((child, key));
            continue;
        }
        let Some((id, key)) = path.pop() else {
            break;
        };
        let parent = path.last().map_or(top, |(id, _)| *id);
        let asker = batch.asker(&context.identity);
        let on_entry = asker.on_id(id)?.entry;
        require_rights(context, asker, on_entry, parent).map_err(|stop| match stop {
            Stop::Refused { .. } => access::no_access("delete an entry below this one").into(),
            failed => failed,
        })?;
        // Moves can make a DN too long to parse. No value can refer to such an entry.
        let dn = if batch.config.references.is_empty() { None } else { dit::dn_text(&batch.txn, id)? };
        let name = Name::parse(&dn.unwrap_or_default(), &batch.config.schema).unwrap_or_default();
        done.repair = remove_leaf(batch, context, (id, &name.norm), parent, &key)?;
        done.entries += 1;
    }
    Ok(done)
}
