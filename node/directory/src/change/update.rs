//! What adds, deletes, modifies and renames share: admission, and the controls of a write.

use super::batch::{self, Batch};
use super::context::Context;
use super::op::{add, bulk_load, configure, delete, modify, modify_dn};
use super::references::STEP_BUDGET;
use super::rewrite::COMPARED_BYTES_MAX;
use super::{assertion, read_entry};
use crate::access::Identity;
use crate::command::{Command, Done, LOCKS_LEVEL, Operation, PROTOCOL_LEVEL, SetAdmin, WriteControls};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::password_policy::require_active;
use crate::tree::name::Name;
use bindery_model::modify::Leniency;

/// A command that has passed the checks that are common to all.
pub(super) struct Request {
    pub(super) context: Context,
    pub(super) operation: Operation,
    pub(super) controls: Option<Box<WriteControls>>,
    pub(super) admin_password: Option<Vec<u8>>,
}

pub(super) fn not_whole() -> OpError {
    OpError::new(OpErrorKind::Protocol, "the command is not whole")
}

impl Batch {
    /// Makes `command` the current one, and checks its assertion. `entry` gives the position, the
    /// time and the node of its log entry.
    pub(super) fn admit(&mut self, entry: &Context, mut command: Command) -> Result<Request, Stop> {
        if self.state.feature_level < PROTOCOL_LEVEL {
            // Nodes that do not know these fields may be applying the same log.
            (command.peer, command.controls, command.session) = Default::default();
        }
        let Command { requester: Some(requester), operation: Some(operation), controls, .. } = command else {
            return Err(not_whole().into());
        };
        let leniency = controls.as_ref().map(|own| Leniency { permissive: own.permissive, relaxed: own.relaxed });
        let context = Context {
            identity: requester.identity(),
            client: command.client,
            node: entry.node.clone(),
            session: command.session,
            leniency: leniency.unwrap_or_default(),
            ..*entry
        };
        if self.state.feature_level >= LOCKS_LEVEL {
            require_active(&self.txn, &self.config, &self.state.repairs, &context.identity, || context.time_us as i64)?;
        }
        self.peer = command.peer;
        let is_restricted = context.identity != Identity::Admin;
        if self.config.access.by_peer && self.peer.is_none() && is_restricted {
            return Err(OpError::new(OpErrorKind::Busy, "the access rules have just changed; try again").into());
        }
        bulk_load::refuse_conflict(self, &operation)?;
        self.defer_interference(&operation)?;
        self.repair_budget = STEP_BUDGET;
        // The updates of a transaction share this budget.
        if entry.ordinal == 0 {
            self.compare_budget_bytes = COMPARED_BYTES_MAX;
        }
        if command.assertion.is_some() || self.config.access_uses_groups && is_restricted {
            // Membership is read from the indexes.
            self.deltas.write(&mut self.txn)?;
        }
        if let Some(filter) = &command.assertion {
            assertion::require(self, &context, &operation, filter)?;
        }
        Ok(Request { context, operation, controls, admin_password: command.admin_password })
    }
}

/// Applies an update that is not part of a transaction.
pub(super) fn apply(batch: &mut Batch, request: Request) -> Result<Done, Stop> {
    let controls = request.controls.as_deref();
    let is_kept = !controls.is_some_and(|own| own.no_op);
    // These can be refused after their first write.
    let reads = controls.is_some_and(|own| own.pre_read.is_some() || own.post_read.is_some());
    let checks_subtree = matches!(&request.operation, Operation::Delete(delete) if delete.subtree)
        && request.context.identity != Identity::Admin;
    if is_kept && !reads && !checks_subtree {
        return run(batch, request);
    }
    let done = batch.atomically(is_kept, |batch| run(batch, request))?;
    Ok(if is_kept { done } else { Done { repair: 0, ..done } })
}

/// Applies an update, and takes the copies that its controls ask for.
pub(super) fn run(batch: &mut Batch, request: Request) -> Result<Done, Stop> {
    let Request { context, operation, controls, admin_password } = request;
    let WriteControls { pre_read, post_read, .. } = controls.map(|own| *own).unwrap_or_default();
    let before = pre_read.zip(assertion::target(&operation)).map(|(wanted, dn)| {
        let id = batch::find(batch, &context, &Name::parse(dn, &batch.config.schema)?)?;
        read_entry::copy(batch, &context, id, &wanted, false)
    });
    // A refusal of the update itself says more than that of a copy, and so comes first.
    let before = match before {
        Some(Err(Stop::Failed(error))) => return Err(error.into()),
        other => other,
    };
    let post_read = post_read.filter(|_| !matches!(operation, Operation::Delete(_)));
    let mut done = match operation {
        Operation::Add(add) => add::apply(batch, &context, add),
        Operation::Delete(delete) => delete::apply(batch, &context, delete),
        Operation::Modify(modify) => modify::apply(batch, &context, modify),
        Operation::ModifyDn(modify_dn) => modify_dn::apply(batch, &context, modify_dn),
        _ => Err(OpError::new(OpErrorKind::Protocol, "this command cannot be part of a transaction").into()),
    }?;
    if admin_password.is_some() && context.identity == Identity::Admin {
        configure::set_admin(batch, &context, SetAdmin { dn: None, password: admin_password })?;
    }
    done.reads.extend(before.transpose()?.flatten());
    if let Some(wanted) = post_read {
        done.reads.extend(read_entry::copy(batch, &context, done.entry_id, &wanted, true)?);
    }
    Ok(done)
}
