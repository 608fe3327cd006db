//! Monitoring.
//!
//! `activity` counts and logs LDAP requests. `metrics` renders these counts and the state of the
//! node for Prometheus. `readiness` lists the reasons why the node cannot serve. `http` publishes
//! both. `logging` formats the log, and `outlet` writes it.

pub mod activity;
pub mod http;
pub mod logging;
pub mod metrics;
mod outlet;
pub mod readiness;
