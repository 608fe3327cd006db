//! One version of the directory.
//!
//! Start with `view`, which readers hold. `applied` reports a view's log position, `special`
//! caches its referrals, aliases and subentries, `collections` the values that those provide,
//! `member_cache` its large groups, `change_cache` the end of its history, and `reader_cache` the
//! results for one client. `values` scans one attribute. `counters`, `session`, `meta` and
//! `digest` keep their records in the `META` tree.

pub(crate) mod applied;
pub(crate) mod change_cache;
pub(crate) mod collections;
pub(crate) mod counters;
pub(crate) mod digest;
pub(crate) mod member_cache;
pub(crate) mod meta;
pub(crate) mod reader_cache;
pub(crate) mod session;
pub(crate) mod special;
pub(crate) mod values;
pub(crate) mod view;
