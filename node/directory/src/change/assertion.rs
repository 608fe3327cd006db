//! The Assertion control (RFC 4528) for writes.
//!
//! Apply evaluates the filter on the target entry, atomically with the change.

use super::batch::{self, Batch};
use super::context::Context;
use super::new_entry::{self, Origin, Spelled};
use crate::command::{Add, Operation};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::groups::{GroupCache, Groups};
use crate::search::assertion::{evaluate, require_true};
use crate::search::candidate::LOOKS_AT_ONCE;
use crate::settings::{CONFORMANCE_LEVEL, RELATIONS_LEVEL};
use crate::tree::name::Name;
use bindery_model::filter::{Filter, ResolvedFilter};
use bindery_model::schema::Schema;

fn parse(filter: &str) -> Result<Filter, OpError> {
    Filter::parse(filter).map_err(|error| OpError::new(OpErrorKind::Protocol, format!("the assertion: {error}")))
}

/// Refuses `operation` unless `filter`, given in string form, is True for the target entry.
pub(crate) fn require(batch: &Batch, context: &Context, operation: &Operation, filter: &str) -> Result<(), Stop> {
    let filter = match batch.state.feature_level >= CONFORMANCE_LEVEL {
        true => parse(filter)?.resolve_request(&batch.config.schema),
        false => parse(filter)?.resolve(&batch.config.schema),
    };
    if let Operation::Add(add) = operation {
        return require_added(Origin::of(context.leniency), &batch.config.schema, add, &filter);
    }
    let dn = target(operation)
        .ok_or_else(|| OpError::new(OpErrorKind::Protocol, "nothing can be asserted of this command"))?;
    let name = Name::parse(dn, &batch.config.schema)?;
    let id = batch::find(batch, context, &name)?;
    let (asker, cache) = (batch.asker(&context.identity), GroupCache::default());
    let rights = asker.on_id(id)?;
    let source = batch
        .config
        .group_source(&batch.txn, &batch.state.repairs)
        .filter(|_| batch.state.feature_level >= RELATIONS_LEVEL);
    let groups = source.map(|source| Groups::new(source, &cache, Some(&asker)));
    require_true(evaluate(&batch.txn, &batch.config, &rights, id, &filter, groups.as_ref())?)?;
    Ok(())
}

/// Evaluates the assertion of an add. The client supplied the entry, so no access check is needed.
fn require_added(origin: Origin, schema: &Schema, add: &Add, filter: &ResolvedFilter) -> Result<(), Stop> {
    let name = Name::parse(&add.dn, schema)?;
    let entry = new_entry::build(origin, schema, &mut Spelled::default(), &name, new_entry::given(add.clone()))?;
    require_true(filter.evaluate_within(schema, &entry, &mut { LOOKS_AT_ONCE }))?;
    Ok(())
}

/// Returns the DN of the existing entry that an operation changes.
pub(super) fn target(operation: &Operation) -> Option<&str> {
    match operation {
        Operation::Delete(delete) => Some(&delete.dn),
        Operation::Modify(modify) => Some(&modify.dn),
        Operation::ModifyDn(modify_dn) => Some(&modify_dn.dn),
        _ => None,
    }
}
