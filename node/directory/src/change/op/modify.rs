//! Modify (RFC 4511 4.6) with increment (RFC 4525).

use crate::access::{self, Identity, Rights, Table};
use crate::change::admission::{self, CostlyDelegations};
use crate::change::allocation::Allocation;
use crate::change::batch::{self, Batch};
use crate::change::context::Context;
use crate::change::needed;
use crate::change::password;
use crate::change::rewrite::{self, Rewrite};
use crate::change::unique::{Claims, Judged};
use crate::change::{relax, validate};
use crate::command::{
    AttributeValues, Change, ChangeKind, Command, Done, Modify, OPTIONS_LEVEL, Operation, PROTOCOL_LEVEL,
};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::settings::BOUNDS_LEVEL;
use crate::state::view::ReadView;
use crate::tree::description::{attribute_type, parse_description};
use crate::tree::name::Name;
use bindery_model::entry::AttributeDescription;
use bindery_model::modify::{Leniency, ModOp, Modification};
use bindery_model::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of steps in one modify. Each step costs a lookup and a check.
pub const CHANGES_MAX: usize = 10_000;

/// A client's modify request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModifyRequest {
    /// DN of the entry.
    pub dn: String,
    /// The steps in order, as kind, attribute description and values. Passwords must already be
    /// hashed.
    pub changes: Vec<(ChangeKind, String, Vec<Vec<u8>>)>,
}

/// Runs the early checks and builds the command. Apply checks the values and the access rules.
///
/// # Errors
/// Fails if the client is anonymous, the DN or a step is invalid, or there are too many steps.
pub fn prepare(view: &ReadView, identity: &Identity, request: ModifyRequest) -> Result<Command, OpError> {
    prepare_with(view, identity, request, Leniency::default())
}

/// Works like [`prepare`] for a request whose controls turn some checks off.
///
/// # Errors
/// See [`prepare`].
pub fn prepare_with(
    view: &ReadView,
    identity: &Identity,
    request: ModifyRequest,
    leniency: Leniency,
) -> Result<Command, OpError> {
    require_bound(identity)?;
    Name::with(&request.dn, view.schema(), |name| name.map(drop))?;
    check_count(request.changes.len())?;
    let (mut changes, mut costly) = (Vec::with_capacity(request.changes.len()), CostlyDelegations::default());
    for (kind, description, mut values) in request.changes {
        validate::keep_names(&description, &mut values, view.schema());
        let change = Change { kind: kind as i32, attribute: Some(AttributeValues { description, values }) };
        let (op, known) = step(&change, view.schema(), leniency)?;
        if let Some(given) = change.attribute.as_ref().filter(|_| op != ModOp::Delete) {
            costly.count(identity, attribute_type(&known, view.schema())?, &given.values)?;
            admission::check_values(view, &known, &given.values)?;
            if op == ModOp::Increment {
                admission::check_amounts(&given.values)?;
            }
        }
        changes.push(change);
    }
    Ok(Command::new(identity, Operation::Modify(Modify { dn: request.dn, changes })))
}

const CHANGE: &str = "change this attribute of this entry";

/// Refuses anonymous clients, regardless of the access rules.
fn require_bound(identity: &Identity) -> Result<(), OpError> {
    match identity {
        Identity::Anonymous => {
            Err(OpError::new(OpErrorKind::InsufficientAccess, format!("bind first: no access to {CHANGE}")))
        }
        _ => Ok(()),
    }
}

/// Returns whether `rights` allow a step. A step that removes the whole attribute needs the right
/// on the attribute, and otherwise the right on each value is enough.
fn is_allowed(batch: &Batch, rights: &Table, Modification { op, description, values }: &Modification) -> bool {
    let on_values = |wanted| rights.allows(wanted, description, values, &batch.config.schema);
    match op {
        ModOp::Add => on_values(Rights::ADD),
        ModOp::Delete if !values.is_empty() => on_values(Rights::DELETE),
        ModOp::Delete => rights.on(description).has(Rights::DELETE),
        ModOp::Replace if batch.state.feature_level >= PROTOCOL_LEVEL => {
            rights.on(description).has(Rights::DELETE) && on_values(Rights::ADD)
        }
        ModOp::Replace | ModOp::Increment => rights.on(description).has(Rights::WRITE),
    }
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, modify: Modify) -> Result<Done, Stop> {
    require_bound(&context.identity)?;
    access::require_known(&batch.txn, &context.identity)?;
    Name::with(&modify.dn, &batch.config.schema.clone(), |name| apply_to(batch, context, name?, modify.changes))
}

