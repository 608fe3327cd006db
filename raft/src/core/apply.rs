//! The progress of the state machine, and the form in which it receives entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use openraft::EntryPayload;
use prost::Message;

use super::snapshot::Pins;
use super::waiters::AppliedWaiters;
use crate::blocking::BlockingCalls;
use crate::codec::membership_to_wire;
use crate::machine::{Body, Committed, Machine};
use crate::types::{Entry, position};

/// The state machine and its progress, shared with the rest of the crate.
pub(crate) struct ApplyState {
    pub machine: Arc<dyn Machine>,
    pub applied: AppliedWaiters,
    pub pins: Arc<Pins>,
    /// Command bytes applied since startup.
    pub applied_bytes: AtomicU64,
    pub(super) blocking: BlockingCalls,
    /// Whether the core is running. Until then, openraft requests a snapshot only for its
    /// position.
    pub(super) started: AtomicBool,
}

impl ApplyState {
    pub fn new(machine: Arc<dyn Machine>, blocking: BlockingCalls) -> Self {
        let state = ApplyState {
            machine,
            applied: AppliedWaiters::default(),
            pins: Arc::default(),
            applied_bytes: AtomicU64::new(0),
            blocking,
            started: AtomicBool::new(false),
        };
        if let Some(position) = state.machine.applied().position {
            state.applied.advance(position.index);
        }
        state
    }

    /// Marks the core as running. From now on, openraft requests snapshots in order to send them.
    pub fn set_started(&self) {
        self.started.store(true, Ordering::Release);
    }
}

/// Converts a log entry to the type that the machine applies.
pub(crate) fn committed(entry: Entry) -> Committed {
    let body = match entry.payload {
        EntryPayload::Blank => Body::Blank,
        EntryPayload::Membership(m) => Body::Membership(membership_to_wire(&m).encode_to_vec().into()),
        EntryPayload::Normal(command) => Body::Command { stamp: command.stamp(), payload: command.payload },
    };
    Committed { position: position(&entry.log_id), body }
}
