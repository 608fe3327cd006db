//! Regression tests for problems that users have met, named by report number. They use only the
//! binary's external interfaces, so `BINDERY_BIN` can point to any version.

mod access;
mod accounts;
mod admission;
mod answers;
mod balancers;
mod certificates;
mod command_line;
mod configuration;
mod connections;
mod consensus;
mod damage;
mod deployment;
mod editors;
mod environment;
mod first_start;
mod from_389;
mod ldif_files;
mod logins;
mod migration_page;
mod mirror;
mod schema_files;
mod stale;

use bindery_tests::support;