fn apply_to(batch: &mut Batch, context: &Context, name: &Name, changes: Vec<Change>) -> Result<Done, Stop> {
    let mut list = modifications(changes, &batch.config.schema, context.leniency)?;
    let (id, rights) = batch::find_with_rights(batch, context, &batch.asker(&context.identity), name)?;
    if !list.iter().all(|step| is_allowed(batch, &rights, step)) {
        return Err(access::no_access(CHANGE).into());
    }
    let relaxed = context
        .leniency
        .relaxed
        .then(|| (Table::clone(&rights), list.iter().map(|step| step.description.clone()).collect::<Vec<_>>()));
    drop(rights);
    let is_bounded = context.identity != Identity::Admin && batch.state.feature_level >= BOUNDS_LEVEL;
    if is_bounded {
        // Steps that only remove an attribute add nothing to look through.
        let given = list.iter().filter(|step| !step.values.is_empty() && !step.description.options.is_empty());
        rewrite::require_few_tagged(given.map(|step| &step.description).collect::<BTreeSet<_>>().len())?;
    }
    let replaces_password = password::is_replaced(&batch.config.schema, &list);
    let loaded = needed::load(batch, context, (id, name), &list)?;
    let allocation = Allocation::for_modify(batch, &mut list, &loaded.entry)?;
    let mut budget_bytes = is_bounded.then_some(batch.compare_budget_bytes);
    let mut rewrite = Rewrite::decide(batch, id, loaded, list, context.leniency, budget_bytes.as_mut())?;
    if let Some(left) = budget_bytes {
        batch.compare_budget_bytes = left;
        rewrite.require_few_options()?;
        password::require_few(&batch.config.schema, &rewrite.old.entry, &rewrite.entry)?;
    }
    if let Some((rights, given)) = relaxed {
        rewrite.relax(batch, &given, &rights)?;
    }
    password::modified(
        batch,
        context,
        id,
        (&rewrite.old.entry, &mut rewrite.entry),
        &rewrite.in_line,
        replaces_password,
    )?;
    rewrite.validate(batch)?;
    if context.identity != Identity::Admin && batch.state.feature_level >= OPTIONS_LEVEL {
        rewrite.require_bounded()?;
    }
    let old = Some((&name.norm, &rewrite.old));
    let judged = Judged { id, old, name: &name.norm, entry: &rewrite.entry, large: &rewrite.large };
    batch.require_unique(&judged, &mut Claims::default())?;

    rewrite.write(batch, context, None)?;
    allocation.commit(batch)?;
    Ok(Done { entry_id: id, entries: 1, ..Done::default() })
}

fn check_count(steps: usize) -> Result<(), OpError> {
    if steps > CHANGES_MAX {
        return Err(OpError::new(OpErrorKind::AdminLimitExceeded, format!("a modify has at most {CHANGES_MAX} steps")));
    }
    Ok(())
}

/// Parses the kind and the attribute description of a step. Refuses server-maintained attributes.
fn step(change: &Change, schema: &Schema, leniency: Leniency) -> Result<(ModOp, AttributeDescription), OpError> {
    let protocol = |what: &str| OpError::new(OpErrorKind::Protocol, what);
    let kind = ChangeKind::try_from(change.kind).map_err(|_| protocol("unknown kind of modification"))?;
    let given = change.attribute.as_ref().ok_or_else(|| protocol("a modification without attribute"))?;
    let description = parse_description(&given.description, schema)?;
    relax::refuse_unmodifiable(attribute_type(&description, schema)?, leniency.relaxed)?;
    if given.values.is_empty() && matches!(kind, ChangeKind::Add | ChangeKind::Increment) {
        return Err(protocol("this kind of modification needs a value"));
    }
    let op = match kind {
        ChangeKind::Add => ModOp::Add,
        ChangeKind::Delete => ModOp::Delete,
        ChangeKind::Replace => ModOp::Replace,
        ChangeKind::Increment => ModOp::Increment,
    };
    Ok((op, description))
}

/// Parses the steps, and merges successive adds or deletes of values on the same attribute.
///
/// Merging matters because every step scans all values of its attribute. Steps on different
/// attributes are independent, so they do not interrupt a run.
fn modifications(changes: Vec<Change>, schema: &Schema, leniency: Leniency) -> Result<Vec<Modification>, OpError> {
    check_count(changes.len())?;
    let mut list: Vec<Modification> = Vec::with_capacity(changes.len());
    let mut last: BTreeMap<AttributeDescription, usize> = BTreeMap::new();
    for change in changes {
        let (op, description) = step(&change, schema, leniency)?;
        let mut values = change.attribute.map(|given| given.values).unwrap_or_default();
        let by_value = matches!(op, ModOp::Add | ModOp::Delete) && !values.is_empty();
        match last.get(&description).map(|at| &mut list[*at]) {
            Some(before) if by_value && before.op == op && !before.values.is_empty() => {
                before.values.append(&mut values)
            }
            _ => {
                last.insert(description.clone(), list.len());
                list.push(Modification { op, description, values });
            }
        }
    }
    Ok(list)
}
