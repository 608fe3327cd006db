//! The subcommands that this crate implements, one per module, and their helpers `support`,
//! `scratch` and `offline`. Start with `serve`, which runs a node. The commands that only call a
//! running node are in `bindery_ctl`.

pub mod bench;
pub mod certs;
pub mod check;
pub mod demo;
pub mod dump_backup;
pub mod import_openldap;
mod offline;
pub mod recover;
pub mod restore;
pub mod salvage;
mod scratch;
pub mod serve;
pub mod since_backup;
pub mod support;
