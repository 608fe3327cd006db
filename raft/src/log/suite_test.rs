//! openraft's own storage suite against every kind of log, with and without the writer thread.

use std::sync::Arc;
use std::time::Duration;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};

use super::{LogIdentity, LogStore, StoreOptions};
use crate::blocking::BlockingCalls;
use crate::core::applier::Applier;
use crate::core::apply::ApplyState;
use crate::core::state_machine::StateMachine;
use crate::files::OsFiles;
use crate::options::{FatalHandler, LogKind};
use crate::test_machine::MemoryMachine;
use crate::types::TC;

struct Builder {
    kind: LogKind,
    inline: bool,
}

impl StoreBuilder<TC, LogStore, StateMachine, tempfile::TempDir> for Builder {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<TC>> {
        let directory = tempfile::tempdir().unwrap();
        let options = StoreOptions {
            kind: self.kind,
            inline: self.inline,
            files: Arc::new(OsFiles),
            sled_cache_bytes: 1 << 20,
            // Tiny, so that nearly every test crosses segments.
            segment_bytes: 100,
            tail_cache_bytes: 100,
            // The suite deletes the directory while the last job may still be running.
            fatal: FatalHandler(Arc::new(|_| {})),
        };
        let identity = LogIdentity { cluster_id: [1; 16], node_id: 1 };
        let log = LogStore::open(&directory.path().join("log"), identity, false, options).unwrap();
        // The suite applies entries without appending them, so pretend that every index is
        // durable.
        let (everything, durable) = tokio::sync::watch::channel(Some(u64::MAX));
        std::mem::forget(everything);
        let calls = BlockingCalls::Here(Arc::new(|| Duration::ZERO));
        let state = Arc::new(ApplyState::new(Arc::new(MemoryMachine::sparse()), calls.clone()));
        state.set_started();
        let applier = Applier::start(state.clone(), calls, durable, FatalHandler::default());
        Ok((directory, log, StateMachine { state, applier, first_snapshot: Arc::default() }))
    }
}

async fn suite(kind: LogKind, inline: bool) {
    Suite::test_all(Builder { kind, inline }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suite_segmented_thread() {
    suite(LogKind::Segmented, false).await;
}

#[tokio::test]
async fn suite_segmented_inline() {
    suite(LogKind::Segmented, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suite_sled_thread() {
    suite(LogKind::Sled, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suite_split_thread() {
    suite(LogKind::Split, false).await;
}
