//! Attribute indexes. An index maps each key to a posting list, which holds the ids of the entries
//! with that key. Read the files in this order:
//!
//! * `types` and `definition` describe the indexes, and `config` parses their slapd.conf syntax.
//! * `keys` computes the keys of an entry, with `grams` for substrings.
//! * `container` and `idset` are sets of ids.
//! * `record` defines how posting lists are stored. `list_builder` creates them, and `posting`
//!   reads and updates them.
//! * `maintain` buffers the updates of a batch.
//! * `range_cache` and `scope_cache` keep sets that searches would read again, both in `recent`.

pub mod config;
pub(crate) mod container;
pub(crate) mod definition;
pub(crate) mod grams;
pub(crate) mod idset;
pub mod keys;
pub(crate) mod list_builder;
pub(crate) mod maintain;
pub(crate) mod ordered;
pub(crate) mod posting;
pub(crate) mod range_cache;
pub(crate) mod recent;
pub(crate) mod record;
pub(crate) mod scope_cache;
pub(crate) mod types;
pub(crate) mod varint;

pub use definition::{Index, Indexes};
pub use types::IndexTypes;
