//! Add (RFC 4511 4.7).

use super::add_block::Plan;
use crate::access::{self, Identity, Rights, Subject};
use crate::change::admission;
use crate::change::allocation::Allocation;
use crate::change::batch::Batch;
use crate::change::context::Context;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::validate;
use crate::command::{Add, AttributeValues, Command, Done, ExistingMode, Operation};
use crate::error::{OpError, Stop};
use crate::state::view::ReadView;
use crate::tree::description::{attribute_type, parse_description};
use crate::tree::name::Name;

/// A client's add request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddRequest {
    /// DN of the new entry.
    pub dn: String,
    /// Attribute descriptions with their values. Passwords must already be hashed.
    pub attributes: Vec<(String, Vec<Vec<u8>>)>,
}

/// Runs the early checks and builds the command. Apply checks that the parent exists and that the
/// DN is free.
///
/// # Errors
/// Fails if access is denied, or if the DN or an attribute description is invalid.
pub fn prepare(view: &ReadView, identity: &Identity, request: AddRequest) -> Result<Command, OpError> {
    access::require_tree_access(identity, &view.asker(identity), Rights::ADD, "add entries")?;
    let name = Name::parse(&request.dn, view.schema())?;
    if view.settings().in_force().checks_added_content && *identity != Identity::Admin {
        require_content(view, identity, &name, &request)?;
    }
    admission::check_parent(view, identity, || name.norm.parent().unwrap_or_default())?;
    let dn = name.kept(view.schema());
    let mut attributes = Vec::with_capacity(request.attributes.len());
    for (description, mut values) in request.attributes {
        let known = parse_description(&description, view.schema())?;
        validate::refuse_unmodifiable(attribute_type(&known, view.schema())?)?;
        admission::check_values(view, &known, &values)?;
        validate::keep_names(&description, &mut values, view.schema());
        attributes.push(AttributeValues { description, values });
    }
    Ok(Command::new(identity, Operation::Add(Add { dn, attributes })))
}

/// Refuses an entry with an attribute that the client may not add, RDN attributes included.
///
/// Apply does not repeat this check. Nodes of the first release do not know the setting, and all
/// nodes must reach the same result.
fn require_content(view: &ReadView, identity: &Identity, name: &Name, request: &AddRequest) -> Result<(), OpError> {
    let given = request.attributes.iter().cloned();
    let entry = new_entry::build(Origin::Client, view.schema(), &mut Spelled::default(), name, given)?;
    let rights = view.asker(identity).on(&Subject { id: None, dn: &|| Ok(name.dn.to_string()), values: &entry })?;
    match entry.attributes.iter().find(|attribute| !rights.on(&attribute.description).has(Rights::ADD)) {
        Some(denied) => {
            let attribute = attribute_type(&denied.description, view.schema())?;
            Err(access::no_access(&format!("add an entry with {}", attribute.name())))
        }
        None => Ok(()),
    }
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, mut add: Add) -> Result<Done, Stop> {
    access::require_known(&batch.txn, &context.identity)?;
    access::require_tree_access(&context.identity, &batch.asker(&context.identity), Rights::ADD, "add entries")?;
    let allocation = Allocation::for_add(batch, &mut add)?;
    let mut plan = Plan::new(batch, context, ExistingMode::Error, Origin::Client);
    plan.decide(batch, add)?;
    allocation.commit(batch)?;
    plan.write(batch).map_err(Stop::Failed)
}
