//! The Assertion control (RFC 4528) for writes.
//!
//! Apply evaluates the filter on the target entry, atomically with the change.

use super::batch::{self, Batch};
use super::context::Context;
use super::new_entry::{self, Origin, Spelled};
use crate::command::{Add, LOCKS_LEVEL, Operation};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::groups::{GroupCache, Groups};
use crate::search::assertion::{evaluate, require_true};
use crate::search::candidate::{LOOKS_AT_ONCE, any_value_of_name};
use crate::settings::{CONFORMANCE_LEVEL, RELATIONS_LEVEL};
use crate::tree::name::Name;
use crate::tree::virtuals::Virtual;
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::filter::{AttributeTest, EntryValues, Filter, ResolvedFilter};
use bindery_model::schema::{AttrId, Schema};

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
        return require_added(batch, Origin::of(context.leniency), add, &filter);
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
fn require_added(batch: &Batch, origin: Origin, add: &Add, filter: &ResolvedFilter) -> Result<(), Stop> {
    let schema = &*batch.config.schema;
    let name = Name::parse(&add.dn, schema)?;
    let mut entry = new_entry::build(origin, schema, &mut Spelled::default(), &name, new_entry::given(add.clone()))?;
    let dn = (batch.state.feature_level >= LOCKS_LEVEL).then_some(&*add.dn);
    if let Some((dn, id)) = dn.zip(batch.config.virtuals.id(Virtual::EntryDn)) {
        entry.set(AttributeDescription::plain(id), vec![dn.into()]);
    }
    require_true(filter.evaluate_within(schema, &Added { entry, dn, schema }, &mut { LOOKS_AT_ONCE }))?;
    Ok(())
}

/// The entry of an add, as its assertion sees it.
struct Added<'a> {
    entry: Entry,
    dn: Option<&'a str>,
    schema: &'a Schema,
}

impl EntryValues for Added<'_> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.entry.any_value(test, visit)
    }

    fn any_dn_value(&self, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.dn.is_some_and(|dn| any_value_of_name(dn, self.schema, visit))
    }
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
