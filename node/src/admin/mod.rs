//! The gRPC front end: Raft, requests between nodes, and administration.
//!
//! `server` listens on the TCP port and on the socket in the data directory. `auth` decides who
//! may call. Requests from other nodes go to `peer`. Administrative calls go to `service`, which
//! delegates to `handler` and `load`.
//!
//! The other files support these: `shared` holds the state, `audit` logs calls, `convert` maps
//! types and errors to gRPC, and `snapshot` and `stream` send long replies. `rule_needs` finds the
//! access rules that depend on the feature level, `rule_quirks` those that differ in slapd, and
//! `rule_names` those that name a missing entry. `undefined` finds mistakes in filters.

mod audit;
mod auth;
mod convert;
mod handler;
mod load;
mod peer;
mod rule_names;
pub(crate) mod rule_needs;
pub(crate) mod rule_quirks;
mod server;
mod service;
mod shared;
mod snapshot;
mod stream;
pub(crate) mod undefined;

pub use handler::dump::{warnings as export_warnings, write_all as write_ldif};
pub use server::{ListenError, serve};
pub use shared::AdminParts;
