//! How entries, their DNs and their parents are stored.
//!
//! Start with `tables`, which defines the keys and values, and `records`, the trait for reading
//! them. `backlog` holds the index changes that are not in the trees yet.
//!
//! * `name` parses DNs. `dit` resolves them to entry ids, starting at a `naming_context`.
//!   `name_cache` speeds up the reverse lookup, and `scope` lists the entries below a base.
//! * `stored` decodes and encodes entries. Large attributes are kept `out_of_line`, and
//!   `full_entry` makes them visible to filters.
//! * `stamp` derives operational attribute values from a command's stamp and log `position`.
//!   `virtuals` are the attributes that are computed on read.
//! * `last` keeps what was parsed from entries across versions. A `memo` lasts for one request.

pub(crate) mod backlog;
pub(crate) mod description;
pub(crate) mod dit;
pub(crate) mod full_entry;
pub(crate) mod last;
pub(crate) mod memo;
pub(crate) mod name;
pub(crate) mod name_cache;
pub(crate) mod naming_context;
pub(crate) mod out_of_line;
pub(crate) mod position;
pub(crate) mod records;
pub(crate) mod scope;
pub(crate) mod stamp;
pub(crate) mod stored;
pub(crate) mod subtree_specification;
pub(crate) mod tables;
pub(crate) mod virtuals;
pub(crate) mod well_known;
