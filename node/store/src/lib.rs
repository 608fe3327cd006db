//! Bindery's page store: copy-on-write B+trees of byte keys and values in one file, with a
//! fixed-size cache and checkpoints. It knows nothing about LDAP. `DESIGN.md` describes the file
//! format, the invariants and the crash cases.
//!
//! Start with [`Store`], [`View`] and [`WriteTxn`]. The modules form layers, from the top down:
//!
//! 1. Public handles: `store`, `tree_builder`, `txn`, `view`.
//! 2. Operations: `open`, `checkpoint`, `stats`, `btree`.
//! 3. State: `shared`, `options`, `version`, `space`, `cache`, `alloc`.
//! 4. File access: `joined_writes`, `write_behind`, `store_file`, `os_files`, `file`, `aligned`.
//! 5. File format: `meta`, `page`, `layout`.
//!
//! `sort` is an external sorter for the input of a [`TreeBuilder`]. It needs no open store.

mod aligned;
mod alloc;
mod btree;
mod cache;
mod checkpoint;
mod error;
mod file;
mod joined_writes;
mod layout;
mod loan;
mod meta;
mod open;
mod options;
mod os_files;
mod page;
mod shared;
mod sort;
mod space;
mod stats;
mod store;
mod store_file;
mod sync;
mod tree_builder;
mod txn;
mod version;
mod view;
mod write_behind;

pub use alloc::{Allocator, AllocatorKind, AllocatorStats, Buddy, FirstFit};
pub use btree::cursor::Cursor;
pub use btree::verify::{TreeSize, VerifyReport};
pub use cache::{CacheCounts, Trickle};
pub use checkpoint::CheckpointInfo;
pub use error::{Damage, StoreError};
pub use file::{Access, File, FileSystem, is_disk_full};
pub use layout::{BLOCK_BYTES, MAX_KEY_BYTES, MAX_LABEL_BYTES, MAX_VALUE_BYTES};
pub use loan::Loan;
pub use options::StoreOptions;
pub use os_files::OsFiles;
pub use sort::{Record, Sorted, Sorter, Spool, Spooled};
pub use space::SpaceCounts;
pub use space::growth_bytes;
pub use stats::StoreStats;
pub use store::Store;
pub use store_file::{IoCounts, reads_by_this_thread};
pub use tree_builder::TreeBuilder;
pub use txn::WriteTxn;
pub use version::{TreeDigest, TreeId};
pub use view::View;
