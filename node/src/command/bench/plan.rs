//! The parameters of a measurement.

use std::time::Duration;

use clap::ValueEnum;

use super::workload::Kind;

/// Each connection has two buffers, so the load generator's own machine limits their number.
pub const CONNECTIONS_MAX: u32 = 10_000;

#[derive(Debug, Clone)]
pub struct Plan {
    pub kind: Kind,
    pub servers: Vec<String>,
    pub connections: u32,
    pub outstanding: u32,
    pub duration: Duration,
    /// Limits the requests per second of all connections together.
    pub rate_per_s: Option<u32>,
    pub people: u32,
    pub base: String,
    pub user: String,
    pub password: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    Json,
}
