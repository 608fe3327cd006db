//! Fills a new store with entries and their postings, and measures the cost.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use bindery_store::{OsFiles, Sorter, Store, StoreError, StoreOptions, TreeId, Trickle, WriteTxn};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::memory::{Memory, allocator_ns};
use crate::people;

/// Entries per transaction, except in a bottom-up build.
const BATCH_ENTRIES: u32 = 1_000;
/// The tree of the entries; index i has tree i + 1.
const ENTRIES: TreeId = TreeId(0);

/// The order in which index postings are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Clustering {
    /// One by one, in entry order.
    Single,
    /// Sorted by tree and key, a thousand entries at a time.
    Batch,
    /// Fully sorted, with each tree built bottom-up.
    Build,
}

impl Clustering {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            Clustering::Single => "single",
            Clustering::Batch => "batches",
            Clustering::Build => "bottom-up",
        }
    }
}

/// When dirty pages are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Writing {
    /// When their frames are needed.
    Off,
    /// In the background, while eviction runs into dirty pages.
    Auto,
    /// In the background, continuously.
    Always,
}

impl Writing {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            Writing::Off => "off",
            Writing::Auto => "auto",
            Writing::Always => "always",
        }
    }

    fn option(self) -> Trickle {
        match self {
            Writing::Off => Trickle::Off,
            Writing::Auto => Trickle::Auto,
            Writing::Always => Trickle::Always,
        }
    }
}

/// The parameters of one measurement.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Setting {
    /// The allocator of the arena.
    pub memory: Memory,
    /// The order of the index writes.
    pub clustering: Clustering,
    pub entries: u32,
    pub indexes: usize,
    /// The cache size. A bottom-up build gives half of it to the sorter.
    pub memory_bytes: u64,
    pub trickle: Writing,
    /// The memory limit of the process's cgroup.
    pub limit_bytes: Option<u64>,
}

/// The results of one measurement.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    pub setting: Setting,
    /// Wall time.
    pub seconds: f64,
    pub cpu_seconds: f64,
    /// The CPU time spent in the allocator, estimated by sampling.
    pub allocator_seconds: f64,
    /// Pages read.
    pub page_ins: u64,
    /// Bytes written to the store file.
    pub bytes_written: u64,
    /// Bytes read from the store file.
    pub bytes_read: u64,
    /// Pages written in order to evict them.
    pub write_backs: u64,
    /// Syncs of the store file.
    pub syncs: u64,
    pub window_evictions: u64,
    /// Share of the free frames that an order-2 page cannot use, at the end.
    pub external_fragmentation: f64,
    /// Size of the index trees.
    pub index_bytes: u64,
    /// Used space in the whole store.
    pub store_bytes: u64,
    pub peak_resident_bytes: u64,
}

impl Outcome {
    /// Returns the wall time per entry in microseconds.
    pub fn entry_us(&self) -> f64 {
        self.seconds * 1e6 / f64::from(self.setting.entries)
    }

    /// Returns the page-ins per entry.
    pub fn entry_page_ins(&self) -> f64 {
        self.page_ins as f64 / f64::from(self.setting.entries)
    }

    /// Returns the bytes written per entry.
    pub fn entry_bytes_written(&self) -> f64 {
        self.bytes_written as f64 / f64::from(self.setting.entries)
    }
}

fn index_tree(index: usize) -> TreeId {
    TreeId(index as u32 + 1)
}

/// Commits and runs a checkpoint if one is due, as a node does.
fn commit(store: &Store, txn: WriteTxn) -> Result<(), StoreError> {
    txn.commit(b"")?;
    if store.needs_checkpoint() {
        store.checkpoint()?;
    }
    Ok(())
}

fn put_entries(store: &Store, setting: &Setting) -> Result<(), StoreError> {
    let mut bytes = Vec::new();
    let mut postings: Vec<(u32, [u8; people::POSTING_BYTES])> = Vec::new();
    let mut next = 0;
    while next < setting.entries {
        let end = (next + BATCH_ENTRIES).min(setting.entries);
        let mut txn = store.begin();
        for entry in next..end {
            people::entry_bytes(entry, &mut bytes);
            txn.put(ENTRIES, &entry.to_be_bytes(), &bytes)?;
            for index in 0..setting.indexes {
                people::postings(index, entry, |key| postings.push((index_tree(index).0, key)));
            }
            if setting.clustering == Clustering::Single {
                for (tree, key) in postings.drain(..) {
                    txn.put(TreeId(tree), &key, &[])?;
                }
            }
        }
        postings.sort_unstable();
        for (tree, key) in postings.drain(..) {
            txn.put(TreeId(tree), &key, &[])?;
        }
        commit(store, txn)?;
        next = end;
    }
    Ok(())
}

