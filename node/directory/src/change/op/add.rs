//! Add (RFC 4511 4.7).

use super::add_block::{Plan, require_content};
use crate::access::{self, Identity, Rights, Subject};
use crate::change::admission::{self, CostlyDelegations};
use crate::change::allocation::Allocation;
use crate::change::batch::Batch;
use crate::change::context::Context;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::{relax, rewrite, validate};
use crate::command::{Add, AttributeValues, Command, Done, ExistingMode, Operation, PROTOCOL_LEVEL};
use crate::error::{OpError, Stop};
use crate::settings::BOUNDS_LEVEL;
use crate::state::view::ReadView;
use crate::tree::description::{attribute_type, parse_description};
use crate::tree::name::Name;
use bindery_model::modify::Leniency;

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
    prepare_with(view, identity, request, Leniency::default())
}

/// Works like [`prepare`] for a request whose controls turn some checks off.
///
/// # Errors
/// See [`prepare`].
pub fn prepare_with(
    view: &ReadView,
    identity: &Identity,
    request: AddRequest,
    leniency: Leniency,
) -> Result<Command, OpError> {
    access::require_tree_access(identity, &view.asker(identity), Rights::ADD, "add entries")?;
    let name = Name::parse(&request.dn, view.schema())?;
    if checks_content(view, identity) {
        let given = request.attributes.iter().cloned();
        let entry = new_entry::build(Origin::Client, view.schema(), &mut Spelled::default(), &name, given)?;
        let subject = Subject { id: None, dn: &|| Ok(name.dn.to_string()), values: &entry };
        require_content(&*view.asker(identity).on(&subject)?, &entry, view.schema(), |_| true)?;
    }
    admission::check_parent(view, identity, || name.norm.parent().unwrap_or_default())?;
    let dn = name.kept(view.schema());
    let (mut attributes, mut costly) = (Vec::with_capacity(request.attributes.len()), CostlyDelegations::default());
    for (description, mut values) in request.attributes {
        let known = parse_description(&description, view.schema())?;
        let attribute = attribute_type(&known, view.schema())?;
        relax::refuse_unmodifiable(attribute, leniency.relaxed)?;
        costly.count(identity, attribute, &values)?;
        admission::check_values(view, &known, &values)?;
        validate::keep_names(&description, &mut values, view.schema());
        attributes.push(AttributeValues { description, values });
    }
    Ok(Command::new(identity, Operation::Add(Add { dn, attributes })))
}

/// Returns whether [`prepare`] enforces `access.add_content`. It does until the feature level lets
/// apply do so, and then needs a view with every revoked right.
pub fn checks_content(view: &ReadView, identity: &Identity) -> bool {
    view.settings().in_force().checks_added_content
        && *identity != Identity::Admin
        && view.feature_level() < PROTOCOL_LEVEL
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, mut add: Add) -> Result<Done, Stop> {
    access::require_known(&batch.txn, &context.identity)?;
    access::require_tree_access(&context.identity, &batch.asker(&context.identity), Rights::ADD, "add entries")?;
    if context.leniency.relaxed {
        let (schema, operational) = (batch.config.schema.clone(), batch.operational);
        let is_uuid = |name: &str| schema.attribute(name).is_some_and(|own| operational.is_uuid(own.id));
        let given = add.attributes.iter().filter(|own| is_uuid(&own.description));
        batch.require_free_uuids(given.flat_map(|own| &own.values), None)?;
    }
    if context.identity != Identity::Admin && batch.state.feature_level >= BOUNDS_LEVEL {
        rewrite::require_few_tagged(add.attributes.iter().filter(|own| own.description.contains(';')).count())?;
    }
    let allocation = Allocation::for_add(batch, &mut add)?;
    let mut plan = Plan::new(batch, context, ExistingMode::Error, Origin::of(context.leniency));
    plan.decide(batch, add)?;
    allocation.commit(batch)?;
    plan.write(batch).map_err(Stop::Failed)
}
