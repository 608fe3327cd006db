//! Modify DN (RFC 4511 4.9): gives an entry a new RDN, a new parent, or both.
//!
//! Moving a subtree rewrites only its top entry, because names are stored relative to the parent.

use crate::access::{self, Asker, Identity, Rights, Table};
use crate::change::admission;
use crate::change::batch::{self, Batch};
use crate::change::context::Context;
use crate::change::recording::Changed;
use crate::change::rewrite;
use crate::change::unique::Judged;
use crate::change::validate;
use crate::command::{Command, Done, ModifyDn, Operation, PROTOCOL_LEVEL};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::name::{self, Name};
use crate::tree::stored::{self, Encoded, Loaded};
use crate::tree::tables::{self, DN, PARENT, ParentRecord, ROOT_ID};
use bindery_model::dn::{MAX_DN_BYTES, Rdn};
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::schema::Schema;
use bindery_store::WriteTxn;

/// The maximum depth of a new parent. It bounds the walk that detects a move below the entry
/// itself.
const MOVE_DEPTH_MAX: usize = 1_000;

/// A client's modify DN request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModifyDnRequest {
    /// DN of the entry.
    pub dn: String,
    /// Its new RDN.
    pub new_rdn: String,
    /// Whether to delete the values of the old RDN that are not part of the new one.
    pub delete_old_rdn: bool,
    /// DN of the new parent.
    pub new_superior: Option<String>,
}

/// Runs the early checks and builds the command.
///
/// # Errors
/// Fails if access is denied, or if a DN or the new RDN is invalid.
pub fn prepare(view: &ReadView, identity: &Identity, request: ModifyDnRequest) -> Result<Command, OpError> {
    access::require_tree_access(identity, &view.asker(identity), Rights::WRITE, "rename entries")?;
    let schema = view.schema();
    let name = Name::parse(&request.dn, schema)?;
    let new_rdn = new_rdn(&request.new_rdn, schema)?.with_primary_names(schema).to_string();
    let mut parent = name.norm.parent().unwrap_or_default();
    if let Some(superior) = &request.new_superior {
        parent = Name::parse(superior, schema)?.norm;
        admission::check_parent(view, identity, || parent.clone())?;
    }
    admission::check_new_name(view, identity, &name.norm, (&new_rdn, &parent))?;
    let ModifyDnRequest { dn, delete_old_rdn, new_superior, .. } = request;
    Ok(Command::new(identity, Operation::ModifyDn(ModifyDn { dn, new_rdn, delete_old_rdn, new_superior })))
}

/// Parses the new RDN and checks that its types can name an entry and may be set by a client.
fn new_rdn(text: &str, schema: &Schema) -> Result<Rdn, OpError> {
    let rdn = Rdn::parse(text).map_err(name::name_error)?;
    for ava in rdn.avas() {
        validate::refuse_unmodifiable(validate::rdn_attribute(ava.attribute(), schema)?)?;
    }
    Ok(rdn)
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, request: ModifyDn) -> Result<Done, Stop> {
    access::require_known(&batch.txn, &context.identity)?;
    let asker = batch.asker(&context.identity);
    access::require_tree_access(&context.identity, &asker, Rights::WRITE, "rename entries")?;
    let refuse = |what: String| Stop::from(OpError::new(OpErrorKind::UnwillingToPerform, what));
    let name = Name::parse(&request.dn, &batch.config.schema)?;
    let rdn = new_rdn(&request.new_rdn, &batch.config.schema)?;
    let norm = rdn.normalize(&batch.config.schema).map_err(name::name_error)?;
    let (id, rights) = batch::find_with_rights(batch, context, &asker, &name)?;
    let mut loaded = stored::load(&batch.txn, id)?;
    if loaded.parent == ROOT_ID {
        return Err(refuse(format!("{} is a naming context and cannot be renamed or moved", name.dn)));
    }
    let (parent, above) = match &request.new_superior {
        None => (loaded.parent, name.norm.parent().unwrap_or_default()),
        Some(superior) => {
            let superior = Name::parse(superior, &batch.config.schema)?;
            let (parent, _) = batch::find_with_rights(batch, context, &asker, &superior)?;
            if dit::depth(&batch.txn, parent, MOVE_DEPTH_MAX)?.is_none() {
                return Err(refuse(format!("{} is too deep to move something below it", superior.dn)));
            }
            if dit::is_within(&batch.txn, parent, id)? {
                return Err(refuse(format!("{} cannot be moved below itself", name.dn)));
            }
            (parent, superior.norm)
        }
    };
    let old_rdn = if request.delete_old_rdn { rewrite::stored_leaf_rdn(&loaded.rdn)? } else { None };
    require_rights(batch, context, (asker, &rights), (loaded.parent, parent), (old_rdn.as_ref(), &rdn))?;
    let old_key = tables::dn_key(loaded.parent, &batch.leaf_key(&name.norm));
    let new_key = tables::dn_key(parent, norm.as_bytes());
    if dit::id_at(&batch.txn, &new_key)?.is_some_and(|other| other != id) {
        return Err(OpError::new(OpErrorKind::EntryAlreadyExists, format!("{rdn} exists there already")).into());
    }
    // A client could never address an entry whose DN is too long to parse.
    let above_bytes = dit::dn_text(&batch.txn, parent)?.map_or(0, |dn| dn.len());
    if above_bytes + rdn.to_string().len() >= MAX_DN_BYTES {
        return Err(refuse(format!("the name would be longer than {MAX_DN_BYTES} bytes")));
    }
    // RDN attributes must be stored inline.
    let named = rdn.avas().iter().filter_map(|ava| batch.config.schema.attribute_id(ava.attribute().as_bytes()));
    let named: Vec<_> = named.collect();
    loaded.take_in(&batch.txn, id, |own| named.contains(&own.id))?;
    let mut entry = loaded.entry.clone();
    if let Some(old) = &old_rdn {
        remove_rdn_values(&mut entry, old, &rdn, &batch.config.schema)?;
    }
    validate::add_rdn_values(&mut entry, &rdn, &batch.config.schema)?;
    rewrite::check_changed(batch, id, &loaded, &entry, &[])?;
    let new_name = above.child(norm);
    let old = Some((&name.norm, &loaded));
    batch.require_unique_below(&Judged { id, old, name: &new_name, entry: &entry, large: &[] })?;
    batch.touch(context, &mut entry);
    entry.arrange(&batch.config.schema);
    let encoded = stored::encode_entry(batch.config.layout(), parent, &rdn.to_string(), &entry, &loaded.large)?;

    let (old_dn, target) = (dit::dn_text(&batch.txn, id)?, Target { parent, key: new_key, encoded, entry });
    write(batch, id, &loaded, &old_key, &target)?;
    batch.record_change(
        context,
        Changed { id, old: Some(&loaded), new: Some(&target.entry), old_dn, ..Changed::default() },
    )?;
    let repair = batch.repair_references(context, (&name.norm, &loaded.entry), Some((&new_name, &target.entry, id)))?;
    Ok(Done { entry_id: id, entries: 1, repair, ..Done::default() })
}

