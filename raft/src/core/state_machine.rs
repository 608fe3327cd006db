//! Implements openraft's state machine traits for a [`crate::Machine`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::{FutureExt, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use prost::Message;

use super::applier::{Applier, Batch};
use super::apply::ApplyState;
use super::snapshot::{Snapshot, SnapshotData};
use crate::codec::membership_from_wire;
use crate::machine::{Applied, MachineError};
use crate::types::{LogId, SnapshotMeta, StoredMembership, TC, log_id};

/// The chunk size for copying a snapshot locally.
const COPY_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(crate) struct StateMachine {
    pub state: Arc<ApplyState>,
    pub applier: Applier,
    /// The durable state that is reported as the snapshot while the core starts.
    pub first_snapshot: Arc<Applied>,
}

fn machine_error(error: MachineError) -> io::Error {
    io::Error::other(error)
}

/// Converts the machine's position and membership to openraft's types.
fn openraft_state(applied: &Applied) -> io::Result<(Option<LogId>, StoredMembership)> {
    let membership = match &applied.membership {
        None => StoredMembership::default(),
        Some(record) => {
            let wire = bindery_proto::raft::Membership::decode(record.bytes.clone()).map_err(io::Error::other)?;
            StoredMembership::new(record.position.as_ref().map(log_id), membership_from_wire(wire)?)
        }
    };
    Ok((applied.position.as_ref().map(log_id), membership))
}

fn meta_of(applied: &Applied) -> io::Result<SnapshotMeta> {
    let (last_log_id, last_membership) = openraft_state(applied)?;
    Ok(SnapshotMeta { last_log_id, last_membership })
}

impl StateMachine {
    async fn copy(&self, mut source: Box<dyn crate::machine::SnapshotSource>) -> io::Result<()> {
        let machine = self.state.machine.clone();
        self.state
            .blocking
            .run(move || {
                let mut sink = machine.begin_install()?;
                while let Some(chunk) = source.next_chunk(COPY_BYTES)? {
                    sink.chunk(&chunk)?;
                }
                sink.finish()
            })
            .await
            .map_err(machine_error)
    }
}

impl RaftSnapshotBuilder<TC> for StateMachine {
    type SnapshotData = SnapshotData;

    /// Reports the position of the older checkpoint instead of building a snapshot.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let _idle = self.applier.idle().await?;
        let machine = self.state.machine.clone();
        let durable = self.state.blocking.run(move || machine.durable()).await;
        Ok(Snapshot { meta: meta_of(&durable)?, snapshot: SnapshotData::Marker })
    }
}

impl RaftStateMachine<TC> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let _idle = self.applier.idle().await?;
        openraft_state(&self.state.machine.applied())
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<TC>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(first) = entries.next().await {
            let mut batch = Batch::default();
            batch.push(first?);
            while !batch.is_full()
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                batch.push(next?);
            }
            self.applier.enqueue(batch).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let _idle = self.applier.idle().await?;
        match snapshot {
            SnapshotData::Marker => return Err(io::Error::other("a position alone cannot be installed")),
            SnapshotData::Outgoing { source, .. } => self.copy(source).await?,
            SnapshotData::Incoming(sink) => {
                self.state.blocking.run(move || sink.finish()).await.map_err(machine_error)?;
            }
        }
        let installed = self.state.machine.applied().position.as_ref().map(log_id);
        if installed != meta.last_log_id {
            return Err(io::Error::other(format!(
                "the snapshot was announced as {:?} but contains {installed:?}",
                meta.last_log_id
            )));
        }
        if let Some(last) = installed {
            self.state.applied.advance(last.index);
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        if !self.state.started.load(Ordering::Acquire) {
            let meta = meta_of(&self.first_snapshot)?;
            return Ok(meta.last_log_id.is_some().then_some(Snapshot { meta, snapshot: SnapshotData::Marker }));
        }
        let _idle = self.applier.idle().await?;
        let machine = self.state.machine.clone();
        let source = self.state.blocking.run(move || machine.snapshot()).await.map_err(machine_error)?;
        let meta = meta_of(&source.applied())?;
        let Some(last) = &meta.last_log_id else { return Ok(None) };
        let pin = self.state.pins.pin(last.index);
        Ok(Some(Snapshot { meta, snapshot: SnapshotData::Outgoing { source, pin } }))
    }
}

pub(crate) type Raft = openraft::Raft<TC, StateMachine>;
