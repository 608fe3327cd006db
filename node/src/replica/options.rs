//! Derives the options of the directory and of Raft from the node's configuration.

use std::sync::Arc;
use std::time::Duration;

use bindery_directory::DirectoryOptions;
use bindery_raft::{FatalHandler, LowSpaceCheck, Options};
use bindery_store::StoreOptions;

use super::{data_dir, fetch};
use crate::config::Config;
use crate::host::disk;

pub fn directory_options(config: &Config) -> DirectoryOptions {
    DirectoryOptions {
        store: StoreOptions {
            arena_bytes: config.budget.arena_bytes as usize,
            allocator: config.allocator,
            trickle: config.trickle,
            deferred_bytes: disk::deferred_bytes(data_dir::store_disk(&config.data)),
        },
        install_arena_bytes: config.budget.install_arena_bytes() as usize,
        index_changes_bytes: config.budget.index_changes_bytes() as usize,
    }
}

pub fn raft_options(config: &Config) -> Options {
    let defaults = Options::default();
    // The log is purged in whole segments, so a segment must not exceed the retained size.
    let segment_bytes = config.raft.retain_log_bytes.min(defaults.segment_bytes);
    let data = config.data.clone();
    let is_low_on_space = move || data_dir::disks(&data).any(|space| disk::is_low_on_space(space, segment_bytes));
    Options {
        name: config.name.clone(),
        data_dir: config.data.join("raft"),
        advertise: config.grpc.advertise.clone(),
        peers: config.peers.clone(),
        expect: config.expect,
        heartbeat_ms: config.raft.heartbeat_ms,
        election_ms: config.raft.election_ms,
        log: config.raft.log,
        leader_lease: config.raft.leader_lease,
        retain_log_bytes: config.raft.retain_log_bytes,
        segment_bytes,
        short_of_room: LowSpaceCheck(Arc::new(is_low_on_space)),
        checkpoint_interval: Duration::from_secs(config.raft.checkpoint_s),
        tail_cache_bytes: config.budget.log_tail_bytes() as usize,
        fatal: unless_stopping(defaults.fatal.clone()),
        ..defaults
    }
}

/// A stop interrupts an entry that waits for a fetch. That is no failure: the next start applies
/// the entry again.
fn unless_stopping(fatal: FatalHandler) -> FatalHandler {
    FatalHandler(Arc::new(move |why| match why.ends_with(fetch::STOPPED) {
        true => tracing::info!("{}", fetch::STOPPED),
        false => (fatal.0)(why),
    }))
}