/// Checks the `rights` to rename an entry and move it from parent `from` to parent `to`.
///
/// The requester needs write on the entry, add on the values of the `new` RDN, delete on those
/// of the `old` RDN if given, delete on `children` of `from`, and add on `children` of `to`.
fn require_rights(
    batch: &Batch,
    context: &Context,
    (asker, rights): (Asker<'_, WriteTxn>, &Table),
    (from, to): (u64, u64),
    (old, new): (Option<&Rdn>, &Rdn),
) -> Result<(), Stop> {
    let may = |rdn: &Rdn, wanted| {
        let schema = &*batch.config.schema;
        let mut values = rdn.avas().iter().filter_map(|ava| Some((schema.attribute(ava.attribute())?.id, ava.value())));
        values.all(|(id, value)| rights.on_value(id, &[], value, schema).has(wanted))
    };
    let for_new = if batch.state.feature_level >= PROTOCOL_LEVEL { Rights::ADD } else { Rights::WRITE };
    if !rights.entry.has(Rights::WRITE) || !may(new, for_new) || !old.is_none_or(|old| may(old, Rights::DELETE)) {
        return Err(access::no_access("rename this entry").into());
    }
    batch::require_children(context, &asker, from, Rights::DELETE)?;
    batch::require_children(context, &asker, to, Rights::ADD)
}

struct Target {
    parent: u64,
    key: Vec<u8>,
    encoded: Encoded,
    entry: Entry,
}

fn write(batch: &mut Batch, id: u64, loaded: &Loaded, old_key: &[u8], target: &Target) -> Result<(), DirectoryError> {
    batch.state.renames = batch.state.renames.saturating_add(1);
    if *old_key != *target.key {
        batch.txn.delete(DN, old_key)?;
        batch.txn.put(DN, &target.key, &id.to_be_bytes())?;
    }
    if loaded.parent != target.parent {
        let record = dit::parent_record(&batch.txn, id)?
            .ok_or_else(|| DirectoryError::inconsistent(format!("entry {id} has no parent record")))?;
        let record = ParentRecord { parent: target.parent, children: record.children };
        batch.txn.put(PARENT, &tables::id_key(id), &record.encode())?;
        batch.add_children(loaded.parent, -1)?;
        batch.add_children(target.parent, 1)?;
    }
    batch.change_indexes_large(id, loaded, &target.entry, &[])?;
    batch.put_entry(id, &target.encoded, &target.entry, &loaded.taken_in)
}

/// Removes the values of `old` that are not in `new` (RFC 4511 4.9, deleteoldrdn).
///
/// The two RDNs are compared bytewise, so that renaming `uid=jsmith` to `uid=JSmith` also changes
/// the spelling in the entry.
fn remove_rdn_values(entry: &mut Entry, old: &Rdn, new: &Rdn, schema: &Schema) -> Result<(), OpError> {
    for ava in old.avas() {
        let attribute = validate::rdn_attribute(ava.attribute(), schema)?;
        let Some(rule) = &attribute.equality else { continue };
        let normal = |value: &[u8]| rule.normalize(value, schema).ok();
        let Some(gone) = normal(ava.value()) else { continue };
        let stays = new.avas().iter().any(|other| {
            schema.attribute(other.attribute()).is_some_and(|other| other.id == attribute.id)
                && other.value() == ava.value()
        });
        if stays {
            continue;
        }
        let description = AttributeDescription::plain(attribute.id);
        let left = entry.plain_values(attribute.id);
        let left = left.iter().filter(|value| normal(value).as_ref() != Some(&gone)).cloned().collect();
        entry.set(description, left);
    }
    Ok(())
}
