//! Support for the system tests: an LDAP client, real and simulated clusters, and fault injection.

pub mod client;
pub mod clients;
pub mod count;
pub mod counters;
pub mod demo;
pub mod disk;
pub mod faulty_file;
pub mod http;
pub mod machines;
pub mod peons;
pub mod ports;
pub mod process;
pub mod proxy;
pub mod sim;
mod skip;
pub mod support;
pub mod trace;
pub mod transaction;

pub use skip::skip;