fn build(store: &Store, setting: &Setting, folder: &Path) -> Result<(), StoreError> {
    let budget = setting.memory_bytes as usize / 2;
    let mut bytes = Vec::new();
    let mut sorter = Sorter::new(Arc::new(OsFiles), folder.join("postings"), budget);
    let mut builder = store.begin().build();
    let mut key = [0; 1 + people::POSTING_BYTES];
    for entry in 0..setting.entries {
        people::entry_bytes(entry, &mut bytes);
        builder.push(ENTRIES, &entry.to_be_bytes(), &bytes)?;
        for index in 0..setting.indexes {
            key[0] = index as u8;
            let mut result = Ok(());
            people::postings(index, entry, |posting| {
                key[1..].copy_from_slice(&posting);
                if result.is_ok() {
                    result = sorter.push(&key, &[]);
                }
            });
            result?;
        }
    }
    commit(store, builder.finish()?)?;
    let mut sorted = sorter.finish()?;
    let (mut builder, mut present) = (store.begin().build(), None);
    while let Some((key, _)) = sorted.next()? {
        let tree = index_tree(usize::from(key[0]));
        if let Some(ended) = present.replace(tree).filter(|present| *present != tree) {
            builder.end(ended)?;
        }
        match builder.push(tree, &key[1..], &[]) {
            // `KeyOrder` means that one value contains the same gram twice.
            Ok(()) | Err(StoreError::KeyOrder) => {}
            Err(error) => return Err(error),
        }
    }
    commit(store, builder.finish()?)?;
    Ok(())
}

/// Returns a field of `/proc/self/status` in KiB.
fn status_kib(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with(field));
    line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok()).unwrap_or(0)
}

fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or("").split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<f64>().ok()).unwrap_or(0.0);
    // utime and stime are fields 14 and 15 in proc(5), but `fields` starts after the process name.
    // Linux has 100 ticks per second.
    (ticks(11) + ticks(12)) / 100.0
}

/// Populates a store in `folder` and checks it.
pub fn fill(setting: Setting, folder: &Path) -> Result<Outcome, StoreError> {
    let mut arena_bytes = setting.memory.arena_bytes(setting.memory_bytes);
    if setting.clustering == Clustering::Build {
        // The sorter gets the other half.
        arena_bytes /= 2;
    }
    let options = StoreOptions {
        arena_bytes: (arena_bytes as usize).max(StoreOptions::MIN_ARENA_BYTES),
        allocator: setting.memory.allocator(),
        trickle: setting.trickle.option(),
        ..StoreOptions::default()
    };
    let store = Store::open(Arc::new(OsFiles), &folder.join("store"), options)?;
    let start = Instant::now();
    match setting.clustering {
        Clustering::Build => build(&store, &setting, folder)?,
        _ => put_entries(&store, &setting)?,
    }
    store.checkpoint()?;
    let seconds = start.elapsed().as_secs_f64();
    let stats = store.stats();
    let cpu_seconds = cpu_seconds();
    let allocator_seconds = allocator_ns() as f64 / 1e9;
    let peak_resident_bytes = status_kib("VmHWM:") * 1024;
    // Verify the store and measure its trees outside the timed section.
    let report = store.verify()?;
    let index_blocks: u64 = report.sizes.iter().filter(|size| size.tree != ENTRIES.0).map(|size| size.blocks).sum();
    Ok(Outcome {
        setting,
        seconds,
        cpu_seconds,
        allocator_seconds,
        page_ins: stats.cache.page_ins,
        bytes_written: stats.io.bytes_written,
        bytes_read: stats.io.bytes_read,
        write_backs: stats.cache.write_backs,
        syncs: stats.io.syncs,
        window_evictions: stats.cache.window_evictions,
        external_fragmentation: stats.cache.allocator.external_fragmentation(2),
        index_bytes: index_blocks * bindery_store::BLOCK_BYTES as u64,
        store_bytes: stats.space.used * bindery_store::BLOCK_BYTES as u64,
        peak_resident_bytes,
    })
}
