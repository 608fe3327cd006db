//! The directory: a tree of entries with its schema, indexes, settings and access rules. It lives
//! in one store file and changes only by applying log entries in order.
//!
//! The crate is synchronous and uses no sockets, clock, randomness or Raft. The leader puts the
//! time and the random bytes that a command needs into its log entry.
//!
//! Start with [`Directory`] for writes and [`ReadView`] for reads. `DESIGN.md` describes the
//! storage layout and the invariants. Each module depends only on those listed before it:
//!
//! * `error` and `pace`: error types, and yielding the CPU during long work.
//! * `tree`: how entries and their DNs are stored.
//! * `index`: index keys and posting lists.
//! * `groups`: `memberOf`, nested and dynamic groups.
//! * `access`: access rules and search limits.
//! * `command`: the commands in the log, and their replies.
//! * `settings`: the replicated configuration.
//! * `history`: the record of changes.
//! * `password_policy`: lockout, expiry and password quality.
//! * `state`: one version of the directory, with its counters and sessions.
//! * `search`: searches and other reads.
//! * `change`: preparing and applying commands.
//! * `whole`: bulk loads, snapshots, index builds and the consistency check.
//! * `directory`: the handle that owns the store.

pub mod access;
mod change;
pub mod command;
mod directory;
mod error;
mod groups;
pub mod history;
pub mod index;
mod pace;
pub mod password_policy;
mod search;
mod settings;
mod state;
#[cfg(test)]
mod tests;
mod tree;
mod whole;

pub use access::{Identity, Peer};
pub use bindery_store::TreeDigest;
pub use change::allocation::IdMagic;
pub use change::context::CLOCK_JUMP_MAX_US;
pub use change::op;
pub use change::vacated::Vacated;
pub use command::{CHAINS_LEVEL, LOCKS_LEVEL, PROTOCOL_LEVEL};
pub use directory::{Directory, DirectoryOptions, SnapshotWriter};
pub use error::{BundleError, DirectoryError, OpError, OpErrorKind};
pub use pace::yield_cpu;
pub use search::emit::{Dereferenced, SearchItem};
pub use search::explain_access::AccessExplanation;
pub use search::exposure::Exposure;
pub use search::feed::{Feed, Update};
pub use search::history::HistoryExtent;
pub use search::lookup::{BindBuffers, BindTarget};
pub use search::newcomers::Newcomers;
pub use search::plan;
pub use search::request::{
    Check, Deref, Dereference, Extras, Flow, PlanMemo, SearchOutcome, SearchRequest, SearchSummary,
};
pub use search::root_dse::ServerAttributes;
pub use search::selection::Selection;
pub use search::sort::{ListPosition, ListTarget, ListView, SortKey, Sorter};
pub use search::walk::{Walk, WalkedEntry};
pub use settings::{
    ACCESS_RULES, AUTHZ_REGEXP, CONFORMANCE_LEVEL, InForce, KNOWN_SETTINGS, KnownSetting, LIMIT_RULES, Mechanism,
    ReadLevel, Screen, SearchLimits, Settings, UNIQUE, check_unique, unique_bases,
};
pub use state::applied::Applied;
pub use state::change_cache::ParsedChange;
pub use state::digest::{RecordedDigest, content_digest, entries as entries_in};
pub use state::session::RESULTS_MAX;
pub use state::view::ReadView;
pub use tree::naming_context::NamingContext;
pub use tree::scope::Scope;
pub use tree::stamp::generalized_time;
pub use tree::virtuals::Virtuals;
pub use tree::well_known::{EXCLUDE_ALL, SUBSCHEMA_DN};
pub use whole::consistency::CheckReport;
pub use whole::incoming::{Incoming, Placed};
pub use whole::index_range::IndexRange;
pub use whole::load_store::{LoadWriter, framer};
pub use whole::salvage::Salvaged;
pub use whole::snapshot::{Restore, SnapshotReader};
pub use whole::{bulk, bundle, mirror};
