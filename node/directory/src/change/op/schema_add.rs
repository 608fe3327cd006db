//! Adds schema definitions at run time.

use super::schema_change;
use crate::access::Identity;
use crate::change::batch::{Batch, require_bootstrapped};
use crate::change::context::Context;
use crate::command::{Command, Done, Operation, SchemaAdd};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::state::view::ReadView;

/// Checks `text` against the current schema and builds the command.
///
/// # Errors
/// Fails if access is denied or the definitions are invalid.
pub fn prepare(view: &ReadView, identity: &Identity, text: String) -> Result<Command, OpError> {
    identity.require_admin("change the schema")?;
    let mut schema = view.schema().as_ref().clone();
    schema.add_text(&text).map_err(|error| OpError::new(OpErrorKind::ConstraintViolation, error.to_string()))?;
    Ok(Command::new(identity, Operation::SchemaAdd(SchemaAdd { text })))
}

pub(crate) fn apply(batch: &mut Batch, context: &Context, add: SchemaAdd) -> Result<Done, Stop> {
    context.require_admin("change the schema")?;
    require_bootstrapped(batch)?;
    let mut schema = batch.config.schema.as_ref().clone();
    let before = schema.definitions().count();
    schema.add_text(&add.text).map_err(|error| OpError::new(OpErrorKind::ConstraintViolation, error.to_string()))?;
    let added = schema.definitions().count().saturating_sub(before);
    let done = schema_change::put(batch, context, schema)?;
    Ok(Done { definitions: added as u32, ..done })
}
